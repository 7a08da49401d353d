// Copies keys with their times to live from one server into another one, by DUMP and RESTORE. One
// thread.
//
// While a batch is written at the target, the next one is read at the source. Several copies of a
// key keep their order.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "redis/server_client.h"
#include "tools/copy/key_lister.h"

namespace holdfast::server {

// A database's number, and the name of a key in it.
using KeyPlace = std::pair<uint64_t, std::string>;

// Is in each database of the target that was empty when a copy into it began, until it is finished:
// then all that is there came from the source. Its value tells which one.
inline constexpr std::string_view kCopyMark = "holdfast:copied-from";

class KeyCopier {
 public:
  // The clients ask for nothing else between Add and Finish. `target_reads` is one of the target,
  // too. `replaces`: keys that were at the target before.
  KeyCopier(redis::ServerClient* target, redis::ServerClient* target_reads, bool replaces)
      : target_(*target), target_reads_(*target_reads), replaces_(replaces) {}

  // Whether the source tells when a key expires (PEXPIRETIME), and not only how long it lives.
  Status AskForAbilities(redis::ServerClient* source);

  // All following keys are in this database of this source. `compares`: what is the same on both
  // sides is left alone, and the others go into changed(), to be compared once more.
  Status Begin(redis::ServerClient* source, uint64_t database, bool compares);
  // Begins to copy these keys, or to delete what the source doesn't have.
  Status Add(std::vector<ListedKey> keys);
  // Waits until all of it is done.
  Status Finish();

  // The source has told that this key changed.
  void NoteChange(KeyPlace place);
  // Keys that may differ.
  absl::flat_hash_set<KeyPlace>& changed() { return changed_; }
  // Those that were found to differ, and of which the source hasn't told.
  absl::flat_hash_set<KeyPlace>& untold() { return untold_; }
  // Notes all streams as changed: XREADGROUP, XACK and XCLAIM change what their groups remember,
  // and no event tells.
  void NoteStreams() { changed_.insert(streams_.begin(), streams_.end()); }
  // Keys that were at the target before the copy, and are no copies.
  absl::flat_hash_set<KeyPlace>& foreign() { return foreign_; }
  // Keys of the source that weren't taken, with the reason.
  absl::flat_hash_map<KeyPlace, std::string>& left_out() { return left_out_; }
  // Keys that were taken without the times of their elements.
  const absl::flat_hash_set<KeyPlace>& without_times() const { return without_times_; }
  uint64_t written() const { return written_; }

 private:
  // A key as one side has it.
  struct Reading {
    std::optional<std::string> payload;  // nullopt: there is no such key
    int64_t expiry = 0;                  // as the server told it: -1 for never
    std::string error;                   // why it can't be had
  };
  using Batch = std::vector<std::string>;

  // Asks for what was added.
  Status AskForBatch();
  void AskFor(const Batch& keys, redis::ServerClient* client) const;
  Result<Reading> Read(redis::ServerClient* client) const;
  // Takes what was read of the oldest batch, and writes it.
  Status TakeBatch();
  void Write(const std::string& key, const Reading& source, const std::optional<Reading>& target);
  void WriteValue(const std::string& key, const Reading& source);
  // Whether the key, which the source has, may have expired at the target already.
  bool EndsSoon(const Reading& source) const;
  bool AreSame(const Reading& source, const Reading& target) const;
  // Takes the answers for so many of the keys that were written.
  Status Confirm(size_t count);

  redis::ServerClient* source_ = nullptr;  // null before Begin
  redis::ServerClient& target_;
  redis::ServerClient& target_reads_;
  const bool replaces_;
  bool knows_expiry_ = true;
  uint64_t database_ = 0;
  bool compares_ = false;
  Batch added_;
  uint64_t added_bytes_ = 0;
  uint64_t read_ = 0;  // keys at the source, and how long their payloads were
  uint64_t read_bytes_ = 0;
  std::deque<Batch> reading_;
  std::deque<KeyPlace> writing_;
  absl::flat_hash_set<KeyPlace> changed_;
  absl::flat_hash_set<KeyPlace> untold_;
  absl::flat_hash_set<KeyPlace> streams_;
  absl::flat_hash_set<KeyPlace> foreign_;
  absl::flat_hash_set<KeyPlace> without_times_;
  absl::flat_hash_map<KeyPlace, std::string> left_out_;
  uint64_t written_ = 0;
};

}  // namespace holdfast::server
