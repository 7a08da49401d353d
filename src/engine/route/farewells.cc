#include "engine/route/farewells.h"

#include "engine/route/forwarding.h"

namespace holdfast::engine {

bool Farewells::TakeLeave(std::span<const uint64_t> links) {
  const int64_t now_ms = home_.NowMs();
  if (!began_ms_.has_value()) began_ms_ = now_ms;
  const int64_t waited_ms = now_ms - *began_ms_;
  bool all_quiet = true;
  for (const uint64_t link : links) {
    const auto [told, is_new] = told_.try_emplace(link, false);
    if (is_new) {
      home_.Tell(link, transport::ItemKind::kNotice, EncodePeerNotice({PeerNotice::Type::kEnding}));
    }
    all_quiet &= told->second;
  }
  if (all_quiet || waited_ms >= kLongestMs) return true;
  home_.WakeAt(now_ms + Router::kRetryMs);
  return false;
}

void Farewells::OnQuiet(uint64_t link) {
  if (const auto told = told_.find(link); told != told_.end()) told->second = true;
}

void Farewells::TurnEnd() {
  for (auto& [link, is_quiet] : ending_) {
    if (is_quiet || home_.router().AwaitsReplies(link) || home_.delegations().AwaitsReplies(link)) {
      continue;
    }
    is_quiet = true;
    home_.Tell(link, transport::ItemKind::kNotice, EncodePeerNotice({PeerNotice::Type::kQuiet}));
  }
}

void Farewells::LinkDown(uint64_t link) {
  told_.erase(link);
  ending_.erase(link);
}

}  // namespace holdfast::engine
