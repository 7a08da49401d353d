// What holds in the whole cluster for as long as any node's configuration names it: a command of
// disabled-commands, and a database of memory-databases. So neither a node that lacks the line, nor
// a rolling restart that adds or removes it, changes anything back and forth.
//
//   a node starts ──Declare──▶ a record for each thing that it names, or named before
//   that node, and later the meta group's leader ──Sweep──▶ a database that no node names any more
//   becomes durable; then the records go that name nothing, or are of nodes that are gone
//
// A database in memory without a record is there by FLUSHDB MEMORY, and stays. Users (users.h)
// reads the records of commands.
//
// The records are keys of the meta partition's database 0: "named/command/<name>/<node id>" and
// "named/database/<number>/<node id>". The value is "1", or "0" if the node has stopped naming it.
//
// Core 0's loop thread only; constructed and destroyed while the cores don't run.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cluster/meta/meta_table.h"
#include "config/config.h"
#include "engine/task.h"

namespace holdfast::cluster {

class Cluster;

inline constexpr std::string_view kNamedPrefix = "named/";
inline constexpr std::string_view kNamedCommandPrefix = "named/command/";
inline constexpr std::string_view kNamedDatabasePrefix = "named/database/";
inline constexpr std::string_view kIsNamed = "1";
inline constexpr std::string_view kWasNamed = "0";

// The command's name or the database's number in a record's key.
std::string_view NamedBy(std::string_view key);
// The bit of the database that a record is about; 0 for any other key.
uint32_t DatabaseNamedBy(std::string_view key);

class Named final : public WritableMetaTable {
 public:
  // `cluster`: null when the node is alone.
  Named(engine::Engine* engine, const engine::Config& config, const Cluster* cluster);

  // The bits of the databases that the option has put in memory.
  uint32_t DatabasesOfOption() const;

  // Declares and sweeps, and goes on doing so. While older nodes are members it ends at once, and
  // does that later. REQUIRES: Users::CatchUp is done. To be called once.
  engine::Task<Status> Begin();

 private:
  // ---- WritableMetaTable
  bool Covers(std::string_view key) const override { return key.starts_with(kNamedPrefix); }
  void OnReset(const data::Keyspace&) override { records_.clear(); }
  void OnChange(const MetaChange& change) override;
  void OnRead(const Batch& batch) override { NoteApplied(batch.revision); }
  void OnApplied(uint64_t) override {}

  engine::Task<> Keep();
  engine::Task<Status> Declare();
  engine::Task<Status> Sweep();
  // ChangeAndWait, for a task.
  engine::Task<std::pair<resp::Reply, bool>> Change(const std::vector<std::string>& pairs);
  // Keys and values in turn; an empty value deletes.
  engine::Task<Status> Write(std::vector<std::string> pairs);
  bool IsOfGoneNode(std::string_view key) const;

  const Cluster* const cluster_;
  const std::string own_suffix_;  // of this node's keys
  std::set<std::string> own_keys_;
  std::map<std::string, bool> records_;  // whether it is still named
};

// Runs FLUSHDB with these options in the database, until a leader has done or refused it.
engine::Task<Status> FlushDatabase(engine::Core& core, uint32_t db, std::string mode,
                                   std::string condition);

}  // namespace holdfast::cluster
