#include "http/request.h"

#include <algorithm>
#include <charconv>

#include "base/numbers.h"
#include "http/answer.h"

namespace holdfast::http {
namespace {

// Of a request line with its headers, and of each of these lines.
constexpr size_t kMostHeadBytes = 64 * 1024;
constexpr size_t kMostLineBytes = 8 * 1024;
constexpr std::string_view kLineEnd = "\r\n";
constexpr std::string_view kHeadEnd = "\r\n\r\n";
constexpr std::string_view kNoHttp = "ERR the request is no HTTP that this port understands";
constexpr std::string_view kNoHeader =
    "ERR each header has to be one line: a name, a colon, a value, CR and LF";

std::string_view WithoutBlanks(std::string_view text) {
  const auto is_blank = [](char c) { return c == ' ' || c == '\t'; };
  while (!text.empty() && is_blank(text.front())) text.remove_prefix(1);
  while (!text.empty() && is_blank(text.back())) text.remove_suffix(1);
  return text;
}

// Takes the first line from `text`. Nothing: it doesn't end with CR and LF, or has one of these.
std::optional<std::string_view> TakeLine(std::string_view* text) {
  const std::string_view line = text->substr(0, text->find('\r'));
  text->remove_prefix(line.size());
  if (!text->starts_with(kLineEnd) || line.find('\n') != std::string_view::npos) return {};
  text->remove_prefix(kLineEnd.size());
  return line;
}

// What stands around the data of chunks: a line with a size, or the end of the data, or trailers.
bool IsSoundFrame(std::string_view frame, bool has_size) {
  if (has_size) {
    const size_t digits = frame.find_first_not_of("0123456789abcdefABCDEF");
    const size_t next = frame.find_first_not_of(' ', digits);
    if (digits == 0 || next == frame.npos || (frame[next] != ';' && frame[next] != '\r')) {
      return false;
    }
  }
  while (!frame.empty()) {
    if (!TakeLine(&frame).has_value()) return false;
  }
  return true;
}

bool Refuse(int status, std::string_view error, Response* response) {
  AnswerError(status, error, response);
  return false;
}

}  // namespace

std::string_view Request::Header(std::string_view name) const {
  for (const auto& [own, value] : headers) {
    if (own.size() == name.size() && EqualsIgnoreCase(own, name)) return value;
  }
  return {};
}

std::string_view Request::Query() const {
  const size_t mark = target.find('?');
  return mark == std::string_view::npos ? std::string_view() : target.substr(mark + 1);
}

std::string Unescaped(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    uint8_t byte = 0;
    const std::string_view digits = text.substr(i + 1, 2);
    const bool is_escape =
        text[i] == '%' && digits.size() == 2 &&
        std::from_chars(digits.data(), digits.data() + 2, byte, 16).ptr == digits.data() + 2;
    out += is_escape ? static_cast<char>(byte) : text[i];
    if (is_escape) i += 2;
  }
  return out;
}

RequestReader::RequestReader(Stream* stream, int64_t ms) : stream_(stream) {
  http_parser_init(&parser_, HTTP_REQUEST);
  parser_.data = this;
  stream_->Begin(ms, kMostHeadBytes);
}

size_t RequestReader::Parse(std::string_view bytes) {
  static constexpr auto kOf = [](http_parser* parser) {
    return static_cast<RequestReader*>(parser->data);
  };
  // The parser pauses behind each line end of a chunked body, for IsSoundFrame.
  static constexpr auto kPauseIf = [](bool pauses, http_parser* parser) {
    if (pauses) http_parser_pause(parser, 1);
    return 0;
  };
  static constexpr http_parser_settings kSteps = [] {
    http_parser_settings steps{};
    steps.on_headers_complete = [](http_parser* parser) {
      RequestReader& self = *kOf(parser);
      parser->upgrade = 0;  // to HTTP/2, which the peer may go without
      self.has_head_ = true;
      if ((parser->flags & F_CONTENTLENGTH) != 0) self.body_bytes_ = parser->content_length;
      return 0;
    };
    steps.on_body = [](http_parser* parser, const char* data, size_t size) {
      RequestReader& self = *kOf(parser);
      self.in_chunk_ = true;
      self.taken_bytes_ += size;
      return self.take_.has_value() && (*self.take_)({data, size}) ? 0 : 1;
    };
    steps.on_chunk_header = [](http_parser* parser) {
      kOf(parser)->has_size_ = true;
      return kPauseIf(true, parser);
    };
    steps.on_chunk_complete = [](http_parser* parser) {
      return kPauseIf(std::exchange(kOf(parser)->in_chunk_, false), parser);
    };
    steps.on_message_complete = [](http_parser* parser) {
      kOf(parser)->is_read_ = true;
      return kPauseIf(true, parser);
    };
    return steps;
  }();
  return http_parser_execute(&parser_, &kSteps, bytes.data(), bytes.size());
}

