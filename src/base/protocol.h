// The versions of everything that nodes give each other: frames, items and messages, but also the
// entries and records in them. This program reads all from kProtocolMin to kProtocolMax.
//
// What only two nodes need to understand is sent by what both speak (PeerLink::protocol). What is
// stored by all members is written in a newer form only when all can read it
// (docs/design.md#all-members-can-read-what-is-written).
#pragma once

#include <cstdint>

namespace holdfast {

inline constexpr uint16_t kProtocolMin = 3;
inline constexpr uint16_t kProtocolMax = 6;
// From this version on a peer takes requests that a leader which vanished may have served.
inline constexpr uint16_t kProtocolWithDoubt = 4;
// From this version on nonces name the process.
inline constexpr uint16_t kProtocolWithRun = 4;
// From this version on nodes show each other node heartbeats (transport/node_heartbeat.h).
inline constexpr uint16_t kProtocolWithNodeHeartbeat = 4;
// From this version on large items may come in pieces (transport/pieces.h).
inline constexpr uint16_t kProtocolWithPieces = 4;
// From this version on entries and stores, and so snapshots, may have what 13e851b can't read:
// large values in pieces, locks with several holders.
inline constexpr uint16_t kProtocolWithNewRecords = 4;
// From this version on the name of a request that may come again covers its user (request/once.h).
inline constexpr uint16_t kProtocolWithUserInOnce = 5;
// Receipts end by a time of their own (data/receipt_clock.h). Older leaders go by the wall clock.
inline constexpr uint16_t kProtocolWithReceiptsTime = 5;
// From this version on SCAN takes cursors below 2^53 (data::ClientCursor).
inline constexpr uint16_t kProtocolWithClientCursors = 5;
// From this version on streams may have requests and settings, and keys may be blessed, which
// 6e30b37 can't read.
inline constexpr uint16_t kProtocolWithBlessings = 5;
// From this version on keys name the slot of their session, and so do questions for its lease
// (data/session_keys.h), which 6e30b37 can't read.
inline constexpr uint16_t kProtocolWithSessionSlots = 5;
// From this version on members of sets may expire, which 6e30b37 can't read.
inline constexpr uint16_t kProtocolWithExpiringMembers = 5;
// From this version on masteruser and masterauth are the whole cluster's. 6e30b37 refuses to share
// them, and would write the password into its log.
inline constexpr uint16_t kProtocolWithSharedLogin = 5;
// From this version on nodes tell each other who listens to which channels.
inline constexpr uint16_t kProtocolWithListeners = 5;
// From this version on a Redis may take over from the cluster (data::SourceRecord).
inline constexpr uint16_t kProtocolWithGiveBack = 5;
// From this version on databases may be in memory only (data::DatabaseMap).
inline constexpr uint16_t kProtocolWithDatabasesInMemory = 5;
// From this version on there may be histories (data/history/history.h).
inline constexpr uint16_t kProtocolWithHistories = 5;
// The deletion of an option's record gives each node its own value back.
inline constexpr uint16_t kProtocolWithForgottenOptions = 5;
// From this version on there may be distributed transactions (request/txn_message.h).
inline constexpr uint16_t kProtocolWithDistributedTxns = 5;
// From this version on partitions may live on some of the nodes (cluster/placement/plans.h).
inline constexpr uint16_t kProtocolWithPlans = 5;
// From this version on partitions may be split and merged (request/shape.h).
inline constexpr uint16_t kProtocolWithShapes = 5;
// From this version on a request tells that it has waited for keys before.
inline constexpr uint16_t kProtocolWithWaited = 5;
// From this version on a request names its user also when that one may do everything, and a
// repetition with ONCE tells when the first attempt's receipt may end (request/peer_request.h).
inline constexpr uint16_t kProtocolWithRequestLimits = 6;
// From this version on leaders take CLUSTER EVICT and CLUSTER HASLEADER.
inline constexpr uint16_t kProtocolWithFollowerQuestions = 6;
// From this version on the etcd port tells a constant as its term.
inline constexpr uint16_t kProtocolWithSteadyTerm = 6;
// From this version on leaders take HISTORY ABANDON.
inline constexpr uint16_t kProtocolWithAbandon = 6;

}  // namespace holdfast
