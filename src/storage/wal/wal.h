// The write-ahead log: what a node's partitions have promised to remember. A change is durable when
// it is here; stores are written later and can be made again (docs/design.md#the-log-is-the-truth).
//
// # Files
//
// `<dir>/wal/<boot>-<core>-<seq>.wal`, numbers in hexadecimal with leading zeros (16, 4 and 16
// digits). The segments of one boot and core, ordered by seq, are a stream. A stream is written by
// one WalWriter in one run of the process; later runs use higher boots. Old segments are never
// appended to. All cores share the stream of core 0. In older boots each may have one of its own,
// with the records of its partitions. So a partition's records in order of (boot, seq, offset) are
// its history. All integers are little-endian.
//
// Segment header, 64 bytes:
//
//     u64 magic "HFWALSEG" | u32 format version | u32 core | u64 node id | u64 boot | u64 seq
//     | u64 end of the segment before (0 for seq 0) | u64 0 | u64 XXH3 of everything before
//
// Then frames, each starting at a multiple of 8, with zeros up to the next multiple of 8. A frame
// is one group commit: everything handed over for one write + fdatasync.
//
//     u32 length of the records in bytes, > 0 | u32 header check | u64 synced offset
//     | u64 XXH3 of the records | records | zeros to a multiple of 8
//
// Both checksums are seeded with the segment's identity (node, boot, core, seq) and the frame's
// offset, so a frame is valid at its own place only: neither leftovers nor displaced blocks pass.
// The header check (low half of XXH3 over length, synced offset and record checksum) makes the
// search for later valid frames cheap and independent of a damaged length. The synced offset says
// up to where this segment was known to be durable when the frame was written. One frame at most is
// being written at any time. Zeros up to the end of the file are the end of the log: the writer
// fills ahead with zeros, because overwriting is cheaper than growing (see kFillBytes in
// wal_writer.cc). A frame that is synced is followed by zeros at least to the end of its block, so
// that it can bypass the page cache (FileSystem::OpenMode::kDirect).
//
// Overwriting is so much cheaper that the file of a removed segment may become the next one. Until
// then its name ends with `.wal.tmp`, as that of anything that a start removes. What is left in it
// is no valid frame of the new segment. It is cut off when the segment is finished or the log
// rests, and after a crash as a torn tail.
//
// Record: u8 kind, then varints: partition, term, and
//
//     1 no-op, 2 data, 3 configuration:  index, payload length, payload bytes
//     4 hard state:                      vote (node id, 0 = none)
//     5 reset:                           index. The log of the partition starts behind (term,
//                                        index); every earlier entry record of it is void. Written
//                                        after a snapshot that replaces the log was installed.
//
// An entry record replaces every earlier entry of its partition with the same or a higher index.
// An unknown kind stops recovery with kUnsupported: skipping it could lose a promise.
//
// # How far the log was durable
//
// A frame says that the ones before it were durable. Nothing in the log says so of its last frame.
// `<dir>/wal/<core>.synced`, with the core as four hexadecimal digits, does:
//
//     u64 magic "HFSYNCED" | u64 node id | u64 boot | u64 seq | u64 synced offset in that segment
//     | u64 highest term of any partition | u32 core | u32 0 | u64 XXH3 of everything before
//
// It is overwritten when the log has had nothing to write for some ms, and not synced then:
// whatever version of it survives a crash tells the truth, since it speaks of what was durable
// before. It is synced when the log was idle for a second, and when it ends. Only the one of the
// newest boot means something. Releases that don't know it leave it alone.
//
// # How far the stores were
//
// When all entries of a partition are removed, no gap shows that its store has lost some.
// `<dir>/wal/applied` does. At 16 times the number of each partition it has
//
//     u64 index that was synced in its store | u64 XXH3 of that, seeded with node id + partition
//
// It is overwritten and not synced: any version tells the truth, and what isn't valid says nothing.
//
// # Torn tail or corruption (docs/pitfalls.md P42)
//
// A crash may leave any part of the one frame that was being written. So the first invalid frame of
// a segment (or an invalid header) is a torn tail iff all of these hold:
//  1. the segment belongs to the newest boot. When a boot's segments exist, the recovery before it
//     had ended, and had cut every older tail durably;
//  2. it is the last of its stream. A segment is created only when the one before is durable;
//  3. no valid frame stands behind it whose synced offset is greater than the invalid offset (of
//     the very next one the header is enough). That proves that the damaged place was durable;
//  4. the stream's `.synced` file names no later place either.
// A torn tail is cut off durably; a segment with a torn header is replaced by an empty one. What
// stays of the last frame is written and synced once more, because after `kill -9` or a failed
// fdatasync it may be readable without being on disk. Anything else is kCorruption and names file
// and offset, unless the caller can do with less than there was (WalDamage). A crash during
// recovery is harmless: cutting is idempotent, and no segment of a newer boot exists before
// recovery has returned OK.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/durations.h"
#include "base/shared_bytes.h"
#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::storage {

