// DUMP payloads: one value in the form that RESTORE takes, here and in Redis.
//
//     type(1) | value | fields | RDB version(u16 LE) | CRC64 of everything before(u64 LE)
//
// `type` is one of dump_types.h, and these are written:
//     0 string           an RDB string
//     1 list             length, then each item as an RDB string
//     2 set              length, then each member
//     4 hash             length, then each field and its value
//     5 sorted set       length, then each member and its score, a double in 8 bytes LE
//     7 of a module      module_dump.h
//     19 stream          stream_dump.h
//     24 hash, 35 set    expiring_dump.h: when elements expire
//     240 and up         Holdfast's own, far from the numbers that Redis gives out, which answers
//                        "Bad data format" to them: the value of the meta record (record.h) as an
//                        RDB string
// Read are all that Redis since 2.2 and Valkey have written (dump_read.h). Most others are small
// collections, as RDB strings that hold them in one of the forms of listpack.h and redis_packs.h.
//
// A field is the byte 250 and two RDB strings, its name and its value. Redis ignores what follows a
// value. Most payloads have none; KeyDB has its own, and these are written:
//     holdfast-fence     the highest token that has written the key, in decimal
//     holdfast-requests  what a stream remembers for XADD … IDMP (stream_dump.h)
//
// An RDB string is a length and the bytes, or one of the special forms:
//     00xxxxxx                 length, 6 bits        11000000 i8       an integer in decimal
//     01xxxxxx x               length, 14 bits BE    11000001 i16 LE   "
//     10000000 u32 BE          length                11000010 i32 LE   "
//     10000001 u64 BE          length                11000011 length length LZF-compressed bytes
// LZF is read but not written. Any thread.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "data/objects/collection.h"
#include "data/objects/object.h"

namespace holdfast::data {

// The RDB version that payloads are written with: Redis 7.0's.
inline constexpr uint16_t kDumpVersion = 10;
// The longest value that DecodeDump makes, in bytes. As in Redis, a number of BITFIELD may begin in
// the last byte of 512 MB.
inline constexpr uint64_t kMaxDumpValue = (uint64_t{512} << 20) + 8;

inline constexpr std::string_view kFenceField = "holdfast-fence";
inline constexpr std::string_view kRequestsField = "holdfast-requests";
// KeyDB's pair for an element that expires.
inline constexpr std::string_view kElementField = "keydb-subexpire-key";
inline constexpr std::string_view kElementTimeField = "keydb-subexpire-when";

// The payload of an object's value: expiry and revision stay behind. `step` is called for each
// element or so, and may take its time. 0.5.0 can't read one with fields.
std::string EncodeDump(
    const Object& object, absl::FunctionRef<void()> step = [] {}, bool with_fields = true);

// The same without fields, version and checksum, as snapshot files have it behind the type's byte.
std::string EncodeDumpBody(const Object& object, absl::FunctionRef<void()> step = [] {});

struct DumpedValue {
  ObjectType type = ObjectType::kString;
  std::string value;        // as in the meta record; for a collection its head
  ElementChanges elements;  // for a collection
  uint64_t fence = 0;       // 0: none, as always for a collection
  // Set before it is read. Elements that take more are refused; `step` is called for each, and may
  // take its time.
  uint64_t most_bytes = UINT64_MAX;
  std::function<void()> step = [] {};
};

// Reads a payload. InvalidArgument with a text to be replied after "ERR ", which begins with one of
// Redis's two: "DUMP payload version or checksum are wrong" or "Bad data format". What was read
// until then is in `dumped`.
Status DecodeDump(std::string_view payload, DumpedValue* dumped);

// ---- Parts, for payloads that hold something else (FUNCTION DUMP).

// Appends an RDB string; takes one from the front of `in`, false when there is none.
void AppendDumpString(std::string* out, std::string_view value);
[[nodiscard]] bool TakeDumpString(std::string_view* in, std::string* value);
// Appends the version and the checksum of everything before.
void AppendDumpFooter(std::string* out, absl::FunctionRef<void()> step = [] {});
// Checks version and checksum, and gives what stands before them. Fails with the first of
// DecodeDump's errors.
Status CheckDumpFooter(std::string_view payload, std::string_view* body,
                       uint16_t* version = nullptr);

}  // namespace holdfast::data
