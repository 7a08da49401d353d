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
};

struct Admission {
  enum class Verdict : uint8_t {
    kRun,
    // Until the request that is suspended ends, or, if it is a script, refuses others.
    kAfterRun,
    kWithValues,  // until `missing` are in memory and `origin`'s earlier requests have run
    kRefuse,      // the partition doesn't lead
  };

  Verdict verdict = Verdict::kRun;
  std::string origin = {};              // of a request that waits; see Origin::Name
  std::vector<ColdValue> missing = {};  // kWithValues; empty: only an earlier request is in the way
  // kWithValues: not 0 when it also has to wait until the store has room for a copy of so many
  // bytes.
  uint64_t copied_bytes = 0;
  bool for_store = false;   // kWithValues: until the store has caught up
  bool for_expiry = false;  // kWithValues: until the due elements of `missing` are deleted
  std::optional<Obstacle> behind = {};  // kWithValues: until that one has ended
  // kAfterRun: it has waited for values, and stays ahead of what its client has asked since.
  bool keeps_place = false;

  bool runs() const { return verdict == Verdict::kRun; }
  bool waits() const { return verdict == Verdict::kAfterRun || verdict == Verdict::kWithValues; }
};

struct Request;
bool MayWrite(std::span<const Request> requests);

}  // namespace holdfast::engine
