#include "http/router.h"

#include <algorithm>
#include <exception>
#include <memory>
#include <string_view>
#include <utility>

#include "base/log.h"
#include "http/answer.h"
#include "http/body_decoder.h"
#include "http/key_request.h"

namespace holdfast::http {

bool Router::Answer(Stream* stream) const {
  try {
    RequestReader reader(stream, rest_->options().timeout_ms);
    Response response;
    if (reader.ReadHead(&response)) Route(&reader, stream, &response);
    return Send(reader.request(), std::move(response), reader.keeps_connection(), stream);
  } catch (const std::exception& error) {
    // Of a library. To the program it is a lost connection, whose commands may have been done.
    LogWarning("http-port: an exception ended the answer to {}: {}", stream->PeerAddress(),
               error.what());
    return false;
  }
}

void Router::Route(RequestReader* reader, Stream* stream, Response* response) const {
  const Request& request = reader->request();
  if (request.target.starts_with(KeyRequest::kPath)) return RouteKey(reader, stream, response);
  const auto page = std::ranges::find(pages_, request.path, &Page::path);
  const bool is_page = page != pages_.end();
  const bool gets = request.method == "GET";
  const bool posts = request.IsPostOrPut();
  const bool is_rest = Rest::TakesCommands(request.path) || Rest::TakesEvents(request.path);
  // Not for HEAD: who only asks whether there is a page changes nothing.
  const bool has_command =
      !is_page && !is_rest && request.method != "HEAD" && rest_->IsCommand(request);
  if (is_page && (gets || request.method == "HEAD")) {
    page->answer(request, response);
  } else if (Rest::WantsChanges(request)) {
    if (rest_->Admit(request, stream, response)) rest_->FollowChanges(request, stream, response);
  } else if (has_command && gets) {
    if (rest_->Admit(request, stream, response)) rest_->Answer(request, {}, stream, response);
  } else if (posts && (has_command || is_rest)) {
    if (rest_->Admit(request, stream, response)) AnswerPost(reader, stream, response);
  } else if (has_command) {
    response->AddHeader("Allow", "GET, POST, PUT");
    AnswerError(405, "ERR this command comes by GET, POST or PUT", response);
  } else if (!is_page && !is_rest) {
    AnswerError(404, "ERR there is no such page", response);
  } else {
    response->AddHeader("Allow", is_rest ? "POST, PUT" : "GET, HEAD");
    AnswerError(405, is_rest ? "ERR commands come by POST" : "ERR this page is for GET", response);
  }
}

void Router::RouteKey(RequestReader* reader, Stream* stream, Response* response) const {
  const Request& request = reader->request();
  const std::string_view method = request.method;
  if (method != "GET" && method != "HEAD" && method != "PUT" && method != "DELETE") {
    response->AddHeader("Allow", "GET, HEAD, PUT, DELETE");
    return AnswerError(405, "ERR a key takes GET, HEAD, PUT and DELETE", response);
  }
  if (!rest_->Admit(request, stream, response)) return;
  method == "PUT" ? AnswerPost(reader, stream, response)
                  : rest_->AnswerKey(request, {}, stream, response);
}

void Router::AnswerPost(RequestReader* reader, Stream* stream, Response* response) const {
  const Request& request = reader->request();
  if (Rest::TakesEvents(request.path)) return rest_->Subscribe(request, stream, response);
  const size_t most_bytes = rest_->options().max_body_bytes;
  std::string body;
  Claim claim(rest_->budget());
  bool is_too_large = false;
  bool has_room = true;
  const auto take = [&](std::string_view bytes) {
    is_too_large = body.size() + bytes.size() > most_bytes;
    has_room = is_too_large || claim.Grow(bytes.size());
    if (is_too_large || !has_room) return false;
    body.append(bytes);
    return true;
  };
  std::unique_ptr<BodyDecoder> decoder = BodyDecoder::For(request.Header("Content-Encoding"));
  const bool is_read = reader->ReadBody(
      most_bytes, [&](std::string_view bytes) { return decoder->Add(bytes, take); }, response);
  const bool is_whole = decoder->is_whole();
  decoder.reset();  // its window may have 16 MB, and the commands may wait
  if (is_too_large) return AnswerError(413, kTooLarge, response);
  if (!has_room) {
    return AnswerError(503, "ERR too many large requests are under way: send it again later",
                       response);
  }
  if (!is_read) return;
  if (!is_whole) return AnswerError(400, "ERR the compressed body is cut off", response);
  if (request.target.starts_with(KeyRequest::kPath))
    return rest_->AnswerKey(request, body, stream, response);
  rest_->Answer(request, body, stream, response);
}

}  // namespace holdfast::http
