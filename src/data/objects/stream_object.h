// A stream: entries in the order of their ids, and groups of consumers that read them.
//
// A stream may be empty: it remembers the last id, and groups may wait for entries to come. Its
// entries are in stream_entries.h; what a group's consumers have not acknowledged yet is found by
// id, in the group and in the consumer.
#pragma once

#include <absl/container/btree_map.h>
#include <absl/container/btree_set.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "data/objects/collection.h"
#include "data/objects/stream_entries.h"
#include "data/objects/stream_requests.h"
#include "data/store/stream_record.h"

namespace holdfast::data {

struct StreamConsumer {
  std::string name;
  StreamConsumerValue times;
  absl::btree_set<StreamId> pending;
  // When it last asked and got nothing. Only the node that ran that request knows it.
  mutable int64_t asked_ms = 0;

  // There is no consumer of this name, but there are, or were, pending entries that belong to
  // nobody (StreamGroup::nobody).
  bool is_nobody() const { return name.empty() && times.seen_ms == 0; }
  // When it last asked for entries, whether or not it got any.
  int64_t seen_ms() const { return std::max(times.seen_ms, asked_ms); }
  // When it was last given an entry; StreamConsumerValue::kNever.
  int64_t active_ms() const { return times.active_ms.value_or(times.seen_ms); }
};

struct StreamPending {
  StreamConsumer* consumer = nullptr;
  int64_t delivered_ms = 0;
  int64_t deliveries = 0;
};

struct StreamGroup {
  StreamId last_id;
  int64_t entries_read = StreamGroupValue::kUnknown;
  absl::btree_map<StreamId, StreamPending> pending;
  // The same by the times of their last delivery: what has been idle for longest comes first.
  absl::btree_set<std::pair<int64_t, StreamId>> by_delivery;
  // By record: one may stand for nobody only.
  std::map<std::string, std::unique_ptr<StreamConsumer>, std::less<>> consumers;
  StreamConsumer nobody;  // has what XNACK has given back

  // nullptr when there is none.
  const StreamConsumer* Find(std::string_view name) const;
  size_t consumer_count() const;
};

// How many entries were ever added up to `id`; kUnknown when XDEL has left holes that prevent
// telling. `first_id`: the id of the first entry that is there; 0-0 = none.
int64_t EntriesUpTo(const StreamHead& head, StreamId first_id, StreamId id);

class StreamObject final : public Collection {
 public:
  using Groups = std::map<std::string, std::unique_ptr<StreamGroup>, std::less<>>;

  explicit StreamObject(const CollectionOptions& options) : entries_(options.Limits()) {}

  uint64_t size() const override { return entries_.size(); }
  uint64_t records() const override;
  size_t MemoryBytes() const override;
  std::string_view encoding() const override { return "stream"; }
  // Empty, which no valid head is, when elements contradict each other or the head.
  std::string Head() const override;
  void SetHead(std::string_view head) override;
  void Put(std::string_view element, std::string_view value,
           const CollectionOptions& options) override;
  bool Delete(std::string_view element) override;
  void Trim(std::string_view first, std::string_view last) override;
  bool Contains(std::string_view element) const override;
  // Visits groups before their consumers, and consumers before their pending entries.
  void ForEach(const std::function<void(std::string_view element, std::string_view value)>& visit)
      const override;

  // The value of an element's record; nothing when there is none.
  std::optional<std::string> Value(std::string_view element) const;
  const StreamHead& head() const { return head_; }
  const StreamEntries& entries() const { return entries_; }
  const Groups& groups() const { return groups_; }
  // nullptr when no request was ever named.
  const StreamRequests* requests() const { return requests_.get(); }
  // nullptr when there is none.
  const StreamGroup* Find(std::string_view group) const;
  // 0-0 when it is empty.
  StreamId first_id() const { return entries_.size() > 0 ? entries_.first_id() : StreamId(); }

  int64_t EntriesUpTo(StreamId id) const { return data::EntriesUpTo(head_, first_id(), id); }
  // XDEL has left a hole at or behind `from`.
  bool HasHolesFrom(StreamId from) const;
  // Entries below this are pending in some group, as far as NoteReferenced was told: trimming with
  // ACKED doesn't look at them again.
  StreamId referenced_below() const { return referenced_below_; }
  // REQUIRES: so are all below `id`, with and without the change that is being made.
  void NoteReferenced(StreamId id) const { referenced_below_ = std::max(referenced_below_, id); }
  // How many entries the group has still to read; nothing when that can't be told.
  std::optional<int64_t> Lag(const StreamGroup& group) const;

 private:
  StreamGroup* FindGroup(std::string_view name);
  void PutGroup(const StreamElement& element, std::string_view value);
  void PutConsumer(const StreamElement& element, std::string_view value);
  void PutPending(const StreamElement& element, std::string_view value);
  bool DeleteGroup(std::string_view name);
  bool DeleteConsumer(const StreamElement& element);
  bool DeletePending(const StreamElement& element);

  StreamRequests* MakeRequests();

  StreamEntries entries_;
  Groups groups_;
  std::unique_ptr<StreamRequests> requests_;
  StreamHead head_;  // its counts are kept up to date
  mutable StreamId referenced_below_;
  size_t name_bytes_ = 0;  // of groups and consumers
  // A consumer came without its group, or the like: the records can't be those of a stream.
  bool contradicts_ = false;
};

}  // namespace holdfast::data
