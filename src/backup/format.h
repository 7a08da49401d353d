// What a backup is: a directory with a file for each partition, and a manifest that says what has
// to be there.
//
//   manifest                 text, in lines; see EncodeManifest
//   partition-0000 …, meta   blocks, one behind the other
//   log/<node id>/           instead of these, in a backup that goes on from another one: segments
//                            of the log (storage/wal/wal.h)
//
//   block: u32 group | u32 number in its file, from 0 on | u64 length | records | u64 XXH3 of all
//          before
//
// The records are those of the partition's store at one moment, in the order of their keys, as
// snapshot/snapshot.h has them. `group` is the partition's place in the order of slots; the meta
// group comes behind those of the keyspace. On the way from a server the last block is that of the
// manifest, whose group is kManifestGroup, and the log comes as blocks of kLogGroup (log_files.h).
// All integers are little-endian.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "data/store/persist.h"
#include "data/store/record.h"
#include "request/shape.h"

namespace holdfast::backup {

// 2: it has a shape.
inline constexpr uint32_t kFormatVersion = 2;
inline constexpr uint32_t kManifestGroup = UINT32_MAX;
inline constexpr uint32_t kLogGroup = UINT32_MAX - 1;
inline constexpr std::string_view kManifestFile = "/manifest";

// What is there of a partition, or of the meta group.
struct Group {
  data::AppliedState applied;  // the last entry that it has
  uint64_t revision = 0;       // the largest of any change up to then
  data::DatabaseMap databases = data::DatabaseMap::Initial();
  uint64_t blocks = 0;
  uint64_t records = 0;
  uint64_t keys = 0;
  bool operator==(const Group&) const = default;
};

struct Manifest {
  std::string writer;     // the version of Holdfast
  int64_t moment_ms = 0;  // since 1970
  uint64_t node_id = 0;   // that it was taken from
  uint64_t cluster_id = 0;
  std::vector<uint64_t> nodes;  // the members then, by id
  // An earlier backup that this one goes on from: it has the log since then, and no records.
  struct Base {
    uint64_t id = 0;   // Manifest::id
    std::string path;  // where it was
    bool operator==(const Base&) const = default;
  };
  std::optional<Base> base;
  std::string shape;          // as engine::Shape encodes it, without changes
  std::vector<Group> groups;  // those of SlotMap::groups
  bool operator==(const Manifest&) const = default;

  uint32_t partitions() const { return static_cast<uint32_t>(groups.size() - 1); }
  engine::Shape Shape() const { return engine::Shape::Decode(shape, partitions()).value(); }
  // By the ids of the groups.
  std::map<uint32_t, Group> ById() const;
  // Of clients.
  uint64_t keys() const;
  // Tells it from any other.
  uint64_t id() const;
};

std::string EncodeManifest(const Manifest& manifest);
// Corruption: anything that EncodeManifest doesn't write. Unsupported: of a newer Holdfast.
Result<Manifest> DecodeManifest(std::string_view text);

// "partition-0003" or "meta".
std::string FileOf(uint32_t group, uint32_t partitions);

struct Block {
  uint32_t group = 0;
  uint32_t number = 0;
  std::string_view records;  // of the manifest's block: its text
};
// The bytes before the records, and behind them.
inline constexpr size_t kBlockHead = 16;
inline constexpr size_t kBlockTail = 8;
// A value of 512 MB that is no string lies in one record.
inline constexpr uint64_t kMaxRecordBytes = uint64_t{1} << 30;

// Makes a block of `bytes`, which have kBlockHead bytes in front of the records.
void SealBlock(uint32_t group, uint32_t number, std::string* bytes);
// How long the block is that begins with these kBlockHead bytes. Corruption: none can.
Result<uint64_t> BlockBytes(std::string_view head);
// The views point into `bytes`. Corruption: these aren't the bytes of one whole block.
Status OpenBlock(std::string_view bytes, Block* block);

// Whether this is the record of a key, and not of a part of one or of the store itself.
inline bool IsKey(std::string_view record_key) { return record_key.starts_with('m'); }
// Visits the records of a block until `visit` fails.
Status ForEachRecord(std::string_view records,
                     absl::FunctionRef<Status(std::string_view key, std::string_view value)> visit);
// Adds the number of keys among the records of a block to `keys`.
Status CountKeys(std::string_view records, uint64_t* keys);

}  // namespace holdfast::backup
