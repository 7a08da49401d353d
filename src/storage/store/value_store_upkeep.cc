// How value files give the room of dead bodies back, and are checked; see value_store.h.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/fields.h"
#include "storage/store/value_store.h"

namespace holdfast::storage {
namespace {

// What a look at a file's samples counts for in a step.
constexpr uint64_t kSurveyBytes = uint64_t{256} << 10;
// So many live bytes are in memory, and then written together.
constexpr size_t kMovedBytes = size_t{2} << 20;

}  // namespace

// ---- Cleaning

Result<Store::Tidied> ValueStore::Tidy(const TidyStep& step) {
  CHECK(step.bytes > 0);
  const std::lock_guard lock(writer_mutex_);
  RETURN_IF_ERROR(status());
  for (uint64_t bytes = 0; bytes < step.bytes; bytes += kSurveyBytes) {
    const std::optional<uint64_t> next = FileAfter(surveyed_);
    surveyed_ = next.value_or(0);
    if (!next.has_value()) {
      ASSIGN_OR_RETURN(const Tidied tables, tables_->Tidy(step));
      return RemoveRetired() ? tables : Tidied::kButForReaders;
    }
    const Result<uint64_t> cleaned = CleanIfDue(*next, step.room_bytes);
    // Damage has been reported. The file stays, and the store goes on as after any such read.
    RETURN_IF_ERROR(cleaned.status().code() == Code::kCorruption ? status() : cleaned.status());
    if (cleaned.ok()) bytes += cleaned.value();
    RemoveRetired();
  }
  return Tidied::kInPart;
}

std::optional<uint64_t> ValueStore::FileAfter(uint64_t number) {
  const std::lock_guard lock(mutex_);
  auto file = files_.upper_bound(number);
  while (file != files_.end() && file->second.is_retired) ++file;
  return file == files_.end() ? std::nullopt : std::optional(file->first);
}

Result<std::optional<ValueStub>> ValueStore::FindLive(std::string_view key, uint64_t number,
                                                      uint64_t offset, std::string* scratch) {
  constexpr std::optional<ValueStub> kDead;
  const Status found = tables_->Get(key, scratch);
  if (found.code() == Code::kNotFound) return kDead;
  RETURN_IF_ERROR(found);
  if (!IsStub(*scratch)) return kDead;
  ASSIGN_OR_RETURN(const ValueStub stub, DecodeStub(*scratch));
  const bool is_there = stub.place.file == number && stub.place.offset == offset;
  return is_there ? std::optional(stub) : kDead;
}

Result<uint64_t> ValueStore::CleanIfDue(uint64_t number, uint64_t room_bytes) {
  std::string scratch;
  RETURN_IF_ERROR(tables_->Get(ValueFileKey(number), &scratch));
  ValueFileRecord record;
  ByteReader in(scratch);
  if (!ReadFields(&in, &record) || record.samples.empty()) {
    return Report(number, Status::Corruption("its record is damaged"));
  }
  uint64_t live = 0;
  for (const auto& [key, offset] : record.samples) {
    ASSIGN_OR_RETURN(const auto stub, FindLive(key, number, offset, &scratch));
    if (stub.has_value()) ++live;
  }
  const uint64_t live_bytes = record.bytes * live / record.samples.size();
  if (2 * live > record.samples.size() || 2 * live_bytes > room_bytes) return uint64_t{0};
  RETURN_IF_ERROR(Clean(number, record.bytes));
  return record.bytes;
}

Status ValueStore::Clean(uint64_t number, uint64_t bytes) {
  if (growing_ != nullptr && growing_->number == number) growing_.reset();
  const auto reader = ReaderOf(number);
  if (!reader.ok()) return Report(number, reader.status());
  std::vector<Moved> live;
  size_t live_bytes = 0;
  std::string scratch;
  const auto take = [&](std::string_view key, const ValuePlace& place) {
    ASSIGN_OR_RETURN(const auto stub, FindLive(key, number, place.offset, &scratch));
    if (!stub.has_value()) return Status::Ok();
    Moved& body = live.emplace_back(std::string(key), std::string(stub->head), stub->place);
    RETURN_IF_ERROR(ReadStoredBody(*reader.value(), body.place, &body.stored));
    live_bytes += body.stored.size();
    if (live_bytes < kMovedBytes) return Status::Ok();
    live_bytes = 0;
    StoreBatch batch;
    RETURN_IF_ERROR(Move(std::exchange(live, {}), &batch));
    return tables_->Write(batch, /*sync=*/false);
  };
  RETURN_IF_ERROR(Report(number, ForEachBody(*reader.value(), bytes, take)));
  StoreBatch batch;
  if (!live.empty()) RETURN_IF_ERROR(Move(live, &batch));
  batch.Delete(ValueFileKey(number));
  // The sync also covers the writes that have replaced the dead ones.
  RETURN_IF_ERROR(tables_->Write(batch, /*sync=*/true));
  CHECK(file_bytes_ >= bytes);
  file_bytes_ -= bytes;
  const std::lock_guard lock(mutex_);
  files_.at(number).is_retired = true;
  retired_[number] = retirements_++;
  return Status::Ok();
}

Status ValueStore::Move(const std::vector<Moved>& bodies, StoreBatch* batch) {
  ASSIGN_OR_RETURN(ValueSegment segment, BeginSegment(batch));
  for (const Moved& body : bodies) {
    const ValuePlace place = segment.AddStored(body.key, body.stored, body.place);
    batch->Put(body.key, StubFor(body.key, {place, body.head}));
  }
  return EndSegment(&segment, batch);
}

bool ValueStore::RemoveRetired() {
  const auto is_needless = [this](const auto& retired) {
    return std::ranges::none_of(readers_, [&](const Needs& needs) {
      return retired.first <= needs.newest_file && retired.second >= needs.retirements;
    });
  };
  while (true) {
    std::unique_lock lock(mutex_);
    const auto needless = std::ranges::find_if(retired_, is_needless);
    if (needless == retired_.end()) return retired_.empty();
    const auto file = files_.extract(needless->first);
    CHECK(!file.empty() && file.mapped().is_retired);
    retired_.erase(needless);
    lock.unlock();
    (void)setting_.fs->Remove(PathOf(file.key()));  // or at the next opening
  }
}

// ---- Scrubbing

std::vector<std::string> ValueStore::Files() {
  std::vector<std::string> paths = tables_->Files();
  for (auto number = FileAfter(0); number.has_value(); number = FileAfter(*number)) {
    paths.push_back(PathOf(*number));
  }
  return paths;
}

Store::Scrubbed ValueStore::Scrub(const std::string& path) {
  const std::optional<uint64_t> number = NumberOfValueFile(path.substr(path.rfind('/') + 1));
  if (!number.has_value()) return tables_->Scrub(path);
  const Reading reading = BeginReading();
  std::unique_lock lock(mutex_);
  const auto known = files_.find(*number);
  if (known == files_.end() || known->second.is_retired) return {};
  const uint64_t bytes = known->second.bytes;
  lock.unlock();
  const auto file = setting_.fs->OpenUncached(path);
  if (!file.ok()) return {Report(*number, file.status()), bytes};
  std::string body;
  const auto check = [&](std::string_view, const ValuePlace& place) {
    body.clear();
    return ReadStoredBody(*file.value(), place, &body);
  };
  return {Report(*number, ForEachBody(*file.value(), bytes, check)), bytes};
}

}  // namespace holdfast::storage
