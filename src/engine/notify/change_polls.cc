#include "engine/notify/change_polls.h"

#include <string>
#include <utility>

#include "base/fields.h"
#include "engine/engine.h"
#include "resp/reply_parser.h"

namespace holdfast::engine {
namespace {

bool DecodeChanged(std::string_view bytes, ChangedSince* changed) {
  resp::ReplyParser parser(resp::ReplyLimits::OfOwn());
  if (parser.Next(bytes) != resp::ParseOutcome::kRequest || parser.reply().is_error()) return false;
  ByteReader in(parser.reply().string);
  return ReadFields(&in, changed) && in.empty();
}

}  // namespace

void ChangePolls::CatchUp(uint32_t partition, absl::AnyInvocable<void()> then) {
  Poll& poll = polls_[partition];
  if (poll.is_late) return then();
  poll.next.push_back(std::move(then));
  if (!poll.is_asked) Ask(partition);
}

void ChangePolls::Tick(int64_t now_ms) {
  const bool is_wanted = core_->engine().counters().tracking_clients.load() > 0;
  if (!is_wanted && polls_.empty()) return;
  for (auto it = polls_.begin(); it != polls_.end();) {
    const bool is_over = !it->second.is_asked && core_->engine().map().IsSealed(it->first);
    is_over ? (void)polls_.erase(it++) : (void)++it;
  }
  const SlotMap& map = core_->engine().map();
  for (const auto& partition : core_->partitions()) {
    if (partition->is_meta() || !map.Serves(partition->id())) continue;
    Poll& poll = polls_[partition->id()];
    const int64_t waited_ms = now_ms - poll.asked_ms;
    if (!poll.is_asked) {
      const bool is_due = waited_ms >= core_->config().heartbeat_interval_ms;
      if (is_wanted && is_due && !partition->has_copy()) Ask(partition->id());
    } else if (waited_ms > FollowerReads::kMostLagMs && !std::exchange(poll.is_late, true)) {
      core_->tracking().EverythingChanged();
      for (auto& then : std::exchange(poll.waiting, {})) then();
      for (auto& then : std::exchange(poll.next, {})) then();
    }
  }
}

void ChangePolls::Ask(uint32_t partition) {
  Poll& poll = polls_[partition];
  poll.is_asked = true;
  poll.asked_ms = core_->clock().MonotonicMs();
  poll.waiting = std::exchange(poll.next, {});
  const std::string number = std::to_string(partition);
  const std::string index = std::to_string(poll.index);
  const std::vector<std::string_view> args = {"CLUSTER", "CHANGED", number, index};
  core_->forwarding().Ask(partition, args, [this, partition](PeerReply reply) {
    TakeAnswer(partition, std::move(reply));
  });
}

void ChangePolls::TakeAnswer(uint32_t partition, PeerReply reply) {
  Poll& poll = polls_[partition];
  poll.is_asked = poll.is_late = false;
  ChangedSince changed;
  if (DecodeChanged(reply.TakeBytes(), &changed)) {
    poll.index = changed.index;
    Partition* const own = core_->FindPartition(partition);
    if (own != nullptr && !own->has_copy()) own->HearDatabasesInMemory(changed.in_memory);
    core_->tracking().Hear(changed);
  } else {
    core_->tracking().EverythingChanged();
  }
  for (auto& then : std::exchange(poll.waiting, {})) then();
  if (!poll.next.empty() && !poll.is_asked) Ask(partition);
}

}  // namespace holdfast::engine
