// Ends keys, elements and leases of a partition whose time has come. Only a leader does, and each
// goes by an effect (docs/design.md#expiry-is-a-deletion-in-the-log). `now_ms` is the time of day;
// leases go by the monotonic clock.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>

#include "data/keyspace.h"
#include "partition/context.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class Expirer {
 public:
  Expirer(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // Whether keys may go that no client deletes.
  bool MayExpire() const;
  bool IsExpired(const data::Database& database, const data::Object* object, int64_t now_ms) const;
  // Whether a lookup would delete it, or something of it.
  bool IsDue(const data::Database& database, const data::Object* object, int64_t now_ms) const;
  // The key's time has come. `session`: see Partition::Emit.
  void EmitExpiry(uint32_t logical, data::Database* database, data::Object* object, int64_t now_ms,
                  data::SessionId* session = nullptr);
  // Of keys, elements and receipts that no request has looked at; bounded work. Whether there may
  // be more.
  bool ExpireKeys();
  // The same with leases, and keys of sessions that are gone, between two requests.
  void EndWhatIsDue();

  // ---- Elements of collections; see partition/expiry/expirer_elements.cc.
  static bool HasExpiredElements(const data::Database& database, const data::Object* object,
                                 int64_t now_ms) {
    return data::Keyspace::NextElementExpiry(database, object) <= now_ms;
  }
  // More due elements than this are deleted between requests, which wait for that.
  static constexpr size_t kElementsAtOnce = 2000;
  // Whether the collection has so many, and they may be deleted.
  bool HasManyDue(const data::Database& database, const data::Object* object, int64_t now_ms) const;
  // Deletes up to `most` elements whose time has passed, and the key when none is left; how many.
  // REQUIRES: there are some, in memory; the key's name lies outside of its object.
  size_t ExpireElements(Key* key, int64_t now_ms, size_t most = SIZE_MAX);

  // ---- Locks and sessions; see partition/expiry/leases.cc.
  void ExpireLeases();
  // Leases are over that end before this monotonic time.
  int64_t LeaseClockMs() const;
  // Takes out the holders whose leases are over. False when none is left: the lock is gone.
  // REQUIRES: there are some.
  bool EndHolders(uint32_t logical, data::Database* database, data::Object* lock, int64_t now_ms);

 private:
  // One of the heap whose time has come, and that no distributed transaction keeps; null: there is
  // none. `database`: null for leases, which are of all.
  data::Object* NextDue(const data::DeadlineHeap& heap, const data::Database* database,
                        int64_t until_ms) const;
  // Whether there may be more.
  bool ExpireElementsInBackground(size_t* budget);
  // The lock has no holder any more, or the session is over.
  bool LeaseIsOver(const data::Object* lock) const;

  Partition* const partition_;
  PartitionHost* const host_;
};

}  // namespace holdfast::engine
