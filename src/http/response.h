// A response of the HTTP port, and how it is written to a connection.
#pragma once

#include <absl/functional/any_invocable.h>

#include <string>
#include <string_view>

#include "http/stream.h"

namespace holdfast::http {

struct Request;

// Where server-sent events go. The thread of its connection only.
class Events {
 public:
  Events(Stream* stream, bool in_chunks) : stream_(stream), in_chunks_(in_chunks) {}

  // They leave before the connection's thread waits. REQUIRES: `text` isn't empty.
  void Write(std::string_view text);

 private:
  Stream* const stream_;
  const bool in_chunks_;
};

struct Response {
  void AddHeader(std::string_view name, std::string_view value);
  // `content_type` outlives this.
  void SetBody(std::string text, std::string_view content_type);

  int status = 200;
  std::string headers;  // whole lines
  std::string_view type;
  std::string body;
  // In the place of a body: writes events, until there are no more or the reader has left.
  absl::AnyInvocable<void(Events* events)> events;
};

// `keeps`: the connection may bring another request. Returns whether it still may.
[[nodiscard]] bool Send(const Request& request, Response response, bool keeps, Stream* stream);

}  // namespace holdfast::http
