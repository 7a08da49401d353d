// What one command changes in a stream, as one modification of the key.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "data/objects/stream_object.h"
#include "partition/context.h"

namespace holdfast::commands {

// What becomes of the references that groups have to an entry when it is deleted: it stays pending
// (KEEPREF), it is no longer (DELREF), or it isn't deleted until all groups have read and
// acknowledged it (ACKED).
enum class StreamReferences : uint8_t { kKeep, kDelete, kAcked };
// False when the text names none of them.
[[nodiscard]] bool ParseStreamReferences(std::string_view text, StreamReferences* references);

// The stream stays as it is until Emit. Loop thread of the core that owns the partition; lives no
// longer than the command.
class StreamChange {
 public:
  // A pending entry, as it is after the changes so far.
  struct Pending {
    int64_t delivered_ms = 0;
    int64_t deliveries = 0;
  };

  // `group`: the name of the group whose consumers and pending entries may be changed; its bytes
  // stay until Emit. REQUIRES: the key is a stream or missing; nothing else changes it before Emit.
  StreamChange(engine::ExecContext& ctx, engine::Key* key, std::string_view group = {});

  // The head after the changes so far. Last id, largest deleted id and the number of added ones may
  // be set, which is a change as well.
  const data::StreamHead& head() const { return head_; }
  void SetLastId(data::StreamId id);
  void SetMaxDeleted(data::StreamId id);
  void SetEntriesAdded(uint64_t count);

  // `fields`: fields and values in turn. Returns the bytes of the record's value. REQUIRES: the id
  // is above the last one.
  size_t AddEntry(data::StreamId id, engine::Args fields);
  // True when it was there.
  bool DeleteEntry(data::StreamId id);
  // The same for an entry that is there, perhaps added by this change, and isn't deleted yet.
  void DropEntry(data::StreamId id);
  // The same for the first entry that is left. REQUIRES: no entry is deleted in another way.
  void TrimEntry(data::StreamId id);

  // The last id up to which all groups have read.
  data::StreamId ReadByAll() const;
  // Whether a group has still to read or to acknowledge the entry.
  bool IsReferenced(data::StreamId id) const;
  // It is pending in no group any more.
  void DeleteReferences(data::StreamId id);

  // Creates the group or sets its value.
  void PutGroup(const data::StreamGroupValue& value);
  // Deletes the group with its consumers and pending entries. REQUIRES: it exists, and has not been
  // changed.
  void DeleteGroup();
  // Creates the consumer, or notes when it was seen, and whether it is given an entry. REQUIRES:
  // the group exists.
  void PutConsumer(std::string_view name, bool is_given);
  // Makes sure that entries may belong to nobody. REQUIRES: the group exists.
  void PutNobody();
  // Deletes the consumer with its pending entries. REQUIRES: it exists, and has not been changed;
  // this is the group's only change.
  void DeleteConsumer(std::string_view name);
  std::optional<Pending> FindPending(data::StreamId id) const;
  // REQUIRES: the consumer exists.
  void PutPending(data::StreamId id, std::string_view consumer, const Pending& pending);
  // True when it was pending.
  bool DeletePending(data::StreamId id);

  // The settings of requests, and a request with the entry that it has added; nothing: it is
  // forgotten.
  void PutSettings(const data::StreamSettings& settings);
  void PutRequest(std::string_view name, std::optional<data::StreamId> id);

  // Makes the changes, if there are any, one effect; creates the key when it is missing. `event`:
  // the event for clients; empty: none. New consumers have an event of their own.
  // With `keep_revision` it is no change for clients that watch the key or wait for it.
  void Emit(std::string_view event, bool keep_revision = false);

 private:
  void DropConsumer(std::string_view name);
  // Each such record repeats the name of its group.
  void DeleteOfGroup(const data::StreamElement& element);

  engine::ExecContext& ctx_;
  engine::Key* const key_;
  const data::StreamObject* const stream_;  // nullptr: it is missing
  const std::string_view group_name_;
  const data::StreamGroup* group_ = nullptr;  // as it was before; nullptr: it is missing
  bool group_exists_ = false;
  data::StreamHead head_;
  bool changed_ = false;
  data::ElementChanges changes_;
  uint64_t trimmed_ = 0;  // entries, which changes_ lacks until Emit
  data::StreamId first_trimmed_;
  data::StreamId last_trimmed_;
  std::set<data::StreamId> deleted_entries_;
  std::set<data::StreamId> deleted_references_;
  std::map<data::StreamId, std::optional<Pending>> pending_;  // changed ones; nullopt: deleted
  absl::flat_hash_set<std::string> new_consumers_;
};

// Notes that a consumer has asked for entries, perhaps in vain, and creates it if it is new. An
// attempt is noted in memory, and at most once a minute in the log. REQUIRES: the group exists.
void NoteAttempt(engine::ExecContext& ctx, engine::Key* key, std::string_view group,
                 std::string_view name);

}  // namespace holdfast::commands
