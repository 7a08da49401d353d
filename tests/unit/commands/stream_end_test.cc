// Partition::StreamEndHere: from where a reader may go on when the leader is lost.
#include "bench.h"
#include "commands/table.h"

#include <doctest/doctest.h>

namespace holdfast::commands {
namespace {

using data::StreamId;

// Runs XADD without the end of a turn, so that its entry isn't committed yet.
void AddUncommitted(Bench* bench, std::string_view id) {
  const std::vector<std::string_view> args = {"XADD", "s", id, "f", "v"};
  std::string reply;
  bench->partition().Execute({Table().Find("xadd"), args, 0}, {}, {}, &reply);
  CHECK(reply[0] == '$');
}

TEST_CASE("the end of a stream is that of its committed entries") {
  Bench bench;
  CHECK(bench.partition().StreamEndHere(0, "s") == StreamId{});
  for (const int id : {1, 2, 3}) bench.Do("XADD s " + std::to_string(id) + "-0 f v");
  bench.Do("XDEL s 3-0");
  CHECK(bench.partition().StreamEndHere(0, "s") == StreamId{3, 0});
  AddUncommitted(&bench, "4-0");
  CHECK(bench.partition().StreamEndHere(0, "s") == StreamId{2, 0});
  AddUncommitted(&bench, "5-0");
  CHECK(bench.partition().StreamEndHere(0, "s") == StreamId{2, 0});
  bench.Do("GET other");
  CHECK(bench.partition().StreamEndHere(0, "s") == StreamId{5, 0});
  bench.Do("SET s string");
  CHECK(bench.partition().StreamEndHere(0, "s") == StreamId{});
}

}  // namespace
}  // namespace holdfast::commands
