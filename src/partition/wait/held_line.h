// Requests that wait until the one on the partition's fiber is over (partition/fiber/long_runs.h),
// in their order.
//
// A request that needs other partitions as well comes for this one a moment after it was called,
// and could find the next long run here each time. So the partition is kept free for it then.
//
// Loop thread of the partition's core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "partition/wait/value_loads.h"

namespace holdfast::engine {

class HeldLine {
 public:
  bool empty() const { return held_.empty(); }
  // `origin`: whose later requests mustn't overtake this one (Origin::Name); may be empty.
  void Add(HeldRequest request, std::string origin);
  void AddOrigin(std::string origin);  // of the one that was added last
  bool HasOrigin(const std::string& name) const { return origins_.contains(name); }
  // Takes out those of the client; `slot` not null: only the one whose reply is wanted there.
  bool Cancel(uint64_t client, const uint64_t* slot);
  void Clear() { held_.clear(); }

  enum class Fiber : uint8_t {
    kFree,     // nothing is suspended
    kRefuses,  // what is suspended has others refused
    kTaken,    // others wait for what is suspended
  };
  // Runs the tasks of all. They ask anew whether they may run, and may line up again. `fiber` is
  // asked between them, since a task may start the next long run.
  void Serve(const Clock& clock, absl::FunctionRef<Fiber()> fiber);

  // A script of another partition waits until this one is free: it is kept for it then.
  void WantForScript() { script_wants_ = true; }
  // For whom the partition is kept free: until then, monotonic; 0: it isn't.
  int64_t kept_until_ns() const { return kept_until_ns_; }
  // Other requests of its client would overtake those that are held.
  bool IsKeptFor(const Origin& origin) const {
    return origin.is_multi_partition && expected_ == origin.Name();
  }
  void EndTurn() { kept_until_ns_ = 0; }
  // The request waits for a partition that is kept for another one, which may want this one next.
  void GiveWay(const Origin& origin);
  // The request has got all its partitions: its client's next one has not come late yet.
  void NoteCame(const Origin& origin);
  // A request over several partitions has got this one.
  void EndScriptTurn() { kept_until_ns_ = for_script_ns_ = 0; }

 private:
  void KeepFor(std::string origin, int64_t until_ns);

  std::vector<HeldRequest> held_;
  absl::flat_hash_set<std::string> origins_;  // of those that are held

  // Requests that were called, by core and client: when, and for how long the partition was kept
  // free for them then. One that is called again has come too late, and gets more time.
  struct Call {
    int64_t at_ns = 0;
    int64_t kept_ns = 0;
  };
  absl::flat_hash_map<std::pair<uint32_t, uint64_t>, Call> called_;
  bool script_wants_ = false;
  int64_t for_script_ns_ = 0;  // the same for scripts of other partitions
  std::string expected_;       // the origin of the one that it is kept for; empty: for that script
  int64_t kept_until_ns_ = 0;
};

}  // namespace holdfast::engine
