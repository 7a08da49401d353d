#include "engine/stats/rates.h"

#include <algorithm>

#include "partition/stats.h"

namespace holdfast::engine {
namespace {

using RateTotals = RateMeter::Totals;

constexpr uint64_t RateTotals::* kRateCounters[] = {
    &RateTotals::commands, &RateTotals::input_bytes, &RateTotals::output_bytes,
    &RateTotals::turns,    &RateTotals::turn_ns,     &RateTotals::hits,
    &RateTotals::misses,   &RateTotals::evictions,   &RateTotals::oom_replies};
// Twice the time between two looks of the console.
constexpr int64_t kRefusalIsRecentMs = 10'000;

}  // namespace

RateMeter::Totals& RateMeter::Totals::operator+=(const Totals& other) {
  for (const auto counter : kRateCounters) this->*counter += other.*counter;
  return *this;
}

void RateMeter::Sample(int64_t now_ms, const Totals& totals) {
  const int64_t passed_ms = now_ms - last_ms_;
  if (last_ms_ != 0 && passed_ms < kIntervalMs) return;
  const bool reset = std::ranges::any_of(
      kRateCounters, [&](const auto counter) { return totals.*counter < last_.*counter; });
  if (last_ms_ != 0 && !reset) {
    for (const auto counter : kRateCounters) {
      samples_[next_].*counter =
          (totals.*counter - last_.*counter) * 1000 / static_cast<uint64_t>(passed_ms);
    }
    next_ = (next_ + 1) % kSamples;
  }
  if (totals.oom_replies > last_.oom_replies) refused_until_ms_ = now_ms + kRefusalIsRecentMs;
  last_ms_ = now_ms;
  last_ = totals;
}

RateMeter::Totals RateMeter::PerSecond() const {
  Totals sum;
  for (const Totals& sample : samples_) sum += sample;
  for (const auto counter : kRateCounters) sum.*counter /= kSamples;
  return sum;
}

RateMeter::Totals TotalsOf(const CoreStats& stats) {
  return {.commands = stats.commands_processed,
          .input_bytes = stats.input_bytes,
          .output_bytes = stats.output_bytes,
          .turns = stats.turns,
          .turn_ns = stats.turn_ns,
          .hits = stats.keyspace_hits,
          .misses = stats.keyspace_misses,
          .evictions = stats.evicted_keys,
          .oom_replies = stats.OomReplies()};
}

}  // namespace holdfast::engine
