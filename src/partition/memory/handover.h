// The keys of databases in memory go along with a planned change of leader
// (partition/README.md#databases-in-memory).
//
//     leader   stops serving, commits its log up to i, sends the keys, lets the transfer go on
//     target   keeps them aside, is elected, and takes them if its log ends at i + 1
//
// Entry i + 1 is then the target's own, so no node has served since the keys were sent: any other
// leader commits an entry first, and so does this one if the transfer fails.
//
// A member of its partition. Only the core's own thread may use it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "data/txn_records.h"
#include "raft/types.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class Handover {
 public:
  // The most that the keys may take, in memory and as a message. The partition stands still while
  // they are on their way.
  static constexpr size_t kMostBytes = size_t{8} << 20;

  Handover(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // ---- The leader.
  // Whether a transfer has to wait for MayTransfer.
  bool IsWanted() const;
  // Sends the keys once. Returns whether the transfer may go on. REQUIRES: the whole log is final.
  bool MayTransfer();
  // Whether another node may have the keys, so that this one must not change them.
  bool is_sent() const { return sent_to_ != raft::kNoNode; }
  // Makes what was sent useless, after a transfer that has failed.
  void Revoke();
  // Called when the partition loses its leadership.
  void Forget() { sent_to_ = raft::kNoNode; }

  // ---- The target.
  void Receive(std::string_view bytes);
  // Called when the partition begins to lead.
  void Adopt();
  // Frees what has come in vain.
  void Tick(int64_t now_ms);

 private:
  struct Parcel {
    uint64_t index = 0;  // the leader's last entry
    std::string keys;    // a payload with one effect for each
    std::vector<std::pair<data::TxnId, data::WriteSet>> intents;  // Participant::unlogged
    static auto Fields(auto& self) { return std::tie(self.index, self.keys, self.intents); }
  };

  size_t Bytes() const;
  // Nullopt: they take more than kMostBytes.
  std::optional<std::string> CopyKeys() const;
  // Returns why the keys can't be sent; empty if they were.
  std::string_view Send(raft::NodeId to);
  void Ask(std::string_view bytes, std::shared_ptr<char>* awaited);

  Partition* const partition_;
  PartitionHost* const host_;
  raft::NodeId sent_to_ = raft::kNoNode;
  // The answers that are missing; null: it has come. They may outlive the partition.
  std::shared_ptr<char> awaited_;
  std::shared_ptr<char> awaited_probe_;
  int64_t awaited_until_ms_ = 0;  // monotonic; 0: not set yet
  std::optional<Parcel> received_;
  int64_t received_ms_ = 0;
};

}  // namespace holdfast::engine
