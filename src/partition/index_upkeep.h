// Keeps a partition's search indexes (data/index/indexes.h) up to date, at leader and followers,
// and decides when a search or a write has to wait for that.
//
// The work runs between requests, in the turn after the writes, while their entry is on its way to
// the disk. It first does the keys that writers have made pending, which are *owed*. While those
// would take more than a few milliseconds, the index is *outrun*, and writes of its keys wait. Then
// an older backlog, of a build or from under a pin, gets a slice that grows with that work. The
// build of a new index gets none while memory is full. While a search waits for an older backlog of
// writes, the writers of its keys wait most of the time, too.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/database.h"
#include "request/command.h"

namespace holdfast::engine {

class ExecContext;
class Partition;
class PartitionHost;

class IndexUpkeep {
 public:
  IndexUpkeep(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // Has the work run soon, if there is any.
  void Schedule();
  // Like Schedule, and has waiting requests tried again. Returns whether any waits.
  bool Tick();
  // How many keys may change sides now (data::Keyspace::Divide). Each is indexed anew.
  size_t MostDivided() const;

  // Whether this copy has yet to build an index, so that it would fail searches as a leader. A
  // paused build doesn't count.
  bool IsBuilding() const;

  // Whether one of the requests, which run as a unit, has to wait for an index. A script counts as
  // a search or write of the indexes that it has searched or written before. Breaks the pins of an
  // index that has made requests wait for cluster-retry-timeout.
  bool MustWait(std::span<const Request> requests, bool is_multi_partition) const;
  // Whether a distributed transaction that may write this key has to wait.
  bool MustWaitToWrite(uint32_t db, std::string_view key) const;
  // The command, which a script has called, has changed keys.
  void NoteScriptWrite(const ExecContext& context) const;
  // Whether only writes make up its backlog. Searches then wait for as long as that shrinks.
  bool IsOnlyBehindWrites(const data::Index& index) const;
  // Whether searches have had to wait for a build, or for cold keys, for longer than
  // cluster-retry-timeout. They are refused then.
  bool IsOverdue(const data::Index& index) const;
  // Whether the index is new, and its build waits for memory.
  bool IsPaused(const data::Index& index) const;
  // Whether the search would have to delete expired keys or fields.
  bool FindsDueKeys(const Request& request) const;
  // The names of the index's keys that have expired, or have fields that did; some perhaps twice.
  static std::vector<std::string> DueKeys(const data::Database& database, const data::Index& index,
                                          int64_t now_ms);

 private:
  // Whether writes of the index's keys have to wait now.
  bool HoldsWriters(const data::Index& index, bool for_several_partitions) const;
  bool WritesHeldKeys(const Request& request, bool is_multi_partition) const;
  // Whether the request writes a key of this partition that the index covers, now or afterwards.
  bool Writes(const Request& request, const data::Index& index) const;
  // `writes_first`: the request may change keys before it searches.
  bool MustWaitFor(const data::Database& database, data::Index& index, bool writes_first) const;
  // Whether the index is so far behind that a search has to wait for the upkeep.
  bool IsLate(const data::Index& index) const;
  void Work();
  // `until_ns`: the monotonic end of the slice. Returns whether more is to be done at once.
  bool WorkOnBacklog(const data::Database& database, data::Index& index, int64_t until_ns);
  void LogPause(data::Index& index) const;
  void LoadColdKeys(const data::Database& database, data::Index& index);
  // Has the command run that an index suggests, if there is one.
  void FollowSuggestion();

  Partition* const partition_;
  PartitionHost* const host_;
  std::shared_ptr<char> scheduled_;  // the task runs only if this still exists; null: there is none
  bool wakes_ = false;               // the next Work tries the waiting requests
  int64_t suggestions_at_ms_ = 0;    // monotonic; when the indexes are asked next
};

}  // namespace holdfast::engine
