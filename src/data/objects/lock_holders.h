// Who holds a lock that several may hold at once: LOCK … SHARED and LOCK … LIMIT. A lock that its
// holder has for himself is a single value instead (LockValue in data/store/record.h).
//
//   element: fencing token, u64 big-endian → lease in ms (varint) limit (varint) owner
//
// The lease of each holder ends by itself. Like that of any lock it is counted on the leader's
// monotonic clock, and not stored (docs/design.md#a-lock-ends-late-never-early).
#pragma once

#include <absl/container/btree_map.h>
#include <absl/container/btree_set.h>
#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/objects/collection.h"
#include "data/session_keys.h"

namespace holdfast::data {

struct LockHolder {
  uint64_t token = 0;
  uint64_t lease_ms = 0;
  // The lock has at most so many holders as long as this one is there.
  uint64_t limit = 0;
  std::string_view owner;
  // The session that the lock is held with instead of a lease, if any. Only of a single holder.
  SessionId session = {};
};

std::string EncodeToken(uint64_t token);
std::string EncodeHolder(const LockHolder& holder);
// False for bytes that the functions above don't make.
[[nodiscard]] bool DecodeHolder(std::string_view element, std::string_view value,
                                LockHolder* holder);

class LockHolders final : public Collection {
 public:
  // LOCK … SHARED.
  static constexpr uint64_t kNoLimit = UINT32_MAX;

  uint64_t size() const override { return holders_.size(); }
  size_t MemoryBytes() const override;
  std::string_view encoding() const override { return "holders"; }
  std::string Head() const override { return EncodeCount(size()); }
  // The lease of a holder that is put, or put again, begins with StartLeases.
  void Put(std::string_view element, std::string_view value,
           const CollectionOptions& options) override;
  bool Delete(std::string_view element) override;
  bool Contains(std::string_view element) const override;
  void ForEach(const std::function<void(std::string_view element, std::string_view value)>& visit)
      const override;

  // Views in what these return are valid until the next change. A token of 0: there is none.
  LockHolder OfOwner(std::string_view owner) const;
  LockHolder OfToken(uint64_t token) const;
  // In the order of their grants.
  std::vector<LockHolder> All() const;
  // At most so many may hold the lock: the smallest limit of its holders.
  uint64_t limit() const { return limits_.empty() ? kNoLimit : limits_.begin()->first; }

  // ---- Leases, by the monotonic clock in ms.
  // Begins those of new holders.
  void StartLeases(int64_t now_ms);
  // Begins all of them again.
  void RestartLeases(int64_t now_ms);
  // REQUIRES: there is such a holder.
  void SetEnd(uint64_t token, int64_t end_ms);
  int64_t EndOf(uint64_t token) const { return holders_.at(token).end_ms; }
  // Of the leases that have begun; without any, far away.
  int64_t first_end_ms() const { return ends_.empty() ? INT64_MAX : ends_.begin()->first; }
  int64_t last_end_ms() const { return ends_.empty() ? INT64_MAX : ends_.rbegin()->first; }

 private:
  static constexpr int64_t kNotBegun = INT64_MIN;

  struct Holder {
    uint64_t lease_ms = 0;
    uint64_t limit = 0;
    std::string owner;
    int64_t end_ms = kNotBegun;
  };
  static LockHolder Show(uint64_t token, const Holder& holder) {
    return {token, holder.lease_ms, holder.limit, holder.owner};
  }

  absl::btree_map<uint64_t, Holder> holders_;           // by token
  absl::flat_hash_map<std::string, uint64_t> tokens_;   // by owner
  absl::btree_map<uint64_t, uint64_t> limits_;          // how many holders have each
  absl::btree_set<std::pair<int64_t, uint64_t>> ends_;  // of leases, with tokens
  std::vector<uint64_t> not_begun_;                     // may have tokens that are gone
  size_t owner_bytes_ = 0;
};

// nullptr when the object is nothing that several may hold.
inline LockHolders* HoldersOf(const Object* object) {
  if (object->type() != ObjectType::kSharedLock) return nullptr;
  return static_cast<LockHolders*>(object->collection());
}

}  // namespace holdfast::data
