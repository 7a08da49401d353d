#include "data/objects/stream_object.h"

#include <utility>

#include "base/check.h"

namespace holdfast::data {
namespace {

// A tree keeps its nodes two thirds full or more.
constexpr size_t TreeBytes(size_t element) { return element * 3 / 2; }
constexpr size_t kPendingBytes = TreeBytes(sizeof(std::pair<StreamId, StreamPending>)) +
                                 TreeBytes(sizeof(StreamId)) +
                                 TreeBytes(sizeof(std::pair<int64_t, StreamId>));
constexpr size_t kMapNode = 32;  // what std::map adds to an element
constexpr size_t kGroupBytes =
    sizeof(StreamGroup) + sizeof(StreamObject::Groups::value_type) + kMapNode;
constexpr size_t kConsumerBytes =
    sizeof(StreamConsumer) + sizeof(decltype(StreamGroup::consumers)::value_type) + kMapNode;

std::string EncodeFieldsOf(const StreamEntry& entry) {
  std::string value;
  for (size_t i = 0; i < entry.fields.size(); i += 2) {
    AppendStreamField(&value, entry.fields[i], entry.fields[i + 1]);
  }
  return value;
}

std::string EncodePendingOf(const StreamPending& pending) {
  return EncodeStreamPending({pending.delivered_ms, pending.deliveries, pending.consumer->name});
}

}  // namespace

int64_t EntriesUpTo(const StreamHead& head, StreamId first_id, StreamId id) {
  const auto added = static_cast<int64_t>(head.entries_added);
  const auto entries = static_cast<int64_t>(head.entries);
  if (head.entries_added == 0) return 0;
  if (head.entries == 0 && id <= head.last_id) return added;
  if (!id.is_zero() && id < head.max_deleted) return StreamGroupValue::kUnknown;
  if (id == head.last_id) return added;
  if (id > head.last_id) return StreamGroupValue::kUnknown;
  // Nothing was taken out between the first entry and the last: one can count from the end.
  if (head.max_deleted.is_zero() || head.max_deleted < first_id) {
    if (id < first_id) return added - entries;
    if (id == first_id) return added - entries + 1;
  }
  return StreamGroupValue::kUnknown;
}

const StreamConsumer* StreamGroup::Find(std::string_view name) const {
  const auto it = consumers.find(name);
  return it == consumers.end() || it->second->is_nobody() ? nullptr : it->second.get();
}

size_t StreamGroup::consumer_count() const {
  const auto it = consumers.find(std::string_view());
  return consumers.size() - (it != consumers.end() && it->second->is_nobody() ? 1 : 0);
}

const StreamGroup* StreamObject::Find(std::string_view group) const {
  const auto it = groups_.find(group);
  return it == groups_.end() ? nullptr : it->second.get();
}

StreamGroup* StreamObject::FindGroup(std::string_view name) {
  const auto it = groups_.find(name);
  return it == groups_.end() ? nullptr : it->second.get();
}

uint64_t StreamObject::records() const {
  const uint64_t requests = requests_ == nullptr ? 0 : requests_->size() + 1;
  return entries_.size() + head_.groups + head_.consumers + head_.pending + requests;
}

size_t StreamObject::MemoryBytes() const {
  return sizeof *this + entries_.MemoryBytes() + name_bytes_ + head_.groups * kGroupBytes +
         head_.consumers * kConsumerBytes + head_.pending * kPendingBytes +
         (requests_ == nullptr ? 0 : requests_->MemoryBytes());
}

std::string StreamObject::Head() const {
  if (contradicts_ || (entries_.size() > 0 && head_.last_id < entries_.last_id())) return {};
  return EncodeStreamHead(head_);
}

void StreamObject::SetHead(std::string_view bytes) {
  StreamHead head;
  CHECK(DecodeStreamHead(bytes, &head));
  head_.last_id = head.last_id;
  head_.max_deleted = head.max_deleted;
  head_.entries_added = head.entries_added;
}

void StreamObject::Put(std::string_view bytes, std::string_view value,
                       const CollectionOptions& /*options*/) {
  StreamElement element;
  CHECK(DecodeStreamElement(bytes, &element));
  switch (element.kind) {
    case StreamKind::kEntry:
      entries_.Put(element.id, value);
      referenced_below_ = std::min(referenced_below_, element.id);  // XSETID may have gone back
      head_.entries = entries_.size();
      break;
    case StreamKind::kGroup:
      PutGroup(element, value);
      break;
    case StreamKind::kConsumer:
      PutConsumer(element, value);
      break;
    case StreamKind::kPending:
      PutPending(element, value);
      break;
    case StreamKind::kSettings:
      CHECK(DecodeStreamSettings(value, &MakeRequests()->settings));
      break;
    case StreamKind::kRequest:
      CHECK(value.size() == StreamId::kBytes);
      MakeRequests()->Put(element.request, StreamId::Load(value.data()));
      break;
  }
}

StreamRequests* StreamObject::MakeRequests() {
  if (requests_ == nullptr) requests_ = std::make_unique<StreamRequests>();
  return requests_.get();
}

void StreamObject::PutGroup(const StreamElement& element, std::string_view bytes) {
  StreamGroupValue value;
  CHECK(DecodeStreamGroup(bytes, &value));
  StreamGroup* group = FindGroup(element.group);
  if (group == nullptr) {
    auto fresh = std::make_unique<StreamGroup>();
    group = fresh.get();
    groups_.emplace(element.group, std::move(fresh));
    ++head_.groups;
    name_bytes_ += element.group.size();
  }
  group->last_id = value.last_id;
  group->entries_read = value.entries_read;
}

void StreamObject::PutConsumer(const StreamElement& element, std::string_view value) {
  StreamConsumerValue times;
  CHECK(DecodeStreamConsumer(value, &times));
  StreamGroup* group = FindGroup(element.group);
  if (group == nullptr) {
    contradicts_ = true;
    return;
  }
  const auto it = group->consumers.find(element.consumer);
  if (it != group->consumers.end()) {
    it->second->times = times;
    return;
  }
  auto fresh = std::make_unique<StreamConsumer>();
  fresh->name = std::string(element.consumer);
  fresh->times = times;
  group->consumers.emplace(element.consumer, std::move(fresh));
  ++head_.consumers;
  name_bytes_ += 2 * element.consumer.size();
}

void StreamObject::PutPending(const StreamElement& element, std::string_view bytes) {
  StreamPendingValue value;
  CHECK(DecodeStreamPending(bytes, &value));
  StreamGroup* group = FindGroup(element.group);
  StreamConsumer* consumer = nullptr;
  if (group != nullptr) {
    const auto owner = group->consumers.find(value.consumer);
    if (owner != group->consumers.end()) {
      consumer = value.belongs_to_nobody() ? &group->nobody : owner->second.get();
    }
  }
  if (consumer == nullptr) {
    contradicts_ = true;
    return;
  }
  const auto [it, fresh] = group->pending.try_emplace(element.id);
  StreamPending* pending = &it->second;
  if (fresh) {
    ++head_.pending;
  } else {
    group->by_delivery.erase({pending->delivered_ms, element.id});
  }
  group->by_delivery.emplace(value.delivered_ms, element.id);
  if (pending->consumer != consumer) {
    if (pending->consumer != nullptr) pending->consumer->pending.erase(element.id);
    pending->consumer = consumer;
    consumer->pending.insert(element.id);
  }
  pending->delivered_ms = value.delivered_ms;
  pending->deliveries = value.deliveries;
}

bool StreamObject::Delete(std::string_view bytes) {
  StreamElement element;
  if (!DecodeStreamElement(bytes, &element)) return false;
  switch (element.kind) {
    case StreamKind::kEntry: {
      const bool deleted = entries_.Erase(element.id);
      head_.entries = entries_.size();
      return deleted;
    }
    case StreamKind::kGroup:
      return DeleteGroup(element.group);
    case StreamKind::kConsumer:
      return DeleteConsumer(element);
    case StreamKind::kPending:
      return DeletePending(element);
    case StreamKind::kSettings:
      // Only a rollback deletes them, and the requests with them.
      return std::exchange(requests_, nullptr) != nullptr;
    case StreamKind::kRequest:
      return requests_ != nullptr && requests_->Delete(element.request);
  }
  return false;
}

void StreamObject::Trim(std::string_view /*first*/, std::string_view last) {
  StreamElement element;
  CHECK(DecodeStreamElement(last, &element));
  entries_.Trim(element.id);
  head_.entries = entries_.size();
}

bool StreamObject::DeleteGroup(std::string_view name) {
  const auto it = groups_.find(name);
  if (it == groups_.end()) return false;
  if (!it->second->consumers.empty()) {
    contradicts_ = true;
    return false;
  }
  name_bytes_ -= name.size();
  groups_.erase(it);
  --head_.groups;
  return true;
}

bool StreamObject::DeleteConsumer(const StreamElement& element) {
  StreamGroup* group = FindGroup(element.group);
  if (group == nullptr) return false;
  const auto it = group->consumers.find(element.consumer);
  if (it == group->consumers.end()) return false;
  if (!it->second->pending.empty() ||
      (element.consumer.empty() && !group->nobody.pending.empty())) {
    contradicts_ = true;
    return false;
  }
  name_bytes_ -= 2 * element.consumer.size();
  group->consumers.erase(it);
  --head_.consumers;
  return true;
}

bool StreamObject::DeletePending(const StreamElement& element) {
  StreamGroup* group = FindGroup(element.group);
  if (group == nullptr) return false;
  const auto it = group->pending.find(element.id);
  if (it == group->pending.end()) return false;
  it->second.consumer->pending.erase(element.id);
  group->by_delivery.erase({it->second.delivered_ms, element.id});
  referenced_below_ = std::min(referenced_below_, element.id);
  group->pending.erase(it);
  --head_.pending;
  return true;
}

bool StreamObject::Contains(std::string_view bytes) const {
  StreamElement element;
  if (!DecodeStreamElement(bytes, &element)) return false;
  if (element.kind == StreamKind::kEntry) return entries_.Contains(element.id);
  if (element.kind == StreamKind::kSettings) return requests_ != nullptr;
  if (element.kind == StreamKind::kRequest) {
    return requests_ != nullptr && requests_->Find(element.request).has_value();
  }
  const StreamGroup* group = Find(element.group);
  if (group == nullptr) return false;
  if (element.kind == StreamKind::kConsumer) return group->consumers.contains(element.consumer);
  return element.kind == StreamKind::kGroup || group->pending.contains(element.id);
}

std::optional<std::string> StreamObject::Value(std::string_view bytes) const {
  if (!Contains(bytes)) return std::nullopt;
  StreamElement element;
  CHECK(DecodeStreamElement(bytes, &element));
  const StreamGroup* const group = Find(element.group);
  std::string value;
  switch (element.kind) {
    case StreamKind::kEntry:
      entries_.Walk(element.id, element.id, false, [&value](const StreamEntry& entry) {
        value = EncodeFieldsOf(entry);
        return false;
      });
      break;
    case StreamKind::kGroup:
      return EncodeStreamGroup({group->last_id, group->entries_read});
    case StreamKind::kConsumer:
      return EncodeStreamConsumer(group->consumers.find(element.consumer)->second->times);
    case StreamKind::kPending:
      return EncodePendingOf(group->pending.at(element.id));
    case StreamKind::kSettings:
      return EncodeStreamSettings(requests_->settings);
    case StreamKind::kRequest:
      requests_->Find(element.request)->AppendTo(&value);
      break;
  }
  return value;
}

void StreamObject::ForEach(
    const std::function<void(std::string_view element, std::string_view value)>& visit) const {
  entries_.Walk({}, StreamId::Max(), false, [&](const StreamEntry& entry) {
    visit(EncodeStreamElement({StreamKind::kEntry, entry.id, {}, {}}), EncodeFieldsOf(entry));
    return true;
  });
  for (const auto& [name, group] : groups_) {
    visit(EncodeStreamElement({StreamKind::kGroup, {}, name, {}}),
          EncodeStreamGroup({group->last_id, group->entries_read}));
    for (const auto& [consumer_name, consumer] : group->consumers) {
      visit(EncodeStreamElement({StreamKind::kConsumer, {}, name, consumer_name}),
            EncodeStreamConsumer(consumer->times));
    }
    for (const auto& [id, pending] : group->pending) {
      visit(EncodeStreamElement({StreamKind::kPending, id, name, {}}), EncodePendingOf(pending));
    }
  }
  if (requests_ == nullptr) return;
  visit(EncodeStreamElement({.kind = StreamKind::kSettings}),
        EncodeStreamSettings(requests_->settings));
  requests_->ForEach([&visit](std::string_view name, StreamId id) {
    std::string bytes;
    id.AppendTo(&bytes);
    visit(EncodeStreamElement({.kind = StreamKind::kRequest, .request = name}), bytes);
  });
}

bool StreamObject::HasHolesFrom(StreamId from) const {
  if (size() == 0 || head_.max_deleted.is_zero() || head_.max_deleted < first_id()) return false;
  return from <= head_.max_deleted;
}

std::optional<int64_t> StreamObject::Lag(const StreamGroup& group) const {
  const auto added = static_cast<int64_t>(head_.entries_added);
  if (added == 0 || size() == 0) return 0;
  if (group.last_id < first_id() && head_.max_deleted < first_id()) {
    return static_cast<int64_t>(size());
  }
  if (group.entries_read != StreamGroupValue::kUnknown && !HasHolesFrom(group.last_id)) {
    return added - group.entries_read;
  }
  const int64_t read = EntriesUpTo(group.last_id);
  if (read == StreamGroupValue::kUnknown) return std::nullopt;
  return added - read;
}

}  // namespace holdfast::data
