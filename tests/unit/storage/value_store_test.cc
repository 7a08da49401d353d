#include "storage/store/value_store.h"

#include <algorithm>
#include <map>
#include <memory>
#include <ranges>
#include <string>
#include <vector>

#include "base/rng.h"
#include "storage/fs/sim_file_system.h"
#include "storage/store/mem_store.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::storage {
namespace {

using ValueModel = std::map<std::string, std::string>;
constexpr size_t kTestHeadBytes = 4;

enum class ValueMutant { kNone, kRemovedTooEarly, kNotSynced };

// Tables that may not sync the end of a file's record, so that the file goes too early.
class HastyTables final : public Store {
 public:
  HastyTables(std::unique_ptr<Store> store, bool is_hasty)
      : store_(std::move(store)), is_hasty_(is_hasty) {}
  Status Write(const StoreBatch& batch, bool sync) override {
    batch.ForEach([&](std::string_view key, const std::string_view* value) {
      if (is_hasty_ && value == nullptr && key.starts_with(kValueRecords)) sync = false;
    });
    return store_->Write(batch, sync);
  }
  Status Sync() override { return store_->Sync(); }
  Status Get(std::string_view key, std::string* value) override { return store_->Get(key, value); }
  Status Scan(std::string_view start, std::string_view end,
              absl::FunctionRef<bool(std::string_view, std::string_view)> visitor) override {
    return store_->Scan(start, end, visitor);
  }
  std::unique_ptr<StoreIterator> NewIterator() override { return store_->NewIterator(); }
  uint64_t ApproximateBytes(std::string_view, std::string_view) override { return 0; }
  Status CompactRange(std::string_view, std::string_view) override { return Status::Ok(); }
  Status status() const override { return store_->status(); }

 private:
  const std::unique_ptr<Store> store_;
  const bool is_hasty_;
};

// Files whose syncs may do nothing.
class LazyFiles final : public FileSystem {
 public:
  LazyFiles(FileSystem* fs, bool is_lazy) : fs_(fs), is_lazy_(is_lazy) {}
  Result<std::unique_ptr<WritableFile>> OpenForWriting(const std::string& path,
                                                       OpenMode mode) override {
    auto file = fs_->OpenForWriting(path, mode);
    if (!is_lazy_ || !file.ok()) return file;
    return std::unique_ptr<WritableFile>(std::make_unique<File>(std::move(file).value()));
  }
  Result<std::unique_ptr<RandomAccessFile>> OpenForReading(const std::string& path) override {
    return fs_->OpenForReading(path);
  }
  Result<std::vector<std::string>> List(const std::string& path) override {
    return fs_->List(path);
  }
  Result<uint64_t> FileSize(const std::string& path) override { return fs_->FileSize(path); }
  Result<bool> Exists(const std::string& path) override { return fs_->Exists(path); }
  Status Remove(const std::string& path) override { return fs_->Remove(path); }
  Status Rename(const std::string& from, const std::string& to) override {
    return fs_->Rename(from, to);
  }
  Status Truncate(const std::string& path, uint64_t bytes) override {
    return fs_->Truncate(path, bytes);
  }
  Status CreateDirectory(const std::string& path) override { return fs_->CreateDirectory(path); }
  Status RemoveDirectory(const std::string& path) override { return fs_->RemoveDirectory(path); }
  Status SyncDirectory(const std::string& path) override { return fs_->SyncDirectory(path); }
  Result<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    return fs_->Lock(path);
  }
  Result<uint64_t> FreeBytes(const std::string& path) override { return fs_->FreeBytes(path); }

 private:
  struct File final : WritableFile {
    explicit File(std::unique_ptr<WritableFile> opened) : file(std::move(opened)) {}
    Status WriteAt(uint64_t offset, std::span<const std::string_view> parts) override {
      return file->WriteAt(offset, parts);
    }
    Status Sync() override { return Status::Ok(); }
    Status Close() override { return file->Close(); }
    std::unique_ptr<WritableFile> file;
  };

  FileSystem* const fs_;
  const bool is_lazy_;
};

LevelStoreOptions SmallValueFiles() {
  LevelStoreOptions options;
  options.value_files = {
      .head_bytes = [](std::string_view,
                       std::string_view) { return std::optional(kTestHeadBytes); },
      .least_bytes = 100,
      .bytes_before_begin = 0,
      .file_bytes = 8000};
  return options;
}

