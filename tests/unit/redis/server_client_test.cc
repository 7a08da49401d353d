#include "redis/server_client.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "../net/net_test_util.h"

namespace holdfast::redis {
namespace {

// A server that answers the first bytes of a connection with a fixed text.
struct CannedServer {
  explicit CannedServer(std::string answer, bool closes = false) {
    Result<net::PortBinding> bound = net::PortBinding::Bind("127.0.0.1", 0, 1);
    REQUIRE(bound.ok());
    REQUIRE(bound.value().Listen(8).ok());
    address = "127.0.0.1:" + std::to_string(bound.value().port());
    listener =
        std::make_unique<net::Listener>(&loop, bound.value().Take(), [this](net::Socket socket) {
          connection = std::make_unique<net::Connection>(&loop, std::move(socket), &peer);
        });
    peer.on_data = [this, answer = std::move(answer), closes](std::string_view) {
      if (peer.data_calls > 1) return;
      if (!answer.empty()) connection->Write(answer);
      if (closes) connection->CloseAfterWrite(net::kDeadlineMs);
    };
  }

  // The replies to PING and DBSIZE as text, or the error.
  std::string Query(const std::string& password, uint64_t timeout_ms = net::kDeadlineMs) {
    std::optional<std::string> text;
    const auto done = [&text](const Result<std::vector<resp::Reply>>& replies) {
      REQUIRE_FALSE(text.has_value());
      text = replies.status().message();
      if (!replies.ok()) return;
      for (const resp::Reply& reply : replies.value()) *text += reply.string + ";";
    };
    const auto query = ServerClient::Query(&loop, {address, {}, password}, nullptr,
                                           {{"PING"}, {"DBSIZE"}}, done, timeout_ms);
    REQUIRE(net::RunUntil(&loop, [&text] { return text.has_value(); }));
    return text.value_or("");
  }

  net::EventLoop loop;
  std::string address;
  net::Recorder peer;
  std::unique_ptr<net::Listener> listener;
  std::unique_ptr<net::Connection> connection;
};

TEST_CASE("a query logs in first, and gets one reply for each request") {
  CannedServer server("+OK\r\n+a\r\n+b\r\n+surplus\r\n", true);
  CHECK(server.Query("secret") == "a;b;");
  CHECK(server.peer.data ==
        "*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n*1\r\n$4\r\nPING\r\n*1\r\n$6\r\nDBSIZE\r\n");
}

TEST_CASE("a query says why it has no replies") {
  CannedServer refuses("-WRONGPASS no\r\n-NOAUTH\r\n-NOAUTH\r\n");
  CHECK(refuses.Query("secret") == refuses.address + " answers: WRONGPASS no");
  CHECK(CannedServer("+a\r\n", true).Query("") == "no answer: the peer closed the connection");
  CHECK(CannedServer("HTTP/1.1 400\r\n").Query("").find(';') == std::string::npos);
  CannedServer silent("");
  CHECK(silent.Query("", 50).find(silent.address + ": no answer in ") != std::string::npos);
}

TEST_CASE("a client that waits gets the replies that came before the end, then the reason") {
  CannedServer server("+a\r\n-ERR b\r\n", true);
  const auto connected = ServerClient::Connect(&server.loop, {server.address, {}, {}}, nullptr);
  REQUIRE(connected.ok());
  ServerClient& client = *connected.value();
  client.Send({"GET", "a"});
  CHECK(client.Ask({"GET", "b"}).value().string == "a");
  CHECK(client.Receive().value().is_error());
  CHECK(client.Receive().status().message() == server.address + ": the peer closed the connection");
}

TEST_CASE("a refused login is an error of Connect") {
  CannedServer server("-WRONGPASS no\r\n");
  const auto connected = ServerClient::Connect(&server.loop, {server.address, "ann", "x"}, nullptr);
  CHECK(connected.status().message() == server.address + " answers: WRONGPASS no");
  CHECK(server.peer.data == "*3\r\n$4\r\nAUTH\r\n$3\r\nann\r\n$1\r\nx\r\n");
}

TEST_CASE("requests wait for the connection, and a callback takes the replies") {
  CannedServer server("+a\r\n+b\r\n", true);
  ServerClient client(&server.loop, {server.address, {}, {}}, nullptr);
  std::string replies;
  bool has_ended = false;
  client.on_reply = [&replies](const resp::Reply& reply) { replies += reply.string; };
  client.on_progress = [&] { has_ended = !client.status().ok(); };
  client.SendEncoded("A\r\n");
  client.SendEncoded("B\r\n");
  REQUIRE(net::RunUntil(&server.loop, [&has_ended] { return has_ended; }));
  CHECK(server.peer.data == "A\r\nB\r\n");
  CHECK(replies == "ab");
  CHECK_FALSE(client.Take().has_value());
}

}  // namespace
}  // namespace holdfast::redis
