// The protocol versions. They cover all that nodes exchange: frames, items and messages, and the
// entries and records in them. Each release has one, and shares a cluster only with the release
// before it. It reads what any release has stored.
//
// What only two nodes have to understand is sent in the version that both speak
// (PeerLink::protocol). What all members store is written in a newer form only when all can read it
// (docs/design.md#all-members-can-read-what-is-written). A feature of kProtocolMax gets a constant
// here for those checks. The next release deletes the constant and its checks.
#pragma once

#include <cstdint>
#include <string_view>

namespace holdfast {

inline constexpr uint16_t kProtocolMin = 7;
inline constexpr uint16_t kProtocolMax = 8;
// The release whose kProtocolMax is kProtocolMin.
inline constexpr std::string_view kPreviousRelease = "0.5.0";

// All of Valkey's libraries get its dialect. Leaders of 0.5.0 would read their parts of a search in
// another one.
inline constexpr uint16_t kProtocolWithValkeysDialect = 8;
// Nodes tell the meta group what their files say (cluster/meta/own_files.h). A leader of 0.5.0
// lacks the subcommands for that.
inline constexpr uint16_t kProtocolWithSharedAccess = 8;
// Each node has a cluster secret, and links are encrypted by it (transport/hello.h).
inline constexpr uint16_t kProtocolWithEncryptedLinks = 8;

// DUMP has a key's fence and a stream's requests (rdb/dump.h). RESTORE of 0.5.0 would refuse those.
inline constexpr uint16_t kProtocolWithWholeCopies = 8;
// What makes a cluster answer as one Redis would: the order of a connection's requests, reads of
// one moment, and messages without gaps.
inline constexpr uint16_t kProtocolWithOneOrder = 8;
// Nodes answer for the read rounds of several partitions at once (partition/reply/shared_rounds.h).
inline constexpr uint16_t kProtocolWithSharedRounds = 8;
// Stores have value files (storage/store/value_store.h), inline elements and runs
// (data/store/record.h), and logs have trims. So a node can't go back to 0.5.0.
inline constexpr uint16_t kProtocolWithFormat6 = 8;

}  // namespace holdfast
