// The scripts that this node knows by their SHA-1, from SCRIPT LOAD and EVAL.
//
// It is a cache, not part of the replicated state: a client that gets NOSCRIPT loads the script
// again. Nodes fill each other's caches (script/sharing.h). It is bounded. Scripts that only EVAL
// has brought are forgotten first, beginning with the one that was used longest ago. Redis 7.0
// forgets none before SCRIPT FLUSH, so those of SCRIPT LOAD are forgotten only when they alone are
// more than fit.
//
// Each core keeps the scripts that it has compiled, as far as its memory allows (script/machine.h).
// When generation() has changed, it drops those whose `dropped` is set.
//
// Any thread.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "script/shebang.h"

namespace holdfast::script {

struct Script {
  Script(std::string_view the_sha, std::string_view the_body, const Shebang& the_shebang)
      : sha(the_sha), body(the_body), shebang(the_shebang) {}

  const std::string sha;  // 40 lower-case hexadecimal digits
  const std::string body;
  const Shebang shebang;
  std::atomic<int64_t> used_ms{0};  // monotonic; when it ran or was loaded last
  std::atomic<bool> loaded{false};  // by SCRIPT LOAD
  std::atomic<bool> dropped{false};
  std::atomic<uint64_t> stamp{0};  // see script/sharing.h; 0 at a node that is alone

  size_t MemoryBytes() const { return sizeof(Script) + sha.size() + body.size() + 64; }
};

class ScriptCache {
 public:
  // nullptr when there is none. `sha` in lower case.
  std::shared_ptr<Script> Find(std::string_view sha) const;
  // Adds a script, or finds the one that is there. Drops others until no more than `max_bytes` are
  // taken; this one stays in any case.
  std::shared_ptr<Script> Add(std::string_view sha, std::string_view body, const Shebang& shebang,
                              int64_t now_ms, uint64_t max_bytes);
  void Flush() { FlushUpTo(UINT64_MAX); }
  // Drops the scripts whose stamps are no higher.
  void FlushUpTo(uint64_t stamp);
  // Roughly in the order in which they would be dropped.
  std::vector<std::shared_ptr<Script>> All() const;

  // Changes whenever a script is dropped.
  uint64_t generation() const { return generation_.load(std::memory_order_acquire); }
  uint64_t bytes() const { return bytes_.load(std::memory_order_relaxed); }
  uint64_t scripts() const { return scripts_.load(std::memory_order_relaxed); }
  uint64_t evicted() const { return evicted_.load(std::memory_order_relaxed); }

 private:
  // A script, and the time of its last use as of when it was put at the end of its queue. If it was
  // used since, it goes to the end again when it gets to the front.
  struct Waiting {
    Script* script;
    int64_t used_ms;
  };

  // REQUIRES: mutex_ is held.
  void Shrink(uint64_t max_bytes, const Script* keep);
  // False when there is nothing in the queue but `keep`.
  bool DropOne(std::deque<Waiting>* queue, const Script* keep);
  void Count();

  mutable std::mutex mutex_;
  // Guarded by mutex_; the names are those in the scripts.
  absl::flat_hash_map<std::string_view, std::shared_ptr<Script>> by_sha_;
  std::deque<Waiting> evaluated_;  // guarded by mutex_, as what follows
  std::deque<Waiting> loaded_;     // by SCRIPT LOAD
  uint64_t held_bytes_ = 0;
  std::atomic<uint64_t> generation_{1};
  std::atomic<uint64_t> bytes_{0};
  std::atomic<uint64_t> scripts_{0};
  std::atomic<uint64_t> evicted_{0};
};

}  // namespace holdfast::script
