// JSON.SET, MSET, MERGE, DEL and CLEAR: the writes that take values of any kind.
#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <deque>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "json/commands/change.h"
#include "json/commands/rows.h"
#include "json/text/float_arrays.h"
#include "json/text/number.h"
#include "json/text/parse.h"

namespace holdfast::json {
namespace {

enum class Condition : uint8_t { kNone, kMissing, kExists };

// Adds the value that a path without a match names. False: no object is there to hold it.
bool AddMissing(Change* change, const Path& path, const Parsed& value) {
  if (!change->exists()) throw Error{"new objects must be created at the root"};
  if (!std::ranges::all_of(path.segments, &Segment::is_singular)) {
    throw Error{"wrong static path: nothing matches, and only names and indexes can add a member"};
  }
  const auto* const name = std::get_if<std::string>(&path.segments.back().selectors[0]);
  if (name == nullptr) throw Error{"array index out of range: JSON.ARRAPPEND adds items"};
  const Matches parents = change->Locate(std::span(path.segments).first(path.segments.size() - 1));
  if (parents.empty() || parents[0].value.kind() != Kind::kObject) return false;
  CheckLevels(path.segments.size() + value.levels);
  change->AddMember(parents[0], *name, value.text);
  return true;
}

// False: nothing was set.
bool SetAt(Call& call, Change* change, const Path& path, Parsed value, Condition condition) {
  if (path.segments.empty()) {
    if (condition == (change->exists() ? Condition::kMissing : Condition::kExists)) return false;
    change->SetRoot(std::move(value.text));
    return true;
  }
  const Matches matches = change->exists() ? change->Locate(path.segments) : Matches();
  if (matches.empty()) return condition != Condition::kExists && AddMissing(change, path, value);
  if (condition == Condition::kMissing) return false;
  for (const Match* match : InEditOrder(matches, Nested::kOutermost, &call.work)) {
    CheckLevels(match->levels + value.levels);
    change->Set(*match, value.text);
  }
  return true;
}

void Set(Call& call) {
  Condition condition = Condition::kNone;
  std::optional<std::string_view> float_type;
  for (size_t i = 4; i < call.args.size(); ++i) {
    const auto is = [&](std::string_view name) { return EqualsIgnoreCase(call.args[i], name); };
    if (condition == Condition::kNone && (is("NX") || is("XX"))) {
      condition = is("NX") ? Condition::kMissing : Condition::kExists;
    } else if (!float_type.has_value() && is("FPHA") && i + 1 < call.args.size()) {
      float_type = call.args[++i];
    } else {
      throw Error{"syntax error: after its value JSON.SET takes NX or XX, and FPHA with a type"};
    }
  }
  const Path path = call.PathAt(2);
  Change change(&call, call.args[1]);
  Parsed value = Parse(call.args[3], &call.work);
  if (float_type.has_value()) value.text = RoundFloatArrays(value.text, *float_type, &call.work);
  SetAt(call, &change, path, std::move(value), condition) ? call.reply.Ok() : call.reply.Null();
  change.Commit();
}

void Mset(Call& call) {
  if (call.args.size() % 3 != 1) return call.ctx.ErrorArity();
  std::deque<Change> changes;
  absl::flat_hash_map<std::string_view, Change*> by_key;
  // All keys first, so that one more run is enough for those that aren't in memory.
  for (size_t i = 1; i < call.args.size(); i += 3) {
    Change*& change = by_key[call.args[i]];
    if (change == nullptr) change = &changes.emplace_back(&call, call.args[i]);
  }
  for (size_t i = 1; i < call.args.size(); i += 3) {
    const Path path = call.PathAt(i + 1);
    const bool is_set = SetAt(call, by_key[call.args[i]], path, Parse(call.args[i + 2], &call.work),
                              Condition::kNone);
    // A followed Redis has accepted the command, and set the others.
    if (!is_set && !call.ctx.caller.from_source) ThrowNoPath(path);
  }
  for (Change& change : changes) change.Prepare();
  for (Change& change : changes) change.Commit();
  call.reply.Ok();
}

// What a merge patch (RFC 7396) makes where no object is: itself, without members that are null.
void AppendPatched(Value patch, Work* work, std::string* out) {
  work->Step(patch.text().size());
  if (patch.kind() != Kind::kObject) return patch.AppendTo(out);
  out->push_back('{');
  patch.ForEach([&](const Step& step, Value member) {
    work->Step(step.name.size());
    if (member.kind() == Kind::kNull) return true;
    if (out->back() != '{') out->push_back(',');
    out->append(step.name).push_back(':');
    AppendPatched(member, work, out);
    return true;
  });
  out->push_back('}');
}

void MergeInto(Change* change, const Match& target, Value patch, Work* work) {
  const auto patched = [work](Value value) {
    std::string text;
    AppendPatched(value, work, &text);
    return text;
  };
  if (patch.kind() == Kind::kNull && !LastStep(target.location).name.empty()) {
    return change->Remove(target);
  }
  if (patch.kind() != Kind::kObject || target.value.kind() != Kind::kObject) {
    return change->Set(target, patched(patch));
  }
  patch.ForEach([&](const Step& step, Value member) {
    work->Step(target.value.lookup_bytes() + target.location.size() + step.name.size());
    if (const std::optional<Value> old = target.value.Child(step)) {
      MergeInto(change, {*old, Below(target.location, step)}, member, work);
    } else if (member.kind() != Kind::kNull) {
      change->AddMember(target, step.name, patched(member));
    }
    return true;
  });
}

void Merge(Call& call) {
  const Path path = call.PathAt(2);
  Change change(&call, call.args[1]);
  Parsed parsed = Parse(call.args[3], &call.work);
  const Matches matches = change.exists() ? change.Locate(path.segments) : Matches();
  if (!matches.empty()) {
    Document patch;
    CHECK(patch.SetBase(parsed.text));
    for (const Match* match : InEditOrder(matches, Nested::kOutermost, &call.work)) {
      CheckLevels(match->levels + parsed.levels);
      MergeInto(&change, *match, patch.root(), &call.work);
    }
  } else if (change.exists() && parsed.text == "null") {
    return call.reply.Ok();  // nothing to delete
  } else if (!SetAt(call, &change, path, std::move(parsed), Condition::kNone)) {
    return call.reply.Null();
  }
  call.reply.Ok();
  change.Commit();
}

void Del(Call& call) {
  call.CheckMostArguments(3);
  const Path path = call.PathAt(2);
  Change change(&call, call.args[1]);
  if (!change.exists()) return call.reply.Integer(0);
  if (path.segments.empty()) {
    change.DeleteKey();
    return call.reply.Integer(1);
  }
  const Matches matches = change.Locate(path.segments);
  const Targets targets = InEditOrder(matches, Nested::kOutermost, &call.work);
  for (const Match* match : targets) change.Remove(*match);
  call.ReplyCount(targets.size());
  change.Commit("json.del");
}

void Clear(Call& call) {
  call.CheckMostArguments(3);
  const Path path = call.PathAt(2);
  Change change(&call, call.args[1]);
  const Matches matches = change.Locate(path.segments);
  int64_t cleared = 0;
  for (const Match* match : InEditOrder(matches, Nested::kOutermost, &call.work)) {
    const Value value = match->value;
    if (value.is_container() && value.bytes() > 2) {
      change.Set(*match, value.kind() == Kind::kObject ? "{}" : "[]");
      ++cleared;
    } else if (value.kind() == Kind::kNumber && Number::Of(value.text()).real() != 0) {
      change.Set(*match, "0");
      ++cleared;
    }
  }
  call.reply.Integer(cleared);
  change.Commit();
}

constexpr engine::KeySpec kDeletesInKey = KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete);

constexpr Row kWriteRows[] = {
    Row("json.set", Handler<Set>, -4, kWrite | kDenyOom, kChangesKey, "1.0.0",
        "key path value [NX | XX] [FPHA <BF16 | FP16 | FP32 | FP64>]",
        "Writes a document, replaces values in it, or adds a member",
        "O(V + B) for V values visited and B bytes written"),
    Row("json.mset", Handler<Mset>, -4, kWrite | kDenyOom, KeysFrom(1, -1, 3, kChangesKey.flags),
        "2.6.0", "key path value [key path value ...]",
        "Makes several writes to documents, all or none",
        "That of JSON.SET for each; O(B) more for a document of B bytes that is named twice"),
    Row("json.merge", Handler<Merge>, 4, kWrite | kDenyOom, kChangesKey, "2.6.0", "key path value",
        "Applies a merge patch to values in a document", "That of JSON.SET"),
    Row("json.del", Handler<Del>, -2, kWrite, kDeletesInKey, "1.0.0", "key [path]",
        "Removes values from a document, or the whole key", "O(V) for V values visited"),
    Row("json.forget", Handler<Del>, -2, kWrite, kDeletesInKey, "1.0.0", "key [path]",
        "Does the same as JSON.DEL", "O(V) for V values visited"),
    Row("json.clear", Handler<Clear>, -2, kWrite, kChangesKey, "2.0.0", "key [path]",
        "Empties arrays and objects in a document, and zeroes numbers",
        "O(V) for V values visited"),
};

}  // namespace

commands::Rows WriteRows() { return kWriteRows; }

}  // namespace holdfast::json
