#include "offline/restore.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "base/hlc.h"
#include "base/protocol.h"
#include "cluster/meta/reading.h"
#include "cluster/meta/settings.h"
#include "cluster/meta/view.h"
#include "data/effect.h"
#include "data/history/past_record.h"
#include "data/history/past_renewal.h"
#include "data/receipt_blocks.h"
#include "data/store/persist.h"
#include "data/store/record.h"
#include "offline/new_node.h"

namespace holdfast::offline {
namespace {

constexpr uint64_t kHourMs = uint64_t{3600} * 1000;
// A time that has passed.
constexpr int64_t kLongAgoMs = 1;
// The node's log begins behind it.
constexpr data::AppliedState kFirstEntry{1, 1};

// Sessions are named by the ranges that the keyspace began with (data/session_keys.h).
bool HaveSameSlots(const engine::Shape& a, const engine::Shape& b) {
  return a.founded == b.founded && std::ranges::equal(a.partitions, b.partitions, {},
                                                      &data::Share::first, &data::Share::first);
}

engine::Shape ShapeToRestore(const backup::Manifest& manifest, uint32_t partitions) {
  return partitions == 0 ? manifest.Shape() : engine::Shape::Founded(partitions);
}

// The records of one group on their way into the new stores.
class Mover {
 public:
  // `is_wanted`: by new store.
  Mover(const backup::Manifest& manifest, uint32_t group, const std::vector<bool>& is_wanted,
        NewNode* node, Restored* restored)
      : databases_(manifest.groups[group].databases),
        group_(group),
        is_meta_(group == manifest.partitions()),
        same_partitions_(HaveSameSlots(node->map().ToShape(), manifest.Shape())),
        is_wanted_(is_wanted),
        node_(node),
        restored_(restored),
        batches_(node->stores().size()),
        receipts_(node->stores().size()) {}

  Status Move(std::string_view records) {
    RETURN_IF_ERROR(backup::ForEachRecord(
        records,
        [this](std::string_view key, std::string_view value) { return Take(key, value); }));
    return Write();
  }
  // Each partition has its own time of receipts (data/receipt_clock.h), and of two that come
  // together the later one would end the other's. So all go on from `now_ms`, with what is left to
  // them. REQUIRES: all records are moved.
  Status MoveReceipts(int64_t now_ms) {
    data::LastReceipt last;
    absl::flat_hash_map<std::string_view, uint64_t> newest;  // an id may have been used again
    RETURN_IF_ERROR(ForEachKept([&](data::Effect effect) {
      last.Note(effect.meta, ahead_ms_);
      uint64_t& revision = newest[effect.record_key];
      revision = std::max(revision, effect.meta.revision);
    }));
    const int64_t last_ms = last.made_ms() != 0 ? last.made_ms() : now_ms;
    RETURN_IF_ERROR(ForEachKept([&](data::Effect effect) {
      if (effect.meta.expire_at_ms <= last_ms) return;
      if (effect.meta.revision < newest[effect.record_key]) return;
      data::DateReceipt(&effect.meta, now_ms, effect.meta.expire_at_ms - last_ms);
      effect.meta.created = effect.meta.revision = ++restored_->revision;  // it tells blocks apart
      std::string record;
      data::AppendMeta(&record, effect.meta);
      record.append(effect.value);
      effect.record = record;
      receipts_[StoreOf(effect.slot)].Add(effect);
    }));
    return Write();
  }
  // How far the old cluster's revisions ran ahead of the clock. REQUIRES: all records are moved.
  int64_t ahead_ms() const { return ahead_ms_; }
  // REQUIRES: all records are moved.
  const auto& indexes() const { return whole_map_.indexes; }
  // Adds what this partition knows of histories, each with its last number as `begin`. All have the
  // same ones, in the same order. REQUIRES: all records are moved.
  Status AddHistories(data::HistoryTable* table) {
    const data::HistoryTable& own = whole_map_.histories;
    if (group_ == 0) table->all = own.all;
    if (is_meta_) return Status::Ok();
    if (own.all.size() != table->all.size())
      return Status::Corruption("the backup's partitions have different histories");
    for (size_t i = 0; i < own.all.size(); ++i) {
      table->all[i].begin =
          std::max({table->all[i].begin, own.all[i].begin, last_changes_[own.all[i].id]});
      table->all[i].id = data::kDefaultDatabases + static_cast<uint32_t>(i);
    }
    for (const auto& [slot, number] : own.used_numbers) {
      table->used_numbers[slot] = std::max(table->used_numbers[slot], number);
    }
    return Status::Ok();
  }

