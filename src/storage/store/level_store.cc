// Stores in LevelDB.
#include <leveldb/cache.h>
#include <leveldb/comparator.h>
#include <leveldb/db.h>
#include <leveldb/env.h>
#include <leveldb/filter_policy.h>
#include <leveldb/iterator.h>
#include <leveldb/write_batch.h>

#include <algorithm>
#include <atomic>
#include <cstdarg>
#include <cstdio>
#include <future>
#include <map>
#include <mutex>
#include <sstream>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/log.h"
#include "storage/io_thread.h"
#include "storage/store/level_env.h"
#include "storage/store/level_table.h"
#include "storage/store/store.h"
#include "storage/store/store_batch.h"
#include "storage/store/table_check.h"
#include "storage/store/value_store.h"

namespace holdfast::storage {
namespace {

// LevelDB schedules at most one task for each open store.
constexpr size_t kMaxBackgroundTasks = 65536;

// What a record takes in a write buffer beside its bytes: a sequence number, and a node of the
// list.
constexpr uint64_t kBufferedBytesOfRecord = 32;

// Keys before and behind those of all records; see CompactRange.
constexpr std::string_view kFirstKey("\0", 1);
constexpr std::string_view kLastKey = "\xff\xff\xff\xff\xff\xff\xff\xff";

leveldb::Slice ToSlice(std::string_view bytes) { return {bytes.data(), bytes.size()}; }
std::string_view ToView(const leveldb::Slice& slice) { return {slice.data(), slice.size()}; }

// LevelDB's own log lines, at the lowest level.
class DebugLogger final : public leveldb::Logger {
 public:
  void Logv(const char* format, std::va_list arguments) override {
    char line[500];
    std::vsnprintf(line, sizeof line, format, arguments);
    LogDebug("leveldb: {}", line);
  }
};

// LevelDB's usual order, under its name. Its own calls memcmp, thirty times for each record that is
// written, though most keys differ within a word or two.
class ByteOrder final : public leveldb::Comparator {
 public:
  int Compare(const leveldb::Slice& a, const leveldb::Slice& b) const override {
    constexpr size_t kWord = sizeof(uint64_t);
    constexpr size_t kMostByWords = 64;
    const size_t both = std::min(a.size(), b.size());
    if (both < kWord || both > kMostByWords) return a.compare(b);
    for (size_t next = 0; next < both; next += kWord) {
      const size_t at = std::min(next, both - kWord);  // the last two words may overlap
      const uint64_t of_a = LoadFixed64BE(a.data() + at);
      const uint64_t of_b = LoadFixed64BE(b.data() + at);
      if (of_a != of_b) return of_a < of_b ? -1 : 1;
    }
    return a.size() < b.size() ? -1 : a.size() > b.size() ? 1 : 0;
  }
  const char* Name() const override { return usual_->Name(); }
  void FindShortestSeparator(std::string* start, const leveldb::Slice& limit) const override {
    usual_->FindShortestSeparator(start, limit);
  }
  void FindShortSuccessor(std::string* key) const override { usual_->FindShortSuccessor(key); }

 private:
  const leveldb::Comparator* const usual_ = leveldb::BytewiseComparator();
};

// LevelDB's Bloom filter, under its name. A block with only unfiltered keys gets one of two bytes,
// with all bits set, which any release reads as "may match".
class SparingFilter final : public leveldb::FilterPolicy {
 public:
  explicit SparingFilter(const LevelStoreOptions& options)
      : bloom_(leveldb::NewBloomFilterPolicy(options.bloom_bits_per_key)),
        prefix_(options.unfiltered_prefix) {}
  const char* Name() const override { return bloom_->Name(); }
  void CreateFilter(const leveldb::Slice* keys, int n, std::string* filter) const override {
    if (prefix_.empty() || n == 0 || !keys[0].starts_with(prefix_) ||
        !keys[n - 1].starts_with(prefix_)) {
      return bloom_->CreateFilter(keys, n, filter);
    }
    filter->append("\xff\x01");  // the bits, and the number of probes
  }
  bool KeyMayMatch(const leveldb::Slice& key, const leveldb::Slice& filter) const override {
    return bloom_->KeyMayMatch(key, filter);
  }

 private:
  const std::unique_ptr<const leveldb::FilterPolicy> bloom_;
  const std::string prefix_;
};

// What the stores of a factory share.
struct Shared {
  Shared(FileSystem* files, const LevelStoreOptions& wanted)
      : fs(files),
        options(wanted),
        cache(leveldb::NewLRUCache(wanted.block_cache_bytes)),
        filter(wanted),
        background("leveldb", kMaxBackgroundTasks) {}

