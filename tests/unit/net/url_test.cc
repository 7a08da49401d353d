#include "net/url.h"

#include <doctest/doctest.h>

namespace holdfast::net {

TEST_CASE("a URL has its parts") {
  const Url whole = ParseUrl("HTTPS://ann:pw@[::1]:2379/a%20b?c#d").value_or(Url());
  CHECK(whole.scheme == "https");
  CHECK(whole.has_login);
  CHECK(whole.host == "::1");
  CHECK(whole.Address(443) == "[::1]:2379");
  CHECK(whole.target == "/a%20b?c#d");
  const Url least = ParseUrl("redis://cache_1").value_or(Url());
  CHECK_FALSE(least.has_login);
  CHECK(least.authority == "cache_1");
  CHECK(least.Address(6379) == "cache_1:6379");
  CHECK(least.target.empty());
  CHECK(ParseUrl("http://[::1]?a/b").value_or(Url()).Address(80) == "[::1]:80");
}

TEST_CASE("what lacks a scheme or a host is no URL") {
  for (const char* text : {"", "*", "/a", "null", "a:1", "http://", "http:///a", "http://:1",
                           "http://a:", "http://a:65536", "http://a b", "http://::1"}) {
    CAPTURE(text);
    CHECK_FALSE(ParseUrl(text).has_value());
  }
  CHECK_FALSE(ParseUrl("http://" + std::string(70'000, 'a')).has_value());
}

TEST_CASE("%XX is a byte, also in the values of a query") {
  CHECK(PercentDecoded("a%20b%fF+%2x%-1%4") == "a b\xff+%2x%-1%4");
  CHECK(QueryParameters("/a=b").empty());
  const std::vector<std::pair<std::string, std::string>> expected = {{"b", "1&=?"}, {"c", ""}};
  CHECK(QueryParameters("/a?B=1%26=?&&c") == expected);
}

}  // namespace holdfast::net
