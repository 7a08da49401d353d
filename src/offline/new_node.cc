#include "offline/new_node.h"

#include <algorithm>
#include <utility>

#include "engine/empty_node.h"
#include "engine/store/stored_groups.h"
#include "storage/fs/overlay_file_system.h"

namespace holdfast::offline {

size_t WriteBufferBytes(size_t stores) {
  constexpr size_t kOfAll = size_t{32} << 20;
  constexpr size_t kLeast = size_t{4} << 20;
  return std::max(kOfAll / stores, kLeast);
}

Status NewNode::CheckIsNew(storage::FileSystem* fs, const std::string& directory) {
  storage::OverlayFileSystem looked_at(fs);
  return Take(&looked_at, directory);
}

Status NewNode::Take(storage::FileSystem* fs, const std::string& directory) {
  const Result<bool> is_free = engine::ForgetEmptyNode(fs, directory);
  RETURN_IF_ERROR(is_free.status());
  if (is_free.value()) return Status::Ok();
  return Status::InvalidArgument("data directory " + directory +
                                 " is that of a node with data, or with a log that isn't archived "
                                 "yet: name a new one by --dir");
}

Result<std::unique_ptr<NewNode>> NewNode::Begin(storage::FileSystem* fs,
                                                const std::string& directory, uint32_t partitions) {
  return Begin(fs, directory, engine::Shape::Founded(std::max(partitions, 1u)));
}

Result<std::unique_ptr<NewNode>> NewNode::Begin(storage::FileSystem* fs,
                                                const std::string& directory,
                                                const engine::Shape& shape) {
  RETURN_IF_ERROR(Take(fs, directory));
  Result<storage::DataDirectory> opened = storage::OpenDataDirectory(fs, directory, shape.founded);
  RETURN_IF_ERROR(opened.status());
  std::unique_ptr<NewNode> node(new NewNode(std::move(opened).value(), shape));
  RETURN_IF_ERROR(node->directory_.BeginImport());
  if (shape.version != 0) RETURN_IF_ERROR(node->directory_.SetShape(shape.Encode()));
  storage::LevelStoreOptions options;
  options.write_buffer_bytes = WriteBufferBytes(node->map_.partitions().size());
  node->factory_ = storage::NewLevelStoreFactory(fs, options);
  Result<engine::StoredGroups> stored = engine::OpenStoredGroups(
      fs, node->directory_, node->map_,
      [&node](const engine::SlotMap::Row&) { return node->factory_.get(); });
  RETURN_IF_ERROR(stored.status());
  node->stores_ = std::move(stored.value().stores);
  return node;
}

Status NewNode::Finish() {
  stores_.clear();
  factory_.reset();
  return directory_.EndImport();
}

}  // namespace holdfast::offline
