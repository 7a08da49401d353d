// HOTKEYS: which keys take most time and bytes. Each core counts for its own partitions
// (engine/stats/hot_keys.h), and a node for those that it leads.
#include "engine/stats/hot_keys.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/deferred.h"
#include "admin/rows.h"
#include "base/numbers.h"
#include "base/rng.h"

namespace holdfast::commands {
namespace {

using engine::Core;
using engine::HotKeys;
using engine::SessionContext;

constexpr int64_t kMostShown = 64;

// METRICS count metric … at args[*i], which is the last of them afterwards. Metrics that nobody
// knows yet are left out.
std::string_view ParseMetrics(SessionContext& ctx, size_t* i, HotKeys::Options* options) {
  int64_t count;
  if (!ParseInt64(ctx.args[++*i], &count) || count <= 0) {
    return "ERR METRICS count must be a positive number";
  }
  if (static_cast<uint64_t>(count) > ctx.args.size() - *i - 1) {
    return "ERR METRICS count does not match number of metric types provided";
  }
  for (; count > 0; --count) {
    const std::string_view metric = ctx.args[++*i];
    const bool is_cpu = EqualsIgnoreCase(metric, "CPU");
    if (!is_cpu && !EqualsIgnoreCase(metric, "NET")) continue;
    if (std::exchange(is_cpu ? options->cpu : options->net, true)) {
      return is_cpu ? "ERR METRICS CPU defined more than once"
                    : "ERR METRICS NET defined more than once";
    }
  }
  return options->cpu || options->net ? "" : "ERR METRICS no valid metrics passed";
}

// SLOTS count slot …, in the same way.
std::string ParseSlots(SessionContext& ctx, size_t* i, HotKeys::Options* options) {
  if (options->slots.has_value()) return "ERR SLOTS parameter already specified";
  int64_t count;
  if (!ParseInt64(ctx.args[++*i], &count) || count <= 0 || count > int64_t{kSlots}) {
    return "ERR SLOTS count must be between 1 and " + std::to_string(kSlots);
  }
  if (static_cast<uint64_t>(count) > ctx.args.size() - *i - 1) {
    return "ERR not enough slot numbers provided";
  }
  options->slots.emplace();
  const engine::Engine& engine = ctx.core.engine();
  for (; count > 0; --count) {
    int64_t slot;
    if (!ParseInt64(ctx.args[++*i], &slot) || slot < 0 || slot >= int64_t{kSlots}) {
      return "ERR Invalid or out of range slot";
    }
    if (options->slots->test(static_cast<size_t>(slot))) return "ERR duplicate slot number";
    if (!engine.map().OfSlot(static_cast<uint16_t>(slot)).standing->leads()) {
      return "ERR slot " + std::to_string(slot) + " not handled by this node";
    }
    options->slots->set(static_cast<size_t>(slot));
  }
  return {};
}

// Empty, or the error.
std::string ParseOptions(SessionContext& ctx, HotKeys::Options* options, int64_t* duration_s) {
  int64_t number;
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    const std::string_view option = ctx.args[i];
    if (i + 1 == ctx.args.size()) return std::string(engine::kSyntaxError);
    if (EqualsIgnoreCase(option, "METRICS") && !options->cpu && !options->net) {
      const std::string_view error = ParseMetrics(ctx, &i, options);
      if (!error.empty()) return std::string(error);
    } else if (EqualsIgnoreCase(option, "COUNT")) {
      if (!ParseInt64(ctx.args[++i], &number) || number < 1 || number > kMostShown) {
        return "ERR COUNT must be between 1 and " + std::to_string(kMostShown);
      }
      options->count = static_cast<size_t>(number);
    } else if (EqualsIgnoreCase(option, "DURATION")) {
      constexpr int64_t kMostSeconds = 1'000'000'000;
      if (!ParseInt64(ctx.args[++i], duration_s) || *duration_s < 0 || *duration_s > kMostSeconds) {
        return "ERR DURATION must be between 0 and " + std::to_string(kMostSeconds);
      }
    } else if (EqualsIgnoreCase(option, "SAMPLE")) {
      if (!ParseInt64(ctx.args[++i], &number) || number < 1) {
        return "ERR SAMPLE ratio must be positive";
      }
      options->sample = static_cast<uint64_t>(number);
    } else if (EqualsIgnoreCase(option, "SLOTS")) {
      std::string error = ParseSlots(ctx, &i, options);
      if (!error.empty()) return error;
    } else {
      return std::string(engine::kSyntaxError);
    }
  }
  return options->cpu || options->net ? "" : "ERR METRICS parameter is required";
}

void StopOn(Core& core, uint64_t session) {
  HotKeys* const hot_keys = core.hot_keys().get();
  if (hot_keys == nullptr || hot_keys->options().session != session) return;
  hot_keys->Stop(core.clock().MonotonicMs());
}

// Ranges of slots, each with one end or two.
void WriteSlots(const std::bitset<kSlots>& slots, resp::Writer& reply) {
  const size_t mark = reply.Mark();
  size_t ranges = 0;
  for (size_t slot = 0; slot < kSlots; ++slot) {
    if (!slots.test(slot)) continue;
    const size_t first = slot;
    while (slot + 1 < kSlots && slots.test(slot + 1)) ++slot;
    reply.Array(first == slot ? 1 : 2);
    reply.Integer(static_cast<int64_t>(first));
    if (first != slot) reply.Integer(static_cast<int64_t>(slot));
    ++ranges;
  }
  reply.ArrayAt(mark, ranges);
}

void WriteNumber(resp::Writer& reply, std::string_view name, uint64_t number) {
  reply.Bulk(name);
  reply.Integer(static_cast<int64_t>(number));
}

void WriteKeys(resp::Writer& reply, std::string_view name, size_t count,
               const std::vector<HotKeys::Key>& keys, uint64_t HotKeys::Cost::*member,
               uint64_t unit) {
  std::vector<std::pair<uint64_t, const std::string*>> sorted;
  sorted.reserve(keys.size());
  for (const auto& [key, cost] : keys) sorted.emplace_back(cost.*member / unit, &key);
  std::erase_if(sorted, [](const auto& key) { return key.first == 0; });
  std::sort(sorted.begin(), sorted.end(), [](const auto& a, const auto& b) {
    return a.first != b.first ? a.first > b.first : *a.second < *b.second;
  });
  sorted.resize(std::min(count, sorted.size()));
  reply.Bulk(name);
  reply.Array(2 * sorted.size());
  for (const auto& [number, key] : sorted) WriteNumber(reply, *key, number);
}

void WriteReport(const HotKeys::Report& report, const std::bitset<kSlots>& slots,
                 resp::Writer& reply) {
  const HotKeys::Options& options = report.options;
  const bool by_slots = options.slots.has_value();
  const bool samples = by_slots && options.sample > 1;
  reply.Array(1);
  reply.Map(7 + (by_slots ? 2 : 0) + (samples ? 2 : 0) + (options.cpu ? 3 : 0) +
            (options.net ? 2 : 0));
  WriteNumber(reply, "tracking-active", report.active ? 1 : 0);
  WriteNumber(reply, "sample-ratio", options.sample);
  reply.Bulk("selected-slots");
  WriteSlots(slots, reply);
  if (samples) {
    WriteNumber(reply, "sampled-commands-selected-slots-us", report.sampled.ns / 1000);
  }
  if (by_slots) WriteNumber(reply, "all-commands-selected-slots-us", report.selected.ns / 1000);
  WriteNumber(reply, "all-commands-all-slots-us", report.all.ns / 1000);
  if (samples) {
    WriteNumber(reply, "net-bytes-sampled-commands-selected-slots", report.sampled.bytes);
  }
  if (by_slots) {
    WriteNumber(reply, "net-bytes-all-commands-selected-slots", report.selected.bytes);
  }
  WriteNumber(reply, "net-bytes-all-commands-all-slots", report.all.bytes);
  WriteNumber(reply, "collection-start-time-unix-ms", static_cast<uint64_t>(report.began_unix_ms));
  WriteNumber(reply, "collection-duration-ms", static_cast<uint64_t>(report.duration_ms));
  if (options.cpu) {
    WriteNumber(reply, "total-cpu-time-user-ms", static_cast<uint64_t>(report.user_ms));
    WriteNumber(reply, "total-cpu-time-sys-ms", static_cast<uint64_t>(report.system_ms));
  }
  if (options.net) {
    WriteNumber(reply, "total-net-bytes", report.sampled.bytes * options.sample);
  }
  if (options.cpu) {
    WriteKeys(reply, "by-cpu-time-us", options.count, report.keys, &HotKeys::Cost::ns, 1000);
  }
  if (options.net) {
    WriteKeys(reply, "by-net-bytes", options.count, report.keys, &HotKeys::Cost::bytes, 1);
  }
}

// Of all keys that this node serves.
std::bitset<kSlots> ServedSlots(const engine::Engine& engine) {
  std::bitset<kSlots> slots;
  for (size_t slot = 0; slot < kSlots; ++slot) {
    slots.set(slot, engine.map().OfSlot(static_cast<uint16_t>(slot)).standing->leads());
  }
  return slots;
}

bool IsActive(Core& core) { return core.hot_keys() != nullptr && core.hot_keys()->active(); }

void HotkeysStart(SessionContext& ctx) {
  HotKeys::Options options;
  int64_t duration_s = 0;
  const std::string error = ParseOptions(ctx, &options, &duration_s);
  if (!error.empty()) return ctx.Error(error);
  if (IsActive(ctx.core)) return ctx.Error("ERR hotkey tracking session already in progress");
  const uint64_t session = options.session = RandomSeed();
  if (duration_s > 0) {
    ctx.core.RunAfter(static_cast<uint64_t>(duration_s) * 1000, [core = &ctx.core, session] {
      OnAllCores(
          *core, [session](Core& each) { StopOn(each, session); }, [] {});
    });
  }
  OnAllCores(ctx, [options](Core& core) {
    core.hot_keys() =
        std::make_unique<HotKeys>(options, core.clock().MonotonicMs(), core.clock().WallMs());
  });
}

void HotkeysStop(SessionContext& ctx) {
  if (!IsActive(ctx.core)) return ctx.reply.Null();
  OnAllCores(ctx, [session = ctx.core.hot_keys()->options().session](Core& core) {
    StopOn(core, session);
  });
}

void HotkeysReset(SessionContext& ctx) {
  if (IsActive(ctx.core)) {
    return ctx.Error("ERR hotkey tracking session in progress, stop tracking first");
  }
  OnAllCores(ctx, [](Core& core) { core.hot_keys().reset(); });
}

void HotkeysGet(SessionContext& ctx) {
  using Part = std::optional<HotKeys::Report>;
  GatherReply<Part>(
      ctx,
      [](Core& core) {
        return core.hot_keys() == nullptr
                   ? Part()
                   : Part(core.hot_keys()->MakeReport(core.clock().MonotonicMs()));
      },
      [engine = &ctx.core.engine()](std::vector<Part>& parts, resp::Writer& reply) {
        if (!std::all_of(parts.begin(), parts.end(), [](const Part& p) { return p.has_value(); })) {
          return reply.NullArray();
        }
        HotKeys::Report all = std::move(*parts[0]);
        for (size_t i = 1; i < parts.size(); ++i) {
          all.all.Add(parts[i]->all);
          all.selected.Add(parts[i]->selected);
          all.sampled.Add(parts[i]->sampled);
          std::move(parts[i]->keys.begin(), parts[i]->keys.end(), std::back_inserter(all.keys));
        }
        WriteReport(all, all.options.slots.value_or(ServedSlots(*engine)), reply);
      });
}

constexpr std::string_view kHotkeysHelp[] = {
    "GET",
    "    List the keys that have taken the most, of those that this node leads.",
    "RESET",
    "    Forget what was measured.",
    "START METRICS <count> [CPU] [NET] [COUNT <k>] [DURATION <seconds>] [SAMPLE <ratio>]",
    "      [SLOTS <count> <slot> ...]",
    "    Start to measure the time and bytes that keys take.",
    "STOP",
    "    Stop measuring, and keep the results.",
};

constexpr Row kHotKeyRows[] = {
    Container("hotkeys", "8.6.0", "Finds the keys that take the most time and bytes", kHotkeysHelp),
    HelpRow("hotkeys|help", "8.6.0"),
    Row("hotkeys|start", HotkeysStart, -2, kAdmin | kNoscript, "8.6.0",
        "METRICS count [CPU] [NET] [COUNT k] [DURATION seconds] [SAMPLE ratio] [SLOTS count slot "
        "[slot ...]]",
        "Starts to measure the time and bytes that keys take", "O(1)"),
    Row("hotkeys|stop", HotkeysStop, 2, kAdmin | kNoscript, "8.6.0", "",
        "Stops measuring, and keeps the results", "O(1)"),
    Row("hotkeys|reset", HotkeysReset, 2, kAdmin | kNoscript, "8.6.0", "",
        "Forgets what was measured", "O(1)"),
    Row("hotkeys|get", HotkeysGet, 2, kAdmin | kNoscript, "8.6.0", "",
        "Lists the keys that have taken the most since HOTKEYS START", "O(N) for N keys listed"),
};

}  // namespace

Rows HotKeyRows() { return kHotKeyRows; }

}  // namespace holdfast::commands
