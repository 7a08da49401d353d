// Undoes the Content-Encoding of a request's body.
#pragma once

#include <absl/functional/function_ref.h>

#include <memory>
#include <string_view>

namespace holdfast::http {

// One thread.
class BodyDecoder {
 public:
  // Gets what is decoded, piece by piece. False: it takes no more.
  using Take = absl::FunctionRef<bool(std::string_view)>;

  // With an unknown encoding the body stays as it is: some programs name a character set there.
  static std::unique_ptr<BodyDecoder> For(std::string_view encoding);
  BodyDecoder() = default;
  virtual ~BodyDecoder() = default;
  BodyDecoder(const BodyDecoder&) = delete;
  BodyDecoder& operator=(const BodyDecoder&) = delete;

  // The next bytes, less than 4 GB. False: they are damaged or behind the end, or `take` had
  // enough.
  [[nodiscard]] virtual bool Add(std::string_view bytes, Take take) = 0;
  // Whether the body may end here. An empty one may, in any encoding.
  bool is_whole() const { return is_whole_; }

 protected:
  bool is_whole_ = true;
};

}  // namespace holdfast::http
