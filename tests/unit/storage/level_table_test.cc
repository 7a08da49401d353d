// What happens between a table's mark and its records. store_test.cc has crashes and failing disks.
#include "storage/store/level_table.h"

#include <leveldb/db.h>
#include <leveldb/env.h>

#include <atomic>
#include <chrono>
#include <future>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "base/rng.h"
#include "storage/fs/sim_file_system.h"
#include "storage/io_thread.h"
#include "storage/store/level_env.h"
#include "storage/store/store.h"
#include "tests/unit/skipped.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::storage {
namespace {

bool CanTestTables() {
  if (!kHasBuildTable) NoteSkipped("this LevelDB lacks BuildTable");
  return kHasBuildTable;
}

// Lets a test stop LevelDB's thread where it begins a table.
class PausingEnv final : public leveldb::EnvWrapper {
 public:
  using EnvWrapper::EnvWrapper;

  leveldb::Status NewWritableFile(const std::string& path, leveldb::WritableFile** file) override {
    if (path.ends_with(".ldb") && pauses.exchange(false)) {
      paused.set_value();
      resumed.get_future().wait();
    }
    return target()->NewWritableFile(path, file);
  }

  std::atomic<bool> pauses{false};
  std::promise<void> paused;
  std::promise<void> resumed;
};

// LevelDB on simulated files, with "old" in its buffer.
struct TableRig {
  TableRig() {
    REQUIRE(fs.CreateDirectory("/s").ok());
    REQUIRE(fs.SyncDirectory("/").ok());
    leveldb::Options options;
    options.create_if_missing = true;
    options.env = &env;
    leveldb::DB* opened = nullptr;
    REQUIRE(leveldb::DB::Open(options, "/s", &opened).ok());
    db.reset(opened);
    REQUIRE(db->Put({}, "a", "old").ok());
  }

  // Returns when LevelDB's thread has the changes, and stands still.
  std::future<leveldb::Status> BeginTable(leveldb::DB* through) {
    env.pauses = true;
    auto writing = std::async(std::launch::async, [this, through] {
      return WriteLevelTable(through, &env, StoreBatch(), changes, &is_written);
    });
    env.paused.get_future().wait();
    return writing;
  }

  std::string Text() const { return TextOf(db->NewIterator({})); }

  static std::string TextOf(leveldb::Iterator* records) {
    const std::unique_ptr<leveldb::Iterator> owned(records);
    std::string text;
    for (records->SeekToFirst(); records->Valid(); records->Next()) {
      text += records->key().ToString() + "=" + records->value().ToString() + " ";
    }
    return text;
  }

  const std::vector<StoreChange> changes = {{"a", "new"}, {"b", "new"}};
  bool is_written = false;
  SimFileSystem fs;
  IoThread background{"compactions"};
  std::unique_ptr<LevelEnv> guarded = NewLevelEnv(&fs, &background, LevelGuards::kOn);
  PausingEnv env{guarded->env()};
  std::unique_ptr<leveldb::DB> db;
};

// Fails instead of waiting for the table, once that has begun.
class ImpatientDb final : public leveldb::DB {
 public:
  explicit ImpatientDb(TableRig* rig) : rig_(rig) {}

  leveldb::Status Write(const leveldb::WriteOptions& options, leveldb::WriteBatch* batch) override {
    if (batch != nullptr || ++buffers_closed_ == 1) return rig_->db->Write(options, batch);
    while (rig_->env.pauses) std::this_thread::yield();
    return leveldb::Status::IOError("broken");
  }
  leveldb::Status Delete(const leveldb::WriteOptions& options, const leveldb::Slice& key) override {
    return rig_->db->Delete(options, key);
  }

  leveldb::Status Put(const leveldb::WriteOptions&, const leveldb::Slice&,
                      const leveldb::Slice&) override {
    return leveldb::Status::NotSupported("");
  }
  leveldb::Status Get(const leveldb::ReadOptions&, const leveldb::Slice&, std::string*) override {
    return leveldb::Status::NotSupported("");
  }
  leveldb::Iterator* NewIterator(const leveldb::ReadOptions&) override { return nullptr; }
  const leveldb::Snapshot* GetSnapshot() override { return nullptr; }
  void ReleaseSnapshot(const leveldb::Snapshot*) override {}
  bool GetProperty(const leveldb::Slice&, std::string*) override { return false; }
  void GetApproximateSizes(const leveldb::Range*, int, uint64_t*) override {}
  void CompactRange(const leveldb::Slice*, const leveldb::Slice*) override {}

