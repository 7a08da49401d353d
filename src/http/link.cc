#include "http/link.h"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/clock.h"

namespace holdfast::http {
namespace {

constexpr size_t kLinkReadBytes = 64 * 1024;
constexpr int kReadsAtOnce = 16;
// For so long it doesn't matter whether the program is still there.
constexpr int64_t kPatienceMs = 1000;

void AppendCommand(const std::vector<std::string>& args, std::string* out) {
  out->append("*").append(std::to_string(args.size())).append("\r\n");
  for (const std::string& arg : args) {
    out->append("$").append(std::to_string(arg.size())).append("\r\n").append(arg).append("\r\n");
  }
}

}  // namespace

bool Link::IsOpen() const {
  char byte;
  return ::recv(fd(), &byte, 1, MSG_PEEK | MSG_DONTWAIT) < 0 && errno == EAGAIN;
}

bool Link::Receive() {
  // So much at once that a large reply doesn't take long, and not everything that there is.
  for (int i = 0; i < kReadsAtOnce; ++i) {
    // Room in input_ would be filled with zeros first, for the shortest reply.
    char bytes[kLinkReadBytes];
    const ssize_t got = ::recv(socket_.fd(), bytes, sizeof bytes, MSG_DONTWAIT);
    if (got > 0) input_.append(bytes, static_cast<size_t>(got));
    if (got > 0 && static_cast<size_t>(got) == kLinkReadBytes) continue;
    return got > 0 || (got < 0 && (errno == EAGAIN || errno == EINTR));
  }
  return true;
}

Result<bool> Link::Next(resp::Reply* reply, std::string_view* raw) {
  if (begin_ > 0 && begin_ >= input_.size() / 2) {
    input_.erase(0, begin_);
    begin_ = 0;
    if (input_.empty()) std::string().swap(input_);  // it may have had a large reply
  }
  const std::string_view rest = std::string_view(input_).substr(begin_);
  if (rest.empty()) return false;
  const resp::ParseOutcome outcome = parser_.Next(rest);
  if (outcome == resp::ParseOutcome::kError) return Status::Corruption(parser_.error());
  if (outcome != resp::ParseOutcome::kRequest) return false;
  *raw = rest.substr(0, parser_.consumed());
  *reply = std::move(parser_.reply());
  begin_ += parser_.consumed();
  return true;
}

void Link::Send(std::string_view* unsent) const {
  const ssize_t sent = ::send(fd(), unsent->data(), unsent->size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent > 0) unsent->remove_prefix(static_cast<size_t>(sent));
}

Status Link::Run(const std::vector<std::vector<std::string>>& commands, const Limits& limits,
                 Stream* stream, const Take& take) {
  std::string output;
  for (const std::vector<std::string>& command : commands) AppendCommand(command, &output);
  std::string_view unsent = output;
  Send(&unsent);
  const int64_t begin_ms = SystemClock()->MonotonicMs();
  for (size_t missing = commands.size(); missing > 0;) {
    const int64_t passed_ms = SystemClock()->MonotonicMs() - begin_ms;
    if (passed_ms >= limits.ms) return Status::IoError("there is no answer yet");
    const bool may_leave = limits.may_block || passed_ms >= kPatienceMs;
    const int64_t until_ms = may_leave ? limits.ms : std::min(limits.ms, kPatienceMs);
    // Both at once: with large pipelines neither side could go on otherwise.
    const auto wanted = static_cast<short>(unsent.empty() ? POLLIN : POLLIN | POLLOUT);
    const int events = stream->AwaitOther(fd(), wanted, until_ms - passed_ms, may_leave);
    if (events < 0) return Status::IoError("the program has left");
    if (events == 0) continue;
    if ((events & POLLOUT) != 0) Send(&unsent);
    const bool open = (events & ~POLLOUT) == 0 || Receive();
    resp::Reply reply;
    std::string_view raw;
    while (missing > 0) {
      const Result<bool> next = Next(&reply, &raw);
      RETURN_IF_ERROR(next.status());
      if (!next.value()) break;
      --missing;
      if (!take(std::move(reply), raw)) return Status::NoSpace("the answer is too large");
    }
    if (input_.size() - begin_ > limits.most_bytes) {
      return Status::NoSpace("the answer is too large");
    }
    if (!open && missing > 0) return Status::IoError("the server has closed the connection");
  }
  return Status::Ok();
}

Result<bool> Link::Poll(resp::Reply* message) {
  std::string_view raw;
  Result<bool> next = Next(message, &raw);
  if (!next.ok() || next.value()) return next;
  const bool open = Receive();
  next = Next(message, &raw);
  if (open || !next.ok() || next.value()) return next;
  return Status::IoError("the server has closed the connection");
}

}  // namespace holdfast::http
