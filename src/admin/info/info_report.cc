#include "admin/info/info_report.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "admin/client/client_list.h"
#include "admin/services.h"
#include "base/hash.h"
#include "cluster/cluster.h"
#include "cluster/topology.h"
#include "net/address.h"
#include "partition/wait/counted_copies.h"
#include "redis/replica_feed.h"

namespace holdfast::commands {
namespace {

using engine::Core;
using engine::Partition;

// How many keys are sampled for the average time to live, per database and partition.
constexpr size_t kTtlSamples = 32;
// 2,000 years. So the sum over all partitions fits.
constexpr int64_t kLongestTtlMs = int64_t{1} << 46;

void ReadDatabases(const Partition& partition, int64_t now_ms, CoreReport* report) {
  report->histories =
      std::max<uint64_t>(report->histories, partition.keyspace().map().histories.all.size());
  report->history_disk_bytes += partition.histories().PastBytes();
  report->history_memory_bytes += partition.histories().recent().bytes();
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database* database = partition.keyspace().Logical(db);
    if (database == nullptr) continue;
    DatabaseReport& sum = report->databases[db];
    sum.keys += database->table.size();
    for (const data::Tally& tally : database->tallies) {
      sum.cold_keys += tally.cold_keys;
      sum.blessed_keys += tally.blessed_keys;
      sum.object_bytes += tally.object_bytes;
      sum.sizes.Merge(tally.sizes);
    }
    sum.expires += database->expiries.size();
    sum.subexpiry += database->element_expiries.size();
    sum.table_bytes += database->table.MemoryBytes();
    for (const auto& index : database->histories) {
      report->history_keys += index->names.size();
      report->history_memory_bytes += index->MemoryBytes();
    }
    // Evenly spread over the heap, which is ordered only roughly.
    const size_t heap = database->expiries.size();
    const size_t step = std::max<size_t>(1, heap / kTtlSamples);
    for (size_t i = 0; i < heap; i += step) {
      sum.ttl_ms_sum +=
          std::clamp<int64_t>(database->expiries.at(i).deadline_ms - now_ms, 0, kLongestTtlMs);
      ++sum.ttl_samples;
    }
  }
}

PartitionReport ReadPartition(Core& core, Partition& partition) {
  PartitionReport report;
  report.number = partition.number();
  report.core = core.number();
  report.hot_slot_percent = partition.sample().heat().of_hot_slot;
  report.hot_key_percent = partition.sample().heat().of_hot_key;
  report.first_slot = partition.slots().first;
  report.last_slot = partition.slots().last;
  report.leads = partition.ready();
  const raft::Group& group = partition.replica()->group();
  report.role = group.role();
  report.has_copy = partition.has_copy();
  report.leader = report.has_copy ? group.leader() : core.engine().LeaderOf(partition.id());
  report.term = group.term();
  report.last_index = group.last_index();
  report.commit_index = partition.commit_index();
  report.applied_index = partition.applied_index();
  report.log_bytes = group.log_bytes();
  report.elections_won = partition.replica()->elections_won();
  report.leader_changes = partition.replica()->leader_changes();
  report.load = partition.load();
  report.repairing = (group.standing().forgotten && report.has_copy) || partition.awaits_repair();
  report.members = group.membership();
  for (const auto* ids :
       {&report.members.voters, &report.members.outgoing, &report.members.learners}) {
    for (const raft::NodeId id : *ids) {
      if (const auto status = group.StatusOf(id)) report.peers.emplace_back(id, *status);
    }
  }
  report.stored_index = core.persister().stored_index(&partition);
  report.snapshots = core.snapshots().LastOf(partition.id());
  report.memory_bytes = partition.keyspace().MemoryBytes();
  report.revision = partition.keyspace().max_revision();
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database* database = partition.keyspace().Logical(db);
    if (database != nullptr) report.keys += database->table.size();
  }
  return report;
}

void ReadClients(const Core& core, CoreReport* report) {
  for (const auto& [id, client] : core.clients()) {
    report->max_input_bytes = std::max<uint64_t>(report->max_input_bytes, client->input_bytes());
    report->max_output_bytes = std::max<uint64_t>(report->max_output_bytes, client->output_bytes());
    (client->is_fed() ? report->replica_memory_bytes : report->client_memory_bytes) +=
        ClientMemory(*client);
    report->watched_keys += client->watched.size();
    if (!client->watched.empty()) ++report->watching_clients;
    if (client->subscribed()) ++report->subscribed_clients;
    if (const engine::ReplicaState* replica = client->replica.get(); replica && replica->fed) {
      const std::string ip(net::HostOfAddress(client->address));
      report->redis_replicas.push_back(
          {replica->host.empty() ? ip : replica->host, replica->port, replica->online,
           replica->behind, (core.clock().MonotonicMs() - replica->acknowledged_ms) / 1000,
           ServicesOf(core).replica_feeds->IsHoldfast(id)});
    }
  }
  report->tracking_clients = core.tracking().clients();
  report->tracked_keys = core.tracking().keys();
  report->tracked_items = core.tracking().items();
  report->tracked_prefixes = core.tracking().prefixes();
}

