// Snapshot files of Redis and Valkey (dump.rdb), read piece by piece: from a file, or as they come
// from a socket.
//
//   "REDIS" or "VALKEY", a version in decimal: 9 bytes together
//   then parts, each with a number(byte) in front. Up to 240 it is the type of a key's value
//   (dump_types.h): key as an RDB string, value. The others:
//     243 what modules say of the next key; in a file  249 next key's frequency(byte)
//         of Valkey a move of slots that was under way:
//         its name, a number of ranges, their ends
//     244 a slot's number, keys, expiries              250 two strings about the file
//     245 a string: a library of functions             251 keys, expiries of the database
//     247 what a module keeps beside the keys          252 next key's end, ms(i64 LE)
//     248 next key's idle seconds                      253 next key's end, s(i32 LE)
//     255 the end, from version 5 on with a            254 number of the next keys' database
//         CRC64 of everything before(u64 LE, 0: none)
//   Numbers are RDB lengths (dump.h) unless said otherwise.
//
// Any thread, one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/status.h"
#include "data/store/record.h"

namespace holdfast::data {

// The first of two strings about a file of Holdfast's. The second is a DatabaseMap, of which only
// the definitions of indexes count. Redis skips them.
inline constexpr std::string_view kAboutIndexes = "holdfast-indexes";
// The same, in every file of Holdfast's and in no other server's. The second is its version.
inline constexpr std::string_view kAboutVersion = "holdfast-ver";
// The same, behind the keys. The second is NamesOfLosses (plain_value.h), if there are any.
inline constexpr std::string_view kAboutLosses = "holdfast-losses";
// How RdbReader::writer begins then.
inline constexpr std::string_view kOwnWriter = "Holdfast ";

class RdbReader {
 public:
  enum class Part {
    kMore,     // the bytes don't suffice: come again with `wanted` of them, or more
    kKey,      // database() and what follows it describe the key
    kLibrary,  // library()
    kIndexes,  // indexes(); none if they are in Redis's own form
    kOther,    // nothing that is data
    kEnd,
  };

  // Takes one part from the front of `bytes`, which is `*used` long; nothing with kMore. Fails when
  // the file is damaged, or nobody can know where its next part begins.
  Result<Part> Next(std::string_view bytes, size_t* used);

  // With kMore: how many bytes there must be at least.
  size_t wanted() const { return wanted_; }

  uint16_t version() const { return version_; }
  // Which server wrote the file, as far as it says; empty before it has.
  const std::string& writer() const { return writer_; }
  // What the Holdfast that wrote it couldn't put into it; known at the end.
  const std::string& losses() const { return losses_; }
  // Whether a node of a Redis Cluster wrote it, as far as it has said. Redis does since 7.4.
  bool is_of_cluster() const { return is_of_cluster_; }

  // The key: valid until the next call, as long as `bytes` are.
  uint32_t database() const { return database_; }
  const std::string& key() const { return key_; }
  uint8_t type() const { return type_; }
  std::string_view value() const { return value_; }       // without its type
  int64_t expire_at_ms() const { return expire_at_ms_; }  // 0: never
  std::string Payload() const;                            // the value as RESTORE takes it (dump.h)
  const std::string& library() const { return library_; }
  const DatabaseMap& indexes() const { return databases_; }
  // That the stream behind a replica's snapshot has selected.
  uint64_t stream_database() const { return stream_database_; }

 private:
  // Walks over bytes that may end too early.
  class Walk;

  Result<Part> Begin(std::string_view bytes, size_t* used);
  bool TakePart(uint8_t number, Walk* walk, Part* part);
  bool TakeKey(uint8_t type, Walk* walk);
  bool TakeAbout(Walk* walk, Part* part);
  bool TakeSum(Walk* walk);
  Part More(const Walk& walk);

  uint16_t version_ = 0;
  bool of_valkey_ = false;
  bool is_of_cluster_ = false;
  std::string writer_;
  std::string losses_;
  size_t wanted_ = 0;
  uint64_t sum_ = 0;  // of all that was taken
  bool wrong_sum_ = false;
  bool is_key_ = false;  // the last part was a key
  uint32_t database_ = 0;
  std::string key_;
  uint8_t type_ = 0;
  std::string_view value_;
  int64_t expire_at_ms_ = 0;
  std::string library_;
  DatabaseMap databases_;
  uint64_t stream_database_ = 0;
};

}  // namespace holdfast::data
