// How a partition's group ends, and how an heir begins (docs/design.md#groups-end-and-have-heirs).
// One that has ended is like a leader that hands over for ever: it keeps its office and its gates,
// and refuses requests, which their routers take to the heirs.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/numbers.h"
#include "data/split/inheritance.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"
#include "raft/membership.h"

namespace holdfast::engine {
namespace {

uint64_t DeclinedBy(const Partition& partition) {
  uint64_t id = 0;
  (void)ParseUint64(partition.keyspace().OwnValue(data::DeclinedName(partition.slots().first)),
                    &id);
  return id;
}

bool HaveSameNodes(const raft::Membership& a, const raft::Membership& b) {
  return std::ranges::is_permutation(a.voters, b.voters) &&
         std::ranges::is_permutation(a.learners, b.learners);
}

}  // namespace

Partition::EndObstacle Partition::WhyNotEnd(const std::vector<Partition*>& ancestors,
                                            uint32_t succession) {
  using enum EndObstacle::Kind;
  const Partition& first = *ancestors.front();
  EndObstacle far;
  for (const Partition* const one : ancestors) {
    const raft::Group& group = one->replica_->group();
    const auto because = [one](std::string_view why, EndObstacle::Kind kind = kOther) {
      return EndObstacle{kind, fmt::format("partition {} {}", one->number(), why)};
    };
    if (DeclinedBy(*one) >= succession) return because("wasn't at rest in time");
    if (one->keyspace().has_source()) return because("follows a Redis: REPLICAOF NO ONE first");
    if (one->runs_.suspended()) return because("is busy with a long command");
    if (one->settlement_.holds_commits()) return because("is being backed up");
    if (group.changing()) return because("is on its way to other nodes");
    if (!HaveSameNodes(group.membership(), first.replica_->group().membership())) {
      return because("lives on other nodes than its neighbour, or one of them has borrowed it",
                     kMembers);
    }
    if (!data::Heritage::MayMerge(one->keyspace().map(), first.keyspace().map())) {
      return because("has other histories than its neighbour");
    }
    if (one->has_holds() || !one->keyspace().far().decided().empty()) {
      far = because("has far transactions that wait for other partitions", kFar);
    }
  }
  return far;
}

void Partition::End(const std::vector<Partition*>& ancestors, const data::Succession& succession) {
  Partition& first = *ancestors.front();
  const int64_t now_ms = first.host_->NowMs();
  data::End end{succession, raft::EncodeMembership(first.replica_->group().membership()), 0, {}};
  for (const Partition* const one : ancestors) {
    const data::Keyspace& keyspace = one->keyspace();
    end.revision = std::max(end.revision, one->revisions_->NextAt(now_ms));
    end.receipts_ms.push_back(keyspace.receipts()->table.size() == 0 ? 0
                                                                     : keyspace.ReceiptsMs(now_ms));
  }
  const std::string value = data::EncodeEnd(end);
  for (Partition* const one : ancestors) {
    one->PutOwn(data::EndName(one->slots_.first), value, now_ms);
  }
}

void Partition::AfterEnd() {
  far_.Forget();
  values_.EndLoads();
  waits_.GiveBlockedBack();
  host_->StandingChanged(this);
}

void Partition::Decline(uint32_t succession) {
  if (DeclinedBy(*this) >= succession) return;
  PutOwn(data::DeclinedName(slots_.first), std::to_string(succession), host_->NowMs());
}

Partition::Estate Partition::Bequeath() {
  Estate estate{std::exchange(keyspace_, NewKeyspace()), waits_.ForgetServed(),
                std::exchange(watches_, {}), leadership_.leads()};
  estate.keyspace->loaded_ends = histories_.recent().Ends();
  keyspace_->NoteEnded();
  values_.StoreReplaced(estate.keyspace->max_revision());
  return estate;
}

bool Partition::is_unborn() const {
  return !replica_->frozen() && replica_->last_index() == 0 && follows();
}

void Partition::Inherit(Estate estate, raft::Membership members) {
  replica_->Freeze();
  Replace(std::move(estate.keyspace), data::kInheritedIndex);
  waits_.InheritServed(std::move(estate.served));
  const raft::Group& group = replica_->group();
  has_leaders_estate_ = estate.is_leaders && group.term() <= data::kInheritedTerm;
  if (has_leaders_estate_) {
    watches_ = std::move(estate.watches);
  } else {
    keyspace_->EmptyDatabasesInMemory();
  }
  replica_->Inherit({{data::kInheritedIndex, data::kInheritedTerm},
                     std::move(members),
                     data::kInheritedTerm,
                     raft::kNoNode});
  if (has_leaders_estate_) replica_->LeadFirst(data::kInheritedTerm);
  host_->StandingChanged(this);
}

// ---- For the handlers

void ExecContext::EndPartitions(const data::Succession& succession) {
  for (Partition* const partition : partitions()) span_->Use(partition);
  span_->Change();
  Partition::End(partitions(), succession);
  emitted_ = true;
}

void ExecContext::DeclineSuccession(uint32_t id) {
  home_->Decline(id);
  DependsOnAll();
}

}  // namespace holdfast::engine
