#include "offline/recovery.h"

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "base/hlc.h"
#include "base/protocol.h"
#include "base/rng.h"
#include "cluster/meta/view.h"
#include "data/effect.h"
#include "data/history/past_renewal.h"
#include "data/split/inheritance.h"
#include "data/store/persist.h"
#include "data/txn_records.h"
#include "offline/recovery_logs.h"
#include "raft/loss.h"
#include "raft/membership.h"
#include "raft/quorum.h"
#include "replica/replay.h"
#include "storage/fs/overlay_file_system.h"
#include "storage/wal/wal.h"

namespace holdfast::offline {
namespace {

constexpr std::string_view kMetaRecords = "m";
constexpr std::string_view kMetaRecordsEnd = "n";

// One key of a store, with its bytes.
struct StoredKey {
  uint16_t slot = 0;
  uint32_t database = 0;  // physical
  std::string name;
  data::Meta meta;
  std::string value;
};

// Visits the keys of all databases that are in use, but for large strings, until `visit` fails.
Status ForEachKey(storage::Store* store, const data::DatabaseMap& databases,
                  absl::FunctionRef<Status(const data::Meta&, std::string_view record_key,
                                           std::string_view value)>
                      visit) {
  Status status;
  RETURN_IF_ERROR(store->Scan(kMetaRecords, kMetaRecordsEnd,
                              [&](std::string_view record_key, std::string_view record) {
                                uint16_t slot;
                                uint32_t database;
                                std::string_view name;
                                data::Meta meta;
                                std::string_view value;
                                if (!data::ParseMetaKey(record_key, &slot, &database, &name)) {
                                  status = Status::Corruption("a record with a damaged key");
                                  return false;
                                }
                                if (!databases.IsLive(database)) return true;
                                std::optional<data::ValuePieces> pieces;
                                status = data::ParseStoredMeta(record, &meta, &value, &pieces);
                                if (status.ok() && !pieces.has_value()) {
                                  status = visit(meta, record_key, value);
                                }
                                return status.ok();
                              }));
  return status;
}

// The effects of the entry behind the log. Each has a revision of its own.
class ClosingEntry {
 public:
  explicit ClosingEntry(uint64_t revision) : revision_(revision) {
    data::AppendPayloadHeader(&payload_);
  }

  void Put(StoredKey key) {
    if (key.meta.version < UINT32_MAX) ++key.meta.version;
    key.meta.revision = ++revision_;
    Append(data::EffectKind::kPut, key);
  }
  void Delete(StoredKey key) {
    key.meta.revision = ++revision_;
    Append(data::EffectKind::kDelete, key);
  }
  // Ends the payload. The databases stay what they are, but for where histories begin; the effect
  // carries a revision also when nothing else changes.
  std::string Finish(const data::DatabaseMap& databases) {
    std::string map;
    data::AppendDatabaseMap(&map, databases);
    data::Effect effect;
    effect.kind = data::EffectKind::kDatabases;
    effect.value = map;
    effect.meta.revision = ++revision_;
    data::AppendEffect(&payload_, effect);
    return std::move(payload_);
  }

 private:
  void Append(data::EffectKind kind, const StoredKey& key) {
    data::Effect effect;
    effect.kind = kind;
    effect.slot = key.slot;
    effect.database = key.database;
    effect.key = key.name;
    effect.meta = key.meta;
    effect.value = key.value;
    data::AppendEffect(&payload_, effect);
  }

