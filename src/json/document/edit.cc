#include "json/document/edit.h"

#include <utility>

#include "base/bytes.h"
#include "data/objects/tight.h"

namespace holdfast::json {
namespace {

void Splice(std::string* text, const char* begin, const char* end, std::string_view added) {
  data::ReplaceTight(text, static_cast<size_t>(begin - text->data()),
                     static_cast<size_t>(end - begin), added);
}

const char* EndOf(std::string_view part) { return part.data() + part.size(); }

bool EditChild(std::string* text, std::string_view container, Children child, const Edit& edit) {
  const char* begin = child.name().data();
  const char* end = EndOf(child.value());
  switch (edit.kind) {
    case Edit::Kind::kSet:
      Splice(text, child.value().data(), end, edit.text);
      return true;
    case Edit::Kind::kInsert:
    case Edit::Kind::kPutBefore:
      if (child.name().empty() != (edit.kind == Edit::Kind::kInsert)) return false;
      Splice(text, begin, begin, std::string(edit.text) + ",");
      return true;
    case Edit::Kind::kAppend:
      if (child.value()[0] != '"') return false;
      Splice(text, end - 1, end - 1, Inside(edit.text));
      return true;
    case Edit::Kind::kCut:
      Splice(text, end - 1 - edit.count, end - 1, {});
      return true;
    case Edit::Kind::kRemove:
      for (uint64_t i = 1; i < edit.count; ++i) {
        if (!child.name().empty() || !child.Next()) return false;
      }
      end = EndOf(child.value());
      // One comma goes along, if there is one.
      if (end + 1 < EndOf(container)) {
        ++end;
      } else if (begin - 1 > container.data()) {
        --begin;
      }
      Splice(text, begin, end, {});
      return true;
  }
  return false;
}

bool AddChild(std::string* text, std::string_view container, const Step& step, const Edit& edit) {
  if (edit.kind != (step.name.empty() ? Edit::Kind::kInsert : Edit::Kind::kSet)) return false;
  std::string added = Inside(container).empty() ? "" : ",";
  if (!step.name.empty()) added.append(step.name).push_back(':');
  Splice(text, &container.back(), &container.back(), added.append(edit.text));
  return true;
}

}  // namespace

void Step::AppendTo(std::string* location) const {
  if (name.empty()) {
    location->push_back('\0');
    AppendFixed32BE(location, static_cast<uint32_t>(index));
  } else {
    location->append(name);
  }
}

bool Step::TakeFrom(std::string_view* location) {
  constexpr size_t kIndexBytes = 1 + sizeof(uint32_t);
  if (location->starts_with('"')) {
    *this = {.name = location->substr(0, SkipString(*location, 0))};
  } else if (location->starts_with('\0') && location->size() >= kIndexBytes) {
    *this = {.index = LoadFixed32BE(location->data() + 1)};
  } else {
    return false;
  }
  location->remove_prefix(name.empty() ? kIndexBytes : name.size());
  return true;
}

bool Step::Seek(Children* children) const {
  for (size_t i = 0; children->Next(); ++i) {
    if (children->name() == name && (!name.empty() || i == index)) return true;
  }
  return false;
}

std::string Below(std::string location, const Step& step) {
  step.AppendTo(&location);
  return location;
}

Step LastStep(std::string_view location) {
  Step last;
  while (last.TakeFrom(&location)) continue;
  return last;
}

std::string Edit::Encode() const {
  std::string bytes(1, static_cast<char>(kind));
  AppendLengthPrefixed(&bytes, location);
  AppendVarint(&bytes, count);
  bytes.append(text);
  return bytes;
}

bool Edit::Decode(std::string_view bytes) {
  ByteReader in(bytes);
  uint8_t byte;
  if (!in.ReadByte(&byte) || !in.ReadLengthPrefixed(&location) || !in.ReadVarint(&count)) {
    return false;
  }
  kind = static_cast<Kind>(byte);
  text = in.rest();
  return count > 0 && (kind == Kind::kRemove || kind == Kind::kCut || count <= text.size());
}

bool EditText(std::string* text, bool is_single, Step first, Edit edit) {
  std::string_view container = *text;
  Step step = first;
  while (IsContainer(container) && (container[0] == '[') == step.name.empty()) {
    Children child(container, std::exchange(is_single, false));
    const bool is_there = step.Seek(&child);
    if (edit.location.empty()) {
      return is_there ? EditChild(text, container, child, edit)
                      : AddChild(text, container, step, edit);
    }
    if (!is_there || !step.TakeFrom(&edit.location)) break;
    container = child.value();
  }
  return false;
}

}  // namespace holdfast::json
