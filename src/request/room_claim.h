// What keeps or ends a lease passes while memory, the disk or once-max-memory is full. Otherwise a
// job would go to one worker after another just when its queue can't grow any more. Any thread.
//
// The commands of a job's worker are ordinary ones. Its guard tells them from others:
//
//   IFSCORE queue job ticket,  ZINCRBY queue 1000 job             takes no room: the job is there
//   IFSCORE queue job ticket,  ZREM queue job,  SET result ...    takes spare room
//
// Spare room lies beyond the limit. It is bounded, since results may be far larger than their jobs,
// or be further jobs.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <tuple>

#include "request/command.h"

namespace holdfast::engine {

// Whether the request may take room by itself, or by the commands of its script.
bool MayTakeRoom(const Request& request);

enum class RoomClaim : uint8_t {
  kUsual,  // each command needs what Command::NeedsRoom says
  kSpare,  // they acknowledge a job, and write its results
  kNone,   // they renew a lease or end a job, and add nothing
};
// Of requests that run as a unit.
RoomClaim ClaimOf(std::span<const Request> requests);

// Whether the requests add next to nothing to the queue of a store: they are renewals, or write in
// the databases in memory, which have a bit each in `in_memory`.
bool AreLightWrites(std::span<const Request> requests, uint32_t in_memory);

// Where the spare room beyond a limit of memory ends.
uint64_t WithSpareRoom(uint64_t limit_bytes);

// A database, a sorted set and one of its members.
using JobName = std::tuple<uint32_t, std::string_view, std::string_view>;
// The job that a request with this trait is about; nullopt for any other request.
// REQUIRES: the trait is kGuardsJob, kRescoresJob or kRemovesJob, and the arity fits.
std::optional<JobName> JobOf(const Request& request, Trait trait);

}  // namespace holdfast::engine