  std::string payload_;
  uint64_t revision_;
};

StoredKey KeyOf(std::string_view record_key, const data::Meta& meta, std::string_view value) {
  StoredKey key;
  std::string_view name;
  CHECK(data::ParseMetaKey(record_key, &key.slot, &key.database, &name));
  key.name = name;
  key.meta = meta;
  key.value = value;
  return key;
}

uint32_t LogicalDatabase(const data::DatabaseMap& databases, uint32_t physical) {
  const auto at = std::find(databases.physical.begin(), databases.physical.end(), physical);
  return static_cast<uint32_t>(at - databases.physical.begin());
}

// Sequences leave numbers out.
Status LeapSequences(storage::Store* store, const data::DatabaseMap& databases, uint64_t leap,
                     ClosingEntry* entry, std::vector<LeaptSequence>* sequences) {
  return ForEachKey(
      store, databases,
      [&](const data::Meta& meta, std::string_view record_key, std::string_view value) {
        if (meta.type != data::ObjectType::kSequence) return Status::Ok();
        StoredKey key = KeyOf(record_key, meta, value);
        LeaptSequence leapt;
        if (!data::DecodeSequence(value, &leapt.before)) {
          return Status::Corruption("the sequence " + key.name + " is damaged");
        }
        leapt.database = LogicalDatabase(databases, key.database);
        leapt.name = key.name;
        leapt.after = Leap(leapt.before, leap);
        key.value = data::EncodeSequence(leapt.after);
        sequences->push_back(std::move(leapt));
        entry->Put(std::move(key));
        return Status::Ok();
      });
}

// The meta group forgets the old cluster: this node is its only one, and the members of groups are
// reported anew, from whatever index.
Status ForgetNodes(storage::Store* store, const data::DatabaseMap& databases, raft::NodeId self,
                   ClosingEntry* entry, std::vector<raft::NodeId>* removed) {
  return ForEachKey(
      store, databases,
      [&](const data::Meta& meta, std::string_view record_key, std::string_view value) {
        StoredKey key = KeyOf(record_key, meta, value);
        if (key.name == cluster::kVersionKey) {
          uint16_t version;
          RETURN_IF_ERROR(cluster::DecodeVersion(value, &version));
          if (version <= kProtocolMax) return Status::Ok();
          return Status::Unsupported("the cluster has version " + std::to_string(version) +
                                     ", and this Holdfast reads versions up to " +
                                     std::to_string(kProtocolMax) +
                                     ": use the one that the node ran last");
        }
        if (cluster::IsPartitionKey(key.name) || key.name == engine::kShapeKey ||
            (cluster::IsPlaceKey(key.name) && key.name != cluster::kNewClusterKey)) {
          entry->Delete(std::move(key));
          return Status::Ok();
        }
        raft::NodeId id;
        if (!cluster::ParseNodeKey(key.name, &id)) return Status::Ok();
        cluster::NodeRecord record;
        RETURN_IF_ERROR(cluster::DecodeNode(value, &record));
        const cluster::NodeState wanted =
            id == self ? cluster::NodeState::kMember : cluster::NodeState::kRemoved;
        if (record.state == wanted) return Status::Ok();
        if (id != self) removed->push_back(id);
        record.state = wanted;
        key.value = cluster::EncodeNode(record);
        entry->Put(std::move(key));
        return Status::Ok();
      });
}

// Up to where each group's log is taken for the cluster's. REQUIRES: the logs aren't ended yet.
std::vector<uint64_t> CertainIndexes(StoppedNode* node) {
  std::vector<uint64_t> certain(node->map().groups().size(), UINT64_MAX);
  for (size_t p = 0; p < certain.size(); ++p) {
    if (node->MayBeOverruled(node->map().groups()[p].id))
      certain[p] = node->stored().groups[p].applied.index;
  }
  return certain;
}

// A log ends before an entry that stands on one which is missing. But a store may have got that
// entry already, when this node was seconds behind in the other partition. And a dependency has no
// term, so a deposed leader may have another entry in its place.
Status FindAhead(StoppedNode* node, const std::vector<raft::LogPosition>& kept,
                 const std::vector<uint64_t>& certain, std::set<uint32_t>* ahead) {
  const engine::SlotMap& map = node->map();
  const auto is_missing = [&](const data::Dependency& dependency) {
    if (!map.Serves(dependency.first)) return !map.IsSealed(dependency.first);
    const size_t position = map.PositionOf(dependency.first);
    return dependency.second > std::min(kept[position].index, certain[position]);
  };
  // Parents as well, since children don't inherit dependencies.
  for (size_t p = 0; p < map.all().size(); ++p) {
    const auto dependencies = data::ReadDependencies(node->stored().stores[p].get());
    RETURN_IF_ERROR(dependencies.status());
    if (std::ranges::none_of(dependencies.value(), is_missing)) continue;
    for (const auto& row : map.OfSlots(map.all()[p].slots)) ahead->insert(row.number);
  }
  return Status::Ok();
}

Status EndDistributed(StoppedNode* node) {
  std::map<uint32_t, storage::Store*> stores;
  for (size_t p = 0; p < node->map().groups().size(); ++p) {
    stores[node->map().groups()[p].id] = node->stored().stores[p].get();
  }
  return data::ResolveIntents(stores);
}

// Leaves only the partitions in the node's shape, and changes for those whose stores are sealed.
// True: there are such, and the next look at the directory finds their children.
Result<bool> EndChanges(StoppedNode* node) {
  engine::Shape shape = node->shape();
  shape.changes.clear();
  for (size_t p = 0; p < shape.partitions.size(); ++p) {
    const auto seal = data::ReadSeal(node->stored().stores[p].get(), shape.partitions[p].first);
    RETURN_IF_ERROR(seal.status());
    if (!seal.value().has_value()) continue;
    const data::Repartition& repartition = seal.value()->repartition;
    const auto other =
        data::ReadSeal(node->stored().stores[p + repartition.parents.size() - 1].get(),
                       repartition.parents.back().first);
    RETURN_IF_ERROR(other.status());
    if (repartition.parents.front() != shape.partitions[p] || !other.value().has_value()) {
      return Status::InvalidArgument("this node has only one half of the merge of partition " +
                                     std::to_string(repartition.children[0].number) +
                                     ": name another node by --with");
    }
    shape.changes.push_back({repartition});
    shape.next_id = std::max({shape.next_id, repartition.children[0].id + 1, repartition.id() + 1});
    p += repartition.parents.size() - 1;
  }
  if (shape == node->shape() && shape.changes.empty()) return false;
  std::ranges::sort(shape.changes, {}, [](const auto& one) { return one.repartition.id(); });
  ++shape.version;
  RETURN_IF_ERROR(node->directory().SetShape(shape.Encode()));
  return !shape.changes.empty();
}

// The maps that the groups go on with.
Result<std::vector<data::DatabaseMap>> RenewDatabases(StoppedNode* node, Recovery* recovery) {
  std::vector<data::DatabaseMap> maps(node->map().groups().size());
  std::vector<data::HistoryTable*> tables;
  for (size_t p = 0; p < maps.size(); ++p) {
    storage::Store* const store = node->stored().stores[p].get();
    const Result<data::DatabaseMap> read = data::ReadDatabases(store);
    RETURN_IF_ERROR(read.status());
    maps[p] = read.value();
    RETURN_IF_ERROR(data::NoteLastNumbers(store, &maps[p].histories));
    data::BeginAbove(&maps[p].histories, recovery->revision, recovery->clock_ms);
    if (p < node->map().partitions().size()) tables.push_back(&maps[p].histories);
  }
  recovery->dropped = data::KeepCommonHistories(tables);
  uint32_t in_memory = UINT32_MAX;
  for (size_t p = 0; p < tables.size(); ++p) in_memory &= maps[p].in_memory;
  for (size_t p = 0; p < tables.size(); ++p) {
    recovery->put_on_disk |= maps[p].in_memory & ~in_memory;
    maps[p].in_memory = in_memory;
    maps[p].indexes = maps[0].indexes;  // the logs may end on different sides of a change
  }
  return maps;
}

// Writes the entry behind the log, which makes this node the group's only member. `closing` is for
// the log, which would have a gap without it: it couldn't be replayed on a backup.
Status EndGroup(storage::Store* store, const raft::Restored& group, uint32_t partition,
                const Recovery& recovery, std::string payload, storage::WalBatch* closing) {
  RETURN_IF_ERROR(data::WriteAhead(store, AheadMs(recovery.revision, recovery.clock_ms)));
  data::PersistJob job;
  job.payloads = {std::make_shared<const std::string>(std::move(payload))};
  job.applied_index = group.entries.back().index + 1;
  job.applied_term = group.entries.back().term;
  const raft::NodeId self = recovery.before.identity.node_id;
  job.membership = std::make_shared<const std::string>(raft::EncodeMembership({{self}, {}, {}}));
  closing->AddEntry(storage::WalKind::kData, partition, job.applied_term, job.applied_index,
                    *job.payloads[0]);
  return data::PersistEntries(store, job, /*sync=*/true, nullptr);
}

// Puts the log of a group that another node gave in the place of this node's own.
Status WriteGivenLog(uint32_t id, raft::Restored* group, std::string_view mark,
                     storage::WalWriter* log) {
  constexpr size_t kBatchBytes = size_t{8} << 20;
  const raft::LogPosition& applied = group->applied;
  storage::WalBatch batch;
  batch.AddHardState(id, group->hard_state.term, group->hard_state.voted_for);
  // For those who read the archive: the old cluster's log ends here. The reset takes it back.
  batch.AddEntry(storage::WalKind::kNoop, id, group->hard_state.term, applied.index + 1, mark);
  batch.AddReset(id, applied.term, applied.index);
  group->installed = false;
  for (const raft::Entry& entry : group->entries) {
    batch.AddEntry(replica::WalKindOf(entry.kind), id, entry.term, entry.index, entry.payload);
    if (batch.bytes() >= kBatchBytes) RETURN_IF_ERROR(log->Append(std::exchange(batch, {})));
  }
  return log->Append(batch);
}

// The latest groups that the nodes have of a partition's slots: one, or those that were merged.
// None unless they have all slots.
StoppedNode::Parents FindParents(const std::vector<StoppedNode*>& nodes, const GroupState& child) {
  StoppedNode::Parents found;
  for (SlotRange rest = child.slots; rest.first <= rest.last;) {
    std::tuple<bool, uint32_t, uint64_t, uint64_t> best;
    StoppedNode* owner = nullptr;
    for (StoppedNode* const one : nodes) {
      for (const engine::SlotMap::Row& row : one->map().all()) {
        const raft::LogPosition last = one->LastOf(row.id);
        const bool fits = found.empty() ? row.slots.Has(rest.first) : row.slots.first == rest.first;
        const bool is_parent = fits && row.id < child.id && row.id != one->map().meta().id;
        const auto rank = std::make_tuple(row.slots.Has(rest), row.id, last.term, last.index);
        if (!is_parent || last.index == 0 || rank <= best) continue;
        best = rank;
        owner = one;
      }
    }
    if (owner == nullptr) return {};
    const uint32_t id = std::get<1>(best);
    found.emplace_back(owner, id);
    rest.first = static_cast<uint16_t>(owner->map().Get(id).slots.last + 1);
  }
  return found;
}

// Other nodes of the old cluster, which have more of some groups.
class Donors {
 public:
  // `node` gets what they say of those groups.
  Status Choose(const std::vector<std::string>& directories, const Holdings& held,
                NodeSummary* node) {
    // After an interruption its logs may be copies of the others'.
    if (!node->recovering) NoteGroups(*node);
    for (const std::string& directory : directories) {
      Result<StoppedNode> opened =
          StoppedNode::Open(&unchanged_, directory, &held, /*gives=*/true, /*scrubs=*/true);
      RETURN_IF_ERROR(opened.status());
      StoppedNode& other = nodes_.emplace_back(std::move(opened).value());
      const Result<NodeSummary> summary = other.Summarize();
      RETURN_IF_ERROR(summary.status());
      const storage::Identity& identity = summary.value().identity;
      // After an interruption this node has its new cluster's id. The seed is the old one's still.
      const bool is_ours = identity.hash_seed == node->identity.hash_seed &&
                           identity.partitions == node->identity.partitions &&
                           (node->recovering || identity.cluster_id == node->identity.cluster_id);
      if (!is_ours || summary.value().recovering) {
        return Status::InvalidArgument("the node of " + directory +
                                       " is of another cluster than that of " + node->directory);
      }
      NoteGroups(summary.value());
      for (const GroupState& group : summary.value().groups) {
        const auto own = std::ranges::find(node->groups, group.id, &GroupState::id);
        const auto is_parent = [&group](const GroupState& one) {
          return !one.is_meta && one.id < group.id && one.slots.Has(group.slots.first);
        };
        if (!group.is_meta && group.last.index > 0 &&
            std::ranges::any_of(node->groups, is_parent)) {
          return Status::InvalidArgument("the node of " + directory +
                                         " knows of later splits or merges: recover that one, "
                                         "and name this one by --with");
        }
        if (own == node->groups.end() || !IsFurther(group.last, own->last)) continue;
        *own = group;
        chosen_[group.id] = &other;
      }
    }
    return Status::Ok();
  }

