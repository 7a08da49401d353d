// One connected client, as the engine and the commands see it. The socket belongs to
// server::Session, which derives from this. Loop thread of the client's core only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "access/acl_table.h"
#include "engine/client/client_wait.h"
#include "engine/client/copy_permit.h"
#include "engine/client/field_sets.h"
#include "engine/client/open_requests.h"
#include "engine/client/reply_queue.h"
#include "engine/client/subscriptions.h"
#include "engine/client/waiting_messages.h"
#include "engine/notify/tracking.h"
#include "engine/route/destination.h"
#include "request/caller.h"
#include "request/command.h"
#include "request/owned_args.h"

namespace holdfast::engine {

class Core;

// A command queued by MULTI.
struct QueuedCommand {
  const Command* command;
  OwnedArgs args;
  uint32_t db;               // that it runs in: SELECT changes it for those after it
  std::string refusal = {};  // not empty: EXEC found that it may not be run any more

  Request request() const { return {command, args.args(), db}; }
};

// CLIENT REPLY.
enum class ReplyMode : uint8_t { kOn, kOff, kSkipNext, kSkipThis };

// What a client has said of itself as a Redis's replica (REPLCONF), and how far it has come.
struct ReplicaState {
  std::string host;  // empty: where it connects from
  uint16_t port = 0;
  bool takes_mark = false;     // a snapshot that ends with a mark, instead of having a length
  bool snapshot_only = false;  // and no stream behind it
  bool fed = false;            // it gets what is written here (redis/replica_feed.h)
  bool online = false;         // it has the snapshot
  uint64_t behind = 0;         // entries that it hasn't acknowledged
  int64_t acknowledged_ms = 0;
};

// What a client reads of histories at its own node: a request that waits, and its feeds
// (history/readers.h). They end with this.
class HistoryReads {
 public:
  virtual ~HistoryReads() = default;
  virtual size_t feeds() const = 0;
};

// What a client has set or done that no core knows of, so that it can take all of it to another
// one.
struct ClientProfile {
  std::string address;        // "127.0.0.1:51234"
  std::string local_address;  // "127.0.0.1:6379"
  bool by_http = false;       // it is a program at the HTTP port; so is its local address
  uint32_t db = 0;
  int protocol = 2;
  std::string name;      // CLIENT SETNAME
  std::string lib_name;  // CLIENT SETINFO
  std::string lib_version;
  LibraryKind library = LibraryKind::kOther;  // what lib_name says
  bool no_evict = false;
  bool no_touch = false;
  bool readonly = false;       // READONLY: it prefers this node's copy, even if that lags
  bool asked_masters = false;  // SENTINEL MASTERS
  bool asked_slots = false;    // CLUSTER SLOTS or SHARDS
  ReplyMode reply_mode = ReplyMode::kOn;
  std::unique_ptr<FieldSets> field_sets;  // null: none
  std::unique_ptr<ReplicaState> replica;  // null: it is none
  // A WATCH was refused for a passing reason. Redis knows none, so libraries don't look at the
  // reply, and EXEC has to fail instead.
  bool watch_failed = false;
  // Those of its last write, transaction that writes, or script, a bit for each; for WAIT.
  uint32_t written_databases = 0;

  // ---- Statistics.
  int64_t created_ms = 0;           // monotonic
  int64_t last_interaction_ms = 0;  // monotonic
  uint64_t commands = 0;
  const Command* last_command = nullptr;
};

class Client : public ClientProfile {
 public:
  explicit Client(Core* the_core, uint64_t the_id) : core(the_core), id(the_id) {}
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;
  virtual ~Client() = default;

  Core* const core;
  const uint64_t id;  // unique in the process, increasing
  int fd = -1;
  bool encrypted = false;  // it speaks TLS

  // ---- What the connection has set, and its core knows of.
  bool authenticated = false;
  // The user that it has logged in as; null: an InternalClient, which may do everything. Changed by
  // AccessControl only, as is `unrestricted`.
  AclUserPtr user;
  bool unrestricted = true;  // it has logged in, if it must, and its user may do everything
  std::string acts_for;      // of an InternalClient: the user that the audit log names
  bool monitor = false;
  bool gets_redirects = false;  // a client has named it in CLIENT TRACKING … REDIRECT
  bool has_published = false;
  std::unique_ptr<Subscriptions> subscriptions;  // null: none. Changed by PubSub only
  std::unique_ptr<ClientTracking> tracking;      // null: off. Changed by Tracking only
  std::unique_ptr<HistoryReads> history;         // null: it has read none
  bool has_feeds() const { return history != nullptr && history->feeds() > 0; }
  bool is_fed() const { return replica != nullptr && replica->fed; }
  // It gets what others do, and asks for nothing.
  bool is_replica() const { return monitor || is_fed(); }

