#include "http/response.h"

#include <absl/strings/str_cat.h>
#include <zlib.h>

#include <utility>

#include "base/check.h"
#include "http/request.h"

namespace holdfast::http {
namespace {

// Smaller bodies fit into a packet as they are. zlib counts with 32 bits.
constexpr size_t kLeastZipBytes = 1024;
constexpr size_t kMostZipBytes = size_t{1} << 30;

bool IsZipped(const Request& request, const Response& response) {
  return response.body.size() >= kLeastZipBytes && response.body.size() <= kMostZipBytes &&
         request.method == "GET" && response.type != "application/octet-stream" &&
         request.Header("Accept-Encoding").find("gzip") != std::string_view::npos;
}

std::string Zipped(std::string text) {
  constexpr int kGzip = 16;
  constexpr int kMemoryLevel = 8;
  z_stream stream{};
  CHECK(deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, MAX_WBITS + kGzip, kMemoryLevel,
                     Z_DEFAULT_STRATEGY) == Z_OK);
  std::string zipped(deflateBound(&stream, text.size()), '\0');
  stream.next_in = reinterpret_cast<Bytef*>(text.data());
  stream.avail_in = static_cast<uInt>(text.size());
  stream.next_out = reinterpret_cast<Bytef*>(zipped.data());
  stream.avail_out = static_cast<uInt>(zipped.size());
  CHECK(deflate(&stream, Z_FINISH) == Z_STREAM_END);
  zipped.resize(stream.total_out);
  zipped.shrink_to_fit();  // a slow reader holds it for long
  deflateEnd(&stream);
  return zipped;
}

}  // namespace

void Events::Write(std::string_view text) {
  CHECK(!text.empty());  // it would be the last chunk
  if (in_chunks_) stream_->Write(absl::StrCat(absl::Hex(text.size()), "\r\n"));
  stream_->Write(text);
  if (in_chunks_) stream_->Write("\r\n");
}

void Response::AddHeader(std::string_view name, std::string_view value) {
  headers.append(name).append(": ").append(value).append("\r\n");
}

void Response::SetBody(std::string text, std::string_view content_type) {
  body = std::move(text);
  type = content_type;
}

bool Send(const Request& request, Response response, bool keeps, Stream* stream) {
  const bool has_events = response.events != nullptr;
  // HTTP/1.0 has no chunks: only the connection's end shows that of the events.
  const bool in_chunks = has_events && !request.is_old;
  keeps &= in_chunks || !has_events;
  if (IsZipped(request, response)) {
    response.body = Zipped(std::move(response.body));
    response.AddHeader("Content-Encoding", "gzip");
  }
  stream->Write(absl::StrCat(
      "HTTP/1.1 ", response.status, " ", std::string(net::HttpStatusText(response.status)),
      "\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n", response.headers));
  if (has_events) {
    stream->Write("Content-Type: text/event-stream\r\nX-Accel-Buffering: no\r\n");  // else nginx
                                                                                    // collects them
  } else if (response.status != 204 && response.status != 304) {
    if (!response.type.empty())
      stream->Write(absl::StrCat("Content-Type: ", std::string(response.type), "\r\n"));
    stream->Write(absl::StrCat("Content-Length: ", response.body.size(), "\r\n"));
  }
  if (in_chunks) stream->Write("Transfer-Encoding: chunked\r\n");
  if (!keeps) stream->Write("Connection: close\r\n");
  if (keeps && request.is_old) stream->Write("Connection: keep-alive\r\n");
  stream->Write("\r\n");
  if (has_events) {
    Events events(stream, in_chunks);
    response.events(&events);
    if (in_chunks) stream->Write("0\r\n\r\n");
  } else if (request.method != "HEAD") {
    stream->Write(response.body);
  }
  stream->Flush();
  return keeps && stream->fault() == Stream::Fault::kNone;
}

}  // namespace holdfast::http
