#include "config/option_names.h"

#include <algorithm>
#include <vector>

#include "base/numbers.h"
#include "config/config_values.h"

namespace holdfast::engine {
namespace {

// Names of other programs, and what takes their place.
struct Absent {
  std::string_view names;
  std::string_view instead;
  std::string_view only_value = {};  // see OnlyValueOf
};

// The directives of Redis up to 8.8 and of Valkey up to 9.1 that are no options here.
constexpr Absent kAbsent[] = {
    {"io-threads io-threads-do-reads server-cpulist bio-cpulist aof-rewrite-cpulist "
     "bgsave-cpulist events-per-io-thread",
     "use cores"},
    {"unixsocketgroup", "the socket gets the group of a directory with the setgid bit (chmod g+s)"},
    {"bind-source-addr socket-mark-id mptcp rdma-bind "
     "rdma-port rdma-rx-size rdma-completion-vector",
     "use bind and port, or unixsocket"},
    {"cluster-enabled cluster-config-file cluster-node-timeout cluster-announce-ip "
     "cluster-announce-port cluster-announce-tls-port cluster-announce-bus-port "
     "cluster-announce-hostname cluster-announce-human-nodename cluster-migration-barrier "
     "cluster-require-full-coverage cluster-replica-no-failover cluster-slave-no-failover "
     "cluster-replica-validity-factor cluster-slave-validity-factor cluster-allow-reads-when-down "
     "cluster-allow-pubsubshard-when-down cluster-allow-replica-migration "
     "cluster-link-sendbuf-limit cluster-preferred-endpoint-type cluster-ping-interval "
     "cluster-announce-client-ipv4 cluster-announce-client-ipv6 cluster-announce-client-port "
     "cluster-announce-client-tls-port cluster-blacklist-ttl cluster-config-save-behavior "
     "cluster-databases cluster-manual-failover-timeout cluster-compatibility-sample-ratio "
     "cluster-slot-stats-enabled cluster-slot-migration-handoff-max-lag-bytes "
     "cluster-slot-migration-write-pause-timeout cluster-slot-migration-log-max-len "
     "cluster-slot-migration-max-archived-tasks cluster-slot-migration-sync-buffer-drain-timeout "
     "slot-migration-max-failover-repl-bytes sentinel",
     "use cluster-port and cluster-nodes, by which nodes form a cluster and elect its leader"},
    {"min-replicas-to-write min-slaves-to-write",
     "a write always needs a majority of the nodes: remove the line, and use a cluster", "0"},
    {"min-replicas-max-lag min-slaves-max-lag "
     "replica-serve-stale-data slave-serve-stale-data replica-priority slave-priority "
     "replica-announce-ip slave-announce-ip replica-announce-port slave-announce-port "
     "replica-announced replica-lazy-flush slave-lazy-flush replica-ignore-maxmemory "
     "slave-ignore-maxmemory replica-ignore-disk-write-errors repl-disable-tcp-nodelay "
     "repl-diskless-sync repl-diskless-sync-delay repl-diskless-sync-period "
     "repl-diskless-sync-max-replicas repl-diskless-load repl-timeout repl-backlog-ttl "
     "propagation-error-behavior repl-rdb-channel repl-mptcp dual-channel-replication-enabled "
     "replica-full-sync-buffer-limit",
     "nothing is needed: in a cluster a majority of the nodes has every write"},
    {"rdbcompression rdbchecksum rdb-del-sync-files rdb-save-incremental-fsync "
     "stop-writes-on-bgsave-error appendfilename appenddirname "
     "no-appendfsync-on-rewrite auto-aof-rewrite-percentage auto-aof-rewrite-min-size "
     "aof-load-truncated aof-rewrite-incremental-fsync aof-timestamp-enabled shutdown-on-sigint "
     "shutdown-on-sigterm aof-load-corrupt-tail-max-size aof-disable-auto-gc rdb-version-check "
     "rdb-key-save-delay loading-process-events-interval-bytes",
     "nothing is needed: the log in dir has every write, and snapshot files have one form"},
    {"lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del lazyfree-lazy-user-del "
     "lazyfree-lazy-user-flush activerehashing activedefrag active-defrag-ignore-bytes "
     "active-defrag-threshold-lower active-defrag-threshold-upper active-defrag-cycle-min "
     "active-defrag-cycle-max active-defrag-max-scan-fields jemalloc-bg-thread dynamic-hz "
     "max-new-connections-per-cycle max-new-tls-connections-per-cycle lua-enable-deprecated-api "
     "lua-replicate-commands active-defrag-cycle-us maxmemory-eviction-tenacity lookahead "
     "prefetch-batch-max-size lazyexpire-nested-arbitrary-keys list-max-ziplist-entries "
     "list-max-ziplist-value hash-seed extended-redis-compatibility disable-thp",
     "nothing is needed: it is done by itself"},
    {"supervised syslog-enabled syslog-ident syslog-facility oom-score-adj oom-score-adj-values "
     "crash-log-enabled crash-memcheck-enabled always-show-logo set-proc-title "
     "proc-title-template locale-collate ignore-warnings use-exit-on-panic watchdog-period",
     "use the service manager"},
    {"enable-debug-command", "use disabled-commands: debug"},
    {"enable-module-command", "nothing is needed: no module can be loaded"},
    {"loadmodule vset-force-single-threaded-execution",
     "JSON is built in, and there are no other modules"},
    {"array-slice-size array-sparse-kmax array-sparse-kmin", "there are no arrays"},
    {"stream-idmp-duration stream-idmp-maxsize", "use XCFGSET for each stream"},
    {"slowlog-entry-max-argc slowlog-entry-max-string-len commandlog-request-larger-than "
     "commandlog-reply-larger-than commandlog-large-request-max-len commandlog-large-reply-max-len",
     "only slow commands are kept, with up to 32 arguments of 128 bytes"},
    {"key-memory-histograms", "use INFO keysizes"},
    {"log-timestamp-format", "times in the log are in ISO 8601"},
    {"availability-zone", "use zone, which also decides where the copies are"},
    {"import-mode", "keys expire and are evicted during an import, too", "no"}};

// What people bring along from an etcd, as flags or in its file.
constexpr Absent kOfEtcd[] = {
    {"name config-file listen-client-urls advertise-client-urls listen-client-http-urls "
     "listen-peer-urls initial-advertise-peer-urls initial-cluster-state initial-cluster-token "
     "listen-metrics-urls cert-file key-file trusted-ca-file client-cert-auth peer-cert-file "
     "peer-key-file peer-trusted-ca-file peer-client-cert-auth client-transport-security "
     "peer-transport-security auto-compaction-mode auto-compaction-retention quota-backend-bytes "
     "snapshot-count max-request-bytes wal-dir",
     "etcd-port serves the clients of etcd, and the options are others: see docs/etcd.md"}};

// Other programs' names for the same thing.
constexpr Absent kSynonyms[] = {{"host listen address ip listen-address", "bind"},
                                {"password pass auth", "requirepass"},
                                {"data data-dir directory data-directory", "dir"},
                                {"initial-cluster peers nodes", "cluster-nodes"},
                                {"max-connections max-clients", "maxclients"},
                                {"threads workers", "cores"},
                                {"memory memory-limit", "maxmemory"}};

// The row that has this name; an empty one when none has.
template <size_t N>
Absent RowOf(const Absent (&rows)[N], std::string_view name) {
  for (const Absent& row : rows) {
    for (const std::string_view known : SplitWords(row.names)) {
      if (known == name) return row;
    }
  }
  return {};
}

std::string WithDashes(std::string_view name) {
  std::string out = ToLower(name);
  std::replace(out.begin(), out.end(), '_', '-');
  return out;
}

std::string WithoutDashes(std::string_view name) {
  std::string out = WithDashes(name);
  std::erase(out, '-');
  return out;
}

// How many letters are missing, added, different or swapped with the next one.
size_t Slips(std::string_view a, std::string_view b) {
  std::vector<std::vector<size_t>> slips(a.size() + 1, std::vector<size_t>(b.size() + 1));
  for (size_t i = 0; i <= a.size(); ++i) {
    for (size_t j = 0; j <= b.size(); ++j) {
      size_t& best = slips[i][j];
      if (i == 0 || j == 0) {
        best = i + j;
        continue;
      }
      best = std::min({slips[i - 1][j] + 1, slips[i][j - 1] + 1,
                       slips[i - 1][j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
        best = std::min(best, slips[i - 2][j - 2] + 1);
      }
    }
  }
  return slips[a.size()][b.size()];
}

}  // namespace

const Option* FindWrittenOption(std::string_view name) { return FindOption(WithDashes(name)); }

std::string_view InsteadOf(std::string_view redis_directive) {
  return RowOf(kAbsent, WithDashes(redis_directive)).instead;
}

std::string_view OnlyValueOf(std::string_view redis_directive) {
  return RowOf(kAbsent, WithDashes(redis_directive)).only_value;
}

std::string HintForEtcds(std::string_view name) {
  const std::string_view instead = RowOf(kOfEtcd, WithDashes(name)).instead;
  return instead.empty() ? std::string() : "it is etcd's. Here " + std::string(instead);
}

const Option* NearestOption(std::string_view name) {
  constexpr size_t kMaxNameBytes = 64;
  constexpr size_t kMinBeginning = 5;
  if (name.empty() || name.size() > kMaxNameBytes) return nullptr;
  if (const std::string_view same = RowOf(kSynonyms, WithDashes(name)).instead; !same.empty()) {
    return FindOption(same);
  }
  const std::string wanted = WithoutDashes(name);
  const Option* nearest = nullptr;
  const Option* begun = nullptr;
  size_t least = wanted.size() / 4 + 1;  // one slip for each four letters is forgiven
  size_t beginnings = 0;
  for (const Option& option : Options()) {
    for (const std::string_view known : {option.name, option.alias}) {
      if (known.empty()) continue;
      const std::string plain = WithoutDashes(known);
      if (const size_t slips = Slips(wanted, plain); slips < least) {
        least = slips;
        nearest = &option;
      }
      if (wanted.size() >= kMinBeginning && plain.starts_with(wanted)) {
        ++beginnings;
        begun = &option;
      }
    }
  }
  if (nearest != nullptr) return nearest;
  return beginnings == 1 ? begun : nullptr;
}

std::string HintFor(std::string_view name, std::string (*spell)(std::string_view option_name)) {
  if (const std::string_view instead = InsteadOf(name); !instead.empty()) {
    return "it is Redis's. Here " + std::string(instead);
  }
  if (std::string hint = HintForEtcds(name); !hint.empty()) return hint;
  const Option* const nearest = NearestOption(name);
  return nearest == nullptr ? std::string() : "did you mean " + spell(nearest->name) + "?";
}

}  // namespace holdfast::engine
