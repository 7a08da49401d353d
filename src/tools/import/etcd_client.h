// A client of etcd's API for tools, by JSON. It blocks. One thread.
#pragma once

#include <absl/functional/function_ref.h>
#include <etcd/etcd.pb.h>

#include <chrono>
#include <string>

#include "base/status.h"
#include "tools/import/http_client.h"

namespace holdfast::server {

struct EtcdLogin {
  std::string url;  // "10.0.0.1:2379", perhaps behind http:// or https://
  std::string user;
  std::string password;
  // Files; empty: none.
  std::string ca;
  std::string certificate;
  std::string key;
};

class EtcdClient {
 public:
  using Message = google::protobuf::Message;

  explicit EtcdClient(EtcdLogin login);

  // `path`: behind /v3/. What fails for the moment is repeated for a while, so it has to bear that.
  Status Call(const std::string& path, const Message& request, Message* response);
  // Hands over responses until `take` says false, nothing comes for so long, or it fails.
  void Watch(const etcd::pb::WatchRequest& request, std::chrono::milliseconds quiet,
             absl::FunctionRef<bool(etcd::pb::WatchResponse&)> take);

  // Before asking again.
  static void Pause(std::chrono::milliseconds time);

  const std::string& url() const { return login_.url; }

 private:
  // `status`: of HTTP; 0 without an answer.
  Status Post(const std::string& path, const Message& request, std::chrono::milliseconds patience,
              int* status, net::HttpReader::Take take);
  Status CallOnce(const std::string& path, const Message& request, Message* response, int* status);
  Status LogIn();

  const EtcdLogin login_;
  HttpClient http_;
  std::string token_;
  bool has_answered_ = false;
};

}  // namespace holdfast::server