  // REQUIRES: !failure.ok().
  Status Report(const std::string& store, const leveldb::Status& failure) const {
    const std::string message = store + ": " + failure.ToString();
    return Report(store,
                  failure.IsCorruption() ? Status::Corruption(message) : Status::IoError(message));
  }
  Status Report(const std::string& store, Status status) const {
    if (status.code() == Code::kCorruption && options.on_damage) options.on_damage(store, status);
    return status;
  }

  FileSystem* const fs;
  const LevelStoreOptions options;
  const std::unique_ptr<leveldb::Cache> cache;
  const SparingFilter filter;
  DebugLogger logger;
  const ByteOrder order;
  // StoreFactory::LimitMemory. LevelDB fixes its own sizes when a store is opened.
  std::atomic<uint64_t> most_buffered{0};
  std::atomic<uint64_t> most_cached{0};
  std::atomic<uint64_t> buffered{0};  // the sum of LevelStore::buffered_
  std::atomic<uint64_t> open_stores{0};
  std::atomic<bool> takes_tables{kHasBuildTable};  // until LevelDB has ignored one
  std::atomic<bool> allows_value_files{false};
  IoThread background;
};

class LevelStore final : public Store {
 public:
  LevelStore(std::shared_ptr<Shared> shared, std::string path)
      : shared_(std::move(shared)),
        env_(NewLevelEnv(shared_->fs, &shared_->background, LevelGuards::kOn,
                         shared_->options.tables.get())),
        path_(std::move(path)) {
    ++shared_->open_stores;
  }
  ~LevelStore() override {
    ForgetBuffered();
    --shared_->open_stores;
  }

  // REQUIRES: LevelDB isn't open, and no other thread asks for it.
  Status Open(bool is_new) {
    leveldb::Options options;
    options.create_if_missing = is_new;
    options.comparator = &shared_->order;
    options.paranoid_checks = true;
    options.env = env_->env();
    options.info_log = &shared_->logger;
    options.write_buffer_size = shared_->options.write_buffer_bytes;
    options.max_open_files = shared_->options.max_open_files;
    options.block_cache = shared_->cache.get();
    options.max_file_size = shared_->options.max_file_bytes;
    options.filter_policy = &shared_->filter;
    options.compression =
        shared_->options.compress ? leveldb::kSnappyCompression : leveldb::kNoCompression;
    leveldb::DB* db = nullptr;
    const leveldb::Status opened = leveldb::DB::Open(options, path_, &db);
    db_.reset(db);
    opened_manifest_bytes_ = ManifestBytes();
    return Judge(opened);
  }

  Status Write(const StoreBatch& batch, bool sync) override {
    const std::lock_guard<std::mutex> lock(writer_mutex_);
    RETURN_IF_ERROR(status());
    leveldb::WriteOptions options;
    options.sync = sync;
    // LevelDB then begins the next buffer by itself.
    if (buffered_ > shared_->options.write_buffer_bytes) ForgetBuffered();
    RETURN_IF_ERROR(Judge(db_->Write(options, LevelBatch(batch))));
    const uint64_t bytes = batch.bytes() + batch.changes() * kBufferedBytesOfRecord;
    shared_->buffered += bytes;
    buffered_ += bytes;
    return HasBufferedTooMuch() ? BeginNextBuffer() : Status::Ok();
  }

  Status WriteTable(StoreBatch* batch, std::span<const StoreChange> sorted) override {
    if (TakesTables()) {
      const std::lock_guard<std::mutex> lock(writer_mutex_);
      RETURN_IF_ERROR(status());
      bool is_written = false;
      RETURN_IF_ERROR(Judge(WriteLevelTable(db_.get(), env_->env(), *batch, sorted, &is_written)));
      ForgetBuffered();
      if (is_written) return Status::Ok();
      LogNotice("this LevelDB takes no tables: all batches go through its log");
      shared_->takes_tables = false;
    }
    return Store::WriteTable(batch, sorted);
  }

  bool TakesTables() const override { return shared_->takes_tables; }

  Status Sync() override { return Write(StoreBatch(), true); }

  Status Get(std::string_view key, std::string* value) override {
    const Db db = Use();
    RETURN_IF_ERROR(status());
    const uint64_t most_cached = shared_->most_cached;
    if (most_cached != 0 && shared_->cache->TotalCharge() > most_cached) shared_->cache->Prune();
    const leveldb::Status got = db->Get(Reading(), ToSlice(key), value);
    // Not an error of the store, so Judge isn't asked.
    if (got.IsNotFound()) return Status::NotFound("no such record");
    return JudgeRead(got);
  }