 private:
  Status Take(std::string_view key, std::string_view value) {
    switch (key[0]) {
      case 's':  // each store has its own
        if (key == data::kDatabasesRecord) return data::ParseDatabaseMap(value, &whole_map_);
        return key == data::kAheadRecord ? data::DecodeAhead(value, &ahead_ms_) : Status::Ok();
      case data::kPastKind:  // nobody can ask for what was before the restore
        return Status::Ok();
      case data::kTimeKind:
        return NoteLastChange(key, value);
      case 'o':
        return TakeReceipts(key, value);
      default:
        if (data::kKindsOfDatabases.contains(key[0])) break;
        return Status::Unsupported("the backup has records that only a newer Holdfast can read");
    }
    if (key.size() < data::kMetaKeyPrefix) return Status::Corruption("a record's key is damaged");
    // Databases get their initial numbers. Those that were flushed are left out, and
    // so is what a partition keeps for itself: the new node follows no Redis.
    const auto& all = databases_.physical;
    const auto database = std::find(all.begin(), all.end(), LoadFixed32BE(key.data() + 3));
    const size_t store = StoreOf(LoadFixed16BE(key.data() + 1));
    if (database == all.end() || !is_wanted_[store]) return Status::Ok();
    std::string moved(key.substr(0, 3));
    AppendFixed32BE(&moved, data::InitialPhysical(static_cast<uint32_t>(database - all.begin())));
    moved.append(key.substr(data::kMetaKeyPrefix));
    storage::StoreBatch& batch = batches_[store];
    if (key[0] != 'm') {
      batch.Put(moved, value);
      return Status::Ok();
    }
    return is_meta_ ? TakeMetaRecord(moved, value, &batch) : TakeKey(moved, value, &batch);
  }

  Status NoteLastChange(std::string_view key, std::string_view block) {
    std::vector<data::Listed> changes;
    if (key.size() <= sizeof(uint32_t)) return Status::Corruption("a record's key is damaged");
    RETURN_IF_ERROR(data::ParseTimeBlock(block, &changes));
    uint64_t& last = last_changes_[LoadFixed32BE(key.data() + 1)];
    last = std::max(last, changes.back().stamp.revision);
    return Status::Ok();
  }

  size_t StoreOf(uint16_t slot) const {
    return is_meta_ ? restored_->partitions : node_->StoreOf(slot);
  }

  Status TakeReceipts(std::string_view key, std::string_view block) {
    if (same_partitions_) {
      batches_[group_].Put(key, block);
    } else {
      kept_.emplace_back(block);
    }
    return Status::Ok();
  }

  Status ForEachKept(absl::FunctionRef<void(data::Effect)> visit) const {
    const auto take = [visit](std::string_view record_key, std::string_view record) {
      data::Effect effect;
      if (!data::ParseMetaKey(record_key, &effect.slot, &effect.database, &effect.key)) {
        return Status::Corruption("a receipt's key is damaged");
      }
      RETURN_IF_ERROR(data::ParseMeta(record, &effect.meta, &effect.value));
      effect.record_key = record_key;
      visit(effect);
      return Status::Ok();
    };
    for (const std::string& block : kept_) RETURN_IF_ERROR(data::ForEachReceipt(block, take));
    return Status::Ok();
  }

  // Of a client.
  Status TakeKey(const std::string& key, std::string_view record, storage::StoreBatch* batch) {
    data::Meta meta;
    std::string_view value;
    std::optional<data::ValuePieces> pieces;
    RETURN_IF_ERROR(data::ParseStoredMeta(record, &meta, &value, &pieces));
    std::string changed;
    if (meta.type == data::ObjectType::kSequence) {
      RETURN_IF_ERROR(Leap(key, &meta, value, &changed));
    } else if (!same_partitions_ && meta.type == data::ObjectType::kSession) {
      ++restored_->ended_sessions;
      return Status::Ok();
    } else if (!same_partitions_ && meta.expire_at_ms < 0) {
      // Its session is over. A lock is free then, and any other key has expired.
      if (data::HasLease(meta.type)) return Status::Ok();
      meta.expire_at_ms = kLongAgoMs;
      if (pieces.has_value()) {
        data::AppendMetaInPieces(&changed, meta, *pieces);
      } else {
        data::AppendStoredMeta(&changed, meta, value, data::FormsOf(record));
      }
    }
    ++restored_->keys;
    batch->Put(key, changed.empty() ? record : changed);
    return Status::Ok();
  }

