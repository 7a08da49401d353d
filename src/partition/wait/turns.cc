#include "partition/wait/turns.h"

#include <algorithm>

namespace holdfast::engine {
namespace {

// How long a partition is kept free for a request that comes for it. Its core may be busy
// meanwhile: so it is twice as long each time, up to this.
constexpr int64_t kTurnNs = 10'000'000;
constexpr int64_t kLongestTurnNs = 1'000'000'000;
// A latch lasts a second, and outlasts three steps behind runs that are shorter than this.
constexpr int64_t kRunAgainstLatchNs = 250'000'000;
// A transaction that has lost a latch elsewhere begins again in this time.
constexpr int64_t kStepTurnNs = 100'000'000;

int64_t NextTurnNs(int64_t last_ns) { return std::clamp(2 * last_ns, kTurnNs, kLongestTurnNs); }

}  // namespace

void Turns::BeginTurn(Whose whose, int64_t until_ns) {
  whose_ = whose;
  kept_until_ns_ = until_ns;
  waits_elsewhere_.reset();
}

bool Turns::IsOverdue(const Origin& origin) const {
  if (!origin.is_multi_partition) return false;
  const auto call = called_.find(ClientOf(origin.place));
  return call != called_.end() && call->second.kept_ns == kLongestTurnNs;
}

bool Turns::GoesOn(int64_t now_ns, bool has_latch_of_turn) {
  if (kept_until_ns_ == 0) return false;
  if (whose_ == Whose::kSteps && has_latch_of_turn && now_ns < credit_until_ns_) return true;
  if (!waits_elsewhere_.expired()) kept_until_ns_ = std::min(now_ns + kTurnNs, credit_until_ns_);
  if (now_ns >= kept_until_ns_) EndTurn();
  return kept_until_ns_ != 0;
}

void Turns::NoteLongRun(int64_t began_ns, int64_t now_ns) {
  last_run_ns_ = now_ns - began_ns;
  credit_until_ns_ = now_ns + 2 * last_run_ns_;
}

void Turns::NoteCalled(const ReplyAddress& place, int64_t now_ns, bool is_late, bool is_free) {
  Call& call = called_[ClientOf(place)];
  call = {now_ns, is_late ? NextTurnNs(call.kept_ns) : 0};
  if (!is_late || !is_free) return;
  BeginTurn(Whose::kRequest, now_ns + call.kept_ns);
  expected_ = ClientOf(place);
}

std::shared_ptr<char> Turns::PinCall(const ReplyAddress& place) {
  const auto it = called_.find(ClientOf(place));
  if (it == called_.end()) return nullptr;
  auto pin = std::make_shared<char>();
  it->second.pin = pin;
  return pin;
}

void Turns::NoteWaitsElsewhere(const Origin& origin, std::weak_ptr<char> waits) {
  if (IsKeptFor(origin)) waits_elsewhere_ = std::move(waits);
}

void Turns::GiveWay(const Origin& origin) {
  if (IsKeptFor(origin)) EndTurn();
}

void Turns::NoteCame(const Origin& origin) {
  if (!called_.empty()) called_.erase(ClientOf(origin.place));
  GiveWay(origin);
}

void Turns::NoteStep(int64_t now_ns) {
  if (kept_until_ns_ != 0 || last_run_ns_ < kRunAgainstLatchNs || now_ns >= credit_until_ns_)
    return;
  BeginTurn(Whose::kSteps, std::min(now_ns + kStepTurnNs, credit_until_ns_));
}

void Turns::NoteFree(int64_t now_ns) {
  absl::erase_if(called_, [now_ns](const auto& one) {
    return one.second.pin.expired() && now_ns - one.second.at_ns > 2 * kLongestTurnNs;
  });
  if (!std::exchange(script_wants_, false)) return;
  for_script_ns_ = NextTurnNs(for_script_ns_);
  BeginTurn(Whose::kScript, now_ns + for_script_ns_);
}

}  // namespace holdfast::engine
