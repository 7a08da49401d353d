// Connecting to another server over TCP, without blocking the loop.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "net/address.h"
#include "net/event_loop.h"
#include "net/lookup.h"
#include "net/socket.h"

struct uv_poll_s;

namespace holdfast::net {

// One attempt at one machine: all of a name's addresses, one after the other. Loop thread only. May
// be destroyed at any time, also inside its callback; an attempt that is under way is then given
// up.
class Connector {
 public:
  // Gets the connected socket (non-blocking, close-on-exec, to be adopted by a Connection of any
  // loop), or why there is none: InvalidArgument for what SplitAddress doesn't take, IoError with
  // the operating system's reason, when an address doesn't answer in `timeout_ms`, or when a name
  // isn't found in kLookupMs.
  using ConnectCallback = absl::AnyInvocable<void(Result<Socket>)>;

  // The callback is made exactly once, in a later turn.
  Connector(EventLoop* loop, const std::string& address, uint64_t timeout_ms,
            ConnectCallback callback);
  ~Connector();
  static constexpr uint64_t kLookupMs = 5000;
  Connector(const Connector&) = delete;
  Connector& operator=(const Connector&) = delete;

 private:
  void AwaitLookup(uint64_t waited_ms);
  // Tries the next address; without one, `why` is the outcome.
  void TryNext(Status why);
  // Begins to connect; the kernel's answer is awaited by poll_.
  Status Start(const Address& to);
  void OnWritable();
  void Finish(Result<Socket> outcome);
  void ClosePoll();

  EventLoop* const loop_;
  const std::string name_;  // as it was given
  const uint64_t timeout_ms_;
  uint16_t port_ = 0;                     // 0: a Unix socket
  std::shared_ptr<const Lookup> lookup_;  // while it is under way
  std::vector<Address> addresses_;        // to be tried
  std::string trying_;                    // for errors
  ConnectCallback callback_;
  Socket socket_;
  uv_poll_s* poll_ = nullptr;  // freed by libuv's close callback
  Timer timer_;                // a timeout, the next look at lookup_, or the next turn
};

}  // namespace holdfast::net
