#include "http/link.h"

#include <sys/socket.h>

#include <doctest/doctest.h>

namespace holdfast::http {
namespace {

TEST_CASE("a message that fills the last read of a link is passed on") {
  int ends[2];
  REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
  Link link{net::Socket(ends[0]), Login{}};
  {
    const net::Socket core(ends[1]);
    const std::string bytes = "$65526\r\n" + std::string(65526, 'x') + "\r\n";
    REQUIRE(::send(core.fd(), bytes.data(), bytes.size(), MSG_DONTWAIT) == 65536);
  }
  resp::Reply message;
  const Result<bool> next = link.Poll(&message);
  CHECK((next.ok() && next.value()));
  CHECK_FALSE(link.Poll(&message).ok());
}

}  // namespace
}  // namespace holdfast::http
