#include "http/stream.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <utility>

#include "base/clock.h"
#include "base/log.h"
#include "net/socket.h"

namespace holdfast::http {
namespace {

constexpr size_t kReadBytes = 16 * 1024;
// Pieces of an answer below that are put together.
constexpr size_t kJoinBytes = 16 * 1024;
// A peer that takes nothing of an answer for so long is gone.
constexpr int64_t kWriteMs = 10'000;
// For what a peer still sends while it is told that its request is refused.
constexpr int64_t kLingerMs = 2'000;

int64_t NowMs() { return SystemClock()->MonotonicMs(); }

}  // namespace

Stream::Stream(int fd, std::unique_ptr<net::TlsStream> tls,
               std::function<bool(const std::string&)> begin_work)
    : fd_(fd),
      tls_(std::move(tls)),
      begin_work_(std::move(begin_work)),
      peer_address_(net::PeerAddress(fd)),
      local_address_(net::LocalAddress(fd)),
      input_(kReadBytes, '\0') {
  // An answer's head and body are written one after the other. Without this the body would wait
  // until the peer's system has acknowledged the head.
  const int on = 1;
  (void)::setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  if (tls_ == nullptr) return;
  tls_->Attach(fd_);
  scratch_.resize(net::TlsStream::kScratchBytes);
}

bool Stream::Await(short events, int64_t deadline_ms) const {
  for (;;) {
    const int64_t left_ms = deadline_ms - NowMs();
    if (left_ms <= 0) return false;
    pollfd wanted{fd_, events, 0};
    const int ready = ::poll(&wanted, 1, static_cast<int>(std::min<int64_t>(left_ms, INT32_MAX)));
    if (ready > 0) return true;
    if (ready < 0 && errno != EINTR) return false;
  }
}

bool Stream::Fill(int64_t deadline_ms) {
  Flush();  // "100 Continue", for which the peer waits
  size_t bytes = 0;
  while (bytes == 0 && !ended_) {
    if (tls_ == nullptr) {
      const ssize_t got = ::recv(fd_, input_.data(), input_.size(), 0);
      if (got > 0) {
        bytes = static_cast<size_t>(got);
      } else if (got == 0 || (errno != EAGAIN && errno != EINTR)) {
        ended_ = true;
      } else if (!Await(POLLIN, deadline_ms)) {
        break;
      }
      continue;
    }
    if (!tls_->handshake_done()) {
      const net::TlsStream::Step step = tls_->Handshake();
      if (step == net::TlsStream::Step::kClosed || step == net::TlsStream::Step::kFailed) {
        TellHandshake();
        ended_ = true;
        break;
      }
    }
    if (tls_->handshake_done()) {
      const net::IoResult result = tls_->Read(input_);
      bytes = result.bytes;
      if (bytes > 0) break;
      if (!result.would_block()) ended_ = true;
    }
    if (tls_->wants_write() && tls_->Flush() != 0) ended_ = true;
    // No event announces what OpenSSL has taken from the socket already.
    if (ended_ || (tls_->input_waits() && !tls_->congested())) continue;
    if (!Await(tls_->wants_write() ? POLLIN | POLLOUT : POLLIN, deadline_ms)) break;
  }
  begin_ = 0;
  end_ = bytes;
  return bytes > 0;
}

bool Stream::AwaitRequest(int64_t ms) {
  if (fault_ != Fault::kNone || has_input()) return fault_ == Fault::kNone;
  const int64_t deadline_ms = NowMs() + ms;
  // Right behind an answer nothing is there to be read, unless OpenSSL has it.
  return (tls_ != nullptr || Await(POLLIN, deadline_ms)) && Fill(deadline_ms);
}

void Stream::TellHandshake() const {
  const std::string why = tls_->error().empty() ? "it has left" : tls_->error();
  LogAlike(LogLevel::kNotice, "http-port", "http-port: {}: {}", peer_address_, why);
}

int Stream::AwaitOther(int fd, short events, int64_t ms, bool may_leave) {
  Flush();
  pollfd wanted[] = {{fd, events, 0}, {fd_, static_cast<short>(may_leave ? POLLRDHUP : 0), 0}};
  if (::poll(wanted, 2, static_cast<int>(std::min<int64_t>(ms, INT32_MAX))) <= 0) return 0;
  if (wanted[1].revents == 0) return wanted[0].revents;
  Fail(Fault::kGone);
  return -1;
}

void Stream::Begin(int64_t ms, size_t bytes) {
  deadline_ms_ = NowMs() + ms;
  most_bytes_ = bytes;
  read_bytes_ = 0;
}

void Stream::Fail(Fault fault) {
  if (fault_ == Fault::kNone) fault_ = fault;
}

std::string_view Stream::Peek() {
  if (fault_ == Fault::kNone && !has_input() && !Fill(deadline_ms_) && !ended_) Fail(Fault::kLate);
  if (has_input() && read_bytes_ == most_bytes_) Fail(Fault::kTooLarge);
  if (fault_ != Fault::kNone) return {};
  return std::string_view(input_).substr(begin_,
                                         std::min(end_ - begin_, most_bytes_ - read_bytes_));
}

bool Stream::AwaitRoom() const {
  // The kernel tells of room only when there is much of it, which a slow peer takes long to make.
  int before = INT_MAX;
  int unsent = 0;
  while (::ioctl(fd_, SIOCOUTQ, &unsent) == 0 && unsent < std::exchange(before, unsent)) {
    if (Await(POLLOUT, NowMs() + kWriteMs)) return true;
  }
  return false;
}

void Stream::Write(std::string_view bytes) {
  if (bytes.size() < kJoinBytes) {
    output_.append(bytes);
    if (output_.size() >= kJoinBytes) Flush();
  } else {
    Flush();
    Send(bytes);
  }
}

void Stream::Flush() {
  if (output_.empty()) return;
  Send(output_);
  output_.clear();
}

void Stream::Send(std::string_view bytes) {
  while (fault_ != Fault::kGone && (!bytes.empty() || (tls_ != nullptr && tls_->wants_write()))) {
    size_t taken = 0;
    bool works = true;
    if (tls_ == nullptr) {
      const ssize_t sent = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
      works = sent >= 0 || errno == EAGAIN || errno == EINTR;
      taken = sent > 0 ? static_cast<size_t>(sent) : 0;
    } else if (tls_->wants_write()) {
      works = tls_->Flush() == 0;
    } else {
      const iovec part{const_cast<char*>(bytes.data()), bytes.size()};
      const net::IoResult result = tls_->Write(&part, 1, scratch_);
      works = result.bytes > 0 || result.would_block();
      taken = result.bytes;
    }
    bytes.remove_prefix(taken);
    const bool waits = taken == 0 && (tls_ == nullptr || tls_->wants_write());
    if (!works || (waits && !AwaitRoom())) fault_ = Fault::kGone;
  }
}

void Stream::End() {
  Flush();
  if (tls_ != nullptr) tls_->Shutdown();
  ::shutdown(fd_, SHUT_WR);
  // Closing a socket with unread input would have the kernel take the answer back.
  const bool sends_on = fault_ == Fault::kLate || fault_ == Fault::kTooLarge || has_input() ||
                        Await(POLLIN, NowMs() + 1);
  const int64_t deadline_ms = NowMs() + kLingerMs;
  while (sends_on && Await(POLLIN, deadline_ms)) {
    if (::recv(fd_, input_.data(), input_.size(), 0) <= 0) break;
  }
}

}  // namespace holdfast::http
