#include "storage/store/level_table.h"

#include <leveldb/db.h>
#include <leveldb/iterator.h>
#include <leveldb/write_batch.h>

#include <algorithm>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::storage {
namespace {

// No record has this key, and hardly any is before it.
constexpr std::string_view kTableMark("\0table", 6);

// A batch and sorted changes as one sequence, with the last change of each key.
class TableChanges {
 public:
  TableChanges(const StoreBatch& batch, std::span<const StoreChange> sorted) : sorted_(sorted) {
    of_batch_.reserve(batch.changes());
    batch.ForEach([this](std::string_view key, const std::string_view* value) {
      of_batch_.push_back({key, value == nullptr ? std::string_view() : *value, value == nullptr});
    });
    // A batch has its changes in one string, so a later one has a higher address.
    std::ranges::sort(of_batch_, [](const StoreChange& a, const StoreChange& b) {
      return a.key != b.key ? a.key > b.key : a.key.data() < b.key.data();
    });
  }

  // The change of the next key; null at the end. Valid as long as this object.
  const StoreChange* Take() {
    const StoreChange* const of_batch = PeekAtBatch();
    const bool is_of_batch =
        of_batch != nullptr && (sorted_.empty() || of_batch->key < sorted_.front().key);
    if (!is_of_batch && sorted_.empty()) return nullptr;
    const StoreChange* const next = is_of_batch ? of_batch : TakeSorted();
    while (PeekAtBatch() != nullptr && PeekAtBatch()->key == next->key) ++taken_of_batch_;
    return next;
  }

 private:
  const StoreChange* PeekAtBatch() const {
    if (taken_of_batch_ == of_batch_.size()) return nullptr;
    return &of_batch_[of_batch_.size() - 1 - taken_of_batch_];
  }

  const StoreChange* TakeSorted() {
    // The bytes are spread over more memory than a cache has.
    constexpr size_t kAhead = 8;
    constexpr size_t kLineBytes = 64;
    // Behind these the processor has seen that the value is read in order.
    constexpr size_t kMostFetchedBytes = 1536;
    if (sorted_.size() > kAhead) {
      const StoreChange& later = sorted_[kAhead];
      __builtin_prefetch(later.key.data());
      const size_t fetched = std::min(later.value.size(), kMostFetchedBytes);
      for (size_t at = 0; at < fetched; at += kLineBytes) __builtin_prefetch(&later.value[at]);
    }
    const StoreChange* const next = &sorted_.front();
    sorted_ = sorted_.subspan(1);
    CHECK_MSG(sorted_.empty() || next->key < sorted_.front().key, "changes are out of order");
    return next;
  }

  // Read from the back, where the first key and each key's last change are.
  std::vector<StoreChange> of_batch_;
  size_t taken_of_batch_ = 0;
  std::span<const StoreChange> sorted_;
};

// The changes that wait for LevelDB's threads, one set for each store that is being written.
class TableOffers {
 public:
  static TableOffers& All() {
    // Never destroyed: a thread of LevelDB may outlive main.
    static TableOffers* const all = new TableOffers();
    return *all;
  }

  void Make(const leveldb::Env* env, TableChanges* changes) {
    const std::lock_guard lock(mutex_);
    const bool is_first = offers_.emplace(env, Offer{changes}).second;
    CHECK_MSG(is_first, "two tables are written to one store at a time");
  }

  // Whether the changes were read. After an error the writer may get here before LevelDB's thread
  // has finished with them, so this waits for it.
  bool Withdraw(const leveldb::Env* env) {
    std::unique_lock lock(mutex_);
    const auto offer = offers_.find(env);
    CHECK(offer != offers_.end());
    reading_ended_.wait(lock, [&] { return offer->second.stage != Stage::kBeingRead; });
    const bool was_read = offer->second.stage == Stage::kRead;
    offers_.erase(offer);
    return was_read;
  }

  // The changes, which stay until EndReading. Null: none are offered, or they have been read. A
  // compaction tries a buffer again whose table has failed, but the writer gets that first error.
  TableChanges* BeginReading(const leveldb::Env* env) {
    const std::lock_guard lock(mutex_);
    const auto offer = offers_.find(env);
    if (offer == offers_.end() || offer->second.stage != Stage::kOffered) return nullptr;
    offer->second.stage = Stage::kBeingRead;
    return offer->second.changes;
  }

  void EndReading(const leveldb::Env* env) {
    const std::lock_guard lock(mutex_);
    offers_.at(env).stage = Stage::kRead;
    reading_ended_.notify_all();
  }

 private:
  enum class Stage { kOffered, kBeingRead, kRead };
  struct Offer {
    TableChanges* changes;
    Stage stage = Stage::kOffered;
  };

  std::mutex mutex_;
  std::condition_variable reading_ended_;
  std::map<const leveldb::Env*, Offer> offers_;
};

}  // namespace

leveldb::Status WriteLevelTable(leveldb::DB* db, const leveldb::Env* env, const StoreBatch& batch,
                                std::span<const StoreChange> sorted, bool* is_written) {
  TableChanges changes(batch, sorted);
  TableOffers::All().Make(env, &changes);
  const leveldb::WriteOptions unsynced;
  leveldb::Status status = db->Delete(unsynced, {kTableMark.data(), kTableMark.size()});
  // A write without a batch closes the buffer, once the manifest has the table of the one before.
  // So the first of these closes the mark's buffer, and the second waits for its table.
  if (status.ok()) status = db->Write(unsynced, nullptr);
  if (status.ok()) status = db->Write(unsynced, nullptr);
  const bool was_read = TableOffers::All().Withdraw(env);
  *is_written = status.ok() && was_read;
  if (!*is_written) return status;
  // A frame in the new log tells damage at the manifest's end from a torn tail (level_env.h).
  leveldb::WriteOptions synced;
  synced.sync = true;
  leveldb::WriteBatch nothing;
  return db->Write(synced, &nothing);
}