  // A partition that nobody has received is to be made of the parents that anybody has.
  void ChooseParents(StoppedNode* own, NodeSummary* node) {
    std::vector<StoppedNode*> all = {own};
    for (StoppedNode& other : nodes_) all.push_back(&other);
    for (GroupState& group : node->groups) {
      if (group.is_meta || group.has_left || group.last.index > 0) continue;
      StoppedNode::Parents found = FindParents(all, group);
      if (found.empty()) continue;
      parents_[group.id] = std::move(found);
      group.last = {data::kInheritedIndex, data::kInheritedTerm};
    }
  }

  // Before Give, which takes stores from the other nodes.
  Status HandOff(StoppedNode* node, Recovery* recovery) {
    for (const auto& [id, from] : parents_) {
      for (const auto& [owner, one] : from) RETURN_IF_ERROR(TakeLogOfParent(owner, one));
      RETURN_IF_ERROR(node->InheritGroup(id, from));
      const Result<NodeSummary> summary = node->Summarize();
      RETURN_IF_ERROR(summary.status());
      const size_t position = node->map().PositionOf(id);
      recovery->before.groups[position] = summary.value().groups[position];
      recovery->inherited.push_back(node->map().Get(id).number);
    }
    return Status::Ok();
  }

  // The groups are the node's own before any log is ended. Taken anew after that, they would find
  // an entry in the place of one that they lack.
  Status Give(StoppedNode* node, std::string_view mark, storage::WalWriter* log) {
    storage::StoreBatch batch;
    batch.Delete(data::kLeftRecord);
    for (const auto& [id, other] : chosen_) {
      RETURN_IF_ERROR(node->TakeGroup(id, other));
      const size_t position = node->map().PositionOf(id);
      RETURN_IF_ERROR(WriteGivenLog(id, &node->stored().groups[position], mark, log));
      RETURN_IF_ERROR(node->stored().stores[position]->Write(batch, /*sync=*/true));
    }
    return Status::Ok();
  }

