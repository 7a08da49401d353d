// Stores go bad, and are replaced. A record stands for the mark, since it goes with its store, too.
#include <algorithm>
#include <string>

#include "base/check.h"
#include "data/store/digest.h"
#include "engine/store/stored_groups.h"
#include "raft/membership.h"
#include "storage/store/empty_store.h"
#include "storage/store/store_switch.h"
#include "world.h"

namespace holdfast::sim {
namespace {

constexpr std::string_view kMarkRecord = "zdamaged";

// Also deletes the keys, so that any use of the store is noticed.
Status MarkStore(storage::Store* store, raft::Damage damage) {
  storage::StoreBatch batch;
  RETURN_IF_ERROR(store->Scan("m", "n", [&batch](std::string_view key, std::string_view) {
    batch.Delete(key);
    return true;
  }));
  batch.Put(kMarkRecord, std::string(1, static_cast<char>(damage)));
  return store->Write(batch, /*sync=*/true);
}

}  // namespace

raft::Damage MarkOf(storage::Store* store) {
  std::string mark;
  return store->Get(kMarkRecord, &mark).ok() ? static_cast<raft::Damage>(mark[0])
                                             : raft::Damage::kNone;
}

bool IsMarked(Disks* disks, uint32_t group) {
  std::string path = std::to_string(group);
  if (!disks->stores.Exists(path).value()) path = storage::OldPath(path);
  return disks->stores.Exists(path).value() &&
         MarkOf(disks->stores.Open(path).value().get()) != raft::Damage::kNone;
}

// As engine::OpenStoredGroups.
Status Node::SetDamagedAside(uint32_t number, raft::Restored* group) {
  Slot& slot = slots_[number];
  if (group->damage == raft::Damage::kPosition)
    RETURN_IF_ERROR(MarkStore(slot.store.get(), group->damage));
  slot.membership = group->membership;
  slot.store = storage::NewEmptyStore();
  slot.applied = group->applied;
  slot.stored = group->applied.index;
  slot.left_at = 0;
  if (mutant_ == Mutant::kAppliesWithoutState && group->damage == raft::Damage::kState) {
    group->damage = raft::Damage::kNone;
  }
  return Status::Ok();
}

// About a quarter of the seeds. Other mutants are caught without.
void World::MaybeAddRot(NodeOptions* options) {
  constexpr uint64_t kRemainders[] = {0, 2, 3, 4, 9, 11, 15, 16, 19, 22};
  options->rots =
      mutant_ == Mutant::kNone ? std::ranges::count(kRemainders, seed_ % 37) > 0 : IsOfRot(mutant_);
  if (!options->rots) return;
  weather_.process += 8;                             // damage is found by a start
  if (!options->has_moves) weather_.membership = 0;  // which may leave a group with one voter
}

bool World::Machine::IsWhole() {
  if (!disks_->damaged && disks_->rotten.empty()) return true;
  if (node_ == nullptr) return false;
  for (uint32_t p = 0; p < node_->partitions(); ++p) {
    if (node_->group(p).standing().forgotten || node_->group(p).is_damaged()) return false;
  }
  disks_->damaged = false;
  disks_->rotten.clear();
  return true;
}

// One copy of a group at a time: a second one may be the last that has an entry. A parent's damage
// passes to its children.
void World::Machine::MaybeRot() {
  Rng& rng = world_->damage_rng_;
  if (!options_.rots || world_->repaired_ || rng.Chance(1, 4)) return;
  const auto group = static_cast<uint32_t>(rng.Below(world_->partitions_));
  for (const auto& other : world_->machines_) {
    if (other.get() == this || other->IsWhole()) continue;
    if (other->disks().damaged || other->disks().rotten.contains(group) ||
        !world_->lineage_.repartitions().empty()) {
      return;
    }
  }
  const auto store = engine::OpenStore(&disks_->stores, std::to_string(group), id_, group);
  if (!store.ok()) return;
  disks_->rotten.insert(group);
  ++world_->report_[Count::kDamagedStores];
  // A store that couldn't be read may be readable at the next start.
  (void)MarkStore(store.value().get(),
                  rng.Chance(1, 3) ? raft::Damage::kPosition : raft::Damage::kState);
}

void World::CheckDigests() {
  for (const uint32_t p : truth_->map().partition_ids()) {
    std::set<data::Digest> digests;
    for (const auto& machine : machines_) {
      if (!raft::IsMemberOf(Leader(p)->node()->group(p).membership(), machine->id())) continue;
      data::DigestReader reader(machine->node()->StoreOf(p));
      digests.insert(reader.Read([](uint64_t) { return Status::Ok(); }).value());
    }
    if (digests.size() > 1)
      report_.Violation("the digests of group " + std::to_string(p) + " differ");
  }
}

}  // namespace holdfast::sim
