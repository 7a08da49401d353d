// Drills of a recovery. At random moments a forked copy of the world loses some nodes for good, and
// runs offline::SalvageGroups on the disks of the others. The run itself isn't disturbed.
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>

#include "base/check.h"
#include "base/log.h"
#include "data/store/digest.h"
#include "offline/salvage.h"
#include "raft/quorum.h"
#include "world.h"

namespace holdfast::sim {
namespace {

// What the final entries say of a distributed transaction in one group.
struct TxnInGroup {
  uint64_t logged_at = 0;            // its intent or commit record
  uint64_t settled_at = UINT64_MAX;  // the end of its intent
  std::string effects;               // of its intent
  bool is_primary = false;
};

// Compares what a recovery keeps with the entries that were final.
class SalvageCheck {
 public:
  SalvageCheck(const Truth& truth, const Lineage& lineage, const offline::Salvage& salvage,
               Report* report)
      : truth_(truth), lineage_(lineage), salvage_(salvage), report_(report) {}

  void Run() {
    for (const uint32_t id : lineage_.ids()) {
      for (const auto& [index, payload] : truth_.FinalPayloads(id)) ReadTxns(id, index, payload);
    }
    for (const auto& [id, group] : salvage_.groups) {
      CheckCopies(group);
      if (group.is_complete) CheckComplete(group);
      CheckLocalTxns(group);
      ++(*report_)[group.is_complete ? Count::kGroupsComplete : Count::kGroupsBegunAnew];
    }
    for (const auto& [id, groups] : txns_) CheckDistributed(id, groups);
  }

 private:
  void Fail(uint32_t id, const std::string& what) {
    report_->Violation("group " + std::to_string(id) + ' ' + what);
  }

  void ReadTxns(uint32_t id, uint64_t index, std::string_view payload) {
    CHECK(data::ForEachEffect(payload, [&](const data::Effect& effect) {
            if (effect.database != data::kOwnDatabase || effect.key.size() < 18)
              return Status::Ok();
            const char* const end = effect.key.data() + effect.key.size();
            const data::TxnId txn(LoadFixed64BE(end - 16), LoadFixed64BE(end - 8));
            const bool is_put = effect.kind == data::EffectKind::kPut;
            if (is_put && effect.key == data::CommitRecordName(effect.slot, txn))
              txns_[txn][id] = {index, index, {}, true};
            if (effect.key != data::IntentName(effect.slot, txn)) return Status::Ok();
            TxnInGroup& part = txns_[txn][id];
            (is_put ? part.logged_at : part.settled_at) = index;
            data::Intent intent;
            data::WriteSet write_set;
            if (is_put && data::DecodeIntent(effect.value, &intent, &write_set))
              part.effects = write_set.effects;
            return Status::Ok();
          }).ok());
  }

  // Whether the group's own log is kept with this committed entry.
  bool Keeps(uint32_t id, uint64_t index) const {
    if (!salvage_.groups.contains(id) || index > salvage_.groups.at(id).kept.index ||
        index > truth_.committed(id)) {
      return false;
    }
    const raft::Restored& log = *salvage_.groups.at(id).copies[0].log;
    return index <= log.applied.index ||
           log.entries[index - log.applied.index - 1].term == truth_.TermAt(id, index);
  }

  bool HasKeptChild(uint32_t id) const {
    return std::ranges::any_of(salvage_.groups, [&](const auto& one) {
      return one.first > id && offline::Overlaps(one.second.slots, lineage_.groups()[id].slots());
    });
  }

  std::unique_ptr<data::Keyspace> Load(const offline::Salvaged& group) {
    auto keyspace = EmptyKeyspace(group.share.slots(), &clock_);
    const Status loaded = data::LoadKeyspace(group.copies[0].store, keyspace.get(), nullptr);
    if (!loaded.ok()) Fail(group.share.id, "can't be loaded: " + loaded.message());
    return keyspace;
  }

  void CheckCopies(const offline::Salvaged& group) {
    const uint32_t id = group.share.id;
    std::set<data::Digest> digests;
    for (const offline::Copy& copy : group.copies) {
      data::DigestReader reader(std::shared_ptr<storage::Store>(copy.store, [](auto*) {}));
      digests.insert(reader.Read([](uint64_t) { return Status::Ok(); }).value());
    }
    if (digests.size() != 1) Fail(id, "has copies that differ");
    const auto keyspace = Load(group);
    if (!keyspace->txn_records().intents().empty()) Fail(id, "has intents left");
    const auto was_open = [&](const auto& txn) {
      return txn.second.contains(id) && Keeps(id, txn.second.at(id).logged_at) &&
             !Keeps(id, txn.second.at(id).settled_at);
    };
    // With a deposed leader's log a transaction may be whole that the cluster had aborted.
    const auto is_prefix = [this](const auto& one) {
      return Keeps(one.first, one.second.kept.index);
    };
    const std::optional<uint64_t> state = truth_.StateAt(id, group.kept.index);
    if (!state || !std::ranges::all_of(salvage_.groups, is_prefix) ||
        std::ranges::any_of(txns_, was_open))
      return;
    if (*state != Hash64(Dump(*keyspace))) Fail(id, "has a state that it never had");
  }

