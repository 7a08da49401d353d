// A request at the HTTP port, and how it is read from a connection. http-parser finds out where it
// ends. What that passes over, and a proxy may understand in another way, is refused here.
#pragma once

#include <absl/container/inlined_vector.h>
#include <absl/functional/function_ref.h>
#include <http_parser.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "http/response.h"
#include "http/stream.h"

namespace holdfast::http {

// What stands before the body. Its views are valid for as long as its reader lives.
struct Request {
  std::string_view method;
  std::string_view target;  // as it came: "/get/a%20b?x"
  std::string path;         // "/get/a b"
  bool is_old = false;      // HTTP/1.0
  absl::InlinedVector<std::pair<std::string_view, std::string_view>, 16> headers;

  // The value of the first one with this name, or nothing.
  std::string_view Header(std::string_view name) const;
  // What follows the question mark.
  std::string_view Query() const;
  // Upstash's format makes no difference between the two.
  bool IsPostOrPut() const { return method == "POST" || method == "PUT"; }
};

// With a byte for each %XX.
std::string Unescaped(std::string_view text);

// Reads one request. The thread of its connection only.
class RequestReader {
 public:
  // The request has to be here within `ms`.
  RequestReader(Stream* stream, int64_t ms);
  RequestReader(const RequestReader&) = delete;
  RequestReader& operator=(const RequestReader&) = delete;

  // Both return false when the request is refused, and `response` says why.
  [[nodiscard]] bool ReadHead(Response* response);
  // `take` gets the body piece by piece; when it says false, the body counts as damaged.
  // REQUIRES: ReadHead was true.
  using Take = absl::FunctionRef<bool(std::string_view)>;
  [[nodiscard]] bool ReadBody(size_t most_bytes, Take take, Response* response);

  const Request& request() const { return request_; }
  // All of it was read, and the peer may want to send another one.
  bool keeps_connection() const { return is_read_ && keeps_alive_; }

 private:
  // Returns how many of the bytes the parser has taken.
  size_t Parse(std::string_view bytes);
  // Makes request_ of head_. Returns the error, or nothing.
  std::string_view SplitHead();
  std::string_view AddHeader(std::string_view line);
  // Always false.
  bool RefuseAsBroken(Response* response) const;

  Stream* const stream_;
  http_parser parser_{};
  std::string head_;
  Request request_;
  std::optional<Take> take_;  // during ReadBody
  uint64_t body_bytes_ = 0;   // as Content-Length says
  size_t taken_bytes_ = 0;    // by take_, in this call of Parse
  bool has_head_ = false;
  bool has_length_ = false;  // a header says how long the body is
  bool has_size_ = false;    // the parser has paused behind that of a chunk
  bool in_chunk_ = false;    // behind some of its data
  bool is_read_ = false;
  bool keeps_alive_ = false;  // never behind a refusal
};

}  // namespace holdfast::http
