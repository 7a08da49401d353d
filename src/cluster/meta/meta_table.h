// The reader of the meta group. Its records are the keys of its database 0, and a table is the part
// of them that one class keeps in memory: options, users, function libraries, the shape, the view.
//
//   committed entry ─────────────────▶ OnChange for each put or delete ──▶ OnRead
//   start or snapshot ──▶ OnReset ──▶ OnChange for each record ──────────▶ OnRead
//
// Core 0's loop thread only; tables are constructed and destroyed while the cores don't run.
#pragma once

#include <absl/functional/any_invocable.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "partition/commit_listener.h"
#include "raft/types.h"
#include "resp/reply_parser.h"

namespace holdfast::engine {
struct Command;
class Core;
class Engine;
class InternalClient;
class Partition;
}  // namespace holdfast::engine

namespace holdfast::cluster {

// A put or a delete of one record. The views are valid during the call that gets them.
struct MetaChange {
  std::string_view key;
  std::string_view value;
  uint64_t revision = 0;
  bool is_deleted = false;
  bool is_created = false;  // by this entry; never set for the records of a keyspace
};
using VisitMetaChange = absl::FunctionRef<Status(const MetaChange&)>;

// Both stop at the first error of `visit`, and return it.
Status ForEachMetaChange(std::string_view payload, VisitMetaChange visit);
Status ForEachMetaRecord(const data::Keyspace& keyspace, VisitMetaChange visit);
bool HasMetaRecord(const data::Keyspace& keyspace, std::string_view key);

class MetaTable : public engine::CommitListener {
 public:
  // Reads the present records of `meta`, and listens to its commits from then on.
  void Follow(engine::Partition& meta);
  // Reads a committed entry before this node's disk has it. OnCommitted then skips that entry.
  void ReadAhead(const raft::Entry& entry);

  // ---- engine::CommitListener
  void OnCommitted(const engine::Committed& entry) final;
  void OnReplaced(const data::Keyspace& keyspace) final;

 protected:
  // An entry, or a whole keyspace, after its last OnChange.
  struct Batch {
    uint64_t revision = 0;     // the highest in it, including records of other tables
    bool has_changes = false;  // for this table; always true of a keyspace
    bool is_keyspace = false;
  };

  virtual bool Covers(std::string_view key) const = 0;
  // The table has to forget its records: those of `keyspace` follow.
  virtual void OnReset(const data::Keyspace& keyspace) = 0;
  virtual void OnChange(const MetaChange& change) = 0;
  virtual void OnRead(const Batch& batch) = 0;

  // The index of the last entry that was read; 0 after a reset.
  uint64_t read_index() const { return read_index_; }
  // True during Follow, when no core runs yet.
  bool is_starting() const { return is_starting_; }

 private:
  void ReadEntry(uint64_t index, std::string_view payload);

  uint64_t read_index_ = 0;
  bool is_starting_ = false;
};

// A table that every core has a copy of, and that clients change through any node. The client's
// reply waits until the change has come back from the meta group.
class WritableMetaTable : public MetaTable {
 public:
  // `is_applied`: all cores of this node have the change. False for an error of the leader.
  using Changed = absl::AnyInvocable<void(const resp::Reply& reply, bool is_applied)>;

  ~WritableMetaTable() override;
  // Notes that all cores have the changes up to `revision`.
  void NoteApplied(uint64_t revision);
  // Calls `done` when HasArrived(revision), after `wait_ms` at the latest.
  void Await(uint64_t revision, absl::AnyInvocable<void()> done);
  // Ends all waits, since the core is about to end.
  void Stop();

 protected:
  // `subcommand`: the one of CLUSTER that changes the records at the leader.
  WritableMetaTable(engine::Engine* engine, std::string subcommand, int64_t wait_ms);

  // Runs the subcommand with these arguments at the meta group's leader.
  void CallLeader(std::vector<std::string> args, absl::AnyInvocable<void(const resp::Reply&)> done);
  // The same, followed by Await of the revision that the reply is or begins with.
  // REQUIRES: !is_full().
  void ChangeAndWait(std::vector<std::string> args, Changed done);
  bool is_full() const;
  // Runs `apply` on every core, and then NoteApplied.
  void Distribute(uint64_t revision, const std::function<void(engine::Core&)>& apply);
  // Ends the waits that are over. To be called when HasArrived may have changed.
  void EndWaits();

  virtual bool HasArrived(uint64_t revision) const { return applied_ >= revision; }
  // Called by NoteApplied, before waits end.
  virtual void OnApplied(uint64_t revision) = 0;

  uint64_t applied() const { return applied_; }
  bool stopped() const { return stopped_; }

  engine::Engine* const engine_;
  engine::Core* const core_;

 private:
  struct Wait {
    uint64_t revision = 0;
    int64_t until_ms = 0;
    absl::AnyInvocable<void()> done;
  };

  const std::string subcommand_;
  const engine::Command* const command_;
  const int64_t wait_ms_;
  const std::unique_ptr<engine::InternalClient> self_;
  uint64_t applied_ = 0;  // the revision that all cores have
  std::vector<Wait> waits_;
  bool has_check_ = false;  // a timer will call EndWaits
  bool stopped_ = false;
};

}  // namespace holdfast::cluster