  Status Scan(std::string_view start, std::string_view end,
              absl::FunctionRef<bool(std::string_view, std::string_view)> visitor) override {
    RETURN_IF_ERROR(status());
    Iterator it(this);
    for (it.Seek(start); it.Valid(); it.Next()) {
      if ((!end.empty() && it.key() >= end) || !visitor(it.key(), it.value())) break;
    }
    return it.status();
  }

  std::unique_ptr<StoreIterator> NewIterator() override { return std::make_unique<Iterator>(this); }

  uint64_t ApproximateBytes(std::string_view start, std::string_view end) override {
    const std::string last(64, '\xff');
    const leveldb::Range range(ToSlice(start), ToSlice(end.empty() ? last : end));
    uint64_t bytes = 0;
    if (const Db db = Use()) db->GetApproximateSizes(&range, 1, &bytes);
    return bytes;
  }

  Status CompactRange(std::string_view start, std::string_view end) override {
    RETURN_IF_ERROR(status());
    // LevelDB moves everything in the range down to the lowest level that holds some of it, and
    // drops what is deleted on the way; what is on that level already it does not touch. There, a
    // value may lie beside its own deletion: the buffer holds both, and its file goes down as far
    // as nothing is in the way. So the buffer is written out first.
    // Then two deletions of keys that don't exist span the range, and all
    // of it is moved.
    WriteBufferOut();
    StoreBatch bounds;
    bounds.Delete(start.empty() ? kFirstKey : start);
    bounds.Delete(end.empty() ? kLastKey : end);
    RETURN_IF_ERROR(Write(bounds, /*sync=*/false));
    const leveldb::Slice first = ToSlice(start);
    const leveldb::Slice last = ToSlice(end);
    if (const Db db = Use())
      db->CompactRange(start.empty() ? nullptr : &first, end.empty() ? nullptr : &last);
    return status();
  }

  // Compacting a range before all keys does nothing else. The buffer's log is removed then.
  void WriteBufferOut() override {
    const leveldb::Slice before("", 0);
    ForgetBuffered();
    if (const Db db = Use()) db->CompactRange(&before, &before);
  }

  // Each table adds its first and last key to the manifest, which LevelDB writes anew only when it
  // is opened.
  Result<Tidied> Tidy(const TidyStep& step) override {
    const std::lock_guard<std::mutex> writing(writer_mutex_);
    RETURN_IF_ERROR(status());
    const uint64_t bytes = ManifestBytes();
    const uint64_t slack = shared_->options.manifest_slack_bytes;
    const bool has_room = bytes + buffered_ <= step.room_bytes;
    if (bytes <= slack || bytes == opened_manifest_bytes_ || !has_room) return Tidied::kAll;
    if (bytes <= slack + 2 * ListTables().size()) return Tidied::kAll;
    // Readers would wait for these, too.
    WriteBufferOut();
    std::promise<void> is_idle;
    const std::future<void> compactions = is_idle.get_future();
    CHECK(shared_->background.TryPost([end = std::move(is_idle)]() mutable { end.set_value(); }));
    compactions.wait();
    const std::lock_guard<std::mutex> lock(db_mutex_);
    if (db_.use_count() > 1) return Tidied::kButForReaders;
    db_.reset();
    RETURN_IF_ERROR(Open(/*is_new=*/false));
    return Tidied::kAll;
  }

  std::vector<std::string> Files() override {
    std::vector<std::string> files;
    for (const auto& [file, bytes] : FileSizes()) files.push_back(file);
    return files;
  }

  Scrubbed Scrub(const std::string& file) override {
    const uint64_t bytes = FileSizes()[file];
    const Status checked = bytes == 0 ? Status::Ok() : CheckFile(file, bytes);
    if (checked.ok() || !FileSizes().contains(file)) return {Status::Ok(), bytes};
    if (checked.code() == Code::kCorruption && file.ends_with(".log")) {
      WriteBufferOut();
      if (!FileSizes().contains(file)) return {checked, bytes, /*is_rewritten=*/true};
    }
    return {shared_->Report(path_, checked), bytes};
  }

  Status status() const override {
    if (dead_.load(std::memory_order_acquire)) {
      const std::lock_guard<std::mutex> lock(mutex_);
      return status_;
    }
    // The failure may have happened where LevelDB does not look: when a log file was closed, or in
    // a compaction.
    return env_->failure();
  }

 private:
  // Keeps LevelDB open. Null: the store is dead, since it couldn't be opened again.
  using Db = std::shared_ptr<leveldb::DB>;
  Db Use() const {
    const std::lock_guard<std::mutex> lock(db_mutex_);
    return db_;
  }

