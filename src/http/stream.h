// The bytes of one connection at the HTTP port: blocking, on a thread of its own, encrypted if the
// port is. A request has one time and one size for all of it, so that a peer that sends a byte now
// and then isn't waited for without end.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "net/tls.h"

namespace holdfast::http {

class Stream {
 public:
  enum class Fault : uint8_t {
    kNone,
    kLate,      // the request didn't arrive in time
    kTooLarge,  // it has more bytes than it may
    kGone,      // the peer left, or doesn't read
  };

  // `fd`: connected and non-blocking, open until after the last call. `begin_work`: see BeginWork.
  Stream(int fd, std::unique_ptr<net::TlsStream> tls,
         std::function<bool(const std::string&)> begin_work);

  // Waits at most `ms` until a request begins. False: none has.
  bool AwaitRequest(int64_t ms);
  // The request that begins has to be here within `ms`, and have at most `bytes`.
  void Begin(int64_t ms, size_t bytes);
  // It may have so many bytes more.
  void Allow(size_t bytes) { most_bytes_ += bytes; }
  // The next bytes, until the next call; waits for them. Nothing: there was a fault, or the peer
  // sends no more.
  std::string_view Peek();
  // So many of them are read.
  void Skip(size_t bytes) {
    begin_ += bytes;
    read_bytes_ += bytes;
  }
  // Nothing is written to a peer that is gone.
  void Write(std::string_view bytes);
  // Sends what was written. An answer comes in several pieces, which leave together.
  void Flush();
  // Waits at most `ms` until another descriptor has one of these events of poll(), and returns
  // those that it has. Negative: the peer has left meanwhile. That is looked at only with
  // `may_leave`: a peer that has sent its request and will send no more looks the same.
  int AwaitOther(int fd, short events, int64_t ms, bool may_leave);
  // This user's request is to be answered, which takes a while. False: too many are at work.
  [[nodiscard]] bool BeginWork(const std::string& user) { return begin_work_(user); }
  bool encrypted() const { return tls_ != nullptr; }
  // "127.0.0.1:50000"
  const std::string& PeerAddress() const { return peer_address_; }
  const std::string& LocalAddress() const { return local_address_; }
  // What is wrong with it, or with the connection.
  Fault fault() const { return fault_; }
  // Ends the connection in such a way that the peer gets the last answer, even if it is still
  // sending.
  void End();

 private:
  bool has_input() const { return begin_ < end_; }
  // Waits for the socket until `deadline_ms`. False: in vain.
  bool Await(short events, int64_t deadline_ms) const;
  // Reads what is there, or waits for it. False: nothing has come until then, or nothing comes any
  // more.
  bool Fill(int64_t deadline_ms);
  void Fail(Fault fault);
  void Send(std::string_view bytes);
  // Waits until the kernel takes more of an answer, for as long as the peer goes on reading.
  bool AwaitRoom() const;
  // Says in the log why no encrypted connection came about.
  void TellHandshake() const;

  const int fd_;
  const std::unique_ptr<net::TlsStream> tls_;
  const std::function<bool(const std::string&)> begin_work_;
  const std::string peer_address_;
  const std::string local_address_;
  std::vector<char> scratch_;  // for TLS
  std::string output_;         // written, and not yet sent
  std::string input_;          // [begin_, end_) wasn't read yet
  size_t begin_ = 0;
  size_t end_ = 0;
  bool ended_ = false;  // the peer sends no more
  int64_t deadline_ms_ = 0;
  size_t read_bytes_ = 0;
  size_t most_bytes_ = 0;
  Fault fault_ = Fault::kNone;
};

}  // namespace holdfast::http