  Status Leap(const std::string& key, data::Meta* meta, std::string_view value,
              std::string* changed) {
    uint16_t slot;
    uint32_t database;
    std::string_view name;
    LeaptSequence leapt;
    if (!data::ParseMetaKey(key, &slot, &database, &name) ||
        !data::DecodeSequence(value, &leapt.before)) {
      return Status::Corruption("a sequence is damaged");
    }
    leapt.database = database;
    leapt.name = name;
    leapt.after = offline::Leap(leapt.before, restored_->sequence_leap);
    if (meta->version < UINT32_MAX) ++meta->version;
    meta->revision = ++restored_->revision;
    data::AppendMeta(changed, *meta);
    changed->append(data::EncodeSequence(leapt.after));
    restored_->sequences.push_back(std::move(leapt));
    return Status::Ok();
  }

  // Of the meta group: everything but the nodes.
  static Status TakeMetaRecord(const std::string& key, std::string_view record,
                               storage::StoreBatch* batch) {
    uint16_t slot;
    uint32_t database;
    std::string_view name;
    raft::NodeId id;
    if (!data::ParseMetaKey(key, &slot, &database, &name)) {
      return Status::Corruption("a record's key is damaged");
    }
    if (cluster::ParseNodeKey(name, &id) || cluster::IsPartitionKey(name) ||
        cluster::IsPlaceKey(name) || name == engine::kShapeKey ||
        name == cluster::SettingKey(cluster::kStandbyZonesOption)) {
      return Status::Ok();
    }
    if (name == cluster::kVersionKey) {
      data::Meta meta;
      std::string_view value;
      uint16_t version;
      RETURN_IF_ERROR(data::ParseMeta(record, &meta, &value));
      RETURN_IF_ERROR(cluster::DecodeVersion(value, &version));
      if (version > kProtocolMax) {
        return Status::Unsupported("the cluster of the backup has version " +
                                   std::to_string(version) + ", and this Holdfast reads up to " +
                                   std::to_string(kProtocolMax) + ": use a newer one");
      }
    }
    batch->Put(key, record);
    return Status::Ok();
  }

  Status Write() {
    for (size_t i = 0; i < batches_.size(); ++i) {
      storage::Store* const store = node_->stores()[i].get();
      RETURN_IF_ERROR(receipts_[i].Write(store, &batches_[i]));
      if (batches_[i].changes() == 0) continue;
      if (is_wanted_[i]) RETURN_IF_ERROR(store->Write(batches_[i], /*sync=*/false));
      batches_[i].Clear();
    }
    return Status::Ok();
  }

