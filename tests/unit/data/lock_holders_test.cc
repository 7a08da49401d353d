#include "data/objects/lock_holders.h"

#include <string>

#include <doctest/doctest.h>

namespace holdfast::data {
namespace {

void Join(LockHolders* holders, const LockHolder& holder) {
  holders->Put(EncodeToken(holder.token), EncodeHolder(holder), {});
}

TEST_CASE("holders are found by owner and token, in the order of their grants") {
  LockHolders holders;
  Join(&holders, {300, 50, LockHolders::kNoLimit, "later"});
  Join(&holders, {20, 50, 4, "first"});
  CHECK(holders.size() == 2);
  CHECK(holders.All()[0].owner == "first");
  CHECK(holders.OfOwner("later").token == 300);
  CHECK(holders.OfToken(20).owner == "first");
  CHECK(holders.OfOwner("nobody").token == 0);
  CHECK(holders.OfToken(21).token == 0);
  CHECK(holders.Delete(EncodeToken(20)));
  CHECK_FALSE(holders.Delete(EncodeToken(20)));
  CHECK(holders.OfOwner("first").token == 0);
}

TEST_CASE("the smallest limit counts, as long as its holder is there") {
  LockHolders holders;
  Join(&holders, {1, 50, 9, "a"});
  Join(&holders, {2, 50, 3, "b"});
  Join(&holders, {3, 50, 3, "c"});
  CHECK(holders.limit() == 3);
  holders.Delete(EncodeToken(2));
  CHECK(holders.limit() == 3);
  holders.Delete(EncodeToken(3));
  CHECK(holders.limit() == 9);
  holders.Delete(EncodeToken(1));
  CHECK(holders.limit() == LockHolders::kNoLimit);
}

TEST_CASE("each holder has a lease, which begins when it is put") {
  LockHolders holders;
  Join(&holders, {1, 100, 9, "a"});
  CHECK(holders.first_end_ms() == INT64_MAX);
  holders.StartLeases(1000);
  Join(&holders, {2, 50, 9, "b"});
  holders.StartLeases(1020);
  CHECK(holders.first_end_ms() == 1070);
  CHECK(holders.last_end_ms() == 1100);
  holders.SetEnd(2, 5000);
  CHECK(holders.first_end_ms() == 1100);
  Join(&holders, {1, 300, 9, "a"});  // a longer lease
  holders.StartLeases(2000);
  CHECK(holders.EndOf(1) == 2300);
  CHECK(holders.EndOf(2) == 5000);
  holders.RestartLeases(3000);
  CHECK(holders.EndOf(1) == 3300);
  CHECK(holders.EndOf(2) == 3050);
  holders.Delete(EncodeToken(2));
  CHECK(holders.first_end_ms() == 3300);
}

TEST_CASE("what no holder is written as is refused") {
  LockHolder holder;
  const std::string value = EncodeHolder({0, 50, 1, "me"});
  CHECK(DecodeHolder(EncodeToken(5), value, &holder));
  CHECK(holder.owner == "me");
  CHECK_FALSE(DecodeHolder("short", value, &holder));
  CHECK_FALSE(DecodeHolder(EncodeToken(0), value, &holder));
  CHECK_FALSE(DecodeHolder(EncodeToken(5), "", &holder));
  CHECK_FALSE(DecodeHolder(EncodeToken(5), EncodeHolder({0, 50, 0, "me"}), &holder));
}

}  // namespace
}  // namespace holdfast::data
