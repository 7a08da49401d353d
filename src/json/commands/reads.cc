// JSON.GET, MGET, TYPE, OBJKEYS, OBJLEN, RESP and DEBUG.
#include <absl/container/flat_hash_set.h>

#include <span>
#include <string>
#include <utility>

#include "base/numbers.h"
#include "json/commands/call.h"
#include "json/commands/rows.h"

namespace holdfast::json {
namespace {

// The options of JSON.GET.
struct Layout {
  std::string_view indent;
  std::string_view newline;
  std::string_view space;

  bool is_compact() const { return indent.empty() && newline.empty() && space.empty(); }
};

// Writes the text of one reply.
class Printer {
 public:
  Printer(ReadCall* call, const Layout& layout) : call_(*call), layout_(layout) {}

  void Open(bool is_object) {
    text_.push_back(is_object ? '{' : '[');
    ++levels_;
    is_first_ = true;
  }
  // Before each child. `name` is quoted, or empty in an array.
  void Next(std::string_view name) {
    if (!std::exchange(is_first_, false)) text_.push_back(',');
    BreakLine();
    if (name.empty()) return;
    Add(name);
    text_.push_back(':');
    Add(layout_.space);
  }
  void Close(bool is_object) {
    --levels_;
    if (!std::exchange(is_first_, false)) BreakLine();
    text_.push_back(is_object ? '}' : ']');
  }

  void Print(Value value) {
    if (layout_.is_compact() || !value.is_container()) {
      MakeRoom(value.bytes());
      return value.AppendTo(&text_);
    }
    Open(value.kind() == Kind::kObject);
    value.ForEach([this](const Step& step, Value child) {
      Next(step.name);
      Print(child);
      return true;
    });
    Close(value.kind() == Kind::kObject);
  }
  // REQUIRES: as_array, or there is a match.
  void Print(const Matches& matches, bool as_array) {
    if (!as_array) return Print(matches[0].value);
    Open(/*is_object=*/false);
    for (const Match& match : matches) {
      Next({});
      Print(match.value);
    }
    Close(/*is_object=*/false);
  }

  void Reply() { call_.reply.Bulk(text_); }

 private:
  void MakeRoom(size_t bytes) {
    call_.CheckReply(text_.size() + bytes);
    call_.work.Step(bytes);
  }
  void Add(std::string_view text) {
    MakeRoom(text.size());
    text_.append(text);
  }
  void BreakLine() {
    if (layout_.is_compact()) return;
    Add(layout_.newline);
    MakeRoom(levels_ * layout_.indent.size());
    for (size_t i = 0; i < levels_; ++i) text_.append(layout_.indent);
  }

