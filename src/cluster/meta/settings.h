// Options that are the same on every node: what CONFIG SET has made of them in a cluster. They win
// over the node's own file, variables and flags.
//
//   CONFIG SET on any node ──▶ record "setting/<name>" of the meta partition ──committed──▶ on each
//   node core 0 changes its options and gives them to all cores, then tells the other nodes up to
//   which revision it has come (item kSettings)
//
// The node that was asked answers when every node that it can reach has the change, or after a
// second, so that the change is in force for the client's next request, whichever node leads its
// key. A node that can't be reached learns of it when it is back.
//
// The records are keys of the meta partition's database 0; their values are
//   1 <the option's value, as CONFIG GET shows it>
// and when one is deleted (CONFIG FORGET), each node goes by its own file, variables and flags
// again. That of the default user, whose password requirepass is, counts among them (users.h).
//
// The item is
//   u8 version (1) | u64 revision, little-endian
//
// Core 0's loop thread only; constructed and destroyed while the cores don't run.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "raft/types.h"
#include "transport/peer_link.h"

namespace holdfast::cluster {

class Cluster;

inline constexpr std::string_view kSettingPrefix = "setting/";
// The one option that has a record without CONFIG SET: the first planner writes it.
inline constexpr std::string_view kFactorOption = "replication-factor";
// In front of names, CLUSTER SETOPTION deletes their records.
inline constexpr std::string_view kForget = "FORGET";

std::string SettingKey(std::string_view option);
std::string EncodeSetting(std::string_view value);
// Corruption for anything that EncodeSetting doesn't write, Unsupported for another version.
Status DecodeSetting(std::string_view record, std::string_view* value);

class Settings final : public engine::CommitListener {
 public:
  // Gets the whole error reply, empty when the change is made.
  using Done = absl::AnyInvocable<void(const std::string& error)>;

  // REQUIRES: core 0's transport is there.
  Settings(engine::Engine* engine, const Cluster* cluster);

  // What the node's file, variables and flags say. Any thread.
  const engine::Config& own() const { return own_; }

  // Changes options of the whole cluster: names and values in turn, as the client gave them, or
  // kForget and names.
  void Change(const std::vector<std::string>& words, Done done);

  // For Users, which follows the meta partition as well: all cores have its changes up to this
  // revision.
  void Applied(uint64_t revision);
  // Takes a committed entry, unless it has done so before. Users reads ahead of this node's disk.
  void Learn(uint64_t index, std::string_view payload);
  // Calls `done` when every node that can be reached has come so far, or after a second.
  void Await(uint64_t revision, Done done);

  // An item of kind kSettings. Closes links that send nonsense.
  void OnItem(transport::PeerLink& link, std::string_view bytes);
  // Tells a node whose link has just come up how far this one is.
  void OnUp(transport::PeerLink& link);
  // Tells who has edited the configuration what of it doesn't count.
  void WarnOfOwn() const;
  // To be called regularly: answers clients that have waited long enough.
  void Tick() { Answer(); }
  // Answers all that wait, since the core is about to end.
  void Stop();

  // ---- engine::CommitListener, of the meta partition
  void OnCommitted(const engine::Committed& entry) override;
  void OnReplaced(const data::Keyspace& keyspace) override;

 private:
  struct Waiting {
    uint64_t revision = 0;
    int64_t until_ms = 0;
    Done done;
  };

  void Take(std::string_view key, std::string_view record, engine::Config* config) const;
  void WarnOfOwn(const engine::Option& option, const engine::Config& in_force) const;
  // The option has this node's own value again.
  void Forget(std::string_view name, engine::Config* config) const;
  // Gives the options to all cores.
  void Apply(const engine::Config& config, uint64_t revision);
  bool IsEverywhere(uint64_t revision) const;
  // Answers the callers whose change is on all nodes, or that have waited long enough.
  void Answer();

  engine::Engine* const engine_;
  const Cluster* const cluster_;
  engine::Core* const core_;
  const engine::Config own_;  // without what the cluster remembers
  std::unique_ptr<engine::InternalClient> self_;
  const engine::Command* const change_;  // CLUSTER SETOPTION
  bool running_ = false;
  bool stopped_ = false;
  uint64_t learned_ = 0;                     // index of the last entry that was taken
  uint64_t applied_ = 0;                     // the revision that this node has applied
  std::map<raft::NodeId, uint64_t> others_;  // and those that the others have reported
  std::vector<Waiting> waiting_;
};

}  // namespace holdfast::cluster