struct ValueRig {
  explicit ValueRig(ValueMutant the_mutant = ValueMutant::kNone) : mutant(the_mutant) {
    REQUIRE(fs.CreateDirectory("/s").ok());
    REQUIRE(fs.SyncDirectory("/").ok());
    options.on_damage = [this](const std::string&, const Status&) { ++reports; };
  }
  Result<std::unique_ptr<Store>> Open() {
    auto tables = std::make_unique<HastyTables>(disk.Open("/s").value(),
                                                mutant == ValueMutant::kRemovedTooEarly);
    return ValueStore::Open(std::move(tables), {&files, "/s", &options, &may_begin});
  }

  const ValueMutant mutant;
  SimFileSystem fs;
  LazyFiles files{&fs, mutant == ValueMutant::kNotSynced};
  MemStoreDisk disk;
  LevelStoreOptions options = SmallValueFiles();
  std::atomic<bool> may_begin{true};
  size_t reports = 0;
};

std::string RandomValue(Rng* rng, size_t bytes) {
  std::string value(bytes, '\0');
  for (char& byte : value) byte = static_cast<char>(rng->Next());
  return value;
}

Result<ValueModel> ReadAllValues(StoreIterator* records) {
  ValueModel found;
  for (records->Seek(""); records->Valid(); records->Next()) {
    found.emplace(records->key(), records->value());
  }
  RETURN_IF_ERROR(records->status());
  return found;
}

// Puts values of 500 bytes under the keys from `first` to before `end`.
void PutValues(Store* store, int first, int end, ValueModel* model) {
  Rng rng(model->size());
  for (int i = first; i < end; ++i) {
    StoreBatch batch;
    batch.Put(std::to_string(i), (*model)[std::to_string(i)] = RandomValue(&rng, 500));
    REQUIRE(store->Write(batch, /*sync=*/true).ok());
  }
}

void DeleteValuesBut(Store* store, int kept_of, ValueModel* model) {
  StoreBatch batch;
  std::erase_if(*model, [&](const auto& record) {
    const bool goes = std::stoi(record.first) % kept_of != 0;
    if (goes) batch.Delete(record.first);
    return goes;
  });
  REQUIRE(store->Write(batch, /*sync=*/false).ok());
}

Status WriteAtRandom(Store* store, Rng* rng, ValueModel* model, bool sync) {
  StoreBatch batch;
  std::map<std::string, std::string> sorted;
  const bool is_table = sync && rng->Chance(1, 2);
  for (uint64_t first = rng->Below(20), i = 0, n = 1 + rng->Below(6); i < n; ++i) {
    const std::string key = std::to_string((first + i) % 20);
    std::string head;
    bool has_body = false;
    if (rng->Chance(1, 4)) {
      batch.Delete(key);
      model->erase(key);
    } else if (rng->Chance(1, 3) && store->GetHead(key, &head, &has_body).ok() && has_body) {
      const std::string other = RandomValue(rng, rng->Below(9));
      RETURN_IF_ERROR(store->PutHead(key, other, &batch));
      model->at(key).replace(0, head.size(), other);
    } else {
      const size_t bytes = rng->Below(rng->Chance(1, 4) ? 110 : 2000);
      const std::string& value = (*model)[key] =
          rng->Chance(1, 3) ? std::string(bytes, key[0]) : RandomValue(rng, bytes);
      is_table ? void(sorted[key] = value) : batch.Put(key, value);
    }
  }
  if (!is_table) return store->Write(batch, sync);
  std::vector<StoreChange> changes;
  changes.reserve(sorted.size());
  for (const auto& [key, value] : sorted) changes.push_back({key, value});
  return store->WriteTable(&batch, changes);
}

// The `nth` call of the files, or of the tables, fails, and the power is cut. Returns what is
// wrong.
std::string RunWithPowerCuts(uint64_t seed, uint64_t nth, ValueMutant mutant, bool* has_failed) {
  ValueRig rig(mutant);
  Rng rng(seed);
  if (seed % 2 == 0) {
    rig.fs.FailNth(nth, Fault::kShortWrite);
  } else {
    rig.disk.FailNth(nth, Status::IoError("simulated"));
  }
  *has_failed = false;
  std::vector<ValueModel> allowed(1);  // the last state that is synced, and all later ones
  for (int boot = 0; boot < 4; ++boot) {
    const auto store = rig.Open();
    if (!store.ok()) return store.status().message();
    Result<ValueModel> model = ReadAllValues(store.value()->NewIterator().get());
    if (!model.ok()) return model.status().message();
    if (!std::ranges::contains(allowed, model.value())) return "a state that it never had";
    allowed = {model.value()};
    Status status;
    for (uint64_t left = boot == 3 ? 0 : 10 + rng.Below(20); left > 0 && status.ok(); --left) {
      const bool sync = rng.Chance(1, 5);
      status = WriteAtRandom(store.value().get(), &rng, &model.value(), sync);
      if (sync && status.ok()) allowed.clear();
      allowed.push_back(model.value());
      if (status.ok() && rng.Chance(1, 2)) status = store.value()->Tidy({}).status();
    }
    *has_failed |= !status.ok();
    if (!status.ok() && store.value()->Sync().ok()) return "it goes on after a failure";
    rig.fs.Crash(&rng);
    rig.disk.Crash(&rng);
  }
  return "";
}

