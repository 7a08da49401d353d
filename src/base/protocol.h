// The protocol versions. They cover all that nodes exchange: frames, items and messages, and the
// entries and records in them. This program reads all versions from kProtocolMin to kProtocolMax.
// Each other constant is the first version with a feature.
//
// What only two nodes have to understand is sent in the version that both speak
// (PeerLink::protocol). What all members store is written in a newer form only when all can read it
// (docs/design.md#all-members-can-read-what-is-written).
#pragma once

#include <cstdint>

namespace holdfast {

inline constexpr uint16_t kProtocolMin = 3;
// Release 0.4.0 has version 6. What is new since then belongs to this one.
inline constexpr uint16_t kProtocolMax = 7;
// A peer takes requests that a lost leader may have served.
inline constexpr uint16_t kProtocolWithDoubt = 4;
// Nonces name the process.
inline constexpr uint16_t kProtocolWithRun = 4;
// Nodes exchange node heartbeats (transport/node_heartbeat.h).
inline constexpr uint16_t kProtocolWithNodeHeartbeat = 4;
// Large items may come in pieces (transport/pieces.h).
inline constexpr uint16_t kProtocolWithPieces = 4;
// Entries, stores and snapshots may have what release 0.1.0 can't read: large values in pieces, and
// locks with several holders.
inline constexpr uint16_t kProtocolWithNewRecords = 4;
// The name of a request with ONCE covers its user (request/once.h).
inline constexpr uint16_t kProtocolWithUserInOnce = 5;
// Receipts expire by a clock of their own (data/receipt_clock.h). Older leaders use the wall clock.
inline constexpr uint16_t kProtocolWithReceiptsTime = 5;
// SCAN takes cursors below 2^53 (data::ClientCursor).
inline constexpr uint16_t kProtocolWithClientCursors = 5;
// Streams may have requests and settings, and keys may be blessed. Release 0.2.0 can't read that.
inline constexpr uint16_t kProtocolWithBlessings = 5;
// Keys, and questions about a session's lease, name the session's slot (data/session_keys.h).
// Release 0.2.0 can't read that.
inline constexpr uint16_t kProtocolWithSessionSlots = 5;
// Members of sets may expire. Release 0.2.0 can't read that.
inline constexpr uint16_t kProtocolWithExpiringMembers = 5;
// masteruser and masterauth are options of the whole cluster. Release 0.2.0 refuses to share them,
// and would write the password into its log.
inline constexpr uint16_t kProtocolWithSharedLogin = 5;
// Nodes tell each other their channels' subscribers.
inline constexpr uint16_t kProtocolWithListeners = 5;
// A Redis may take over from the cluster (data::SourceRecord).
inline constexpr uint16_t kProtocolWithGiveBack = 5;
// Databases may be in memory only (data::DatabaseMap).
inline constexpr uint16_t kProtocolWithDatabasesInMemory = 5;
// Histories (data/history/history.h).
inline constexpr uint16_t kProtocolWithHistories = 5;
// The deletion of an option's record gives each node its own value back.
inline constexpr uint16_t kProtocolWithForgottenOptions = 5;
// Distributed transactions (request/txn_message.h).
inline constexpr uint16_t kProtocolWithDistributedTxns = 5;
// Partitions may live on only some of the nodes (cluster/placement/plans.h).
inline constexpr uint16_t kProtocolWithPlans = 5;
// Partitions may be split and merged (request/shape.h).
inline constexpr uint16_t kProtocolWithShapes = 5;
// A request says whether it has waited for keys before.
inline constexpr uint16_t kProtocolWithWaited = 5;
// A request names its user even if that user may do everything, and a repetition with ONCE says
// when the first attempt's receipt may expire. A write that may be repeated names its leader's term
// (request/peer_request.h).
inline constexpr uint16_t kProtocolWithRequestLimits = 6;
// Leaders take CLUSTER EVICT and CLUSTER HASLEADER.
inline constexpr uint16_t kProtocolWithFollowerQuestions = 6;
// The etcd port reports a constant as its term.
inline constexpr uint16_t kProtocolWithSteadyTerm = 6;
// Leaders take HISTORY ABANDON.
inline constexpr uint16_t kProtocolWithAbandon = 6;
// Nodes tell each other which programs ask for slots, and the meta leader takes FUNCTION CLAIM.
inline constexpr uint16_t kProtocolWithSlotPrograms = 6;
// Nodes report their rates, and which gathered partitions they need (cluster/placement/plans.h).
inline constexpr uint16_t kProtocolWithUsage = 6;
// Requests share distributed transactions (TxnLatch::More), and travel as series
// (request/peer_request.h). Intents may have receipts.
inline constexpr uint16_t kProtocolWithSharedTxns = 6;
// A planned change of leader takes keys in memory along (partition/memory/handover.h).
inline constexpr uint16_t kProtocolWithHandover = 6;
// Values may be journals (data/objects/journal.h), and receipts may have a form for each protocol.
inline constexpr uint16_t kProtocolWithJournals = 6;
// Databases may have search indexes (data/index/definition.h).
inline constexpr uint16_t kProtocolWithIndexes = 6;
// Partitions keep traces of distributed transactions (data/txn_records.h).
inline constexpr uint16_t kProtocolWithTraces = 6;
// Nodes compare their copies (cluster/repair/copy_checks.h).
inline constexpr uint16_t kProtocolWithChecks = 6;
// Zones may be standbys, or never lead (cluster/standby/roles.h).
inline constexpr uint16_t kProtocolWithStandbys = 6;
// There may be more than 16 databases, and users may be limited to some.
inline constexpr uint16_t kProtocolWithMoreDatabases = 6;
// A node tells whether it has the view that a backup asked for (backup/remote_views.h).
inline constexpr uint16_t kProtocolWithConfirmedViews = 6;
// A node finds the positions of a cut for a distant one (cluster/cut_positions.h).
inline constexpr uint16_t kProtocolWithCutDeputy = 7;
// A recovery may be a rehearsal (cluster/meta/view.h).
inline constexpr uint16_t kProtocolWithRehearsals = 7;
// Nodes pass scripts on to each other (script/sharing.h).
inline constexpr uint16_t kProtocolWithSharedScripts = 7;
// EXEC may send PUBLISH to a partition (dispatch/exec.cc).
inline constexpr uint16_t kProtocolWithOrderedMessages = 7;
// Requests count their sender's losses, and nodes exchange notices (request/peer_request.h).
inline constexpr uint16_t kProtocolWithNotices = 7;
// Forwarded writes have names, and entries have notes with their replies (data/effect.h).
inline constexpr uint16_t kProtocolWithNotes = 7;
// Keys in memory go to the next leader in several parcels (partition/memory/parcel.h).
inline constexpr uint16_t kProtocolWithParcels = 7;
// The options cache-databases and cache-policy. Release 0.4.0 would evict by another rule.
inline constexpr uint16_t kProtocolWithCacheDatabases = 7;
// A request says whether its client is exempt from maxmemory-clients.
inline constexpr uint16_t kProtocolWithNoEvict = 7;
// A request names its client's kind of library, and there is the option default-dialect. Leaders of
// release 0.4.0 would answer their parts of a search in another form and dialect.
inline constexpr uint16_t kProtocolWithLibraries = 7;
// ZMPOP … LEASE and IFSCORE. An older leader couldn't acknowledge a job that a newer one has
// leased.
inline constexpr uint16_t kProtocolWithLeasedJobs = 7;
// Leaders take CLUSTER CANSPARE.
inline constexpr uint16_t kProtocolWithMayStop = 7;
// Node heartbeats tell which copies lack their indexes (transport/liveness.h).
inline constexpr uint16_t kProtocolWithIndexBuilds = 7;
// Definitions of indexes may have centres (data/index/definition.h).
inline constexpr uint16_t kProtocolWithCentres = 7;

}  // namespace holdfast
