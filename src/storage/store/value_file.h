// The bytes of value files, and of what a store's tables say about them (value_store.h).
//
// A file, <store>/<number>.values, has a segment for each write. It only grows, and never after a
// restart.
//
//     segment   u64 size of the bodies | u32 size of the index | u32 checksum | bodies | index
//     index     for each body: key (with its length), size (varint), checksum (varint)
//
// In the tables:
//
//     stub      in the place of a record's value: mark | ValuePlace | head
//     mark      format(6), and eight random bytes of this store. No client ever sees them, so no
//               other value begins so
//
// The record "\0values" has the mark. That key with a file's number (u64 BE) has a ValueFileRecord.
//
// A record's value is its head followed by its body. Structs are encoded by base/fields.h.
// Checksums are the low half of XXH3; that of a segment is of its index, seeded with the size of
// its bodies.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::storage {

inline constexpr std::string_view kValueFileSuffix = ".values";
inline constexpr std::string_view kValueRecords("\0values", 7);

struct ValuePlace {
  uint64_t file = 0;
  uint64_t offset = 0;
  uint64_t bytes = 0;
  uint32_t checksum = 0;       // of these
  bool is_compressed = false;  // by Snappy

  static auto Fields(auto& self) {
    return std::tie(self.file, self.offset, self.bytes, self.checksum, self.is_compressed);
  }
};

struct ValueStub {
  ValuePlace place;
  std::string_view head;
};

struct ValueFileRecord {
  uint64_t bytes = 0;  // of its durable segments
  // Keys and offsets of bodies, one for each stretch of the file. They tell how much of it is dead.
  std::vector<std::pair<std::string, uint64_t>> samples;

  static auto Fields(auto& self) { return std::tie(self.bytes, self.samples); }
};

std::string NewValueMark();
bool IsValueMark(std::string_view bytes);
std::string EncodeStub(std::string_view mark, const ValueStub& stub);
// Corruption: it is damaged. REQUIRES: `value` begins with a mark.
Result<ValueStub> DecodeStub(std::string_view value);

std::string ValueFileKey(uint64_t number);
std::string ValueFileName(uint64_t number);
// Nullopt: it is another file.
std::optional<uint64_t> NumberOfValueFile(std::string_view name);

// Appends the bytes at that place to `out`, as they are stored. Corruption: they are damaged.
Status ReadStoredBody(const RandomAccessFile& file, const ValuePlace& place, std::string* out);
// The same for the body that they stand for.
Status ReadBody(const RandomAccessFile& file, const ValuePlace& place, std::string* out);
// Visits the bodies in the first `bytes` of a file. Places lack `file` and `is_compressed`.
Status ForEachBody(const RandomAccessFile& file, uint64_t bytes,
                   absl::FunctionRef<Status(std::string_view key, const ValuePlace&)> visit);

// A segment that is being made. Its bodies stay where they are until it is written.
class ValueSegment {
 public:
  // It will begin at `offset` of that file.
  ValueSegment(uint64_t file, uint64_t offset, bool compresses);

  // Compresses the body if that is worth much. Otherwise only a few bodies are tried.
  ValuePlace Add(std::string_view key, std::string_view body);
  // For a body that was stored at `from`.
  ValuePlace AddStored(std::string_view key, std::string_view stored, ValuePlace from);
  // Writes and syncs it. Returns where it ends.
  Result<uint64_t> Write(WritableFile* file);

 private:
  const uint64_t file_;
  const uint64_t begin_;
  uint64_t end_;  // of the bodies
  uint64_t untried_bytes_;
  std::vector<std::string_view> bodies_;
  std::deque<std::string> compressed_;
  std::string index_;
};

}  // namespace holdfast::storage
