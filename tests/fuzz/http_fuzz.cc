// Arbitrary bytes at the HTTP port: reading them never crashes, and they are the same requests in
// whatever pieces they come.
//
// The first byte says into how many pieces the rest is cut.
#include <sys/socket.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "http/request.h"
#include "net/socket.h"

namespace {

namespace http = holdfast::http;

// A read takes one piece whole, and the socket holds them all.
constexpr size_t kMostBytes = 16 * 1024;
constexpr size_t kMostPieces = 64;

// All that was found in requests which weren't refused.
std::vector<std::string> RequestsIn(std::string_view bytes, size_t piece_bytes) {
  int ends[2];
  CHECK(::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, ends) == 0);
  const holdfast::net::Socket own(ends[0]);
  const holdfast::net::Socket peer(ends[1]);
  for (size_t at = 0; at < bytes.size(); at += piece_bytes) {
    const std::string_view piece = bytes.substr(at, piece_bytes);
    CHECK(::send(peer.fd(), piece.data(), piece.size(), 0) > 0);
  }
  ::shutdown(peer.fd(), SHUT_WR);
  http::Stream stream(own.fd(), nullptr, nullptr);
  std::vector<std::string> found;
  for (bool goes_on = true; goes_on;) {
    http::RequestReader reader(&stream, 60'000);
    http::Response refusal;
    std::string body;
    const auto take = [&body](std::string_view piece) { return !body.append(piece).empty(); };
    if (!reader.ReadHead(&refusal) || !reader.ReadBody(kMostBytes, take, &refusal)) {
      CHECK(refusal.status >= 400 && !reader.keeps_connection());
      break;
    }
    const http::Request& request = reader.request();
    found.insert(found.end(), {std::string(request.method), request.path, body});
    for (const auto& [name, value] : request.headers) found.emplace_back(value);
    goes_on = reader.keeps_connection();
  }
  return found;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size < 2 || size > kMostBytes) return 0;
  const std::string_view bytes(reinterpret_cast<const char*>(data) + 1, size - 1);
  const size_t pieces = data[0] % kMostPieces + 1;
  CHECK(RequestsIn(bytes, bytes.size()) == RequestsIn(bytes, (bytes.size() - 1) / pieces + 1));
  return 0;
}