void AddPersisted(const data::PersistStats& from, data::PersistStats* to) {
  to->jobs += from.jobs;
  to->effects += from.effects;
  to->records_written += from.records_written;
  to->records_deleted += from.records_deleted;
  to->records_skipped += from.records_skipped;
  to->base_reads += from.base_reads;
  to->bytes_written += from.bytes_written;
}

void ReadMemory(engine::Core& core, CoreReport* report) {
  const storage::StoreMemory stores = core.engine().store_factory(core.number()).memory();
  report->store_write_buffer_bytes = stores.write_buffers;
  report->store_block_cache_bytes = stores.block_cache;
  for (const auto& partition : core.partitions()) {
    report->log_entry_bytes += partition->replica()->group().log_bytes();
    report->evictable_bytes += partition->eviction().EvictableBytes();
    const data::Keyspace& keyspace = partition->keyspace();
    for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
      const size_t items = keyspace.Logical(db)->expiries.size();
      report->expiry_heap_bytes += items * sizeof(data::DeadlineHeap::Item);
    }
  }
}

void ReadSubscriptions(Core& core, CoreReport* report) {
  for (size_t i = 0; i < report->listened.size(); ++i) {
    const auto kind = static_cast<engine::SubscriptionKind>(i);
    std::vector<uint64_t>& hashes = report->listened[i];
    if (core.engine().cores() == 1) {
      // With one core there are no names to compare: their number is enough.
      hashes.resize(core.pubsub().names(kind));
      continue;
    }
    core.pubsub().ForEachName(kind,
                              [&hashes](std::string_view name) { hashes.push_back(Hash64(name)); });
    std::sort(hashes.begin(), hashes.end());
  }
}

}  // namespace

CoreReport ReadCore(Core& core, bool with_commands) {
  CoreReport report;
  engine::CoreStats* stats = core.stats();
  if (with_commands) {
    report.stats = *stats;
  } else {
    std::vector<engine::CommandStats> aside;
    aside.swap(stats->commands);
    report.stats = *stats;
    aside.swap(stats->commands);
  }
  report.rates = core.rates().PerSecond();
  for (const auto& partition : core.partitions()) {
    if (!core.engine().map().Serves(partition->id())) continue;
    // The meta group's records are in no database of SELECT's.
    if (!partition->is_meta()) {
      ReadDatabases(*partition, core.NowMs(), &report);
    }
    report.partitions.push_back(ReadPartition(core, *partition));
    // The first one knows how far the Redis is followed, and the others that it is.
    const uint32_t first = core.engine().map().first().id;
    if (data::SourceRecord source; (partition->id() == first || !core.engine().HasCopy(first)) &&
                                   source.Decode(partition->keyspace().source())) {
      report.source = std::move(source);
    }
    report.blocked_with_deadline += partition->waits().blocked().with_deadline();
    partition->waits().blocked().ForEachKey([&report](uint32_t, std::string_view, bool needed) {
      ++report.blocking_keys;
      report.blocking_needed_keys += needed ? 1 : 0;
    });
  }
  ReadClients(core, &report);
  ReadSubscriptions(core, &report);
  if (const auto& slow = core.slowlog().entries(); !slow.empty()) {
    report.slow_commands = slow.size();
    report.last_slow = {slow.front().id, slow.front().duration_us};
  }
  report.sends_together = core.sends_together();
  report.log_pending_bytes = core.log().pending_bytes();
  ReadMemory(core, &report);
  if (core.number() == 0) {  // the cores share the log
    const storage::LogThread& log = core.engine().log();
    report.log_segment_bytes = log.segment_bytes();
    report.log_frames = log.frames();
    report.log_frames_of_cores = log.frames_of_cores();
    report.log_syncs = log.sync_times();
  }
  report.free_disk_bytes = core.log().free_bytes();
  report.persister_pending_bytes = core.persister().pending_bytes();
  report.keys_to_free = core.persister().keys_to_free();
  report.keys_freed = core.persister().keys_freed();
  AddPersisted(core.persister().stats(), &report.persisted);
  report.max_turn_ns.push_back(report.stats.max_turn_ns);
  return report;
}

