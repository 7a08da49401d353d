// What becomes of a write that is sent to a second leader.
#include "engine/route/router.h"

#include <doctest/doctest.h>

#include "request/command.h"

namespace holdfast::engine {
namespace {

TEST_CASE("a leader that can't tell what became of it counts as lost") {
  Routed write;
  write.is_write = write.repeatable = true;
  CHECK(Router::MayGoOn(&write, PeerOutcome::kNotLeader));
  CHECK_FALSE(write.lost);
  CHECK(Router::MayGoOn(&write, PeerOutcome::kLostRead));
  CHECK_FALSE(Router::MayGoOn(&write, PeerOutcome::kLostRead));
  Routed read;
  for (int i = 0; i < 3; ++i) CHECK(Router::MayGoOn(&read, PeerOutcome::kLostRead));
}

TEST_CASE("a write that is refused when it is sent again is in doubt") {
  const Command set;
  Routed routed;
  routed.is_write = routed.repeatable = true;
  routed.request.commands.push_back({&set, 0, OwnedArgs()});
  const PeerReply busy = PeerReply::Bytes("-BUSY a script runs\r\n");
  const PeerReply full = PeerReply::Bytes("-OOM no memory\r\n");
  CHECK_FALSE(Router::IsUnclear(routed, busy));
  routed.lost = true;
  CHECK(Router::IsUnclear(routed, busy));
  CHECK(Router::IsUnclear(routed, full));
  const PeerReply held = PeerReply::Bytes("-TRYAGAIN a key is held; nothing was applied\r\n");
  CHECK(Router::IsUnclear(routed, held));
  routed.request.once = Once{};  // its receipt would have answered
  CHECK_FALSE(Router::IsUnclear(routed, held));
  CHECK(Router::IsUnclear(routed, busy));
  CHECK_FALSE(Router::IsUnclear(routed, full));
}

TEST_CASE("an unlock that finds nothing when it is sent again is in doubt") {
  Command unlock;
  unlock.name = "unlock";
  unlock.acl = kAclLock;
  Routed routed;
  routed.is_write = routed.repeatable = true;
  routed.request.commands.push_back({&unlock, 0, OwnedArgs()});
  const PeerReply freed = PeerReply::Bytes(":1\r\n");
  const PeerReply nothing = PeerReply::Bytes(":0\r\n");
  CHECK_FALSE(Router::IsUnclear(routed, nothing));
  routed.lost = true;
  CHECK(Router::IsUnclear(routed, nothing));
  CHECK_FALSE(Router::IsUnclear(routed, freed));
  CHECK_FALSE(Router::IsUnclear(routed, PeerReply::Error("ERR")));
  unlock.name = "keep";  // the second answer is the one that counts
  CHECK_FALSE(Router::IsUnclear(routed, nothing));
  unlock.name = "unlock";
  routed.request.once = Once{};  // remembered
  CHECK_FALSE(Router::IsUnclear(routed, nothing));
}

}  // namespace
}  // namespace holdfast::engine
