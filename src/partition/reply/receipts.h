// Requests that may come again (ONCE): each runs at most once, and its reply is kept as long as its
// client asks for, in a receipt.
//
//     request ──▶ receipt? ──yes──▶ the same reply, nothing runs
//                    └─no─▶ runs ──▶ reply and effects in one entry ──▶ committed
//
// A receipt is a key of a database of its own (data::kReceiptsDatabase), so log, store, snapshots
// and failover treat it as any other. Its value: format(1) digest(u64 LE), then the replies as
// resp/kept_reply.h has them, one for each command. It ends by a time that doesn't jump
// (data/receipt_clock.h).
//
// Whatever a command has answered is kept, also that it did nothing: a first attempt may still be
// on its way when the second one is answered, and would do then what the client was told didn't
// happen. Not kept, unless something was written, are errors that say "not now" (kNotNow), and
// those of a command that has looked at no key: they depend on nothing but the request.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "partition/exec_result.h"
#include "partition/outcome.h"
#include "request/caller.h"
#include "request/command.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

// REQUIRES, wherever there is a caller: caller.once is set.
class Receipts {
 public:
  Receipts(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // See Partition::Execute.
  ExecResult ExecuteOnce(const Request& request, const Caller& caller, const ReplyAddress& address,
                         std::string* out);
  // Whether the request is over without running: its replies are known, or it is refused.
  // `replies`: empty ones, one for each command.
  bool AnswerOnce(std::span<const Request> requests, const Caller& caller,
                  std::span<std::string> replies, ExecResult* result);
  // The request is over: keeps its replies in the open batch, and gives them the form that the
  // client reads.
  void KeepReplies(const Caller& caller, std::span<std::string> replies, Outcome* outcome);
  // A guard has stopped the transaction. LOCKLOST isn't kept: a lost lock never comes back.
  void KeepGuardError(const Caller& caller, std::string_view error,
                      std::span<const Request> requests, Outcome* outcome);
  // For a distributed transaction: the value of the receipt with this name, or empty. A request
  // that waits here under the name ends. False: that is another request, which goes on waiting.
  [[nodiscard]] bool CopyReceipt(std::string_view name, uint64_t digest, std::string* value);
  // Keeps a receipt in the open batch.
  void Put(std::string_view name, int64_t keep_ms, std::string_view value,
           const data::Author& author);
  // Deletes at most `budget` receipts whose time has come; how many.
  size_t ExpireReceipts(size_t budget);

 private:
  // Null: there is none, or its time is over.
  const data::Object* Find(std::string_view name) const;

  Partition* const partition_;
  PartitionHost* const host_;
};

}  // namespace holdfast::engine
