// Short outputs of many connections, which leave by one system call (io_uring).
//
// Nothing goes on in the background: a send that would have to wait fails as it does on a
// non-blocking socket, and its connection queues the bytes. So when Send returns, all is as if each
// connection had written by itself.
//
// Loop thread only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "net/connection.h"

struct io_uring;

namespace holdfast::net {

class SendRing {
 public:
  // Null where the kernel has no such rings, or doesn't allow them.
  static std::unique_ptr<SendRing> Create();
  // REQUIRES: nothing waits.
  ~SendRing();
  SendRing(const SendRing&) = delete;
  SendRing& operator=(const SendRing&) = delete;

  // Sends what connections have added (Connection::WriteWithOthers). Other threads may lock `loop`
  // meanwhile, unless it is null (EventLoop::Break).
  void Send(EventLoop* loop);
  // System calls so far.
  uint64_t calls() const { return calls_; }

 private:
  friend class Connection;
  static constexpr unsigned kMostSends = 128;
  // Beside the copy of a longer output the system call doesn't count.
  static constexpr size_t kMostBytesOfOne = 4096;

  struct Output {
    Connection* connection = nullptr;
    std::string_view bytes;  // in bytes_
    IoResult put;
  };

  explicit SendRing(std::unique_ptr<io_uring> ring);
  // Copies the bytes. False: the connection has to send them by itself.
  bool Add(Connection* connection, std::string_view bytes);
  void Submit();

  std::unique_ptr<io_uring> ring_;  // null after a call has failed
  std::array<Output, kMostSends> outputs_;
  unsigned count_ = 0;
  std::array<char, 64 * 1024> bytes_;
  size_t used_ = 0;
  uint64_t calls_ = 0;
};

}  // namespace holdfast::net
