// A leader's part in a consistent cut of several partitions, whose clients go on (cluster/cut.h).
//
//   each leader:  HoldCommits ─▶ its position     all have told it     ReleaseCommits
//                     └────────── no client hears of a commit ──────────────┘
//
// A write after its partition's position is acknowledged only when all positions are known. So if a
// client waits for it and then writes elsewhere, that write is after its partition's position, too:
// the cut has no write without its causes. A transaction over several partitions doesn't begin
// meanwhile (Operation::Admit), so it lies before all positions or after them. A script
// that comes to an undeclared key of another partition can't wait: it ends HoldCommits, and the
// positions are asked for again. (A client that reads at a follower may learn of such a write some
// milliseconds earlier.)
#include "base/bytes.h"
#include "partition/partition.h"

namespace holdfast::engine {

raft::LogPosition ApplyQueue::HoldCommits(uint64_t holder, uint64_t ms) {
  EndHold();
  const uint64_t index = partition_->memory_end();
  const bool is_open = index > partition_->replica()->last_index();
  const raft::LogPosition position{
      index, is_open ? partition_->replica()->term() : partition_->replica()->TermAt(index)};
  if (ms > 0) {
    const int64_t until_ms = host_->clock().MonotonicMs() + static_cast<int64_t>(ms);
    held_commits_ = HeldCommits{holder, until_ms, 0, 0};
  }
  return position;
}

bool ApplyQueue::ReleaseCommits(uint64_t holder) {
  const bool held = held_commits_.has_value() && held_commits_->holder == holder &&
                    host_->clock().MonotonicMs() < held_commits_->until_ms;
  if (held) EndHold();
  return held;
}

void ApplyQueue::EndHold() {
  if (!held_commits_.has_value()) return;
  const HeldCommits held = *held_commits_;
  held_commits_.reset();
  if (held.commit_index != 0) Advance(held.commit_index, held.last);
}

void Partition::MarkTime() {
  if (ready() && !runs_.suspended()) AddTimeMark(revisions_->NextAt(host_->NowMs()));
}

// The deletion of a key that nobody has.
void Partition::AddTimeMark(uint64_t revision) {
  std::string name;
  AppendFixed16BE(&name, slots_.first);
  const data::HashedKey hashed = keyspace_->HashReceipt(name);
  data::Effect effect;
  effect.kind = data::EffectKind::kDelete;
  effect.slot = hashed.slot;
  effect.database = data::kOwnDatabase;
  effect.key = name;
  effect.hash = hashed.hash;
  effect.meta.revision = revision;
  // Nothing changes, so it doesn't count as a change, of which `save` may want a snapshot (Append).
  if (batch_.empty()) host_->NeedsTurnEnd(this);
  (void)batch_.Add(effect, {}, nullptr);
}

}  // namespace holdfast::engine
