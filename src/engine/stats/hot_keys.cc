#include "engine/stats/hot_keys.h"

#include <sys/resource.h>

#include <algorithm>

namespace holdfast::engine {
namespace {

// A hot key comes again before it could be forgotten.
constexpr size_t kMostKeys = 20'000;
constexpr size_t kMostNameBytes = size_t{8} << 20;

int64_t Milliseconds(const timeval& time) { return time.tv_sec * 1000 + time.tv_usec / 1000; }

// What stands around an argument in a request, roughly.
constexpr size_t kFramingBytes = 6;

// Keeps the `count` first ones in the order of `before`.
template <typename Before>
void AppendFirst(std::vector<HotKeys::Key> all, size_t count, const Before& before,
                 std::vector<HotKeys::Key>* out) {
  count = std::min(count, all.size());
  std::partial_sort(all.begin(), all.begin() + static_cast<ptrdiff_t>(count), all.end(), before);
  out->insert(out->end(), std::make_move_iterator(all.begin()),
              std::make_move_iterator(all.begin() + static_cast<ptrdiff_t>(count)));
}

}  // namespace

void HotKeys::Cost::Add(const Cost& other, uint64_t times) {
  ns += other.ns * times;
  bytes += other.bytes * times;
}

HotKeys::Moment HotKeys::MomentAt(int64_t monotonic_ms) {
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  return {monotonic_ms, Milliseconds(usage.ru_utime), Milliseconds(usage.ru_stime)};
}

HotKeys::HotKeys(Options options, int64_t monotonic_ms, int64_t unix_ms)
    : options_(std::move(options)),
      begin_(MomentAt(monotonic_ms)),
      began_unix_ms_(unix_ms),
      rng_(RandomSeed()) {}

void HotKeys::Note(const Request& request, int64_t ns, size_t reply_bytes) {
  Cost cost{static_cast<uint64_t>(ns), reply_bytes};
  for (const std::string_view arg : request.args) cost.bytes += arg.size() + kFramingBytes;
  all_.Add(cost);
  positions_.clear();
  if (!FindKeys(*request.command, request.args, &positions_)) return;
  std::erase_if(positions_, [&](int position) {
    const std::string_view key = request.args[static_cast<size_t>(position)];
    return options_.slots.has_value() && !options_.slots->test(KeySlot(key));
  });
  if (positions_.empty()) return;
  selected_.Add(cost);
  if (options_.sample > 1 && rng_.Below(options_.sample) != 0) return;
  sampled_.Add(cost);
  const Cost each{cost.ns / positions_.size(), cost.bytes / positions_.size()};
  for (const int position : positions_) {
    const std::string_view key = request.args[static_cast<size_t>(position)];
    const auto [it, fresh] = keys_.try_emplace(std::string(key));
    it->second.Add(each, options_.sample);
    if (fresh) name_bytes_ += key.size();
  }
  if (keys_.size() > kMostKeys || name_bytes_ > kMostNameBytes) Forget();
}

void HotKeys::Forget() {
  // Parts of all that was spent, so that time and bytes count alike.
  const auto part = [this](const Cost& cost) {
    return static_cast<double>(cost.ns) / static_cast<double>(all_.ns + 1) +
           static_cast<double>(cost.bytes) / static_cast<double>(all_.bytes + 1);
  };
  std::vector<double> parts;
  parts.reserve(keys_.size());
  for (const auto& [key, cost] : keys_) parts.push_back(part(cost));
  const auto middle = parts.begin() + static_cast<ptrdiff_t>(parts.size() / 2);
  std::nth_element(parts.begin(), middle, parts.end());
  absl::erase_if(keys_, [&](const auto& key) { return part(key.second) <= *middle; });
  name_bytes_ = 0;
  for (const auto& [key, cost] : keys_) name_bytes_ += key.size();
}

void HotKeys::Stop(int64_t monotonic_ms) {
  if (active()) end_ = MomentAt(monotonic_ms);
}

HotKeys::Report HotKeys::MakeReport(int64_t monotonic_ms) const {
  const Moment end = end_.value_or(MomentAt(monotonic_ms));
  Report report{.options = options_,
                .active = active(),
                .began_unix_ms = began_unix_ms_,
                .duration_ms = end.ms - begin_.ms,
                .all = all_,
                .selected = selected_,
                .sampled = sampled_,
                .user_ms = end.user_ms - begin_.user_ms,
                .system_ms = end.system_ms - begin_.system_ms,
                .keys = {}};
  const std::vector<Key> all(keys_.begin(), keys_.end());
  const auto more_time = [](const Key& a, const Key& b) { return a.second.ns > b.second.ns; };
  const auto more_bytes = [](const Key& a, const Key& b) {
    return a.second.bytes > b.second.bytes;
  };
  AppendFirst(all, options_.count, more_time, &report.keys);
  AppendFirst(all, options_.count, more_bytes, &report.keys);
  std::sort(report.keys.begin(), report.keys.end(),
            [](const Key& a, const Key& b) { return a.first < b.first; });
  const auto last = std::unique(report.keys.begin(), report.keys.end(),
                                [](const Key& a, const Key& b) { return a.first == b.first; });
  report.keys.erase(last, report.keys.end());
  return report;
}

}  // namespace holdfast::engine
