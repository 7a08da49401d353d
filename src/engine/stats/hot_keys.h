// HOTKEYS: what the keys of one core's partitions cost, from START to STOP. Loop thread only;
// readers gather over the cores.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <bitset>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/hash.h"
#include "base/rng.h"
#include "request/command.h"

namespace holdfast::engine {

class HotKeys {
 public:
  struct Options {
    uint64_t session = 0;  // names what one START has begun
    bool cpu = false;
    bool net = false;
    size_t count = 10;                         // of keys that GET shows
    uint64_t sample = 1;                       // of so many commands one is looked at
    std::optional<std::bitset<kSlots>> slots;  // nothing: all
  };
  struct Cost {
    uint64_t ns = 0;
    uint64_t bytes = 0;  // of requests and replies
    void Add(const Cost& other, uint64_t times = 1);
  };
  using Key = std::pair<std::string, Cost>;
  struct Report {
    Options options;
    bool active = false;
    int64_t began_unix_ms = 0;
    int64_t duration_ms = 0;
    Cost all;       // of all commands
    Cost selected;  // of those on keys of the slots
    Cost sampled;   // of these, what was looked at
    // Of the process, since START.
    int64_t user_ms = 0;
    int64_t system_ms = 0;
    std::vector<Key> keys;  // those that may be shown
  };

  // Both times as they are now.
  HotKeys(Options options, int64_t monotonic_ms, int64_t unix_ms);

  const Options& options() const { return options_; }
  bool active() const { return !end_.has_value(); }
  // A command is done. REQUIRES: active.
  void Note(const Request& request, int64_t ns, size_t reply_bytes);
  void Stop(int64_t monotonic_ms);
  Report MakeReport(int64_t monotonic_ms) const;

 private:
  struct Moment {
    int64_t ms;  // monotonic
    int64_t user_ms;
    int64_t system_ms;
  };
  static Moment MomentAt(int64_t monotonic_ms);
  // Forgets half of the keys, those that cost least.
  void Forget();

  const Options options_;
  const Moment begin_;
  const int64_t began_unix_ms_;
  std::optional<Moment> end_;
  Rng rng_;
  Cost all_;
  Cost selected_;
  Cost sampled_;
  absl::flat_hash_map<std::string, Cost> keys_;
  size_t name_bytes_ = 0;
  std::vector<int> positions_;
};

}  // namespace holdfast::engine
