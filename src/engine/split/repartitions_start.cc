// How children get what their parents had on this node; see engine/split/repartitions.h.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "data/split/inheritance.h"
#include "engine/engine.h"
#include "engine/split/repartitions.h"
#include "raft/membership.h"
#include "storage/wal/log_thread.h"

namespace holdfast::engine {
namespace {

// For so long the map waits for the children's leaders, so that nobody is told that they have none.
constexpr int64_t kElectionMs = 100;
// For so long after the switch this node hopes for its parents' seals. The nodes that could send
// them may be gone, and no leader of a child speaks to a node that isn't its member.
constexpr int64_t kHopeMs = 5000;
// For so long Log::free_bytes may not show what a copy has written, and so its claim stays.
constexpr int64_t kUnsampledMs = storage::Log::kIdleSampleMs + 200;

// The child has a log, but its parents were damaged before its store was copied. They are sound
// again, and other nodes may have no store of the child either.
void WatchOrphan(Core& there, uint32_t id, int counted = 0) {
  there.RunAfter(counted == 0 ? kHopeMs : kElectionMs, [&there, id, counted] {
    const bool waits = there.engine().map().Serves(id) && there.FindPartition(id)->awaits_repair();
    const int counts = waits && !there.snapshots().Receives(id) ? 1 : 0;
    there.engine().damage().orphans += counts - counted;
    if (waits) WatchOrphan(there, id, counts);
  });
}

}  // namespace

std::vector<Partition::ParentState> DealOut(const data::SealRecord& seal,
                                            std::vector<Partition::ParentState> parent_states,
                                            std::vector<std::unique_ptr<data::Keyspace>> empty) {
  std::vector<std::unique_ptr<data::Keyspace>> keyspaces;
  for (Partition::ParentState& parent_state : parent_states) {
    keyspaces.push_back(std::move(parent_state.keyspace));
  }
  data::InheritKeyspaces(seal, keyspaces, empty);
  if (parent_states.size() > 1) parent_states[0].served.Merge(parent_states[1].served);
  std::vector<Partition::ParentState> dealt;
  for (size_t i = 0; i < empty.size(); ++i) {
    Partition::ParentState& own =
        dealt.emplace_back(Partition::ParentState{std::move(empty[i]), parent_states[0].served});
    own.is_leaders = std::ranges::all_of(parent_states, &Partition::ParentState::is_leaders);
    for (Partition::ParentState& parent_state : parent_states) {
      own.watches.TakeFrom(&parent_state.watches, seal.repartition.children[i].slots());
      own.messages.append_range(std::exchange(parent_state.messages, {}));
    }
  }
  return dealt;
}

void Repartitions::Advance(const data::Repartition& repartition, ChildStart* start) {
  using enum ChildStart::Stage;
  if (start->stage == kCopying || start->stage == kOver) return;
  // What is closed in the shape that is being opened begins no more.
  if (start->stage == kAwaited && wanted_.FindChange(repartition.id()) == nullptr) return;
  const std::vector<Partition*> parents = LockCoresOf(repartition.parents);
  if (start->stage == kAwaited) {
    // So little is left to do in store and memory when the seal comes.
    start->bytes = 0;
    for (Partition* const one : parents) {
      Persister& persister = one->host()->core()->persister();
      start->bytes += persister.store_bytes(one);
      persister.WriteNow(one);
      data::PrepareKeyspace(repartition, &one->keyspace());
      if (!one->keyspace().is_divided()) one->host()->core()->WakeAt(1);
    }
    const auto is_sealed = [&](Partition* one) {
      if (!one->is_sealed_for_good()) return false;
      const auto seal =
          data::DecodeSeal(one->keyspace().OwnValue(data::SealName(one->slots().first)));
      if (seal.has_value()) start->seal = *seal;
      return seal.has_value() && seal->repartition == repartition;
    };
    if (std::ranges::all_of(parents, is_sealed)) Deal(parents, start);
    const int64_t now_ms = core_->clock().MonotonicMs();
    if (start->has_switched && start->sealed_ms == 0) start->sealed_ms = now_ms;
    const bool is_late =
        start->stage == kAwaited && start->has_switched && now_ms - start->sealed_ms >= kHopeMs;
    const bool may_start = !is_late && std::ranges::all_of(parents, &Partition::has_copy);
    for (const data::Share& child : repartition.children) {
      PartitionStanding& standing = *engine_->map().Get(child.id).standing;
      if (standing.has_copy() || !may_start) standing.awaits_start = false;
    }
  }
  Stores stores;
  for (Partition* const one : parents) {
    if (start->stage == kAwaited) break;
    stores.push_back(one->host()->core()->persister().HoldSealedStore(one));
  }
  core_->ReleaseCoreLock();
  if (start->stage != kDealt || std::ranges::count(stores, nullptr) > 0) return;
  start->stage = kCopying;
  start->copies = repartition.children.size();
  for (size_t i = 0; i < repartition.children.size(); ++i) {
    Core* const there = &engine_->CoreOf(repartition.children[i].id);
    core_->Post(there->number(), [this, there, seal = start->seal, i, stores,
                                  parent_state = std::move(start->parent_states[i])]() mutable {
      StartChild(*there, seal, seal.repartition.children[i], std::move(parent_state),
                 std::move(stores));
    });
  }
}

void Repartitions::Deal(const std::vector<Partition*>& parents, ChildStart* start) {
  start->stage = ChildStart::Stage::kDealing;
  disk_claim_ += start->bytes;
  std::vector<Partition::ParentState> parent_states;
  for (Partition* const one : parents) parent_states.push_back(one->HandOff());
  std::vector<std::unique_ptr<data::Keyspace>> empty;
  for (const data::Share& child : start->seal.repartition.children) {
    empty.push_back(engine_->CoreOf(child.id).FindPartition(child.id)->NewKeyspace());
  }
  Run(&quick_, [this, start, seal = start->seal, parent_states = std::move(parent_states),
                empty = std::move(empty)]() mutable {
    auto dealt = DealOut(seal, std::move(parent_states), std::move(empty));
    core_->PostFromAnyThread([this, start, dealt = std::move(dealt)]() mutable {
      start->parent_states = std::move(dealt);
      start->stage = ChildStart::Stage::kDealt;
      Look();
    });
  });
}

// On the child's core.
void Repartitions::StartChild(Core& there, const data::SealRecord& seal, const data::Share& share,
                              Partition::ParentState parent_state, Stores parents) {
  Partition* const child = there.FindPartition(share.id);
  const raft::LogPosition first{data::kInheritedIndex, data::kInheritedTerm};
  if (!child->is_unstarted() || !child->replica()->group().WantsSnapshot(first)) {
    // Its leader has been quicker, or it had started before a repair.
    if (child->awaits_repair() && child->applied_index() == first.index)
      WatchOrphan(there, share.id);
    there.persister().FreeLater(std::move(parent_state.keyspace));
    there.DeliverEarly(share.id);
    return there.Post(0, [this, id = seal.repartition.id()] { Copied(id); });
  }
  CHECK(engine_->board()->Restore(share.id, {}, first.index, first.term).ok());
  // In a merge the second one's databases get other numbers.
  std::shared_ptr<storage::Store> store =
      there.persister().BeginInheriting(child, seal.repartition.merges() ? nullptr : parents[0]);
  child->Inherit(std::move(parent_state), raft::DecodeMembership(seal.membership).value());
  std::vector<const data::RecentChanges*> recents;
  for (const data::Share& one : seal.repartition.parents) {
    recents.push_back(&engine_->CoreOf(one.id).FindPartition(one.id)->histories().recent());
  }
  child->histories().recent().Inherit(recents, share.slots());
  there.DeliverEarly(share.id);
  there.TellWaiting();
  there.WakeAt(1);
  auto copy = [this, &there, child, seal, share, parents = std::move(parents),
               store = std::move(store)]() mutable {
    std::vector<storage::Store*> from;
    for (const auto& one : parents) from.push_back(one.get());
    const Status status =
        data::InheritStore(seal, from, share, store.get(), [this] { return !ends_.load(); });
    if (ends_) return;
    if (!status.ok()) Fatal("a store can't be inherited, ending: " + status.message());
    engine_->damage().NoteStored(engine_->directory_->partition_path(share.id),
                                 {data::kInheritedIndex, data::kInheritedTerm, seal.membership});
    there.PostFromAnyThread(
        [this, &there, child, id = seal.repartition.id(), store = std::move(store)]() mutable {
          there.persister().EndInheriting(child, std::move(store));
          there.snapshots().SendPutOff(child);
          there.Post(0, [this, id] { Copied(id); });
        });
  };
  there.Post(0, [this, copy = std::move(copy)]() mutable { Run(&copier_, std::move(copy)); });
}

void Repartitions::Copied(uint32_t change) {
  ChildStart& start = starts_.at(change);
  if (--start.copies == 0) {
    start.stage = ChildStart::Stage::kOver;
    core_->RunAfter(kUnsampledMs, [this, bytes = start.bytes] { disk_claim_ -= bytes; });
  }
  Wake();
}

// A child has a leader only when its parents are sealed.
bool Repartitions::MaySwitch(const data::Repartition& repartition, ChildStart* start) const {
  const auto is_led = [this](const data::Share& child) {
    const raft::NodeId leader = engine_->LeaderOf(child.id);
    return engine_->Leads(child.id) ||
           (leader != raft::kNoNode && leader != engine_->identity().node_id);
  };
  const int64_t now_ms = core_->clock().MonotonicMs();
  if (start->sealed_ms == 0) {
    const bool knows = start->stage != ChildStart::Stage::kAwaited;
    if (!knows && std::ranges::none_of(repartition.children, is_led)) return false;
    start->sealed_ms = now_ms;
  }
  return std::ranges::all_of(repartition.children, is_led) ||
         now_ms - start->sealed_ms >= kElectionMs;
}

}  // namespace holdfast::engine
