// Makes the data directory of a new node of a backup. Blocks on the disk: tools only, one thread.
//
// The node is alone, and others may join it; or it has a part of the partitions, and a recovery
// makes one cluster of it and the nodes with the other parts. It has nothing of the cluster that
// the backup was taken from but clients' data, users, functions and settings. What that cluster may
// have given out since must not come again, so numbers go on above it, as after a recovery
// (offline/recovery.h).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "backup/files.h"
#include "base/clock.h"
#include "base/status.h"
#include "offline/recovery.h"
#include "storage/fs/file_system.h"

namespace holdfast::offline {

// Told now and then how many keys were read, and how many there are.
using TellProgress = std::function<void(uint64_t keys, uint64_t all)>;

struct RestoreOptions {
  std::string directory;
  uint32_t partitions = 0;  // 0: as many as the backup has
  // How many numbers of each sequence are left out; without a value LeapSince says it.
  std::optional<uint64_t> sequence_leap;
  TellProgress progress;
  std::vector<SlotRange> slots = {SlotRange()};  // partitions without any of these stay empty
  bool stays_marked = false;  // no node starts with the directory; see DraftOptions::is_restored
};

struct Restored {
  uint64_t keys = 0;  // of clients
  uint32_t partitions = 0;
  uint64_t revision = 0;  // new ones are above it
  int64_t ahead_ms = 0;   // how far that is ahead of the clock
  uint64_t sequence_leap = 0;
  std::vector<LeaptSequence> sequences;
  // With another number of partitions a session and what ends with it may come apart, so it is
  // over.
  uint64_t ended_sessions = 0;
};

// A million for each hour that has begun since the backup.
uint64_t LeapSince(int64_t moment_ms, int64_t now_ms);

// Deals the partitions out to so many nodes, by their sizes, and returns the slots of each node.
// `partitions`: as in RestoreOptions.
std::vector<std::vector<SlotRange>> DealOut(const backup::Manifest& manifest, uint32_t partitions,
                                            size_t nodes);

// Reads all files of the backup, and changes nothing. Corruption names the file that is damaged.
Status Check(const backup::Contents& backup, const TellProgress& tell);

// After an error the directory can't be started with. InvalidArgument: it is a node's already.
Result<Restored> Restore(const backup::Contents& backup, const RestoreOptions& options,
                         storage::FileSystem* fs, const Clock& clock);

}  // namespace holdfast::offline
