// The past of histories in a partition's store. Blocks on the disk: never on a core's loop.
//
//   past record  key    'h' history(u32 BE) name 00 01 ~revision(u64 BE)
//                       a 00 in the name is 00 FF
//                value  that of the key's meta record then; or 'd' (deleted), 'x' (expired)
//   time block   key    't' history(u32 BE) revision of its last change(u64 BE) number(u32 BE)
//                value  format(1), then changes: is-set(byte) revision ms bytes back length name
//
// What a key was as of r is the first record from (name, ~r) on. Time blocks list the changes in
// the order of the log, about 4 KB of them each: a record for each would cost as much as the past
// record. `revision`, `ms` and `bytes` are those of a Stamp, as varints, less those of the change
// before it in the block. `back` is the revision less the key's previous one, or 0 without one: so
// old records are removed without being looked for. A large transaction takes several blocks, which
// `number` tells apart.
//
// The block with revision 0 is the history's head: one change without a name, the last one that was
// removed. A history without a past has nothing but that.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "data/history/change.h"
#include "data/history/history.h"
#include "storage/store/store.h"

namespace holdfast::data {

inline constexpr char kPastKind = 'h';
inline constexpr char kTimeKind = 't';

// What the keys of all records of a history begin with that are of this kind.
std::string HistoryPrefix(char kind, uint32_t id);
// A key in front of all past records of this name, and behind those of all earlier ones.
std::string BeforeName(uint32_t id, std::string_view name);
// The same behind all of this name.
std::string BehindName(uint32_t id, std::string_view name);
std::string PastKey(uint32_t id, std::string_view name, uint64_t revision);
[[nodiscard]] bool ParsePastKey(std::string_view key, std::string* name, uint64_t* revision);
// Fills in what a past record's value tells of the change.
Status ParsePast(std::string_view record, Change* change);

// A change as a time block lists it.
struct Listed {
  Stamp stamp;
  uint64_t previous = 0;
  bool is_set = false;
  std::string_view name;
};
std::string TimeKey(uint32_t id, uint64_t revision, uint32_t number = 0);
// `before`: the stamp of the block's last change so far; it becomes this one's.
void AppendListed(std::string* block, const Listed& listed, Stamp* before);
// Replaces `changes`, which are at least one and point into `block`.
Status ParseTimeBlock(std::string_view block, std::vector<Listed>* changes);
// The same for the block at the iterator; none when that is no block of this history.
Status ReadTimeBlockAt(storage::StoreIterator* records, uint32_t id, std::vector<Listed>* changes);
void PutHead(storage::StoreBatch* batch, uint32_t id, const Stamp& stamp);

// Puts changes into time blocks, in their order.
class TimeBlockWriter {
 public:
  TimeBlockWriter(uint32_t id, storage::StoreBatch* batch) : id_(id), batch_(batch) {}
  void Add(const Listed& change);
  // Also behind the last change.
  void EndBlock();

 private:
  const uint32_t id_;
  storage::StoreBatch* const batch_;
  std::string block_;
  Stamp last_;
  uint64_t last_named_ = 0;  // the revision in the key of the last block
  uint32_t number_ = 0;
};

// The stamp of a history's last change in the store, and of its head; zeros without one.
Result<Stamp> ReadEnd(storage::StoreIterator* records, uint32_t id);
Result<Stamp> ReadHead(storage::StoreIterator* records, uint32_t id);
// The last change for which `is_early` is true, the head included. REQUIRES: once it is false, it
// is false for all later ones.
Result<std::optional<Stamp>> FindLastEarly(storage::StoreIterator* records, uint32_t id,
                                           absl::FunctionRef<bool(const Stamp&)> is_early);

// Makes the records of the changes that a persist job has. Its views stay valid as long as the job.
class PastWriter {
 public:
  // REQUIRES: the effect is of a history. Returns roughly how many bytes that adds to the batch.
  size_t Add(const Effect& effect);
  // Adds the records to the batch, and starts over.
  Status Write(storage::Store* store, storage::StoreBatch* batch);

 private:
  struct Gathered {
    ChangeList list;
    Stamp last;  // instead, of a history without a past
  };
  std::map<uint32_t, Gathered> histories_;
};

}  // namespace holdfast::data