  const data::DatabaseMap& databases_;
  const uint32_t group_;
  const bool is_meta_;
  const bool same_partitions_;
  const std::vector<bool>& is_wanted_;
  NewNode* const node_;
  Restored* const restored_;
  std::vector<storage::StoreBatch> batches_;  // by new partition
  std::vector<data::ReceiptBlocks> receipts_;
  std::vector<std::string> kept_;  // blocks of receipts, until MoveReceipts
  int64_t ahead_ms_ = 0;
  data::DatabaseMap whole_map_;                // the manifest's has no histories or indexes
  std::map<uint32_t, uint64_t> last_changes_;  // by history
};

// What every store needs beside the keys, durably with all before it.
Status EndStore(storage::Store* store, const Restored& restored, const data::DatabaseMap& map) {
  RETURN_IF_ERROR(data::WriteFirstPast(store, map.histories));
  RETURN_IF_ERROR(data::WriteAhead(store, restored.ahead_ms));
  std::string databases;
  data::AppendDatabaseMap(&databases, map);
  data::Effect effect;
  effect.kind = data::EffectKind::kDatabases;
  effect.value = databases;
  effect.meta.revision = restored.revision;
  std::string payload;
  data::AppendPayloadHeader(&payload);
  data::AppendEffect(&payload, effect);
  data::PersistJob job;
  job.payloads = {std::make_shared<const std::string>(std::move(payload))};
  job.applied_index = kFirstEntry.index;
  job.applied_term = kFirstEntry.term;
  return data::PersistEntries(store, job, /*sync=*/true, nullptr);
}

// Whether the backup tells which databases the option has put in memory (cluster/meta/named.h).
// `meta`: the restored store of the meta group.
bool RecordsMemoryDatabases(const backup::Manifest& manifest, storage::Store* meta) {
  if (manifest.cluster_id == 0) {
    constexpr std::string_view kEarlier[] = {"0.1.", "0.2.", "0.3.", "0.4.", "0.5."};
    return std::ranges::none_of(kEarlier,
                                [&](auto one) { return manifest.writer.starts_with(one); });
  }
  std::string key;
  data::AppendMetaKey(&key, KeySlot(cluster::kVersionKey), 0, cluster::kVersionKey);
  std::string record;
  data::Meta unused;
  std::string_view value;
  uint16_t version = 0;
  return meta->Get(key, &record).ok() && data::ParseMeta(record, &unused, &value).ok() &&
         cluster::DecodeVersion(value, &version).ok() && version >= kProtocolWithSharedAccess;
}

}  // namespace

uint64_t LeapSince(int64_t moment_ms, int64_t now_ms) {
  const auto passed_ms = static_cast<uint64_t>(std::max<int64_t>(0, now_ms - moment_ms));
  return kDefaultSequenceLeap * (passed_ms / kHourMs + 1);
}

std::vector<std::vector<SlotRange>> DealOut(const backup::Manifest& manifest, uint32_t partitions,
                                            size_t nodes) {
  const engine::Shape shape = ShapeToRestore(manifest, partitions);
  std::multimap<uint64_t, SlotRange, std::greater<>> by_size;
  for (size_t i = 0; i < shape.partitions.size(); ++i)
    by_size.emplace(partitions == 0 ? manifest.groups[i].blocks + 1 : 1,
                    shape.partitions[i].slots());
  std::vector<std::vector<SlotRange>> dealt(nodes);
  std::vector<uint64_t> sizes(nodes);
  for (const auto& [size, slots] : by_size) {
    const auto emptiest = std::ranges::min_element(sizes);
    *emptiest += size;
    dealt[static_cast<size_t>(emptiest - sizes.begin())].push_back(slots);
  }
  return dealt;
}

Status Check(const backup::Contents& backup, const TellProgress& tell) {
  const uint64_t all = backup.manifest().keys();
  uint64_t keys = 0;
  for (uint32_t i = 0; i < backup.manifest().groups.size(); ++i) {
    RETURN_IF_ERROR(backup.ForEachBlock(i, [&](std::string_view records) {
      if (tell) tell(keys, all);
      return backup::ForEachRecord(records, [&keys](std::string_view key, std::string_view) {
        keys += backup::IsKey(key) ? 1 : 0;
        return Status::Ok();
      });
    }));
  }
  return Status::Ok();
}

Result<Restored> Restore(const backup::Contents& backup, const RestoreOptions& options,
                         storage::FileSystem* fs, const Clock& clock) {
  const backup::Manifest& manifest = backup.manifest();
  const int64_t now_ms = clock.WallMs();
  Restored restored;
  restored.partitions = options.partitions == 0 ? manifest.partitions() : options.partitions;
  restored.sequence_leap = options.sequence_leap.value_or(LeapSince(manifest.moment_ms, now_ms));
  uint64_t known = 0;
  for (const backup::Group& group : manifest.groups) known = std::max(known, group.revision);
  restored.revision = RevisionFloor(known, 0, clock);

  Result<std::unique_ptr<NewNode>> node =
      NewNode::Begin(fs, options.directory, ShapeToRestore(manifest, options.partitions));
  RETURN_IF_ERROR(node.status());
  std::vector<bool> is_wanted;
  for (const engine::SlotMap::Row& row : node.value()->map().partitions())
    is_wanted.push_back(Overlaps(options.slots, row.slots));
  is_wanted.push_back(true);  // the meta group
  data::DatabaseMap map = data::DatabaseMap::Initial();
  map.in_memory = manifest.groups.front().databases.in_memory;
  for (uint32_t i = 0; i < manifest.groups.size(); ++i) {
    Mover mover(manifest, i, is_wanted, node.value().get(), &restored);
    RETURN_IF_ERROR(backup.ForEachBlock(i, [&](std::string_view records) {
      if (options.progress) options.progress(restored.keys, manifest.keys());
      return mover.Move(records);
    }));
    RETURN_IF_ERROR(mover.MoveReceipts(now_ms));
    RETURN_IF_ERROR(mover.AddHistories(&map.histories));
    if (i == 0) map.indexes = mover.indexes();
    restored.revision = std::max(restored.revision, RevisionFloor(known, mover.ahead_ms(), clock));
  }
  ++restored.revision;
  restored.ahead_ms = AheadMs(restored.revision, now_ms);
  data::BeginAbove(&map.histories, restored.revision, now_ms);
  map.next += static_cast<uint32_t>(map.histories.all.size());
  for (size_t i = 0; i < is_wanted.size(); ++i) {
    if (!is_wanted[i]) continue;
    RETURN_IF_ERROR(EndStore(node.value()->stores()[i].get(), restored,
                             i == restored.partitions ? data::DatabaseMap::Initial() : map));
  }
  if (RecordsMemoryDatabases(manifest, node.value()->stores().back().get())) {
    RETURN_IF_ERROR(cluster::Reading::NoteRestored(fs, options.directory));
  }
  if (!options.stays_marked) RETURN_IF_ERROR(node.value()->Finish());
  return restored;
}

}  // namespace holdfast::offline
