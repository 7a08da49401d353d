// How two nodes come to trust a connection between them. Neither shows the cluster secret, each
// proves to know it by an HMAC over both nonces:
//
//   dialer                                                    acceptor
//     RAFT.HELLO <hello>                            ──────▶
//                                                   ◀──────   $ <hello><mac of the acceptor>
//     checks the mac, the versions, who it is
//     TLS 1.3 with a shared key, from here on       ◀─────▶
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
// make recordings worthless. Any machine that can dial may guess a weak secret offline.
//
// The shared key is the same HMAC with the role 'K'. So a stream belongs to these two hellos, and
// needs no certificate. There is none if both hellos allow a plain link, or one is of 0.5.0.
//
// With Credentials::tls, all of the above is encrypted by certificates instead, and a peer can't
// send its hello without one of the cluster's CA. The secret is still needed, because the CA may
// have signed certificates for other uses, too.
//
// While a cluster gets a new secret, node by node, nodes know the previous one, too. The acceptor
// has to prove one of them first. So the dialer's nonce ends with a hint at the dialer's secret, an
// HMAC of the random bytes before it. A dialer that has another one gets the mac by the previous
// secret.
//
// The nonce begins with a number that names the process, the same in all of its handshakes. So two
// processes with one node's id are told apart from one that has dialed itself or started again: one
// of the two data directories is a copy, and its node isn't let in while the other one is linked.
// The byte after that number is 1 if the node allows a plain link. It stands there because 0.5.0
// refuses a hello with a new field.
//
// hello, all integers little-endian:
//   u32 magic "HFHL" | u16 protocol min, max | u32 data format | u8 1 with a secret, 0 without |
//   u64 cluster | u64 node | u64 expected node | u32 core | u32 cores | u32 partitions |
//   varint length, cluster address | varint length, client address | 32 bytes nonce
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <string_view>

#include "base/protocol.h"
#include "base/status.h"
#include "net/tls.h"
#include "raft/types.h"

namespace holdfast::transport {

// The commands that travel between nodes; each has one argument.
inline constexpr std::string_view kHelloCommand = "RAFT.HELLO";
inline constexpr std::string_view kAuthCommand = "RAFT.AUTH";
inline constexpr std::string_view kFrameCommand = "RAFT.FRAME";
// Begins the refusal of a node whose data directory was copied; others begin with ERR.
inline constexpr std::string_view kCopiedError = "COPIED ";

// The refusals of a node that has no secret, and of one that has.
inline constexpr std::string_view kOnlyPeerHasSecret =
    "no cluster secret is set here, and one on the peer";
inline constexpr std::string_view kPeerLacksSecret =
    "a cluster secret is set here, and none on the peer";

inline constexpr size_t kNonceBytes = 32;
inline constexpr size_t kMaxAddressBytes = 256;
inline constexpr uint32_t kMaxCores = 4096;
// Hello::core_index of a node's heartbeat thread, which is no core (node_heartbeat.h).
inline constexpr uint32_t kHeartbeatCore = kMaxCores - 1;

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
// Why a member whose cluster hadn't reached kProtocolMin doesn't link to the previous release.
Status UpgradeIsUnfinished(const Hello& own, const Hello& peer);
// Why a node isn't let in while another process with its id is linked, from `address`.
Status AlreadyLinked(raft::NodeId node, const std::string& address);
// The highest version that both speak. REQUIRES: CheckPeer(own, peer).ok()
uint16_t AgreedProtocol(const Hello& own, const Hello& peer);

// The members that still run 0.5.0 without a secret, while their cluster is upgraded. That release
// refuses a peer that has one, so links to them have none. A member counts only after the node at
// its address has said so to a dialer: its id alone lets no stranger in. Any thread.
class MembersWithoutSecret {
 public:
  bool Has(raft::NodeId member) const;
  void Note(raft::NodeId member, bool lacks_secret);
  // All members have a secret, for good.
  void End();

 private:
  mutable std::mutex mutex_;
  std::set<raft::NodeId> members_;
  bool has_ended_ = false;
};

// What either side of the handshake needs.
struct Credentials {
  Hello self;                   // without nonce
  uint64_t run = 0;             // a random number of this process; 0: it tells none
  std::string secret;           // empty: none, and then the peer must have none
  std::string previous_secret;  // accepted, too; empty: none
  bool allows_plain = false;    // the link isn't encrypted if the peer allows that, too
  MembersWithoutSecret* without_secret = nullptr;  // null: there are none
  // Decides about a peer that has proven to know the secret and passed CheckPeer, on either side:
  // refuses removed nodes, and others that the engine doesn't want. The text reaches the other
  // side's log. Empty: any such peer is accepted. Called on the thread of the loop that shakes
  // hands, and mustn't touch links.
  std::function<Status(const Hello& peer)> authorize;
  // The certificates that encrypt connections; null: the secret does. Outlives all of them.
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
  // The acceptor has sent an error instead of its answer. The next handshake may learn from that.
  void OnRefusal(std::string_view error) const;

  const Hello& self() const { return self_; }
  const Hello& peer() const { return peer_; }  // after OnAnswer
  // The key of what follows the answer; empty: it goes on as it is. After OnAnswer.
  const std::string& shared_key() const { return shared_key_; }

 private:
  const Credentials* const credentials_;
  Hello self_;
  Hello peer_;
  std::string self_bytes_;
  std::string shared_key_;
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
  // As the dialer's. After OnHello.
  const std::string& shared_key() const { return shared_key_; }

 private:
  const Credentials* const credentials_;
  std::string secret_;  // the one that both know
  Hello self_;
  Hello peer_;
  std::string self_bytes_;
  std::string peer_bytes_;
  std::string shared_key_;
};

}  // namespace holdfast::transport
