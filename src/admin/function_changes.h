// The changes of function libraries that the meta leader has made in the last seconds.
//
// A client for Redis Cluster sends FUNCTION LOAD, DELETE and RESTORE to every master. The first
// request acts for all nodes, so the others would fail with "already exists" or "not found".
// Instead each node may claim a recent change once, and answer as if it had made it. The same
// request a second time at one node fails, as in Redis.
//
// On the meta partition's core. A new leader knows of no changes: claims then fail, and clients get
// the error.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "raft/types.h"

namespace holdfast::commands {

class FunctionChanges {
 public:
  struct Change {
    uint64_t request = 0;   // a hash of its arguments
    uint64_t revision = 0;  // of the meta partition
    std::string library;    // that it has loaded or deleted; empty: it may have changed any
    bool is_load = false;   // the reply is the library's name, and not OK
    int64_t made_ms = 0;    // monotonic
    std::vector<raft::NodeId> claimed_by = {};
  };

  // An earlier change that this one may have undone can't be claimed any more.
  void Note(Change change) {
    std::erase_if(changes_, [&change](const Change& old) {
      return change.library.empty() || old.library.empty() || old.library == change.library;
    });
    if (changes_.size() == kMaxChanges) changes_.pop_back();
    changes_.push_front(std::move(change));
  }

  // The latest change by this request. Null: there is none, or the node has claimed it before.
  const Change* Claim(uint64_t request, raft::NodeId node, int64_t now_ms) {
    const auto change = std::ranges::find(changes_, request, &Change::request);
    if (change == changes_.end() || now_ms - change->made_ms > kClaimMs) return nullptr;
    if (std::ranges::count(change->claimed_by, node) > 0) return nullptr;
    change->claimed_by.push_back(node);
    return &*change;
  }

 private:
  static constexpr size_t kMaxChanges = 1024;
  static constexpr int64_t kClaimMs = 10'000;

  std::deque<Change> changes_;  // the latest first
};

}  // namespace holdfast::commands
