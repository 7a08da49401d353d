// Connects a partition's keyspace and its store: committed entries become records, and records
// become the keyspace again at the next start (docs/design.md#the-log-is-the-truth).
//
// The store holds the state exactly as of the entry that its "applied" record names, because data
// and applied index travel in one batch (docs/pitfalls.md P30). Replaying the log from there gives
// the present state; replaying an entry twice would not (a patch needs the value it was made for).
//
// Everything here blocks on the disk: the persister thread of the owning core, or start-up. Nothing
// here reads a clock, draws a random number or depends on the order of a hash table, so that a
// simulation can drive it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/shared_bytes.h"
#include "base/status.h"
#include "data/keyspace.h"
#include "data/store/record.h"
#include "storage/store/store.h"

namespace holdfast::data {

// An entry of the log, and so the state after it; 0, 0 before the first.
struct AppliedState {
  uint64_t index = 0;
  uint64_t term = 0;
  bool operator==(const AppliedState&) const = default;
};

// How much of the store's buffer a batch of PersistEntries takes, roughly, when the job says which
// entries that belongs to. A small EXPIRE may rewrite a large value, an element's record is several
// times its effect, and the store takes a batch as a whole, however small its buffer is.
inline constexpr size_t kMaxBatchBytes = size_t{16} << 20;

// How large a batch gets that becomes a table. Tables that are smaller than the store's buffer
// would mean more compactions.
inline constexpr size_t kMaxTableBytes = size_t{32} << 20;

class Coalescer;

// The first entries of a job, of which FoldEntries has kept only the outcome.
struct FoldedEntries {
  std::shared_ptr<Coalescer> changes;  // null: there are none
  uint64_t last_index = 0;
  size_t payload_bytes = 0;
  size_t batch_bytes = 0;  // of the outcome
};

// What is handed to the persister thread at once.
struct PersistJob {
  FoldedEntries folded;
  // Payloads of committed data entries, in log order: all of those above the index that the store
  // has applied and above `folded`, up to and including applied_index. Entries without effects are
  // left out.
  std::vector<SharedBytes> payloads;
  uint64_t applied_index = 0;
  uint64_t applied_term = 0;
  size_t bytes = 0;  // of all payloads, folded ones included
  size_t load = 0;   // what they count for the bound of the queue
  // The payload of the last configuration entry up to applied_index, if one is among them. It is
  // stored with every applied index of the job (P30). Stored with an earlier index it is too new,
  // which does no harm since it is committed.
  SharedBytes membership;
  // The record of the log's terms (txn/term_history.h), if it has changed. What it says is true
  // whatever has been applied, so it is stored in the same way.
  SharedBytes terms;
  // Which entry each payload belongs to. May be left empty; with it, a job that needs more than
  // `batch_bytes` of memory is written in several batches.
  std::vector<AppliedState> positions;
  size_t batch_bytes = kMaxBatchBytes;
  // A batch of this size or more is written by Store::WriteTable; 0: none is. That copies no whole
  // records, so they count for kMaxTableBytes instead of `batch_bytes`.
  size_t table_bytes = 0;
  // Strings of several times this size are stored in pieces of it (value_pieces.h); 0: none are.
  size_t piece_bytes = 0;
  // Elements may be stored inline and in runs, and 0.5.0 refuses the store from now on.
  bool may_use_format_6 = false;
};

// Added to by each PersistEntries that succeeds.
struct PersistStats {
  uint64_t jobs = 0;
  uint64_t batches = 0;
  uint64_t effects = 0;
  uint64_t records_written = 0;
  uint64_t records_deleted = 0;
  uint64_t records_skipped = 0;  // that ended in the same batch, or whose database did
  uint64_t removed = 0;          // collections whose elements are garbage now
  uint64_t base_reads = 0;       // records read because only a part of them changed
  uint64_t bytes_written = 0;    // keys and values
  uint64_t max_revision = 0;     // of any effect
};

// Adds what follows `job` immediately. REQUIRES: nothing of `next` is folded.
void AppendJob(PersistJob* job, PersistJob next);
// Takes what `job` has up to entry `at` out of it. REQUIRES: the job has positions, and
// job->folded.last_index <= at.index <= job->applied_index.
PersistJob TakeUpTo(PersistJob* job, const AppliedState& at);

// Replaces payloads by their outcome, each record once, so that a job which waits grows with the
// keys that change and not with the log. Stops when the outcome has reached job->batch_bytes.
//
// The store's state and applied index stay as they are, and a job that is dropped leaves no more
// than a crash would. The job is tied to this store from now on: no other job may be written to it
// first, though collectors may run. Fails as PersistEntries does, and the job is of no use then.
// REQUIRES: the job has positions, and begins right after what the store has applied.
Status FoldEntries(storage::Store* store, PersistJob* job);

// Writes the outcome of a job, each record at most once, and the applied index as one batch (or
// several such batches, see PersistJob::positions); with `sync` it is durable when OK is returned.
// What is folded is used up. `stats` may be null. On failure nothing (or only whole earlier
// batches) was written, or the store is dead and its outcome unknown (store.h):
//  - Corruption: a payload can't be read, or changes a part of a record that isn't there.
//  - Unsupported: a payload of a newer format.
//  - what Store::Write and Store::Get return.
Status PersistEntries(storage::Store* store, const PersistJob& job, bool sync, PersistStats* stats);

// The largest revision of any effect that a store has got; 0 in a new store. Corruption,
// Unsupported or what Store::Get returns.
Result<uint64_t> ReadRevision(storage::Store* store);
Status DecodeRevision(std::string_view bytes, uint64_t* revision);  // the record's value
// How far the time that revisions carry is ahead of the clock: 0 unless WriteAhead was called.
Result<int64_t> ReadAhead(storage::Store* store);
Status WriteAhead(storage::Store* store, int64_t ms);
Status DecodeAhead(std::string_view bytes, int64_t* ms);  // the record's value
// The last entry whose effects a store holds; 0, 0 in a new store.
Result<AppliedState> ReadApplied(storage::Store* store);

// The encoded membership that the store holds, as of its applied entry; empty when it holds none.
Result<std::string> ReadMembership(storage::Store* store);
// The record of the log's terms; empty when there is none.
Result<std::string> ReadTerms(storage::Store* store);
// The entries that kJoinedRecords name.
Result<std::vector<Place>> ReadJoined(storage::Store* store);
// Deletes those records, durably: for a cluster whose logs have ended.
Status ForgetJoined(storage::Store* store);
// Makes a new store that of a node which has left the group, durably; see raft::Leave.
Status WriteLeft(storage::Store* store, const AppliedState& applied, std::string_view membership,
                 uint64_t removed_at);
// 0: it hasn't.
Result<uint64_t> ReadLeft(storage::Store* store);

// The mapping of SELECT's numbers that the store holds; the initial one in a new store. Records of
// any other physical database below its `next` are dead.
Result<DatabaseMap> ReadDatabases(storage::Store* store);

// The "applied" record's value: format(1) index(u64 LE) term(u64 LE). For snapshots and tests.
std::string EncodeApplied(const AppliedState& applied);
Status DecodeApplied(std::string_view bytes, AppliedState* applied);

// Makes sure that the store belongs to this node and partition (P14): writes the identity record,
// durably, into an empty store and compares it in any other.
//  - Unsupported: another node's or partition's data, or a newer format.
//  - Corruption: a damaged identity record, or data without one.
Status CheckOrWriteIdentity(storage::Store* store, uint64_t node_id, uint32_t partition);

// The identity record's value: format(1, or kStoreFormat) node id(u64 LE) partition(u32 LE).
std::string EncodeStoreIdentity(uint64_t node_id, uint32_t partition);
Status DecodeStoreIdentity(std::string_view bytes, uint64_t* node_id, uint32_t* partition);

struct LoadStats {
  uint64_t records = 0;       // read, dead ones included
  uint64_t dead_records = 0;  // of databases that were flushed; see collect.h
  uint64_t bytes = 0;         // keys and values
};

// Fills a new keyspace from the store. On failure the keyspace is of no use. `stats` may be null.
// The keyspace's owner must not use it meanwhile.
Status LoadKeyspace(storage::Store* store, Keyspace* keyspace, LoadStats* stats);

// A meta record with its whole value, or that there is none; with its elements when it is that of a
// collection.
struct StoredRecord {
  std::string key;
  std::optional<std::string> value;
  std::unique_ptr<Collection> collection;
  Status status;  // Corruption when the collection lacks elements: the key's database may be dead
};

// Looks the keys up, in order. Whatever Store::Get returns, except that a missing record is an
// answer. For the middle of a list, the record has no value, and its collection is that middle.
Status ReadRecords(storage::Store* store, const std::vector<std::string>& keys,
                   const CollectionOptions& options, std::vector<StoredRecord>* records,
                   const ListRead& lists = {});

}  // namespace holdfast::data
