// The partitions that decide whether the requests stand which a connection has run at this node.
// Its next request *covers* them: it runs as a local transaction that uses them, too. Then it is
// final only if the earlier ones are, and is undone with them
// (docs/design.md#requests-keep-their-order).
//
// A value without I/O.
#pragma once

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <cstdint>
#include <span>

namespace holdfast::engine {

struct ExecResult;
class PartitionHost;

class OpenPartitions {
 public:
  // In rising order.
  std::span<const uint32_t> ids() const { return ids_; }
  bool HasNoneBut(uint32_t id) const { return ids_.empty() || (ids_.size() == 1 && ids_[0] == id); }

  void Add(uint32_t id) {
    const auto behind = std::ranges::lower_bound(ids_, id);
    if (behind == ids_.end() || *behind != id) ids_.insert(behind, id);
  }
  // Notes a request that has just run, and has covered these. Of several partitions that would do,
  // it keeps one of `core`. REQUIRES: the core locks of the request's partitions.
  void NoteRun(const ExecResult& result, const PartitionHost& core);
  void Clear() { ids_.erase(ids_.begin(), ids_.end()); }

 private:
  absl::InlinedVector<uint32_t, 4> ids_;
};

}  // namespace holdfast::engine
