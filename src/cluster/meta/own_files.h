// Brings what this node's files, variables and flags say into the records that all nodes share:
// users, requirepass and cluster-wide options. Clients change those too, so a start applies only
// what has been edited since the last reading (reading.h).
//
//   edited                       ──▶ replaces the record. An option without one stays the node's
//   there is no last reading     ──▶ only adds users and closes an open default user; see Take in
//                                    admin/cluster/cluster_users.cc
//   a cluster lacks the record   ──▶ users and requirepass: from any node that has them; the
//                                    options of eviction: from the meta group's leader
//
// Nothing is opened by leaving it out: without a line or a requirepass, the default user stays as
// it is. A single node whose users no client has changed has no records, and goes by its files.
//
// Core 0's loop thread only; constructed and destroyed while the cores don't run.
#pragma once

#include <absl/functional/any_invocable.h>

#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "cluster/meta/reading.h"
#include "cluster/meta/users.h"
#include "engine/task.h"

namespace holdfast::cluster {

class Cluster;

class OwnFiles {
 public:
  // `cluster`: null when the node is alone. Blocks on the disk.
  OwnFiles(engine::Engine* engine, const engine::Config& config, Users* users, Cluster* cluster);

  // Whether users or the password have been edited, so that the stored ones must not let anybody
  // in. Any thread.
  bool has_edited_users() const { return has_edited_users_; }

  // Applies the edits, and goes on supplying what the cluster lacks. While older nodes are members
  // it ends at once, and applies them later. REQUIRES: Users::CatchUp is done. To be called once.
  engine::Task<Status> Begin();

  // The server has read or written the files: what they say now is no edit.
  void NoteUsers(const UserMap& users, absl::AnyInvocable<void()> done);
  void NoteOptions(const engine::Config& config, absl::AnyInvocable<void()> done);

 private:
  void FindEditedUsers(const Reading& last);
  void FindEditedOptions(const Reading& last);
  bool MayTell() const;
  bool HasRecord(std::string_view key) const;
  // Names and rules in turn.
  std::vector<std::string> AllLines() const;

  engine::Task<Status> Apply();
  engine::Task<Status> SupplyLacking();
  engine::Task<> Keep();
  // `how`, `password` and `lines` as CLUSTER SETUSERS TAKE has them.
  engine::Task<Status> TellUsers(std::string how, std::string password,
                                 std::vector<std::string> lines);
  engine::Task<Status> TellOptions(std::vector<std::string> pairs);
  // Nullopt: the thread for files is busy.
  engine::Task<std::optional<Status>> TryToStore(const Reading& reading);
  // Stores the reading, if it has been applied, and then calls `done`, which may be null.
  engine::Task<> Store(absl::AnyInvocable<void()> done);

  engine::Engine* const engine_;
  engine::Core* const core_;
  Users* const users_;
  Cluster* const cluster_;
  const engine::Config own_;
  const std::string password_;  // the hash of requirepass; empty without one
  Reading reading_;
  std::optional<Reading> stored_;
  bool has_edited_users_ = false;
  bool is_applied_ = false;
  // What Apply has to tell.
  bool knows_edits_ = false;
  std::string new_password_;
  std::vector<std::string> new_lines_;  // a deleted user has no rules
  std::vector<const engine::Option*> new_options_;
};

}  // namespace holdfast::cluster
