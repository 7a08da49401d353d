#include "http/request.h"

#include "base/numbers.h"
#include "http/answer.h"
#include "net/url.h"

namespace holdfast::http {
namespace {

// Takes scheme and host off a target in the absolute form (RFC 9112, section 3.2.2).
std::string_view WithoutOrigin(std::string_view target) {
  const std::optional<net::Url> url =
      target.starts_with('/') ? std::nullopt : net::ParseUrl(target);
  if (!url.has_value() || !url->IsHttp()) return target;
  return url->target.starts_with('/') ? url->target : "/";
}

}  // namespace

RequestReader::RequestReader(Stream* stream, int64_t ms) : stream_(stream) {
  stream_->Begin(ms, net::kMostHttpHeadBytes);
}

bool RequestReader::Refuse(Response* response) const {
  if (reader_.is_refused()) {
    AnswerError(reader_.refusal().status, "ERR " + reader_.refusal().text, response);
  } else if (stream_->fault() == Stream::Fault::kLate) {
    AnswerError(408, "ERR the request didn't arrive in time", response);
  } else if (stream_->fault() == Stream::Fault::kTooLarge) {
    AnswerError(413, kTooLarge, response);
  } else {
    AnswerError(400, "ERR " + std::string(net::kNoHttp), response);
  }
  return false;
}

bool RequestReader::ReadHead(Response* response) {
  while (!reader_.has_head() && !reader_.is_refused()) {
    const std::string_view bytes = stream_->Peek();
    if (bytes.empty()) break;
    stream_->Skip(reader_.ReadHead(bytes));
  }
  // Also of a refused request, since the answer depends on its method.
  static_cast<net::HttpHead&>(request_) = reader_.head();
  request_.target = WithoutOrigin(request_.target.substr(0, request_.target.find('#')));
  request_.path = net::PercentDecoded(request_.target.substr(0, request_.target.find('?')));
  return reader_.has_head() || Refuse(response);
}

bool RequestReader::ReadBody(size_t most_bytes, net::HttpReader::Take take, Response* response) {
  if (request_.body_bytes > most_bytes) {
    AnswerError(413, kTooLarge, response);
    return false;
  }
  stream_->Allow(2 * most_bytes);  // with room for what stands around chunks
  if (EqualsIgnoreCase(request_.Header("Expect"), "100-continue") && !request_.is_old) {
    stream_->Write("HTTP/1.1 100 Continue\r\n\r\n");
  }
  while (!reader_.is_complete() && !reader_.is_refused()) {
    const std::string_view bytes = stream_->Peek();
    if (bytes.empty()) break;
    stream_->Skip(reader_.ReadBody(bytes, take));
  }
  return reader_.is_complete() || Refuse(response);
}

}  // namespace holdfast::http
