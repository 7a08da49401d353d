#include "partition/wait/turns.h"

#include <algorithm>

namespace holdfast::engine {
namespace {

// How long a partition is kept free for a request that comes for it. It may have to wait for others
// as well, whose turn comes at another time: so it is twice as long each time, up to this.
constexpr int64_t kTurnNs = 10'000'000;
constexpr int64_t kLongestTurnNs = 1'000'000'000;

int64_t NextTurnNs(int64_t last_ns) { return std::clamp(2 * last_ns, kTurnNs, kLongestTurnNs); }

}  // namespace

void Turns::NoteCalled(const ReplyAddress& place, int64_t now_ns, bool is_free) {
  Call& call = called_[ClientOf(place)];
  const bool was_late = call.at_ns != 0;
  call = {now_ns, was_late ? NextTurnNs(call.kept_ns) : 0};
  if (!was_late || !is_free) return;
  expected_ = ClientOf(place);
  kept_until_ns_ = now_ns + call.kept_ns;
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
  kept_until_ns_ = now_ns + for_script_ns_;
}

}  // namespace holdfast::engine
