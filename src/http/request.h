// A request at the HTTP port, and how it is read from a connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "http/response.h"
#include "http/stream.h"
#include "net/http_reader.h"

namespace holdfast::http {

// Its `target` is without scheme, host and fragment.
struct Request : net::HttpHead {
  std::string path;  // "/get/a b"

  // Upstash's format makes no difference between the two.
  bool IsPostOrPut() const { return method == "POST" || method == "PUT"; }
};

// Reads one request. The thread of its connection only.
class RequestReader {
 public:
  // The request has to be here within `ms`.
  RequestReader(Stream* stream, int64_t ms);

  // Both return false when the request is refused, and `response` says why.
  [[nodiscard]] bool ReadHead(Response* response);
  // `take` gets the body piece by piece; when it says false, the body counts as damaged.
  // REQUIRES: ReadHead was true.
  [[nodiscard]] bool ReadBody(size_t most_bytes, net::HttpReader::Take take, Response* response);

  const Request& request() const { return request_; }
  // All of it was read, and the peer may want to send another one.
  bool keeps_connection() const { return reader_.is_complete() && request_.keeps_alive; }

 private:
  // Answers with the reader's refusal, or with the reason why no bytes came. Always false.
  bool Refuse(Response* response) const;

  Stream* const stream_;
  net::HttpReader reader_;
  Request request_;
};

}  // namespace holdfast::http