TEST_CASE("value files agree with a map through power cuts at each step of writing and cleaning") {
  for (uint64_t seed = 0; seed < 6; ++seed) {
    uint64_t nth = 1;
    for (int calm = 0; calm < 4; ++nth) {  // a failed removal is no failure
      CAPTURE(seed);
      CAPTURE(nth);
      bool has_failed = false;
      REQUIRE(RunWithPowerCuts(seed, nth, ValueMutant::kNone, &has_failed) == "");
      calm = has_failed ? 0 : calm + 1;
    }
    CHECK(nth > 30);
  }
}

TEST_CASE("those power cuts find a value file that is removed too early, or isn't synced") {
  for (const ValueMutant mutant : {ValueMutant::kRemovedTooEarly, ValueMutant::kNotSynced}) {
    const auto finds = [mutant](uint64_t seed) {
      bool has_failed = false;
      return !RunWithPowerCuts(seed, 10'000, mutant, &has_failed).empty();
    };
    CHECK(std::ranges::any_of(std::views::iota(uint64_t{0}, uint64_t{200}), finds));
  }
}

TEST_CASE("a value file that is half dead is rewritten, and goes when its readers have ended") {
  ValueRig rig;
  const auto store = rig.Open().value();
  ValueModel model;
  PutValues(store.get(), 0, 200, &model);
  const std::vector<std::string> files = rig.fs.AllFiles();
  const uint64_t full_bytes = rig.fs.UsedBytes();
  CHECK(store->ApproximateBytes({}, {}) == full_bytes);
  const Store::TidyStep all{.bytes = UINT32_MAX};
  CHECK(store->Tidy(all).value() == Store::Tidied::kAll);
  CHECK(rig.fs.AllFiles() == files);

  const ValueModel before = model;
  auto reader = store->NewIterator();
  DeleteValuesBut(store.get(), 8, &model);
  CHECK(store->Tidy({.bytes = UINT32_MAX, .room_bytes = 0}).ok());
  CHECK(rig.fs.UsedBytes() < full_bytes + 1000);
  CHECK(store->Tidy(all).value() == Store::Tidied::kButForReaders);
  CHECK(ReadAllValues(reader.get()).value() == before);
  reader = nullptr;
  CHECK(store->Tidy(all).value() == Store::Tidied::kAll);
  CHECK(rig.fs.UsedBytes() < full_bytes / 4);
  CHECK(ReadAllValues(store->NewIterator().get()).value() == model);
}

TEST_CASE("a long reader keeps no value file that was begun after it") {
  ValueRig rig;
  const auto store = rig.Open().value();
  ValueModel model;
  PutValues(store.get(), 0, 50, &model);
  const ValueModel before = model;
  const uint64_t bytes = rig.fs.UsedBytes();
  const auto reader = store->NewIterator();
  for (int round = 0; round < 20; ++round) {
    PutValues(store.get(), 0, 50, &model);
    REQUIRE(store->Tidy({.bytes = UINT32_MAX}).ok());
  }
  CHECK(rig.fs.UsedBytes() < 4 * bytes);
  CHECK(ReadAllValues(reader.get()).value() == before);
}

TEST_CASE("a bad table that a look at samples finds fails alone") {
  SimFileSystem fs;
  const auto factory = NewLevelStoreFactory(&fs, SmallValueFiles());
  factory->AllowValueFiles();
  const auto store = factory->Open("/s").value();
  ValueModel model;
  PutValues(store.get(), 0, 5, &model);
  store->WriteBufferOut();
  for (const std::string& path : fs.AllFiles()) {
    if (path.ends_with(".ldb")) fs.FlipBit(path, 20, 2);
  }
  std::string value;
  CHECK(store->Get("0", &value).code() == Code::kCorruption);
  CHECK(store->Tidy({.bytes = UINT32_MAX}).ok());
  CHECK(store->Sync().ok());
}

TEST_CASE("a walk backwards, and one over heads, see no record of a value file") {
  ValueRig rig;
  const auto store = rig.Open().value();
  ValueModel model;
  PutValues(store.get(), 0, 2, &model);
  const auto records = store->NewIterator();
  records->SeekBefore("1");
  CHECK(records->value() == model["0"]);
  records->Prev();
  CHECK_FALSE(records->Valid());
  for (auto& [key, value] : model) value.resize(kTestHeadBytes);
  CHECK(ReadAllValues(store->NewHeadIterator().get()).value() == model);
}

TEST_CASE("value files begin when they are allowed and worth it") {
  ValueRig rig;
  rig.may_begin = false;
  rig.options.value_files.bytes_before_begin = 2000;
  auto store = rig.Open().value();
  ValueModel model;
  PutValues(store.get(), 0, 10, &model);
  rig.may_begin = true;
  PutValues(store.get(), 10, 13, &model);
  CHECK(rig.fs.AllFiles().empty());
  PutValues(store.get(), 13, 14, &model);
  CHECK(rig.fs.AllFiles().size() == 1);
  CHECK(ReadAllValues(store->NewIterator().get()).value() == model);
}

TEST_CASE("P51 each bad byte of a value file is found, and no reader gets it") {
  ValueRig rig;
  auto store = rig.Open().value();
  ValueModel model;
  PutValues(store.get(), 0, 3, &model);
  REQUIRE(store->Files() == rig.fs.AllFiles());
  const std::string file = store->Files().at(0);
  CHECK(store->Scrub(file).status.ok());
  const std::string sound = rig.fs.Contents(file);
  for (size_t at = 0; at < sound.size(); ++at) {
    rig.fs.FlipBit(file, at, 1);
    rig.reports = 0;
    REQUIRE(store->Scrub(file).status.code() == Code::kCorruption);
    REQUIRE(rig.reports == 1);
    const Result<ValueModel> read = ReadAllValues(store->NewIterator().get());
    REQUIRE((read.ok() ? read.value() == model : read.status().code() == Code::kCorruption));
    rig.fs.FlipBit(file, at, 1);
  }
  rig.fs.FlipBit(file, 100, 1);
  DeleteValuesBut(store.get(), 3, &model);
  CHECK(store->Tidy({.bytes = UINT32_MAX}).ok());
  std::string value;
  CHECK(store->Get("0", &value).code() == Code::kCorruption);
  CHECK(store->Sync().ok());  // a read fails alone
  store = nullptr;
  rig.fs.SetContents(file, sound.substr(1));
  CHECK(rig.Open().status().code() == Code::kCorruption);
  REQUIRE(rig.fs.Remove(file).ok());
  CHECK(rig.Open().status().code() == Code::kCorruption);
}

TEST_CASE("LevelDB's manifest is written anew when it mostly names tables that have gone") {
  SimFileSystem fs;
  LevelStoreOptions options;
  options.manifest_slack_bytes = 50'000;
  auto store = OpenLevelStore(&fs, "/s", options).value();
  for (int i = 0; i < 20; ++i) {
    StoreBatch batch;
    if (i > 0) batch.Delete(std::string(10'000, static_cast<char>('a' + i - 1)));
    batch.Put(i < 19 ? std::string(10'000, static_cast<char>('a' + i)) : "last", "value");
    REQUIRE(store->Write(batch, /*sync=*/false).ok());
    store->WriteBufferOut();
  }
  REQUIRE(store->CompactRange({}, {}).ok());
  auto reader = store->NewIterator();
  CHECK(store->Tidy({}).value() == Store::Tidied::kButForReaders);
  CHECK(fs.UsedBytes() > 300'000);
  reader = nullptr;
  CHECK(store->Tidy({}).value() == Store::Tidied::kAll);
  CHECK(fs.UsedBytes() < 80'000);
  StoreBatch batch;
  batch.Put("next", "value");
  REQUIRE(store->Write(batch, /*sync=*/true).ok());
  for (const std::string& file : store->Files()) CHECK(store->Scrub(file).status.ok());
  fs.CrashLosingAll();
  store = nullptr;
  store = OpenLevelStore(&fs, "/s", options).value();
  const ValueModel expected = {{"last", "value"}, {"next", "value"}};
  CHECK(ReadAllValues(store->NewIterator().get()).value() == expected);
}

}  // namespace
}  // namespace holdfast::storage
