// INFO stats, commandstats, errorstats and latencystats.
#include "admin/info/info_rows.h"
#include "admin/info/info_sections.h"
#include "base/log.h"

namespace holdfast::commands {
namespace {

using engine::CoreStats;
using engine::LostWrite;
using engine::RateMeter;
using engine::SubscriptionKind;
using enum MetricType;

template <uint64_t RateMeter::Totals::* kMember>
InfoValue Kbps(const InfoContext& info) {
  return Decimal{static_cast<double>(info.report.rates.*kMember) / 1024};
}
template <uint64_t RateMeter::Totals::* kMember>
InfoValue Rate(const InfoContext& info) {
  return info.report.rates.*kMember;
}
template <LostWrite kVerdict>
InfoValue LostWrites(const InfoContext& info) {
  return info.report.stats.lost_writes[static_cast<size_t>(kVerdict)];
}
template <uint64_t CoreStats::* kMember>
InfoValue Microseconds(const InfoContext& info) {
  return info.report.stats.*kMember / 1000;
}
template <SubscriptionKind kKind>
InfoValue Listened(const InfoContext& info) {
  return uint64_t{info.report.Listened(kKind)};
}
InfoValue NoKbps(const InfoContext&) { return Decimal{0}; }

InfoValue Errors(const InfoContext& info) {
  uint64_t errors = 0;
  for (const auto& [prefix, count] : info.report.stats.errors) errors += count;
  return errors;
}

constexpr InfoRow kStats[] = {
    {"total_connections_received", Stat<&CoreStats::connections_received>, kCounter,
     "redis_connections_received_total", "Connections of clients"},
    {"total_commands_processed", Stat<&CoreStats::commands_processed>, kCounter,
     "redis_commands_processed_total", "Commands that ran"},
    {"instantaneous_ops_per_sec", Rate<&RateMeter::Totals::commands>},
    {"total_net_input_bytes", Stat<&CoreStats::input_bytes>, kCounter,
     "redis_net_input_bytes_total", "Bytes that clients have sent"},
    {"total_net_output_bytes", Stat<&CoreStats::output_bytes>, kCounter,
     "redis_net_output_bytes_total", "Bytes that clients were sent"},
    {"total_net_repl_input_bytes", Zero},
    {"total_net_repl_output_bytes", Zero},
    {"instantaneous_input_kbps", Kbps<&RateMeter::Totals::input_bytes>},
    {"instantaneous_output_kbps", Kbps<&RateMeter::Totals::output_bytes>},
    {"instantaneous_input_repl_kbps", NoKbps},
    {"instantaneous_output_repl_kbps", NoKbps},
    {"rejected_connections", Stat<&CoreStats::connections_rejected>, kCounter,
     "redis_rejected_connections_total", "Connections that were refused"},
    {"",
     [](const InfoContext& info) -> InfoValue {
       return info.engine.counters().http_rejected.load();
     },
     kCounter, "holdfast_http_rejected_connections_total",
     "Connections of the HTTP port for which there was no room"},
    {"tls_connections", Stat<&CoreStats::tls_connections>, kCounter,
     "holdfast_tls_connections_total", "Encrypted connections of clients"},
    {"tls_handshake_failures", Stat<&CoreStats::tls_handshake_failures>, kCounter,
     "holdfast_tls_handshake_failures_total", "Encrypted connections that didn't come about"},
    {"sync_full", Zero},
    {"sync_partial_ok", Zero},
    {"sync_partial_err", Zero},
    {"expired_subkeys", Stat<&CoreStats::expired_elements>, kCounter, "redis_expired_subkeys_total",
     "Fields of hashes and members of sets that have expired"},
    {"expired_keys", Stat<&CoreStats::expired_keys>, kCounter, "redis_expired_keys_total",
     "Keys that have expired"},
    {"evicted_keys", Stat<&CoreStats::evicted_keys>, kCounter, "redis_evicted_keys_total",
     "Keys that had to make room in memory"},
    {"oom_replies",
     [](const InfoContext& info) -> InfoValue { return info.report.stats.OomReplies(); }, kCounter,
     "holdfast_oom_replies_total", "Requests that were refused for lack of memory"},
    {"evicted_clients", Stat<&CoreStats::evicted_clients>, kCounter, "redis_evicted_clients_total",
     "Clients that had to make room in memory"},
    {"throttled_requests", Stat<&CoreStats::throttled>, kCounter,
     "holdfast_throttled_requests_total", "Requests that had to wait for that reason"},
    {"values_dropped", Stat<&CoreStats::values_dropped>, kCounter, "holdfast_values_dropped_total",
     "Values that have left memory, and stay on disk"},
    {"values_loaded", Stat<&CoreStats::values_loaded>, kCounter, "holdfast_values_loaded_total",
     "Values that have come back from there"},
    {"keyspace_hits", Stat<&CoreStats::keyspace_hits>, kCounter, "redis_keyspace_hits_total",
     "Reads of keys that are there"},
    {"keyspace_misses", Stat<&CoreStats::keyspace_misses>, kCounter, "redis_keyspace_misses_total",
     "Reads of keys that aren't"},
    {"pubsub_channels", Listened<SubscriptionKind::kChannel>, kGauge, "redis_pubsub_channels",
     "Channels that somebody listens to"},
    {"pubsub_patterns", Listened<SubscriptionKind::kPattern>, kGauge, "redis_pubsub_patterns",
     "Patterns of channels"},
    {"pubsubshard_channels", Listened<SubscriptionKind::kShardChannel>, kGauge,
     "redis_pubsubshard_channels", "Channels of SSUBSCRIBE"},
    {"latest_fork_usec", Zero},
    {"total_forks", Zero},
    {"migrate_cached_sockets", Zero},
    {"slave_expires_tracked_keys", Zero},
    {"active_defrag_hits", Zero},
    {"active_defrag_misses", Zero},
    {"active_defrag_key_hits", Zero},
    {"active_defrag_key_misses", Zero},
    {"total_active_defrag_time", Zero},
    {"current_active_defrag_time", Zero},
    {"tracking_total_keys", Report<&CoreReport::tracked_keys>, kGauge, "redis_tracking_total_keys",
     "Keys that clients have in their caches"},
    {"tracking_total_items", Report<&CoreReport::tracked_items>, kGauge,
     "redis_tracking_total_items", "The same, each client counted"},
    {"tracking_total_prefixes", Report<&CoreReport::tracked_prefixes>, kGauge,
     "redis_tracking_total_prefixes", "Prefixes of keys that clients want to hear of"},
    {"forwarded_requests_sent", Stat<&CoreStats::forwarded_sent>, kCounter,
     "holdfast_forwarded_requests_sent_total", "Requests that were passed on to other nodes"},
    {"forwarded_requests_received", Stat<&CoreStats::forwarded_received>, kCounter,
     "holdfast_forwarded_requests_received_total", "Requests that came from other nodes"},
    {"forwarded_requests_refused", Stat<&CoreStats::forwarded_refused>, kCounter,
     "holdfast_forwarded_requests_refused_total",
     "Requests that came back, to be sent to another node"},
    {"forwarded_requests_in_doubt", Stat<&CoreStats::forwarded_in_doubt>, kCounter,
     "holdfast_forwarded_requests_in_doubt_total",
     "Writes that were answered INDOUBT, since the node that had them is gone"},
    {"lost_writes_answered", LostWrites<LostWrite::kAnswered>, kCounter,
     "holdfast_lost_writes_answered_total",
     "Forwarded writes whose reply was lost, and was read from the log"},
    {"lost_writes_not_applied", LostWrites<LostWrite::kNotApplied>, kCounter,
     "holdfast_lost_writes_not_applied_total",
     "Such writes that had changed nothing according to the log, and could be sent again"},
    {"lost_writes_reply_not_logged", LostWrites<LostWrite::kReplyNotLogged>, kCounter,
     "holdfast_lost_writes_reply_not_logged_total",
     "Such writes that were applied, but whose reply was too long for the log or came from a "
     "database in memory"},
    {"lost_writes_not_closed", LostWrites<LostWrite::kNotClosed>, kCounter,
     "holdfast_lost_writes_not_closed_total",
     "Such writes of which the log couldn't tell within cluster-retry-timeout"},
    {"lost_writes_log_gap", LostWrites<LostWrite::kLogHasGap>, kCounter,
     "holdfast_lost_writes_log_gap_total",
     "Such writes of which the log couldn't tell, since a snapshot had replaced its entries"},
    {"lost_writes_in_memory", LostWrites<LostWrite::kInMemory>, kCounter,
     "holdfast_lost_writes_in_memory_total",
     "Such writes that may have changed keys in a database in memory"},
    {"lost_writes_unnamed", LostWrites<LostWrite::kUnnamed>, kCounter,
     "holdfast_lost_writes_unnamed_total",
     "Such writes for which no reply is logged, as during an upgrade"},
    {"far_transactions", Stat<&CoreStats::far_transactions>, kCounter,
     "holdfast_far_transactions_total",
     "Requests that this node ran on partitions which several nodes lead"},
    {"far_transactions_shared", Stat<&CoreStats::far_transactions_shared>, kCounter,
     "holdfast_far_transactions_shared_total",
     "Such requests that shared their two-phase commit with others"},
    {"far_transactions_undone", Stat<&CoreStats::far_transactions_undone>, kCounter,
     "holdfast_far_transactions_undone_total",
     "Such requests that began again, since a leader had changed or they needed one node"},
    {"simple_requests", Stat<&CoreStats::simple_requests>, kCounter,
     "holdfast_simple_requests_total",
     "Requests on one key that took the shortest way, which a pipeline's requests share"},
    {"bundled_requests", Stat<&CoreStats::bundled_requests>, kCounter,
     "holdfast_bundled_requests_total",
     "Requests of pipelines that went to other cores or nodes together"},
    {"moved_clients", Stat<&CoreStats::moved_clients>, kCounter, "holdfast_moved_clients_total",
     "How often a connection went on at another core"},
    {"commits_for_other_cores", Stat<&CoreStats::commits_for_others>, kCounter,
     "holdfast_commits_for_other_cores_total",
     "How often a core with clients committed their writes at a core whose thread slept on"},
    {"shared_read_rounds", Stat<&CoreStats::shared_read_rounds>, kCounter,
     "holdfast_shared_read_rounds_total",
     "Read rounds of partitions that went into one question of a core to another node"},
    {"forwarded_requests_waiting", Stat<&CoreStats::forwarded_waiting>, kGauge,
     "holdfast_forwarded_requests_waiting", "Requests to other nodes that have no answer yet"},
    {"forwarded_reads_without_round", Stat<&CoreStats::reads_without_round>, kCounter,
     "holdfast_forwarded_reads_without_round_total",
     "Reads from other nodes that took one round trip, since the two nodes were a majority"},
    {"follower_reads", Stat<&CoreStats::follower_reads>, kCounter, "holdfast_follower_reads_total",
     "Reads that were answered here although another node leads"},
    {"publications_sent", Stat<&CoreStats::publications_sent>, kCounter,
     "holdfast_publications_sent_total", "Messages of PUBLISH to other nodes"},
    {"publications_received", Stat<&CoreStats::publications_received>, kCounter,
     "holdfast_publications_received_total", "Messages of PUBLISH from other nodes"},
    {"publications_dropped", Stat<&CoreStats::publications_dropped>, kCounter,
     "holdfast_publications_dropped_total", "Messages of PUBLISH that didn't get there"},
    {"unexpected_error_replies", Stat<&CoreStats::unexpected_errors>},
    {"total_error_replies", Errors, kCounter, "redis_total_error_replies",
     "Errors that clients were answered"},
    {"dump_payload_sanitizations", Zero},
    {"total_reads_processed", Stat<&CoreStats::reads>, kCounter, "redis_total_reads_processed",
     "System calls that read from clients"},
    {"total_writes_processed", Stat<&CoreStats::writes>, kCounter, "redis_total_writes_processed",
     "System calls that wrote to clients"},
    {"io_threaded_reads_processed", Zero},
    {"io_threaded_writes_processed", Zero},
    {"client_query_buffer_limit_disconnections",
     Stat<&CoreStats::query_buffer_limit_disconnections>, kCounter,
     "redis_client_query_buffer_limit_disconnections_total",
     "Clients that were closed because of too large requests"},
    {"client_output_buffer_limit_disconnections",
     Stat<&CoreStats::output_buffer_limit_disconnections>, kCounter,
     "redis_client_output_buffer_limit_disconnections_total",
     "Clients that were closed because they didn't read"},
    {"eventloop_cycles", Stat<&CoreStats::turns>, kCounter, "redis_eventloop_cycles_total",
     "Turns of the cores' loops"},
    {"eventloop_duration_sum", Microseconds<&CoreStats::turn_ns>, kCounter,
     "redis_eventloop_duration_sum_usec_total", "What they took, without waiting"},
    {"eventloop_duration_cmd_sum", Microseconds<&CoreStats::command_ns>, kCounter,
     "redis_eventloop_duration_cmd_sum_usec_total", "Of that, what commands took"},
    {"instantaneous_eventloop_cycles_per_sec", Rate<&RateMeter::Totals::turns>},
    {"instantaneous_eventloop_duration_usec",
     [](const InfoContext& info) -> InfoValue {
       const RateMeter::Totals& rates = info.report.rates;
       return rates.turns == 0 ? 0 : rates.turn_ns / rates.turns / 1000;
     }},
    {"acl_access_denied_auth", Stat<&CoreStats::acl_denied_logins>, kCounter,
     "redis_acl_access_denied_auth_total", "Logins with a wrong name or password"},
    {"acl_access_denied_cmd", Stat<&CoreStats::acl_denied_commands>, kCounter,
     "redis_acl_access_denied_cmd_total", "Commands that their users may not run"},
    {"acl_access_denied_key", Stat<&CoreStats::acl_denied_keys>, kCounter,
     "redis_acl_access_denied_key_total", "Commands with keys that their users may not use"},
    {"acl_access_denied_channel", Stat<&CoreStats::acl_denied_channels>, kCounter,
     "redis_acl_access_denied_channel_total",
     "Commands with channels that their users may not use"},
    {"acl_access_denied_tls_cert", Stat<&CoreStats::acl_denied_certificates>, kCounter,
     "holdfast_acl_access_denied_tls_cert_total", "Certificates whose names logged no user in"},
    {"acl_access_denied_db", Stat<&CoreStats::acl_denied_databases>, kCounter,
     "holdfast_acl_access_denied_db_total", "Commands in databases that their users may not use"},
};

InfoValue Commandstats(const InfoContext& info) {
  std::string text;
  const engine::CommandTable& table = info.engine.commands();
  for (uint32_t id = 0; id < info.report.stats.commands.size(); ++id) {
    const engine::CommandStats& stats = info.report.stats.commands[id];
    if (stats.calls == 0 && stats.rejected == 0 && stats.failed == 0) continue;
    const uint64_t usec = stats.ns / 1000;
    const double per_call =
        stats.calls == 0 ? 0.0
                         : static_cast<double>(stats.ns) / 1000 / static_cast<double>(stats.calls);
    Add(&text, "cmdstat_{}:calls={},usec={},usec_per_call={:.2f},rejected_calls={},failed_calls={}",
        FullName(table.ById(id)), stats.calls, usec, per_call, stats.rejected, stats.failed);
  }
  return Lines{std::move(text)};
}

InfoValue Errorstats(const InfoContext& info) {
  // Scripts begin their errors with whatever they like.
  constexpr size_t kLongestCode = 128;
  std::string text;
  for (const auto& [prefix, count] : info.report.stats.errors) {
    Add(&text, "errorstat_{}:count={}", std::string_view(prefix).substr(0, kLongestCode), count);
  }
  return Lines{std::move(text)};
}

InfoValue Latencystats(const InfoContext& info) {
  std::string text;
  if (!info.config.latency_tracking) return Lines{};
  const engine::CommandTable& table = info.engine.commands();
  for (uint32_t id = 0; id < info.report.stats.commands.size(); ++id) {
    const engine::LatencyHistogram& latency = info.report.stats.commands[id].latency;
    if (latency.count() == 0) continue;
    std::string line;
    for (const double percentile : info.config.latency_percentiles) {
      if (!line.empty()) line += ',';
      line += fmt::format("p{}={:.3f}", ShortPercentile(percentile),
                          static_cast<double>(latency.Percentile(percentile)) / 1000);
    }
    Add(&text, "latency_percentiles_usec_{}:{}", FullName(table.ById(id)), line);
  }
  return Lines{std::move(text)};
}

constexpr InfoRow kCommandstats[] = {{"", Commandstats}};
constexpr InfoRow kErrorstats[] = {{"", Errorstats}};
constexpr InfoRow kLatencystats[] = {{"", Latencystats}};

}  // namespace

std::span<const InfoRow> StatsInfo() { return kStats; }
std::span<const InfoRow> CommandstatsInfo() { return kCommandstats; }
std::span<const InfoRow> ErrorstatsInfo() { return kErrorstats; }
std::span<const InfoRow> LatencystatsInfo() { return kLatencystats; }

}  // namespace holdfast::commands
