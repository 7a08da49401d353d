#include "transport/hello.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hmac.h"
#include "base/log.h"
#include "base/rng.h"

namespace holdfast::transport {
namespace {

constexpr uint32_t kHelloMagic = 0x4c484648;  // "HFHL"

enum class Role : char { kDialer = 'D', kAcceptor = 'A', kKey = 'K' };

std::string Mac(std::string_view secret, Role role, std::string_view dialer_hello,
                std::string_view acceptor_hello) {
  std::string proven(1, static_cast<char>(role));
  AppendLengthPrefixed(&proven, dialer_hello);
  AppendLengthPrefixed(&proven, acceptor_hello);
  return HmacSha256(secret, proven);
}

std::string WaysToUpgrade() {
  return fmt::format(
      "run {} on all nodes until cluster_version is {}, or stop all nodes and upgrade them "
      "together",
      kPreviousRelease, kProtocolMin);
}

Status MalformedHello() { return Status::Corruption("not the hello of a Holdfast node"); }

Status OneSecret(const Hello& own, const Hello& peer) {
  if (own.has_secret == peer.has_secret) return Status::Ok();
  return Status::InvalidArgument(
      std::string(own.has_secret ? kPeerLacksSecret : kOnlyPeerHasSecret));
}

Status WrongSecret() { return Status::InvalidArgument("the cluster secrets are not the same"); }

constexpr size_t kRunBytes = 8;
constexpr size_t kHintBytes = 8;

// Begins with the process's number and ends with a hint at the secret; see hello.h.
std::string MakeNonce(const Credentials& credentials) {
  std::string nonce;
  AppendFixed64(&nonce, credentials.run);
  nonce.push_back(credentials.allows_plain ? 1 : 0);
  nonce += RandomBytes(kNonceBytes - nonce.size() - kHintBytes);
  const std::string& secret = credentials.secret;
  return nonce + (secret.empty() ? RandomBytes(kHintBytes)
                                 : HmacSha256(secret, 'N' + nonce).substr(0, kHintBytes));
}

bool HintsAt(std::string_view nonce, const std::string& secret) {
  const std::string salt(nonce.substr(0, kNonceBytes - kHintBytes));
  const std::string hint = HmacSha256(secret, 'N' + salt).substr(0, kHintBytes);
  return EqualInConstantTime(nonce.substr(salt.size()), hint);
}

Status CheckProtocols(const Hello& own, const Hello& peer) {
  if (peer.protocol_max < own.protocol_min) {
    return Status::Unsupported(fmt::format(
        "node {:016x} runs a Holdfast before {}, which can't share a cluster with node {:016x}: {}",
        peer.node_id, kPreviousRelease, own.node_id, WaysToUpgrade()));
  }
  if (own.protocol_max < peer.protocol_min) {
    return Status::Unsupported(
        fmt::format("node {:016x} is more than one release behind node {:016x}: upgrade one "
                    "release at a time, or stop all nodes and upgrade them together",
                    own.node_id, peer.node_id));
  }
  return Status::Ok();
}

Status Authorize(const Credentials& credentials, const Hello& own, const Hello& peer) {
  RETURN_IF_ERROR(CheckPeer(own, peer));
  return credentials.authorize ? credentials.authorize(peer) : Status::Ok();
}

// The acceptor was in the dialer's cluster, and one of them has been recovered since. Only the
// acceptor knows whether it has removed the dialer, so it has to give the refusal.
bool AreParted(const Hello& dialer, const Hello& acceptor) {
  return dialer.expected_node_id == acceptor.node_id && dialer.cluster_id != 0 &&
         acceptor.cluster_id != 0 && dialer.cluster_id != acceptor.cluster_id &&
         CheckProtocols(dialer, acceptor).ok();
}

bool LacksSecret(const Credentials& credentials, raft::NodeId member) {
  return credentials.without_secret != nullptr && credentials.without_secret->Has(member);
}

bool IsOldMemberWithoutSecret(const Credentials& credentials, const Hello& peer) {
  return !peer.has_secret && peer.protocol_max < kProtocolWithEncryptedLinks &&
         peer.cluster_id == credentials.self.cluster_id && LacksSecret(credentials, peer.node_id);
}

Hello Introduce(const Credentials& credentials, bool omits_secret) {
  Hello self = credentials.self;
  CHECK(self.node_id != raft::kNoNode && self.core_index < self.cores && self.cores <= kMaxCores);
  self.has_secret = !credentials.secret.empty() && !omits_secret;
  self.nonce = MakeNonce(credentials);
  return self;
}

// Both ends come to the same result. The macs cover both hellos, so nobody between can change it.
bool NeedsSharedKey(const Credentials& credentials, const Hello& own, const Hello& peer) {
  if (credentials.tls != nullptr || !own.has_secret) return false;
  if (std::min(own.protocol_max, peer.protocol_max) < kProtocolWithEncryptedLinks) return false;
  return own.nonce[kRunBytes] != 1 || peer.nonce[kRunBytes] != 1;
}

}  // namespace

uint64_t Hello::run() const {
  uint64_t run = 0;
  ByteReader reader(nonce);
  return reader.ReadFixed64(&run) ? run : 0;
}

std::string EncodeHello(const Hello& hello) {
  CHECK(hello.nonce.size() == kNonceBytes);
  CHECK(hello.cluster_address.size() <= kMaxAddressBytes);
  CHECK(hello.client_address.size() <= kMaxAddressBytes);
  std::string out;
  AppendFixed32(&out, kHelloMagic);
  AppendFixed32(&out, uint32_t{hello.protocol_max} << 16 | hello.protocol_min);
  AppendFixed32(&out, hello.data_format);
  out.push_back(hello.has_secret ? 1 : 0);
  AppendFixed64(&out, hello.cluster_id);
  AppendFixed64(&out, hello.node_id);
  AppendFixed64(&out, hello.expected_node_id);
  AppendFixed32(&out, hello.core_index);
  AppendFixed32(&out, hello.cores);
  AppendFixed32(&out, hello.partitions);
  AppendLengthPrefixed(&out, hello.cluster_address);
  AppendLengthPrefixed(&out, hello.client_address);
  out += hello.nonce;
  return out;
}

Status DecodeHello(std::string_view bytes, Hello* hello) {
  ByteReader reader(bytes);
  uint32_t magic;
  uint32_t protocols;
  uint8_t secret;
  std::string_view cluster_address;
  std::string_view client_address;
  std::string_view nonce;
  const bool complete =
      reader.ReadFixed32(&magic) && magic == kHelloMagic && reader.ReadFixed32(&protocols) &&
      reader.ReadFixed32(&hello->data_format) && reader.ReadByte(&secret) && secret <= 1 &&
      reader.ReadFixed64(&hello->cluster_id) && reader.ReadFixed64(&hello->node_id) &&
      reader.ReadFixed64(&hello->expected_node_id) && reader.ReadFixed32(&hello->core_index) &&
      reader.ReadFixed32(&hello->cores) && reader.ReadFixed32(&hello->partitions) &&
      reader.ReadLengthPrefixed(&cluster_address) && reader.ReadLengthPrefixed(&client_address) &&
      reader.ReadBytes(kNonceBytes, &nonce) && reader.empty();
  if (!complete) return MalformedHello();
  hello->protocol_min = static_cast<uint16_t>(protocols);
  hello->protocol_max = static_cast<uint16_t>(protocols >> 16);
  if (hello->node_id == raft::kNoNode || hello->protocol_min > hello->protocol_max ||
      hello->core_index >= hello->cores || hello->cores > kMaxCores ||
      cluster_address.size() > kMaxAddressBytes || client_address.size() > kMaxAddressBytes) {
    return MalformedHello();
  }
  hello->has_secret = secret == 1;
  hello->cluster_address = cluster_address;
  hello->client_address = client_address;
  hello->nonce = nonce;
  return Status::Ok();
}

Status CheckPeer(const Hello& own, const Hello& peer) {
  const auto refuse = [](std::string why) { return Status::Unsupported(std::move(why)); };
  RETURN_IF_ERROR(CheckProtocols(own, peer));
  if (own.data_format != peer.data_format) {
    return refuse(fmt::format("node {:016x} has data format {}, node {:016x} has {}", own.node_id,
                              own.data_format, peer.node_id, peer.data_format));
  }
  if (own.node_id == peer.node_id) {
    if (own.run() != 0 && own.run() == peer.run()) {
      return refuse(fmt::format("this is node {:016x} itself", own.node_id));
    }
    if (own.run() != 0 && peer.run() != 0) return AlreadyLinked(own.node_id, peer.cluster_address);
    return refuse(fmt::format("both ends are node {:016x}: its own address, or a copy of its data",
                              own.node_id));
  }
  if (own.cluster_id != 0 && peer.cluster_id != 0 && own.cluster_id != peer.cluster_id) {
    return refuse(
        fmt::format("node {:016x} belongs to cluster {:016x}, node {:016x} to {:016x}; a node "
                    "enters another cluster only with an empty data directory",
                    own.node_id, own.cluster_id, peer.node_id, peer.cluster_id));
  }
  const auto unexpected = [](const Hello& dialer, const Hello& acceptor) {
    return dialer.expected_node_id != raft::kNoNode && dialer.expected_node_id != acceptor.node_id;
  };
  if (unexpected(own, peer) || unexpected(peer, own)) {
    const bool here = unexpected(own, peer);
    return refuse(fmt::format("node {:016x} answers where node {:016x} was expected",
                              here ? peer.node_id : own.node_id,
                              here ? own.expected_node_id : peer.expected_node_id));
  }
  return Status::Ok();
}

Status TooOld(const Hello& peer, uint16_t protocol) {
  return Status::Unsupported(
      fmt::format("the cluster has version {}, and node {:016x} runs an older Holdfast that reads "
                  "versions up to {}: install the one that the other nodes have",
                  protocol, peer.node_id, peer.protocol_max));
}

Status UpgradeIsUnfinished(const Hello& own, const Hello& peer) {
  return Status::Unsupported(fmt::format(
      "the cluster's upgrade to {0} wasn't finished when node {1:016x} got a later release, so "
      "that node can't link to node {2:016x}, which runs {0}: {3}",
      kPreviousRelease, own.node_id, peer.node_id, WaysToUpgrade()));
}

Status AlreadyLinked(raft::NodeId node, const std::string& address) {
  return Status::Duplicate(
      fmt::format("node {:016x} runs at {} already, so one of its two data directories is a copy",
                  node, address));
}

uint16_t AgreedProtocol(const Hello& own, const Hello& peer) {
  const uint16_t agreed = std::min(own.protocol_max, peer.protocol_max);
  CHECK(agreed >= own.protocol_min && agreed >= peer.protocol_min);
  return agreed;
}

bool MembersWithoutSecret::Has(raft::NodeId member) const {
  const std::lock_guard lock(mutex_);
  return members_.contains(member);
}

void MembersWithoutSecret::Note(raft::NodeId member, bool lacks_secret) {
  const std::lock_guard lock(mutex_);
  if (lacks_secret && !has_ended_) {
    members_.insert(member);
  } else {
    members_.erase(member);
  }
}

void MembersWithoutSecret::End() {
  const std::lock_guard lock(mutex_);
  has_ended_ = true;
  members_.clear();
}

std::string DialerHandshake::Start(raft::NodeId expected) {
  self_ = Introduce(*credentials_, LacksSecret(*credentials_, expected));
  self_.expected_node_id = expected;
  self_bytes_ = EncodeHello(self_);
  return self_bytes_;
}

Result<std::string> DialerHandshake::OnAnswer(std::string_view answer) {
  CHECK(!self_bytes_.empty());
  if (answer.size() < kHmacBytes) return MalformedHello();
  const std::string_view peer_bytes = answer.substr(0, answer.size() - kHmacBytes);
  RETURN_IF_ERROR(DecodeHello(peer_bytes, &peer_));
  RETURN_IF_ERROR(OneSecret(self_, peer_));
  const auto proves = [&](const std::string& secret) {
    return EqualInConstantTime(answer.substr(peer_bytes.size()),
                               Mac(secret, Role::kAcceptor, self_bytes_, peer_bytes));
  };
  std::string secret = self_.has_secret ? credentials_->secret : "";
  if (!proves(secret)) {
    secret = credentials_->previous_secret;
    if (secret.empty() || !proves(secret)) return WrongSecret();
  }
  const bool omits_secret = !self_.has_secret && !credentials_->secret.empty();
  if (omits_secret && !IsOldMemberWithoutSecret(*credentials_, peer_)) {
    return Status::InvalidArgument(std::string(kPeerLacksSecret));
  }
  if (!AreParted(self_, peer_)) RETURN_IF_ERROR(Authorize(*credentials_, self_, peer_));
  if (NeedsSharedKey(*credentials_, self_, peer_)) {
    shared_key_ = Mac(secret, Role::kKey, self_bytes_, peer_bytes);
  }
  return Mac(secret, Role::kDialer, self_bytes_, peer_bytes);
}

void DialerHandshake::OnRefusal(std::string_view error) const {
  MembersWithoutSecret* const members = credentials_->without_secret;
  // Only members are dialed by their ids.
  if (members == nullptr || self_.expected_node_id == raft::kNoNode) return;
  if (error.ends_with(kOnlyPeerHasSecret)) members->Note(self_.expected_node_id, true);
  if (error.ends_with(kPeerLacksSecret)) members->Note(self_.expected_node_id, false);
}

Result<std::string> AcceptorHandshake::OnHello(std::string_view hello) {
  peer_bytes_ = hello;
  RETURN_IF_ERROR(DecodeHello(hello, &peer_));
  self_ = Introduce(*credentials_, IsOldMemberWithoutSecret(*credentials_, peer_));
  // At once, since an older dialer would give up by itself, and its log would name no remedy.
  RETURN_IF_ERROR(CheckProtocols(self_, peer_));
  RETURN_IF_ERROR(OneSecret(self_, peer_));
  self_.expected_node_id = raft::kNoNode;
  self_bytes_ = EncodeHello(self_);
  const std::string& previous = credentials_->previous_secret;
  const bool has_previous = !previous.empty() && !HintsAt(peer_.nonce, credentials_->secret);
  if (self_.has_secret) secret_ = has_previous ? previous : credentials_->secret;
  if (NeedsSharedKey(*credentials_, self_, peer_)) {
    shared_key_ = Mac(secret_, Role::kKey, peer_bytes_, self_bytes_);
  }
  return self_bytes_ + Mac(secret_, Role::kAcceptor, peer_bytes_, self_bytes_);
}

Status AcceptorHandshake::OnAuth(std::string_view mac) {
  CHECK(!self_bytes_.empty());
  if (!EqualInConstantTime(mac, Mac(secret_, Role::kDialer, peer_bytes_, self_bytes_))) {
    return WrongSecret();
  }
  const Status status = Authorize(*credentials_, self_, peer_);
  if (!AreParted(peer_, self_) || !credentials_->authorize) return status;
  const Status own = credentials_->authorize(peer_);
  return own.ok() ? status : Status::Unsupported(own.message() + "; " + status.message());
}

}  // namespace holdfast::transport
