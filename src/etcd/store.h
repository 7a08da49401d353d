// A keyspace as a handler of ETCD sees it. Loop thread of the partition's core.
#pragma once

#include <cstdint>
#include <string_view>

#include "etcd/keys.h"
#include "partition/partition.h"
#include "types/key/histories.h"
#include "types/limits.h"

namespace holdfast::etcd {

inline constexpr int64_t kLongestLeaseS = commands::kLongestLeaseMs / 1000;

class Store {
 public:
  explicit Store(engine::ExecContext& the_ctx) : ctx(the_ctx), prefix(the_ctx.args[2]) {}

  engine::ExecContext& ctx;
  const std::string_view prefix;

  // Finds the history and reads the message. False: an error is replied.
  [[nodiscard]] bool Open(google::protobuf::MessageLite* request, int64_t least_revision = 1);
  void Fail(const Error& error) { ctx.Error(ReplyOf(error)); }
  void Reply(const google::protobuf::MessageLite& response, bool lacks_past = false);

  engine::Partition& partition() const { return *parts_[0].partition; }
  const data::Database& database() const { return *parts_[0].database; }
  const data::NameIndex& index() const { return *parts_[0].index; }
  // With what the request has changed so far.
  int64_t revision() const { return static_cast<int64_t>(commands::NewestOf(parts_)); }
  // The first one that the history has. A watch from a revision needs the one before it.
  int64_t begin() const;
  // That of the first change since the history was made, flushed or restored. The port makes that
  // change itself, so that clients can watch from each revision that they are told.
  int64_t first_revision() const { return static_cast<int64_t>(index().history.begin) + 1; }
  // Of the last Compact; 0 without one. The history may have the one before, which isn't to be
  // read.
  int64_t FindCompacted();
  void Compact(int64_t revision);
  // Writes a string beside the keyspace (NameBeside), which is never evicted.
  void PutBeside(std::string_view name, std::string_view value);

  // Keys that a Redis client gave a time end before the request, by a revision of their own.
  // Those that it names do, or without a request all.
  template <typename Request>
  void DeleteExpired(const Request& request) {
    if (index().expiring.empty()) return;
    DeleteExpiredOf(request);
    partition().histories().EndTransaction();
  }
  void DeleteExpired();
  // Empty unless there is such a lease. Valid until the next call.
  engine::Key FindLease(int64_t id);
  // False: another key has its name, or another session its number. REQUIRES: id > 0.
  [[nodiscard]] bool PutLease(int64_t id, int64_t seconds, bool may_exist);
  // For a key of the lease, or of none (0). REQUIRES: the request has found or put that lease.
  engine::Expiry EndWith(int64_t lease) const;

 private:
  template <typename Request>
  void DeleteExpiredOf(const Request& request) {
    commands::DeleteExpiredIn(ctx, parts_, NamesOf(prefix, request));
  }
  void DeleteExpiredOf(const pb::PutRequest& put);
  void DeleteExpiredOf(const pb::TxnRequest& txn);

  commands::HistoryParts parts_;
  std::string lease_name_;
};

}  // namespace holdfast::etcd
