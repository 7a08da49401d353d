#include "storage/store/value_store.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/fields.h"

namespace holdfast::storage {
namespace {

// A file has a copy of each key, and its record has some.
constexpr size_t kMostSeparatedKeyBytes = 1024;
constexpr uint64_t kSamplesOfFile = 32;

}  // namespace

// ---- Opening

ValueStore::ValueStore(std::unique_ptr<Store> tables, Setting setting)
    : tables_(std::move(tables)), setting_(std::move(setting)) {}

Result<std::unique_ptr<Store>> ValueStore::Open(std::unique_ptr<Store> tables, Setting setting) {
  std::unique_ptr<ValueStore> store(new ValueStore(std::move(tables), std::move(setting)));
  RETURN_IF_ERROR(store->Load());
  return std::unique_ptr<Store>(std::move(store));
}

Status ValueStore::Load() {
  std::string mark;
  const Status found = tables_->Get(kValueRecords, &mark);
  if (found.code() != Code::kNotFound) {
    RETURN_IF_ERROR(found);
    if (!IsValueMark(mark)) {
      return Status::Unsupported(setting_.path + " has value files of a newer format");
    }
    mark_ = mark;
    has_begun_ = true;
    const auto take = [this](std::string_view key, std::string_view record) {
      last_number_ = LoadFixed64BE(key.data() + kValueRecords.size());
      return ByteReader(record).ReadVarint(&files_[last_number_].bytes);
    };
    RETURN_IF_ERROR(tables_->Scan(ValueFileKey(0), ValueFileKey(UINT64_MAX), take));
  }
  for (const auto& [number, file] : files_) {
    const Result<uint64_t> size = setting_.fs->FileSize(PathOf(number));
    if (!size.ok()) return Report(number, size.status());
    if (size.value() < file.bytes) return Report(number, Status::Corruption("it has lost its end"));
    file_bytes_ += file.bytes;
  }
  ASSIGN_OR_RETURN(const std::vector<std::string> names, setting_.fs->List(setting_.path));
  for (const std::string& name : names) {
    const std::optional<uint64_t> number = NumberOfValueFile(name);
    if (!number.has_value() || files_.contains(*number)) continue;
    last_number_ = std::max(last_number_, *number);
    (void)setting_.fs->Remove(setting_.path + '/' + name);  // or at the next opening
  }
  return Status::Ok();
}

// ---- Failures

Status ValueStore::Report(uint64_t number, const Status& status) const {
  if (status.code() != Code::kNotFound && status.code() != Code::kCorruption) return status;
  const bool is_missing = status.code() == Code::kNotFound;
  const Status damage =
      Status::Corruption(PathOf(number) + (is_missing ? " is missing" : ": " + status.message()));
  if (setting_.options->on_damage) setting_.options->on_damage(setting_.path, damage);
  return damage;
}

Status ValueStore::Judge(Status status) {
  if (status.ok()) return status;
  const std::lock_guard lock(mutex_);
  if (failure_.ok()) failure_ = std::move(status);
  is_dead_ = true;
  return failure_;
}

Status ValueStore::status() const {
  if (!is_dead_) return tables_->status();
  const std::lock_guard lock(mutex_);
  return failure_;
}

// ---- Reading

// It reads a body when it comes to it, so that no caller takes a damaged one for a value.
class ValueStore::Iterator final : public StoreIterator {
 public:
  Iterator(ValueStore* store, Reading reading, std::unique_ptr<StoreIterator> records,
           bool reads_bodies)
      : store_(store),
        reading_(std::move(reading)),
        records_(std::move(records)),
        reads_bodies_(reads_bodies) {}

  void Seek(std::string_view key) override {
    records_->Seek(key);
    Arrive(&StoreIterator::Next);
  }
  void SeekBefore(std::string_view key) override {
    records_->SeekBefore(key);
    Arrive(&StoreIterator::Prev);
  }
  void Prev() override {
    records_->Prev();
    Arrive(&StoreIterator::Prev);
  }
  void Next() override {
    records_->Next();
    Arrive(&StoreIterator::Next);
  }
  bool Valid() const override { return is_valid_; }
  std::string_view key() const override { return key_; }
  std::string_view value() const override { return value_; }
  Status status() const override { return status_.ok() ? records_->status() : status_; }

