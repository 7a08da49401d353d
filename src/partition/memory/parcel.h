// Keys in memory on their way to the next leader (partition/memory/handover.h).
//
// Format (base/fields.h): index, keys, intents, place, may_evict, sent_ns, uses. A node of
// 0.5.0 that has just joined sends only the first three, as the one parcel of a handover.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "data/txn_records.h"

namespace holdfast::engine {

// Of the keys in parcels, in bytes.
struct ParcelSizes {
  // A parcel ends with the key that passes this.
  size_t usual = size_t{512} << 10;
  // The same for the last one, for which the partition stands still. Also the most for one key,
  // and for the names that wait to be sent again.
  size_t most = size_t{8} << 20;
};

struct Parcel {
  struct Place {
    uint64_t term = 0;    // the leader's
    uint64_t copy = 0;    // which of its attempts
    uint64_t number = 0;  // from 0 on

    Place Next() const { return {term, copy, number + 1}; }
    auto operator<=>(const Place&) const = default;
    static auto Fields(auto& self) { return std::tie(self.term, self.copy, self.number); }
  };

  // In the last parcel, the leader's last entry; otherwise 0.
  uint64_t index = 0;
  // A payload, or empty. Each effect replaces or deletes what earlier parcels had of its key.
  std::string keys;
  std::vector<std::pair<data::TxnId, data::WriteSet>> intents;  // Participant::unlogged
  Place place;
  bool may_evict = true;  // the receiver may evict keys in memory to make room for these
  // Object::accessed for each effect that isn't a deletion, and the sender's monotonic clock.
  uint64_t sent_ns = 0;
  std::vector<uint32_t> uses;

  bool is_last() const { return index != 0; }
};

// What the receiver answers to a parcel.
enum class Arrival : uint8_t {
  kTaken,
  kNoRoom,  // its memory is full, so that keys were left out
  // It doesn't have all parcels before this one. The order of the answers can't tell that: when the
  // sender changes links, two parcels may overtake each other, and their answers again.
  kAfterGap,
};
// How kAfterGap is sent.
inline constexpr std::string_view kParcelMissing = "ERR an earlier parcel is missing";

std::string EncodeParcel(const Parcel& parcel);
// Nullopt: the bytes are malformed.
std::optional<Parcel> DecodeParcel(std::string_view bytes);

}  // namespace holdfast::engine
