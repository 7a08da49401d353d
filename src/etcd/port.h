// One core's part of the etcd port (docs/etcd.md, README.md of this folder): its connections, and
// what they share. Loop thread of that core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "config/config.h"
#include "data/history/history.h"
#include "dispatch/internal_client.h"
#include "etcd/errors.h"
#include "etcd/room.h"
#include "net/event_loop.h"
#include "net/socket.h"
#include "net/tls.h"

namespace holdfast::etcd {

class Connection;

// Of this user's keyspace (etcd/keys.h). Any thread.
std::string PrefixOf(const engine::Config& config, std::string_view user);
// Whether this error of a command asks for Port::MakeKeyspace. Any thread.
bool IsNotMade(std::string_view error);

// The raft_term that clients are told. Patroni refuses a node whose term is below one that it has
// seen, and a partition's term begins anew at a split or merge. So it is a constant: above the term
// of any partition, which releases up to 0.3.0 have told, and within 31 bits.
inline constexpr uint64_t kSteadyTerm = 1'000'000'000;

class Port {
 public:
  explicit Port(engine::Core* core);
  ~Port();

  // `tls`: null for plain text.
  void Accept(net::Socket socket, const net::TlsSlot* tls);
  // The node is about to end. Returns how many connections are left.
  size_t End();

  // ---- For connections and calls
  engine::Core* core() const { return core_; }
  // Destroys it.
  void Remove(Connection* connection);
  // Runs an ETCD that goes on when the call is gone that it is for. Nothing when the node ends.
  void Send(std::vector<std::string> command, absl::AnyInvocable<void(const resp::Reply&)> done);
  // The same, and again each second while the keyspace is unavailable. It may be done twice.
  void SendUntilDone(const std::vector<std::string>& command);
  // Whether so much of that waits for this keyspace that no call should add to it.
  bool IsCongested(const std::string& prefix) const;

  // Gives the keyspace its history and its first revision, unless it has them.
  void MakeKeyspace(const std::string& prefix, absl::AnyInvocable<void(const Error&)> done);
  bool HasNoLeader(std::string_view prefix) const;
  // For longer than an election takes. To be asked once a second.
  bool HasLongHadNoLeader(const std::string& prefix);

  // For reads of many keys.
  Room* room() { return &room_; }
  // Of the lists that are being read in pages, oldest first; see past.cc.
  struct CountedRange {
    int64_t revision = 0;
    data::NameRange names;
    int64_t keys = 0;
  };
  std::vector<CountedRange>& counted_ranges() { return counted_ranges_; }

 private:
  void Tick();
  void Advance(const std::string& prefix, bool may_keep);

  engine::Core* const core_;
  engine::InternalClient client_;  // makes keyspaces
  struct Sender {
    explicit Sender(engine::Core* core) : client(core) {}
    size_t bytes = 0;  // of commands without an answer
    engine::InternalClient client;
  };
  std::map<std::string, Sender> senders_;  // by prefix, so that none waits for another leader
  std::vector<std::vector<std::string>> to_repeat_;  // at the next Tick; one for a place in a line
  bool has_ended_ = false;
  std::map<std::string, std::vector<absl::AnyInvocable<void(const Error&)>>> makings_;  // by prefix
  struct Leaderless {
    int64_t since_ms = 0;
    int64_t seen_ms = 0;
  };
  std::map<std::string, Leaderless> leaderless_;  // by prefix; monotonic
  std::vector<CountedRange> counted_ranges_;

  Room room_;
  net::Timer tick_;
  absl::flat_hash_map<const Connection*, std::unique_ptr<Connection>> connections_;
};

}  // namespace holdfast::etcd
