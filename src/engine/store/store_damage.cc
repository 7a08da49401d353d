#include "engine/store/store_damage.h"

#include <sstream>

#include "base/clock.h"
#include "base/log.h"
#include "storage/fs/file_system.h"

namespace holdfast::engine {
namespace {

constexpr int64_t kMostRestartsPerHour = 10;

std::string MarkPath(const std::string& store) { return store + "/DAMAGED"; }

}  // namespace

StoreDamage::StoreDamage(const std::string& directory) : path_(directory + "/damages") {
  const Result<std::string> text = storage::ReadFile(storage::PosixFileSystem(), path_, 100);
  if (!text.ok()) return;
  std::istringstream(text.value()) >> history_.damages >> history_.last_damage_s >>
      history_.restarts >> history_.first_restart_s;
}

bool StoreDamage::Condemn(const std::string& store, const std::string& why) {
  const std::lock_guard lock(mutex_);
  return condemned_.emplace(store, why).second;
}

bool StoreDamage::IsCondemned(const std::string& store) const {
  const std::lock_guard lock(mutex_);
  return condemned_.contains(store);
}

void StoreDamage::Forget(const std::string& store) {
  const std::lock_guard lock(mutex_);
  condemned_.erase(store);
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

bool StoreDamage::IsMarked(const std::string& store) {
  const Result<bool> exists = storage::PosixFileSystem()->Exists(MarkPath(store));
  return exists.ok() && exists.value();
}

Result<bool> StoreDamage::MarkAll() {
  const std::lock_guard files_lock(files_mutex_);
  std::unique_lock lock(mutex_);
  const auto all = condemned_;
  lock.unlock();
  bool has_new = false;
  for (const auto& [store, why] : all) {
    if (IsMarked(store)) continue;
    const Status written =
        storage::WriteFileAtomically(storage::PosixFileSystem(), MarkPath(store), why + '\n');
    if (written.code() != Code::kNotFound) RETURN_IF_ERROR(written);  // else the store is gone
    has_new |= written.ok();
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
