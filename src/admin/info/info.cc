// INFO: gathers what all cores report, then writes the sections asked for.
#include <algorithm>
#include <iterator>
#include <ranges>
#include <span>
#include <string>
#include <vector>

#include "admin/client/library_habits.h"
#include "admin/deferred.h"
#include "admin/info/info_rows.h"
#include "admin/info/info_sections.h"
#include "admin/modules.h"
#include "admin/rows.h"
#include "base/check.h"
#include "base/numbers.h"

namespace holdfast::commands {
namespace {

struct Section {
  std::string_view name;
  std::string_view title;
  bool by_default;
  bool in_all;
  std::span<const InfoRow> (*rows)();
  bool in_everything = true;
};

// In the order of the answer. "everything" is all of them.
constexpr Section kSections[] = {
    {"server", "Server", true, true, ServerInfo},
    {"clients", "Clients", true, true, ClientsInfo},
    {"memory", "Memory", true, true, MemoryInfo},
    {"persistence", "Persistence", true, true, PersistenceInfo},
    {"stats", "Stats", true, true, StatsInfo},
    {"replication", "Replication", true, true, ReplicationInfo},
    {"cpu", "CPU", true, true, CpuInfo},
    {"modules", "Modules", true, false, ModulesInfo},
    {"commandstats", "Commandstats", false, true, CommandstatsInfo},
    {"errorstats", "Errorstats", true, true, ErrorstatsInfo},
    {"latencystats", "Latencystats", false, true, LatencystatsInfo},
    {"cluster", "Cluster", true, true, ClusterInfo},
    {"keyspace", "Keyspace", true, true, KeyspaceInfo},
    {"keysizes", "Keysizes", false, true, KeysizesInfo},
    {"holdfast", "Holdfast", true, true, HoldfastInfo},
    {"raft", "Raft", true, true, RaftInfo},
    {"history", "History", false, false, HistoryInfo, false},
};

void Write(std::string_view name, const InfoContext& info, std::string* out) {
  const auto* section = std::find_if(std::begin(kSections), std::end(kSections),
                                     [name](const Section& one) { return one.name == name; });
  CHECK_MSG(section != std::end(kSections), "a section of INFO has no rows");
  Add(out, "# {}", section->title);
  for (const InfoRow& row : section->rows()) {
    // Without a name: lines, or a figure that only /metrics has.
    if (row.field.empty() && row.type != MetricType::kNone) continue;
    const InfoValue value = row.get(info);
    if (const Lines* lines = std::get_if<Lines>(&value)) {
      out->append(lines->text);
    } else {
      Add(out, "{}:{}", row.field, Shown(value));
    }
  }
}

}  // namespace

std::vector<std::string_view> SectionsFor(const std::vector<std::string>& wanted) {
  const auto asked = [&wanted](std::string_view name) {
    return std::any_of(wanted.begin(), wanted.end(),
                       [name](const std::string& word) { return EqualsIgnoreCase(word, name); });
  };
  const bool everything = asked("everything");
  const bool all = everything || asked("all");
  const bool by_default = wanted.empty() || asked("default");
  std::vector<std::string_view> sections;
  for (const Section& row : kSections) {
    if ((everything && row.in_everything) || (all && row.in_all) ||
        (by_default && row.by_default) || asked(row.name)) {
      sections.push_back(row.name);
    }
  }
  return sections;
}

namespace {

// The cores have reported one after the other, so a key that was renamed meanwhile is counted twice
// or not at all. Only a node that leads all partitions can do better.
void CountKeysAtOneMoment(engine::Core& home, CoreReport* report) {
  engine::Engine& node = home.engine();
  const auto leads = [&node](uint32_t id) { return node.Leads(id); };
  if (!node.map().is_divided() || !std::ranges::all_of(node.map().partition_ids(), leads)) return;
  home.LockCores(std::views::iota(0u, node.cores()) | std::ranges::to<std::vector>());
  for (uint32_t db = 0; db < report->databases.size(); ++db) {
    DatabaseReport& sum = report->databases[db];
    sum.keys = sum.expires = sum.subexpiry = 0;
    for (const engine::SlotMap::Row& row : node.map().partitions()) {
      const engine::Partition* const partition = node.core(row.core).FindPartition(row.id);
      const data::Database* const database = partition->keyspace().Logical(db);
      if (database == nullptr) continue;
      sum.keys += database->table.size();
      sum.expires += database->expiries.size();
      sum.subexpiry += database->element_expiries.size();
    }
  }
}

void Info(engine::SessionContext& ctx) {
  const std::vector<std::string> wanted(ctx.args.begin() + 1, ctx.args.end());
  const std::vector<std::string_view> sections = SectionsFor(wanted);
  const bool with_commands = std::any_of(sections.begin(), sections.end(), [](std::string_view s) {
    return s == "commandstats" || s == "latencystats";
  });
  engine::Core* core = &ctx.core;
  const bool as_sentinel = TakesForSentinel(ctx.client);
  const uint32_t db = ctx.client.db;
  GatherReply<CoreReport>(
      ctx, [with_commands](engine::Core& each) { return ReadCore(each, with_commands); },
      [core, sections, as_sentinel, db](std::vector<CoreReport>& reports, resp::Writer& reply) {
        CoreReport report = MergeReports(reports);
        if (std::ranges::contains(sections, "keyspace")) CountKeysAtOneMoment(*core, &report);
        InfoContext info(*core, report);
        info.as_sentinel = as_sentinel;
        info.db = db;
        std::string text;
        for (const std::string_view section : sections) {
          if (!text.empty()) text += "\r\n";
          Write(section, info, &text);
        }
        reply.Verbatim("txt", text);
      });
}

constexpr Row kInfoCommandRows[] = {
    Row("info", Info, -1, kLoading | kStale, "1.0.0", "[section [section ...]]",
        "Reports this node's state and counters, by section", "O(N) for N partitions")
        .Acl(kAclDangerous)
        .Tips("nondeterministic_output request_policy:all_shards response_policy:special"),
};

}  // namespace

Rows InfoCommandRows() { return kInfoCommandRows; }

}  // namespace holdfast::commands
