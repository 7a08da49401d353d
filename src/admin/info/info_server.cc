// INFO server, clients, memory and cpu.
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <climits>

#include "admin/info/info_rows.h"
#include "admin/info/info_sections.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "engine/version.h"
#include "script/scripting.h"

namespace holdfast::commands {
namespace {

using engine::Config;
using enum MetricType;

// ---- Server

int64_t UptimeSeconds(const InfoContext& info) {
  return (info.core.clock().MonotonicMs() - info.engine.start_monotonic_ms()) / 1000;
}

std::string OperatingSystem() {
  utsname name{};
  if (::uname(&name) != 0) return "unknown";
  return fmt::format("{} {} {}", name.sysname, name.release, name.machine);
}

std::string ExecutablePath() {
  char path[PATH_MAX];
  const ssize_t length = ::readlink("/proc/self/exe", path, sizeof path);
  return length > 0 ? std::string(path, static_cast<size_t>(length)) : std::string();
}

InfoValue Listeners(const InfoContext& info) {
  std::string text;
  size_t listener = 0;
  const auto add = [&](std::string_view name, int64_t port) {
    if (port == 0) return;
    for (const std::string& host : info.config.bind) {
      Add(&text, "listener{}:name={},bind={},port={}", listener++, name, host, port);
    }
  };
  add("tcp", info.config.port);
  add("tls", info.config.tls_port);
  if (!info.config.unixsocket.empty())
    Add(&text, "listener{}:name=unix,bind={}", listener, info.config.unixsocket);
  return Lines{text};
}

template <int64_t net::TlsValidity::* kMoment>
InfoValue Certificate(const InfoContext& info) {
  const std::shared_ptr<const net::TlsContext> in_use = info.services.process.tls().Get();
  return in_use == nullptr || !info.config.UsesTls() ? int64_t{0} : in_use->validity().*kMoment;
}

InfoValue AvailabilityZone(const InfoContext& info) {
  std::string zone = info.config.zone;
  std::ranges::replace_if(zone, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  Lines lines;
  if (!zone.empty()) Add(&lines.text, "availability_zone:{}", zone);
  return lines;
}

template <const std::string_view& kText>
InfoValue Text(const InfoContext&) {
  return std::string(kText);
}

constexpr std::string_view kClock = "POSIX clock_gettime";
constexpr std::string_view kEpoll = "epoll";
constexpr std::string_view kAtomics = "c11-builtin";
constexpr std::string_view kNo = "no";
constexpr std::string_view kNoCommit = "00000000";

constexpr InfoRow kServer[] = {
    {"redis_version", Text<engine::kRedisVersion>},
    {"redis_git_sha1", Text<kNoCommit>},
    {"redis_git_dirty", Zero},
    {"redis_build_id", Zero},
    {"redis_mode",
     [](const InfoContext& info) -> InfoValue {
       return std::string(info.as_sentinel ? "sentinel" : "standalone");
     }},
    {"holdfast_version", Text<engine::kVersion>},
    {"os", [](const InfoContext&) -> InfoValue { return OperatingSystem(); }},
    {"arch_bits", [](const InfoContext&) -> InfoValue { return sizeof(void*) * CHAR_BIT; }},
    {"monotonic_clock", Text<kClock>},
    {"multiplexing_api", Text<kEpoll>},
    {"atomicvar_api", Text<kAtomics>},
    {"gcc_version",
     [](const InfoContext&) -> InfoValue {
       return fmt::format("{}.{}.{}", __GNUC__, __GNUC_MINOR__, __GNUC_PATCHLEVEL__);
     }},
    {"process_id", [](const InfoContext&) -> InfoValue { return int64_t{::getpid()}; }},
    {"process_supervised", Text<kNo>},
    {"run_id", [](const InfoContext& info) -> InfoValue { return RunId(info.engine); }},
    {"tcp_port",
     [](const InfoContext& info) -> InfoValue {
       return info.config.port != 0 ? info.config.port : info.config.tls_port;
     }},
    {"server_time_usec",
     [](const InfoContext& info) -> InfoValue { return info.core.clock().WallUs(); }},
    {"uptime_in_seconds", [](const InfoContext& info) -> InfoValue { return UptimeSeconds(info); },
     kGauge, "redis_uptime_in_seconds", "Since the process started"},
    {"", [](const InfoContext& info) -> InfoValue { return info.engine.start_s(); }, kGauge,
     "redis_start_time_seconds", "When the process started, in Unix time"},
    {"tls_certificate_expiry_time", Certificate<&net::TlsValidity::until_s>, kGauge,
     "holdfast_tls_certificate_expiry_timestamp_seconds",
     "When the first certificate of this node or its CA expires, in Unix time; 0: there is no TLS"},
    {"", Certificate<&net::TlsValidity::from_s>, kGauge,
     "holdfast_tls_certificate_start_timestamp_seconds", "Since when that certificate is valid"},
    {"uptime_in_days",
     [](const InfoContext& info) -> InfoValue { return UptimeSeconds(info) / 86400; }},
    {"hz", Setting<&Config::hz>},
    {"configured_hz", Setting<&Config::hz>},
    // Seconds, in the 24 bits that Redis's objects have for it.
    {"lru_clock",
     [](const InfoContext& info) -> InfoValue {
       return (info.core.clock().WallUs() / 1'000'000) & 0xffffff;
     }},
    {"executable", [](const InfoContext&) -> InfoValue { return ExecutablePath(); }},
    {"config_file",
     [](const InfoContext& info) -> InfoValue { return info.services.process.config_file(); }},
    {"io_threads_active", Zero},
    {"", AvailabilityZone},
    {"", Listeners},
};

// ---- Clients

constexpr InfoRow kClients[] = {
    {"connected_clients",
     [](const InfoContext& info) -> InfoValue { return info.engine.clients(); }, kGauge,
     "redis_connected_clients", "Clients that are connected"},
    {"cores_with_clients",
     [](const InfoContext& info) -> InfoValue {
       return info.engine.counters().cores_with_clients.load();
     },
     kGauge, "holdfast_cores_with_clients", "Cores that have connections of clients"},
    {"cluster_connections", Zero},
    {"maxclients", Setting<&Config::maxclients>, kGauge, "redis_max_clients",
     "As many clients may be connected"},
    {"client_recent_max_input_buffer", Report<&CoreReport::max_input_bytes>, kGauge,
     "redis_client_recent_max_input_buffer_bytes", "The largest input buffer of a client"},
    {"client_recent_max_output_buffer", Report<&CoreReport::max_output_bytes>, kGauge,
     "redis_client_recent_max_output_buffer_bytes", "The largest output buffer of a client"},
    {"blocked_clients",
     [](const InfoContext& info) -> InfoValue {
       return info.engine.counters().blocked_clients.load();
     },
     kGauge, "redis_blocked_clients", "Clients in BLPOP, LOCK … WAIT and the like"},
    {"throttled_clients",
     [](const InfoContext& info) -> InfoValue {
       return info.engine.counters().throttled_clients.load();
     },
     kGauge, "holdfast_throttled_clients",
     "Clients that wait because their users have taken more than they may"},
    {"tracking_clients", Report<&CoreReport::tracking_clients>, kGauge, "redis_tracking_clients",
     "Clients that have CLIENT TRACKING on"},
    {"clients_in_timeout_table", Report<&CoreReport::blocked_with_deadline>, kGauge,
     "redis_clients_in_timeout_table", "Blocked clients that wait for a limited time"},
    {"pubsub_clients", Report<&CoreReport::subscribed_clients>, kGauge, "redis_pubsub_clients",
     "Clients that have subscribed to something"},
    {"watching_clients", Report<&CoreReport::watching_clients>, kGauge, "redis_watching_clients",
     "Clients that watch keys"},
    {"total_watched_keys", Report<&CoreReport::watched_keys>, kGauge, "redis_total_watched_keys",
     "Keys that they watch"},
    {"total_blocking_keys", Report<&CoreReport::blocking_keys>, kGauge, "redis_total_blocking_keys",
     "Keys that blocked clients wait for"},
    {"total_blocking_keys_on_nokey", Report<&CoreReport::blocking_needed_keys>, kGauge,
     "redis_total_blocking_keys_on_nokey", "Of these, how many end a wait when they are deleted"},
};

// ---- Memory

uint64_t SystemMemory() {
  return static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
         static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
}

uint64_t LuaBytes(const InfoContext& info) { return info.services.scripting->lua_bytes(); }
uint64_t ScriptBytes(const InfoContext& info) { return info.services.scripting->cache().bytes(); }
uint64_t FunctionBytes(const InfoContext& info) {
  return info.services.scripting->libraries().bytes();
}
uint64_t AllScriptBytes(const InfoContext& info) { return ScriptBytes(info) + FunctionBytes(info); }
uint64_t SystemBytes(const InfoContext&) { return SystemMemory(); }
uint64_t ReceiptBytes(const InfoContext& info) { return info.core.ReceiptBytes(); }
template <auto kMember>
uint64_t MemoryBytes(const InfoContext& info) {
  return info.memory().*kMember;
}
template <auto kMember>
uint64_t SettingBytes(const InfoContext& info) {
  return info.config.*kMember;
}
uint64_t Allocated(const InfoContext& info) { return info.memory().allocator.allocated; }
uint64_t Active(const InfoContext& info) { return info.memory().allocator.active; }
uint64_t Resident(const InfoContext& info) { return info.memory().allocator.resident; }
uint64_t Used(const InfoContext& info) { return info.memory().used; }
uint64_t Rss(const InfoContext& info) { return info.memory().rss; }

template <uint64_t (*kGet)(const InfoContext&)>
InfoValue Bytes(const InfoContext& info) {
  return kGet(info);
}
template <uint64_t (*kGet)(const InfoContext&)>
InfoValue Human(const InfoContext& info) {
  return HumanBytes(kGet(info));
}
template <uint64_t (*kA)(const InfoContext&), uint64_t (*kB)(const InfoContext&)>
InfoValue RatioOf(const InfoContext& info) {
  return Decimal{Ratio(kA(info), kB(info))};
}
template <uint64_t (*kA)(const InfoContext&), uint64_t (*kB)(const InfoContext&)>
InfoValue Difference(const InfoContext& info) {
  return static_cast<int64_t>(kA(info)) - static_cast<int64_t>(kB(info));
}
InfoValue Percent(double part) { return fmt::format("{:.2f}%", 100 * part); }

template <uint64_t DatabaseReport::* kKeys>
InfoValue KeysOfAll(const InfoContext& info) {
  uint64_t keys = 0;
  for (const DatabaseReport& database : info.report.databases) keys += database.*kKeys;
  return keys;
}

constexpr InfoRow kMemory[] = {
    {"used_memory", Bytes<Used>, kGauge, "redis_memory_used_bytes",
     "Memory of keys and clients: what maxmemory is compared with"},
    {"used_memory_human", Human<Used>},
    {"used_memory_rss", Bytes<Rss>, kGauge, "redis_memory_used_rss_bytes",
     "Memory that the operating system has given to the process"},
    {"used_memory_rss_human", Human<Rss>},
    {"used_memory_peak", Memory<&MemoryReport::peak>, kGauge, "redis_memory_used_peak_bytes",
     "The most that redis_memory_used_bytes has been"},
    {"used_memory_peak_human", Human<MemoryBytes<&MemoryReport::peak>>},
    {"used_memory_peak_perc",
     [](const InfoContext& info) -> InfoValue {
       return Percent(Ratio(info.memory().used, info.memory().peak));
     }},
    {"used_memory_overhead",
     [](const InfoContext& info) -> InfoValue {
       return info.memory().used - info.memory().dataset;
     },
     kGauge, "redis_memory_used_overhead_bytes", "Of the used memory, what isn't keys or values"},
    {"used_memory_startup", Memory<&MemoryReport::startup>, kGauge,
     "redis_memory_used_startup_bytes", "Memory before anything was loaded"},
    {"used_memory_dataset", Memory<&MemoryReport::dataset>, kGauge,
     "redis_memory_used_dataset_bytes", "Memory of keys and values"},
    {"used_memory_dataset_perc",
     [](const InfoContext& info) -> InfoValue {
       const MemoryReport& memory = info.memory();
       const uint64_t net = memory.used > memory.startup ? memory.used - memory.startup : 1;
       return Percent(std::min(1.0, Ratio(memory.dataset, net)));
     }},
    {"allocator_allocated", Bytes<Allocated>, kGauge, "redis_allocator_allocated_bytes",
     "Memory that the allocator has given out"},
    {"allocator_active", Bytes<Active>, kGauge, "redis_allocator_active_bytes",
     "Memory in pages that hold some of that"},
    {"allocator_resident", Bytes<Resident>, kGauge, "redis_allocator_resident_bytes",
     "Memory in pages that the allocator keeps"},
    {"total_system_memory", Bytes<SystemBytes>, kGauge, "redis_total_system_memory_bytes",
     "Memory of the machine"},
    {"total_system_memory_human", Human<SystemBytes>},
    {"used_memory_lua", Bytes<LuaBytes>, kGauge, "redis_memory_used_lua_bytes",
     "Memory of scripts that run"},
    {"used_memory_vm_eval", Bytes<LuaBytes>},
    {"used_memory_lua_human", Human<LuaBytes>},
    {"used_memory_scripts_eval", Bytes<ScriptBytes>, kGauge, "redis_memory_used_scripts_eval_bytes",
     "Memory of scripts that EVALSHA can run"},
    {"number_of_cached_scripts",
     [](const InfoContext& info) -> InfoValue {
       return info.services.scripting->cache().scripts();
     },
     kGauge, "redis_number_of_cached_scripts", "How many there are"},
    {"number_of_functions",
     [](const InfoContext& info) -> InfoValue {
       return info.services.scripting->libraries().functions();
     },
     kGauge, "redis_number_of_functions", "Functions that FCALL can run"},
    {"number_of_libraries",
     [](const InfoContext& info) -> InfoValue {
       return info.services.scripting->libraries().count();
     },
     kGauge, "redis_number_of_libraries", "Their libraries"},
    {"used_memory_vm_functions", Zero},
    {"used_memory_vm_total", Bytes<LuaBytes>},
    {"used_memory_vm_total_human", Human<LuaBytes>},
    {"used_memory_functions", Bytes<FunctionBytes>, kGauge, "redis_memory_used_functions_bytes",
     "Memory of these libraries"},
    {"used_memory_scripts", Bytes<AllScriptBytes>},
    {"used_memory_scripts_human", Human<AllScriptBytes>},
    {"maxmemory", Setting<&Config::maxmemory_bytes>, kGauge, "redis_memory_max_bytes",
     "The option maxmemory; 0: no limit"},
    {"maxmemory_human", Human<SettingBytes<&Config::maxmemory_bytes>>},
    {"maxmemory_policy",
     [](const InfoContext& info) -> InfoValue {
       return engine::GetOption(info.config, *engine::FindOption("maxmemory-policy"));
     }},
    {"resident_memory", Setting<&Config::resident_memory_bytes>, kGauge,
     "holdfast_resident_memory_bytes", "The option resident-memory; 0: every value is in memory"},
    {"resident_memory_human", Human<SettingBytes<&Config::resident_memory_bytes>>},
    {"cold_keys", KeysOfAll<&DatabaseReport::cold_keys>, kGauge, "holdfast_cold_keys",
     "Keys whose values are on disk only, or the middles of whose lists are"},
    {"blessed_keys", KeysOfAll<&DatabaseReport::blessed_keys>, kGauge, "holdfast_blessed_keys",
     "Keys that are never evicted, since BLESS says so"},
    {"once_max_memory", Setting<&Config::once_max_memory_bytes>},
    {"once_max_memory_human", Human<SettingBytes<&Config::once_max_memory_bytes>>},
    {"once_memory", Bytes<ReceiptBytes>, kGauge, "holdfast_once_memory_bytes",
     "Memory of what ONCE remembers"},
    {"once_memory_human", Human<ReceiptBytes>},
    {"allocator_frag_ratio", RatioOf<Active, Allocated>},
    {"allocator_frag_bytes", Difference<Active, Allocated>},
    {"allocator_rss_ratio", RatioOf<Resident, Active>},
    {"allocator_rss_bytes", Difference<Resident, Active>},
    {"rss_overhead_ratio", RatioOf<Rss, Resident>},
    {"rss_overhead_bytes", Difference<Rss, Resident>},
    {"mem_fragmentation_ratio", RatioOf<Rss, Used>, kGauge, "redis_mem_fragmentation_ratio",
     "Memory of the process, by what is used of it"},
    {"mem_fragmentation_bytes", Difference<Rss, Used>},
    {"mem_not_counted_for_evict",
     [](const InfoContext& info) -> InfoValue {
       const CoreReport& report = info.report;
       return report.log_pending_bytes + report.log_entry_bytes + report.store_write_buffer_bytes +
              report.store_block_cache_bytes + report.expiry_heap_bytes;
     }},
    {"mem_evictable_keys", Report<&CoreReport::evictable_bytes>, kGauge,
     "holdfast_mem_evictable_keys_bytes",
     "Memory of the keys that the policies may evict, roughly"},
    {"mem_log_entries", Report<&CoreReport::log_entry_bytes>, kGauge,
     "holdfast_mem_log_entries_bytes", "Entries that wait for the stores or for other nodes"},
    {"mem_store_write_buffers", Report<&CoreReport::store_write_buffer_bytes>, kGauge,
     "holdfast_mem_store_write_buffers_bytes",
     "Changes that the stores haven't put into tables yet"},
    {"mem_store_block_cache", Report<&CoreReport::store_block_cache_bytes>, kGauge,
     "holdfast_mem_store_block_cache_bytes", "Blocks of tables that the stores keep"},
    {"mem_expiry_heaps", Report<&CoreReport::expiry_heap_bytes>, kGauge,
     "holdfast_mem_expiry_heaps_bytes", "The order of the keys that expire"},
    {"mem_replication_backlog", Zero},
    {"mem_total_replication_buffers", Zero},
    {"mem_clients_slaves", Report<&CoreReport::replica_memory_bytes>},
    {"mem_clients_normal", Report<&CoreReport::client_memory_bytes>, kGauge,
     "redis_mem_clients_normal", "Memory of clients' buffers, in bytes"},
    {"mem_cluster_links", Zero},
    {"mem_aof_buffer", Report<&CoreReport::log_pending_bytes>},
    {"mem_allocator", [](const InfoContext&) -> InfoValue { return std::string(AllocatorName()); }},
    {"active_defrag_running", Zero},
    {"lazyfree_pending_objects", Report<&CoreReport::keys_to_free>, kGauge,
     "redis_lazyfree_pending_objects", "Deleted values whose memory is still to be freed"},
    {"lazyfreed_objects", Report<&CoreReport::keys_freed>},
};

// ---- CPU

double Seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

template <int kWho, timeval rusage::* kMember>
InfoValue Usage(const InfoContext&) {
  rusage usage{};
  ::getrusage(kWho, &usage);
  return Decimal{Seconds(usage.*kMember), 6};
}

constexpr InfoRow kCpu[] = {
    {"used_cpu_sys", Usage<RUSAGE_SELF, &rusage::ru_stime>, kCounter, "redis_cpu_sys_seconds_total",
     "CPU time that the kernel took for the process"},
    {"used_cpu_user", Usage<RUSAGE_SELF, &rusage::ru_utime>, kCounter,
     "redis_cpu_user_seconds_total", "CPU time of the process itself"},
    {"used_cpu_sys_children", Usage<RUSAGE_CHILDREN, &rusage::ru_stime>},
    {"used_cpu_user_children", Usage<RUSAGE_CHILDREN, &rusage::ru_utime>},
    // The usage of the core that answers, since no main thread does all the work here.
    {"used_cpu_sys_main_thread", Usage<RUSAGE_THREAD, &rusage::ru_stime>},
    {"used_cpu_user_main_thread", Usage<RUSAGE_THREAD, &rusage::ru_utime>},
};

}  // namespace

const MemoryReport& InfoContext::memory() const {
  if (memory_.has_value()) return *memory_;
  MemoryReport memory;
  memory.used = engine.UsedMemory(core);
  memory.rss = ResidentBytes();
  memory.peak = std::max(memory.used, engine.counters().peak_memory.load());
  memory.startup = engine.startup_memory();
  memory.allocator = ReadAllocatorStats();
  for (const DatabaseReport& database : report.databases) memory.dataset += database.object_bytes;
  memory.dataset = std::min(memory.dataset, memory.used);
  return memory_.emplace(memory);
}

std::span<const InfoRow> ServerInfo() { return kServer; }
std::span<const InfoRow> ClientsInfo() { return kClients; }
std::span<const InfoRow> MemoryInfo() { return kMemory; }
std::span<const InfoRow> CpuInfo() { return kCpu; }

}  // namespace holdfast::commands
