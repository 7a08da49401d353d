#include "types/stream/stream_change.h"

#include <algorithm>

#include "base/check.h"
#include "base/numbers.h"
#include "types/stream/stream_args.h"

namespace holdfast::commands {

using data::StreamElement;
using data::StreamId;
using data::StreamKind;

namespace {

// By how much a consumer's idle time may be too long after a failover, or at a follower.
constexpr int64_t kLogAttemptAfterMs = 60'000;

// Whether the group has a record of this name, which may stand for nobody.
bool HasRecord(const data::StreamGroup* group, std::string_view name) {
  return group != nullptr && group->consumers.contains(name);
}

}  // namespace

bool ParseStreamReferences(std::string_view text, StreamReferences* references) {
  if (EqualsIgnoreCase(text, "KEEPREF")) {
    *references = StreamReferences::kKeep;
  } else if (EqualsIgnoreCase(text, "DELREF")) {
    *references = StreamReferences::kDelete;
  } else if (EqualsIgnoreCase(text, "ACKED")) {
    *references = StreamReferences::kAcked;
  } else {
    return false;
  }
  return true;
}

StreamChange::StreamChange(engine::ExecContext& ctx, engine::Key* key, std::string_view group)
    : ctx_(ctx), key_(key), stream_(StreamAt(*key)), group_name_(group) {
  if (stream_ == nullptr) return;
  head_ = stream_->head();
  group_ = stream_->Find(group);
  group_exists_ = group_ != nullptr;
}

void StreamChange::SetLastId(StreamId id) {
  head_.last_id = id;
  changed_ = true;
}

void StreamChange::SetMaxDeleted(StreamId id) {
  head_.max_deleted = id;
  changed_ = true;
}

void StreamChange::SetEntriesAdded(uint64_t count) {
  head_.entries_added = count;
  changed_ = true;
}

size_t StreamChange::AddEntry(StreamId id, engine::Args fields) {
  CHECK(head_.last_id < id && fields.size() % 2 == 0);
  std::string value;
  for (size_t i = 0; i < fields.size(); i += 2) {
    data::AppendStreamField(&value, fields[i], fields[i + 1]);
  }
  changes_.Put(data::EncodeStreamElement({StreamKind::kEntry, id, {}, {}}), value);
  ++head_.entries;
  if (head_.entries_added < INT64_MAX) ++head_.entries_added;
  head_.last_id = id;
  return value.size();
}

bool StreamChange::DeleteEntry(StreamId id) {
  if (stream_ == nullptr || !stream_->entries().Contains(id)) return false;
  if (!deleted_entries_.insert(id).second) return false;
  DropEntry(id);
  return true;
}

void StreamChange::DropEntry(StreamId id) {
  changes_.Delete(data::EncodeStreamElement({StreamKind::kEntry, id, {}, {}}));
  --head_.entries;
}

void StreamChange::TrimEntry(StreamId id) {
  if (trimmed_ == 0 && !ctx_.MayTrim()) return DropEntry(id);
  if (trimmed_++ == 0) first_trimmed_ = id;
  last_trimmed_ = id;
  --head_.entries;
}

StreamId StreamChange::ReadByAll() const {
  StreamId read = StreamId::Max();
  if (stream_ == nullptr) return read;
  for (const auto& [name, group] : stream_->groups()) read = std::min(read, group->last_id);
  return read;
}

bool StreamChange::IsReferenced(StreamId id) const {
  if (stream_ == nullptr) return false;
  for (const auto& [name, group] : stream_->groups()) {
    if (group->last_id < id) return true;
    if (group.get() == group_ ? FindPending(id).has_value() : group->pending.contains(id)) {
      return true;
    }
  }
  return false;
}

void StreamChange::DeleteReferences(StreamId id) {
  if (stream_ == nullptr || !deleted_references_.insert(id).second) return;
  for (const auto& [name, group] : stream_->groups()) {
    if (group.get() == group_) {
      DeletePending(id);
    } else if (group->pending.contains(id)) {
      DeleteOfGroup({StreamKind::kPending, id, name, {}});
      --head_.pending;
    }
  }
}

void StreamChange::PutGroup(const data::StreamGroupValue& value) {
  changes_.Put(data::EncodeStreamElement({StreamKind::kGroup, {}, group_name_, {}}),
               data::EncodeStreamGroup(value));
  if (!group_exists_) ++head_.groups;
  group_exists_ = true;
}

void StreamChange::DeleteGroup() {
  CHECK(group_ != nullptr && pending_.empty() && new_consumers_.empty());
  for (const auto& [id, pending] : group_->pending) {
    ctx_.GiveWay();
    DeletePending(id);
  }
  for (const auto& [name, consumer] : group_->consumers) DropConsumer(name);
  changes_.Delete(data::EncodeStreamElement({StreamKind::kGroup, {}, group_name_, {}}));
  --head_.groups;
  group_exists_ = false;
}

void StreamChange::PutConsumer(std::string_view name, bool is_given) {
  CHECK(group_exists_);
  const data::StreamConsumer* consumer = group_ != nullptr ? group_->Find(name) : nullptr;
  data::StreamConsumerValue times{ctx_.now_ms()};
  const int64_t before =
      consumer != nullptr ? consumer->active_ms() : data::StreamConsumerValue::kNever;
  times.active_ms = is_given ? ctx_.now_ms() : before;
  if (consumer == nullptr && new_consumers_.emplace(name).second && !HasRecord(group_, name)) {
    ++head_.consumers;
  }
  changes_.Put(data::EncodeStreamElement({StreamKind::kConsumer, {}, group_name_, name}),
               data::EncodeStreamConsumer(times));
}

void StreamChange::PutNobody() {
  if (HasRecord(group_, {})) return;
  ++head_.consumers;
  changes_.Put(data::EncodeStreamElement({StreamKind::kConsumer, {}, group_name_, {}}),
               data::EncodeStreamConsumer({}));
}

void StreamChange::DeleteConsumer(std::string_view name) {
  const data::StreamConsumer* consumer = group_->Find(name);
  CHECK(consumer != nullptr);
  for (const StreamId id : consumer->pending) {
    ctx_.GiveWay();
    DeletePending(id);
  }
  if (name.empty() && !group_->nobody.pending.empty()) {
    // From now on the record stands for nobody.
    changes_.Put(data::EncodeStreamElement({StreamKind::kConsumer, {}, group_name_, name}),
                 data::EncodeStreamConsumer({}));
  } else {
    DropConsumer(name);
  }
}

void StreamChange::DropConsumer(std::string_view name) {
  DeleteOfGroup({StreamKind::kConsumer, {}, group_name_, name});
  --head_.consumers;
}

void StreamChange::DeleteOfGroup(const StreamElement& element) {
  changes_.Delete(data::EncodeStreamElement(element));
  ctx_.CheckChanges(changes_);
}

std::optional<StreamChange::Pending> StreamChange::FindPending(StreamId id) const {
  const auto changed = pending_.find(id);
  if (changed != pending_.end()) return changed->second;
  if (group_ == nullptr) return std::nullopt;
  const auto it = group_->pending.find(id);
  if (it == group_->pending.end()) return std::nullopt;
  return Pending{it->second.delivered_ms, it->second.deliveries};
}

void StreamChange::PutPending(StreamId id, std::string_view consumer, const Pending& pending) {
  if (!FindPending(id).has_value()) ++head_.pending;
  pending_[id] = pending;
  changes_.Put(data::EncodeStreamElement({StreamKind::kPending, id, group_name_, {}}),
               data::EncodeStreamPending({pending.delivered_ms, pending.deliveries, consumer}));
  ctx_.CheckChanges(changes_);
}

bool StreamChange::DeletePending(StreamId id) {
  if (!FindPending(id).has_value()) return false;
  --head_.pending;
  pending_[id] = std::nullopt;
  DeleteOfGroup({StreamKind::kPending, id, group_name_, {}});
  return true;
}

void StreamChange::PutSettings(const data::StreamSettings& settings) {
  changes_.Put(data::EncodeStreamElement({.kind = StreamKind::kSettings}),
               data::EncodeStreamSettings(settings));
}

void StreamChange::PutRequest(std::string_view name, std::optional<StreamId> id) {
  const std::string element =
      data::EncodeStreamElement({.kind = StreamKind::kRequest, .request = name});
  if (!id.has_value()) return changes_.Delete(element);
  std::string value;
  id->AppendTo(&value);
  changes_.Put(element, value);
}

void StreamChange::Emit(std::string_view event, bool keep_revision) {
  if (trimmed_ > 0) {
    changes_.Trim(/*is_back=*/false,
                  data::EncodeStreamElement({StreamKind::kEntry, first_trimmed_}),
                  data::EncodeStreamElement({StreamKind::kEntry, last_trimmed_}), trimmed_);
  }
  if (!changed_ && changes_.empty()) return;
  ctx_.Change(key_, data::ObjectType::kStream, changes_, data::EncodeStreamHead(head_),
              /*made=*/nullptr, keep_revision);
  if (!event.empty()) ctx_.Notify(*key_, engine::kStreamEvents, event);
  for (size_t i = 0; i < new_consumers_.size(); ++i) {
    ctx_.Notify(*key_, engine::kStreamEvents, "xgroup-createconsumer");
  }
}

void NoteAttempt(engine::ExecContext& ctx, engine::Key* key, std::string_view group,
                 std::string_view name) {
  const data::StreamConsumer* const consumer = StreamAt(*key)->Find(group)->Find(name);
  const bool is_known = consumer != nullptr;
  if (is_known) {
    consumer->asked_ms = ctx.now_ms();
    if (consumer->times.seen_ms > ctx.now_ms() - kLogAttemptAfterMs) return;
  }
  StreamChange change(ctx, key, group);
  change.PutConsumer(name, /*is_given=*/false);
  change.Emit({}, /*keep_revision=*/is_known);
}

}  // namespace holdfast::commands
