#include "partition/expiry/sessions_elsewhere.h"

#include <algorithm>

namespace holdfast::engine {
namespace {

// Between two questions for the same session. Only partitions of the same node are told when one is
// deleted.
constexpr int64_t kLongestWaitMs = 1000;
constexpr int64_t kShortestWaitMs = 100;
// The lease is nearly over, by clocks that are cut to milliseconds.
constexpr int64_t kLastWaitMs = 2;

// At half of what is left, so that TTL is never far off; but as soon as it may be over.
int64_t NextQuestion(int64_t end_ms, int64_t now_ms) {
  const int64_t left_ms = end_ms - now_ms;
  const int64_t wait_ms = std::clamp(left_ms / 2, kShortestWaitMs, kLongestWaitMs);
  return now_ms + std::clamp(left_ms + 1, kLastWaitMs, wait_ms);
}

}  // namespace

void SessionsElsewhere::AskAt(const data::SessionId& session, Lease* lease, int64_t at_ms) {
  due_.erase({lease->ask_ms, session});
  lease->ask_ms = at_ms;
  due_.emplace(at_ms, session);
}

void SessionsElsewhere::Note(const data::SessionId& session, int64_t end_ms, int64_t now_ms) {
  Lease& lease = leases_[session];
  const bool is_new = lease.ask_ms == 0;
  lease.end_ms = std::max(lease.end_ms, end_ms);
  if (is_new) AskAt(session, &lease, end_ms == 0 ? now_ms : NextQuestion(end_ms, now_ms));
}

int64_t SessionsElsewhere::EndOf(const data::SessionId& session) const {
  const auto it = leases_.find(session);
  return it == leases_.end() ? 0 : it->second.end_ms;
}

bool SessionsElsewhere::AskSoon(const data::SessionId& session) {
  const auto it = leases_.find(session);
  if (it == leases_.end()) return false;
  if (it->second.is_asked) {
    it->second.asks_again = true;
  } else {
    AskAt(session, &it->second, 1);
  }
  return true;
}

void SessionsElsewhere::Await(const data::SessionId& session) {
  if (AskSoon(session)) leases_.at(session).is_awaited = true;
}

bool SessionsElsewhere::IsAwaited(const data::SessionId& session) const {
  const auto it = leases_.find(session);
  return it != leases_.end() && it->second.is_awaited;
}

std::vector<data::SessionId> SessionsElsewhere::TakeDue(int64_t now_ms, size_t most) {
  std::vector<data::SessionId> sessions;
  while (!due_.empty() && due_.begin()->first <= now_ms && sessions.size() < most) {
    const data::SessionId session = due_.begin()->second;
    due_.erase(due_.begin());
    leases_.at(session).is_asked = true;
    sessions.push_back(session);
  }
  std::sort(sessions.begin(), sessions.end());
  return sessions;
}

void SessionsElsewhere::Learn(const data::SessionId& session, std::optional<int64_t> left_ms,
                              int64_t asked_ms, int64_t now_ms) {
  const auto it = leases_.find(session);
  // It was forgotten meanwhile, perhaps with a leadership.
  if (it == leases_.end() || !it->second.is_asked) return;
  Lease& lease = it->second;
  lease.is_asked = false;
  const bool asks_again = std::exchange(lease.asks_again, false);
  if (!left_ms.has_value()) return AskAt(session, &lease, now_ms + kShortestWaitMs);
  if (*left_ms < 0) {
    ended_.push_back(session);
    leases_.erase(it);
    return;
  }
  lease.end_ms = std::max(lease.end_ms, asked_ms + *left_ms);
  // What was asked before a request wanted to know may be out of date.
  if (!asks_again && std::exchange(lease.is_awaited, false)) answered_.push_back(session);
  AskAt(session, &lease, asks_again ? now_ms : NextQuestion(lease.end_ms, now_ms));
}

void SessionsElsewhere::Forget(const data::SessionId& session) {
  const auto it = leases_.find(session);
  if (it == leases_.end()) return;
  due_.erase({it->second.ask_ms, session});
  leases_.erase(it);
}

void SessionsElsewhere::Clear() {
  leases_.clear();
  due_.clear();
  ended_.clear();
  answered_.clear();
}

int64_t SessionsElsewhere::next_ms() const {
  if (!ended_.empty() || !answered_.empty()) return 1;
  return due_.empty() ? 0 : std::max<int64_t>(1, due_.begin()->first);
}

}  // namespace holdfast::engine
