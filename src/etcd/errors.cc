#include "etcd/errors.h"

#include <charconv>

#include "request/errors.h"
#include "request/history_request.h"

namespace holdfast::etcd {

std::string ReplyOf(const Error& error) {
  return "ETCD " + std::to_string(static_cast<int>(error.code)) + " " + std::string(error.text);
}

Error ErrorOf(std::string_view reply) {
  const std::string_view kind = reply.substr(0, reply.find(' '));
  if (kind == "ETCD") {
    uint8_t code = 0;
    const char* const end = reply.data() + reply.size();
    const char* const blank = std::from_chars(kind.data() + kind.size() + 1, end, code).ptr;
    return {static_cast<Code>(code), {blank + 1, end}};
  }
  if (kind == "GONE") return kCompacted;
  if (kind == "INDOUBT") return kInDoubt;
  if (kind == "CLUSTERDOWN") return kNoLeader;
  if (kind == "TRYAGAIN") return kLeaderChanged;
  if (kind == "OOM" || kind == "MISCONF") return kNoSpace;
  if (kind == "BUSY" || kind == "LOADING") return {Code::kUnavailable, reply};
  if (reply == engine::kFutureRevision) return kFuture;
  if (reply == engine::kReplyTooLong || reply == engine::kTooManyChanges) {
    return {Code::kResourceExhausted, reply};
  }
  return {Code::kFailedPrecondition, reply};
}

int HttpStatusOf(Code code) {
  switch (code) {
    case Code::kOk:
      return 200;
    case Code::kInvalidArgument:
    case Code::kFailedPrecondition:
    case Code::kOutOfRange:
      return 400;
    case Code::kUnauthenticated:
      return 401;
    case Code::kPermissionDenied:
      return 403;
    case Code::kNotFound:
      return 404;
    case Code::kResourceExhausted:
      return 429;
    case Code::kUnimplemented:
      return 501;
    case Code::kUnavailable:
      return 503;
    case Code::kUnknown:
      break;
  }
  return 500;
}

}  // namespace holdfast::etcd
