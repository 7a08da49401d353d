// The values of a partition that are in its store only: which leave memory, how they come back, and
// the requests that wait for that (partition/wait/wait_queue.h) or for room in the store
// (partition/memory/store_copies.h).
//
//     DropValues ──▶ cold ──Hold, WantValues──▶ PartitionHost::LoadValues ──▶ TakeValues
//
// A part of its partition, on that one's thread.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "data/keyspace.h"
#include "partition/context.h"
#include "partition/memory/cold_value.h"
#include "partition/memory/store_copies.h"
#include "partition/partition_host.h"
#include "partition/wait/admission.h"
#include "partition/wait/wait_queue.h"

namespace holdfast::engine {

class Expirer;
class Partition;

class ColdValues {
 public:
  // `stored_revision`: see Stored. The sizes: see PartitionOptions.
  ColdValues(Partition* partition, PartitionHost* host, Expirer* expirer, uint64_t stored_revision,
             size_t smallest_dropped, size_t list_end_bytes)
      : partition_(partition),
        host_(host),
        expirer_(expirer),
        smallest_dropped_(smallest_dropped),
        list_end_bytes_(list_end_bytes),
        stored_revision_(stored_revision),
        counted_after_(stored_revision) {}

  const StoreCopies& copies() const { return copies_; }

  // ---- Into memory.
  static ColdValue ColdValueOf(const data::Database& database, const data::Object& object);
  // Whether memory lacks the value, or of a list some of the items that EndsUsedBy has counted.
  static bool Lacks(const data::Object& object, uint64_t used_ends);
  // What has to be loaded then.
  ColdValue Lacking(const data::Database& database, const data::Object& object,
                    uint64_t used_ends) const;
  // For a cold list.
  data::ListRead ReadOfEnds(uint64_t items) const { return {items, items, list_end_bytes_}; }
  // Adds the values that the request needs and that aren't in memory.
  void AddMissing(const Request& request, std::vector<ColdValue>* missing) const;
  // Adds the request's collections that have more elements due than a lookup may delete in one go.
  void AddExpiring(const Request& request, std::vector<ColdValue>* expiring) const;
  // Deletes some of them, and runs the requests that have waited. Whether there is more to do.
  bool ExpireAwaitedElements();
  // Partition::Hold, for the verdicts kValues, kExpiry and kCopy.
  void Hold(Admission admission, HeldRequest request);
  // Adds pins for these values, which aren't dropped while those live.
  void Pin(const std::vector<ColdValue>& values, std::vector<ValuePin>* pins);
  bool IsLoading(const ColdValue& value) const { return loads_.contains(value.record_key); }
  // `waited`: a key whose waiting requests are tried when the values are there; may be null.
  void WantValues(const std::vector<ColdValue>& wanted, const WaitedKey* waited);
  // WantValues at a follower. Its changes of a cold key go only to the store, so a value is
  // discarded if its key has changed by the time that it arrives.
  void WantWhileFollowing(std::vector<ColdValue> wanted);
  // The answer to PartitionHost::LoadValues.
  void TakeValues(LoadedValues loaded);
  // What is being loaded isn't wanted any more. Requests that wait for it ask again.
  void EndLoads();

  // ---- What the store has.
  // It holds every effect up to this revision.
  void Stored(uint64_t revision);
  uint64_t stored_revision() const { return stored_revision_; }
  // It was replaced by one that holds every effect up to this revision, which may be an earlier
  // one.
  void StoreReplaced(uint64_t revision) { stored_revision_ = revision; }
  // The partition has followed up to this revision.
  void NoteFollowed(uint64_t revision) { followed_revision_ = revision; }
  // It was given the entries up to the partition's applied index.
  void NoteApplied();
  // PartitionHost::StoreIsBehind is false again.
  void StoreCaughtUp();