bool RequestReader::RefuseAsBroken(Response* response) const {
  if (stream_->fault() == Stream::Fault::kLate) {
    return Refuse(408, "ERR the request didn't arrive in time", response);
  }
  if (stream_->fault() == Stream::Fault::kTooLarge) return Refuse(413, kTooLarge, response);
  const http_errno error = HTTP_PARSER_ERRNO(&parser_);
  if (error < HPE_INVALID_EOF_STATE || error == HPE_PAUSED) return Refuse(400, kNoHttp, response);
  return Refuse(400, std::string(kNoHttp) + ": " + http_errno_description(error), response);
}

bool RequestReader::ReadHead(Response* response) {
  for (bool is_whole = false; !is_whole;) {
    std::string_view bytes = stream_->Peek();
    if (bytes.empty()) return RefuseAsBroken(response);
    // Old clients send a line end behind a body.
    if (head_.empty() && (bytes[0] == '\r' || bytes[0] == '\n')) {
      stream_->Skip(1);
      continue;
    }
    const size_t before = head_.size();
    const size_t end = head_.append(bytes).find(kHeadEnd, before - std::min(before, size_t{3}));
    is_whole = end != std::string::npos;
    if (is_whole) head_.resize(end + kHeadEnd.size());
    bytes = bytes.substr(0, head_.size() - before);
    stream_->Skip(bytes.size());
    const bool is_parsed = Parse(bytes) == bytes.size();
    if (has_head_ && !(is_parsed && is_whole)) return Refuse(400, kNoHeader, response);
    if (!is_parsed) return RefuseAsBroken(response);
  }
  if (!has_head_ || parser_.http_major != 1 || parser_.http_minor > 1) {
    return Refuse(400, kNoHttp, response);
  }
  if (head_.find('\r') > kMostLineBytes) {
    return Refuse(414, "ERR the address is too long", response);
  }
  if (const std::string_view why = SplitHead(); !why.empty()) return Refuse(400, why, response);
  keeps_alive_ = http_should_keep_alive(&parser_) != 0;
  return true;
}

std::string_view RequestReader::SplitHead() {
  std::string_view rest = head_;
  for (bool is_first = true; rest != kLineEnd; is_first = false) {
    const std::optional<std::string_view> next = TakeLine(&rest);
    if (!next.has_value()) return kNoHeader;
    const std::string_view line = *next;
    if (!is_first) {
      if (const std::string_view why = AddHeader(line); !why.empty()) return why;
      continue;
    }
    const size_t blank = line.find(' ');
    const std::string_view target = WithoutBlanks(line.substr(blank, line.rfind(' ') - blank));
    request_.method = line.substr(0, blank);
    request_.target = target.substr(0, target.find('#'));
    request_.path = Unescaped(request_.target.substr(0, request_.target.find('?')));
    request_.is_old = parser_.http_minor == 0;
  }
  return {};
}

std::string_view RequestReader::AddHeader(std::string_view line) {
  if (line.size() > kMostLineBytes) return "ERR a header is too long";
  const std::string_view name(line.begin(), std::ranges::find_if(line, [](char c) {
                                return c == ':' || c == ' ' || c == '\t';
                              }));
  if (!line.substr(name.size()).starts_with(':')) return kNoHeader;
  const std::string_view value = WithoutBlanks(line.substr(name.size() + 1));
  const bool is_coding = EqualsIgnoreCase(name, "transfer-encoding");
  if (is_coding || EqualsIgnoreCase(name, "content-length")) {
    if (std::exchange(has_length_, true)) {
      return "ERR the request says more than once how long it is";
    }
    if (value.empty()) return "ERR a header that says how long the request is has no value";
  }
  if (is_coding && !EqualsIgnoreCase(value, "chunked")) {
    return "ERR the only Transfer-Encoding of this port is chunked";
  }
  if (!value.empty()) request_.headers.emplace_back(name, value);
  return {};
}

bool RequestReader::ReadBody(size_t most_bytes, Take take, Response* response) {
  if (body_bytes_ > most_bytes) return Refuse(413, kTooLarge, response);
  stream_->Allow(2 * most_bytes);  // with room for what stands around chunks
  if (EqualsIgnoreCase(request_.Header("Expect"), "100-continue") && !request_.is_old) {
    stream_->Write("HTTP/1.1 100 Continue\r\n\r\n");
  }
  take_.emplace(take);
  std::string frame;  // since the last pause; the parser bounds it
  while (!is_read_) {
    std::string_view bytes = stream_->Peek();
    if (bytes.empty()) return RefuseAsBroken(response);
    bytes = bytes.substr(0, Parse(bytes));
    stream_->Skip(bytes.size());
    // Data follows a pause, so it comes first.
    frame += bytes.substr(std::min(bytes.size(), std::exchange(taken_bytes_, 0)));
    if (parser_.http_errno == HPE_OK) continue;
    if (parser_.http_errno != HPE_PAUSED ||
        !IsSoundFrame(std::exchange(frame, {}), std::exchange(has_size_, false))) {
      keeps_alive_ = false;
      return RefuseAsBroken(response);
    }
    http_parser_pause(&parser_, 0);
  }
  return true;
}

}  // namespace holdfast::http
