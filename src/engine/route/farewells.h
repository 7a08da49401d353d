// How a node that stops ends its links without putting a request in doubt. A distant peer hears of
// a new leader late, and sends writes to the former one meanwhile.
//
//     the node that stops                         each peer, on each link
//       kEnding ───────────────────────────────▶  holds further requests
//       answers or refuses what still comes ───▶  has all replies
//       closes the link ◀───────────────────────  kQuiet
//
// Blocking requests aren't waited for: their marks let the peer repeat them.
//
// Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <optional>
#include <span>

namespace holdfast::engine {

class Forwarding;

class Farewells {
 public:
  // For how long peers are waited for at most.
  static constexpr int64_t kLongestMs = 1000;

  explicit Farewells(Forwarding* home) : home_(*home) {}

  // ---- At the node that stops.
  // Tells the peers at these links, which are all that are up. Returns whether they may be closed.
  // Otherwise it has to be called again, and asks for a Tick.
  bool TakeLeave(std::span<const uint64_t> links);
  void OnQuiet(uint64_t link);

  // ---- At its peers.
  void OnEnding(uint64_t link) { ending_.try_emplace(link, false); }
  // Whether the link takes no more requests.
  bool IsEnding(uint64_t link) const { return !ending_.empty() && ending_.contains(link); }
  void TurnEnd();

  void LinkDown(uint64_t link);

 private:
  Forwarding& home_;
  std::optional<int64_t> began_ms_;
  // Whether kQuiet has been received or sent, by the link on which kEnding was sent or received.
  absl::flat_hash_map<uint64_t, bool> told_;
  absl::flat_hash_map<uint64_t, bool> ending_;
};

}  // namespace holdfast::engine