#ifndef HOLDFAST_NO_BUILD_TABLE
namespace {

// In buffers and tables a tag follows each key: sequence number << 8 | 1 for a put (u64 LE).
constexpr size_t kTagBytes = 8;

std::string_view WithoutTag(const leveldb::Slice& key) {
  return {key.data(), key.size() - kTagBytes};
}

uint64_t SequenceInTag(const leveldb::Slice& key) {
  return LoadFixed64(key.data() + key.size() - kTagBytes) >> 8;
}

// The sequence number of a buffer's mark, if it has one.
std::optional<uint64_t> FindTableMark(leveldb::Iterator* buffer) {
  buffer->SeekToFirst();
  while (buffer->Valid() && WithoutTag(buffer->key()) < kTableMark) buffer->Next();
  if (!buffer->Valid() || WithoutTag(buffer->key()) != kTableMark) return std::nullopt;
  return SequenceInTag(buffer->key());
}

// A buffer's records with changes in the place of its mark, for one walk from the front. The order
// is that of a table: by key, and the newest record of a key first.
class BufferWithChanges final : public leveldb::Iterator {
 public:
  BufferWithChanges(leveldb::Iterator* buffer, TableChanges* changes, uint64_t sequence)
      : buffer_(buffer), changes_(changes), sequence_(sequence) {}

  void SeekToFirst() override {
    CHECK_MSG(!has_begun_, "the changes of a table are read twice");
    has_begun_ = true;
    buffer_->SeekToFirst();
    change_ = changes_->Take();
    Next();
  }

  // At the end the last key stays valid: BuildTable reads it afterwards.
  void Next() override {
    if (buffer_->Valid() && SequenceInTag(buffer_->key()) == sequence_) buffer_->Next();
    is_valid_ = change_ != nullptr || buffer_->Valid();
    if (!is_valid_) return;
    if (change_ != nullptr && (!buffer_->Valid() || change_->key <= WithoutTag(buffer_->key()))) {
      ShowChange();
    } else {
      ShowBuffered();
    }
  }

  bool Valid() const override { return is_valid_; }
  leveldb::Slice key() const override { return key_; }
  leveldb::Slice value() const override { return value_; }
  leveldb::Status status() const override { return buffer_->status(); }
  void SeekToLast() override { CHECK(false); }
  void Seek(const leveldb::Slice&) override { CHECK(false); }
  void Prev() override { CHECK(false); }

 private:
  void ShowChange() {
    tagged_key_ = change_->key;
    AppendFixed64(&tagged_key_, sequence_ << 8 | (change_->is_deletion ? 0 : 1));
    key_ = tagged_key_;
    const bool has_value = !change_->is_deletion && !change_->value.empty();
    value_ = has_value ? leveldb::Slice(change_->value.data(), change_->value.size()) : "";
    change_ = changes_->Take();
  }

  // The bytes of a buffer's records stay where they are when its iterator moves on.
  void ShowBuffered() {
    key_ = buffer_->key();
    value_ = buffer_->value();
    CHECK_MSG(SequenceInTag(key_) < sequence_, "a store was written during the write of a table");
    buffer_->Next();
  }

  leveldb::Iterator* const buffer_;  // at the next record to show
  TableChanges* const changes_;
  const uint64_t sequence_;
  const StoreChange* change_ = nullptr;  // the next one to show
  bool has_begun_ = false;
  bool is_valid_ = false;
  leveldb::Slice key_;
  leveldb::Slice value_;
  std::string tagged_key_;
};

}  // namespace

// The Makefile has the same name. `cache` and `file` have types that LevelDB doesn't publish.
#define HOLDFAST_BUILD_TABLE                                                              \
  "_ZN7leveldb10BuildTableERKNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEEEPNS_3En" \
  "vERKNS_7OptionsEPNS_10TableCacheEPNS_8IteratorEPNS_12FileMetaDataE"
leveldb::Status BuildTableOfLevelDb(const std::string& directory, leveldb::Env* env,
                                    const leveldb::Options& options, void* cache,
                                    leveldb::Iterator* records,
                                    void* file) __asm__("__real_" HOLDFAST_BUILD_TABLE);
leveldb::Status BuildTableWithOffer(const std::string& directory, leveldb::Env* env,
                                    const leveldb::Options& options, void* cache,
                                    leveldb::Iterator* buffer,
                                    void* file) __asm__("__wrap_" HOLDFAST_BUILD_TABLE);
#undef HOLDFAST_BUILD_TABLE

// On LevelDB's background thread, or on the thread that opens a store. A mark without an offer is
// left from a crash or an error. No later offer can meet it: opening a store writes its logs to
// tables, and an error ends the store.
leveldb::Status BuildTableWithOffer(const std::string& directory, leveldb::Env* env,
                                    const leveldb::Options& options, void* cache,
                                    leveldb::Iterator* buffer, void* file) {
  const std::optional<uint64_t> mark = FindTableMark(buffer);
  TableChanges* const changes = mark.has_value() ? TableOffers::All().BeginReading(env) : nullptr;
  if (changes == nullptr) return BuildTableOfLevelDb(directory, env, options, cache, buffer, file);
  CHECK(mark.has_value());
  BufferWithChanges records(buffer, changes, *mark);
  const leveldb::Status status =
      BuildTableOfLevelDb(directory, env, options, cache, &records, file);
  CHECK_MSG(!status.ok() || !records.Valid(), "a table lacks some of its changes");
  TableOffers::All().EndReading(env);
  return status;
}
#endif

}  // namespace holdfast::storage
