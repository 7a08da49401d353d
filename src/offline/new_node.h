// The data directory of a node that has no data, filled with somebody else's data without a
// server. Blocks on the disk: tools only, one thread.
//
//   the mark `importing` (storage/identity.h) ─▶ records go into the stores ─▶ the mark goes
//
// A crash leaves a directory that no node starts with.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "request/slot_map.h"
#include "storage/fs/file_system.h"
#include "storage/identity.h"
#include "storage/store/store.h"

namespace holdfast::offline {

// The size of a write buffer for each of so many stores that a tool fills. A store has two.
size_t WriteBufferBytes(size_t stores);

class NewNode {
 public:
  // InvalidArgument when `directory` is that of a node with data (engine/empty_node.h).
  static Status CheckIsNew(storage::FileSystem* fs, const std::string& directory);
  // Makes `directory` that of a new node with so many partitions (0: one). InvalidArgument as
  // above; other files may be there.
  static Result<std::unique_ptr<NewNode>> Begin(storage::FileSystem* fs,
                                                const std::string& directory, uint32_t partitions);
  // The same with the partitions of a shape without changes.
  static Result<std::unique_ptr<NewNode>> Begin(storage::FileSystem* fs,
                                                const std::string& directory,
                                                const engine::Shape& shape);

  // By partition; that of the meta group comes last. What is written needs an applied entry, from 1
  // on, behind which the node's log begins.
  const std::vector<std::unique_ptr<storage::Store>>& stores() const { return stores_; }
  // A node may start when it returns OK. Nothing may follow. REQUIRES: all is durable.
  Status Finish();

  const engine::SlotMap& map() const { return map_; }
  // Which of stores() has the slot.
  size_t StoreOf(uint16_t slot) const { return map_.PositionOf(map_.OfSlot(slot).id); }

 private:
  static Status Take(storage::FileSystem* fs, const std::string& directory);
  NewNode(storage::DataDirectory directory, const engine::Shape& shape)
      : directory_(std::move(directory)), map_(engine::SlotMap::Of(shape)) {}

  storage::DataDirectory directory_;
  const engine::SlotMap map_;
  std::unique_ptr<storage::StoreFactory> factory_;
  std::vector<std::unique_ptr<storage::Store>> stores_;
};

}  // namespace holdfast::offline
