// HTTP/1: one call after the other. A call's request may go on while it answers.
#include <absl/strings/ascii.h>
#include <fmt/format.h>

#include <optional>
#include <utility>

#include "etcd/call.h"
#include "etcd/connection.h"
#include "etcd/wire.h"
#include "net/http_reader.h"

namespace holdfast::etcd {
namespace {

// Of requests behind the one that is being answered.
constexpr size_t kMostPipelinedBytes = size_t{1} << 20;

class Http1 final : public Wire {
 public:
  explicit Http1(Connection* connection) : connection_(connection) {}

  void Take(std::string_view bytes) override {
    if (ends_) return;
    if (!is_read_) bytes.remove_prefix(Parse(bytes));
    pipelined_.append(bytes);
    if (pipelined_.size() > kMostPipelinedBytes) connection_->Close("too many requests wait");
  }

  void Wake(Call*) override { has_news_ = true; }

  bool Write(std::string* out, size_t most) override {
    out->append(std::exchange(aside_, {}));
    if (!ends_ && has_news_) WriteResponse(out, most);
    if (!keeps_alive_ && (is_answered_ || !reader_->has_begun())) ends_ = true;
    // The rest of a request that was refused is read and dropped first.
    if (!ends_ && is_answered_ && is_read_) Next();
    return !ends_;
  }

  void SayGoodbye() override { keeps_alive_ = false; }

 private:
  // Up to the end of a request. Returns how many bytes that were.
  size_t Parse(std::string_view bytes) {
    size_t used = reader_->ReadHead(bytes);
    if (reader_->has_head()) {
      if (call_ == nullptr) Begin(reader_->head());
      used += reader_->ReadBody(bytes.substr(used), [this](std::string_view piece) {
        call_->TakeBody(piece);
        return true;
      });
    }
    is_read_ = reader_->is_complete();
    if (is_read_) call_->EndBody();
    if (!reader_->is_refused()) return used;
    if (call_ != nullptr && call_->HasOnlyRequest()) {
      is_read_ = true;
      keeps_alive_ = false;
      return bytes.size();
    }
    if (!has_begun_) {
      const int status = reader_->refusal().status;
      aside_ = fmt::format("HTTP/1.1 {} {}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
                           status, net::HttpStatusText(status));
    }
    ends_ = true;
    return bytes.size();
  }

  void Begin(const net::HttpHead& head) {
    call_ = std::make_shared<Call>(connection_, 0);
    call_->TakeHeader(":method", head.method);
    call_->TakeHeader(":path", head.target);
    for (const auto& [as_sent, value] : head.headers) {
      std::string name(as_sent);
      absl::AsciiStrToLower(&name);
      if (name == "expect") aside_ = "HTTP/1.1 100 Continue\r\n\r\n";
      call_->TakeHeader(name, value);
    }
    keeps_alive_ &= head.keeps_alive && head.method != "HEAD";
    is_chunked_ = !head.is_old;
    call_->Begin();
  }

  void WriteResponse(std::string* out, size_t most) {
    if (!std::exchange(has_begun_, true)) {
      const bool is_whole = call_->is_finished() && !call_->has_streamed();
      is_chunked_ &= !is_whole;
      keeps_alive_ &= is_chunked_ || is_whole;
      const int status = call_->http_status();
      out->append(fmt::format("HTTP/1.1 {} {}\r\nContent-Type: {}\r\n", status,
                              net::HttpStatusText(status), call_->content_type()));
      if (is_whole) out->append(fmt::format("Content-Length: {}\r\n", call_->unsent_bytes()));
      if (is_chunked_) out->append("Transfer-Encoding: chunked\r\n");
      if (!keeps_alive_) out->append("Connection: close\r\n");
      if (keeps_alive_ && reader_->head().is_old) out->append("Connection: keep-alive\r\n");
      out->append("\r\n");
    }
    // Some clients take each chunk for a message.
    while (is_chunked_ && call_->unsent_bytes() > 0 && out->size() < most) {
      const std::string_view line = call_->TakeOutput(call_->unsent().find('\n') + 1);
      out->append(fmt::format("{:x}\r\n", line.size())).append(line).append("\r\n");
    }
    if (!is_chunked_) out->append(call_->TakeOutput(most));
    has_news_ = call_->unsent_bytes() > 0;
    is_answered_ = !has_news_ && call_->is_finished();
    if (is_answered_ && is_chunked_) out->append("0\r\n\r\n");
  }

  void Next() {
    call_.reset();
    reader_.emplace();
    is_read_ = has_news_ = has_begun_ = is_answered_ = false;
    if (pipelined_.empty()) return;
    pipelined_.erase(0, Parse(pipelined_));
    connection_->MarkDirty();
  }

  Connection* const connection_;
  std::string pipelined_;
  std::string aside_;  // a response that isn't the call's
  bool keeps_alive_ = true;
  bool ends_ = false;

  std::optional<net::HttpReader> reader_{std::in_place};
  std::shared_ptr<Call> call_;  // null until the head is read
  bool is_read_ = false;        // the whole request
  bool has_news_ = false;
  bool has_begun_ = false;  // the response
  bool is_chunked_ = false;
  bool is_answered_ = false;
};

}  // namespace

std::unique_ptr<Wire> MakeHttp1(Connection* connection) {
  return std::make_unique<Http1>(connection);
}

}  // namespace holdfast::etcd
