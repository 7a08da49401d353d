// How an engine comes up: identity, cluster, log, stores, replay, partitions.
#include <algorithm>
#include <numeric>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/rng.h"
#include "config/descriptors.h"
#include "engine/empty_node.h"
#include "engine/engine.h"
#include "engine/split/repartitions.h"
#include "engine/store/stored_groups.h"
#include "raft/membership.h"
#include "request/module.h"
#include "storage/store/store_switch.h"

namespace holdfast::engine {
namespace {

// What a start may need at once: the tables of what two of LevelDB's logs hold, 32 MB each, and
// the log's share.
constexpr uint64_t kMaxBallastBytes = uint64_t{128} << 20;

}  // namespace

// Raft node ids of a group are node ids; the identity gives them.
raft::GroupConfig Engine::GroupConfigOf(uint32_t id) const {
  raft::GroupConfig group;
  group.self = identity_.node_id;
  group.election_timeout_ms = static_cast<uint64_t>(config_.election_timeout_ms);
  group.heartbeat_interval_ms = static_cast<uint64_t>(config_.heartbeat_interval_ms);
  // Every node keeps its promises, since any other may be set up to rely on them.
  group.lease_promises = in_cluster();
  group.lease_reads = group.lease_promises && config_.reads == Reads::kLease;
  group.lease_drift_ms = group.election_timeout_ms / 10;
  // Clients are kept from sending more long before this; see CoreState::Overloaded.
  group.max_uncommitted_bytes = UINT64_MAX / 2;
  // A node whose disk is full confirms nothing, and still has to hear of changes of users.
  if (id == map().meta().id) group.max_inflight_appends = 4096;
  group.max_retained_bytes = config_.cluster_log_retention_bytes;
  group.max_transfer_retained_bytes =
      std::max(group.max_transfer_retained_bytes, 4 * group.max_retained_bytes);
  group.seed = identity_.node_id ^ (static_cast<uint64_t>(id) << 32);
  return group;
}

Result<std::unique_ptr<Engine>> Engine::Open(const Config& config, const CommandTable* table,
                                             EngineHost* host, const EnterCluster& enter) {
  std::unique_ptr<Engine> engine(new Engine(config, table, host));
  const Status loaded = engine->Load(enter);
  if (!loaded.ok() && engine->in_cluster()) {
    const Result<bool> has_marked = engine->damage_.MarkAll();
    RETURN_IF_ERROR(has_marked.status());
    engine.reset();
    if (has_marked.value()) return Open(config, table, host, enter);  // once for a store at most
  }
  if (loaded.code() == Code::kNoSpace) {
    return Status::NoSpace(loaded.message() + "; make room on that disk, and start again");
  }
  RETURN_IF_ERROR(loaded);
  return engine;
}

Status Engine::Load(const EnterCluster& enter) {
  disk_room_ = std::make_unique<storage::DiskRoom>(
      storage::PosixFileSystem(), config_.dir,
      std::min(kMaxBallastBytes, config_.disk_reserve_bytes / 2));
  storage::FileSystem* fs = disk_room_->files();
  if (!config_.cluster_nodes.empty() || !config_.join.empty()) {
    RETURN_IF_ERROR(ForgetEmptyNode(fs, config_.dir).status());
  }
  Result<storage::DataDirectory> directory = storage::OpenDataDirectory(
      fs, config_.dir, static_cast<uint32_t>(config_.partitions), config_.NewPartitions());
  if (!directory.ok()) return directory.status();
  directory_ = std::make_unique<storage::DataDirectory>(std::move(directory).value());
  RETURN_IF_ERROR(directory_->BeginUse());
  identity_ = directory_->identity();
  directory_path_ = directory_->path();
  std::optional<ClusterEntry> entry;
  if (!in_cluster()) {
    Result<std::optional<ClusterEntry>> entered = enter(identity_, directory_->used());
    if (!entered.ok()) return entered.status();
    entry = entered.value();
  }
  if (entry.has_value()) {
    identity_.cluster_id = entry->cluster_id;
    if (entry->joins) {
      identity_.partitions = entry->partitions;
      identity_.hash_seed = entry->hash_seed;
    }
  }
  return LoadGroups(entry);
}

Status Engine::LoadGroups(const std::optional<ClusterEntry>& entry) {
  storage::FileSystem* fs = disk_room_->files();
  storage::LevelStoreOptions store_options;
  store_options.unfiltered_prefix = data::kElementRecords;
  store_options.value_files.head_bytes = data::HeadBytesOfRecord;
  store_options.on_damage = [this](const std::string& store, const Status& damage) {
    // A snapshot that is damaged on arrival is sent again.
    if (!store.ends_with(storage::IncomingPath(""))) damage_.Note(store, damage.message());
  };
  const Result<StoredShape> shape =
      RecoverShape(fs, *directory_, identity_.partitions, store_options);
  RETURN_IF_ERROR(shape.status());
  const auto core_count = static_cast<uint32_t>(config_.CoreCount());
  SetMap(SlotMap::Of(shape.value().effective, core_count));
  held_bytes_ = std::make_unique<std::atomic<size_t>[]>(core_count);
  Config config = config_;
  config.partitions = identity_.partitions;  // for CONFIG GET
  if (in_cluster() && config.durability != Durability::kFsync) {
    // The others count on what this node has confirmed and on its votes (docs/pitfalls.md P06).
    LogWarning(
        "durability: os has no effect, because this node belongs to a cluster: its log is "
        "synced before anything is confirmed");
    config.durability = Durability::kFsync;
  }
  RETURN_IF_ERROR(MakeRoomForClients(&config));
  // A core object needs the number of all of them only when it runs.
  for (uint32_t i = 0; i < core_count; ++i) {
    cores_.push_back(std::make_unique<Core>(this, i, config));
  }
  store_options.tables = std::make_shared<storage::TableFiles>(fs, TableDescriptors());
  for (size_t i = 0; i < cores_.size(); ++i) {
    factories_.push_back(storage::NewLevelStoreFactory(fs, store_options));
  }
  Result<StoredGroups> stored = OpenStoredGroups(
      fs, *directory_, map(),
      [this](const SlotMap::Row& row) { return factories_[row.core].get(); }, &damage_);
  if (!stored.ok()) return stored.status();
  // What reading a large entry took is free again, but of no use to the cores' threads, which have
  // memory of their own.
  PurgeAllocator();
  StoredGroups& groups = stored.value();
  host_->TakeSharedOption("resident-memory", groups, map().partitions().size(), &config);
  ShareOptions(config);
  recovery_ = std::move(groups.log);
  if (entry.has_value()) RETURN_IF_ERROR(Enter(*entry, groups.stores, &groups.groups));
  RETURN_IF_ERROR(OpenLog());
  repartitions_ = std::make_unique<Repartitions>(this, shape.value());
  RETURN_IF_ERROR(
      LoadPartitions(std::move(groups.stores), std::move(groups.groups), shape.value()));
  for (const SlotMap::Row& row : map().all()) {
    if (core(row.core).FindPartition(row.id)->replica()->group().is_damaged()) continue;
    RETURN_IF_ERROR(StoreDamage::Unmark(StorePath(row.id)));
  }
  repartitions_->Begin(std::move(groups.gone));
  return Status::Ok();
}

// The members come first, the cluster's id last: a crash between the two leaves a node that belongs
// to no cluster and may try again.
Status Engine::Enter(const ClusterEntry& entry,
                     const std::vector<std::unique_ptr<storage::Store>>& stores,
                     std::vector<raft::Restored>* restored) {
  raft::Membership members;
  members.voters = {entry.joins ? entry.member : identity_.node_id};
  for (const raft::Restored& group : *restored) {
    if (entry.joins && (group.applied.index != 0 || !group.entries.empty())) {
      return Status::InvalidArgument(
          "data directory " + directory_path_ +
          " holds data of its own, or a log that isn't archived yet: join with an empty one");
    }
  }
  for (size_t i = 0; i < stores.size(); ++i) {
    raft::Membership& own = (*restored)[i].membership;
    if (own == MembersOfUnstarted()) continue;
    own = members;
    storage::StoreBatch batch;
    batch.Put(data::kMembershipRecord, raft::EncodeMembership(members));
    RETURN_IF_ERROR(stores[i]->Write(batch, /*sync=*/true));
  }
  RETURN_IF_ERROR(directory_->SetFounders(entry.founders));
  return directory_->JoinCluster(entry.cluster_id, identity_.partitions, identity_.hash_seed);
}

std::string Engine::StorePath(uint32_t partition) const {
  return engine::StorePath(*directory_, map(), partition);
}

Status Engine::OpenLog() {
  storage::FileSystem* fs = disk_room_->files();
  storage::WalOptions options;
  options.segment_bytes = config_.wal_segment_bytes;
  options.sync = cores_[0]->config().durability == Durability::kFsync;
  options.spare_segments = 2;  // what one flush of the stores sets free, as a rule
  options.notes_applied = true;
  options.old_segments = recovery_.old_segments;
  storage::LogOptions log_options;
  log_options.max_pending_bytes = kMostUndurableBytes;
  if (config_.log_writer == LogWriter::kCore) log_options.quick_frame_ns = INT64_MAX;
  if (!config_.log_archive_dir.empty()) {
    RETURN_IF_ERROR(fs->CreateDirectory(directory_->wal_path()));
    RETURN_IF_ERROR(fs->CreateDirectory(outbox_path()));
    recovery_.old_segments->set_outbox(outbox_path());
    options.outbox = outbox_path();
    log_options.max_segment_age_ms = config_.log_archive_interval_s * 1000;
  }
  Result<std::unique_ptr<storage::WalWriter>> writer =
      storage::WalWriter::Create(fs, directory_->wal_path(), {identity_.node_id, identity_.boot, 0},
                                 options, recovery_.hard_states);
  if (!writer.ok()) return writer.status();
  log_ = std::make_unique<storage::LogThread>("hf-log", fs, directory_->wal_path(),
                                              std::move(writer).value(), std::move(log_options));
  for (auto& core : cores_) core->OpenLog(log_.get());
  return Status::Ok();
}

Partition::Options Engine::OptionsOf(const SlotMap::Row& row) {
  Core* const core = cores_[row.core].get();
  Partition::Options options;
  options.id = row.id;
  options.number = row.number;
  options.slots = row.slots;
  options.is_meta = row.id == map().meta().id;
  options.founded = map().founded();
  options.host = core;
  options.revisions = core->revisions();
  options.first_round = identity_.boot << 40;
  options.seed = RandomSeed();
  data::Keyspace::Options keyspace;
  keyspace.first_slot = row.slots.first;
  keyspace.last_slot = row.slots.last;
  keyspace.hash_seed = identity_.hash_seed;
  keyspace.clock = SystemClock();
  keyspace.retire = [core, id = row.id](std::unique_ptr<data::Database> database) {
    core->Retire(id, std::move(database));
  };
  keyspace.retire_collection = [core](std::unique_ptr<data::Collection> collection) {
    core->persister().FreeLater(std::move(collection), 1);
  };
  keyspace.retire_index = [core](std::shared_ptr<data::Index> index) {
    core->persister().FreeLater(std::move(index));
  };
  for (const Module& one : Modules()) {
    if (one.make_index != nullptr) keyspace.make_index = one.make_index;
  }
  keyspace.limits = &encoding_limits_;
  options.new_keyspace = [this, keyspace, is_meta = options.is_meta] {
    data::Keyspace::Options own = keyspace;  // several threads may be here
    const size_t shares = map().partitions().size();
    // Rounded up, since 0 is no limit.
    own.resident_bytes = is_meta ? 0 : (resident_memory_bytes_ + shares - 1) / shares;
    return std::make_unique<data::Keyspace>(std::move(own));
  };
  options.keyspace = options.new_keyspace();
  return options;
}

Status Engine::LoadPartition(const SlotMap::Row& row, std::unique_ptr<storage::Store> store,
                             raft::Restored restored, uint64_t* records) {
  Partition::Options options = OptionsOf(row);
  if (!options.is_meta) {
    const Result<std::string> record = data::ReadTerms(store.get());
    RETURN_IF_ERROR(record.status());
    RETURN_IF_ERROR(
        board_->Restore(row.id, record.value(), restored.applied.index, restored.applied.term));
    options.board = board_.get();
  }
  options.applied_index = restored.applied.index;
  const bool is_used = restored.damage == raft::Damage::kNone;
  if (is_used && restored.left_at == 0 && restored.membership != MembersOfUnstarted()) {
    damage_.NoteStored(StorePath(row.id), {restored.applied.index, restored.applied.term,
                                           raft::EncodeMembership(restored.membership)});
  }
  if (records == nullptr) {
    options.keyspace->NoteSealed();
  } else {
    data::LoadStats stats;
    RETURN_IF_ERROR(data::LoadKeyspace(store.get(), options.keyspace.get(), &stats));
    *records += stats.records;
  }
  return core(row.core).AddPartition(std::make_unique<Partition>(std::move(options)),
                                     GroupConfigOf(row.id), std::move(restored), std::move(store));
}

Status Engine::LoadPartitions(std::vector<std::unique_ptr<storage::Store>> stores,
                              std::vector<raft::Restored> restored, const StoredShape& shape) {
  const int64_t begin_ms = SystemClock()->MonotonicMs();
  board_ = std::make_unique<txn::CommitBoard>(map().partition_ids());
  for (const SlotMap::Row& idle : map().all().subspan(map().groups().size())) board_->Add(idle.id);
  std::vector<Status> outcomes(cores_.size());
  std::vector<uint64_t> records(cores_.size());
  const auto load_core = [&](size_t core) -> Status {
    for (size_t i = 0; i < stores.size(); ++i) {
      const SlotMap::Row& row = map().all()[i];
      if (row.core != core) continue;
      RETURN_IF_ERROR(LoadPartition(row, std::move(stores[i]), std::move(restored[i]),
                                    shape.handed_off.contains(row.id) ? nullptr : &records[core]));
    }
    return Status::Ok();
  };
  std::vector<std::thread> loaders;
  for (size_t i = 0; i < cores_.size(); ++i) {
    loaders.emplace_back([&outcomes, &load_core, i] { outcomes[i] = load_core(i); });
  }
  for (std::thread& loader : loaders) loader.join();
  for (const Status& outcome : outcomes) RETURN_IF_ERROR(outcome);
  PurgeAllocator();
  LogNotice("loaded {} records of {} partitions in {} ms",
            std::accumulate(records.begin(), records.end(), uint64_t{0}), map().partitions().size(),
            SystemClock()->MonotonicMs() - begin_ms);
  return Status::Ok();
}

}  // namespace holdfast::engine
