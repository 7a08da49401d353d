#include "json/commands/change.h"

#include <algorithm>
#include <utility>

#include "json/document/document_type.h"

namespace holdfast::json {

Targets InEditOrder(const Matches& matches, Nested nested, Work* work) {
  Targets targets;
  for (const Match& match : matches) targets.push_back(&match);
  if (targets.size() < 2) return targets;
  std::ranges::sort(targets, [work](const Match* a, const Match* b) {
    work->Step();
    return a->location < b->location;
  });
  size_t kept = 0;
  for (const Match* match : targets) {
    const bool is_covered =
        kept > 0 && match->location.starts_with(targets[kept - 1]->location) &&
        (nested == Nested::kOutermost || match->levels == targets[kept - 1]->levels);
    if (!is_covered) targets[kept++] = match;
  }
  targets.resize(kept);
  std::ranges::reverse(targets);
  return targets;
}

Change::Change(Call* call, std::string_view key)
    : call_(*call),
      key_(call->ctx.FindForWrite(key)),
      document_(call->DocumentOf(key_)),
      journal_(kDocumentType, document_),
      bytes_(document_ == nullptr ? 0 : static_cast<int64_t>(document_->root().bytes())) {}

Matches Change::Locate(std::span<const Segment> segments) {
  if (!exists()) ThrowNoKey();
  const data::Journal* const now = journal_.Preview([this](size_t n) { call_.Spend(n); });
  const Value root = static_cast<const Document*>(now)->root();
  bytes_ = static_cast<int64_t>(root.bytes());
  return json::Locate(root, segments, &call_.work);
}

void Change::Add(const Edit& edit, size_t added, size_t removed) {
  std::string bytes = edit.Encode();
  call_.Spend(bytes.size());
  // Removals inside each other count some bytes twice.
  bytes_ = std::max<int64_t>(1, bytes_ + static_cast<int64_t>(added - removed));
  was_too_large_ |= static_cast<size_t>(bytes_) > kMostDocumentBytes;
  journal_.Add(std::move(bytes));
}

void Change::SetRoot(std::string text) {
  bytes_ = static_cast<int64_t>(text.size());
  journal_.Replace(std::move(text));
}

void Change::Set(const Match& match, std::string_view text) {
  if (match.location.empty()) return SetRoot(std::string(text));
  Add({Edit::Kind::kSet, match.location, text}, text.size(), match.value.bytes());
}

void Change::AddMember(const Match& object, std::string_view name, std::string_view text) {
  Add({Edit::Kind::kSet, Below(object.location, {.name = name}), text},
      name.size() + text.size() + 2, 0);
}

void Change::Insert(const Match& array, size_t index, std::string_view items, size_t count) {
  Add({Edit::Kind::kInsert, Below(array.location, {.index = index}), items, count},
      items.size() + 1, 0);
}

void Change::Append(const Match& string, std::string_view quoted) {
  Add({Edit::Kind::kAppend, string.location, quoted}, Inside(quoted).size(), 0);
}

void Change::Remove(const Match& match) {
  Add({Edit::Kind::kRemove, match.location}, 0,
      LastStep(match.location).name.size() + match.value.bytes());
}

void Change::RemoveItems(const Match& array, size_t index, size_t count) {
  if (count == 0) return;
  size_t removed = count - 1;
  const auto add_up = [&](const Step& step, Value item) {
    call_.work.Step();
    removed += item.bytes();
    return step.index + 1 < index + count;
  };
  array.value.ForEach(add_up, index);
  Add({Edit::Kind::kRemove, Below(array.location, {.index = index}), {}, count}, 0, removed);
}

void Change::Prepare() {
  if (prepared_.has_value() || journal_.empty()) return;
  const auto bytes = static_cast<size_t>(bytes_);
  CheckDocumentBytes(bytes);
  // A Holdfast that follows gets each edit as a command, and checks the size after each.
  prepared_ =
      std::move(journal_).Finish(was_too_large_ ? 0 : bytes, [this](size_t n) { call_.Spend(n); });
}

void Change::Commit(std::string_view event) {
  Prepare();
  if (!prepared_.has_value()) return;
  engine::ExecContext& ctx = call_.ctx;
  ctx.Change(&key_, kDocumentType.type, prepared_->changes, prepared_->head);
  ctx.Notify(key_, engine::kModuleEvents, event.empty() ? ctx.command.name : event);
}

void Change::DeleteKey() {
  call_.ctx.Delete(&key_);
  call_.ctx.Notify(key_, engine::kModuleEvents, "json.del");
}

Matches EditEach(Call& call, Change* change, const Path& path, Kind kind,
                 absl::FunctionRef<void(Change&, const Match&)> edit) {
  Matches matches = change->Locate(path.segments);
  for (const Match* match : InEditOrder(matches, Nested::kAll, &call.work)) {
    call.work.Step(match->value.lookup_bytes());
    if (match->value.kind() == kind) edit(*change, *match);
  }
  if (!path.is_legacy) return matches;
  if (matches.empty()) ThrowNoPath(path);
  const auto last = std::find_if(matches.rbegin(), matches.rend(),
                                 [kind](const Match& one) { return one.value.kind() == kind; });
  if (last == matches.rend()) ThrowWrongKind(kind, matches[0].value);
  return {Match{last->value}};
}

void ChangeEach(Call& call, const Path& path, Kind kind,
                absl::FunctionRef<void(Change&, const Match&)> edit,
                absl::FunctionRef<void(Value)> write) {
  Change change(&call, call.args[1]);
  call.ReplyEach(path, EditEach(call, &change, path, kind, edit),
                 [&](Value value) { value.kind() == kind ? write(value) : call.reply.Null(); });
  change.Commit();
}

}  // namespace holdfast::json
