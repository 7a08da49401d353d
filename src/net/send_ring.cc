#include "net/send_ring.h"

#include <errno.h>
#include <liburing.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"

namespace holdfast::net {

std::unique_ptr<SendRing> SendRing::Create() {
  auto ring = std::make_unique<io_uring>();
  // A send that fails mustn't keep those behind it from being tried.
  const int result = io_uring_queue_init(kMostSends, ring.get(), IORING_SETUP_SUBMIT_ALL);
  if (result == 0) return std::unique_ptr<SendRing>(new SendRing(std::move(ring)));
  LogVerbose("replies leave one by one: {}", Status::FromErrno("io_uring", -result).message());
  return nullptr;
}

SendRing::SendRing(std::unique_ptr<io_uring> ring) : ring_(std::move(ring)) {}

SendRing::~SendRing() {
  CHECK(count_ == 0);
  if (ring_ != nullptr) io_uring_queue_exit(ring_.get());
}

bool SendRing::Add(Connection* connection, std::string_view bytes) {
  if (bytes.size() > kMostBytesOfOne) return false;
  if (count_ == kMostSends || used_ + bytes.size() > bytes_.size()) Send(nullptr);
  if (ring_ == nullptr) return false;
  char* const place = bytes_.data() + used_;
  used_ += bytes.copy(place, bytes.size());
  outputs_[count_++] = {connection, {place, bytes.size()}, {.error = EAGAIN}};
  return true;
}

void SendRing::Send(EventLoop* loop) {
  if (count_ == 0) return;
  {
    const EventLoop::Break others(loop);
    Submit();
  }
  const unsigned count = std::exchange(count_, 0);
  used_ = 0;
  for (unsigned i = 0; i < count; ++i) {
    outputs_[i].connection->OnSent(outputs_[i].bytes, outputs_[i].put);
  }
}

void SendRing::Submit() {
  for (unsigned i = 0; i < count_; ++i) {
    const Output& output = outputs_[i];
    io_uring_sqe* const entry = io_uring_get_sqe(ring_.get());
    io_uring_prep_send(entry, output.connection->fd(), output.bytes.data(), output.bytes.size(),
                       MSG_NOSIGNAL | MSG_DONTWAIT);
    entry->user_data = i;
  }
  ++calls_;
  const int submitted = io_uring_submit(ring_.get());
  for (int left = submitted; left > 0;) {
    io_uring_cqe* done = nullptr;
    // It is there already, unless the kernel has given the send to a thread of its own.
    const int result = io_uring_wait_cqe(ring_.get(), &done);
    if (result == -EINTR) continue;
    CHECK_MSG(result == 0, "io_uring doesn't tell what it has sent");
    outputs_[done->user_data].put = {.bytes = static_cast<size_t>(std::max(done->res, 0)),
                                     .error = std::max(-done->res, 0)};
    io_uring_cqe_seen(ring_.get(), done);
    --left;
  }
  if (submitted == static_cast<int>(count_)) return;
  // What the kernel hasn't taken would leave with the next call, a second time.
  LogWarning("replies leave one by one from now on: {}",
             Status::FromErrno("io_uring", submitted < 0 ? -submitted : ENOMEM).message());
  io_uring_queue_exit(ring_.get());
  ring_ = nullptr;
}

}  // namespace holdfast::net
