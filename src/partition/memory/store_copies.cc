#include "partition/memory/store_copies.h"

#include <algorithm>

namespace holdfast::engine {
namespace {

// Bytes of collections that may wait to be copied. A single one may be larger.
constexpr uint64_t kMaxBytes = uint64_t{64} << 20;

}  // namespace

bool StoreCopies::MayAdd(uint64_t bytes) const {
  return copies_.empty() || bytes_ + bytes <= kMaxBytes;
}

void StoreCopies::Add(uint64_t created, uint64_t entry, uint64_t bytes) {
  copies_.push_back({created, entry, bytes});
  bytes_ += bytes;
}

uint64_t StoreCopies::EntryOf(uint64_t created) const {
  const auto it =
      std::lower_bound(copies_.begin(), copies_.end(), created,
                       [](const Copy& copy, uint64_t wanted) { return copy.created < wanted; });
  return it != copies_.end() && it->created == created ? it->entry : 0;
}

void StoreCopies::Stored(uint64_t revision) {
  while (!copies_.empty() && copies_.front().created <= revision) {
    bytes_ -= copies_.front().bytes;
    copies_.pop_front();
  }
}

void StoreCopies::Clear() {
  copies_.clear();
  bytes_ = 0;
}

uint64_t StoreCopies::Join(uint64_t bytes) {
  line_.push_back({++joined_, bytes});
  return joined_;
}

void StoreCopies::Serve(absl::FunctionRef<void(uint64_t ticket)> run) {
  while (!line_.empty() && MayAdd(line_.front().bytes)) {
    const uint64_t ticket = line_.front().number;
    line_.pop_front();
    serving_ = true;
    run(ticket);
    serving_ = false;
  }
}

bool StoreCopies::TakeFlush(uint64_t applied) {
  if (line_.empty() || copies_.empty()) return false;
  const uint64_t entry = copies_.front().entry;
  if (entry > applied || entry <= flushed_) return false;
  flushed_ = applied;
  return true;
}

void StoreCopies::Expect(uint64_t created, uint64_t bytes) {
  expected_[created] = bytes;
  expected_bytes_ += bytes;
}

void StoreCopies::Loaded(uint64_t created) {
  const auto found = expected_.find(created);
  if (found == expected_.end()) return;
  expected_bytes_ -= found->second;
  expected_.erase(found);
}

std::vector<ColdValue> StoreCopies::TakeWanted(uint64_t applied) {
  std::vector<ColdValue> values;
  std::erase_if(wanted_, [applied, &values](std::pair<uint64_t, ColdValue>& wanted) {
    if (wanted.first > applied) return false;
    values.push_back(std::move(wanted.second));
    return true;
  });
  return values;
}

void StoreCopies::ForgetLoads() {
  wanted_.clear();
  line_.clear();
  expected_.clear();
  expected_bytes_ = 0;
}

}  // namespace holdfast::engine
