// What a simulated client sends: one command, or a transaction.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "../linear/history.h"
#include "commands.h"
#include "request/peer_request.h"

namespace holdfast::sim {

struct Request {
  uint32_t partition = 0;  // the lineage's range that has its keys, unless `is_multi_partition`
  uint32_t db = 0;
  std::vector<Command> commands;
  bool is_multi_partition = false;  // a transaction that may have keys of any partition
  bool may_be_widened = true;       // it may be run as if it had keys in all partitions
  std::string once;                 // not empty: the id of ONCE
  int64_t keep_ms = engine::kKeepOnceMs;
  bool awaits_replies = false;  // it is sent when the connection's earlier requests are answered
  uint64_t pause_us = 0;        // between this request and the connection's next one
  // A blocking request is ended in this way, if it still waits after `cancel_us`.
  std::optional<engine::PeerCancelMode> cancel;
  uint64_t cancel_us = 0;

  // ---- For the checkers.
  // What each command is; empty for commands on keys that nobody checks.
  std::vector<linear::Operation> operations;
  bool is_pair = false;                 // reads two counters that always change together
  std::vector<linear::ListStep> steps;  // of a request on lists

  bool is_transaction() const { return is_multi_partition || commands.size() > 1; }
};

}  // namespace holdfast::sim