  void CheckComplete(const offline::Salvaged& group) {
    for (const data::Share& share : lineage_.groups()) {
      const auto& payloads = truth_.FinalPayloads(share.id);
      if (share.id < group.share.id || payloads.empty() ||
          !offline::Overlaps(group.slots, share.slots()))
        continue;
      if (share.id != group.share.id || !Keeps(share.id, payloads.rbegin()->first))
        Fail(group.share.id,
             fmt::format("counts as complete up to {}, but lacks entry {} of group {}",
                         group.kept.index, payloads.rbegin()->first, share.id));
    }
  }

  bool IsToldToLosePart(uint32_t id) const {
    return salvage_.torn.contains(id) ||
           std::ranges::contains(salvage_.torn_pairs, id, &offline::TornPair::other);
  }

  // Only a part that a store had already may be kept alone, and the report says so.
  void CheckLocalTxns(const offline::Salvaged& group) {
    const uint32_t id = group.share.id;
    for (const auto& [index, payload] : truth_.FinalPayloads(id)) {
      if (!Keeps(id, index)) continue;
      const bool was_stored = index <= group.copies[0].log->applied.index;
      CHECK(data::ForEachPart(payload, [&](size_t, const std::vector<data::Place>& needs) {
              for (const data::Place& need : needs) {
                if (was_stored && (!need.joined || IsToldToLosePart(need.partition))) continue;
                if (!Keeps(need.partition, need.index) && !HasKeptChild(need.partition))
                  Fail(id, "keeps a part that needs a lost entry of group " +
                               std::to_string(need.partition));
              }
              return Status::Ok();
            }).ok());
    }
  }

  // Whether the recovery has applied an intent; nullopt if no key tells.
  std::optional<bool> HasApplied(uint32_t id, const std::string& effects) {
    std::optional<bool> has;
    const auto look = [&](const data::Effect& effect) {
      if (effect.database >= data::kOwnDatabase) return Status::Ok();
      has.reset();
      if (effect.kind == data::EffectKind::kDelete || effect.kind == data::EffectKind::kRemove)
        return Status::Ok();
      has = false;
      ForEachKey(*Load(salvage_.groups.at(id)),
                 [&](uint32_t, const data::Database&, data::Object* key) {
                   if (key->key() == effect.key && key->revision() == effect.meta.revision)
                     has = true;
                 });
      return Status::Ok();
    };
    CHECK(effects.empty() || data::ForEachEffect(effects, look).ok());
    return has;
  }

  void CheckDistributed(const data::TxnId& txn, const std::map<uint32_t, TxnInGroup>& groups) {
    if (std::ranges::none_of(groups, [](const auto& one) { return one.second.is_primary; })) return;
    std::set<bool> outcomes;
    for (const auto& [id, part] : groups) {
      if (HasKeptChild(id)) return;  // its traces may be gone with it
      if (!Keeps(id, part.logged_at) || Keeps(id, part.settled_at)) {
        outcomes.insert(Keeps(id, part.logged_at));
      } else if (Keeps(id, salvage_.groups.at(id).kept.index) &&
                 truth_.StateAt(id, salvage_.groups.at(id).kept.index)) {
        const std::optional<bool> has = HasApplied(id, part.effects);
        if (has.has_value()) outcomes.insert(*has);
        if (has == false &&
            std::ranges::count(salvage_.groups.at(id).in_doubt, txn, &data::Trace::id) == 0)
          Fail(id, "drops the intent of a committed transaction without a word");
      }
    }
    bool is_named = false;
    bool is_too_old = false;
    for (const offline::TornPair& pair : salvage_.torn_pairs) {
      is_named |= std::ranges::count(pair.txns, txn, &data::Trace::id) > 0;
      is_too_old |= pair.may_have_earlier && groups.contains(pair.other);
    }
    (*report_)[Count::kTornNamed] += is_named ? 1 : 0;
    if (is_named && !outcomes.contains(false))
      Fail(groups.begin()->first, "has a whole transaction that is named as torn");
    if (outcomes.size() == 2 && !is_named && !is_too_old)
      Fail(groups.begin()->first, "has a torn transaction that isn't named");
  }

