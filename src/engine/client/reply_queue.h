// The replies of one client, in the order of its requests, until they may leave.
//
// A reply is in one of three states: ready; gated by a partition of the client's own core; or a
// slot that is still empty (another core, a blocked or an asynchronous command fills it later).
// Replies of a turn that wait for the same gate share a node, so that a pipeline costs one.
//
// Loop thread of the client's core only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/shared_bytes.h"
#include "engine/client/kept_requests.h"
#include "partition/reply/gate.h"

namespace holdfast::engine {

class Partition;

class ReplyQueue {
 public:
  // Where to append a reply that will wait for `partition`, or for nothing when nullptr. Follow
  // with Commit or CommitReady before any other call.
  std::string* Begin(Partition* partition);
  // The reply appended since Begin waits for `gate`.
  void Commit(Partition* partition, const Gate& gate, bool is_write);
  // The same for a reply that isn't sent. It keeps the place of its request, which may run again.
  void CommitMuted(Partition* partition, const Gate& gate, bool is_write);
  // The reply appended since Begin waits for nothing.
  void CommitReady();
  // The reply that was just committed goes on with this value and a line end.
  void EndWith(SharedBytes value);
  // Removes what was appended since Begin.
  void Abandon();

  // Reserves the place of a reply that comes later; returns its number.
  uint64_t Reserve();
  // The same for a request that has run: its reply has so many bytes, which count already.
  uint64_t ReserveFor(size_t reply_bytes);
  // The request of a reserved place has run, and its reply has so many bytes.
  void NoteRun(uint64_t slot, size_t reply_bytes);
  // Gives up a reserved place, as if it had never been. False, with nothing done, when it is
  // filled, or something was put before or behind it. REQUIRES: no NoteRun for it.
  [[nodiscard]] bool TakeBack(uint64_t slot);
  // Fills a reserved place. False when there is no such place (any more).
  bool Fill(uint64_t slot, std::string_view bytes);
  // The reserved place stays without a reply (CLIENT REPLY OFF).
  bool FillNothing(uint64_t slot) { return Fill(slot, {}); }

  // Puts bytes before the reply of `slot`, behind everything else. False, with nothing done, when
  // it isn't the last place and unfilled.
  [[nodiscard]] bool PutBefore(uint64_t slot, std::string_view bytes);

  // Moves replies that may leave to `out`: all of them, when the result is null. Otherwise those up
  // to one that ends with this value and a line end, which the caller puts behind `out`.
  SharedBytes TakeReady(std::string* out);
  // What the first reply that may not leave waits for; nullptr when it is a slot or there is none.
  Partition* blocking_partition(Gate* gate) const;
  // Turns replies that wait for `partition` into errors, when it loses its leadership: INDOUBT for
  // writes that were proposed, TRYAGAIN for reads and for writes that raft has not seen. None
  // points to it afterwards.
  void LoseGates(Partition* partition);

  // ---- A request is *settled* when its reply waits for nothing but earlier ones.
  // The place of the first one that isn't; above last_slot() if all are.
  uint64_t FirstUnsettled();
  bool IsSettled() { return empty() || FirstUnsettled() == next_number_; }
  // The request of a reserved place counts as settled, since only its reply is missing.
  void Settle(uint64_t slot);

  // ---- Requests that may have to run again (engine/client/kept_requests.h).
  KeptRequests& kept() { return kept_; }
  const KeptRequests& kept() const { return kept_; }
  // The place of the last reply, which it may share with earlier ones.
  uint64_t last_slot() const { return next_number_ - 1; }
  // The same, for a request that is to be kept. REQUIRES: !empty().
  KeptRequests::Place last_place() const {
    return {last_slot(), nodes_.back().bytes.size(), nodes_.back().gate.point};
  }
  bool IsUnfilled(uint64_t slot) { return FindSlot(slot) != nullptr; }
  // Replies that have waited here for one gate.
  struct Gated {
    Partition* partition = nullptr;
    Gate gate;
    bool is_write = false;
    bool is_muted = false;
    std::string bytes;
  };
  // Takes out the replies at `slot`, if they are so many and their gate is closed. Each gets a
  // reserved place (SlotOfPart).
  std::optional<Gated> Split(uint64_t slot, size_t replies);

  bool empty() const { return head_ == nodes_.size(); }
  // Bytes of replies that wait here.
  size_t bytes() const { return bytes_; }
  // Number of slots that are not filled.
  size_t open_slots() const { return open_slots_; }
  // Of these, the number whose requests may not have run yet.
  size_t pending_requests() const { return pending_requests_; }

 private:
  enum class State : uint8_t { kReady, kGated, kSlot };
  struct Node {
    std::string bytes;
    State state = State::kReady;
    bool is_write = false;
    bool is_muted = false;
    bool has_run = false;       // of a slot: see ReserveFor
    bool is_settled = false;    // see Settle
    size_t expected_bytes = 0;  // see ReserveFor
    uint32_t replies = 1;
    std::unique_ptr<SharedBytes> value;  // null, or what the last reply ends with
    Partition* partition = nullptr;
    Gate gate;
  };

  // The replies of a node that was split.
  struct Parts {
    std::vector<std::optional<std::string>> replies;
    size_t missing = 0;
    size_t taken = 0;              // so many at the front have left
    std::string before_last = {};  // see PutBefore
  };

  // Null when there is no such place (any more).
  Node* Find(uint64_t slot);
  Node* FindSlot(uint64_t slot);
  bool PutBeforePart(uint64_t slot, std::string_view bytes);
  bool FillPart(uint64_t slot, std::string_view bytes);
  // Moves the node's replies to `out` up to the first that is missing, if it was split.
  void TakeParts(uint64_t slot, std::string* out);
  Node* Last() { return empty() ? nullptr : &nodes_.back(); }
  bool IsOpen(const Node& node) const;
  Node* Append();
  void Reset();
  void Pop();

  std::vector<Node> nodes_;
  size_t head_ = 0;
  size_t begin_ = 0;             // where in the last node's bytes the present reply began
  bool is_begun_ = false;        // and not committed or abandoned yet
  bool fresh_node_ = false;      // Begin made the last node
  uint64_t next_number_ = 1;     // every node has a number; a slot is known by it
  uint64_t settled_before_ = 1;  // FirstUnsettled goes on at this number
  size_t bytes_ = 0;
  size_t open_slots_ = 0;
  size_t pending_requests_ = 0;
  std::string before_;  // leaves before the reply of before_slot_
  uint64_t before_slot_ = 0;
  KeptRequests kept_;
  std::map<uint64_t, Parts> parts_;  // by the node's number
};

}  // namespace holdfast::engine
