#include "tools/import/http_client.h"

#include <poll.h>
#include <sys/socket.h>

#include <atomic>
#include <chrono>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "net/listener.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::server {
namespace {

constexpr int kHttpDeadlineMs = 20'000;

// Accepts one connection for each list, and answers its requests in turn. It closes the
// connection after the last answer.
class ScriptedHttpServer {
 public:
  explicit ScriptedHttpServer(std::vector<std::vector<std::string>> script) {
    Result<net::PortBinding> bound = net::PortBinding::Bind("127.0.0.1", 0, 1);
    REQUIRE(bound.ok());
    REQUIRE(bound.value().Listen(8).ok());
    url = "http://127.0.0.1:" + std::to_string(bound.value().port());
    thread_ = std::thread([this, listener = bound.value().Take(), all = std::move(script)] {
      for (const std::vector<std::string>& answers : all) {
        if (Await(listener)) Serve(net::Socket(::accept(listener.fd(), nullptr, nullptr)), answers);
        ++closed;
        closed.notify_all();
      }
    });
  }
  ~ScriptedHttpServer() { thread_.join(); }

  std::string url;
  std::atomic<int> closed = 0;  // connections

 private:
  static bool Await(const net::Socket& socket) {
    pollfd input{socket.fd(), POLLIN, 0};
    return ::poll(&input, 1, kHttpDeadlineMs) == 1;
  }
  static void Serve(net::Socket socket, const std::vector<std::string>& answers) {
    for (const std::string& answer : answers) {
      char request[1024];
      if (!Await(socket) || ::recv(socket.fd(), request, sizeof request, 0) <= 0) return;
      ::send(socket.fd(), answer.data(), answer.size(), MSG_NOSIGNAL);
    }
  }

  std::thread thread_;
};

// Status, body and error.
std::string PostTo(HttpClient* client, int patience_ms = kHttpDeadlineMs) {
  int status = 0;
  std::string body;
  const Status outcome =
      client->Post("/", "", "{}", std::chrono::milliseconds(patience_ms), &status,
                   [&body](std::string_view piece) { return !body.append(piece).empty(); });
  return std::to_string(status) + " [" + body + "] " + outcome.message();
}

TEST_CASE("the HTTP client keeps its connection, and replaces one that the server has closed") {
  ScriptedHttpServer server(
      {{"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\na",
        "HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nb\r\n0\r\nT: u\r\n\r\n"},
       {"HTTP/1.0 200 OK\r\n\r\nc"}});
  HttpClient client(server.url, {});
  CHECK(PostTo(&client) == "200 [a] ");
  CHECK(PostTo(&client) == "503 [b] ");
  server.closed.wait(0);
  CHECK(PostTo(&client) == "200 [c] ");
}

TEST_CASE("the HTTP client says why a response is incomplete") {
  ScriptedHttpServer server(
      {{"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na"}, {"-ERR no\r\n"}, {"", ""}});
  HttpClient client(server.url, {});
  CHECK(PostTo(&client) == "200 [a] the peer closed the connection");
  CHECK(PostTo(&client) == "0 [] its response isn't valid HTTP/1, or is too large");
  CHECK(PostTo(&client, 20) == "0 [] no answer in 20 ms");
}

TEST_CASE("the URLs of the HTTP client") {
  for (const char* url : {"http://a", "https://a.example:1", "http://[::1]", "http://[::1]:1"}) {
    CHECK(HttpClient(url, {}).is_valid());
  }
  for (const char* url :
       {"a:1", "tcp://a:1", "http://", "http://a:99999999999", "http://a:1/b", "http://ann@a:1"}) {
    CHECK_FALSE(HttpClient(url, {}).is_valid());
  }
}

}  // namespace
}  // namespace holdfast::server
