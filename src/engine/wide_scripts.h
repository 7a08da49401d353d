// Scripts that have used keys of partitions which they didn't declare: they get all partitions from
// the beginning. Any thread.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string_view>

#include "base/hash.h"
#include "base/sha1.h"
#include "request/peer_request.h"

namespace holdfast::engine {

class WideScripts {
 public:
  // `name`: the argument that says which script it is: its text, its SHA-1, or a function's name.
  void Add(std::string_view name) {
    const std::lock_guard lock(mutex_);
    // With more, something makes a new text for each call. Those begin small again.
    if (names_.size() >= kMost) names_.clear();
    names_.insert(Hash64(name, 0));
    any_.store(true, std::memory_order_relaxed);
  }
  bool Has(std::string_view name) const {
    if (!any_.load(std::memory_order_relaxed)) return false;
    const std::lock_guard lock(mutex_);
    return names_.contains(Hash64(name, 0));
  }
  // Of the scripts of a request, as it is sent to other nodes.
  bool HasAnyOf(const PeerRequest& request) const {
    const auto is_wide = [this](const PeerCommand& one) {
      return RunsScript(*one.command) && Has(one.args.args()[1]);
    };
    return std::ranges::any_of(request.commands, is_wide);
  }
  void AddAllOf(const PeerRequest& request) {
    for (const PeerCommand& one : request.commands) {
      if (!RunsScript(*one.command)) continue;
      Add(one.args.args()[1]);
      // EVALSHA travels as EVAL.
      if (one.command->script != ScriptSource::kFunction) Add(Sha1Hex(one.args.args()[1]));
    }
  }

 private:
  static constexpr size_t kMost = 10'000;

  mutable std::mutex mutex_;
  absl::flat_hash_set<uint64_t> names_;  // guarded by mutex_
  std::atomic<bool> any_{false};
};

}  // namespace holdfast::engine
