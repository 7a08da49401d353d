// The requests that wait at this core for a distributed transaction, in batches that share one.
//
// A batch takes members until it starts. It starts as soon as no running batch has one of its
// slots, and few are running. No timer is involved, so a request that comes alone runs at once.
//
// A transaction that gets no answer for some slots is *stalled*. It gives its members back if some
// of them don't need these slots, and holds up no other batch. Requests for these slots are then
// batched apart from the others, until one such batch has ended in time.
//
// Loop thread of the owning core only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "partition/txn/coordinator.h"

namespace holdfast::engine {

class Forwarding;

class TxnQueue {
 public:
  // The limits of a batch. Each member waits for the keys of all the others, and together their
  // changes have to stay far below kMostTxnChangeBytes.
  static constexpr size_t kMostMembers = 512;
  static constexpr size_t kMostKeys = 2048;
  static constexpr size_t kMostBytes = size_t{1} << 20;

  explicit TxnQueue(Forwarding* home) : home_(*home) {}

  // Adds requests that have to be members of one transaction, which has `most_members` at most.
  // REQUIRES: they are within the limits.
  void Add(std::vector<Coordinator::Member> members, size_t most_members, bool writes);
  // Whether writes should go to a common coordinator, since a batch has lately had to wait for
  // another one's. Never soon after NoteDoubt: that coordinator's steps wouldn't tell the leaders
  // of this core's losses (senders.h), so the write in doubt could still run behind them.
  bool PrefersCommonCoordinator() const;
  // A write of this core has ended after an attempt that got no answer.
  void NoteDoubt();
  const SlotSet& stalled_slots() const { return stalled_; }
  // Walks all batches; for the simulation. Not inside another call.
  void CheckInvariants() const;

 private:
  // Only requests of one kind share a batch. Reads would otherwise wait for the disk.
  struct Kind {
    size_t most_members = 0;
    bool writes = false;
    bool needs_stalled = false;
    bool operator==(const Kind&) const = default;
  };
  struct Batch {
    Kind kind;
    std::vector<Coordinator::Member> members = {};  // until it starts
    SlotSet slots = {};
    size_t keys = 0;
    size_t bytes = 0;
    std::weak_ptr<Coordinator> coordinator = {};  // from its start on
    bool is_stalled = false;
    std::optional<uint32_t> home = {};  // of the members that are named attempts

    bool HasRoomFor(size_t more_members, size_t more_keys, size_t more_bytes) const {
      return members.size() + more_members <= kind.most_members && keys + more_keys <= kMostKeys &&
             bytes + more_bytes <= kMostBytes;
    }
    // Whether the two would only wait for each other's latches if they ran at the same time.
    bool Contends(const Batch& other) const {
      if (is_stalled || other.is_stalled || kind != other.kind) return false;
      return kind.writes && (slots & other.slots).any();
    }
  };
  using Batches = std::list<Batch>;

  void StartSoon();
  void StartNow();
  bool MayStart(Batches::const_iterator batch) const;
  void Start(Batches::iterator batch);
  void OnEnded(Batches::iterator batch);
  void WatchForStalls();
  void FindStalls();
  // Gives back the members of the waiting batches that were made before their slots stalled.
  void DissolveStalledBatches();

  Forwarding& home_;
  Batches waiting_;  // bounded by what each connection may have under way
  Batches running_;
  SlotSet stalled_;                 // the slots for which a transaction has got no answer
  int64_t contended_until_ms_ = 0;  // see PrefersCommonCoordinator, for both
  int64_t in_doubt_until_ms_ = 0;
  bool starts_soon_ = false;  // a task of StartSoon is on its way
  bool has_timer_ = false;    // WatchForStalls has set one
};

}  // namespace holdfast::engine
