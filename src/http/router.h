// Who answers which request at the HTTP port. The pages are in site.cc.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "http/request.h"
#include "http/response.h"
#include "http/rest.h"
#include "http/stream.h"

namespace holdfast::http {

// Answers GET and HEAD at its path.
struct Page {
  std::string path;
  std::function<void(const Request& request, Response* response)> answer;
};

class Router {
 public:
  // `rest` answers commands, and outlives this.
  Router(std::vector<Page> pages, const Rest* rest) : pages_(std::move(pages)), rest_(rest) {}

  // Reads a request and answers it. True: the connection may bring another one. Any thread, with a
  // stream of its own.
  bool Answer(Stream* stream) const;

 private:
  void Route(RequestReader* reader, Stream* stream, Response* response) const;
  void RouteKey(RequestReader* reader, Stream* stream, Response* response) const;
  void AnswerPost(RequestReader* reader, Stream* stream, Response* response) const;

  const std::vector<Page> pages_;
  const Rest* const rest_;
};

}  // namespace holdfast::http
