#include "etcd/framing.h"

#include <fmt/format.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/type_resolver.h>
#include <google/protobuf/util/type_resolver_util.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "etcd/json_values.h"
#include "net/http_reader.h"

namespace holdfast::etcd {
namespace {

namespace json = google::protobuf::util;

constexpr size_t kFrameBytes = 5;  // compressed(1) length(u32 BE)
// Base64 makes four bytes of three.
constexpr size_t kMostJsonBytes = kMostRequestBytes / 3 * 4;
constexpr size_t kLongestComplaint = 200;

json::TypeResolver* Types() {
  static const std::unique_ptr<json::TypeResolver> types(json::NewTypeResolverForDescriptorPool(
      "", google::protobuf::DescriptorPool::generated_pool()));
  return types.get();
}

// Whatever isn't printable ASCII becomes a question mark.
std::string JsonStringOf(std::string_view text) {
  std::string quoted = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') quoted += '\\';
    quoted += c < ' ' || c > '~' ? '?' : c;
  }
  return quoted + '"';
}

}  // namespace

Error Unframer::Take(std::string_view bytes, absl::FunctionRef<void(std::string)> take) {
  while (!bytes.empty()) {
    bool is_whole = false;
    const Error error = is_grpc_ ? TakeFrame(&bytes, &is_whole) : TakeObject(&bytes, &is_whole);
    if (error) return error;
    if (is_whole) take(std::exchange(part_, {}).erase(0, is_grpc_ ? kFrameBytes : 0));
  }
  return {};
}

Error Unframer::TakeFrame(std::string_view* bytes, bool* is_whole) {
  const auto fill_to = [this, bytes](size_t size) {
    const size_t more = std::min(size - std::min(size, part_.size()), bytes->size());
    part_.append(bytes->substr(0, more));
    bytes->remove_prefix(more);
    return part_.size() >= size;
  };
  if (!fill_to(kFrameBytes)) return {};
  if (part_[0] != 0) return {Code::kUnimplemented, "messages can't be compressed"};
  size_t size = 0;
  for (size_t i = 1; i < kFrameBytes; ++i) size = size << 8 | static_cast<uint8_t>(part_[i]);
  if (size > kMostRequestBytes) return kTooLarge;
  *is_whole = fill_to(kFrameBytes + size);
  return {};
}

Error Unframer::TakeObject(std::string_view* bytes, bool* is_whole) {
  if (depth_ == 0) {
    bytes->remove_prefix(std::min(bytes->find_first_not_of(" \t\r\n"), bytes->size()));
    if (bytes->empty()) return {};
    if (bytes->front() != '{') return {Code::kInvalidArgument, "a request is an object of JSON"};
  }
  size_t taken = 0;
  while (taken < bytes->size() && !*is_whole) {
    const char c = (*bytes)[taken++];
    if (in_string_) {
      in_string_ = is_escaped_ || c != '"';
      is_escaped_ = !is_escaped_ && c == '\\';
    } else if (c == '"') {
      in_string_ = true;
    } else if (c == '{') {
      ++depth_;
    } else if (c == '}') {
      *is_whole = --depth_ == 0;
    }
  }
  if (part_.size() + taken > kMostJsonBytes) return kTooLarge;
  part_.append(bytes->substr(0, taken));
  bytes->remove_prefix(taken);
  return {};
}

std::string GrpcFrameOf(size_t bytes) {
  std::string frame(kFrameBytes, '\0');
  for (size_t i = kFrameBytes - 1; i > 0; --i, bytes >>= 8) frame[i] = static_cast<char>(bytes);
  return frame;
}

std::string PercentEncoded(std::string_view text) {
  std::string encoded;
  for (const char c : text) {
    const bool is_plain = c >= ' ' && c <= '~' && c != '%';
    encoded += is_plain ? std::string(1, c) : fmt::format("%{:02X}", static_cast<uint8_t>(c));
  }
  return encoded;
}

bool FromJson(const google::protobuf::Descriptor* type, std::string text, std::string* message,
              std::string* why) {
  if (!PrepareJson(type, &text, why)) return false;
  json::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  const json::Status status =
      json::JsonToBinaryString(Types(), "/" + type->full_name(), text, message, options);
  if (!status.ok()) *why = status.message().as_string().substr(0, kLongestComplaint);
  return status.ok();
}

std::string ToJson(const google::protobuf::Descriptor* type, std::string_view message) {
  json::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string text;
  const json::Status status = json::BinaryToJsonString(Types(), "/" + type->full_name(),
                                                       std::string(message), &text, options);
  return status.ok() ? text : std::string();
}

std::string ErrorAsJson(const Error& error, bool in_stream) {
  const std::string text = JsonStringOf(error.text);
  const auto code = static_cast<int>(error.code);
  if (!in_stream) return fmt::format(R"({{"error":{0},"message":{0},"code":{1}}})", text, code);
  const int status = HttpStatusOf(error.code);
  return fmt::format(
      R"({{"error":{{"grpc_code":{},"http_code":{},"message":{},"http_status":"{}"}}}})"
      "\n",
      code, status, text, net::HttpStatusText(status));
}

}  // namespace holdfast::etcd
