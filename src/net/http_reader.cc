#include "net/http_reader.h"

#include <http_parser.h>

#include <algorithm>
#include <optional>

#include "base/numbers.h"

namespace holdfast::net {
namespace {

constexpr size_t kMostLineBytes = 8 * 1024;  // of the first line, and of each header
constexpr std::string_view kLineEnd = "\r\n";
constexpr std::string_view kHeadEnd = "\r\n\r\n";
constexpr std::string_view kNoHeader =
    "each header has to be one line: a name, a colon, a value, CR and LF";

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

}  // namespace

std::string_view HttpStatusText(int status) {
  return http_status_str(static_cast<http_status>(status));
}

std::string_view HttpHead::Header(std::string_view name) const {
  for (const auto& [own, value] : headers) {
    if (own.size() == name.size() && !value.empty() && EqualsIgnoreCase(own, name)) return value;
  }
  return {};
}

struct HttpReader::Parser : http_parser {};

HttpReader::HttpReader(Kind kind) : parser_(std::make_unique<Parser>()) {
  http_parser_init(parser_.get(), kind == Kind::kRequest ? HTTP_REQUEST : HTTP_RESPONSE);
  parser_->data = this;
}

HttpReader::~HttpReader() = default;

size_t HttpReader::Parse(std::string_view bytes) {
  static constexpr auto kOf = [](http_parser* parser) {
    return static_cast<HttpReader*>(parser->data);
  };
  // The parser pauses behind each line end of a chunked body, for IsSoundFrame.
  static constexpr auto kPauseIf = [](bool pauses, http_parser* parser) {
    if (pauses) http_parser_pause(parser, 1);
    return 0;
  };
  static constexpr http_parser_settings kSteps = [] {
    http_parser_settings steps{};
    steps.on_headers_complete = [](http_parser* parser) {
      HttpReader& self = *kOf(parser);
      parser->upgrade = 0;  // to HTTP/2, which the peer may go without
      self.has_headers_ = true;
      if ((parser->flags & F_CONTENTLENGTH) != 0) self.head_.body_bytes = parser->content_length;
      return 0;
    };
    steps.on_body = [](http_parser* parser, const char* data, size_t size) {
      HttpReader& self = *kOf(parser);
      self.in_chunk_ = true;
      self.taken_bytes_ += size;
      return self.take_ != nullptr && (*self.take_)({data, size}) ? 0 : 1;
    };
    steps.on_chunk_header = [](http_parser* parser) {
      kOf(parser)->has_size_ = true;
      return kPauseIf(true, parser);
    };
    steps.on_chunk_complete = [](http_parser* parser) {
      return kPauseIf(std::exchange(kOf(parser)->in_chunk_, false), parser);
    };
    steps.on_message_complete = [](http_parser* parser) {
      kOf(parser)->has_ended_ = true;
      return kPauseIf(true, parser);
    };
    return steps;
  }();
  return http_parser_execute(parser_.get(), &kSteps, bytes.data(), bytes.size());
}

void HttpReader::RefuseAsBroken() {
  refusal_ = {400, std::string(kNoHttp)};
  const http_errno error = HTTP_PARSER_ERRNO(parser_);
  if (error < HPE_INVALID_EOF_STATE || error == HPE_PAUSED) return;
  refusal_.text.append(": ").append(http_errno_description(error));
}

size_t HttpReader::ReadHead(std::string_view bytes) {
  if (has_head_ || is_refused()) return 0;
  const std::string_view allowed = bytes.substr(0, kMostHttpHeadBytes - head_bytes_);
  // Old clients send a line end after a body.
  const size_t skipped =
      has_begun() ? 0 : std::min(allowed.find_first_not_of(kLineEnd), allowed.size());
  std::string_view own = allowed.substr(skipped);
  own = own.substr(0, std::min(own.find(kHeadEnd), own.size()) + kHeadEnd.size());
  // The end may also have begun in an earlier piece.
  const size_t before = text_.size();
  const size_t end = text_.append(own).find(kHeadEnd, before - std::min(before, size_t{3}));
  const bool is_whole = end != std::string::npos;
  if (is_whole) text_.resize(end + kHeadEnd.size());
  own = own.substr(0, text_.size() - before);
  head_bytes_ += skipped + own.size();
  const bool is_parsed = own.empty() || Parse(own) == own.size();
  if (has_headers_ && !(is_parsed && is_whole)) {
    refusal_ = {400, std::string(kNoHeader)};
  } else if (!is_parsed) {
    RefuseAsBroken();
  } else if (is_whole) {
    EndHead();
  } else if (allowed.size() < bytes.size()) {
    refusal_ = {413, "the headers are too long"};
  }
  return skipped + own.size();
}

void HttpReader::EndHead() {
  if (!has_headers_ || parser_->http_major != 1 || parser_->http_minor > 1) {
    refusal_ = {400, std::string(kNoHttp)};
  } else if (text_.find('\r') > kMostLineBytes) {
    refusal_ = {414, "the address is too long"};
  } else if (const std::string_view why = SplitHead(); !why.empty()) {
    refusal_ = {400, std::string(why)};
  } else {
    has_head_ = true;
    head_.keeps_alive = http_should_keep_alive(parser_.get()) != 0;
  }
}

std::string_view HttpReader::SplitHead() {
  std::string_view rest = text_;
  const std::optional<std::string_view> first = TakeLine(&rest);
  if (!first.has_value()) return kNoHeader;
  head_.is_old = parser_->http_minor == 0;
  if (parser_->type == HTTP_REQUEST) {
    const size_t blank = first->find(' ');
    head_.method = first->substr(0, blank);
    head_.target = WithoutBlanks(first->substr(blank, first->rfind(' ') - blank));
  } else {
    head_.status = static_cast<int>(parser_->status_code);
  }
  while (rest != kLineEnd) {
    const std::optional<std::string_view> line = TakeLine(&rest);
    if (!line.has_value()) return kNoHeader;
    if (const std::string_view why = AddHeader(*line); !why.empty()) return why;
  }
  return {};
}

std::string_view HttpReader::AddHeader(std::string_view line) {
  if (line.size() > kMostLineBytes) return "a header is too long";
  const std::string_view name(line.begin(), std::ranges::find_if(line, [](char c) {
                                return c == ':' || c == ' ' || c == '\t';
                              }));
  if (!line.substr(name.size()).starts_with(':')) return kNoHeader;
  const std::string_view value = WithoutBlanks(line.substr(name.size() + 1));
  const bool is_coding = EqualsIgnoreCase(name, "transfer-encoding");
  if (is_coding || EqualsIgnoreCase(name, "content-length")) {
    if (std::exchange(has_length_, true)) {
      return "the request says more than once how long it is";
    }
    if (value.empty()) return "a header that says how long the request is has no value";
  }
  if (is_coding && !EqualsIgnoreCase(value, "chunked")) {
    return "the only Transfer-Encoding of this port is chunked";
  }
  head_.headers.emplace_back(name, value);
  return {};
}

size_t HttpReader::ReadBody(std::string_view bytes, Take take) {
  take_ = &take;
  size_t used = 0;
  while (used < bytes.size() && !has_ended_ && !is_refused()) {
    const std::string_view parsed = bytes.substr(used, Parse(bytes.substr(used)));
    used += parsed.size();
    // Data follows a pause, so it comes first.
    frame_ += parsed.substr(std::min(parsed.size(), std::exchange(taken_bytes_, 0)));
    if (parser_->http_errno == HPE_OK) continue;
    if (parser_->http_errno == HPE_PAUSED &&
        IsSoundFrame(std::exchange(frame_, {}), std::exchange(has_size_, false))) {
      http_parser_pause(parser_.get(), 0);
    } else {
      RefuseAsBroken();
    }
  }
  take_ = nullptr;
  return used;
}

void HttpReader::EndInput() {
  if (has_head_ && !has_ended_ && !is_refused()) Parse({});
}

}  // namespace holdfast::net
