// How two nodes come to trust a connection between them. Neither shows the cluster secret, each
// proves to know it by an HMAC over both nonces:
//
//   dialer                                                    acceptor
//     RAFT.HELLO <hello>                            ──────▶
//                                                   ◀──────   $ <hello><mac of the acceptor>
//     checks the mac, the versions, who it is
//     RAFT.AUTH <mac of the dialer>                 ──────▶
//                                                             checks the mac, the versions, who it
//                                                             is, whether it may come
//                                                   ◀──────   +OK
//     RAFT.FRAME …                                  ◀─────▶   RAFT.FRAME …
//
// Instead of its next line the acceptor may send `-ERR reason` and close. After +OK both may send.
//
// mac(role) = HMAC-SHA256(secret, role ('D' or 'A'), length and bytes of the dialer's hello, of the
// acceptor's hello). The role keeps a node from answering with the other's own mac, and the nonces
// make recordings worthless. The handshake doesn't encrypt or protect what follows it, and any
// machine that can dial may guess a weak secret offline. TLS solves both: with Credentials::tls all
// of the above is encrypted, and a peer can't send its hello without a certificate of the cluster's
// CA. The secret is still needed, because the CA may have signed certificates for other uses, too.
//
// While a cluster gets a new secret, node by node, nodes know the previous one, too. The acceptor
// has to prove one of them first. So the dialer's nonce ends with a hint at the dialer's secret, an
// HMAC of the random bytes before it. Who has another one, or is of a release without hints, gets
// the mac by the previous secret.
//
// The nonce begins with a number that names the process, the same in all of its handshakes. So two
// processes with one node's id are told apart from one that has dialed itself or started again: one
// of the two data directories is a copy, and its node isn't let in while the other one is linked.
//
// hello, all integers little-endian:
//   u32 magic "HFHL" | u16 protocol min, max | u32 data format | u8 1 with a secret, 0 without |
//   u64 cluster | u64 node | u64 expected node | u32 core | u32 cores | u32 partitions |
//   varint length, cluster address | varint length, client address | 32 bytes nonce
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "net/tls.h"
#include "raft/types.h"

namespace holdfast::replica {

// The versions of everything that nodes give each other: frames, items and messages, but also the
// entries and records in them. This program reads all from kProtocolMin to kProtocolMax.
//
// What only two nodes need to understand is sent by what both speak (PeerLink::protocol). What is
// stored by all members is written in a newer form only when all can read it
// (docs/design.md#all-members-can-read-what-is-written).
inline constexpr uint16_t kProtocolMin = 3;
inline constexpr uint16_t kProtocolMax = 6;
// From this version on a peer takes requests that a leader which vanished may have served.
inline constexpr uint16_t kProtocolWithDoubt = 4;
// From this version on nonces name the process.
inline constexpr uint16_t kProtocolWithRun = 4;
// From this version on nodes show each other signs of life (pulse.h).
inline constexpr uint16_t kProtocolWithPulse = 4;
// From this version on large items may come in pieces (pieces.h).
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
// From this version on there may be histories (data/history.h).
inline constexpr uint16_t kProtocolWithHistories = 5;
// The deletion of an option's record gives each node its own value back.
inline constexpr uint16_t kProtocolWithForgottenOptions = 5;
// From this version on there may be far transactions (request/far_message.h).
inline constexpr uint16_t kProtocolWithFar = 5;
// From this version on partitions may live on some of the nodes (cluster/plans.h).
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

// The commands that travel between nodes; each has one argument.
inline constexpr std::string_view kHelloCommand = "RAFT.HELLO";
inline constexpr std::string_view kAuthCommand = "RAFT.AUTH";
inline constexpr std::string_view kFrameCommand = "RAFT.FRAME";
// Begins the refusal of a node whose data directory was copied; others begin with ERR.
inline constexpr std::string_view kCopiedError = "COPIED ";

inline constexpr size_t kNonceBytes = 32;
inline constexpr size_t kMaxAddressBytes = 256;
inline constexpr uint32_t kMaxCores = 4096;
// Hello::core_index of a node's pulse, which is no core (pulse.h).
inline constexpr uint32_t kPulseCore = kMaxCores - 1;

// What a node says about itself.
struct Hello {
  uint16_t protocol_min = kProtocolMin;
  uint16_t protocol_max = kProtocolMax;
  uint32_t data_format = 0;  // the same on all nodes; newer forms have newer protocol versions
  bool has_secret = false;   // filled in by the handshake
  uint64_t cluster_id = 0;   // 0: not yet part of one, wants to join
  raft::NodeId node_id = raft::kNoNode;
  raft::NodeId expected_node_id = raft::kNoNode;  // the node that the dialer wants; 0: any
  uint32_t core_index = 0;                        // the core that the link belongs to, and
  uint32_t cores = 1;                             // how many the node has
  uint32_t partitions = 0;
  std::string cluster_address;  // where peers reach it
  std::string client_address;   // where clients reach it
  std::string nonce;            // filled in by the handshake