  // ---- Copies that the store makes.
  // The open batch, which gets `index`, has made this key by one. Its value is loaded when the
  // store has it, or, with a limit on resident memory, when a request wants it.
  void NoteCopy(const Key& copy, uint64_t index, bool moves, uint64_t bytes);
  // The bytes of a large collection that the request gives to another key while the store has no
  // room for that; else 0. (Also when the other key turns out to be there, and stays.)
  uint64_t CopyWithoutRoom(const Request& request) const;
  // What isn't committed is forgotten.
  void ForgetCopies() { copies_.Clear(); }

  // ---- Out of memory (cold_values_dropping.cc).
  // A large value that had to be loaded is kept while it is in use, even above the limit.
  bool keeps_any() const { return !kept_.empty(); }
  // `hash`: of its key. `used_ends`: see Lacks.
  void NoteUse(uint64_t hash, const data::Object& object, uint64_t used_ends);
  // Takes values out of memory while it is above resident-memory; bounded work. Whether there is
  // more to do.
  bool DropValues();
  // Whether memory is above resident-memory, and DropValues hasn't just looked in vain.
  bool MayDropMore() const;
  // The leader is about to change a part of the value, or its meta. However small the change is,
  // the whole value stays in memory until the store has it. `hash`: of its key.
  void NoteChange(const data::Database& database, const data::Object& object, uint64_t hash);
  // The memory of the values that were changed so since the store last began to write. It is 0
  // without resident-memory.
  uint64_t changed_bytes() const { return changed_bytes_; }
  // The store begins to write. Returns changed_bytes(), which starts again at 0.
  uint64_t TakeChangedBytes();

 private:
  void RequestValues(std::vector<ColdValue> values);
  // Has the store written at once if a request waits for that.
  void FlushForCopies();
  void Wake(const WaitReason& reason);
  // Gives the key what was loaded, unless it has become another one.
  void Fill(const ColdValue& value, data::StoredRecord* record);
  void Keep(const data::Object& object);
  bool IsAboveLimit() const;
  uint64_t StoredUpTo() const;
  // How many items at each end of a list requests need to stay; not 0 if any other value has to.
  uint64_t EndsInUse(const std::string& record_key, const data::Object& object) const;
  // These two return the number of runs that they have freed.
  uint64_t DropMiddles();
  uint64_t DropMiddle(const std::string& record_key);
  uint64_t DropSome();  // how many records less memory holds
  // Whether the value is of a kind and size that leaves memory at all.
  bool IsWorthDropping(const data::Database& database, const data::Object& object) const;
  bool MayBeDropped(const data::Database& database, const data::Object& object) const;

  Partition* const partition_;
  PartitionHost* const host_;
  Expirer* const expirer_;
  const size_t smallest_dropped_;
  const size_t list_end_bytes_;
  struct Load {
    uint64_t created = 0;           // the generation that was asked for
    std::vector<WaitedKey> waited;  // see WantValues
  };
  std::map<std::string, Load> loads_;  // by record key
  // By record key and ColdValue::ends.
  std::map<std::pair<std::string, uint64_t>, std::weak_ptr<char>> pins_;
  struct Kept {
    size_t bytes = 0;
    int64_t used_ms = 0;  // monotonic
  };
  absl::flat_hash_map<uint64_t, Kept> kept_;  // by the hash of the key
  std::string last_list_;                     // the record key after which DropMiddles goes on
  uint64_t load_period_ = 1;  // changes when what is being loaded isn't wanted any more
  uint64_t stored_revision_;
  uint64_t counted_after_;  // a value with a later revision isn't added to changed_bytes_ again
  uint64_t changed_bytes_ = 0;
  // Cold values up to this revision may exist only in the persister's jobs that aren't written yet.
  uint64_t followed_revision_ = 0;
  StoreCopies copies_;
  std::deque<std::string> expiring_;  // record keys; see AddExpiring
  uint64_t drop_cursor_ = 0;
  uint32_t drop_db_ = 0;
  int64_t next_drop_ms_ = 0;  // monotonic
};

}  // namespace holdfast::engine
