// What a partition knows of the Redis that it follows (REPLICAOF). It is a record in kOwnDatabase,
// which is there as long as the partition follows one. What came from the Redis changes that of the
// first partition in the same transaction, so after any failure it is known how far they have come.
// Of the others only the state counts:
//
//     kNew ──snapshot begins──▶ kCopying ──its end──▶ kFollowing ──PSYNC FAILOVER──▶ kHandedOver
//      ▲                                                 │ ▲                          │      │
//      └──── up to 0.4.0: it isn't the same any more ────┘ └── the Redis went on ─────┘      ▼
//                                                        ▲                              no record
//                 FAILOVER ─▶ kGivingBack ──PSYNC FAILOVER┘
//
//   record: format(1) state(1) connected(1), then varints: port, link, offset, database, copied
//           bytes, bytes of the snapshot, milliseconds since 1970; then strings with a varint
//           length in front: host, history, fault, successor
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast::data {

struct SourceRecord {
  enum class State : uint8_t {
    kNew = 1,         // has to begin with a snapshot; what the databases hold is of no use for that
    kCopying = 2,     // the databases hold a part of the snapshot
    kFollowing = 3,   // they are what the Redis was at `offset`
    kHandedOver = 4,  // the same, and the Redis gives up its office when it knows that it can
    // A Redis that follows this server is to take over (redis/give_back.h). The databases are what
    // it has at `offset` of `history`; without that, it may lack something yet. 0.2.0 can't read
    // this one.
    kGivingBack = 5,
  };

  State state = State::kNew;
  bool connected = false;
  std::string host;
  uint16_t port = 0;
  // Numbers the connections to the Redis. Only what comes by the last one is taken.
  uint64_t link = 0;
  std::string history;  // Redis's replication id
  uint64_t offset = 0;  // bytes of its stream that are in the databases
  uint32_t db = 0;      // that the stream has selected there
  uint64_t copied_bytes = 0;
  uint64_t copy_bytes = 0;  // 0: not known
  int64_t heard_ms = 0;     // when the Redis was heard last
  std::string fault;        // why it isn't connected, or can't be followed
  // Addresses by which a Redis that has handed over may know this server, with blanks in between.
  std::string successor;

  std::string Encode() const;
  // False for anything that Encode doesn't write.
  [[nodiscard]] bool Decode(std::string_view bytes);
};

// The record's name in a partition that begins with this slot.
std::string SourceName(uint16_t first_slot);

}  // namespace holdfast::data