  // Another node may be the only one to know that a log is a deposed leader's. After Give, which
  // writes terms with their votes.
  void TellTerms(StoppedNode* node) {
    for (StoppedNode& other : nodes_) {
      for (size_t p = 0; p < other.map().all().size(); ++p) {
        const uint32_t id = other.map().all()[p].id;
        if (!node->map().Serves(id)) continue;
        uint64_t& term = node->stored().groups[node->map().PositionOf(id)].hard_state.term;
        term = std::max(term, other.stored().groups[p].hard_state.term);
      }
    }
  }

  // The newest log among a quorum would win an election, so no later leader has committed anything.
  void TellQuorums(const NodeSummary& chosen, StoppedNode* node) const {
    for (const GroupState& group : chosen.groups) {
      const auto vote_of = [&](raft::NodeId voter) {
        return votes_.contains({group.id, voter}) ? raft::Vote::kGranted : raft::Vote::kRejected;
      };
      if (raft::TallyOfQuorum(group.members, vote_of) == raft::Tally::kWon) {
        node->NoteComplete(group.id);
      }
    }
  }

  decltype(Recovery::damaged) damaged;

 private:
  void NoteGroups(const NodeSummary& node) {
    for (const GroupState& group : node.groups) {
      if (group.is_damaged) damaged.emplace_back(node.directory, group);
      if (group.last.index == 0 || raft::HasForgotten(group.hard_state, group.last)) continue;
      votes_.emplace(group.id, node.identity.node_id);
    }
  }

