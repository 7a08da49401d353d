// HTTP/1, by http-parser: one call after the other. A call's request may go on while it answers.
#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <http_parser.h>

#include <utility>

#include "etcd/call.h"
#include "etcd/connection.h"
#include "etcd/wire.h"

namespace holdfast::etcd {
namespace {

// Of requests behind the one that is being answered.
constexpr size_t kMostPipelinedBytes = size_t{1} << 20;

class Http1 final : public Wire {
 public:
  explicit Http1(Connection* connection) : connection_(connection) {
    http_parser_init(&parser_, HTTP_REQUEST);
    parser_.data = this;
  }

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
    if (!keeps_alive_ && (is_answered_ || call_ == nullptr)) ends_ = true;
    // The rest of a request that was refused is read and dropped first.
    if (!ends_ && is_answered_ && is_read_) Next();
    return !ends_;
  }

  void SayGoodbye() override { keeps_alive_ = false; }

 private:
  template <int (Http1::*step)()>
  static int On(http_parser* parser) {
    return (static_cast<Http1*>(parser->data)->*step)();
  }
  template <void (Http1::*step)(std::string_view)>
  static int OnText(http_parser* parser, const char* text, size_t size) {
    (static_cast<Http1*>(parser->data)->*step)({text, size});
    return 0;
  }

  // Up to the end of a request. Returns how many bytes that were.
  size_t Parse(std::string_view bytes) {
    static constexpr http_parser_settings kSteps = {On<&Http1::Begin>,
                                                    OnText<&Http1::TakeValue>,
                                                    nullptr,
                                                    OnText<&Http1::TakeName>,
                                                    OnText<&Http1::TakeValue>,
                                                    On<&Http1::EndHeaders>,
                                                    OnText<&Http1::TakeBody>,
                                                    On<&Http1::EndRequest>,
                                                    nullptr,
                                                    nullptr};
    if (bytes.empty()) return 0;
    const size_t used = http_parser_execute(&parser_, &kSteps, bytes.data(), bytes.size());
    if (parser_.http_errno == HPE_OK || parser_.http_errno == HPE_PAUSED) return used;
    if (call_ != nullptr && call_->HasOnlyRequest()) {
      is_read_ = true;
      keeps_alive_ = false;
      return bytes.size();
    }
    if (!has_begun_)
      aside_ = "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    ends_ = true;
    return bytes.size();
  }

  int Begin() {
    call_ = std::make_shared<Call>(connection_, 0);
    name_ = ":path";
    return 0;
  }
  // Names and values may come in pieces.
  void TakeName(std::string_view piece) {
    if (has_value_) EndHeader();
    name_.append(piece);
  }
  void TakeValue(std::string_view piece) {
    has_value_ = true;
    value_.append(piece);
  }
  void EndHeader() {
    absl::AsciiStrToLower(&name_);
    if (name_ == "expect" && !has_headers_) aside_ = "HTTP/1.1 100 Continue\r\n\r\n";
    if (!has_headers_) call_->TakeHeader(name_, value_);
    name_.clear();
    value_.clear();
    has_value_ = false;
  }
  int EndHeaders() {
    EndHeader();
    has_headers_ = true;
    parser_.upgrade = 0;  // to HTTP/2, which it may go without
    keeps_alive_ &= http_should_keep_alive(&parser_) != 0 && parser_.method != HTTP_HEAD;
    is_chunked_ = parser_.http_minor > 0;
    call_->TakeHeader(":method", http_method_str(static_cast<http_method>(parser_.method)));
    call_->Begin();
    return 0;
  }
  void TakeBody(std::string_view bytes) { call_->TakeBody(bytes); }
  int EndRequest() {
    is_read_ = true;
    http_parser_pause(&parser_, 1);
    call_->EndBody();
    return 0;
  }

  void WriteResponse(std::string* out, size_t most) {
    if (!std::exchange(has_begun_, true)) {
      const bool is_whole = call_->is_finished() && !call_->has_streamed();
      is_chunked_ &= !is_whole;
      keeps_alive_ &= is_chunked_ || is_whole;
      const int status = call_->http_status();
      out->append(fmt::format("HTTP/1.1 {} {}\r\nContent-Type: {}\r\n", status,
                              http_status_str(static_cast<http_status>(status)),
                              call_->content_type()));
      if (is_whole) out->append(fmt::format("Content-Length: {}\r\n", call_->unsent_bytes()));
      if (is_chunked_) out->append("Transfer-Encoding: chunked\r\n");
      if (!keeps_alive_) out->append("Connection: close\r\n");
      if (keeps_alive_ && parser_.http_minor == 0) out->append("Connection: keep-alive\r\n");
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
    name_.clear();
    value_.clear();
    has_value_ = has_headers_ = is_read_ = has_news_ = has_begun_ = is_answered_ = false;
    http_parser_pause(&parser_, 0);
    if (pipelined_.empty()) return;
    pipelined_.erase(0, Parse(pipelined_));
    connection_->MarkDirty();
  }

  Connection* const connection_;
  http_parser parser_{};
  std::string pipelined_;
  std::string aside_;  // a response that isn't the call's
  bool keeps_alive_ = true;
  bool ends_ = false;

  std::shared_ptr<Call> call_;
  std::string name_;
  std::string value_;
  bool has_value_ = false;
  bool has_headers_ = false;
  bool is_read_ = false;  // the whole request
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