 private:
  TableRig* const rig_;
  int buffers_closed_ = 0;
};

TEST_CASE("a reader that begins between mark and table never sees the table") {
  if (!CanTestTables()) return;
  TableRig rig;
  auto writing = rig.BeginTable(rig.db.get());
  CHECK(rig.Text() == "a=old ");
  leveldb::Iterator* const early = rig.db->NewIterator({});
  rig.env.resumed.set_value();
  CHECK(writing.get().ok());
  CHECK(rig.is_written);
  CHECK(rig.Text() == "a=new b=new ");
  rig.db->CompactRange(nullptr, nullptr);
  CHECK(TableRig::TextOf(early) == "a=old ");
  REQUIRE(rig.db->Put({}, "a", "newer").ok());
  rig.db->CompactRange(nullptr, nullptr);
  CHECK(rig.Text() == "a=newer b=new ");
}

TEST_CASE("a crash between mark and table leaves the writes before it, and the next table works") {
  if (!CanTestTables()) return;
  TableRig rig;
  auto writing = rig.BeginTable(rig.db.get());
  rig.fs.CrashLosingAll();
  // The thread must not write to the disk of the next boot.
  rig.fs.FailNth(1, Fault::kIoError);
  rig.env.resumed.set_value();
  CHECK_FALSE(writing.get().ok());
  CHECK_FALSE(rig.is_written);
  rig.db.reset();

  const auto store = OpenLevelStore(&rig.fs, "/s", {}).value();
  std::string value;
  CHECK(store->Get("b", &value).code() == Code::kNotFound);
  CHECK((store->Get("a", &value).ok() && value == "old"));
  StoreBatch nothing;
  REQUIRE(store->WriteTable(&nothing, rig.changes).ok());
  CHECK((store->Get("a", &value).ok() && value == "new"));
}

TEST_CASE("after an error the writer of a table waits until LevelDB has let go of its changes") {
  if (!CanTestTables()) return;
  TableRig rig;
  ImpatientDb impatient(&rig);
  auto writing = rig.BeginTable(&impatient);
  CHECK((writing.wait_for(std::chrono::milliseconds(100)) == std::future_status::timeout));
  rig.env.resumed.set_value();
  CHECK(writing.get().IsIOError());
  CHECK_FALSE(rig.is_written);
}

TEST_CASE("a mark whose changes LevelDB hasn't asked for is no written table") {
  TableRig rig;
  rig.is_written = true;
  // The offer isn't found under another environment, as if the linker hadn't sent the call here.
  CHECK(WriteLevelTable(rig.db.get(), leveldb::Env::Default(), StoreBatch(), rig.changes,
                        &rig.is_written)
            .ok());
  CHECK_FALSE(rig.is_written);
  CHECK(rig.Text() == "a=old ");
}

TEST_CASE("a table passes no log, and whatever is missing of the manifest's end is noticed") {
  if (!CanTestTables()) return;
  SimFileSystem fs;
  auto store = OpenLevelStore(&fs, "/s", {}).value();
  const std::string manifest = store->Files().front();
  REQUIRE(manifest.find("MANIFEST") != std::string::npos);
  const std::string before = fs.Contents(manifest);
  const std::string value(100'000, 'v');
  const StoreChange changes[] = {{"a", value}};
  StoreBatch nothing;
  REQUIRE(store->WriteTable(&nothing, changes).ok());
  CHECK(store->TakesTables());
  store.reset();
  for (const std::string& file : fs.AllFiles()) {
    if (file.ends_with(".log")) CHECK(fs.Contents(file).size() < 100);
  }
  fs.SetContents(manifest, before);
  CHECK(OpenLevelStore(&fs, "/s", {}).status().code() == Code::kCorruption);
}

TEST_CASE("tables are whole and in order beside another writer, a reader and compactions") {
  constexpr int kTables = 150;
  SimFileSystem fs;
  const auto store = OpenLevelStore(&fs, "/s", {}).value();
  std::atomic<bool> is_over{false};
  auto other_writer = std::async(std::launch::async, [&] {
    int written = 0;
    for (bool is_ok = true; is_ok && !is_over; std::this_thread::yield()) {
      StoreBatch batch;
      batch.Put("other", std::to_string(++written));
      is_ok = store->Write(batch, /*sync=*/false).ok();
    }
    return written;
  });
  auto compactions = std::async(std::launch::async, [&] {
    while (!is_over) store->WriteBufferOut();
  });
  auto torn_reads = std::async(std::launch::async, [&] {
    int torn = 0;
    while (!is_over) {
      std::map<std::string, std::string> seen;
      const Status status = store->Scan({}, {}, [&](std::string_view key, std::string_view value) {
        return seen.emplace(key, value).second;
      });
      torn += !status.ok() || seen["a"] != seen["p"] || seen["a"] != seen["z"];
    }
    return torn;
  });
  for (int i = 1; i <= kTables; ++i) {
    const std::string number = std::to_string(i);
    const StoreChange changes[] = {{"a", number}, {"z", number}};
    StoreBatch batch;
    batch.Put("p", number);
    CHECK(store->WriteTable(&batch, changes).ok());
    std::string value;
    CHECK((store->Get("z", &value).ok() && value == number));
  }
  is_over = true;
  compactions.get();
  CHECK(torn_reads.get() == 0);
  const std::string last_of_other = std::to_string(other_writer.get());
  std::string value;
  CHECK((store->Get("other", &value).ok() && value == last_of_other));
  CHECK(store->TakesTables() == kHasBuildTable);
}

}  // namespace
}  // namespace holdfast::storage
