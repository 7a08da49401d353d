// Keeps a partition's search indexes (data/index/indexes.h) up to date, at leader and followers,
// and decides when a search has to wait for that.
//
// The work runs between requests, in the turn after the writes, while their entry is on its way to
// the disk. It does as many keys as were written, so that writers can't outrun it, and then a short
// slice of any older backlog. The build of a new index gets no slice while memory is full.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "data/database.h"
#include "request/command.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class IndexUpkeep {
 public:
  IndexUpkeep(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // Has the work run soon, if there is any.
  void Schedule();
  // Like Schedule, and has waiting searches tried again. Returns whether any search waits.
  bool Tick();
  // How many keys may change sides now (data::Keyspace::Divide). Each is indexed anew.
  size_t MostDivided() const;

  // Whether one of the requests, which run as a unit, has to wait for its index. A script counts as
  // a search of the indexes that it has searched before. Breaks the pins of an index that has made
  // requests wait for cluster-retry-timeout.
  bool MustWait(std::span<const Request> requests) const;
  // Whether searches have had to wait for longer than cluster-retry-timeout. They are refused then.
  bool IsOverdue(const data::Index& index) const;
  // Whether the index is new, and its build waits for memory.
  bool IsPaused(const data::Index& index) const;
  // Whether the search would have to delete expired keys or fields.
  bool FindsDueKeys(const Request& request) const;
  // The names of the index's keys that have expired, or have fields that did; some perhaps twice.
  static std::vector<std::string> DueKeys(const data::Database& database, const data::Index& index,
                                          int64_t now_ms);

 private:
  // `writes_first`: the request may change keys before it searches.
  bool MustWaitFor(const data::Database& database, data::Index& index, bool writes_first) const;
  // Whether the index is so far behind that a search has to wait for the upkeep.
  bool IsLate(const data::Index& index) const;
  void Work();
  void LogPause(data::Index& index) const;
  void LoadColdKeys(const data::Database& database, const data::Index& index);

  Partition* const partition_;
  PartitionHost* const host_;
  std::shared_ptr<char> scheduled_;  // the task runs only if this still exists; null: there is none
  bool wakes_ = false;               // the next Work tries the waiting searches
};

}  // namespace holdfast::engine