  const Truth& truth_;
  const Lineage& lineage_;
  const offline::Salvage& salvage_;
  Report* const report_;
  ManualClock clock_{kRevisionEpochMs};
  std::map<data::TxnId, std::map<uint32_t, TxnInGroup>> txns_;
};

// For the message of a violation.
std::string DescribeCopies(const std::vector<offline::Survivor>& survivors) {
  std::string text;
  for (const offline::Survivor& survivor : survivors) {
    for (const auto& [id, copy] : survivor.copies) {
      text += fmt::format(
          "\n  node {}, group {}: stored {}, last {}/{}, term {}, left at {}, damage {}, voters {}",
          survivor.node, id, copy.log->applied.index, copy.last().index, copy.last().term,
          copy.log->hard_state.term, copy.log->left_at, static_cast<int>(copy.log->damage),
          fmt::join(replica::LastMembership(*copy.log).value().voters, " "));
    }
  }
  return text;
}

void DistortSalvage(Mutant mutant, const Truth& truth,
                    const std::vector<offline::Survivor>& survivors, offline::Salvage* salvage) {
  for (auto& [id, group] : salvage->groups) {
    const auto has_all = [&](const offline::Survivor& one) {
      return one.copies.at(id).log->applied.index >= truth.committed(id);
    };
    if (mutant == Mutant::kCutsCompleteGroup)
      group.is_complete = std::ranges::any_of(survivors, has_all);
    for (const offline::Survivor& one : survivors) {
      if (mutant == Mutant::kKeepsStaleCopy && one.copies.at(id).last().index > 0)
        group.copies.push_back(one.copies.at(id));
    }
  }
  for (offline::TornPair& pair : salvage->torn_pairs) {
    if (mutant == Mutant::kTornNotNamed && !pair.txns.empty()) pair.txns.pop_back();
  }
}

}  // namespace

std::unique_ptr<Node> World::Machine::StopForGood() {
  // A second crash could lose the note by which DamageLog's damage is told from a torn tail.
  const bool loses_power = world_->rng_.Chance(1, 2);
  if (node_ != nullptr) Crash(loses_power);
  disks_->files.ClearFaults();
  disks_->directories.ClearFaults();
  disks_->files.SetCapacity(UINT64_MAX);
  disks_->stores.FailNth(0, Status::IoError("never"));
  return std::make_unique<Node>(disks_.get(), options_);
}

void World::Drill(Report* found) {
  std::deque<std::unique_ptr<Node>> nodes;
  std::deque<std::vector<raft::Restored>> logs;
  std::vector<offline::Survivor> survivors;
  const uint64_t chosen = 1 + rng_.Below((uint64_t{1} << machines_.size()) - 1);
  size_t founders = 0;
  for (const auto& machine : machines_) {
    if ((chosen >> (machine->id() - 1) & 1) == 0) continue;
    Node& node = *nodes.emplace_back(machine->StopForGood());
    storage::WalRecovery recovery;
    auto read = node.ReadDisks(&recovery);
    if (!read.ok()) return found->Violation("a survivor can't be read: " + read.status().message());
    logs.push_back(std::move(read).value());
    offline::Survivor survivor{machine->id(), partitions_, {}};
    for (const data::Share& share : lineage_.groups()) {
      raft::Restored& log = logs.back()[share.id];
      if (mutant_ == Mutant::kLeftMakesMajority && log.left_at != 0) log = {};
      survivor.copies[share.id] = {survivors.size(), share, node.StoreOf(share.id).get(), &log};
    }
    survivors.push_back(std::move(survivor));
    founders += machine->id() <= founders_ && machine->IsWhole() ? 1 : 0;
  }
  const std::string before = DescribeCopies(survivors);
  auto salvage =
      offline::SalvageGroups(survivors, partitions_, {}, mutant_ != Mutant::kCutsCompleteGroup);
  if (!salvage.ok()) return found->Violation(salvage.status().message() + before);
  DistortSalvage(mutant_, *truth_, survivors, &salvage.value());
  SalvageCheck(*truth_, lineage_, salvage.value(), found).Run();
  if (weather_.membership == 0 && !has_moves() && founders >= raft::MajorityOf(founders_) &&
      salvage.value().missing.empty() && (*found)[Count::kGroupsBegunAnew] > 0) {
    found->Violation("a group with a majority begins anew");
  }
  if (!found->violation.empty() && mutant_ == Mutant::kNone) found->violation += before;
}

void World::RunWithDrills() {
  constexpr uint64_t kDrills = 8;
  Rng rng(seed_ + 4);
  for (uint64_t i = 0; i < kDrills && (mutant_ == Mutant::kNone || IsOfDrills(mutant_)); ++i) {
    RunUntil((i * weather_.run_us + rng.Below(weather_.run_us)) / kDrills);
    if (!report_.violation.empty()) return;
    int ends[2];
    CHECK(pipe(ends) == 0);
    Report found;
    char violation[8192] = "it has crashed";
    const pid_t process = fork();
    CHECK(process >= 0);
    if (process == 0) {
      Drill(&found);
      violation[found.violation.copy(violation, sizeof violation - 1)] = '\0';
      CHECK(write(ends[1], &found.counts, sizeof found.counts) > 0 &&
            write(ends[1], violation, sizeof violation) > 0);
      _exit(0);
    }
    close(ends[1]);
    CHECK(waitpid(process, nullptr, 0) == process);  // the pipe has room for all
    CHECK(read(ends[0], &found.counts, sizeof found.counts) >= 0 &&
          read(ends[0], violation, sizeof violation) >= 0);
    close(ends[0]);
    report_.Add(found);
    if (violation[0] != '\0')
      report_.Violation("in recovery " + std::to_string(i) + ": " + violation);
  }
  RunUntil(weather_.run_us);
}

}  // namespace holdfast::sim
