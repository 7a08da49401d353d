// Keeps clients on as few cores as their load needs: it measures the cores' threads, and has their
// sessions follow the policy (server/packing_policy.h).
//
// Loop thread of core 0, unless a function says otherwise.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "engine/core.h"
#include "net/event_loop.h"
#include "server/packing_policy.h"

namespace holdfast::server {

class SessionList;

class CorePacker {
 public:
  static constexpr int64_t kPeriodMs = 200;

  // `lists`: by core. They outlive this.
  CorePacker(engine::Core* first, std::vector<SessionList*> lists);

  uint32_t CoreForNewClient() const;

  // ---- Any core's thread, which is `asking`.
  SessionList* list(uint32_t core) const { return lists_[core]; }
  // For one of its clients that can't move afterwards, however its load grows.
  uint32_t CoreForTiedClient(const engine::Core& asking) const;

 private:
  struct Reading {
    int64_t at_ns = 0;  // monotonic
    int64_t ns = 0;

    // The share of the time since this reading, in percent.
    uint32_t PercentUntil(const Reading& later) const;
  };

  void EndPeriod();
  // 0 at the first of consecutive calls.
  uint32_t MeasureIdleProcessors(int64_t now_ns);

  engine::Core* const core_;
  const std::vector<SessionList*> lists_;
  std::vector<Reading> cpu_times_;    // by core
  std::optional<Reading> idle_time_;  // only while a core is full
  PackingPolicy policy_;
  net::Timer timer_;
};

}  // namespace holdfast::server
