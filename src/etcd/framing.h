// Messages on the wire: in gRPC's frames, or as JSON in the form of etcd's gateway. Any thread.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <string>
#include <string_view>

#include "etcd/errors.h"

namespace google::protobuf {
class Descriptor;
}

namespace holdfast::etcd {

// A transaction may have some of the largest values.
inline constexpr size_t kMostRequestBytes = size_t{10} << 20;

// Divides a body into messages: gRPC's frames, or objects of JSON one after the other.
class Unframer {
 public:
  explicit Unframer(bool is_grpc = false) : is_grpc_(is_grpc) {}

  // Hands over each message that the bytes complete. REQUIRES: there was no error before.
  Error Take(std::string_view bytes, absl::FunctionRef<void(std::string)> take);
  // Of the one that isn't complete.
  size_t bytes() const { return part_.size(); }

 private:
  // These take from the front of `bytes`, up to the end of a message at most.
  Error TakeFrame(std::string_view* bytes, bool* is_whole);
  Error TakeObject(std::string_view* bytes, bool* is_whole);

  bool is_grpc_;
  std::string part_;
  size_t depth_ = 0;  // of braces
  bool in_string_ = false;
  bool is_escaped_ = false;
};

// What stands before a message of this size.
std::string GrpcFrameOf(size_t bytes);
// As the value of grpc-message.
std::string PercentEncoded(std::string_view text);

// Ignores unknown fields. False, with `why`: it is no message of this type.
[[nodiscard]] bool FromJson(const google::protobuf::Descriptor* type, std::string json,
                            std::string* message, std::string* why);
// Empty when that fails.
std::string ToJson(const google::protobuf::Descriptor* type, std::string_view message);
// `in_stream`: behind responses, when the status of HTTP has left.
std::string ErrorAsJson(const Error& error, bool in_stream);

}  // namespace holdfast::etcd
