// Keeps what a partition publishes from being lost with its leader
// (docs/design.md#a-new-leader-repeats-messages).
//
//     leader       logs a request's messages with its effects ──final──▶ publishes them
//                  publishes an entry's key events ──▶ tells all nodes how far it has come
//     copy         keeps the recent messages, and the place of the last change
//     next leader  publishes all that again, before anything of its own
//
// Each has its place in the log, so a node drops what it has had (engine/notify/message_ledger.h).
// Key events aren't logged, nor messages that are too long or have seen a database in memory. A
// node that lacks those closes their subscribers. If a leader is lost just after its successor got
// a snapshot, all nodes do.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>
#include <vector>

#include "partition/open_batch.h"
#include "transport/publication.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

// The name of the events that take messages to the primary of a distributed transaction
// (data::WriteSet::Event). `db` says whether one is sharded, `key` is its channel, and `elements`
// its text.
inline constexpr std::string_view kMessageEvent = "publish";

class LoggedMessages {
 public:
  // Of one request. Beyond this only the channels are logged.
  static constexpr size_t kMostLoggedBytes = size_t{1} << 20;
  // What a copy keeps. A node that lacks older ones closes all its subscribers.
  static constexpr size_t kMostKeptBytes = size_t{4} << 20;
  static constexpr int64_t kKeptMs = 30'000;

  struct Kept {
    transport::Envelope envelope;
    int64_t published_ms = 0;  // monotonic; no earlier than the real time
  };
  using Recent = std::deque<Kept>;

  LoggedMessages(Partition* partition, PartitionHost* host, OpenBatch* batch);

  // ---- At the leader.
  // Whether another leader could follow, and would understand these notes.
  bool is_needed() const;
  // Gives the messages their places, and adds their note to the open batch. They have to be
  // published in the order of these calls. REQUIRES: is_needed(), and the batch isn't empty.
  void Log(std::vector<transport::Envelope>* messages, bool saw_memory);
  // The key events of all entries up to this one are published.
  void NoteEventsTold(uint64_t index);
  // The partition begins to lead.
  void Repeat();

  // ---- At each other copy, as entries become final.
  void Hear(const data::Note& note);
  // An entry has changed keys, the last of them with this revision.
  void HearChange(uint64_t term, uint64_t index, uint64_t revision);
  // A snapshot has replaced entries, whose messages this copy can't repeat.
  void NoteGap();
  void Tick(int64_t now_ms);
  // Takes out what a next leader would repeat.
  Recent TakeRecent();
  // The first child repeats that of its parents.
  void Inherit(Recent recent);

 private:
  // The monotonic time of something that a leader has logged at this time of day.
  int64_t TimeOf(int64_t wall_ms) const;
  void DropOldest();

  Partition* const partition_;
  PartitionHost* const host_;
  OpenBatch* const batch_;
  int64_t made_wall_ms_ = 0;

  uint64_t last_number_ = 0;  // of the messages of this term
  uint64_t told_index_ = 0;   // see NoteEventsTold

  Recent kept_;
  size_t kept_bytes_ = 0;
  std::optional<Kept> last_change_;
};

}  // namespace holdfast::engine