inline constexpr uint32_t kWalFormatVersion = 1;

// The numbers are stored; never change one.
enum class WalKind : uint8_t {
  kNoop = 1,
  kData = 2,
  kConfiguration = 3,
  kHardState = 4,
  kReset = 5,
};

// What a voter must not forget.
struct HardState {
  uint64_t term = 0;
  uint64_t vote = 0;  // node id, 0 = none in this term

  bool operator==(const HardState&) const = default;
};

using HardStates = std::map<uint32_t, HardState>;  // by partition

// For each partition the highest index whose effects are in its store and synced there.
using AppliedIndexes = absl::flat_hash_map<uint32_t, uint64_t>;

// Records on their way to the log, encoded as they are added. One thread at a time.
class WalBatch {
 public:
  WalBatch() = default;
  WalBatch(WalBatch&&) noexcept = default;
  WalBatch& operator=(WalBatch&&) noexcept = default;

  // REQUIRES: `kind` is kNoop, kData or kConfiguration; index > 0; the payload is below 2 GiB.
  void AddEntry(WalKind kind, uint32_t partition, uint64_t term, uint64_t index,
                std::string_view payload);
  // The same; null: empty. A large payload isn't copied, but kept until Clear.
  void AddEntry(WalKind kind, uint32_t partition, uint64_t term, uint64_t index,
                const SharedBytes& payload);
  void AddHardState(uint32_t partition, uint64_t term, uint64_t vote);
  void AddReset(uint32_t partition, uint64_t term, uint64_t index);

  // Encoded size.
  size_t bytes() const { return bytes_.size() + kept_bytes_; }
  bool empty() const { return bytes_.empty(); }
  // Appends the encoded records in pieces, which are valid until the batch changes.
  void AppendTo(std::vector<std::string_view>* pieces) const;

  // Forgets the records but keeps a buffer of reasonable size.
  void Clear();

  // Consecutive entries of one partition: what removal has to know. Also stands for a reset.
  struct Run {
    uint32_t partition;
    uint64_t first;  // replaces every earlier entry with this index or above
    uint64_t last;
  };
  const std::vector<Run>& runs() const { return runs_; }
  const std::vector<std::pair<uint32_t, HardState>>& hard_states() const { return hard_states_; }

 private:
  void AddEntryHead(WalKind kind, uint32_t partition, uint64_t term, uint64_t index,
                    size_t payload_bytes);

  std::string bytes_;  // all records, without the payloads in kept_
  struct Kept {
    size_t position;  // in bytes_, where the payload belongs
    SharedBytes payload;
  };
  std::vector<Kept> kept_;
  size_t kept_bytes_ = 0;
  std::vector<Run> runs_;
  std::vector<std::pair<uint32_t, HardState>> hard_states_;
};

struct WalIdentity {
  uint64_t node_id = 0;
  uint64_t boot = 0;
  uint32_t core = 0;  // < 65536
};

// Which entries a segment holds, in terms that survive overwriting.
//
// Removing a segment must never bring back an entry that it had replaced. Example: segment 1 holds
// index 10 to 12 of term 1, segment 2 replaces 10 by one of term 2, and 10 is applied. Were segment
// 2 removed while segment 1 stays, replay would find 11 and 12 of term 1. So a segment goes only if
// no older segment that stays holds entries of the same partitions above the applied index, or at
// it: by the term that it finds there, replay tells whether the entries behind belong to the store.
//
// The segments that stay may begin with entries whose predecessors are gone. Example: segment 1
// ends with index 30 of term 1, segment 2 holds 31 of term 1 and then 29 of term 2, and 28 is
// applied. All that segment 1 has is applied or replaced, so it goes, and 31 is void: what comes
// later replaces it.
struct WalIndexRange {
  uint64_t highest = 0;  // as written
  uint64_t live = 0;     // highest that no later record has replaced
};

// A segment that is complete.
struct WalSegment {
  std::string path;
  uint64_t boot = 0;
  uint32_t core = 0;
  uint64_t seq = 0;
  uint64_t bytes = 0;
  absl::flat_hash_map<uint32_t, WalIndexRange> ranges;
};

// The segments of older boots, until everything in them is in the stores. Shared by the writers of
// all cores. Any thread.
class OldSegments {
 public:
  OldSegments(FileSystem* fs, std::string directory, std::vector<WalSegment> segments,
              const HardStates& hard_states);

