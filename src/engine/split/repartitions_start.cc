// How heirs get what their ancestors had on this node; see engine/split/repartitions.h.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "data/split/inheritance.h"
#include "engine/engine.h"
#include "engine/split/repartitions.h"
#include "raft/membership.h"

namespace holdfast::engine {
namespace {

// For so long the map waits for the heirs' leaders, so that nobody is told that they have none.
constexpr int64_t kElectionMs = 100;
// For so long behind the switch this node hopes for its ancestors' ends. Those who could send them
// may be gone, and no leader of an heir speaks to a node that isn't its member.
constexpr int64_t kHopeMs = 5000;

}  // namespace

std::vector<Partition::Estate> DealOut(const data::End& end, std::vector<Partition::Estate> estates,
                                       std::vector<std::unique_ptr<data::Keyspace>> empty) {
  std::vector<std::unique_ptr<data::Keyspace>> keyspaces;
  for (Partition::Estate& estate : estates) keyspaces.push_back(std::move(estate.keyspace));
  data::InheritKeyspaces(end, keyspaces, empty);
  if (estates.size() > 1) estates[0].served.Merge(estates[1].served);
  std::vector<Partition::Estate> dealt;
  for (size_t i = 0; i < empty.size(); ++i) {
    Partition::Estate& own =
        dealt.emplace_back(Partition::Estate{std::move(empty[i]), estates[0].served});
    own.is_leaders = std::ranges::all_of(estates, &Partition::Estate::is_leaders);
    for (Partition::Estate& estate : estates) {
      own.watches.TakeFrom(&estate.watches, end.succession.heirs[i].slots());
    }
  }
  return dealt;
}

void Successions::Advance(const data::Succession& succession, Birth* birth) {
  using enum Birth::Stage;
  if (birth->stage == kCopying || birth->stage == kOver) return;
  // What is closed in the shape that is being opened begins no more.
  if (birth->stage == kAwaited && wanted_.FindChange(succession.id()) == nullptr) return;
  const std::vector<Partition*> ancestors = Visit(succession.ancestors);
  if (birth->stage == kAwaited) {
    // So little is left to do in store and memory when the end comes.
    birth->bytes = 0;
    for (Partition* const one : ancestors) {
      Persister& persister = one->host()->core()->persister();
      birth->bytes += persister.store_bytes(one);
      persister.WriteNow(one);
      data::PrepareKeyspace(succession, &one->keyspace());
      if (!one->keyspace().is_divided()) one->host()->core()->WakeAt(1);
    }
    const auto has_ended = [&](Partition* one) {
      if (!one->has_ended_for_good()) return false;
      const auto end = data::DecodeEnd(one->keyspace().OwnValue(data::EndName(one->slots().first)));
      if (end.has_value()) birth->end = *end;
      return end.has_value() && end->succession == succession;
    };
    if (std::ranges::all_of(ancestors, has_ended)) Deal(ancestors, birth);
    const int64_t now_ms = core_->clock().MonotonicMs();
    if (birth->has_switched && birth->ended_ms == 0) birth->ended_ms = now_ms;
    const bool is_late =
        birth->stage == kAwaited && birth->has_switched && now_ms - birth->ended_ms >= kHopeMs;
    const bool may_bear = !is_late && std::ranges::all_of(ancestors, &Partition::has_copy);
    for (const data::Share& heir : succession.heirs) {
      PartitionStanding& standing = *engine_->map().Get(heir.id).standing;
      if (standing.has_copy() || !may_bear) standing.awaits_birth = false;
    }
  }
  Stores stores;
  for (Partition* const one : ancestors) {
    if (birth->stage == kAwaited) break;
    stores.push_back(one->host()->core()->persister().HoldEndedStore(one));
  }
  core_->EndVisitHere();
  if (birth->stage != kDealt || std::ranges::count(stores, nullptr) > 0) return;
  birth->stage = kCopying;
  birth->copies = succession.heirs.size();
  for (size_t i = 0; i < succession.heirs.size(); ++i) {
    Core* const there = &engine_->CoreOf(succession.heirs[i].id);
    core_->Post(there->number(), [this, there, end = birth->end, i, stores,
                                  estate = std::move(birth->estates[i])]() mutable {
      Bear(*there, end, end.succession.heirs[i], std::move(estate), std::move(stores));
    });
  }
}

void Successions::Deal(const std::vector<Partition*>& ancestors, Birth* birth) {
  birth->stage = Birth::Stage::kDealing;
  disk_claim_ += birth->bytes;
  std::vector<Partition::Estate> estates;
  for (Partition* const one : ancestors) estates.push_back(one->Bequeath());
  std::vector<std::unique_ptr<data::Keyspace>> empty;
  for (const data::Share& heir : birth->end.succession.heirs) {
    empty.push_back(engine_->CoreOf(heir.id).FindPartition(heir.id)->NewKeyspace());
  }
  Run(&quick_, [this, birth, end = birth->end, estates = std::move(estates),
                empty = std::move(empty)]() mutable {
    auto dealt = DealOut(end, std::move(estates), std::move(empty));
    core_->PostFromAnyThread([this, birth, dealt = std::move(dealt)]() mutable {
      birth->estates = std::move(dealt);
      birth->stage = Birth::Stage::kDealt;
      Look();
    });
  });
}

// On the heir's core.
void Successions::Bear(Core& there, const data::End& end, const data::Share& share,
                       Partition::Estate estate, Stores ancestors) {
  Partition* const heir = there.FindPartition(share.id);
  const raft::LogPosition first{data::kInheritedIndex, data::kInheritedTerm};
  if (!heir->is_unborn() || !heir->replica()->group().WantsSnapshot(first)) {
    // Its leader has been quicker.
    there.persister().FreeLater(std::move(estate.keyspace));
    there.DeliverEarly(share.id);
    return there.Post(0, [this, id = end.succession.id()] { Copied(id); });
  }
  CHECK(engine_->board()->Restore(share.id, {}, first.index, first.term).ok());
  // In a merge the second one's databases get other numbers.
  std::shared_ptr<storage::Store> store =
      there.persister().BeginInheriting(heir, end.succession.merges() ? nullptr : ancestors[0]);
  heir->Inherit(std::move(estate), raft::DecodeMembership(end.membership).value());
  std::vector<const data::RecentChanges*> recents;
  for (const data::Share& one : end.succession.ancestors) {
    recents.push_back(&engine_->CoreOf(one.id).FindPartition(one.id)->histories().recent());
  }
  heir->histories().recent().Inherit(recents, share.slots());
  there.DeliverEarly(share.id);
  there.TellWaiting();
  there.WakeAt(1);
  auto copy = [this, &there, heir, end, share, ancestors = std::move(ancestors),
               store = std::move(store)]() mutable {
    std::vector<storage::Store*> from;
    for (const auto& one : ancestors) from.push_back(one.get());
    const Status status =
        data::InheritStore(end, from, share, store.get(), [this] { return !ends_.load(); });
    if (ends_) return;
    if (!status.ok()) Fatal("a store can't be inherited, ending: " + status.message());
    there.PostFromAnyThread(
        [this, &there, heir, id = end.succession.id(), store = std::move(store)]() mutable {
          there.persister().EndInheriting(heir, std::move(store));
          there.snapshots().SendPutOff(heir);
          there.Post(0, [this, id] { Copied(id); });
        });
  };
  there.Post(0, [this, copy = std::move(copy)]() mutable { Run(&copier_, std::move(copy)); });
}

void Successions::Copied(uint32_t change) {
  Birth& birth = births_.at(change);
  if (--birth.copies == 0) {
    birth.stage = Birth::Stage::kOver;
    disk_claim_ -= birth.bytes;
  }
  Wake();
}

// An heir has a leader only when its ancestors have ended.
bool Successions::MaySwitch(const data::Succession& succession, Birth* birth) const {
  const auto is_led = [this](const data::Share& heir) {
    const raft::NodeId leader = engine_->LeaderOf(heir.id);
    return engine_->Leads(heir.id) ||
           (leader != raft::kNoNode && leader != engine_->identity().node_id);
  };
  const int64_t now_ms = core_->clock().MonotonicMs();
  if (birth->ended_ms == 0) {
    const bool knows = birth->stage != Birth::Stage::kAwaited;
    if (!knows && std::ranges::none_of(succession.heirs, is_led)) return false;
    birth->ended_ms = now_ms;
  }
  return std::ranges::all_of(succession.heirs, is_led) || now_ms - birth->ended_ms >= kElectionMs;
}

}  // namespace holdfast::engine
