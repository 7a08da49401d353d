// A store that keeps large values out of another one, the *tables*, which would rewrite them at
// each compaction. The tables get a stub, and the value goes into a file (value_file.h). Callers
// see whole records.
//
//     a write    appends a segment, syncs it, and then gives the tables stubs and the file's record
//     Tidy       looks a file's samples up. If half are dead, it appends the live bodies anew, and
//                has the tables sync their stubs and the end of that record
//     removal    when the readers have ended that began before; or at the next opening, as of any
//                file without a record
//
// So a stub never outlives its body, whatever a crash keeps of the tables. Nothing counts dead
// bytes, and a write needn't read what it replaces.
//
// Only for the .cc files of this folder and its tests.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/rng.h"
#include "storage/store/store.h"
#include "storage/store/value_file.h"

namespace holdfast::storage {

class ValueStore final : public Store {
 public:
  // The pointers have to live as long as the tables.
  struct Setting {
    FileSystem* fs = nullptr;
    std::string path;  // a directory
    const LevelStoreOptions* options = nullptr;
    const std::atomic<bool>* may_begin = nullptr;  // see StoreFactory::AllowValueFiles
  };
  // Corruption: a file is missing, or too short.
  static Result<std::unique_ptr<Store>> Open(std::unique_ptr<Store> tables, Setting setting);

  Status Write(const StoreBatch& batch, bool sync) override;
  Status WriteTable(StoreBatch* batch, std::span<const StoreChange> sorted) override;
  bool TakesTables() const override { return tables_->TakesTables(); }
  Status Sync() override { return Write(StoreBatch(), /*sync=*/true); }
  Status Get(std::string_view key, std::string* value) override;
  Status GetHead(std::string_view key, std::string* head, bool* has_body) override;
  Status PutHead(std::string_view key, std::string_view head, StoreBatch* batch) override;
  Status Scan(std::string_view start, std::string_view end,
              absl::FunctionRef<bool(std::string_view, std::string_view)> visitor) override;
  std::unique_ptr<StoreIterator> NewIterator() override { return Iterate(/*reads_bodies=*/true); }
  std::unique_ptr<StoreIterator> NewHeadIterator() override {
    return Iterate(/*reads_bodies=*/false);
  }
  uint64_t ApproximateBytes(std::string_view start, std::string_view end) override;
  Status CompactRange(std::string_view start, std::string_view end) override {
    return tables_->CompactRange(start, end);
  }
  void WriteBufferOut() override { tables_->WriteBufferOut(); }
  Status status() const override;
  // ---- value_store_upkeep.cc
  Result<Tidied> Tidy(const TidyStep& step) override;
  std::vector<std::string> Files() override;
  Scrubbed Scrub(const std::string& path) override;

 private:
  class Iterator;
  // The files that a reader may need.
  struct Needs {
    uint64_t retirements = 0;  // there had been so many when it began
    uint64_t newest_file = UINT64_MAX;
  };
  // Keeps the files that the tables name from now on.
  using Reading = std::shared_ptr<Needs>;
  struct File {
    uint64_t bytes = 0;
    std::shared_ptr<const RandomAccessFile> reader = nullptr;  // null until it is needed
    bool is_retired = false;
  };
  // The file that segments go to.
  struct Growing {
    uint64_t number = 0;
    std::unique_ptr<WritableFile> file;
    ValueFileRecord record = {};
    uint64_t next_sample_at = 0;
  };
  // A live body of a file that is being cleaned.
  struct Moved {
    std::string key;
    std::string head;
    ValuePlace place;
    std::string stored = {};
  };

  ValueStore(std::unique_ptr<Store> tables, Setting setting);
  Status Load();
  const ValueFileOptions& options() const { return setting_.options->value_files; }
  std::string PathOf(uint64_t number) const { return setting_.path + '/' + ValueFileName(number); }
  bool IsStub(std::string_view value) const { return value.starts_with(mark_); }
  // Tells of damage, and names the file.
  Status Report(uint64_t number, const Status& status) const;
  // Makes a failure the end of this instance.
  Status Judge(Status status);

  // ---- Reading
  Reading BeginReading();
  Result<std::shared_ptr<const RandomAccessFile>> ReaderOf(uint64_t number);
  std::unique_ptr<StoreIterator> Iterate(bool reads_bodies);
  // Reads the file in order, so that the system's cache has it.
  void ReadAhead(uint64_t number);
  // Sets `value` to what the stub stands for. REQUIRES: a Reading from before the stub was read.
  Status Resolve(std::string_view stub_bytes, bool reads_body, std::string* value);

  // ---- Writing. REQUIRES: the caller has writer_mutex_.
  // The size of its head; nullopt: the record stays whole.
  std::optional<size_t> HeadBytesOf(std::string_view key, std::string_view value) const;
  bool HasBodies(const StoreBatch& batch, std::span<const StoreChange> sorted);
  // EndSegment has to follow. Both add to the batch that gets the stubs.
  Result<ValueSegment> BeginSegment(StoreBatch* batch);
  Status EndSegment(ValueSegment* segment, StoreBatch* batch);
  // Samples the body, which was just added to the segment.
  std::string StubFor(std::string_view key, const ValueStub& stub);
  // Nullopt: the record stays whole.
  std::optional<std::string> Separate(std::string_view key, std::string_view value,
                                      ValueSegment* segment);
  void Separate(const StoreBatch& batch, ValueSegment* segment, StoreBatch* separated);

  // ---- value_store_upkeep.cc. REQUIRES: the same.
  // The record's stub if its body is at that place. It points into `scratch`.
  Result<std::optional<ValueStub>> FindLive(std::string_view key, uint64_t number, uint64_t offset,
                                            std::string* scratch);
  std::optional<uint64_t> FileAfter(uint64_t number);
  // Returns the bytes of the file if it was cleaned, else 0.
  Result<uint64_t> CleanIfDue(uint64_t number, uint64_t room_bytes);
  Status Clean(uint64_t number, uint64_t bytes);
  Status Move(const std::vector<Moved>& bodies, StoreBatch* batch);
  // Whether all are gone.
  bool RemoveRetired();

  const std::unique_ptr<Store> tables_;
  const Setting setting_;
  std::string mark_ = NewValueMark();
  std::atomic<bool> has_begun_{false};   // the tables have the mark, or are about to get it
  std::atomic<uint64_t> file_bytes_{0};  // of all that aren't retired
  std::atomic<bool> is_dead_{false};

  mutable std::mutex mutex_;  // guards the next five
  Status failure_;
  std::map<uint64_t, File> files_;
  std::list<Needs> readers_;
  uint64_t retirements_ = 0;
  std::map<uint64_t, uint64_t> retired_;  // by file: the retirements before its own

  std::mutex writer_mutex_;           // guards the rest
  std::unique_ptr<Growing> growing_;  // null: the next segment begins a file
  uint64_t last_number_ = 0;
  uint64_t bytes_before_begin_ = 0;  // of bodies that stayed in the tables
  uint64_t surveyed_ = 0;            // the number of the last file that Tidy's pass has looked at
  Rng rng_{RandomSeed()};
};

}  // namespace holdfast::storage