  // Names the process; 0: unknown.
  uint64_t run() const;
  bool operator==(const Hello&) const = default;
};

std::string EncodeHello(const Hello& hello);
// Corruption for anything that EncodeHello doesn't write.
Status DecodeHello(std::string_view bytes, Hello* hello);

// What every pair of nodes needs, whatever the engine's rules are: a common protocol version, the
// same data format, not two different clusters, not one's own id, and the node that was expected.
// Unsupported with a reason that makes sense to an operator of either side.
Status CheckPeer(const Hello& own, const Hello& peer);
// Why a node that reads no versions from `protocol` on can't take part in a cluster that writes
// them.
Status TooOld(const Hello& peer, uint16_t protocol);
// Why a node isn't let in while another process with its id is linked, from `address`.
Status AlreadyLinked(raft::NodeId node, const std::string& address);
// The highest version that both speak. REQUIRES: CheckPeer(own, peer).ok()
uint16_t AgreedProtocol(const Hello& own, const Hello& peer);

// What either side of the handshake needs.
struct Credentials {
  Hello self;                   // without nonce
  uint64_t run = 0;             // a random number of this process; 0: it tells none
  std::string secret;           // empty: none, and then the peer must have none
  std::string previous_secret;  // accepted, too; empty: none
  // Decides about a peer that has proven to know the secret and passed CheckPeer, on either side:
  // refuses removed nodes, and others that the engine doesn't want. The text reaches the other
  // side's log. Empty: any such peer is accepted. Called on the thread of the loop that shakes
  // hands, and mustn't touch links.
  std::function<Status(const Hello& peer)> authorize;
  // What encrypts connections and knows the CA; null: they are plain. Outlives all of them.
  const net::TlsSlot* tls = nullptr;
};

// One side of one handshake: bytes in, bytes out. A failed step ends it; its status says why, in a
// text that may be shown to the peer. `credentials` must outlive it; each step uses their present
// values.
class DialerHandshake {
 public:
  explicit DialerHandshake(const Credentials* credentials) : credentials_(credentials) {}

  // The argument of RAFT.HELLO. `expected`: the node that should answer, kNoNode for any.
  std::string Start(raft::NodeId expected);
  // Takes the acceptor's answer and gives the argument of RAFT.AUTH.
  Result<std::string> OnAnswer(std::string_view answer);

  const Hello& self() const { return self_; }
  const Hello& peer() const { return peer_; }  // after OnAnswer

 private:
  const Credentials* const credentials_;
  Hello self_;
  Hello peer_;
  std::string self_bytes_;
};

class AcceptorHandshake {
 public:
  explicit AcceptorHandshake(const Credentials* credentials) : credentials_(credentials) {}

  // Takes the argument of RAFT.HELLO and gives the answer.
  Result<std::string> OnHello(std::string_view hello);
  // Takes the argument of RAFT.AUTH; OK: the peer is accepted. REQUIRES: OnHello succeeded.
  Status OnAuth(std::string_view mac);

  const Hello& self() const { return self_; }
  const Hello& peer() const { return peer_; }  // after OnHello; proven after OnAuth

 private:
  const Credentials* const credentials_;
  std::string secret_;  // the one that both know
  Hello self_;
  Hello peer_;
  std::string self_bytes_;
  std::string peer_bytes_;
};

}  // namespace holdfast::replica
