// The HTTP port: what watches Holdfast, and commands for programs without a Redis client
// (docs/http.md).
//
//   accepting thread ──▶ Connections, a thread each ──▶ Router ──▶ a page ──AskEngine──▶ core 0
//                                                              ──▶ Rest ──Link──▶ a client of a
//                                                              core
//
// It is open before data is loaded, so that whoever asks learns that the node lives and isn't
// ready.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <thread>
#include <vector>

#include "http/connections.h"
#include "http/router.h"
#include "net/event_loop.h"
#include "net/listener.h"
#include "net/socket.h"
#include "net/tls.h"

namespace holdfast::engine {
class Engine;
}

namespace holdfast::http {

class Site {
 public:
  // Serves at these sockets, which listen already. `tls`: encrypts connections, and outlives this;
  // null for plain text. `connect`: for Rest.
  Site(std::vector<net::Socket> sockets, const net::TlsSlot* tls, Connect connect,
       RestOptions options);
  // Ends all connections; answers that are being made are waited for. The engine's loops
  // still run, if they ever did.
  ~Site();
  Site(const Site&) = delete;
  Site& operator=(const Site&) = delete;

  // The node serves clients from now on. Any thread, as the next one.
  void Open(engine::Engine* engine) {
    engine_ = engine;
    rest_.Open(engine);
  }
  // It is about to end: it isn't ready any more.
  void Leave() {
    leaving_ = true;
    rest_.Close();
  }

 private:
  std::vector<Page> Pages();
  void Live(const Request& request, Response* response) const;
  void Ready(const Request& request, Response* response) const;
  void Metrics(Response* response) const;
  void Accept(net::Socket socket, const net::TlsSlot* tls);

  std::atomic<engine::Engine*> engine_{nullptr};  // null until it serves
  std::atomic<bool> leaving_{false};
  Rest rest_;
  const Router router_;
  Connections connections_;
  net::EventLoop loop_;  // accepts
  std::vector<std::unique_ptr<net::Listener>> listeners_;
  std::thread thread_;
};

}  // namespace holdfast::http
