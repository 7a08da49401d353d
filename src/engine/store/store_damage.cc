#include "engine/store/store_damage.h"

#include <sstream>

#include "base/clock.h"
#include "base/fields.h"
#include "base/hash.h"
#include "base/log.h"
#include "storage/fs/file_system.h"

namespace holdfast::engine {
namespace {

constexpr int64_t kMostRestartsPerHour = 10;

std::string MarkPath(const std::string& store) { return store + "/DAMAGED"; }

std::string Checksummed(const StoreDamage::Position& position) {
  std::string bytes;
  AppendFields(&bytes, position);
  AppendFixed64(&bytes, Hash64(bytes));
  return bytes;
}

}  // namespace

StoreDamage::StoreDamage(const std::string& directory) : path_(directory + "/damages") {
  const Result<std::string> text = storage::ReadFile(storage::PosixFileSystem(), path_, 100);
  if (!text.ok()) return;
  std::istringstream(text.value()) >> history_.damages >> history_.last_damage_s >>
      history_.restarts >> history_.first_restart_s;
}

bool StoreDamage::Condemn(const std::string& store, const std::string& why) {
  const std::lock_guard lock(mutex_);
  std::string& known = stores_[store].why;
  if (!known.empty()) return false;
  known = why.substr(0, why.find('\n'));
  return true;
}

bool StoreDamage::IsCondemned(const std::string& store) const {
  const std::lock_guard lock(mutex_);
  return stores_.contains(store) && !stores_.at(store).why.empty();
}

void StoreDamage::Forget(const std::string& store) {
  const std::lock_guard lock(mutex_);
  stores_.erase(store);
}

bool StoreDamage::NoteStored(const std::string& store, Position position) {
  const std::lock_guard lock(mutex_);
  Known& known = stores_[store];
  if (position.membership.empty()) position.membership.swap(known.position.membership);
  known.position = std::move(position);
  return !known.is_marked;
}

StoreDamage::History StoreDamage::history() const {
  const std::lock_guard lock(mutex_);
  return history_;
}

void StoreDamage::Note(const std::string& store, const std::string& why) {
  if (!Condemn(store, why) || IsMarked(store)) return;
  LogWarning("a store is damaged: {}", why);
  Count();
}

void StoreDamage::Count() {
  std::unique_lock lock(mutex_);
  ++history_.damages;
  history_.last_damage_s = SystemClock()->WallMs() / 1000;
  lock.unlock();
  Save();
}

bool StoreDamage::IsMarked(const std::string& store, storage::FileSystem* fs) {
  const Result<bool> exists = fs->Exists(MarkPath(store));
  return exists.ok() && exists.value();
}

std::optional<StoreDamage::Position> StoreDamage::PositionInMark(const std::string& store,
                                                                 storage::FileSystem* fs) {
  if (!IsMarked(store, fs)) return std::nullopt;
  const Result<std::string> mark = storage::ReadFile(fs, MarkPath(store), 1 << 20);
  if (!mark.ok()) return std::nullopt;
  const std::string bytes = mark.value().substr(mark.value().find('\n') + 1);
  Position position;
  if (ByteReader in(bytes); !ReadFields(&in, &position) || Checksummed(position) != bytes)
    return std::nullopt;
  return position;
}

Status StoreDamage::Mark(const std::string& store, std::string_view mark, storage::FileSystem* fs) {
  RETURN_IF_ERROR(fs->CreateDirectory(store));
  return storage::WriteFileAtomically(fs, MarkPath(store), mark);
}

Status StoreDamage::Unmark(const std::string& store) {
  if (!IsMarked(store)) return Status::Ok();
  RETURN_IF_ERROR(storage::PosixFileSystem()->Remove(MarkPath(store)));
  return storage::PosixFileSystem()->SyncDirectory(store);
}

Result<bool> StoreDamage::MarkAll() {
  const std::lock_guard files_lock(files_mutex_);
  std::map<std::string, std::string> marks;
  std::unique_lock lock(mutex_);
  for (auto& [store, known] : stores_) {
    if (known.why.empty()) continue;
    known.is_marked = true;
    marks[store] =
        known.why + '\n' + (known.position.membership.empty() ? "" : Checksummed(known.position));
  }
  lock.unlock();
  bool has_new = false;
  for (const auto& [store, mark] : marks) {
    if (IsMarked(store)) continue;
    RETURN_IF_ERROR(Mark(store, mark, storage::PosixFileSystem()));
    has_new = true;
  }
  return has_new;
}

bool StoreDamage::MayRestart() {
  const int64_t now_s = SystemClock()->WallMs() / 1000;
  std::unique_lock lock(mutex_);
  if (history_.first_restart_s <= now_s - 3600 || history_.first_restart_s > now_s) {
    history_.first_restart_s = now_s;
    history_.restarts = 0;
  }
  const bool may = ++history_.restarts <= kMostRestartsPerHour;
  lock.unlock();
  Save();
  return may;
}

void StoreDamage::Save() {
  const std::lock_guard lock(files_mutex_);
  const auto [damages, last_s, restarts, first_s] = history();
  const Status saved = storage::WriteFileAtomically(
      storage::PosixFileSystem(), path_,
      fmt::format("{} {} {} {}\n", damages, last_s, restarts, first_s));
  if (!saved.ok()) LogWarning("{}", saved.message());
}

}  // namespace holdfast::engine