  // LevelDB's goes on behind a damaged block, where older versions of its records show through.
  class Iterator final : public StoreIterator {
   public:
    explicit Iterator(LevelStore* store)
        : store_(store),
          db_(store->Use()),
          it_(db_ != nullptr ? db_->NewIterator(Scanning()) : leveldb::NewEmptyIterator()) {}
    void Seek(std::string_view key) override {
      it_->Seek(ToSlice(key));
      NoteStatus();
    }
    void SeekBefore(std::string_view key) override {
      Seek(key);
      it_->Valid() ? it_->Prev() : it_->SeekToLast();
      NoteStatus();
    }
    void Prev() override {
      CHECK(it_->Valid());
      it_->Prev();
      NoteStatus();
    }
    void Next() override {
      CHECK(it_->Valid());
      it_->Next();
      NoteStatus();
    }
    bool Valid() const override { return status_.ok() && it_->Valid(); }
    std::string_view key() const override { return ToView(it_->key()); }
    std::string_view value() const override { return ToView(it_->value()); }
    Status status() const override { return status_.ok() ? store_->status() : status_; }

   private:
    void NoteStatus() {
      if (status_.ok() && !it_->status().ok()) status_ = store_->JudgeRead(it_->status());
    }

    Status status_;
    LevelStore* const store_;
    const Db db_;
    const std::unique_ptr<leveldb::Iterator> it_;
  };

  // The buffers that are being filled get half of the limit, and those that are being written out
  // the other half. A store below its even share goes on, so that no tiny table is made.
  bool HasBufferedTooMuch() const {
    const uint64_t most = shared_->most_buffered / 2;
    return most != 0 && shared_->buffered > most && buffered_ > most / shared_->open_stores;
  }

  // That is what a write without a batch does. It waits only while the buffer before this one is
  // still being written out.
  Status BeginNextBuffer() {
    ForgetBuffered();
    return Judge(db_->Write(leveldb::WriteOptions(), nullptr));
  }

  void ForgetBuffered() { shared_->buffered -= buffered_.exchange(0); }

  static leveldb::ReadOptions Reading() {
    leveldb::ReadOptions options;
    options.verify_checksums = true;  // of blocks that come from the disk
    return options;
  }

  // For starts, which load all records, and for snapshots: they read each record once.
  static leveldb::ReadOptions Scanning() {
    leveldb::ReadOptions options = Reading();
    options.fill_cache = false;
    return options;
  }

  // A line " number:bytes[first key .. last key]" for each.
  std::string ListTables() const {
    std::string tables;
    if (const Db db = Use()) CHECK(db->GetProperty("leveldb.sstables", &tables));
    return tables;
  }

  uint64_t ManifestBytes() const {
    uint64_t bytes = 0;
    for (const auto& [file, synced] : env_->FramedFiles()) {
      if (!file.ends_with(".log")) bytes += synced;
    }
    return bytes;
  }

  // The directory also has tables that are being written, or are about to go.
  std::map<std::string, uint64_t> FileSizes() {
    std::map<std::string, uint64_t> files = env_->FramedFiles();
    std::istringstream lines(ListTables());
    for (std::string line; std::getline(lines, line);) {
      uint64_t number, bytes;
      char colon;
      if (std::istringstream(line) >> number >> colon >> bytes) {
        files[fmt::format("{}/{:06}.ldb", path_, number)] = bytes;
      }
    }
    return files;
  }

  Status CheckFile(const std::string& path, uint64_t bytes) {
    auto file = shared_->fs->OpenUncached(path);
    if (file.status().code() == Code::kNotFound) return Status::Corruption(path + " is missing");
    RETURN_IF_ERROR(file.status());
    const Result<uint64_t> size = shared_->fs->FileSize(path);
    if (size.ok() && size.value() < bytes) return Status::Corruption(path + " has lost its end");
    if (!path.ends_with(".ldb")) return CheckFrames(std::move(file).value(), path, bytes);
    const Status status = CheckTable(*file.value(), bytes);
    return status.ok() ? status : Status(status.code(), path + ": " + status.message());
  }

  Status JudgeRead(const leveldb::Status& got) {
    return got.IsCorruption() ? shared_->Report(path_, got) : Judge(got);
  }

  // Makes any error the end of this instance. The environment may know of an earlier one.
  Status Judge(const leveldb::Status& got) {
    RETURN_IF_ERROR(status());
    if (got.ok()) return Status::Ok();
    const std::lock_guard<std::mutex> lock(mutex_);
    if (status_.ok()) {
      status_ = shared_->Report(path_, got);
      dead_.store(true, std::memory_order_release);
    }
    return status_;
  }

