#include "offline/closing_entry.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/numbers.h"
#include "base/protocol.h"
#include "cluster/meta/settings.h"
#include "cluster/meta/view.h"
#include "cluster/placement/planner.h"
#include "data/effect.h"
#include "data/store/persist.h"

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

// Each effect has a revision of its own.
class ClosingEntry {
 public:
  explicit ClosingEntry(uint64_t revision) : revision_(revision) {
    data::AppendPayloadHeader(&payload_);
  }

  void Put(StoredKey key) {
    if (key.meta.version < UINT32_MAX) ++key.meta.version;
    key.meta.revision = ++revision_;
    if (key.meta.created == 0) key.meta.created = revision_;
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

// Sequences that may be behind leave numbers out.
Status LeapSequences(storage::Store* store, const RecoveredGroup& group,
                     const data::DatabaseMap& databases, uint64_t leap, ClosingEntry* entry,
                     std::vector<LeaptSequence>* sequences) {
  return ForEachKey(
      store, databases,
      [&](const data::Meta& meta, std::string_view record_key, std::string_view value) {
        if (meta.type != data::ObjectType::kSequence) return Status::Ok();
        StoredKey key = KeyOf(record_key, meta, value);
        if (!group.MayLose(key.slot)) return Status::Ok();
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

// The records of the meta group, and the changes to them.
class MetaRecords {
 public:
  MetaRecords(const data::DatabaseMap& databases, ClosingEntry* entry)
      : databases_(databases), entry_(entry) {}

  // Also deletes those about groups and places.
  Status Read(storage::Store* store) {
    return ForEachKey(
        store, databases_,
        [this](const data::Meta& meta, std::string_view record_key, std::string_view value) {
          const StoredKey key = KeyOf(record_key, meta, value);
          if (cluster::IsPartitionKey(key.name) || key.name == engine::kShapeKey ||
              (cluster::IsPlaceKey(key.name) && key.name != cluster::kNewClusterKey)) {
            entry_->Delete(key);
          }
          keys_[key.name] = key;
          return builder_.Take({key.name, key.value});
        });
  }
  const cluster::View& view() const { return builder_.view(); }

  std::string_view Setting(std::string_view option) const {
    const auto key = keys_.find(cluster::SettingKey(option));
    std::string_view value;
    return key != keys_.end() && cluster::DecodeSetting(key->second.value, &value).ok() ? value
                                                                                        : "";
  }

  void Put(std::string_view name, std::string value) {
    StoredKey& key = keys_[std::string(name)];
    if (key.value == value) return;
    key = {KeySlot(name), databases_.physical[0], std::string(name), key.meta, std::move(value)};
    CHECK(builder_.Take({key.name, key.value}).ok());
    entry_->Put(key);
  }

 private:
  const data::DatabaseMap& databases_;
  ClosingEntry* const entry_;
  std::map<std::string, StoredKey> keys_;
  cluster::ViewBuilder builder_;
};

void RenewNodes(const std::map<raft::NodeId, std::string>& members, MetaRecords* records,
                Recovery* recovery) {
  std::map<raft::NodeId, cluster::NodeRecord> nodes = records->view().nodes;
  for (const auto& [id, address] : members) {
    if (!address.empty()) nodes[id].cluster_address = address;
  }
  for (auto& [id, record] : nodes) {
    using enum cluster::NodeState;
    if (!members.contains(id) && record.state != kRemoved)
      recovery->removed[id] = record.cluster_address;
    record.state = members.contains(id) ? kMember : kRemoved;
    records->Put(cluster::NodeKey(id), cluster::EncodeNode(record));
  }
}

}  // namespace

Result<std::string> ClosePartition(storage::Store* store, const RecoveredGroup& group,
                                   const data::DatabaseMap& databases, uint64_t leap,
                                   Recovery* recovery) {
  ClosingEntry entry(recovery->revision);
  const uint16_t first = group.share.first;
  for (const std::string& name : {data::SealName(first), data::DeclinedName(first)})
    entry.Delete({first, data::kOwnDatabase, name, {}, {}});
  if (group.source != RecoveredGroup::Source::kComplete || !group.in_doubt.empty())
    RETURN_IF_ERROR(LeapSequences(store, group, databases, leap, &entry, &recovery->sequences));
  return entry.Finish(databases);
}

Result<std::string> CloseMeta(storage::Store* store,
                              const std::map<raft::NodeId, std::string>& members,
                              const RecoveryOptions& options, Recovery* recovery) {
  const Result<data::DatabaseMap> databases = data::ReadDatabases(store);
  RETURN_IF_ERROR(databases.status());
  ClosingEntry entry(recovery->revision);
  MetaRecords records(databases.value(), &entry);
  RETURN_IF_ERROR(records.Read(store));
  if (records.view().version() > kProtocolMax) {
    return Status::Unsupported(
        "the cluster has version " + std::to_string(records.view().version()) +
        ", and this Holdfast reads versions up to " + std::to_string(kProtocolMax) +
        ": use the one that the node ran last");
  }
  RenewNodes(members, &records, recovery);
  if (recovery->old_cluster_id != 0) records.Put(cluster::FormerKey(recovery->old_cluster_id), "1");
  recovery->is_rehearsal = options.is_rehearsal;
  if (options.is_rehearsal != records.view().is_rehearsal) {
    records.Put(cluster::kRehearsalKey, options.is_rehearsal ? "1" : "0");
  }
  const auto is_standby = [&](const auto& one) {
    return records.view().plans.IsStandby(one.first);
  };
  recovery->ends_standby = 2 * std::ranges::count_if(members, is_standby) > std::ssize(members);
  if (recovery->ends_standby)
    records.Put(cluster::SettingKey(cluster::kStandbyZonesOption), cluster::EncodeSetting(""));
  if (options.kind == RecoveryOptions::Kind::kRestored) {
    // Without these two, each node would get every partition.
    records.Put(cluster::kVersionKey, cluster::EncodeVersion(kProtocolMax));
    records.Put(cluster::kNewClusterKey, cluster::PlaceValue());
  }
  if (options.factor != 0) {
    records.Put(cluster::SettingKey(cluster::kFactorOption),
                cluster::EncodeSetting(std::to_string(options.factor)));
  }
  int64_t factor;
  if (!ParseInt64(records.Setting(cluster::kFactorOption), &factor)) factor = 0;
  recovery->factor = cluster::FactorOf(records.view(), factor);
  return entry.Finish(databases.value());
}

}  // namespace holdfast::offline
