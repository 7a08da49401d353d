// The function libraries that this node knows: those that the meta group has committed.
//
//   meta partition ──committed records──▶ Libraries (core 0) ──LibrarySet──▶ every core
//
// FUNCTION LOAD is acknowledged by a node when the record is committed and this node has it. A call
// that goes to another node names the revision that its client's node has, and waits there until
// that node has it, too (engine::Caller::functions_revision). So once a client of a node has loaded
// a library, no client of that node gets an older one run.
//
// A change takes the same time whatever else is loaded: sets share what they have in common
// (base/snapshot_map.h).
#pragma once

#include <absl/container/flat_hash_map.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "base/snapshot_map.h"
#include "cluster/meta/meta_table.h"
#include "script/library.h"

namespace holdfast::script {

// Immutable; any thread.
struct LibrarySet {
  using LibraryRef = std::shared_ptr<const Library>;
  struct Found {
    LibraryRef library;
    size_t function = 0;  // of library->functions
    bool operator==(const Found&) const = default;
  };

  SnapshotMap<LibraryRef>::View libraries;
  SnapshotMap<Found>::View functions;  // by name in lower case

  const Found* Find(std::string_view function) const;
  // Whether it is this very library, and not one that has taken its name.
  bool Has(const Library& library) const;
};

class Libraries final : public cluster::MetaTable {
 public:
  // `revision` is the revision of the meta partition up to which the present set goes; it is raised
  // once the set is there, and then `changed` is called. Both happen on the meta partition's core,
  // also before that runs.
  Libraries(std::atomic<uint64_t>* revision, std::function<void()> changed);

  // ---- For changes, on the meta partition's core.

  // This node, as the leader, has put the library; that isn't committed yet.
  void NotePut(const Library& library, uint64_t revision);
  // The names of the only libraries that may have a function of this name, uncommitted changes
  // included: at most two. Whether one of them does have it, its record in the keyspace tells.
  std::vector<std::string> MayHave(std::string_view function) const;

  // ---- Any thread.
  std::shared_ptr<const LibrarySet> Present() const;
  uint64_t revision() const { return revision_->load(std::memory_order_acquire); }
  // Changes whenever the set does.
  uint64_t generation() const { return generation_.load(std::memory_order_acquire); }
  uint64_t count() const { return count_.load(std::memory_order_relaxed); }
  uint64_t functions() const { return functions_.load(std::memory_order_relaxed); }
  uint64_t bytes() const { return bytes_.load(std::memory_order_relaxed); }

 private:
  // The last library that was put with a function, of those that aren't committed.
  struct Uncommitted {
    std::string library;
    uint64_t revision = 0;
  };

  // ---- cluster::MetaTable
  bool Covers(std::string_view key) const override { return key.starts_with(kLibraryPrefix); }
  void OnReset(const data::Keyspace& keyspace) override;
  void OnChange(const cluster::MetaChange& change) override;
  void OnRead(const Batch& batch) override;

  void Remove(const std::string& name);
  void Publish();

  // Only the meta partition's core.
  SnapshotMap<LibrarySet::LibraryRef> by_name_;
  SnapshotMap<LibrarySet::Found> by_function_;                 // by name in lower case
  absl::flat_hash_map<std::string, Uncommitted> uncommitted_;  // the same
  uint64_t known_bytes_ = 0;

  std::atomic<uint64_t>* const revision_;
  const std::function<void()> changed_;
  std::atomic<uint64_t> generation_{1};
  std::atomic<uint64_t> count_{0};
  std::atomic<uint64_t> functions_{0};
  std::atomic<uint64_t> bytes_{0};
  mutable std::mutex mutex_;
  std::shared_ptr<const LibrarySet> present_;  // guarded by mutex_; never null
};

}  // namespace holdfast::script