  const std::shared_ptr<Shared> shared_;
  const std::unique_ptr<LevelEnv> env_;
  const std::string path_;
  mutable std::mutex db_mutex_;
  Db db_;  // changed with both db_mutex_ and writer_mutex_, and read with either
  uint64_t opened_manifest_bytes_ = 0;
  std::atomic<uint64_t> buffered_{0};  // in the buffer that is being filled, roughly
  // Keeps other writes from between a table's mark and its records (level_table.h).
  std::mutex writer_mutex_;
  std::atomic<bool> dead_{false};
  mutable std::mutex mutex_;
  Status status_;
};

class LevelStoreFactory final : public StoreFactory {
 public:
  LevelStoreFactory(FileSystem* fs, const LevelStoreOptions& options)
      : shared_(std::make_shared<Shared>(fs, options)) {}

  Result<std::unique_ptr<Store>> Open(const std::string& path) override {
    FileSystem* const fs = shared_->fs;
    RETURN_IF_ERROR(RemoveTree(fs, Doomed(path)));
    RETURN_IF_ERROR(fs->CreateDirectory(path));
    RETURN_IF_ERROR(fs->SyncDirectory(DirectoryOf(path)));
    auto is_new = IsNew(path);
    if (!is_new.ok()) return shared_->Report(path, is_new.status());

    auto tables = std::make_unique<LevelStore>(shared_, path);
    RETURN_IF_ERROR(tables->Open(is_new.value()));
    return ValueStore::Open(std::move(tables),
                            {fs, path, &shared_->options, &shared_->allows_value_files});
  }

  // Renamed first: a half removed store must not be found by Open, which would make a new one out
  // of leftover logs.
  Status Destroy(const std::string& path) override {
    FileSystem* const fs = shared_->fs;
    RETURN_IF_ERROR(RemoveTree(fs, Doomed(path)));
    auto exists = fs->Exists(path);
    if (!exists.ok()) return exists.status();
    if (!exists.value()) return Status::Ok();
    RETURN_IF_ERROR(Rename(path, Doomed(path)));
    return RemoveTree(fs, Doomed(path));
  }

  Status Rename(const std::string& from, const std::string& to) override {
    FileSystem* const fs = shared_->fs;
    auto exists = fs->Exists(to);
    if (!exists.ok()) return exists.status();
    if (exists.value()) return Status::InvalidArgument(to + " exists");
    RETURN_IF_ERROR(fs->Rename(from, to));
    RETURN_IF_ERROR(fs->SyncDirectory(DirectoryOf(to)));
    return DirectoryOf(from) == DirectoryOf(to) ? Status::Ok()
                                                : fs->SyncDirectory(DirectoryOf(from));
  }

  Result<bool> Exists(const std::string& path) override {
    return shared_->fs->Exists(path + "/CURRENT");
  }

  void LimitMemory(const StoreMemory& most) override {
    shared_->most_buffered = most.write_buffers;
    // The cache keeps to its own size without help.
    const bool is_smaller = most.block_cache < shared_->options.block_cache_bytes;
    shared_->most_cached = is_smaller ? most.block_cache : 0;
  }

  void AllowValueFiles() override { shared_->allows_value_files = true; }

  StoreMemory memory() const override {
    return {.write_buffers = shared_->buffered, .block_cache = shared_->cache->TotalCharge()};
  }

 private:
  static std::string Doomed(const std::string& path) { return path + ".removed"; }

  // A store is made only where nothing of one is found: LevelDB itself would make an empty one
  // when CURRENT is lost.
  Result<bool> IsNew(const std::string& path) {
    auto names = shared_->fs->List(path);
    if (!names.ok()) return names.status();
    bool has_data = false;
    for (const std::string& name : names.value()) {
      if (name == "CURRENT") return false;
      has_data = has_data || name.ends_with(".ldb") || name.ends_with(".log") ||
                 name.ends_with(kValueFileSuffix);
    }
    if (has_data) return Status::Corruption(path + ": the file CURRENT is missing");
    return true;
  }

  const std::shared_ptr<Shared> shared_;
};

}  // namespace

std::unique_ptr<StoreFactory> NewLevelStoreFactory(FileSystem* fs,
                                                   const LevelStoreOptions& options) {
  return std::make_unique<LevelStoreFactory>(fs, options);
}

Result<std::unique_ptr<Store>> OpenLevelStore(FileSystem* fs, const std::string& path,
                                              const LevelStoreOptions& options) {
  // The store keeps what it shares with its factory alive.
  return NewLevelStoreFactory(fs, options)->Open(path);
}

}  // namespace holdfast::storage
