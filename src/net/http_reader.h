// The reader of HTTP/1, for the HTTP port, the etcd port and tools. A library finds out where a
// message ends; only http_reader.cc knows which. What that library passes over, and a proxy may
// understand in another way, is refused.
#pragma once

#include <absl/container/inlined_vector.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace holdfast::net {

// Of the first line together with the headers.
inline constexpr size_t kMostHttpHeadBytes = 64 * 1024;
inline constexpr std::string_view kNoHttp = "the request is no HTTP that this port understands";

// "Not Found" for 404.
std::string_view HttpStatusText(int status);

// What stands before the body. Its views are valid for as long as its reader lives.
struct HttpHead {
  std::string_view method;   // of a request
  std::string_view target;   // of a request, as it came: "/get/a%20b?x"
  int status = 0;            // of a response
  bool is_old = false;       // HTTP/1.0
  bool keeps_alive = false;  // another message may follow
  uint64_t body_bytes = 0;   // as Content-Length says; 0 without that
  absl::InlinedVector<std::pair<std::string_view, std::string_view>, 16> headers;

  // The first value of this name that isn't empty, or nothing.
  std::string_view Header(std::string_view name) const;
};

// Reads one message from bytes that come in any pieces. It does no I/O. One thread.
class HttpReader {
 public:
  enum class Kind : uint8_t { kRequest, kResponse };
  // Gets the next piece of the body; false has the message refused.
  using Take = absl::FunctionRef<bool(std::string_view)>;
  // Why a message is refused, in words for the sender of a request.
  struct Refusal {
    int status = 0;
    std::string text;
  };

  explicit HttpReader(Kind kind = Kind::kRequest);
  ~HttpReader();
  HttpReader(const HttpReader&) = delete;
  HttpReader& operator=(const HttpReader&) = delete;

  // Both return how many of the bytes they have taken: all of them, unless the head or the body
  // ends before, or the message is refused. REQUIRES: has_head() for ReadBody.
  size_t ReadHead(std::string_view bytes);
  size_t ReadBody(std::string_view bytes, Take take);
  // The peer sends no more, which completes a response that doesn't say how long it is.
  void EndInput();

  bool has_begun() const { return !text_.empty(); }
  bool has_head() const { return has_head_; }
  // Incomplete until has_head().
  const HttpHead& head() const { return head_; }
  bool is_complete() const { return has_ended_ && !is_refused(); }
  bool is_refused() const { return refusal_.status != 0; }
  const Refusal& refusal() const { return refusal_; }

 private:
  struct Parser;  // the library's state

  // Returns how many of the bytes the library has taken.
  size_t Parse(std::string_view bytes);
  // Makes head_ of text_. Both return the error, or nothing.
  std::string_view SplitHead();
  std::string_view AddHeader(std::string_view line);
  void EndHead();
  void RefuseAsBroken();

  const std::unique_ptr<Parser> parser_;
  std::string text_;       // of the head
  size_t head_bytes_ = 0;  // with the empty lines before it
  HttpHead head_;
  Refusal refusal_;
  std::string frame_;  // what has stood around chunks since the last pause; the library bounds it
  const Take* take_ = nullptr;  // during ReadBody
  size_t taken_bytes_ = 0;      // by take_, in this call of Parse
  bool has_headers_ = false;    // the library has seen their end
  bool has_head_ = false;       // and they have passed the checks
  bool has_length_ = false;     // a header says how long the body is
  bool has_size_ = false;       // the library has paused after the size of a chunk
  bool in_chunk_ = false;       // after some of its data
  bool has_ended_ = false;
};

}  // namespace holdfast::net
