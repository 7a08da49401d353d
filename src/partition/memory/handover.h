// The keys of databases in memory go along with a planned change of leader
// (partition/README.md#databases-in-memory).
//
//     leader   copies the keys while it serves (partition/memory/key_copier.h)
//              stops serving, commits its log up to i, sends the last parcel, lets the transfer go
//              on
//     target   keeps them aside (partition/memory/arrived_keys.h), is elected, and takes them if
//              its term begins with entry i + 1
//
// No node has then served since the last parcel was sent: any other leader commits an entry first,
// and so does this one if the transfer fails.
//
// A key may be missing afterwards, but is never stale. So a full target or the deadline only ends
// the copying early, unless the transfer is optional.
//
// A member of its partition. Only the core's own thread may use it, but for NoteChange, which
// needs the core lock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "config/config.h"
#include "partition/memory/key_copier.h"
#include "partition/memory/parcel.h"
#include "raft/types.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class Handover {
 public:
  Handover(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // How long the target may leave parcels unanswered.
  static int64_t PatienceMs(const Config& config);

  struct Terms {
    int64_t until_ms = INT64_MAX;  // monotonic: the copying ends then, or after handover-timeout
    // The transfer only balances the load. It is given up, and refused for some minutes, rather
    // than leave keys out or have the target evict.
    bool is_optional = false;
  };
  // As Replica::Transfer, but many keys are copied first. The transfer is given up if the target
  // stops answering meanwhile.
  raft::Refusal Transfer(raft::NodeId to, Terms terms);
  // The node that gets keys for a transfer which hasn't begun yet; kNoNode: none.
  raft::NodeId copies_to() const { return is_copying() ? copy_->to : raft::kNoNode; }
  bool is_copying() const { return copy_ != nullptr && !copy_->is_transferring; }
  // At the end of a turn: sends the next parcel, or begins the transfer. REQUIRES: is_copying().
  void Continue();
  // Before each change of a key in memory.
  void NoteChange(uint32_t physical, const data::HashedKey& key) {
    if (copy_ != nullptr) copy_->copier.NoteChange(physical, key);
  }
  // Gives the copying up, and its transfer unless that has begun. Has to be called when keys in
  // memory go without NoteChange.
  void DropCopy() { copy_ = nullptr; }

  // Whether a transfer has to wait for MayTransfer.
  bool IsWanted() const;
  // Sends the last parcel once. Returns whether the transfer may go on. REQUIRES: the whole log is
  // final.
  bool MayTransfer();
  // Whether another node may have the keys, so that this one must not change them.
  bool is_sent() const { return sent_to_ != raft::kNoNode; }
  // Makes what was sent useless, after a transfer that has failed.
  void Revoke();
  // Called when the partition loses its leadership.
  void Forget();
  void Tick();

 private:
  struct Copy {
    raft::NodeId to;
    Terms terms;
    KeyCopier copier;
    Parcel::Place next;     // of the next parcel
    int64_t heard_ms;       // of the last answer, or since when one is awaited
    uint64_t answered = 0;  // parcels
    bool has_gap = false;   // one of them was lost or overtaken
    bool is_target_full = false;
    bool is_transferring = false;

    uint64_t in_flight() const { return next.number - answered; }
  };

  size_t Bytes() const;
  void BeginCopy(raft::NodeId to, Terms terms);
  void GiveUp(std::string_view reason);
  void SendNext();
  void BeginTransfer();
  // Whether memory has changes of which the log doesn't know yet that they may have happened.
  bool IsInsideScript() const;
  void SendLast(raft::NodeId to);
  std::string_view WhyLeftOut() const;
  std::string Encode(Parcel parcel);
  void Ask(std::string_view bytes, std::shared_ptr<char>* awaited);

  Partition* const partition_;
  PartitionHost* const host_;
  std::shared_ptr<Copy> copy_;  // until the last parcel is sent; answers may outlive it
  uint64_t copies_ = 0;
  int64_t optional_from_ms_ = 0;  // monotonic
  raft::NodeId sent_to_ = raft::kNoNode;
  // The answers that are missing; null: it has come. They may outlive the partition.
  std::shared_ptr<char> awaited_;
  std::shared_ptr<char> awaited_probe_;
  int64_t awaited_until_ms_ = 0;  // monotonic; 0: not set yet
};

}  // namespace holdfast::engine