  // ---- Transaction.
  bool in_multi = false;
  bool multi_failed = false;  // a command was refused while queueing: EXEC aborts
  std::vector<QueuedCommand> queued;
  size_t queued_bytes = 0;
  bool queued_may_write = false;
  // The database that is selected once this command has run.
  uint32_t DatabaseAfter(const QueuedCommand& command) const;
  // The database of the next request, which may be queued.
  uint32_t next_db() const { return queued.empty() ? db : DatabaseAfter(queued.back()); }
  std::vector<WatchedKey> watched;  // added to by AddWatched only
  size_t watched_bytes = 0;         // of these, if there are any; see memory_bytes
  void AddWatched(WatchedKey key) {
    // The partition keeps the name as well.
    constexpr size_t kAround = sizeof(WatchedKey) + 64;
    watched_bytes = (watched.empty() ? 0 : watched_bytes) + 2 * key.key.size() + kAround;
    watched.push_back(std::move(key));
  }
  Destination queued_at;  // of all commands that are queued

  // ---- Holds: a client takes no further request while an earlier one has a hold on it.
  bool is_held() const { return holds_ > 0; }
  bool awaits_search() const {
    return is_held() && last_command != nullptr && last_command->searches();
  }
  // It sends no more requests, but may still read.
  virtual bool has_closed_its_side() const { return false; }
  void Hold() { ++holds_; }
  // After the last release the client goes on, later in this turn.
  void Release();
  // A hold that the reply of this reserved slot releases.
  void HoldUntilReply(uint64_t slot) {
    holding_slots_.push_back(slot);
    Hold();
  }

  // ---- The wait of a blocked request, which also has a hold. There is at most one.
  // Null: the client isn't blocked.
  ClientWait* wait() const { return wait_; }
  bool waits_for_keys() const { return wait_ == &key_wait; }
  bool WaitsForKeysAt(uint64_t slot) const { return waits_for_keys() && key_wait.slot == slot; }
  // `wait` has to live until the client leaves it: by the reply of its slot, by LeaveWait or by
  // CancelWait.
  void EnterWait(ClientWait* wait);
  void LeaveWait();
  // Holds the client, and enters key_wait.
  void WaitForKeys(Args args, uint64_t slot);
  // The request that might have waited has run, and its reply, of so many bytes, is on its way: the
  // client takes further requests. REQUIRES: waits_for_keys(), and its request is being dispatched.
  void NeedsNoWait(size_t reply_bytes);
  // CLIENT UNBLOCK: ends the wait if its request is found waiting, and tells whether it was.
  void Unblock(WaitEnd why, ClientWait::Found done);
  // Ends the wait, wherever its request is by now. REQUIRES: wait().
  void EndWait(WaitEnd why);
  // The same with this error, since the client may not wait any longer.
  void RevokeWait(std::string error);
  bool is_revoked() const { return !revoked_.empty(); }
  // The error of a wait that ends by WaitEnd::kError.
  std::string_view UnblockError() const;
  // The client is gone.
  void CancelWait();
  KeyWait key_wait{this};
  bool counts_as_blocked = true;  // in INFO; false if it waits for a client that is counted

  // ---- State.
  const Once* once = nullptr;  // while a request that may come again is dispatched
  // Its place among those that CLIENT PAUSE holds; 0 = it isn't held. Changed by Core only.
  uint64_t pause_ticket = 0;
  bool close_after_reply = false;
  bool dismissed = false;  // it has lost its rights, and gets nothing but the replies that are due
  bool closing = false;
  ReplyQueue replies;

  // ---- The order of its requests (dispatch/turn.h).
  OpenRequests open;
  Turn turn = Turn::kNow;  // of the request that is being run
  WaitingMessages messages;
  // The next request is dispatched again when the earlier ones have run, and when they are settled.
  bool waits_for_others = false;
  // Ends that wait if they are; before its replies are written.
  void NoticeSettled();

  // ---- Requests that stay in its input for a while.
  CopyPermit copy_permit;
  bool reads_copy = false;  // the request that is being run may use that
  // The bytes at the front of the input that a bundle has answered (dispatch/bundles.h).
  size_t answered_bytes = 0;
  uint64_t bundles_from = 0;  // it gets no bundle while `commands` is less

