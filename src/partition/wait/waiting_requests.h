// The requests that wait in a partition, for keys (BLPOP, LOCK … WAIT) or for copies of an entry on
// other nodes (WAIT), and what ends their wait:
//
//     KeepBlocked ──▶ in the queues of its keys ─┬─ Wake, or something is due ──▶ it runs again
//                     (blocking.h)               ├─ its time is up, Unblock ──▶ the timeout's reply
//                                                ├─ its client is gone ──▶ CancelBlocked
//                                                └─ leadership is lost ──▶ GiveBlockedBack
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "partition/context.h"
#include "partition/wait/blocking.h"
#include "partition/wait/served_requests.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class WaitingRequests {
 public:
  WaitingRequests(Partition* partition, PartitionHost* host);

  const BlockedRequests& blocked() const { return blocked_; }

  // ---- Requests begin to wait.
  // The command of `context` has blocked.
  void KeepBlocked(ExecContext* context, const Request& request, const Caller& caller,
                   const ReplyAddress& address);
  // A request with keys in several partitions waits for those that are here, until it is served
  // elsewhere or by Look's call.
  void WaitHere(BlockedRequest request, const std::vector<Wait::Due>& due);
  bool IsWaiting(const ReplyAddress& address) const { return blocked_.Find(address) != nullptr; }
  // Requests that wait for these keys are tried again at these times.
  void NoteDue(uint32_t db, const std::vector<Wait::Due>& due);

  // ---- They run again; see waiting_requests_keys.cc and waiting_requests_copies.cc.
  // The key has changed, or all keys of the databases in this bit set: for ServeReadyKeys.
  void Wake(uint32_t db, std::string_view key) {
    if (!blocked_.empty() && blocked_.Waiting(db, key) > 0) ready_keys_.emplace_back(db, key);
  }
  void WakeDatabases(uint32_t databases);
  // Wakes keys in which something is due; bounded work. Whether there may be more.
  bool FindDueKeys();
  bool has_ready_keys() const { return !ready_keys_.empty(); }
  void ServeReadyKeys() {
    if (!ready_keys_.empty()) ServeWoken();
  }
  // A request over several partitions was tried and goes on waiting, as `in_line` says. Where that
  // lets others pass, those behind it are tried in the lines that have stopped at it.
  void ServeBehind(const ReplyAddress& address, InLine in_line);
  // Answers those that have the copies that they wait for, or whose time is up at `now_ms`.
  void ServeCopyWaits(int64_t now_ms);
  // Other members that hold entry `index` and all before it on disk, as far as is known here;
  // see counted_copies.h. REQUIRES: the partition leads.
  uint64_t CopiesOf(uint64_t index) const;
  // When a request that waits for keys, or for copies, wants a Tick: monotonic ms; 0 = none does.
  int64_t NextForBlockedMs() const;
  int64_t NextForCopiesMs() const;

  // ---- They end without what they have waited for.
  void EndOverdueRequests();
  // Of WaitHere's: it was served in another partition.
  void EndWait(const ReplyAddress& address);
  // Takes the request out without a reply: its client is gone. False when nothing waits there.
  bool CancelBlocked(const ReplyAddress& address);
  // The same for all requests of the client.
  void CancelBlockedOf(uint64_t client);
  // CLIENT UNBLOCK: answers as at the timeout, or with an error. A request that waits for copies is
  // always answered as at the timeout. False when nothing waits there.
  bool Unblock(const ReplyAddress& address, bool with_error);
  // All of them, with an error: the partitions follow a Redis from now on.
  static void UnblockAll(std::span<Partition* const> partitions);
  // A request under the same name (ONCE) has come: the one that waits here gets an error.
  void Supersede(const ReplyAddress& address);
  // The partition leads no more. Requests over several partitions stay, and so do their keys.
  void GiveBlockedBack();
  // Gives back the requests of other nodes that pass the test, while the partition goes on leading.
  // Those over several partitions stay.
  void GiveBack(BlockedRequests::Test test);
  // The same for one request of another node, if it waits for keys.
  void Renew(const ReplyAddress& address);
  void ForgetUnwantedKeys();

  // ---- Requests of other nodes that were served; see partition/wait/served_requests.h.
  void NoteAuthor(const data::Author& author);
  // Another node sends a blocking request again because its leader has vanished, `waited_ms` after
  // the client asked. Returns the error if that leader may have served it; else empty.
  std::string_view TakeMarked(const data::Author& mark, int64_t waited_ms);
  // The state was replaced: what was served before now is unknown.
  // Returns what was known.
  ServedRequests ForgetServed();
  void InheritServed(ServedRequests served) { served_ = std::move(served); }

 private:
  struct CopyWait {
    BlockedRequest request;
    uint64_t index = 0;
    uint64_t copies = 0;
  };

  void ServeWoken();
  // `due_budget`: how many of those that wait for what is due may still be served.
  void ServeReadyKey(uint32_t db, const std::string& key, const ReplyAddress* behind,
                     size_t* due_budget);
  // The request was taken out of the lines, and wasn't served.
  void LeftLine(const BlockedRequest& request);
  void AnswerInVain(const BlockedRequest& request);
  // Counts the request, and answers it at once.
  void Refuse(const BlockedRequest& request, std::string_view error);
  void AnswerCopyWait(CopyWait* wait);
  std::optional<CopyWait> TakeCopyWait(const ReplyAddress& address);

  Partition* const partition_;
  PartitionHost* const host_;
  BlockedRequests blocked_;
  std::vector<CopyWait> copy_waits_;
  std::vector<std::pair<uint32_t, std::string>> ready_keys_;  // woken, with their databases
  bool serving_ = false;
  ServedRequests served_;
};

}  // namespace holdfast::engine
