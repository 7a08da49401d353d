// The users of access control, which are the same on every node: records of the meta partition.
//
//   ACL SETUSER on any node ──▶ CLUSTER SETUSERS on the leader of the meta partition: the rules are
//   applied to the user as it is there, so that no change made elsewhere meanwhile is lost ──▶
//   record "user/<name>" ──committed──▶ Users (core 0 of each node) ──AclTable──▶ every core
//
// Passwords leave the node that was asked as hashes only. That node answers when every node that it
// can reach has the change on all of its cores, or after a second; see settings.h, whose way of
// telling how far a node has come is used here, too.
//
// Before anything was changed there are no records: a node has the users of its own file (`users`,
// or `aclfile`), and the default user. The first change makes those of the leader records, with the
// mark "users"; from then on only the records count, and edits of the files reach them by ACL LOAD
// or at a start (own_files.h). In a cluster, the first node with users or a password does that. The
// default user without a record has the password requirepass.
//
// No user may run the commands that any node has disabled (named.h).
//
// A node that starts may have missed changes, or not have read its log yet. So before it listens to
// clients, it asks the leader of the meta partition for the end of its log, and waits until it has
// applied that (CatchUp). When there is no leader for long, it goes by the users that it knew when
// it ended, holds what its clients ask of leaders (dispatch/old_users.h), and closes them if these
// users turn out to be old. A new node, which knows none, waits
// for as long as it takes.
//
// The records are keys of the meta partition's database 0; their values are
//   1 <the user's rules, as ACL LIST shows them>
// and that of the mark is "1". It is written again whenever a user is deleted. The mark
// "users-of-files" is there until a client changes a user.
//
// Core 0's loop thread only; constructed and destroyed while the cores don't run.
#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "access/acl_table.h"
#include "base/status.h"
#include "cluster/meta/meta_table.h"
#include "engine/engine.h"
#include "resp/reply_parser.h"

namespace holdfast::cluster {

class Settings;

inline constexpr std::string_view kUserPrefix = "user/";
inline constexpr std::string_view kDefaultUserKey = "user/default";
inline constexpr std::string_view kUsersMark = "users";
inline constexpr std::string_view kUsersOfFilesMark = "users-of-files";
inline constexpr std::string_view kUsersMarkValue = "1";
// Limits: the rules of one user as text, its name, and how many users there may be.
inline constexpr size_t kMaxUserBytes = size_t{1} << 20;
inline constexpr size_t kMaxUserNameBytes = 1024;
inline constexpr size_t kMaxUsers = 100'000;

using UserMap = std::map<std::string, engine::AclUserPtr, std::less<>>;

std::string UserKey(std::string_view name);
std::string EncodeUser(const engine::CommandTable& table, const engine::AclUser& user);
// `key` is UserKey of its name. Corruption for anything that EncodeUser doesn't write, Unsupported
// for another version.
Result<engine::AclUser> DecodeUser(const engine::CommandTable& table, std::string_view key,
                                   std::string_view record);

// Reads `users` and `aclfile` of a configuration. The error is one line. Blocks on the disk.
Status ReadOwnUsers(const engine::CommandTable& table, const engine::Config& config,
                    UserMap* users);

class Users final : public WritableMetaTable {
 public:
  using Done = absl::AnyInvocable<void(const resp::Reply& reply)>;

  // `own`: the users of this node's files. `settings`: of the cluster; null when the node is alone.
  Users(engine::Engine* engine, UserMap own, Settings* settings);
  ~Users() override;

  // The users of this node's files, which count while there are no records.
  const UserMap& own() const { return own_; }
  bool are_records() const { return marked_; }
  bool has_default_record() const { return records_.contains("default"); }
  // Logs what of this node's files is overridden by records.
  void WarnOfOwn() const;
  // Runs CLUSTER SETUSERS with these arguments on the meta partition; `done` gets the reply's
  // second part when the change is known, or an error.
  void Change(std::vector<std::string> args, Done done);
  // Calls `done` when all cores of this node know every change that any node had acknowledged
  // before. That takes a leader of the meta partition. `changed`: the users aren't those that
  // this node began with. To be called once.
  void CatchUp(std::function<void(bool changed)> done);
  // CatchUp knows how far this node has to come. Any thread.
  bool has_heard_leader() const { return has_heard_leader_; }
  // Whether the users that this node began with are those that it knew when it ended. They aren't
  // when it is new in its cluster, or when its log has changes of them that its store lacks.
  bool began_with_last() const { return began_with_last_; }
  // Runs `work` on a thread of its own, then `done` on core 0. False: other work runs there.
  [[nodiscard]] bool InBackground(absl::AnyInvocable<void()> work, absl::AnyInvocable<void()> done);

 private:
  // ---- WritableMetaTable
  bool Covers(std::string_view key) const override;
  void OnReset(const data::Keyspace& keyspace) override;
  void OnChange(const MetaChange& change) override;
  void OnRead(const Batch& batch) override;
  void OnApplied(uint64_t revision) override;

  void ReadAheadOfDisk();
  void AskLeader(std::function<void()> done);
  void AwaitIndex(uint64_t index, std::function<void()> done);
  // Whether the users of this node's files are those that count.
  bool OwnAreInForce() const;
  void WarnOfUsers() const;
  void WarnOfPassword() const;
  // The users as cores get them.
  void FillTable(engine::AclTable* table);

  Settings* const settings_;
  const UserMap own_;
  const bool began_with_last_;
  std::atomic<bool> has_heard_leader_ = false;
  bool marked_ = false;   // only the records count
  uint64_t changed_ = 0;  // AclTable::changed
  UserMap records_;
  std::set<std::string, std::less<>> named_commands_;  // the keys of the records that disable one
  // Each user with `disabled_` applied, so that it stays the same object. Empty without any.
  std::map<engine::AclUserPtr, engine::AclUserPtr> restricted_;
  engine::AclSelector::Commands disabled_;
  std::thread worker_;
};

}  // namespace holdfast::cluster
