// What INFO and /metrics say, as tables: one row has the name of a figure in either, what it means,
// and how it is got. The tables are in info_server.cc, info_stats.cc and info_data.cc.
//
// Names in /metrics are those that redis_exporter gives to Redis's figures (redis_…), so that its
// dashboards and alerts work, and etcd's with another beginning (holdfast_…).
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>

#include "admin/info/info_report.h"
#include "admin/services.h"
#include "base/memory.h"
#include "engine/engine.h"

namespace holdfast::commands {

struct MemoryReport {
  uint64_t used = 0;  // what maxmemory is compared with
  uint64_t rss = 0;
  uint64_t peak = 0;
  uint64_t startup = 0;
  uint64_t dataset = 0;
  AllocatorStats allocator;
};

// What the rows are made from. On the core that answers, whose report has all cores in it.
class InfoContext {
 public:
  InfoContext(engine::Core& the_core, const CoreReport& the_report)
      : core(the_core),
        engine(the_core.engine()),
        services(ServicesOf(the_core)),
        config(the_core.config()),
        report(the_report) {}

  engine::Core& core;
  engine::Engine& engine;
  const Services& services;
  const engine::Config& config;
  const CoreReport& report;
  bool as_sentinel = false;  // see TakesForSentinel
  uint32_t db = 0;           // that the client has selected
  // Read when the first row asks for it.
  const MemoryReport& memory() const;

 private:
  mutable std::optional<MemoryReport> memory_;
};

// A number with so many digits behind the point.
struct Decimal {
  double value = 0;
  int digits = 2;
};
// Lines of INFO that aren't one name and one value each.
struct Lines {
  std::string text;
};
using InfoValue = std::variant<int64_t, uint64_t, Decimal, std::string, Lines>;

enum class MetricType : uint8_t { kNone, kGauge, kCounter };

// `Of`: what the figure is one of: the node, or a partition.
template <typename Of>
struct FigureRow {
  std::string_view field;  // in INFO; empty: it has none, or several lines
  InfoValue (*get)(const Of&);
  MetricType type = MetricType::kNone;  // kNone: /metrics hasn't got it
  std::string_view metric = {};
  std::string_view meaning = {};
};
using InfoRow = FigureRow<InfoContext>;
using PartitionRow = FigureRow<PartitionReport>;

// ---- Where most rows get theirs from.
inline InfoValue Zero(const InfoContext&) { return uint64_t{0}; }
template <auto kMember>
InfoValue Stat(const InfoContext& info) {
  return info.report.stats.*kMember;
}
template <auto kMember>
InfoValue Report(const InfoContext& info) {
  return info.report.*kMember;
}
template <auto kMember>
InfoValue Setting(const InfoContext& info) {
  return info.config.*kMember;
}
template <auto kMember>
InfoValue Memory(const InfoContext& info) {
  return info.memory().*kMember;
}
template <auto kMember>
InfoValue Of(const PartitionReport& partition) {
  return partition.*kMember;
}
template <auto kMember>
InfoValue Load(const PartitionReport& partition) {
  return partition.load.*kMember;
}

// As INFO shows it.
std::string Shown(const InfoValue& value);
// "term=4,commit=17": the fields of one partition's line.
std::string Join(std::span<const PartitionRow> rows, const PartitionReport& partition);

// ---- The tables, by section.
std::span<const InfoRow> ServerInfo();
std::span<const InfoRow> ClientsInfo();
std::span<const InfoRow> MemoryInfo();
std::span<const InfoRow> CpuInfo();
std::span<const InfoRow> StatsInfo();
std::span<const InfoRow> CommandstatsInfo();
std::span<const InfoRow> ErrorstatsInfo();
std::span<const InfoRow> LatencystatsInfo();
std::span<const InfoRow> PersistenceInfo();
std::span<const InfoRow> ReplicationInfo();
std::span<const InfoRow> RaftInfo();
std::span<const InfoRow> ClusterInfo();
std::span<const InfoRow> KeyspaceInfo();
std::span<const InfoRow> KeysizesInfo();
std::span<const InfoRow> HoldfastInfo();
std::span<const InfoRow> HistoryInfo();
// Each partition's line of the sections raft and holdfast.
std::span<const PartitionRow> RaftPartitionInfo();
std::span<const PartitionRow> HoldfastPartitionInfo();

}  // namespace holdfast::commands
