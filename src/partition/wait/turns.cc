#include "partition/wait/turns.h"

#include <algorithm>

namespace holdfast::engine {
namespace {

// How long a partition is kept free for a request that comes for it. Its core may be busy
// meanwhile: so it is twice as long each time, up to this.
constexpr int64_t kTurnNs = 10'000'000;
constexpr int64_t kLongestTurnNs = 1'000'000'000;
// How long it is kept for one that waits at another partition. By default a script refuses others
// after so long; and what runs there may itself wait for this partition.
constexpr int64_t kLongestElsewhereNs = 5'000'000'000;

int64_t NextTurnNs(int64_t last_ns) { return std::clamp(2 * last_ns, kTurnNs, kLongestTurnNs); }

}  // namespace

bool Turns::GoesOn(int64_t now_ns) {
  const bool is_awaited = kept_until_ns_ != 0 && !waits_elsewhere_.expired() &&
                          now_ns - elsewhere_since_ns_ < kLongestElsewhereNs;
  if (is_awaited) kept_until_ns_ = std::max(kept_until_ns_, now_ns + kTurnNs);
  if (now_ns >= kept_until_ns_) EndTurn();
  return kept_until_ns_ != 0;
}

void Turns::NoteCalled(const ReplyAddress& place, int64_t now_ns, bool is_late, bool is_free) {
  Call& call = called_[ClientOf(place)];
  call = {now_ns, is_late ? NextTurnNs(call.kept_ns) : 0};
  if (!is_late || !is_free) return;
  expected_ = ClientOf(place);
  kept_until_ns_ = now_ns + call.kept_ns;
  waits_elsewhere_.reset();
}

void Turns::NoteWaitsElsewhere(const Origin& origin, std::weak_ptr<char> waits, int64_t now_ns) {
  if (kept_until_ns_ == 0 || !IsKeptFor(origin)) return;
  waits_elsewhere_ = std::move(waits);
  elsewhere_since_ns_ = now_ns;
}

std::shared_ptr<char> Turns::PinCall(const ReplyAddress& place) {
  const auto it = called_.find(ClientOf(place));
  if (it == called_.end()) return nullptr;
  auto pin = std::make_shared<char>();
  it->second.pin = pin;
  return pin;
}

void Turns::GiveWay(const Origin& origin) {
  if (IsKeptFor(origin)) EndTurn();
}

void Turns::NoteCame(const Origin& origin) {
  if (!called_.empty()) called_.erase(ClientOf(origin.place));
  GiveWay(origin);
}

void Turns::NoteFree(int64_t now_ns) {
  absl::erase_if(called_, [now_ns](const auto& one) {
    return one.second.pin.expired() && now_ns - one.second.at_ns > 2 * kLongestTurnNs;
  });
  if (!std::exchange(script_wants_, false)) return;
  for_script_ns_ = NextTurnNs(for_script_ns_);
  expected_.reset();
  waits_elsewhere_.reset();
  kept_until_ns_ = now_ns + for_script_ns_;
}

}  // namespace holdfast::engine