  // See WalOptions::outbox. Before anything is removed.
  void set_outbox(std::string outbox) { outbox_ = std::move(outbox); }

  // Durably removes the segments that aren't needed any more by the applied indexes of all calls so
  // far. UINT64_MAX stands for a partition that this node no longer keeps. Removes nothing before
  // the hard states of all partitions have been taken over by writers: they exist nowhere else.
  Status RemoveObsolete(const AppliedIndexes& applied);

  // For WalWriter: the partition's hard state is durable in a newer boot.
  void TakeOver(const HardStates& hard_states);
  // For WalWriter: a durable record of a newer boot replaces the partition's entries from `first`.
  void Replace(uint32_t partition, uint64_t first);
  // The highest index of the partition in what is left, 0 when nothing is left.
  uint64_t Highest(uint32_t partition) const;

  size_t segments() const;
  uint64_t bytes() const;

 private:
  FileSystem* const fs_;
  const std::string directory_;
  std::string outbox_;
  mutable std::mutex mutex_;
  std::vector<WalSegment> segments_;  // in order of replay
  AppliedIndexes applied_;
  absl::flat_hash_set<uint32_t> waiting_;  // partitions whose hard state no writer has taken over
};

struct WalOptions {
  uint64_t segment_bytes = uint64_t{64} << 20;  // a new segment when a frame would exceed it
  // What is appended together is divided into frames of at most so many bytes. A batch is never
  // divided, and has to be below 4 GiB.
  uint64_t frame_bytes = uint64_t{1} << 30;
  bool sync = true;  // false: fdatasync only when a segment ends; a crash loses acknowledged frames
  // Zeros follow a synced frame up to a multiple of this. Less than a block is for tests whose
  // segments are hardly larger.
  uint64_t block_bytes = FileSystem::kBlockBytes;
  // A directory in that of the log that removed segments go to, instead of being deleted. Empty:
  // none. A segment that can't go there stays where it is.
  std::string outbox;
  // Without an outbox, so many removed segments are kept to be used again while the disk has room.
  size_t spare_segments = 0;
  bool notes_applied = false;  // RemoveObsolete keeps the file `applied`
  // What recovery returned; null when there were no older segments.
  std::shared_ptr<OldSegments> old_segments;
};

// Writes one stream. One thread at a time (LogThread). After any failure the writer is dead:
// every later call returns the first error and touches no file (P40).
class WalWriter {
 public:
  // Creates the directory when missing, and the stream's first segment with `hard_states`: those
  // that recovery returned. Durable at return. REQUIRES: recovery of this directory has returned OK
  // in this boot; node_id and boot are not 0.
  static Result<std::unique_ptr<WalWriter>> Create(FileSystem* fs, const std::string& directory,
                                                   const WalIdentity& identity,
                                                   const WalOptions& options,
                                                   const HardStates& hard_states);
  ~WalWriter();
  WalWriter(const WalWriter&) = delete;
  WalWriter& operator=(const WalWriter&) = delete;

  // Writes the batches, as a rule as one frame, and makes them durable unless sync is off. Empty
  // batches are skipped. kInvalidArgument, without killing the writer, when one exceeds 4 GiB - 1.
  Status Append(std::span<const WalBatch> batches);
  Status Append(const WalBatch& batch) { return Append({&batch, 1}); }

  // Begins a new segment, unless the active one is still empty, and removes what can be.
  Status Rotate();

  // Notes outside of the log how far it is durable, if that has changed (see above). `durable`:
  // syncs the note, too.
  Status NoteSynced(bool durable);

  // Nothing is written for a while: removes spare segments, and what is left of one in the active.
  Status Rest();

  // Removes old segments and complete segments of this stream that aren't needed any more.
  // `applied` as in OldSegments; partitions that it does not name count as applied up to what
  // earlier calls said.
  Status RemoveObsolete(const AppliedIndexes& applied);

  // OK while the writer is alive.
  const Status& status() const { return status_; }
  // Bytes of this stream's segments on disk, the active one included.
  uint64_t bytes() const;
  size_t segments() const { return complete_.size() + 1; }
  uint64_t syncs() const { return syncs_; }
  // How long the syncs of frames took. Any thread.
  const Durations& sync_times() const { return sync_times_; }