  storage::OverlayFileSystem unchanged_{storage::PosixFileSystem()};
  std::deque<StoppedNode> nodes_;
  std::set<std::pair<uint32_t, raft::NodeId>> votes_;  // groups, and who may vote in them
  std::map<uint32_t, StoppedNode*> chosen_;            // by partition
  std::map<uint32_t, StoppedNode::Parents> parents_;   // by child
};

}  // namespace

uint64_t RevisionFloor(uint64_t known, int64_t ahead_ms, const Clock& clock) {
  HybridLogicalClock revisions(&clock);
  revisions.RunAhead(ahead_ms);
  revisions.Observe(known);
  return revisions.Next() + (static_cast<uint64_t>(kRevisionLeadMs) << kRevisionLogicalBits);
}

int64_t AheadMs(uint64_t revision, int64_t clock_ms) {
  return std::max<int64_t>(0, HybridLogicalClock::WallMsOf(revision) - clock_ms);
}

std::string GroupName(const GroupState& group) {
  return group.is_meta ? "the group meta" : "partition " + std::to_string(group.partition);
}

data::SequenceValue Leap(data::SequenceValue sequence, uint64_t numbers) {
  int64_t span;
  if (__builtin_mul_overflow(numbers, sequence.increment, &span) ||
      __builtin_add_overflow(sequence.next, span, &sequence.next)) {
    sequence.next = INT64_MAX;
  }
  return sequence;
}

bool IsExhausted(const data::SequenceValue& sequence) {
  int64_t behind;
  return sequence.next > sequence.max ||
         __builtin_add_overflow(sequence.next, sequence.increment, &behind);
}

Status CheckNeedsRecovery(const NodeSummary& node) {
  const std::string start = ": start it as ever";
  if (node.identity.cluster_id == 0) {
    return Status::InvalidArgument("there is nothing to recover: the node of " + node.directory +
                                   " never was in a cluster" + start);
  }
  const raft::Membership alone{{node.identity.node_id}, {}, {}};
  bool is_alone = !node.recovering && !node.awaits_founders;
  for (const GroupState& group : node.groups) {
    if (group.is_damaged) {
      return Status::InvalidArgument(
          "the store of " + GroupName(group) + " in " + node.directory +
          " is damaged: name a node that has it by --with, or restore a backup");
    }
    if (group.last.index == 0) {
      return Status::InvalidArgument("the node of " + node.directory + " has received nothing of " +
                                     GroupName(group) +
                                     " yet, or has given it away: name a node that has it by "
                                     "--with, recover another one, or restore a backup");
    }
    is_alone &= group.members.voters == alone.voters && group.members.outgoing.empty();
  }
  if (!is_alone) return Status::Ok();
  return Status::InvalidArgument("there is nothing to recover: the node of " + node.directory +
                                 " needs no other one for a majority" + start);
}

std::string RecoveryMark(uint64_t old_cluster_id) {
  return "recovered from " + std::to_string(old_cluster_id);
}

namespace {

// A node may have heard of children without having got them. Then their parents are what there is.
Result<Holdings> HoldingsOf(storage::FileSystem* fs, const std::string& directory,
                            const std::vector<std::string>& others) {
  Holdings held;
  const auto add = [&](storage::FileSystem* in, const std::string& one) {
    // Without a choice, a bad block that no start reads must not prevent the recovery.
    const Result<StoppedNode> node =
        StoppedNode::Open(in, one, nullptr, /*gives=*/false, /*scrubs=*/!others.empty());
    if (node.ok()) node.value().AddHoldings(&held);
    return node.status();
  };
  RETURN_IF_ERROR(add(fs, directory));
  for (const std::string& other : others) {
    storage::OverlayFileSystem unchanged(storage::PosixFileSystem());
    RETURN_IF_ERROR(add(&unchanged, other));
  }
  return held;
}

// False: a partition has turned out to have children, with which it has to be done again.
Result<bool> TryToRecover(storage::FileSystem* fs, const std::string& directory,
                          uint64_t sequence_leap, const Clock& clock,
                          const std::vector<std::string>& others, Recovery* recovery) {
  const Result<Holdings> held = HoldingsOf(fs, directory, others);
  RETURN_IF_ERROR(held.status());
  Result<StoppedNode> opened = StoppedNode::Open(fs, directory, &held.value());
  RETURN_IF_ERROR(opened.status());
  StoppedNode& node = opened.value();
  Result<NodeSummary> summary = node.Summarize();
  RETURN_IF_ERROR(summary.status());
  recovery->before = std::move(summary).value();
  Donors donors;
  RETURN_IF_ERROR(donors.Choose(others, held.value(), &recovery->before));
  if (recovery->damaged.empty()) recovery->damaged = donors.damaged;
  donors.ChooseParents(&node, &recovery->before);
  RETURN_IF_ERROR(CheckNeedsRecovery(recovery->before));

  recovery->cluster_id = 0;
  while (recovery->cluster_id == 0) recovery->cluster_id = RandomSeed();
  const Result<uint64_t> old_id = node.directory().BeginRecovery(recovery->cluster_id);
  RETURN_IF_ERROR(old_id.status());
  const storage::Identity& identity = node.directory().identity();
  auto created = storage::WalWriter::Create(fs, node.directory().wal_path(),
                                            {identity.node_id, identity.boot, 0}, {},
                                            node.stored().log.hard_states);
  RETURN_IF_ERROR(created.status());
  storage::WalWriter* const log = created.value().get();
  const std::string mark = RecoveryMark(old_id.value());
  RETURN_IF_ERROR(donors.HandOff(&node, recovery));
  RETURN_IF_ERROR(donors.Give(&node, mark, log));
  donors.TellTerms(&node);
  donors.TellQuorums(recovery->before, &node);
  recovery->clock_ms = clock.WallMs();
  uint64_t known = 0;
  int64_t ahead_ms = 0;
  for (const GroupState& group : recovery->before.groups) {
    known = std::max(known, group.revision);
    ahead_ms = std::max(ahead_ms, group.ahead_ms);
  }
  recovery->revision = RevisionFloor(known, ahead_ms, clock);
  const raft::NodeId self = recovery->before.identity.node_id;
  const std::vector<uint64_t> certain = CertainIndexes(&node);
  const Result<std::vector<raft::LogPosition>> kept = EndLogs(&node, mark, log, &recovery->torn);
  RETURN_IF_ERROR(kept.status());
  for (size_t p = 0; p < kept.value().size(); ++p)
    recovery->before.groups[p].last = kept.value()[p];
  RETURN_IF_ERROR(TakeWholeLogs(&node));
  RETURN_IF_ERROR(FindAhead(&node, kept.value(), certain, &recovery->ahead));
  const Result<bool> has_children = EndChanges(&node);
  RETURN_IF_ERROR(has_children.status());
  if (has_children.value()) return false;
  RETURN_IF_ERROR(EndDistributed(&node));
  const Result<std::vector<data::DatabaseMap>> maps = RenewDatabases(&node, recovery);
  RETURN_IF_ERROR(maps.status());
  storage::WalBatch closing;
  for (const GroupState& group : recovery->before.groups) {
    const size_t position = node.map().PositionOf(group.id);
    storage::Store* const store = node.stored().stores[position].get();
    const data::DatabaseMap& databases = maps.value()[position];
    ClosingEntry entry(recovery->revision);
    RETURN_IF_ERROR(group.is_meta ? ForgetNodes(store, databases, self, &entry, &recovery->removed)
                                  : LeapSequences(store, databases, sequence_leap, &entry,
                                                  &recovery->sequences));
    RETURN_IF_ERROR(EndGroup(store, node.stored().groups[position], group.id, *recovery,
                             entry.Finish(databases), &closing));
  }
  RETURN_IF_ERROR(log->Append(closing));
  RETURN_IF_ERROR(node.directory().EndRecovery());
  return true;
}

}  // namespace

Result<Recovery> Recover(storage::FileSystem* fs, const std::string& directory,
                         uint64_t sequence_leap, const Clock& clock,
                         const std::vector<std::string>& others) {
  Recovery recovery;
  Result<bool> is_done = TryToRecover(fs, directory, sequence_leap, clock, others, &recovery);
  NodeSummary found = recovery.before;  // later looks see what the first one has written
  // Each time has later groups, of which the logs have only so many.
  while (is_done.ok() && !is_done.value()) {
    is_done = TryToRecover(fs, directory, sequence_leap, clock, others, &recovery);
  }
  RETURN_IF_ERROR(is_done.status());
  recovery.before = std::move(found);
  return recovery;
}

}  // namespace holdfast::offline
