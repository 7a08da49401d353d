#include "net/connector.h"

#include <errno.h>
#include <sys/socket.h>
#include <uv.h>

#include <utility>

#include "base/check.h"

namespace holdfast::net {
namespace {

// Between two looks at a lookup.
constexpr uint64_t kLookMs = 5;

}  // namespace

Connector::Connector(EventLoop* loop, const std::string& address, uint64_t timeout_ms,
                     ConnectCallback callback)
    : loop_(loop),
      name_(address),
      timeout_ms_(timeout_ms),
      callback_(std::move(callback)),
      timer_(loop) {
  CHECK(loop_->InLoopThread());
  if (IsSocketPath(address)) {
    const Result<Address> path = ParseSocketPath(address);
    if (path.ok()) addresses_ = {path.value()};
    TryNext(path.status());
    return;
  }
  const Result<HostPort> split = SplitAddress(address);
  if (!split.ok()) {
    TryNext(split.status());
    return;
  }
  port_ = split.value().port;
  const Result<Address> numeric = ParseHost(split.value().host);
  if (numeric.ok()) {
    addresses_ = {numeric.value()};
    TryNext(Status::Ok());
  } else {
    lookup_ = Lookup::Start(split.value().host);
    AwaitLookup(0);
  }
}

void Connector::AwaitLookup(uint64_t waited_ms) {
  std::optional<Result<std::vector<Address>>> outcome = lookup_->outcome();
  if (!outcome.has_value()) {
    if (waited_ms >= kLookupMs) return TryNext(Status::IoError("look up " + name_ + ": no answer"));
    timer_.Start(kLookMs, 0, [this, waited_ms] { AwaitLookup(waited_ms + kLookMs); });
    return;
  }
  lookup_.reset();
  if (outcome->ok()) addresses_ = std::move(outcome->value());
  TryNext(outcome->status());
}

void Connector::TryNext(Status why) {
  ClosePoll();
  socket_.Close();
  while (!addresses_.empty()) {
    Address to = addresses_.front();
    addresses_.erase(addresses_.begin());
    if (port_ != 0) to.set_port(port_);
    const std::string numeric = port_ != 0 ? FormatAddress(to.get()) : name_;
    trying_ = "connect to " + (numeric == name_ ? name_ : name_ + " (" + numeric + ")");
    why = Start(to);
    if (!why.ok()) continue;
    timer_.Start(timeout_ms_, 0, [this] {
      TryNext(Status::IoError(trying_ + ": no answer in " + std::to_string(timeout_ms_) + " ms"));
    });
    return;
  }
  timer_.Start(0, 0, [this, why] { Finish(why); });
}

Connector::~Connector() { ClosePoll(); }

void Connector::ClosePoll() {
  if (poll_ == nullptr) return;
  uv_poll_t* const poll = std::exchange(poll_, nullptr);
  poll->data = nullptr;
  // Takes the socket out of the poll set, so it must come before the socket is closed or handed on.
  uv_close(reinterpret_cast<uv_handle_t*>(poll),
           [](uv_handle_t* handle) { delete reinterpret_cast<uv_poll_t*>(handle); });
}

Status Connector::Start(const Address& to) {
  socket_ = Socket(::socket(to.family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!socket_) return Status::FromErrno("socket", errno);
  // Also when it is connected at once, the loop says so: the callback comes in a later turn.
  if (::connect(socket_.fd(), to.get(), to.size) != 0 && errno != EINPROGRESS) {
    return Status::FromErrno(trying_, errno);
  }
  auto* poll = new uv_poll_t;
  const int error = uv_poll_init(loop_->uv(), poll, socket_.fd());
  if (error != 0) {
    delete poll;
    return Status::FromErrno("watch a socket", -error);
  }
  poll_ = poll;
  poll_->data = this;
  uv_poll_start(poll_, UV_WRITABLE, [](uv_poll_t* handle, int, int) {
    // OnWritable asks the socket whether it worked.
    static_cast<Connector*>(handle->data)->OnWritable();
  });
  return Status::Ok();
}

void Connector::OnWritable() {
  loop_->EnterTurn();
  int error = 0;
  socklen_t size = sizeof error;
  if (getsockopt(socket_.fd(), SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
  if (error != 0) {
    TryNext(Status::FromErrno(trying_, error));
    return;
  }
  // When no process listens on a port of this machine, the kernel may have chosen that port for
  // this very socket, which TCP then connects to itself ("simultaneous open").
  if (port_ != 0 && LocalAddress(socket_.fd()) == PeerAddress(socket_.fd())) {
    TryNext(Status::FromErrno(trying_, ECONNREFUSED));
    return;
  }
  ClosePoll();
  Finish(std::move(socket_));
}

void Connector::Finish(Result<Socket> outcome) {
  timer_.Stop();
  ClosePoll();
  socket_.Close();
  // May destroy this object, and with it what is left of the callback.
  ConnectCallback callback = std::move(callback_);
  callback(std::move(outcome));
}

}  // namespace holdfast::net