  // ---- Replies that come later; for Core and Dispatcher.
  // The reply of a reserved slot is here; empty when it is muted by CLIENT REPLY.
  void ReplyArrived(uint64_t slot, std::string_view bytes);
  // A reply that a gate held back may leave.
  void GateOpened();
  // Has Flush called when the turn ends.
  void MarkDirty();
  // The same when the first of the replies that are left may leave. It may be so already: whatever
  // ran since the last ones were taken may have opened its gate.
  void FlushWhenOpen();
  bool dirty = false;                   // in the core's list of clients to flush
  bool wake_registered = false;         // a partition will call GateOpened
  std::vector<uint64_t> muted_slots;    // reserved while CLIENT REPLY was off
  std::weak_ptr<void> changes_in_turn;  // see commands::Deferred::InTurn
  // Not 0: an operation is under way that stops others (Operation::StopsOthers), so requests have
  // to queue behind it as operations. It counts their bytes.
  size_t series_bytes = 0;
  // It has so many replies to read that these operations wait (RouteHost::IsPaused).
  bool lags_in_reading = false;
  // How long a late reply is expected to be, for Session::OutputAhead: as long as the longest of
  // the last ones. It begins with a guess that lets some requests through at once.
  size_t late_reply_bytes = size_t{1} << 20;
  // What a request that is sent to another core is expected to take there, in the same way: 0 until
  // one has been answered.
  int64_t late_request_ns = 0;
  void NoteLateRequest(int64_t ns) {
    late_request_ns = std::max(ns, late_request_ns - late_request_ns / 8);
  }
  std::vector<int> key_positions;  // scratch
  uint32_t map_epoch = 0;          // of the map by which its requests went

  // ---- What the socket does.
  // Writes the replies that may leave; called at the end of a turn after MarkDirty.
  virtual void Flush() = 0;
  // Ends the connection now, or after the replies that are due.
  virtual void Close(std::string_view why) = 0;
  // Has core 0 serve the client, beginning with the request that is being dispatched. False: it
  // can't.
  virtual bool MoveToFirstCore() { return false; }
  // The same with a core that has fewer clients that are tied to it (kTiesToCore), if any is
  // needed.
  virtual bool MoveBeforeTying() { return false; }
  // A reply was given up since it doesn't fit into the client's buffer.
  void CloseForReply();
  // Takes further requests from the input (after the last hold was released).
  virtual void Resume() = 0;
  // Bytes of unread input, and bytes of output that the peer has not taken.
  virtual size_t input_bytes() const = 0;
  virtual size_t output_bytes() const = 0;
  // Bytes that the input buffer has room for beyond input_bytes().
  virtual size_t input_free_bytes() const { return 0; }
  // What the client holds in buffers, queues and names, and what it has the server remember.
  size_t memory_bytes() const {
    return sizeof(Client) + input_bytes() + input_free_bytes() + output_bytes() + queued_bytes +
           name.size() + lib_name.size() + lib_version.size() + subscription_bytes() +
           (field_sets == nullptr ? 0 : field_sets->bytes()) +
           (watched.empty() ? 0 : watched_bytes) +
           (tracking == nullptr ? 0 : tracking->prefix_bytes) + waiting_bytes() +
           replies.kept().bytes() + messages.bytes();
  }
  // Of a request that waits for keys. Its partition has the arguments, too, and the keys by name.
  size_t waiting_bytes() const {
    return waits_for_keys() ? 4 * key_wait.kept_args.MemoryBytes() : 0;
  }

  // ---- Publish and subscribe.
  bool subscribed() const { return subscriptions != nullptr; }
  size_t subscription_count(SubscriptionKind kind) const {
    return subscriptions == nullptr ? 0 : subscriptions->count(kind);
  }
  size_t subscription_bytes() const {
    return subscriptions == nullptr ? 0 : subscriptions->bytes();
  }

 private:
  // A request that is held somewhere, or on its way, misses the word to end its wait. So that is
  // repeated until the wait with this number has ended.
  void KeepEndingWait(uint64_t number, WaitEnd why);

  uint32_t holds_ = 0;
  bool is_ending_wait_ = false;  // KeepEndingWait has set a timer for the present wait
  std::vector<uint64_t> holding_slots_;
  ClientWait* wait_ = nullptr;
  uint64_t wait_number_ = 0;  // counts the waits that it has entered
  std::string revoked_;       // the error of RevokeWait; empty: the wait isn't revoked
};

}  // namespace holdfast::engine
