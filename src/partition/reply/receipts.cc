#include "partition/reply/receipts.h"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/check.h"
#include "data/receipt_blocks.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"
#include "request/once.h"
#include "request/retry_state.h"
#include "request/room_claim.h"
#include "resp/kept_reply.h"

namespace holdfast::engine {
namespace {

constexpr char kReceiptFormat = 1;
// Longer replies aren't kept, so that once-max-memory is exceeded by little.
constexpr size_t kMostKept = size_t{512} << 10;
constexpr std::string_view kNotKept =
    "-ONCEDONE this request was done before, and its reply was too long (512 KB) to be kept\r\n";

// The client libraries send the request again without ONCE when they see this beginning, so no
// command that a script may call answers it.
constexpr std::string_view kOnceInMemory =
    "ERR this database is in memory only, and has no log for ONCE: send the request without it, "
    "SELECT another database, or send FLUSHDB DISK";

// Codes of errors after which the same request may well succeed.
constexpr std::array<std::string_view, 8> kNotNow = {"-OOM ",       "-MISCONF ",    "-TRYAGAIN ",
                                                     "-BUSY ",      "-NOSCRIPT ",   "-NOPERM ",
                                                     "-UNBLOCKED ", "-CLUSTERDOWN "};

bool SaysNotNow(std::string_view reply) {
  if (!reply.starts_with('-')) return false;
  const std::string_view error = reply.substr(1);
  return error.starts_with(kTooManyChanges) || error.starts_with(kInternalError) ||
         std::any_of(kNotNow.begin(), kNotNow.end(),
                     [reply](std::string_view code) { return reply.starts_with(code); });
}

// Such a guard may hold at a later time, and a late copy of the request must not run then.
bool IsKeptGuardError(std::string_view error) {
  return error.starts_with("CHANGED ") || error.starts_with("FOUND ");
}

// False when the receipt is that of another request. Those of release 0.2.0 don't count the user.
bool ReadReceipt(std::string_view value, uint64_t digest, std::span<const Request> requests,
                 std::string_view* kept) {
  ByteReader in(value);
  uint8_t format;
  uint64_t stored;
  CHECK_MSG(in.ReadByte(&format) && format == kReceiptFormat && in.ReadFixed64(&stored),
            "a damaged receipt");
  *kept = in.rest();
  return stored == digest || stored == DigestOf(requests);
}

data::Effect EffectOnReceipt(data::EffectKind kind, const data::HashedKey& name) {
  data::Effect effect;
  effect.kind = kind;
  effect.slot = name.slot;
  effect.database = data::kReceiptsDatabase;
  effect.key = name.key;
  effect.hash = name.hash;
  return effect;
}

}  // namespace

ExecResult Receipts::ExecuteOnce(const Request& request, const Caller& caller,
                                 const ReplyAddress& address, std::string* out) {
  std::string reply;
  ExecResult result;
  if (!AnswerOnce({&request, 1}, caller, {&reply, 1}, &result)) {
    result = partition_->ExecuteNow(request, caller, address, &reply, /*may_leave_value=*/false);
  } else if (!result.refusal.empty()) {
    resp::Writer(&reply, caller.protocol).Error(result.refusal);
    host_->CommandRejected(*request.command, result.refusal);
    result = {};
  }
  out->append(reply);
  return result;
}

bool Receipts::AnswerOnce(std::span<const Request> requests, const Caller& caller,
                          std::span<std::string> replies, ExecResult* result) {
  const Once& once = *caller.once;
  // Refused as any other request.
  if (!partition_->WhyRefused(requests[0].command->flags & kAllowBusy).empty()) return false;
  const auto refuse = [result](std::string_view why) {
    result->executed = false;
    result->refusal = why;
    return true;
  };
  if (const data::Object* const receipt = Find(once.Name())) {
    std::string_view kept;
    if (!ReadReceipt(receipt->value(), once.digest, requests, &kept)) return refuse(kOnceMismatch);
    for (size_t i = 0; i < requests.size(); ++i) {
      std::string* const reply = &replies[i];
      CHECK_MSG(resp::TakeKeptReply(&kept, caller.protocol, reply), "a damaged receipt");
      partition_->Account(requests[i], caller, 0, *reply);
      if (requests[i].command->has(kGuard) && reply->starts_with('-') &&
          IsKeptGuardError(reply->substr(1))) {
        result->executed = false;
        result->guard_error = reply->substr(1, reply->size() - 3);
      }
    }
    // If the receipt is lost with its entry, so is the outcome of this request. It needs no read
    // round: what is committed stays true.
    const bool stored = receipt->revision() <= partition_->values().stored_revision();
    result->gate.index = stored || partition_->memory_end() <= partition_->commit_index()
                             ? 0
                             : partition_->memory_end();
    if (partition_->former_term().is_possible() && caller.client != 0) {
      partition_->MarkPoint(caller.client, &result->gate);
    }
    result->partition = partition_;
    result->is_write = true;
    return true;
  }
  // A request that has waited for keys here found no receipt when it began to.
  if (once.provable_until_ms != 0 && !caller.retry) {
    const std::string_view why = WhyNotWithoutReceipt(once, host_->clock().MonotonicMs());
    if (!why.empty()) return refuse(why);
  }
  const auto is_in_memory = [this](const Request& request) {
    return request.command->may_write() && partition_->keyspace().map().IsInMemory(request.db);
  };
  if (std::ranges::any_of(requests, is_in_memory)) return refuse(kOnceInMemory);
  // A request for several partitions comes by here when it is tried again, and finds itself.
  if (const BlockedRequest* waiting =
          caller.retry ? nullptr : partition_->waits().blocked().FindOnce(once)) {
    // It may have begun to wait before the members counted the user.
    const uint64_t digest = waiting->once->digest;
    if (digest != once.digest && digest != DigestOf(requests)) return refuse(kOnceMismatch);
    // Its client is most likely gone. Both would take something from the key.
    partition_->waits().Supersede(waiting->address);
  }
  const uint64_t limit_bytes = host_->config().once_max_memory_bytes;
  if (host_->ReceiptBytes() < limit_bytes || caller.waits_already()) return false;
  const RoomClaim claim = ClaimOf(requests);
  if (claim == RoomClaim::kUsual) return refuse(kOnceFull);
  // Even a renewal leaves a receipt. Those have room of their own, which results can't use up.
  const uint64_t spare_bytes = WithSpareRoom(limit_bytes);
  const uint64_t most_bytes = claim == RoomClaim::kNone ? WithSpareRoom(spare_bytes) : spare_bytes;
  if (host_->ReceiptBytes() >= most_bytes) return refuse(kOnceFull);
  return false;
}

void Receipts::KeepReplies(const Caller& caller, std::span<std::string> replies, Outcome* outcome) {
  if (replies.empty()) return;  // a condition has stopped it as it began anew
  const auto is_error = [](const std::string& reply) { return reply.starts_with('-'); };
  const bool is_malformed = !outcome->saw_keys && std::ranges::any_of(replies, is_error);
  const bool publishes = !outcome->committed.empty();
  const bool ran = !is_malformed && !outcome->cut_short &&
                   std::none_of(replies.begin(), replies.end(), SaysNotNow);
  if (outcome->wrote || publishes || ran) {
    size_t bytes = 0;
    for (const std::string& reply : replies) bytes += reply.size();
    std::string value(1, kReceiptFormat);
    AppendFixed64(&value, caller.once->digest);
    for (const std::string& reply : replies) value.append(bytes <= kMostKept ? reply : kNotKept);
    if (outcome->local_txn != nullptr) {
      outcome->local_txn->Use(partition_);
      outcome->local_txn->Change();
    }
    Put(caller.once->Name(), caller.once->keep_ms, value, caller.author);
    outcome->wrote = true;
    outcome->index = partition_->open_index_;
  }
  for (std::string& reply : replies) {
    if (resp::IsSameInBoth(reply)) continue;
    const std::string kept = std::exchange(reply, {});
    std::string_view rest = kept;
    CHECK(resp::TakeKeptReply(&rest, caller.protocol, &reply) && rest.empty());
  }
}

// It is the reply of the first guard. The others get one, since each release expects that.
void Receipts::KeepGuardError(const Caller& caller, std::string_view error,
                              std::span<const Request> requests, Outcome* outcome) {
  if (!IsKeptGuardError(error)) return;
  std::vector<std::string> replies(requests.size(), "_\r\n");
  size_t guard = 0;
  while (!requests[guard].command->has(kGuard)) ++guard;
  replies[guard] = "-" + std::string(error) + "\r\n";
  // ONCEDONE would say that it was done.
  if (3 * replies.size() + error.size() > kMostKept) return;
  outcome->saw_keys = true;
  KeepReplies(caller, replies, outcome);
}

const data::Object* Receipts::Find(std::string_view name) const {
  const data::Keyspace& keyspace = partition_->keyspace();
  const data::Object* const receipt = keyspace.receipts()->table.Find(keyspace.HashReceipt(name));
  const int64_t now_ms = keyspace.ReceiptsMs(host_->NowMs());
  const bool lasts =
      receipt != nullptr && !partition_->expirer().IsExpired(*keyspace.receipts(), receipt, now_ms);
  return lasts ? receipt : nullptr;
}

bool Receipts::CopyReceipt(std::string_view name, uint64_t digest, std::string* value) {
  if (const data::Object* const receipt = Find(name)) {
    value->assign(receipt->value());
    return true;
  }
  Once once;
  name.copy(once.name.data(), once.name.size());
  if (const BlockedRequest* const waiting = partition_->waits().blocked().FindOnce(once)) {
    if (waiting->once->digest != digest) return false;
    partition_->waits().Supersede(waiting->address);
  }
  return true;
}

void Receipts::Put(std::string_view name, int64_t keep_ms, std::string_view value,
                   const data::Author& author) {
  const data::HashedKey hashed = partition_->keyspace().HashReceipt(name);
  const int64_t now_ms = partition_->keyspace().ReceiptsMs(host_->NowMs());
  data::Effect effect = EffectOnReceipt(data::EffectKind::kPut, hashed);
  effect.meta.created = effect.meta.revision = partition_->revisions_->NextAt(host_->NowMs());
  data::DateReceipt(&effect.meta, now_ms, keep_ms);
  effect.value = value;
  partition_->Append(effect, author);
  // There may be one whose time is over.
  partition_->keyspace().Apply(effect, partition_->keyspace().receipts()->table.Find(hashed));
}

size_t Receipts::ExpireReceipts(size_t budget) {
  const data::Database& receipts = *partition_->keyspace().receipts();
  const int64_t now_ms = partition_->keyspace().ReceiptsMs(host_->NowMs());
  const uint64_t now = HybridLogicalClock::FirstAt(now_ms + partition_->keyspace().ahead_ms());
  size_t expired = 0;
  for (; expired < budget && !receipts.expiries.empty(); ++expired) {
    const data::DeadlineHeap::Item next = receipts.expiries.top();
    if (next.deadline_ms > now_ms) break;
    const std::string bytes(next.object->key());
    const data::HashedKey name = partition_->keyspace().HashReceipt(bytes);
    data::Effect effect = EffectOnReceipt(data::EffectKind::kDelete, name);
    effect.meta.revision = std::min(partition_->revisions_->NextAt(host_->NowMs()), now);
    partition_->Append(effect, {});
    partition_->keyspace().Apply(effect, next.object);
  }
  return expired;
}

}  // namespace holdfast::engine