 private:
  WalWriter(FileSystem* fs, std::string directory, const WalIdentity& identity,
            const WalOptions& options);
  Status StartSegment();
  Status FinishSegment();
  Result<std::unique_ptr<WritableFile>> OpenSegmentFile(const std::string& path);
  Status CutLeftovers();
  Status RemoveOrSpare(const WalSegment& segment, bool has_room);
  Status RemoveSpares();
  Status NoteApplied(const AppliedIndexes& applied);
  Status WriteFrame(std::span<const std::string_view> records, size_t bytes);
  Status AppendTogether(std::span<const WalBatch> batches, uint64_t bytes);
  Status AppendFrame(std::span<const WalBatch> batches, size_t bytes);
  void Remember(std::span<const WalBatch> batches);
  Status Die(Status status);

  FileSystem* const fs_;
  const std::string directory_;
  const WalIdentity identity_;
  const WalOptions options_;

  Status status_;
  std::unique_ptr<WritableFile> file_;
  WalSegment active_;
  uint64_t seed_ = 0;    // of the active segment's checksums
  uint64_t end_ = 0;     // where the next frame goes
  uint64_t synced_ = 0;  // bytes of the active segment known to be durable
  uint64_t filled_ = 0;  // the file's size: zeros from end_ up to here, or leftovers
  bool has_leftovers_ = false;
  uint64_t previous_end_ = 0;  // of the segment before
  uint64_t next_seq_ = 0;
  bool has_frames_ = false;  // the active segment holds more than hard states
  uint64_t syncs_ = 0;
  Durations sync_times_;

  std::unique_ptr<WritableFile> note_;  // the `.synced` file
  uint64_t noted_seq_ = 0;              // what it says
  uint64_t noted_offset_ = 0;
  bool note_is_durable_ = false;
  std::unique_ptr<WritableFile> applied_note_;  // the file `applied`

  std::vector<WalSegment> complete_;                    // in order of seq
  std::vector<WalSegment> spares_;                      // only path and bytes count
  HardStates hard_states_;                              // latest of every partition
  absl::flat_hash_map<uint32_t, uint64_t> last_index_;  // of every partition seen
  AppliedIndexes applied_;
};

// One record as recovery shows it. The payload is valid during the call.
struct WalRecord {
  WalKind kind = WalKind::kNoop;
  uint32_t partition = 0;
  uint64_t term = 0;
  uint64_t index = 0;  // entries and reset
  uint64_t vote = 0;   // hard state
  std::string_view payload;
};

// Decodes the record at the front of `*bytes` and removes it from there. kCorruption, or
// kUnsupported for an unknown kind.
Status DecodeWalRecord(std::string_view* bytes, WalRecord* record);

struct WalRecovery {
  HardStates hard_states;  // the latest of every partition
  std::shared_ptr<OldSegments> old_segments;

  uint64_t segments = 0;
  uint64_t frames = 0;
  uint64_t records = 0;
  uint64_t bytes = 0;       // of valid frames
  uint64_t torn_tails = 0;  // cut off now
  uint64_t torn_bytes = 0;
};

// The end of a stream that had been durable and can't be read any more: a sector was lost or
// changed, or the file is gone.
struct WalDamage {
  std::string path;     // of the segment
  uint64_t offset = 0;  // what comes before it is intact; 0: nothing is
  std::string what;     // with path and offset
  std::string note_path;
  std::string note;   // the `.synced` file that goes with it
  uint64_t term = 0;  // at least the highest one that was in the log, if known; else 0
};

// Reads everything that older boots left in `directory` and hands it to `visitor` in order (boot,
// core, seq, offset); cuts torn tails. An error of `visitor` ends recovery and is returned.
// `boot` is the number of this start. Run it before the first WalWriter of this boot is created.
//  - kCorruption: damage that no crash explains. With `damages`, the damaged end of a stream of the
//    newest boot is added there instead, and counts as if it had never been written. Then nothing
//    is cut off until CutDamage.
//  - kUnsupported: a newer format, another node's segment, or a segment whose boot is not below
//    `boot` (the identity file was restored from an old copy).
Result<WalRecovery> RecoverWal(FileSystem* fs, const std::string& directory, uint64_t node_id,
                               uint64_t boot, absl::FunctionRef<Status(const WalRecord&)> visitor,
                               std::vector<WalDamage>* damages = nullptr);

// An index that was once synced in the partition's store; 0 when none is known.
Result<uint64_t> ReadNotedApplied(FileSystem* fs, const std::string& directory, uint64_t node_id,
                                  uint32_t partition);
// Durably, for all partitions: before a store is replaced by one that may have less.
Status ForgetNotedApplied(FileSystem* fs, const std::string& directory);

// Durably removes what is damaged. Until the first writer of this boot is created, recovery finds
// the damage again: a crash meanwhile doesn't hide it.
Status CutDamage(FileSystem* fs, const WalDamage& damage);

}  // namespace holdfast::storage