 private:
  // `go_on` passes the store's own records.
  void Arrive(void (StoreIterator::*go_on)()) {
    for (;; (records_.get()->*go_on)()) {
      is_valid_ = status_.ok() && records_->Valid();
      if (!is_valid_) return;
      key_ = records_->key();
      if (!key_.starts_with(kValueRecords)) break;
    }
    value_ = records_->value();
    if (!store_->IsStub(value_)) return;
    if (reads_bodies_) ReadAheadIfDue();
    status_ = store_->Resolve(value_, reads_bodies_, &resolved_);
    value_ = resolved_;
    is_valid_ = status_.ok();
  }

  // A long walk in the order of the keys would read all files in small pieces, at random.
  void ReadAheadIfDue() {
    constexpr uint64_t kLongWalkBodies = 1024;
    constexpr uint64_t kMostCachedBytes = uint64_t{4} << 30;
    if (++bodies_ < kLongWalkBodies || store_->file_bytes_ > kMostCachedBytes) return;
    const Result<ValueStub> stub = DecodeStub(value_);
    if (!stub.ok() || !read_ahead_.insert(stub.value().place.file).second) return;
    store_->ReadAhead(stub.value().place.file);
  }

  ValueStore* const store_;
  const Reading reading_;
  const std::unique_ptr<StoreIterator> records_;
  const bool reads_bodies_;
  bool is_valid_ = false;
  std::string_view key_;
  std::string_view value_;
  std::string resolved_;
  uint64_t bodies_ = 0;
  std::set<uint64_t> read_ahead_;  // files
  Status status_;
};

ValueStore::Reading ValueStore::BeginReading() {
  const std::lock_guard lock(mutex_);
  const auto needs = readers_.insert(readers_.end(), {.retirements = retirements_});
  return {&*needs, [this, needs](Needs*) {
            const std::lock_guard ending(mutex_);
            readers_.erase(needs);
          }};
}

void ValueStore::ReadAhead(uint64_t number) {
  const auto reader = ReaderOf(number);
  if (!reader.ok()) return;  // the read of the body will say so
  std::vector<char> piece(size_t{256} << 10);
  for (uint64_t offset = 0;; offset += piece.size()) {
    const Result<size_t> got = reader.value()->Read(offset, piece.size(), piece.data());
    if (!got.ok() || got.value() < piece.size()) return;
  }
}

Result<std::shared_ptr<const RandomAccessFile>> ValueStore::ReaderOf(uint64_t number) {
  const std::lock_guard lock(mutex_);
  const auto file = files_.find(number);
  if (file == files_.end()) return Status::NotFound("no such file");
  if (file->second.reader == nullptr) {
    TableFiles* const descriptors = setting_.options->tables.get();
    ASSIGN_OR_RETURN(file->second.reader, descriptors != nullptr
                                              ? descriptors->Open(PathOf(number))
                                              : setting_.fs->OpenForReading(PathOf(number)));
  }
  return file->second.reader;
}

Status ValueStore::Resolve(std::string_view stub_bytes, bool reads_body, std::string* value) {
  ASSIGN_OR_RETURN(const ValueStub stub, DecodeStub(stub_bytes));
  value->assign(stub.head);
  if (!reads_body) return Status::Ok();
  const auto reader = ReaderOf(stub.place.file);
  return Report(stub.place.file,
                reader.ok() ? ReadBody(*reader.value(), stub.place, value) : reader.status());
}

Status ValueStore::Get(std::string_view key, std::string* value) {
  const Reading reading = BeginReading();
  RETURN_IF_ERROR(status());
  RETURN_IF_ERROR(tables_->Get(key, value));
  if (!IsStub(*value)) return Status::Ok();
  return Resolve(auto(*value), /*reads_body=*/true, value);
}

Status ValueStore::GetHead(std::string_view key, std::string* head, bool* has_body) {
  RETURN_IF_ERROR(status());
  RETURN_IF_ERROR(tables_->Get(key, head));
  *has_body = IsStub(*head);
  if (!*has_body) return Status::Ok();
  ASSIGN_OR_RETURN(const ValueStub stub, DecodeStub(*head));
  head->erase(0, head->size() - stub.head.size());
  return Status::Ok();
}

std::unique_ptr<StoreIterator> ValueStore::Iterate(bool reads_bodies) {
  Reading reading = BeginReading();
  std::unique_ptr<StoreIterator> records = tables_->NewIterator();
  if (!has_begun_) return records;
  {
    const std::lock_guard lock(mutex_);
    reading->newest_file = files_.empty() ? 0 : files_.rbegin()->first;
  }
  return std::make_unique<Iterator>(this, std::move(reading), std::move(records), reads_bodies);
}

Status ValueStore::Scan(std::string_view start, std::string_view end,
                        absl::FunctionRef<bool(std::string_view, std::string_view)> visitor) {
  RETURN_IF_ERROR(status());
  const std::unique_ptr<StoreIterator> records = NewIterator();
  for (records->Seek(start); records->Valid(); records->Next()) {
    const std::string_view key = records->key();
    if ((!end.empty() && key >= end) || !visitor(key, records->value())) break;
  }
  return records->status();
}

uint64_t ValueStore::ApproximateBytes(std::string_view start, std::string_view end) {
  const bool is_all = start.empty() && end.empty();
  return tables_->ApproximateBytes(start, end) + (is_all ? file_bytes_.load() : 0);
}

// ---- Writing

std::optional<size_t> ValueStore::HeadBytesOf(std::string_view key, std::string_view value) const {
  if (value.size() < options().least_bytes || key.size() > kMostSeparatedKeyBytes) return {};
  if (options().head_bytes == nullptr || IsStub(value)) return {};
  const std::optional<size_t> head_bytes = options().head_bytes(key, value);
  CHECK(head_bytes.value_or(0) <= value.size());
  return head_bytes == value.size() ? std::nullopt : head_bytes;
}

bool ValueStore::HasBodies(const StoreBatch& batch, std::span<const StoreChange> sorted) {
  if (!has_begun_ && !*setting_.may_begin) return false;
  uint64_t bytes = 0;
  const auto count = [&](std::string_view key, const std::string_view* value) {
    if (value != nullptr && HeadBytesOf(key, *value).has_value()) bytes += value->size();
  };
  batch.ForEach(count);
  for (const StoreChange& change : sorted) {
    count(change.key, change.is_deletion ? nullptr : &change.value);
  }
  if (bytes == 0) return false;
  // On a full disk value files wait, while LevelDB's log may go on (storage/fs/disk_room.h).
  constexpr uint64_t kLeastRoomBytes = uint64_t{32} << 20;
  const Result<uint64_t> room = setting_.fs->FreeBytes(setting_.path);
  if (room.ok() && room.value() < bytes + kLeastRoomBytes) return false;
  if (has_begun_) return true;
  bytes_before_begin_ += bytes;
  return bytes_before_begin_ >= options().bytes_before_begin;
}

Result<ValueSegment> ValueStore::BeginSegment(StoreBatch* batch) {
  if (!has_begun_.exchange(true)) batch->Put(kValueRecords, mark_);
  if (growing_ == nullptr) {
    const uint64_t number = ++last_number_;
    auto file = setting_.fs->OpenForWriting(PathOf(number), FileSystem::OpenMode::kTruncate);
    RETURN_IF_ERROR(Judge(file.status()));
    RETURN_IF_ERROR(Judge(setting_.fs->SyncDirectory(setting_.path)));
    growing_ = std::make_unique<Growing>(number, std::move(file).value());
  }
  return ValueSegment(growing_->number, growing_->record.bytes, setting_.options->compress);
}

std::string ValueStore::StubFor(std::string_view key, const ValueStub& stub) {
  // At a random place of each stretch, so that no pattern of deletions goes unnoticed.
  const uint64_t stretch = std::max<uint64_t>(options().file_bytes / kSamplesOfFile, 1);
  auto& samples = growing_->record.samples;
  while (growing_->next_sample_at < stub.place.offset + stub.place.bytes) {
    samples.emplace_back(key, stub.place.offset);
    growing_->next_sample_at = samples.size() * stretch + rng_.Below(stretch);
  }
  return EncodeStub(mark_, stub);
}

Status ValueStore::EndSegment(ValueSegment* segment, StoreBatch* batch) {
  const Result<uint64_t> end = segment->Write(growing_->file.get());
  RETURN_IF_ERROR(Judge(end.status()));
  ValueFileRecord& record = growing_->record;
  file_bytes_ += end.value() - record.bytes;
  record.bytes = end.value();
  {
    const std::lock_guard lock(mutex_);
    files_[growing_->number].bytes = record.bytes;
  }
  std::string encoded;
  AppendFields(&encoded, record);
  batch->Put(ValueFileKey(growing_->number), encoded);
  if (record.bytes >= options().file_bytes) growing_.reset();
  return Status::Ok();
}

std::optional<std::string> ValueStore::Separate(std::string_view key, std::string_view value,
                                                ValueSegment* segment) {
  const std::optional<size_t> head_bytes = HeadBytesOf(key, value);
  if (!head_bytes.has_value()) return std::nullopt;
  const ValuePlace place = segment->Add(key, value.substr(*head_bytes));
  return StubFor(key, {place, value.substr(0, *head_bytes)});
}

void ValueStore::Separate(const StoreBatch& batch, ValueSegment* segment, StoreBatch* separated) {
  batch.ForEach([&](std::string_view key, const std::string_view* value) {
    if (value == nullptr) return separated->Delete(key);
    const std::optional<std::string> stub = Separate(key, *value, segment);
    separated->Put(key, stub.has_value() ? *stub : *value);
  });
}

Status ValueStore::Write(const StoreBatch& batch, bool sync) {
  const std::lock_guard lock(writer_mutex_);
  RETURN_IF_ERROR(status());
  if (!HasBodies(batch, {})) return tables_->Write(batch, sync);
  StoreBatch separated;
  ASSIGN_OR_RETURN(ValueSegment segment, BeginSegment(&separated));
  Separate(batch, &segment, &separated);
  RETURN_IF_ERROR(EndSegment(&segment, &separated));
  return tables_->Write(separated, sync);
}

Status ValueStore::WriteTable(StoreBatch* batch, std::span<const StoreChange> sorted) {
  // Fewer stubs aren't worth a table's syncs.
  constexpr size_t kLeastTableBytes = size_t{256} << 10;
  const std::lock_guard lock(writer_mutex_);
  RETURN_IF_ERROR(status());
  if (!HasBodies(*batch, sorted)) return tables_->WriteTable(batch, sorted);
  StoreBatch separated;
  ASSIGN_OR_RETURN(ValueSegment segment, BeginSegment(&separated));
  Separate(*batch, &segment, &separated);
  std::vector<StoreChange> changes(std::from_range, sorted);
  std::deque<std::string> stubs;
  size_t bytes = separated.bytes();
  for (StoreChange& change : changes) {
    auto stub = change.is_deletion ? std::nullopt : Separate(change.key, change.value, &segment);
    if (stub.has_value()) change.value = stubs.emplace_back(std::move(*stub));
    bytes += change.key.size() + change.value.size();
  }
  RETURN_IF_ERROR(EndSegment(&segment, &separated));
  if (bytes < kLeastTableBytes) return tables_->Store::WriteTable(&separated, changes);
  return tables_->WriteTable(&separated, changes);
}

Status ValueStore::PutHead(std::string_view key, std::string_view head, StoreBatch* batch) {
  std::string stored;
  RETURN_IF_ERROR(tables_->Get(key, &stored));
  CHECK_MSG(IsStub(stored), "a record without a body gets another head");
  ASSIGN_OR_RETURN(const ValueStub stub, DecodeStub(stored));
  batch->Put(key, EncodeStub(mark_, {stub.place, head}));
  return Status::Ok();
}

}  // namespace holdfast::storage
