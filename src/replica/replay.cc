#include "replica/replay.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "base/check.h"
#include "raft/loss.h"
#include "raft/membership.h"

namespace holdfast::replica {
namespace {

raft::EntryKind EntryKindOf(storage::WalKind kind) {
  switch (kind) {
    case storage::WalKind::kNoop:
      return raft::EntryKind::kNoop;
    case storage::WalKind::kConfiguration:
      return raft::EntryKind::kConfiguration;
    default:
      return raft::EntryKind::kData;
  }
}

std::string Name(uint32_t partition) { return "the log of partition " + std::to_string(partition); }

}  // namespace

storage::WalKind WalKindOf(raft::EntryKind kind) {
  switch (kind) {
    case raft::EntryKind::kNoop:
      return storage::WalKind::kNoop;
    case raft::EntryKind::kData:
      return storage::WalKind::kData;
    case raft::EntryKind::kConfiguration:
      return storage::WalKind::kConfiguration;
  }
  CHECK_MSG(false, "an entry of an unknown kind");
  return storage::WalKind::kNoop;
}

Result<raft::Membership> LastMembership(const raft::Restored& group) {
  for (auto entry = group.entries.rbegin(); entry != group.entries.rend(); ++entry) {
    if (entry->kind == raft::EntryKind::kConfiguration) {
      return raft::DecodeMembership(*entry->payload);
    }
  }
  return group.membership;
}

LogReplay::LogReplay(std::vector<Stored> stored) {
  for (Stored& store : stored) {
    Group group;
    group.stored = store;
    group.partition = store.partition;
    group.restored.applied = store.applied;
    group.restored.membership = std::move(store.membership);
    group.restored.left_at = store.left_at;
    group.restored.damage = store.damage;
    groups_.push_back(std::move(group));
  }
}

LogReplay::Group* LogReplay::Find(uint32_t partition) {
  for (Group& group : groups_) {
    if (group.partition == partition) return &group;
  }
  return nullptr;
}

Status LogReplay::Take(const storage::WalRecord& record) {
  Group* group = Find(record.partition);
  if (group == nullptr) {
    return Status::Corruption(Name(record.partition) + " is there, but not the partition");
  }
  if (record.kind == storage::WalKind::kHardState || group->restored.left_at != 0) {
    return Status::Ok();
  }
  if (group->restored.applied.index < group->stored.start.index) {
    group->restored.applied = group->stored.start;
    group->restored.membership = group->stored.first_members;
    group->restored.damage = raft::Damage::kState;
    group->stored.is_readable = false;
  }
  std::vector<raft::Entry>& tail = group->restored.entries;
  const raft::LogPosition& applied = group->restored.applied;
  if (record.kind == storage::WalKind::kReset) {
    tail.clear();
    group->missing = 0;
    group->term_at_applied = record.index == applied.index ? record.term : 0;
    group->begins_behind = record.index > applied.index;
    return Status::Ok();
  }
  // An entry replaces whatever stood at its index and behind it.
  while (!tail.empty() && tail.back().index >= record.index) tail.pop_back();
  group->missing = 0;
  if (record.index <= applied.index) {
    group->term_at_applied = record.index == applied.index ? record.term : 0;
    return Status::Ok();
  }
  const uint64_t expected = tail.empty() ? applied.index + 1 : tail.back().index + 1;
  if (record.index == expected) {
    TakeEntry(record, &tail);
  } else {
    group->missing = expected;
  }
  return Status::Ok();
}

void LogReplay::TakeEntry(const storage::WalRecord& record, std::vector<raft::Entry>* tail) {
  raft::Entry entry;
  entry.term = record.term;
  entry.index = record.index;
  entry.kind = EntryKindOf(record.kind);
  if (entry.kind != raft::EntryKind::kNoop) {
    entry.payload = std::make_shared<const std::string>(record.payload);
  }
  tail->push_back(std::move(entry));
}

Status LogReplay::PlanRepairs(raft::NodeId self) {
  using enum raft::Damage;
  for (Group& group : groups_) {
    raft::Restored& restored = group.restored;
    const uint64_t applied = restored.applied.index;
    const bool fits = !group.begins_behind && (group.missing == 0 || group.is_left_over()) &&
                      applied + restored.entries.size() >= group.stored.noted;
    // Otherwise it is the log that has lost something, perhaps of other groups, too.
    const bool is_behind = applied == 0 || applied < group.stored.noted;
    if (restored.damage == kNone && (fits || !is_behind)) continue;
    const Result<raft::Membership> members = LastMembership(restored);
    RETURN_IF_ERROR(members.status());
    if (restored.damage == kState && fits && restored.left_at == 0) {
      if (group.stored.is_readable && members.value().voters == std::vector{self})
        restored.damage = kNone;
    } else if (restored.damage == kPosition || !group.stored.is_readable || restored.left_at != 0 ||
               raft::CanDoWithout(members.value(), self)) {
      group = Group{group.partition, {}};
      restored.membership = {{raft::kUnknownNode}, {}, {}};
      restored.damage = kPosition;
    } else {
      restored.damage = kNone;
    }
  }
  return Status::Ok();
}

// A snapshot is switched in before the log is reset (docs/pitfalls.md P15). A crash between the two
// leaves a log whose entry at the snapshot's place, if it reaches that far, may be of another
// history: then everything behind it is, too. A log that does have the snapshot's entry goes on
// behind it. A group that may have such a log resets it before it writes anything else
// (Restored::installed): what it appends would be taken for that other history at the next start.
Result<std::vector<raft::Restored>> LogReplay::Finish(const storage::HardStates& hard_states) {
  std::vector<raft::Restored> restored;
  for (Group& group : groups_) {
    if (const auto it = hard_states.find(group.partition); it != hard_states.end()) {
      group.restored.hard_state = {it->second.term, it->second.vote};
    }
    if (group.begins_behind) {
      return Status::Corruption(Name(group.partition) + " begins behind what its store contains");
    }
    if (group.is_left_over()) {
      group.restored.entries.clear();
      group.missing = 0;
    }
    if (group.missing != 0) {
      return Status::Corruption(Name(group.partition) + " lacks entries from index " +
                                std::to_string(group.missing) + " on");
    }
    group.restored.installed = group.restored.applied.index > 0 && group.restored.entries.empty() &&
                               group.term_at_applied != group.restored.applied.term;
    restored.push_back(std::move(group.restored));
  }
  return restored;
}

Result<std::vector<raft::Restored>> LogReplay::FinishDamaged(raft::NodeId self, uint64_t term,
                                                             storage::HardStates* hard_states) {
  for (const auto& [partition, state] : *hard_states) term = std::max(term, state.term);
  for (Group& group : groups_) {
    raft::Restored& restored = group.restored;
    // What the log lost may have replaced the entries that are left. Those that follow what the
    // store has are a log that this node once had; of others that isn't certain.
    group.missing = 0;
    if (restored.applied.index > 0 && group.term_at_applied != restored.applied.term) {
      restored.entries.clear();
    }
    const Result<raft::Membership> members = LastMembership(restored);
    RETURN_IF_ERROR(members.status());
    if (restored.left_at == 0 && !raft::CanDoWithout(members.value(), self)) {
      return Status::InvalidArgument("the other nodes can't replace what " + Name(group.partition) +
                                     " has lost, because they are no majority without this one");
    }
    term = std::max(term, restored.applied.term);
    if (!restored.entries.empty()) term = std::max(term, restored.entries.back().term);
  }
  const raft::HardState forgotten = raft::AfterLoss(term);
  for (const Group& group : groups_) {
    (*hard_states)[group.partition] = {forgotten.term, forgotten.voted_for};
  }
  return Finish(*hard_states);
}

}  // namespace holdfast::replica
