#include "net/http_reader.h"

#include <string>
#include <string_view>

#include <doctest/doctest.h>

namespace holdfast::net {
namespace {

// What a reader makes of bytes that come in pieces of this size, and then end.
std::string ReadInPieces(std::string_view bytes, size_t piece_bytes, HttpReader::Kind kind) {
  HttpReader reader(kind);
  std::string body;
  const auto take = [&body](std::string_view piece) { return !body.append(piece).ends_with('!'); };
  while (!bytes.empty() && !reader.is_complete() && !reader.is_refused()) {
    const std::string_view piece = bytes.substr(0, piece_bytes);
    bytes.remove_prefix(reader.has_head() ? reader.ReadBody(piece, take) : reader.ReadHead(piece));
  }
  reader.EndInput();
  if (reader.is_refused()) return "refused " + std::to_string(reader.refusal().status);
  if (!reader.is_complete()) return "incomplete";
  const HttpHead& head = reader.head();
  std::string text = head.status != 0 ? std::to_string(head.status)
                                      : std::string(head.method) + " " + std::string(head.target);
  return text + " [" + body + "]" + (head.keeps_alive ? " kept " : " closed ") + std::string(bytes);
}

std::string ReadHttp(std::string_view bytes, HttpReader::Kind kind = HttpReader::Kind::kRequest) {
  std::string whole = ReadInPieces(bytes, bytes.size(), kind);
  for (const size_t piece_bytes : {1, 2, 3, 7})
    CHECK(ReadInPieces(bytes, piece_bytes, kind) == whole);
  return whole;
}

TEST_CASE("an HTTP request ends where it says, in whatever pieces it comes") {
  CHECK(ReadHttp("\r\nGET /a?b HTTP/1.1\r\n\r\nnext") == "GET /a?b [] kept next");
  CHECK(ReadHttp("GET / HTTP/1.0\r\n\r\n") == "GET / [] closed ");
  CHECK(ReadHttp("PUT / HTTP/1.1\r\nContent-Length: 4\r\n\r\n\r\n\r\nnext") ==
        "PUT / [\r\n\r\n] kept next");
  CHECK(ReadHttp("PUT / HTTP/1.1\r\nContent-Length: 4\r\n\r\nabc") == "incomplete");
  CHECK(ReadHttp("POST / HTTP/1.1\r\nTransfer-Encoding: "
                 "chunked\r\n\r\n1;x=y\r\na\r\n2\r\nbc\r\n0\r\nT: u\r\n\r\nnext") ==
        "POST / [abc] kept next");
  CHECK(
      ReadHttp(
          "PUT / HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 1\r\n\r\na") ==
      "PUT / [a] kept ");
  CHECK(ReadHttp("PUT / HTTP/1.1\r\nContent-Length: 1\r\n\r\n!") == "refused 400");
}

TEST_CASE("HTTP headers are found in any case, and empty ones are only listed") {
  HttpReader reader;
  reader.ReadHead("GET / HTTP/1.1\r\nA:\r\na: \t b \r\nA: c\r\n\r\n");
  REQUIRE(reader.is_complete());
  CHECK(reader.head().headers.size() == 3);
  CHECK(reader.head().Header("A") == "b");
  CHECK(reader.head().Header("B").empty());
}

TEST_CASE("HTTP that a proxy may read in another way is refused") {
  for (const char* rest :
       {"A: b\n\n", "A: b\nC: d\r\n\r\n", "A: b\r\n c\r\n\r\n", "A : b\r\n\r\n",
        "Content-Length:\r\n\r\n", "Content-Length: 1\r\nContent-Length: 1\r\n\r\na",
        "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
        "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n"}) {
    CAPTURE(rest);
    CHECK(ReadHttp(std::string("POST / HTTP/1.1\r\n") + rest) == "refused 400");
  }
  for (const char* body : {"1 0\r\na\r\n0\r\n\r\n", "1\rxa\r\n0\r\n\r\n", "1\r\nabc0\r\n\r\n",
                           "1\r\na\r\n0\r\nX: y\n\r\n", "1\r\na\r\n0\r\n\rx"}) {
    CAPTURE(body);
    CHECK(ReadHttp(std::string("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n") + body) ==
          "refused 400");
  }
  CHECK(ReadHttp("GET / HTTP/2.0\r\n\r\n") == "refused 400");
  CHECK(ReadHttp("GET /\r\n\r\n") == "refused 400");
}

TEST_CASE("an HTTP head is bounded, and so is each of its lines") {
  CHECK(ReadHttp("GET /" + std::string(9000, 'a') + " HTTP/1.1\r\n\r\n") == "refused 414");
  CHECK(ReadHttp("GET / HTTP/1.1\r\nA: " + std::string(9000, 'a') + "\r\n\r\n") == "refused 400");
  const std::string request = "GET / HTTP/1.1\r\n\r\n";
  const std::string empty_lines(kMostHttpHeadBytes - request.size(), '\n');
  CHECK(ReadHttp(empty_lines + request) == "GET / [] kept ");
  CHECK(ReadHttp(empty_lines + "\n" + request) == "refused 413");
}

TEST_CASE("an HTTP response ends by its length, its last chunk or its connection") {
  const auto read = [](std::string_view bytes) {
    return ReadHttp(bytes, HttpReader::Kind::kResponse);
  };
  CHECK(read("HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\nabnext") == "404 [ab] kept next");
  CHECK(read("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nT: u\r\n\r\n") ==
        "200 [a] kept ");
  CHECK(read("HTTP/1.0 200 OK\r\n\r\na\r\n") == "200 [a\r\n] closed ");
  CHECK(read("HTTP/1.1 100 Continue\r\n\r\nnext") == "100 [] kept next");
  CHECK(read("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na") == "incomplete");
  CHECK(read("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n") == "incomplete");
  CHECK(read("-ERR unknown command\r\n") == "refused 400");
  CHECK(HttpStatusText(404) == "Not Found");
}

}  // namespace
}  // namespace holdfast::net
