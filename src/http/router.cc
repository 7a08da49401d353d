#include "http/router.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/numbers.h"
#include "http/answer.h"
#include "http/body_decoder.h"

namespace holdfast::http {
namespace {

// Of a request line with its headers.
constexpr size_t kMostHeadBytes = 64 * 1024;

// What the library has refused by itself.
std::string TextOf(int status) {
  switch (status) {
    case 400:
      return "ERR the request is no HTTP that this port understands";
    case 408:
      return "ERR the request didn't arrive in time";
    case 413:
      return "ERR the request is too large";
    case 414:
      return "ERR the address is too long";
    case 503:
      return "ERR too many large requests are under way: send it again later";
    case 416:
      return "ERR no part of the page can be had by itself";
    default:
      return "ERR the request can't be answered";
  }
}

int StatusOf(Stream::Fault fault, int otherwise) {
  if (fault == Stream::Fault::kLate) return 408;
  if (fault == Stream::Fault::kTooLarge) return 413;
  return otherwise;
}

bool HasBody(const httplib::Request& request) {
  return request.has_header("Transfer-Encoding") ||
         (request.has_header("Content-Length") &&
          request.get_header_value("Content-Length") != "0");
}

// Whether it is a number of bytes. The library would wait for as many as "-1" is without a sign.
bool IsLength(std::string_view text) {
  uint64_t bytes = 0;
  while (text.size() > 1 && text[0] == '0') text.remove_prefix(1);
  return ParseUint64(text, &bytes);
}

// The error for a request whose end a proxy may see elsewhere, or nothing. By its own bytes: the
// library passes over lines that it doesn't understand, and takes "%30" for "0".
std::string_view WhyUnclear(std::string_view head) {
  constexpr std::string_view kNoHeader =
      "ERR each header has to be one line: a name, a colon, a value, CR and LF";
  bool has_length = false;
  for (head.remove_prefix(head.find('\n') + 1); head != "\r\n";) {
    const std::string_view line = head.substr(0, head.find_first_of("\r\n"));
    const std::string_view name = line.substr(0, line.find_first_of(": \t"));
    head.remove_prefix(line.size());
    if (!head.starts_with("\r\n") || !line.substr(name.size()).starts_with(':')) return kNoHeader;
    head.remove_prefix(2);
    const bool is_length = EqualsIgnoreCase(name, "content-length");
    if (!is_length && !EqualsIgnoreCase(name, "transfer-encoding")) continue;
    if (std::exchange(has_length, true))
      return "ERR the request says more than once how long it is";
    std::string_view value = line.substr(name.size() + 1);
    value.remove_prefix(std::min(value.find_first_not_of(" \t"), value.size()));
    value = value.substr(0, value.find_last_not_of(" \t") + 1);
    if (is_length && !IsLength(value)) return "ERR Content-Length is no number of bytes";
    if (!is_length && !EqualsIgnoreCase(value, "chunked")) {
      return "ERR the only Transfer-Encoding of this port is chunked";
    }
  }
  return {};
}

// The library says nothing about a request of which it has not even got the first line.
void RefuseWhole(Stream* stream, int status) {
  httplib::Response response;
  AnswerError(status, TextOf(status), &response);
  const std::string head = fmt::format(
      "HTTP/1.1 {} {}\r\nConnection: close\r\nContent-Type: application/json\r\n"
      "Content-Length: {}\r\n\r\n",
      status, status == 408 ? "Request Timeout" : "Payload Too Large", response.body.size());
  const std::string whole = head + response.body;
  stream->write(whole.data(), whole.size());
}

// What this thread answers: the library doesn't tell its handlers.
struct Answering {
  Stream* stream = nullptr;
  bool has_body = false;
  bool is_read = false;  // the body
  bool refused = false;  // without knowing where the request ends
  std::string_view why_unclear = {};
  std::string encoding = {};  // of the body
  // What is left of the request would be taken for the next one.
  bool EndsConnection() const { return refused || (has_body && !is_read); }
};
thread_local Answering answering;

// Before the library looks at it.
void Prepare(httplib::Request* request) {
  answering.why_unclear = WhyUnclear(answering.stream->EndHead());
  answering.has_body = HasBody(*request);
  // Without it the library would wait for the end of the connection.
  if (!request->has_header("Content-Length") && !request->has_header("Transfer-Encoding")) {
    request->set_header("Content-Length", "0");
  }
  // It compresses as well as it can, whatever time that takes.
  const bool zips = request->method == "GET" &&
                    request->get_header_value("Accept-Encoding").find("gzip") != std::string::npos;
  request->headers.erase("Accept-Encoding");
  if (zips) request->set_header("Accept-Encoding", "gzip");
  // It would look for files in the body.
  request->headers.erase("Content-Type");
  // It would take the beginning of a compressed body for all of it.
  answering.encoding = request->get_header_value("Content-Encoding");
  request->headers.erase("Content-Encoding");
  // It would cut answers.
  request->ranges.clear();
}

}  // namespace

Router::Router(std::vector<Page> pages, const Rest* rest) : pages_(std::move(pages)), rest_(rest) {
  svr_sock_ = 0;  // else it believes that it is being shut down
  set_default_headers({{"Cache-Control", "no-store"}, {"X-Content-Type-Options", "nosniff"}});
  // Its own patterns are matched by std::regex, which recurses as deep as an address is long: these
  // have none of its operators, and come after Route.
  set_pre_routing_handler([this](const httplib::Request& request, httplib::Response& response) {
    return Route(request, response) ? HandlerResponse::Handled : HandlerResponse::Unhandled;
  });
  for (const char* path : {"/", "/pipeline", "/multi-exec"}) {
    Post(path, [this](const httplib::Request& request, httplib::Response& response,
                      const httplib::ContentReader& read) { TakeBody(request, response, read); });
  }
  set_error_handler([](const httplib::Request&, httplib::Response& response) {
    if (!response.body.empty()) return;
    answering.refused = true;
    const int status = StatusOf(answering.stream->fault(), response.status);
    AnswerError(status, TextOf(status), &response);
  });
  set_post_routing_handler([](const httplib::Request& request, httplib::Response& response) {
    // It would promise what the library's own connections do.
    response.headers.erase("Keep-Alive");
    if (answering.EndsConnection()) {
      response.headers.erase("Connection");
      response.set_header("Connection", "close");
    } else if (request.version == "HTTP/1.0" &&
               request.get_header_value("Connection") == "Keep-Alive") {
      // Without it such a client waits for the connection's end.
      response.set_header("Connection", "keep-alive");
    }
  });
  set_exception_handler(
      [](const httplib::Request& request, httplib::Response& response, std::exception_ptr) {
        LogWarning("http-port: an exception ended the answer to {}", request.path);
        AnswerError(500, TextOf(500), &response);
      });
}

bool Router::Route(const httplib::Request& request, httplib::Response& response) const {
  if (!answering.why_unclear.empty()) {
    answering.refused = true;
    AnswerError(400, answering.why_unclear, &response);
    return true;
  }
  const auto page = std::find_if(pages_.begin(), pages_.end(),
                                 [&request](const Page& one) { return one.path == request.path; });
  const bool gets = request.method == "GET" || request.method == "HEAD";
  const bool is_rest = Rest::TakesCommands(request.path) || Rest::TakesEvents(request.path);
  // Not for HEAD: who only asks whether there is a page changes nothing.
  const bool may_run = request.method == "GET" || request.method == "POST";
  const bool has_command = page == pages_.end() && !is_rest && may_run && rest_->IsCommand(request);
  if (page != pages_.end() && gets) {
    page->answer(request, response);
  } else if (Rest::WantsChanges(request)) {
    if (rest_->Admit(request, answering.stream, &response)) {
      rest_->FollowChanges(request, answering.stream, &response);
    }
  } else if (has_command && gets) {
    if (rest_->Admit(request, answering.stream, &response)) {
      rest_->Answer(request, {}, answering.stream, &response);
    }
  } else if (has_command) {
    // The library looks for who takes the body by it.
    const_cast<httplib::Request&>(request).path = "/";
    return RoutePost(request, response);
  } else if (is_rest && request.method == "POST") {
    return RoutePost(request, response);
  } else if (page == pages_.end() && !is_rest) {
    AnswerError(404, "ERR there is no such page", &response);
  } else {
    response.set_header("Allow", is_rest ? "POST" : "GET, HEAD");
    AnswerError(405, is_rest ? "ERR commands come by POST" : "ERR this page is for GET", &response);
  }
  return true;
}

bool Router::RoutePost(const httplib::Request& request, httplib::Response& response) const {
  if (!rest_->Admit(request, answering.stream, &response)) return true;
  if (Rest::TakesEvents(request.path)) {
    rest_->Subscribe(request, answering.stream, &response);
    return true;
  }
  uint64_t bytes = 0;
  if (ParseUint64(request.get_header_value("Content-Length"), &bytes) &&
      bytes > rest_->options().max_body_bytes) {
    AnswerError(413, TextOf(413), &response);
    return true;
  }
  return false;
}

void Router::TakeBody(const httplib::Request& request, httplib::Response& response,
                      const httplib::ContentReader& read) const {
  // With room for what stands around pieces.
  answering.stream->Allow(2 * rest_->options().max_body_bytes);
  std::string body;
  Claim claim(rest_->budget());
  bool is_too_large = false;
  bool has_room = true;
  const auto take = [&](std::string_view bytes) {
    is_too_large = body.size() + bytes.size() > rest_->options().max_body_bytes;
    has_room = is_too_large || claim.Grow(bytes.size());
    if (is_too_large || !has_room) return false;
    body.append(bytes);
    return true;
  };
  std::unique_ptr<BodyDecoder> decoder = BodyDecoder::For(answering.encoding);
  const auto decode = [&](const char* bytes, size_t size) {
    answering.stream->ForgetTail();
    return decoder->Add({bytes, size}, take);
  };
  answering.is_read = read(decode) && decoder->is_whole();
  decoder.reset();  // its window may have 16 MB, and the commands may wait
  // The library takes a chunk without its line end for the last one.
  if (request.has_header("Transfer-Encoding") && !answering.stream->is_behind_empty_line()) {
    answering.is_read = false;
  }
  if (answering.is_read) return rest_->Answer(request, body, answering.stream, &response);
  const int status = is_too_large ? 413
                     : !has_room  ? 503
                                  : StatusOf(answering.stream->fault(), 400);
  AnswerError(status, TextOf(status), &response);
}

template <typename Library>
bool Router::Process(Library* library, Stream* stream, bool* closes) {
  const auto prepare = [](httplib::Request& request) { Prepare(&request); };
  if constexpr (requires { library->process_request(*stream, false, *closes, prepare); }) {
    return library->process_request(*stream, /*close_connection=*/false, *closes, prepare);
  } else {
    // Later versions hand addresses on to handlers, which take them from the stream.
    return library->process_request(*stream, "", 0, "", 0, /*close_connection=*/false, *closes,
                                    prepare);
  }
}

bool Router::Answer(Stream* stream) const {
  stream->Begin(rest_->options().timeout_ms, kMostHeadBytes);
  answering = {stream};
  bool closes = false;
  // The library answers any number of requests at a time; it only lacks the const.
  const bool answered = Process(const_cast<Router*>(this), stream, &closes);
  stream->Flush();
  const Stream::Fault fault = stream->fault();
  if (answered) return !closes && !answering.EndsConnection() && fault == Stream::Fault::kNone;
  const int status = StatusOf(fault, 0);
  if (status != 0 && stream->has_begun()) RefuseWhole(stream, status);
  return false;
}

}  // namespace holdfast::http