  ReadCall& call_;
  const Layout layout_;
  std::string text_;
  size_t levels_ = 0;
  bool is_first_ = false;  // the open container has no child yet
};

// REQUIRES: an older path has a match.
void ReplyMatches(ReadCall& call, const Path& path, const Matches& matches, const Layout& layout) {
  if (path.is_legacy && layout.is_compact()) return call.ReplyText(matches[0].value);
  Printer printer(&call, layout);
  printer.Print(matches, !path.is_legacy);
  printer.Reply();
}

// An object with a member for each path. They are parsed twice, so that only one is in memory.
void GetSeveral(ReadCall& call, std::span<const std::string_view> paths, const Layout& layout) {
  bool as_arrays = false;
  for (const std::string_view text : paths) {
    call.work.Step(text.size());
    as_arrays |= !ParsePath(text).is_legacy;
  }
  const Content* const document = call.DocumentAt(1);
  if (document == nullptr) return call.reply.Null();
  absl::flat_hash_set<std::string_view> seen;
  Printer printer(&call, layout);
  printer.Open(/*is_object=*/true);
  for (const std::string_view text : paths) {
    if (!seen.insert(text).second) continue;
    const Path path = ParsePath(text);
    const Matches matches = Select(document->root(), path.segments, &call.work);
    if (matches.empty() && !as_arrays) ThrowNoPath(path);
    printer.Next(Quote(text));
    printer.Print(matches, as_arrays);
  }
  printer.Close(/*is_object=*/true);
  printer.Reply();
}

void Get(ReadCall& call) {
  Layout layout;
  absl::InlinedVector<std::string_view, 1> paths;
  for (size_t i = 2; i < call.args.size(); ++i) {
    const auto is = [&](std::string_view name) { return EqualsIgnoreCase(call.args[i], name); };
    const bool has_value = i + 1 < call.args.size();
    if (has_value && is("INDENT")) {
      layout.indent = call.args[++i];
    } else if (has_value && is("NEWLINE")) {
      layout.newline = call.args[++i];
    } else if (has_value && is("SPACE")) {
      layout.space = call.args[++i];
    } else if (has_value && is("FORMAT")) {
      throw Error{"Holdfast has no FORMAT: JSON.GET answers text, and JSON.RESP a structure"};
    } else if (!is("NOESCAPE")) {  // canonical text has no needless escapes
      paths.push_back(call.args[i]);
    }
  }
  if (paths.size() > 1) return GetSeveral(call, paths, layout);
  const std::string_view text = paths.empty() ? "." : paths[0];
  const bool is_whole = text == "." && layout.is_compact();  // as most requests are
  const Path path = is_whole ? Path() : ParsePath(text);
  const Content* const document = call.DocumentAt(1);
  if (document == nullptr) return call.reply.Null();
  if (is_whole) return call.ReplyText(document->root());
  const Matches matches = Select(document->root(), path.segments, &call.work);
  if (matches.empty() && path.is_legacy) ThrowNoPath(path);
  ReplyMatches(call, path, matches, layout);
}

void Mget(ReadCall& call) {
  const Path path = call.PathAt(call.args.size() - 1);
  call.reply.Array(call.args.size() - 2);
  for (size_t i = 1; i + 1 < call.args.size(); ++i) {
    const Content* const document = call.DocumentIfAnyAt(i);
    if (document == nullptr) {
      call.reply.Null();
      continue;
    }
    const Matches matches = Select(document->root(), path.segments, &call.work);
    matches.empty() && path.is_legacy ? call.reply.Null() : ReplyMatches(call, path, matches, {});
  }
}

void Type(ReadCall& call) {
  call.CheckMostArguments(3);
  const Path path = call.PathAt(2);
  const Content* const document = call.DocumentAt(1);
  const Matches matches =
      document == nullptr ? Matches() : Select(document->root(), path.segments, &call.work);
  call.reply.ByProtocol([&](resp::Writer& reply) {
    if (reply.resp3()) reply.Array(1);
    if (document == nullptr || (path.is_legacy && matches.empty())) return reply.Null();
    if (path.is_legacy) return reply.Bulk(TypeName(matches[0].value));
    reply.Array(matches.size());
    for (const Match& match : matches) reply.Bulk(TypeName(match.value));
  });
}

void Objkeys(ReadCall& call) {
  call.CheckMostArguments(3);
  call.ReadEach(call.PathAt(2), Kind::kObject, [&call](Value object) {
    call.reply.Array(object.size());
    object.ForEach([&call](const Step& step, Value /*member*/) {
      call.work.Step(step.name.size());
      call.reply.Bulk(Unquote(step.name));
      return true;
    });
  });
}

void Objlen(ReadCall& call) {
  call.CheckMostArguments(3);
  call.ReadEach(call.PathAt(2), Kind::kObject,
                [&call](Value object) { call.ReplyCount(object.size()); });
}

void WriteStructure(ReadCall& call, Value value) {
  call.work.Step(value.text().size());
  call.CheckReply();
  const Kind kind = value.kind();
  if (kind == Kind::kNull) return call.reply.Null();
  if (kind == Kind::kBoolean) return call.reply.Simple(value.text());
  if (kind == Kind::kNumber) return WriteNumber(value.text(), &call.reply);
  if (kind == Kind::kString) return call.reply.Bulk(Unquote(value.text()));
  call.reply.Array(1 + value.size() * (kind == Kind::kObject ? 2 : 1));
  call.reply.Simple(kind == Kind::kObject ? "{" : "[");
  value.ForEach([&call](const Step& step, Value child) {
    call.work.Step(step.name.size());
    if (!step.name.empty()) call.reply.Bulk(Unquote(step.name));
    WriteStructure(call, child);
    return true;
  });
}

void Resp(ReadCall& call) {
  call.CheckMostArguments(3);
  const Path path = call.PathAt(2);
  const Content* const document = call.DocumentAt(1);
  if (document == nullptr) return call.reply.Null();
  call.ReplyEach(path, Select(document->root(), path.segments, &call.work),
                 [&call](Value value) { WriteStructure(call, value); });
}

void DebugMemory(ReadCall& call) {
  call.CheckMostArguments(4);
  const Path path = call.PathAt(3);
  const Content* const document = call.DocumentAt(2);
  if (document == nullptr) return path.is_legacy ? call.reply.Integer(0) : call.reply.Array(0);
  call.ReplyEach(path, Select(document->root(), path.segments, &call.work),
                 [&call](Value value) { call.ReplyCount(value.MemoryBytes()); });
}

// The values inside this one, at any depth.
size_t CountDescendants(Value value, Work* work) {
  size_t count = 0;
  value.ForEach([&](const Step&, Value child) {
    work->Step(child.text().size());
    count += 1 + (child.is_container() ? CountDescendants(child, work) : 0);
    return true;
  });
  return count;
}

// Valkey's command, with its replies.
void DebugFields(ReadCall& call) {
  call.CheckMostArguments(4);
  const Path path = call.PathAt(3);
  const Content* const document = call.DocumentAt(2);
  if (document == nullptr) return call.reply.Null();
  call.ReplyEach(path, Select(document->root(), path.segments, &call.work), [&call](Value value) {
    call.ReplyCount(value.is_container() ? CountDescendants(value, &call.work) : 1);
  });
}

constexpr std::string_view kDebugHelp[] = {
    "FIELDS <key> [<path>]",
    "    Count the values inside each array or object at the path. Any other value counts as 1.",
    "MEMORY <key> [<path>]",
    "    Estimate the bytes of memory that the values at the path take.",
};

constexpr Row kReadRows[] = {
    Row("json.get", Handler<Get>, -2, kReadonly, kReadsKey, "1.0.0",
        "key [INDENT indent] [NEWLINE newline] [SPACE space] [path [path ...]]",
        "Reads a document, or parts of it, as JSON text",
        "O(V + B) for V values visited and B bytes answered"),
    Row("json.mget", Handler<Mget>, -3, kReadonly, KeysFrom(1, -2, 1, kReadsKey.flags), "1.0.0",
        "key [key ...] path", "Reads the same path in several documents at one moment",
        "That of JSON.GET for each key"),
    Row("json.type", Handler<Type>, -2, kReadonly, kReadsKey, "1.0.0", "key [path]",
        "Names the kinds of values in a document", "O(V) for V values visited"),
    Row("json.objkeys", Handler<Objkeys>, -2, kReadonly, kReadsKey, "1.0.0", "key [path]",
        "Lists the names in objects of a document", "O(V + N) for V values visited and N names"),
    Row("json.objlen", Handler<Objlen>, -2, kReadonly, kReadsKey, "1.0.0", "key [path]",
        "Counts the members of objects in a document", "O(V) for V values visited"),
    Row("json.resp", Handler<Resp>, -2, kReadonly, kReadsKey, "1.0.0", "key [path]",
        "Reads a document, or parts of it, as nested replies", "That of JSON.GET"),
    commands::Container("json.debug", "1.0.0", "Shows how documents are kept", kDebugHelp),
    commands::HelpRow("json.debug|help", "1.0.0"),
    Row("json.debug|fields", Handler<DebugFields>, -3, kReadonly, KeyAt(2, kReadsKey.flags),
        "0.5.0", "key [path]", "Counts the values in a document", "O(V) for V values visited"),
    Row("json.debug|memory", Handler<DebugMemory>, -3, kReadonly, KeyAt(2, kReadsKey.flags),
        "1.0.0", "key [path]", "Estimates the memory that values in a document take",
        "O(V) for V values visited"),
};

}  // namespace

commands::Rows ReadRows() { return kReadRows; }

}  // namespace holdfast::json
