// The table of what can be called at the etcd port. Any thread.
#pragma once

#include <cstdint>
#include <string_view>

namespace google::protobuf {
class Descriptor;
}

namespace holdfast::etcd {

class Call;

struct Method {
  std::string_view grpc = {};  // its path there; empty: a page
  std::string_view http = {};  // its path behind /v3, or that of a page
  // Null for a page.
  const google::protobuf::Descriptor* (*request)() = nullptr;
  const google::protobuf::Descriptor* (*response)() = nullptr;
  void (*take)(Call& call, std::string_view request) = nullptr;

  bool is_open = false;  // to who hasn't logged in
  bool lasts = false;    // for as long as its client likes
  bool has_responses = false;
  bool may_read_own_copy = false;  // then it needs no leader
  // Not 0: it has a stream of requests, and takes so many before Call::RequestDone.
  uint32_t at_once = 0;

  bool is_page() const { return grpc.empty(); }
  bool has_requests() const { return at_once != 0; }
};

// Null: there is none.
const Method* FindGrpcMethod(std::string_view path);
const Method* FindHttpMethod(std::string_view path);

}  // namespace holdfast::etcd
