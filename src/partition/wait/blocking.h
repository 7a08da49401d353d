// Requests that wait for keys of one partition, first come first served.
//
// The partition runs a waiting request again when one of its keys has changed, or when something in
// a key is due. A request leaves the lines without that when its time is up, or its client is gone
// or was unblocked. Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <array>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "partition/context.h"
#include "partition/wait/wait_queue.h"
#include "request/caller.h"
#include "request/once.h"
#include "request/owned_args.h"

namespace holdfast::engine {

// A request with keys in several partitions, which can't be tried on one of them alone.
class KeyWaiter {
 public:
  virtual ~KeyWaiter() = default;
  // A key of this partition may have what it waits for, or it waits here no longer. Called under
  // the partition's core lock.
  virtual void Look() = 0;

  // Keys of this partition whose lines go no further until the request has been tried.
  std::set<std::string> stopped;
};

struct BlockedRequest {
  ReplyAddress address;
  const Command* command = nullptr;  // null: of a distributed transaction
  uint32_t db = 0;
  OwnedArgs args;
  Caller caller;                  // without `once`
  std::optional<Once> once;       // it may come again
  std::vector<std::string> keys;  // that it waits for, each once
  InLine in_line = InLine::kInTurn;
  bool needs_keys = false;  // see Wait
  bool has_due = false;     // it runs again at times that SetDue is told
  InVain in_vain = InVain::kNull;
  int64_t began_ms = 0;     // when it began to wait here; monotonic. See caller.waited_ms
  int64_t deadline_ms = 0;  // monotonic; 0 = none
  std::shared_ptr<KeyWaiter> key_waiter;  // null: all of its keys are in this partition
  // The value of one of its keys stays while that of the next is loaded.
  mutable std::vector<ValuePin> pins;

  Request request() const { return {command, args.args(), db}; }
};

class BlockedRequests {
 public:
  // What became of a request that was tried.
  enum class Outcome : uint8_t {
    kDone,      // it is answered and leaves all lines
    kInTurn,    // it goes on waiting; those behind it that wait in turn aren't tried
    kTogether,  // it goes on waiting; those behind it are tried
    kWhenDue,   // it goes on waiting; those behind it that wait so aren't tried
  };
  // It goes on waiting, as Wait::in_line says.
  static Outcome StaysAs(InLine in_line);

  // In the lines it stands behind those that have waited for longer, here or elsewhere before.
  // REQUIRES: the request has a key, and no other request has its reply place, or its name.
  void Add(BlockedRequest request);
  // How many wait for the key.
  size_t Waiting(uint32_t db, std::string_view key) const;
  // How many of them wait in turn.
  size_t WaitingInTurn(uint32_t db, std::string_view key) const;
  // Tries the requests that wait for the key, in the order of their arrival, and forgets its due
  // time, which `attempt` may set again. With `behind` only those behind this one, which was tried.
  // REQUIRES: `attempt` adds and takes out none.
  void Serve(uint32_t db, std::string_view key, const ReplyAddress* behind,
             absl::FunctionRef<Outcome(const BlockedRequest& request)> attempt);
  // The request of this reply place; nullptr when it doesn't wait here.
  const BlockedRequest* Find(const ReplyAddress& address) const;
  // Takes the request of this reply place out, if it waits here.
  std::optional<BlockedRequest> Remove(const ReplyAddress& address);
  // Takes out the request of this mark (MarkOf), if it waits here: its node sends it again by
  // another link.
  std::optional<BlockedRequest> RemoveMarked(const data::Author& mark);
  // The request that waits here under this name (Once::name); nullptr without one.
  const BlockedRequest* FindOnce(const Once& once) const;
  // Takes out all requests of a client.
  std::vector<BlockedRequest> TakeAllOf(uint64_t client);
  // Takes out the requests that pass the test.
  using Test = absl::FunctionRef<bool(const BlockedRequest&)>;
  std::vector<BlockedRequest> TakeIf(Test test);
  // Takes out all requests, in the order of their arrival.
  std::vector<BlockedRequest> TakeAll();
  // Takes out one request whose deadline is at or before `now_ms`.
  std::optional<BlockedRequest> PopExpired(int64_t now_ms);

  // ---- When something in a key is due: ms since 1970 UTC. One time a key, however many wait.
  // Does nothing for a key that nobody waits for.
  void SetDue(uint32_t db, std::string_view key, int64_t at_ms);
  int64_t DueOf(uint32_t db, std::string_view key) const;  // 0 = no time is set
  // The earliest time of all keys; 0 = none.
  int64_t next_due_ms() const { return due_.empty() ? 0 : due_.begin()->first; }
  // Takes the earliest time out if it is at or before `now_ms`, and returns its key.
  std::optional<std::pair<uint32_t, std::string>> PopDue(int64_t now_ms);

  // Calls `visit` for every key that is waited for. `needed`: a wait ends when the key goes.
  void ForEachKey(
      const std::function<void(uint32_t db, std::string_view key, bool needed)>& visit) const;
  // The earliest deadline; 0 = none.
  int64_t next_deadline_ms() const { return deadlines_.empty() ? 0 : deadlines_.begin()->first; }

  size_t size() const { return places_.size(); }
  // How many of them have a deadline.
  size_t with_deadline() const { return deadlines_.size(); }
  bool empty() const { return places_.empty(); }

 private:
  using ReplyKey = std::pair<uint64_t, uint64_t>;  // client, slot
  struct Waiter;
  struct Line {
    std::list<Waiter*> waiters;
    std::array<size_t, 3> count = {};  // of them, by InLine
    size_t with_due = 0;               // of them, how many BlockedRequest::has_due
    int64_t due_ms = 0;                // as in due_; 0 = not there

    size_t& CountOf(InLine in_line) { return count[static_cast<size_t>(in_line)]; }
  };
  // A request, and where it stands in the line of each of its keys.
  struct Waiter {
    BlockedRequest request;
    uint64_t arrival = 0;
    std::vector<std::list<Waiter*>::iterator> stands;
  };
  using Places = std::map<ReplyKey, std::unique_ptr<Waiter>>;

  // Puts it into a line, and says where.
  static std::list<Waiter*>::iterator LineUp(Waiter* waiter, std::list<Waiter*>* line);
  static std::string Name(uint32_t db, std::string_view key);
  // The request that stands behind it in the line of a key.
  std::list<Waiter*>::iterator Behind(const ReplyAddress& address, std::string_view key,
                                      Line* line) const;
  void SetDue(const std::string& name, Line* line, int64_t at_ms);
  static ReplyKey PlaceOf(const BlockedRequest& request);
  BlockedRequest Take(Places::iterator it);

  using Mark = std::pair<uint64_t, uint64_t>;

  absl::flat_hash_map<std::string, std::unique_ptr<Line>> lines_;
  absl::flat_hash_map<Mark, ReplyKey> marked_;                // places of requests that have a mark
  absl::flat_hash_map<std::array<char, 16>, ReplyKey> once_;  // and of those that may come again
  Places places_;
  std::multimap<int64_t, ReplyKey> deadlines_;
  std::set<std::pair<int64_t, std::string>> due_;  // with names of lines
  uint64_t arrivals_ = 0;
};

}  // namespace holdfast::engine
