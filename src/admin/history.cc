#include "admin/history.h"

#include <memory>
#include <utility>
#include <vector>

#include "admin/info/info_rows.h"
#include "admin/info/info_sections.h"
#include "admin/services.h"
#include "base/durations.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::commands {
namespace {

using engine::Core;

// The counters of one core, or of all, since the start.
struct LoadReading {
  int64_t at_ms = 0;
  uint64_t resets = 0;
  engine::RateMeter::Totals totals;
  engine::LatencyHistogram latency;
  Durations::Counts syncs;
};

LoadReading ReadLoad(Core& core) {
  const engine::CoreStats& stats = *core.stats();
  LoadReading reading;
  reading.resets = stats.resets;
  reading.totals = engine::TotalsOf(stats);
  for (const engine::CommandStats& command : stats.commands) reading.latency.Merge(command.latency);
  if (core.number() == 0) reading.syncs = core.engine().log().sync_times();
  return reading;
}

LoadReading Sum(std::vector<LoadReading> readings, int64_t now_ms) {
  LoadReading sum = std::move(readings[0]);
  sum.at_ms = now_ms;
  for (size_t i = 1; i < readings.size(); ++i) {
    sum.resets += readings[i].resets;
    sum.totals += readings[i].totals;
    sum.latency.Merge(readings[i].latency);
    sum.syncs.Merge(readings[i].syncs);
  }
  return sum;
}

void Compare(Core& first, const LoadReading& before, const LoadReading& now) {
  const auto passed_ms = static_cast<uint64_t>(now.at_ms - before.at_ms);
  // After CONFIG RESETSTAT the counters begin anew.
  if (passed_ms == 0 || now.resets != before.resets) return;
  using Totals = engine::RateMeter::Totals;
  const auto rate = [&](uint64_t Totals::* counter) {
    const uint64_t from = before.totals.*counter;
    const uint64_t to = now.totals.*counter;
    return to < from ? 0 : (to - from) * 1000 / passed_ms;
  };
  const engine::LatencyHistogram latency = now.latency.Since(before.latency);
  LoadSample sample;
  sample.time_s = first.clock().WallMs() / 1000;
  sample.commands = rate(&Totals::commands);
  sample.input_bytes = rate(&Totals::input_bytes);
  sample.output_bytes = rate(&Totals::output_bytes);
  sample.busy_percent = rate(&Totals::turn_ns) / 10'000'000;
  sample.hits = rate(&Totals::hits);
  sample.misses = rate(&Totals::misses);
  sample.evictions = rate(&Totals::evictions);
  sample.oom_replies = rate(&Totals::oom_replies);
  sample.p50_us = latency.Percentile(50) / 1000;
  sample.p99_us = latency.Percentile(99) / 1000;
  sample.sync_p99_us = static_cast<uint64_t>(now.syncs.Since(before.syncs).PercentileNs(99)) / 1000;
  sample.clients = static_cast<uint64_t>(first.engine().clients());
  sample.memory_bytes = first.engine().UsedMemory(first);
  ServicesOf(first).load_history.Add(sample);
}

void WatchLoadSince(Core* first, std::shared_ptr<const LoadReading> before) {
  first->RunAfter(LoadHistory::kIntervalS * 1000, [first, before = std::move(before)] {
    first->engine().Gather<LoadReading>(
        *first, ReadLoad, [first, before](std::vector<LoadReading> readings) {
          const auto now = std::make_shared<const LoadReading>(
              Sum(std::move(readings), first->clock().MonotonicMs()));
          if (before != nullptr) Compare(*first, *before, *now);
          WatchLoadSince(first, now);
        });
  });
}

InfoValue HistoryLines(const InfoContext& info) {
  Lines lines;
  size_t number = 0;
  for (const LoadSample& sample : info.services.load_history.All()) {
    Add(&lines.text,
        "sample{}:time={},commands={},input_bytes={},output_bytes={},busy_percent={},p50_us={},"
        "p99_us={},sync_p99_us={},clients={},memory={},hits={},misses={},evictions={},oom_replies={"
        "}",
        number++, sample.time_s, sample.commands, sample.input_bytes, sample.output_bytes,
        sample.busy_percent, sample.p50_us, sample.p99_us, sample.sync_p99_us, sample.clients,
        sample.memory_bytes, sample.hits, sample.misses, sample.evictions, sample.oom_replies);
  }
  return lines;
}

constexpr InfoRow kHistory[] = {{"", HistoryLines}};

}  // namespace

void WatchLoad(Core* first) { WatchLoadSince(first, nullptr); }

std::span<const InfoRow> HistoryInfo() { return kHistory; }

}  // namespace holdfast::commands
