#include "json/document/document_type.h"

#include "base/check.h"
#include "json/document/document.h"
#include "json/text/cbor.h"
#include "json/text/parse.h"

namespace holdfast::json {
namespace {

using Words = data::ValueType::Words;

// Both have one string.
constexpr uint32_t kDumpOfText = 3;  // up to Redis 8.6, and Valkey
constexpr uint32_t kDumpOfCbor = 4;

std::unique_ptr<data::Journal> MakeDocument() { return std::make_unique<Document>(); }

data::ModuleDump DumpDocument(const data::Journal& document) {
  data::ModuleDump dump{kDumpOfText, {}};
  dump.fields.emplace_back(document.Base());
  return dump;
}

Result<std::string> RestoreDocument(const data::ModuleDump& dump, absl::FunctionRef<void()> step) {
  if (dump.version != kDumpOfText && dump.version != kDumpOfCbor) {
    return Status::InvalidArgument("it is a JSON document of encoding " +
                                   std::to_string(dump.version) + ", and Holdfast reads 3 and 4");
  }
  const auto* bytes = dump.fields.size() == 1 ? std::get_if<std::string>(&dump.fields[0]) : nullptr;
  if (bytes == nullptr) return Status::InvalidArgument("it is a damaged JSON document");
  try {
    Work work([step](uint64_t) { step(); });
    if (dump.version == kDumpOfText) return Parse(*bytes, &work).text;
    return Parse(CborToJson(*bytes, &work), &work).text;
  } catch (const Error& error) {
    return Status::InvalidArgument("it is a document that can't be taken: " + error.text);
  }
}

// A name has only the two escapes that it can't do without.
std::string PathSegment(const Step& step) {
  if (step.name.empty()) return "[" + std::to_string(step.index) + "]";
  std::string segment = "[\"";
  for (const char c : Unquote(step.name)) {
    if (c == '"' || c == '\\') segment.push_back('\\');
    segment.push_back(c);
  }
  return segment + "\"]";
}

Words RequestForBase(std::string_view key, std::string_view base) {
  Words words = {"JSON.SET", std::string(key), "$"};
  words.emplace_back(base);
  return words;
}

Words RequestForEdit(std::string_view key_bytes, std::string_view bytes) {
  Edit edit;
  CHECK(edit.Decode(bytes));
  const std::string key(key_bytes);
  const std::string text(edit.text);
  std::string path = "$";
  size_t parent_size = 0;
  Step last;
  while (last.TakeFrom(&edit.location)) {
    parent_size = path.size();
    path += PathSegment(last);
  }
  const std::string parent = path.substr(0, parent_size);
  if (edit.kind == Edit::Kind::kSet) return {"JSON.SET", key, path, text};
  if (edit.kind == Edit::Kind::kAppend) return {"JSON.STRAPPEND", key, path, text};
  if (edit.kind == Edit::Kind::kRemove) {
    if (edit.count == 1) return {"JSON.DEL", key, path};
    // Several items go only at an end of their array.
    if (last.index == 0) return {"JSON.ARRTRIM", key, parent, std::to_string(edit.count), "-1"};
    return {"JSON.ARRTRIM", key, parent, "0", std::to_string(last.index - 1)};
  }
  Words words = {"JSON.ARRINSERT", key, parent, std::to_string(last.index)};
  const std::string items = "[" + text + "]";
  for (Children item(items); item.Next();) words.emplace_back(item.value());
  return words;
}

}  // namespace

constinit const data::ValueType kDocumentType = {
    .type = data::ObjectType{16},
    .name = "ReJSON-RL",
    .make = MakeDocument,
    .dump = DumpDocument,
    .restore = RestoreDocument,
    .request_for_base = RequestForBase,
    .request_for_edit = RequestForEdit,
};

}  // namespace holdfast::json
