#include "partition/wait/wait_queue.h"

#include <algorithm>

#include "base/check.h"

namespace holdfast::engine {

std::string Origin::Name() const {
  return std::to_string(place.core) + " " + std::to_string(place.client) + " " +
         std::string(address);
}

bool WaitQueue::Awaits(const WaitReason& reason) const {
  const auto first = waits_.lower_bound({reason, 0});
  return first != waits_.end() && first->first == reason;
}

WaitQueue::Front WaitQueue::FrontOf(const std::string& connection) const {
  const auto it = connections_.find(connection);
  if (it == connections_.end()) return Front::kNone;
  if (running_.has_value() && running_->arrival != 0 && running_->connection == connection) {
    return Front::kNone;
  }
  return waits_.contains({awaited::Fiber(), *it->second.begin()}) ? Front::kFiber : Front::kOther;
}

void WaitQueue::Add(std::string connection, HeldRequest request, std::vector<WaitReason> reasons,
                    std::vector<ValuePin> pins) {
  CHECK(!reasons.empty() || FrontOf(connection) != Front::kNone);
  Arrival arrival = 0;
  if (running_.has_value() && running_->connection == connection) {
    arrival = std::exchange(running_->arrival, 0);
    pins.insert(pins.end(), running_->pins.begin(), running_->pins.end());
    // It may wait for the same value again and again.
    std::ranges::sort(pins);
    pins.erase(std::unique(pins.begin(), pins.end()), pins.end());
  }
  if (arrival == 0) arrival = ++arrivals_;
  size_t unwoken = 0;
  for (const WaitReason& reason : reasons) unwoken += waits_.emplace(reason, arrival).second;
  connections_[connection].insert(arrival);
  entries_.emplace(arrival, Entry{std::move(connection), std::move(request), std::move(reasons),
                                  unwoken, std::move(pins)});
}

WaitQueue::Waits::iterator WaitQueue::Wake(Waits::iterator wait) {
  Entry& entry = entries_.at(wait->second);
  if (--entry.unwoken == 0) Advance(entry.connection);
  return waits_.erase(wait);
}

void WaitQueue::Wake(const WaitReason& reason) {
  auto wait = waits_.lower_bound({reason, 0});
  while (wait != waits_.end() && wait->first == reason) wait = Wake(wait);
}

void WaitQueue::WakeAllButFiber() {
  auto wait = waits_.upper_bound({awaited::Fiber(), UINT64_MAX});  // the fiber sorts first
  while (wait != waits_.end()) wait = Wake(wait);
}

void WaitQueue::Advance(const std::string& connection) {
  // Its task may queue the running request again, in front of the others.
  if (running_.has_value() && running_->connection == connection) return;
  const auto it = connections_.find(connection);
  if (it == connections_.end()) return;
  const Arrival first = *it->second.begin();
  const Entry& entry = entries_.at(first);
  if (entry.unwoken == 0) ready_.insert(RankOf(entry, first));
}

WaitQueue::Entry WaitQueue::Take(Arrival arrival) {
  Entry entry = std::move(entries_.extract(arrival).mapped());
  if (entry.unwoken > 0) {
    for (const WaitReason& reason : entry.reasons) waits_.erase({reason, arrival});
  }
  ready_.erase(RankOf(entry, arrival));
  const auto connection = connections_.find(entry.connection);
  connection->second.erase(arrival);
  if (connection->second.empty()) connections_.erase(connection);
  return entry;
}

void WaitQueue::Run() {
  if (running_.has_value()) return;
  while (!ready_.empty()) {
    const Arrival arrival = ready_.begin()->second;
    Entry entry = Take(arrival);
    running_ = {entry.connection, arrival, std::move(entry.pins)};
    entry.request.task();
    running_.reset();
    Advance(entry.connection);
  }
}

bool WaitQueue::Remove(absl::FunctionRef<bool(const ReplyAddress&)> is_gone) {
  std::vector<Arrival> gone;
  for (const auto& [arrival, entry] : entries_) {
    if (is_gone(entry.request.place)) gone.push_back(arrival);
  }
  for (const Arrival arrival : gone) Advance(Take(arrival).connection);
  Run();
  return !gone.empty();
}

bool WaitQueue::Cancel(const ReplyAddress& place) {
  return Remove([&place](const ReplyAddress& other) { return other == place; });
}

void WaitQueue::CancelAllOf(uint64_t client) {
  Remove([client](const ReplyAddress& other) { return other.client == client; });
}

}  // namespace holdfast::engine
