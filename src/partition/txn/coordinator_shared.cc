// The parts of a Coordinator that tell its members apart: none may harm the others, and each has a
// note of its own.
#include <algorithm>
#include <utility>
#include <vector>

#include "base/check.h"
#include "partition/reply/notes.h"
#include "partition/txn/coordinator.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

bool NamesKeyOf(const PeerRequest& request, const TxnHistory& history) {
  std::vector<int> positions;
  return std::ranges::any_of(request.commands, [&](const PeerCommand& one) {
    const Args args = one.args.args();
    positions.clear();
    if (one.db != history.db || !FindKeys(*one.command, args, &positions)) return false;
    return std::ranges::any_of(
        positions, [&](int i) { return args[static_cast<size_t>(i)].starts_with(history.prefix); });
  });
}

}  // namespace

bool MayShareTxn(const PeerRequest& request) {
  return !request.no_touch && std::ranges::all_of(request.commands, [](const PeerCommand& one) {
    return MayRunDistributed(*one.command) && !one.command->needs_every_partition;
  });
}

bool Coordinator::Member::Needs(const SlotSet& some) const {
  return std::ranges::any_of(slots, [&some](uint16_t slot) { return some[slot]; });
}

void Coordinator::Member::Tell(Result result) {
  CHECK_MSG(done != nullptr, "a member is told twice");
  auto call = std::exchange(done, nullptr);
  call(std::move(result));
}

SlotSet Coordinator::SlotsOf(uint32_t partition) const {
  const SlotRange range = setting_.map->Get(partition).slots;
  const SlotSet lowest = ~SlotSet() >> (kSlots - range.size());
  return lowest << range.first;
}

SlotSet Coordinator::AwaitedFor(int64_t ms) const {
  SlotSet slots;
  if (NowMs() - asked_ms_ < ms) return slots;
  for (const auto& [partition, site] : sites_) {
    if (!site.is_asked) continue;
    // A participant that has refused a latch has said which slots others have. Otherwise the whole
    // partition is silent.
    SlotSet taken;
    if (site.granted.more.has_value()) {
      for (const uint16_t slot : site.granted.more->taken) {
        if (slot < kSlots) taken.set(slot);
      }
    }
    slots |= taken.any() ? taken : SlotsOf(partition);
  }
  return slots;
}

void Coordinator::SpareOthersThan(const SlotSet& slots) {
  const auto needs = [&slots](const Member& member) { return member.Needs(slots); };
  if (may_have_committed_ || !is_shared() || std::ranges::all_of(task_.members, needs)) return;
  if (std::ranges::any_of(task_.members, needs)) return EndUndone(Ending::kStalled);
  // No member names these slots, so a script has come to them.
  Split([this](size_t member) {
    return std::ranges::any_of(jobs_[member].request->commands,
                               [](const PeerCommand& one) { return RunsScript(*one.command); });
  });
}

bool Coordinator::SplitsForGrants() {
  // The slots of nodes that lack room. The workspace would refuse all members for them.
  SlotSet full;
  // The histories of the keys. Each gives one revision to a whole write set, not one to a member.
  std::vector<TxnHistory> histories;
  for (const auto& [partition, site] : sites_) {
    const TxnAnswer& granted = site.granted;
    const bool lacks_room =
        granted.lacks_memory || granted.lacks_receipts || (granted.lacks_disk && writes_);
    if (lacks_room) full |= SlotsOf(partition);
    histories.insert(histories.end(), granted.histories.begin(), granted.histories.end());
  }
  if (histories.empty() && full.none()) return false;
  Split([&](size_t i) {
    const Member& member = task_.members[i];
    const auto is_used = [&](const TxnHistory& one) { return NamesKeyOf(*member.request, one); };
    return member.Needs(full) || std::ranges::any_of(histories, is_used);
  });
  return true;
}

void Coordinator::Split(absl::FunctionRef<bool(size_t member)> runs_alone) {
  CHECK(is_shared());
  CHECK_MSG(commit_ms_ == 0, "members that may have committed would run again");
  setting_.node->stats()->far_transactions_undone += jobs_.size();
  EndEach([&](size_t member) {
    return Result{.ending = Ending::kTooManyMembers,
                  .most_members = runs_alone(member) ? 1 : (jobs_.size() + 1) / 2};
  });
}

void Coordinator::EndShared(const PeerReply& error) {
  if (commit_ms_ != 0) {
    // A member without changes hasn't run, whatever became of the commit. If it was answered from a
    // receipt, the doubt about its earlier attempt has to stay as it is.
    return EndEach([this](size_t member) {
      if (!jobs_[member].has_changes) return Result{.ending = Ending::kAborted};
      return Result{.ending = Ending::kCommitLost, .commit_ms = commit_ms_};
    });
  }
  const SlotSet slots = SlotsOf(failed_);
  const auto needs = [&slots](const Member& member) { return member.Needs(slots); };
  // Where it isn't known which member the error is for, smaller transactions find that out.
  const bool is_of_one_key = error.error == kLatchedTooLong || error.error == kOnceMismatch;
  if (is_of_one_key || std::ranges::none_of(task_.members, needs)) {
    return Split([](size_t) { return false; });
  }
  EndEach([&](size_t member) {
    if (!needs(task_.members[member])) return Result{.ending = Ending::kAborted};
    return Result{.ending = Ending::kAnswered, .reply = error};
  });
}

std::vector<TxnNote> Coordinator::NotesOfMembers() const {
  std::vector<TxnNote> notes;
  for (const Workspace::Job& job : jobs_) {
    const PeerRequest& request = *job.request;
    // An EXEC whose watches have failed fails again.
    if (request.origin == 0 || !job.reply.executed) continue;
    notes.push_back({request.attempt(), {}, job.has_changes || job.publishes, job.may_write});
    const bool is_logged = job.reply.error.empty() && !job.saw_memory &&
                           job.reply.ReplyBytes() <= Notes::kMostReplyBytes;
    if (is_logged) notes.back().replies = job.reply.replies;
  }
  return notes;
}

}  // namespace holdfast::engine