void CoreReport::Merge(CoreReport&& other) {
  stats.Merge(other.stats);
  for (RedisReplicaReport& replica : other.redis_replicas) {
    redis_replicas.push_back(std::move(replica));
  }
  if (other.source.has_value()) source = std::move(other.source);
  rates += other.rates;
  for (size_t db = 0; db < databases.size(); ++db) {
    DatabaseReport& to = databases[db];
    const DatabaseReport& from = other.databases[db];
    to.keys += from.keys;
    to.expires += from.expires;
    to.subexpiry += from.subexpiry;
    to.ttl_ms_sum += from.ttl_ms_sum;
    to.ttl_samples += from.ttl_samples;
    to.cold_keys += from.cold_keys;
    to.blessed_keys += from.blessed_keys;
    to.object_bytes += from.object_bytes;
    to.sizes.Merge(from.sizes);
    to.table_bytes += from.table_bytes;
  }
  partitions.insert(partitions.end(), other.partitions.begin(), other.partitions.end());
  max_input_bytes = std::max(max_input_bytes, other.max_input_bytes);
  max_output_bytes = std::max(max_output_bytes, other.max_output_bytes);
  client_memory_bytes += other.client_memory_bytes;
  replica_memory_bytes += other.replica_memory_bytes;
  watched_keys += other.watched_keys;
  histories = std::max(histories, other.histories);
  history_keys += other.history_keys;
  history_disk_bytes += other.history_disk_bytes;
  history_memory_bytes += other.history_memory_bytes;
  slow_commands += other.slow_commands;
  if (other.slow_commands > 0 && other.last_slow.id >= last_slow.id) last_slow = other.last_slow;
  blocking_keys += other.blocking_keys;
  blocking_needed_keys += other.blocking_needed_keys;
  blocked_with_deadline += other.blocked_with_deadline;
  watching_clients += other.watching_clients;
  subscribed_clients += other.subscribed_clients;
  tracking_clients += other.tracking_clients;
  tracked_keys += other.tracked_keys;
  tracked_items += other.tracked_items;
  tracked_prefixes += other.tracked_prefixes;
  for (size_t kind = 0; kind < listened.size(); ++kind) {
    std::vector<uint64_t> both;
    std::set_union(listened[kind].begin(), listened[kind].end(), other.listened[kind].begin(),
                   other.listened[kind].end(), std::back_inserter(both));
    listened[kind] = std::move(both);
  }
  log_pending_bytes += other.log_pending_bytes;
  log_entry_bytes += other.log_entry_bytes;
  store_write_buffer_bytes += other.store_write_buffer_bytes;
  store_block_cache_bytes += other.store_block_cache_bytes;
  evictable_bytes += other.evictable_bytes;
  expiry_heap_bytes += other.expiry_heap_bytes;
  log_segment_bytes += other.log_segment_bytes;
  log_frames += other.log_frames;
  log_frames_of_cores += other.log_frames_of_cores;
  sends_together += other.sends_together;
  log_syncs.Merge(other.log_syncs);
  free_disk_bytes = std::min(free_disk_bytes, other.free_disk_bytes);
  persister_pending_bytes += other.persister_pending_bytes;
  keys_to_free += other.keys_to_free;
  keys_freed += other.keys_freed;
  AddPersisted(other.persisted, &persisted);
  max_turn_ns.insert(max_turn_ns.end(), other.max_turn_ns.begin(), other.max_turn_ns.end());
}

CoreReport MergeReports(std::vector<CoreReport>& reports) {
  CoreReport all = std::move(reports[0]);
  for (size_t i = 1; i < reports.size(); ++i) all.Merge(std::move(reports[i]));
  std::sort(all.partitions.begin(), all.partitions.end(),
            [](const PartitionReport& a, const PartitionReport& b) { return a.number < b.number; });
  return all;
}

std::vector<ReplicaReport> ReadReplicas(Core& core, const CoreReport& report) {
  std::vector<ReplicaReport> replicas;
  const engine::Engine& engine = core.engine();
  if (!engine.in_cluster()) return replicas;
  for (const auto& [id, record] : ServicesOf(engine).cluster->view(core).nodes) {
    if (!record.present() || !core.Reaches(id)) continue;
    const cluster::ToldNode node = cluster::TellAddress(record, /*encrypted=*/false);
    ReplicaReport replica{id, node.host, std::to_string(node.port), 0};
    for (const PartitionReport& partition : report.partitions) {
      for (const auto& [peer, status] : partition.peers) {
        if (peer == id) replica.held += std::min(status.match, partition.commit_index);
      }
    }
    replicas.push_back(std::move(replica));
  }
  return replicas;
}

size_t CopiesWithinReach(Core& core) {
  const engine::Engine& engine = core.engine();
  if (!engine.in_cluster()) return 0;
  const cluster::View& view = ServicesOf(engine).cluster->view(core);
  size_t least = std::max<size_t>(view.nodes.size(), 1) - 1;
  for (const uint32_t id : engine.map().partition_ids()) {
    const cluster::PartitionRecord& members = view.RecordOf(id);
    if (members.voters.empty()) continue;  // a child, whose leader hasn't reported yet
    // The first member that is there stands for the leader.
    bool has_leader = false;
    const auto is_copy = [&](raft::NodeId member) {
      const bool is_there = member == engine.identity().node_id || core.Reaches(member);
      return is_there && std::exchange(has_leader, true);
    };
    least = std::min(least, engine::CountCopies(core, members.voters, members.ready, is_copy));
  }
  return least;
}

std::vector<ReplicaReport> NamedReplicas(Core& core, const CoreReport& report) {
  std::vector<ReplicaReport> replicas = ReadReplicas(core, report);
  replicas.resize(std::min(replicas.size(), CopiesWithinReach(core)));
  return replicas;
}

uint64_t CommittedEntries(const CoreReport& report) {
  uint64_t committed = 0;
  for (const PartitionReport& partition : report.partitions) committed += partition.commit_index;
  return committed;
}

}  // namespace holdfast::commands
