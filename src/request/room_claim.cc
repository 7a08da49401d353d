#include "request/room_claim.h"

#include <algorithm>
#include <set>

namespace holdfast::engine {

bool MayTakeRoom(const Request& request) {
  const Command& command = *request.command;
  return command.NeedsRoom(request.args) || (RunsScript(command) && command.may_write());
}

RoomClaim ClaimOf(std::span<const Request> requests) {
  std::set<std::optional<JobName>> guarded;
  for (const Request& request : requests) {
    if (request.command->has(kGuardsJob)) guarded.insert(JobOf(request, kGuardsJob));
  }
  bool renews = false;
  bool acknowledges = false;
  bool needs_room = false;
  for (const Request& request : requests) {
    const Command& command = *request.command;
    if (command.OnlyRenews(request.args) || guarded.contains(JobOf(request, kRescoresJob))) {
      renews = true;
    } else if (guarded.contains(JobOf(request, kRemovesJob))) {
      acknowledges = true;
    } else {
      needs_room |= MayTakeRoom(request);
    }
  }
  if (needs_room) return acknowledges ? RoomClaim::kSpare : RoomClaim::kUsual;
  return renews || acknowledges ? RoomClaim::kNone : RoomClaim::kUsual;
}

bool AreLightWrites(std::span<const Request> requests, uint32_t in_memory) {
  const auto is_light = [in_memory](const Request& request) {
    const Command& command = *request.command;
    return !command.may_write() || (in_memory >> request.db & 1) != 0 ||
           command.OnlyRenews(request.args) || command.has(kKeepsSession) ||
           command.has(kKeepsLeases);
  };
  return std::ranges::all_of(requests, is_light);
}

uint64_t WithSpareRoom(uint64_t limit_bytes) {
  constexpr uint64_t kLeastSpareBytes = uint64_t{16} << 20;
  return limit_bytes + std::max(limit_bytes / 16, kLeastSpareBytes);
}

std::optional<JobName> JobOf(const Request& request, Trait trait) {
  if (!request.command->has(trait)) return std::nullopt;
  const Args args = request.args;
  if (trait != kRescoresJob) return JobName(request.db, args[1], args[2]);
  if (args.size() > 5) return std::nullopt;
  return JobName(request.db, args[1], args.back());
}

}  // namespace holdfast::engine
