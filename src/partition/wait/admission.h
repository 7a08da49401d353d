// Whether a request may run on its partition now, or what it waits for.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "data/txn_records.h"
#include "partition/memory/cold_value.h"

namespace holdfast::engine {

// A distributed transaction that has a slot which a request needs (partition/txn/latches.h).
struct Obstacle {
  data::TxnId id;
  bool wants_all = false;  // the request needs all slots
  // If the request is another transaction's latch: its place in the line for the slot.
  struct Turn {
    data::TxnId waiter;
    uint16_t slot = 0;
    bool writes = false;
  };
  std::optional<Turn> turn = {};
};

struct Admission {
  // After the first two, what the request waits for; see WaitReason.
  enum class Verdict : uint8_t {
    kRun,
    kRefuse,  // the partition doesn't lead
    kFiber,   // until the suspended request ends or, if it is a script, refuses others
    kValues,  // until `missing` are in memory, and the connection's earlier requests have run
    kExpiry,  // until the due elements of `missing` are deleted
    kStore,
    kCopy,   // until the store has room for `copied_bytes`
    kLatch,  // until `obstacle` has ended
    kIndex,
    kPause,
    kPausedWrites,
  };

  Verdict verdict = Verdict::kRun;
  std::string connection = {};  // of a request that waits; see Origin::Name
  std::vector<ColdValue> missing = {};
  uint64_t copied_bytes = 0;
  Obstacle obstacle = {};

  bool runs() const { return verdict == Verdict::kRun; }
  bool waits() const { return verdict > Verdict::kRefuse; }
};

struct Request;
bool MayWrite(std::span<const Request> requests);
// Whether it is a keep-alive of etcd. It waits behind no other kind of request, since its lease may
// be shorter than that wait. Calls of etcd have no order among each other, though those of another
// node share a connection.
bool IsLeaseKeepAlive(std::span<const Request> requests);

}  // namespace holdfast::engine
