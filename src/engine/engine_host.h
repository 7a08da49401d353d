// What the engine needs of the layers above it (admin/services.h). Each function is called on the
// thread of its `core`.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::cluster {
struct CutPosition;
struct PositionQuery;
}  // namespace holdfast::cluster

namespace holdfast::engine {

class Client;
class Core;
struct Config;
struct StoredGroups;

enum class Colocation : uint8_t {
  kSoon,      // the leaders are moving; the request waits
  kNo,        // the request runs as a distributed transaction
  kTooLarge,  // neither is possible; see kTooMuchToBorrow
};

class EngineHost {
 public:
  virtual ~EngineHost() = default;
  // At the start, before any core runs: gives an option the value that CONFIG SET has given it in
  // the cluster, if there is one. `meta`: the meta group's place in `stored`.
  virtual void TakeSharedOption(std::string_view name, const StoredGroups& stored, size_t meta,
                                Config* config) = 0;
  // Called on each core when the map's partitions have changed.
  virtual void OnReshaped(Core& core) = 0;
  // Starts to move the leaders of these partitions to one node; call again until done. Unless
  // `required`, the option `rebalance` may forbid it.
  virtual Colocation ColocateLeaders(Core& core, const std::vector<uint32_t>& partitions,
                                     bool required) = 0;
  // See PartitionHost::RunOwnCommand.
  virtual void RunOwnCommand(Core& core, uint32_t db, std::vector<std::string> args) = 0;
  // Starts to get copies of these partitions for this node, or keeps them. Call every half second
  // while they are needed. False: there is no room; see kTooMuchToBorrow.
  virtual bool Borrow(Core& core, const std::vector<uint32_t>& partitions) = 0;
  // Called repeatedly while a snapshot from another node waits for the release of a held store
  // (Persister::HoldStore).
  virtual void OnStoresWanted(Core& core, uint32_t partition) = 0;
  // Takes an item kBackup from another node. Core 0.
  virtual void OnBackupItem(uint64_t from, std::string_view bytes) = 0;
  // The same for kCheck.
  virtual void OnCheckItem(uint64_t from, std::string_view bytes) = 0;
  // Has a node near the leaders carry out the query (cluster/cut_positions.h). False, and `done`
  // isn't called: this node is to ask the leaders itself. Core 0.
  virtual bool AskCutDeputy(const cluster::PositionQuery& query,
                            std::function<void(std::vector<cluster::CutPosition>)> done) = 0;
  // The client's line in CLIENT LIST, without the newline.
  virtual std::string Describe(const Client& client) = 0;
};

}  // namespace holdfast::engine
