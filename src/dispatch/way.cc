#include "dispatch/way.h"

namespace holdfast::engine {
namespace {

// Only `reads: local` allows that, since the copies have no common moment at which all of them are
// up to date.
bool MayReadCopies(const RequestFacts& request, const NodeFacts& node) {
  if (!node.reads_locally || !node.follows_all || request.key_partitions < 2) return false;
  if (request.has_once || request.open_replies > 0) return false;
  return request.command->route == Route::kMultiPartition && IsKeyRead(*request.command);
}

bool RunsAsOne(const Command& command, const NodeFacts& node) {
  if (command.route == Route::kByCursor || command.has(kRunsApart)) return false;
  // SCRIPT KILL and its like have to reach partitions that a script keeps busy.
  if ((command.acl & kAclScripting) != 0 && !RunsScript(command)) return false;
  if (!node.in_cluster) return true;
  // A command that only counts or lists keys isn't worth that leaders move, or stay together.
  return command.may_write() || command.runs_on_keys() || node.leads_all_alike;
}

Way WayOnSeveral(const RequestFacts& request, const NodeFacts& node, bool may_read_copies) {
  if (request.command == nullptr || request.is_pinned) return Way::kMultiPartition;
  if (may_read_copies && MayReadCopies(request, node)) return Way::kCopies;
  return RunsAsOne(*request.command, node) ? Way::kMultiPartition : Way::kEachPartition;
}

bool MayReadAsFollower(const RequestFacts& request, const NodeFacts& node) {
  if (!node.has_copy || node.is_meta) return false;
  if (request.has_permit && !request.is_pinned) return true;
  if (!node.reads_locally && !request.has_permit) return false;
  // It must not overtake earlier requests of its connection.
  if (request.command == nullptr || request.open_replies > 0) return false;
  return IsKeyRead(*request.command) && !request.command->has(kInternal);
}

Way WayOnOne(const RequestFacts& request, const NodeFacts& node) {
  if (request.needs_stream_ends || request.turn == Turn::kQueues) return Way::kRouted;
  if (!node.leads) return MayReadAsFollower(request, node) ? Way::kFollowerRead : Way::kRouted;
  // A request runs at once only if no earlier one has to run first.
  if (node.is_on_this_core) return node.has_busy_lane ? Way::kRouted : Way::kHere;
  return request.pending_requests > 0 || request.needs_own_thread ? Way::kRouted : Way::kLockedCore;
}

}  // namespace

Way ChooseWay(const RequestFacts& request, const NodeFacts& node, std::optional<Way> failed) {
  const auto is_open = [failed](Way way) { return !failed.has_value() || way > *failed; };
  if (!is_open(Way::kTogether)) return Way::kRouted;
  if (request.needs_no_partition) return Way::kSession;
  const bool has_own_steps = request.command != nullptr && request.command->send != nullptr;
  if (has_own_steps && !request.is_pinned && is_open(Way::kOwnSteps)) return Way::kOwnSteps;
  if (request.turn == Turn::kCovers) return Way::kMultiPartition;
  // The commands of an EXEC were queued by an earlier map. Their keys may have been split since.
  const bool may_be_split = request.command == nullptr && !request.is_pinned && node.is_replaced;
  if (request.has_several_partitions() || may_be_split) {
    return WayOnSeveral(request, node, is_open(Way::kCopies));
  }
  const Way way = WayOnOne(request, node);
  const bool is_at_once = way == Way::kHere || way == Way::kLockedCore;
  return is_at_once && request.is_simple ? Way::kTogether : way;
}

}  // namespace holdfast::engine
