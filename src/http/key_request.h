// A request to /kv/{key}, as commands of its user (docs/http.md#keys-as-resources).
//
//   GET, HEAD   GETREV, PTTL
//   PUT         SET, GETREV       with a precondition: CASREV
//   DELETE      DEL               with a precondition: DELEX IFREV
//
// A precondition is evaluated here, for one revision, and the command writes only if the key still
// has that. The thread of the connection only.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "http/budget.h"
#include "http/link.h"
#include "http/preconditions.h"
#include "http/request.h"
#include "http/response.h"

namespace holdfast::http {

class KeyRequest {
 public:
  static constexpr std::string_view kPath = "/kv/";

  KeyRequest(const Request& request, Link* link, Link::Limits limits, Budget* budget,
             Stream* stream, Response* response);

  // Fills the response. False: the link can't serve another request.
  [[nodiscard]] bool Answer(std::string_view body);

 private:
  using Words = std::vector<std::string>;

  Status Parse();
  void Get();
  void Put(std::string_view body);
  void Delete();
  void WriteConditionally(std::string_view body);
  // Nullopt: the response is filled.
  std::optional<int64_t> AskForRevision();
  // Sets replies_. False: the first command has failed, and the response says why. The second one
  // is optional. `writes`: the first one does.
  bool Run(Words first, Words second, bool writes);
  Words WithExpiry(Words command, std::string_view value) const;
  void SetRevision(int64_t revision);

  const Request& request_;
  Link* const link_;
  const Link::Limits limits_;
  Claim claim_;
  Stream* const stream_;
  Response* const response_;
  const std::string key_;
  Preconditions conditions_;
  std::optional<std::string> database_;
  Words expiry_;
  std::vector<resp::Reply> replies_;
  bool is_link_broken_ = false;
};

}  // namespace holdfast::http
