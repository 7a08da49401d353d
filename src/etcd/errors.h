// How a call ends. Clients of etcd know errors by their texts, and repeat calls by their codes. Any
// thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast::etcd {

// gRPC's.
enum class Code : uint8_t {
  kOk = 0,
  kUnknown = 2,
  kInvalidArgument = 3,
  kNotFound = 5,
  kPermissionDenied = 7,
  kResourceExhausted = 8,
  kFailedPrecondition = 9,
  kOutOfRange = 11,
  kUnimplemented = 12,
  kUnavailable = 14,  // a write may have been done
  kUnauthenticated = 16,
};

struct Error {
  Code code = Code::kOk;
  std::string_view text = {};

  explicit operator bool() const { return code != Code::kOk; }
  bool operator==(const Error&) const = default;
};

// clang-format off
inline constexpr Error kNoKey{Code::kInvalidArgument, "etcdserver: key is not provided"};
inline constexpr Error kKeyNotFound{Code::kInvalidArgument, "etcdserver: key not found"};
inline constexpr Error kValueGiven{Code::kInvalidArgument, "etcdserver: value is provided"};
inline constexpr Error kLeaseGiven{Code::kInvalidArgument, "etcdserver: lease is provided"};
inline constexpr Error kBadSort{Code::kInvalidArgument, "etcdserver: invalid sort option"};
inline constexpr Error kTooManyOps{Code::kInvalidArgument, "etcdserver: too many operations in txn request"};
inline constexpr Error kKeyTwice{Code::kInvalidArgument, "etcdserver: duplicate key given in txn request"};
inline constexpr Error kTooLarge{Code::kInvalidArgument, "etcdserver: request is too large"};
inline constexpr Error kUnreadable{Code::kInvalidArgument, "the request isn't a message of the kind that this call takes"};
inline constexpr Error kCompacted{Code::kOutOfRange, "etcdserver: mvcc: required revision has been compacted"};
inline constexpr Error kFuture{Code::kOutOfRange, "etcdserver: mvcc: required revision is a future revision"};
inline constexpr Error kNoSpace{Code::kResourceExhausted, "etcdserver: mvcc: database space exceeded"};
inline constexpr Error kTooManyRequests{Code::kResourceExhausted, "etcdserver: too many requests"};
inline constexpr Error kNoLease{Code::kNotFound, "etcdserver: requested lease not found"};
inline constexpr Error kLeaseExists{Code::kFailedPrecondition, "etcdserver: lease already exists"};
inline constexpr Error kLeaseTooLong{Code::kOutOfRange, "etcdserver: too large lease TTL"};
inline constexpr Error kNoUserName{Code::kInvalidArgument, "etcdserver: user name is empty"};
inline constexpr Error kBadToken{Code::kUnauthenticated, "etcdserver: invalid auth token"};
inline constexpr Error kDenied{Code::kPermissionDenied, "etcdserver: permission denied"};
inline constexpr Error kNoLeader{Code::kUnavailable, "etcdserver: no leader"};
inline constexpr Error kLeaderChanged{Code::kUnavailable, "etcdserver: leader changed"};
inline constexpr Error kInDoubt{Code::kUnavailable, "etcdserver: request timed out, possibly due to previous leader failure"};
inline constexpr Error kStopped{Code::kUnavailable, "etcdserver: server stopped"};
inline constexpr Error kRemoved{Code::kUnavailable, "etcdserver: the member has been permanently removed from the cluster"};
// clang-format on

// "ETCD 3 etcdserver: key not found": as the reply of a command.
std::string ReplyOf(const Error& error);
// What an error of any command means to a client of etcd. The text may point into `reply`.
Error ErrorOf(std::string_view reply);
// As etcd's gateway for JSON answers it.
int HttpStatusOf(Code code);

}  // namespace holdfast::etcd
