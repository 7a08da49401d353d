// Options that are the same on every node: what CONFIG SET has made of them in a cluster. They win
// over the node's own file, variables and flags, until those are edited (own_files.h).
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
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cluster/meta/meta_table.h"
#include "engine/engine.h"
#include "raft/types.h"
#include "transport/peer_link.h"

namespace holdfast::cluster {

class Cluster;

inline constexpr std::string_view kSettingPrefix = "setting/";
// An option that has a record without CONFIG SET: the first planner writes it.
inline constexpr std::string_view kFactorOption = "replication-factor";
// To clear it, write an empty value: without a record, a founder's own value would count.
inline constexpr std::string_view kStandbyZonesOption = "standby-zones";
// In front of names, CLUSTER SETOPTION deletes their records.
inline constexpr std::string_view kForget = "FORGET";

std::string SettingKey(std::string_view option);
std::string EncodeSetting(std::string_view value);
// Corruption for anything that EncodeSetting doesn't write, Unsupported for another version.
Status DecodeSetting(std::string_view record, std::string_view* value);

class Settings final : public WritableMetaTable {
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

  // An item of kind kSettings. Closes links that send nonsense.
  void OnItem(transport::PeerLink& link, std::string_view bytes);
  // Tells a node whose link has just come up how far this one is.
  void OnUp(transport::PeerLink& link);
  // Tells who has edited the configuration what of it doesn't count.
  void WarnOfOwn() const;

 private:
  // ---- WritableMetaTable
  bool Covers(std::string_view key) const override;
  void OnReset(const data::Keyspace& keyspace) override;
  void OnChange(const MetaChange& change) override;
  void OnRead(const Batch& batch) override;
  // Whether every node that can be reached has applied the revision.
  bool HasArrived(uint64_t revision) const override;
  void OnApplied(uint64_t revision) override;

  void Take(std::string_view name, std::string_view record, engine::Config* config) const;
  void WarnOfOwn(const engine::Option& option, const engine::Config& in_force) const;
  // The option has this node's own value again.
  void Forget(std::string_view name, engine::Config* config) const;

  const Cluster* const cluster_;
  const engine::Config own_;                 // without what the cluster remembers
  std::optional<engine::Config> next_;       // from the first change of a batch until OnRead
  uint64_t changed_ = 0;                     // the revision of the batch's last change of a setting
  std::map<raft::NodeId, uint64_t> others_;  // the revisions that other nodes have applied
};

}  // namespace holdfast::cluster
