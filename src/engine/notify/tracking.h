// Client-side caching (CLIENT TRACKING): remembers which keys this core's clients have read, and
// tells the clients when these change.
//
//   a client reads ──▶ its core's table: key -> clients that may have it in their caches
//   an entry is committed ──▶ each node's partition, as it hands the entry to its store
//       ──keys──▶ cores of this node whose clients may have read them ──▶ "invalidate" to those
//
// Each change comes to a node by the log, whichever node leads; where it has no copy, it asks
// (engine/notify/change_polls.h). A node that follows learns of a change with the leader's next
// message or heartbeat. It answers a client's write only when it has that change itself
// (Operation::OnReply), and CLIENT TRACKING ON only when it has all earlier ones. So clients are
// told of changes that their reads have seen already only if those were made through another node
// at about the same time.
//
// Nothing is missed. When a client's read begins, the client is in the table: what this node hasn't
// committed by then, it will tell. What was committed before, the read has seen, since reads are
// linearizable. On the client's connection an invalidation comes behind the reply of every read
// that was sent before it, so it may come needlessly, never too early.
//
// Exceptions: a client that waits in a blocking command is told at once, since the reply to that
// may never come. If that is an older read, the client is told again behind it. With REDIRECT
// messages come on another connection, and clients have to be careful themselves, as with Redis.
//
// Whenever a node can't say what has changed, it says that everything has, which clients know from
// FLUSHALL: when it gets a snapshot instead of entries, when a partition has lost its leader (it
// may be this node that is cut off), and when more is on its way to another core than may be.
//
// The keys that a script reads elsewhere without declaring them enter the table only with its
// reply. If one may have changed since the request left, the client is told at once.
//
// No log tells of changes in a database that is in memory only, and no table has all keys of a
// prefix or an index. So what a client reads there is told as changed right behind the reply.
//
// NOLOOP: entries name the authors of such clients' changes (data/effect.h), so that a client's
// node knows the client's own changes, whichever way they went. A client whose write was answered
// INDOUBT has to forget the key itself.
//
// The tables of all cores together have tracking-table-max-keys keys at most. Their bytes count for
// maxmemory, and may take a quarter of it. A key that is pushed out is told as changed. Clients
// that track no longer are swept out little by little. Databases aren't told apart, as in Redis.
//
// Loop thread of the owning core only, unless a function says otherwise.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/inlined_vector.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/hash.h"
#include "data/effect.h"
#include "engine/notify/changed_keys.h"
#include "partition/commit_listener.h"
#include "request/caller.h"
#include "request/command.h"
#include "request/script_reads.h"

namespace holdfast::engine {

class Client;
class Core;

// What a client has asked for by CLIENT TRACKING.
struct TrackingOptions {
  bool broadcast = false;  // is told of every key with one of `prefixes`, read or not
  bool opt_in = false;     // is told only of what it reads behind CLIENT CACHING YES
  bool opt_out = false;    // isn't told of what it reads behind CLIENT CACHING NO
  bool no_loop = false;    // isn't told of its own changes
  // The connection that is told instead, and its core; 0: this one.
  uint64_t redirect = 0;
  uint32_t redirect_core = 0;
  std::vector<std::string> prefixes;  // none begins with another one
};

// The tracking state of one client.
struct ClientTracking {
  TrackingOptions options;
  size_t prefix_bytes = 0;       // of options.prefixes and their places in the core's table
  bool caching = false;          // CLIENT CACHING, for the next request or transaction
  bool broken_redirect = false;  // the other connection was gone when there was something to tell
  // Client::commands when the client was last told that everything has changed. As long as that is
  // the same, it has read nothing since, and needn't be told again, unless it broadcasts.
  uint64_t flushed_at = UINT64_MAX;
  std::string behind_wait;  // follows the reply of the request that waits; see TellChanged
};

class Tracking final : public CommitListener {
 public:
  explicit Tracking(Core* core);
  ~Tracking() override;
  Tracking(const Tracking&) = delete;
  Tracking& operator=(const Tracking&) = delete;

  // ---- Clients of this core.

  // Begins, or changes what was asked for before; prefixes are added to those of before. REQUIRES:
  // `options` fits to what the client has.
  void Enable(Client* client, TrackingOptions options);
  // Also for a client that doesn't track.
  void Disable(Client* client);
  // Whether what the client reads now is to be remembered.
  static bool Remembers(const Client& client);
  // The client is about to read the request's keys, or has read them and seen everything before
  // `seen` in their partition. Does nothing if the command doesn't read.
  void Remember(Client* client, const Command& command, Args args, const ChangePosition& seen = {});
  // A script of the client is about to run elsewhere. It may read all keys that it declares, and
  // answers to `place`. When it has answered, the client is told of what changed meanwhile, if the
  // script has read at all.
  void RememberScript(const ReplyAddress& place, const Command& command, Args args);
  void ScriptAnswered(const ReplyAddress& place, const Command& command, Args args,
                      bool read_nothing);
  // The client has the reply of scripts, whose request left at the monotonic `left_ns`. `reads`
  // null: they may have read anything.
  void TakeScriptReads(uint64_t client, const ScriptReads* reads, int64_t left_ns);
  // The keys of the client's next request, or of the transaction that it ends, whose changes nobody
  // would tell; and what is to be done with them when the request has been taken.
  std::vector<std::string> KeysWithoutLog(const Client& client, const Command& command,
                                          Args args) const;
  void TellChanged(Client* client, const std::vector<std::string>& keys);

  // ---- What has happened to keys.

  // Of this core's partitions.
  void OnCommitted(const Committed& entry) override;
  bool HearsFirst() const override { return true; }
  // A client that begins to track right afterwards is of another core, and is told by the outbox.
  bool NeedsOwner() const override { return !IsIdle(); }
  void OnReplaced(const data::Keyspace&) override { EverythingChanged(); }
  // Of one that this node has no copy of.
  void Hear(const ChangedSince& changed);
  // Any key may have changed, without this node knowing it.
  void EverythingChanged();
  // Bounded work, every now and then.
  void Tick();
  // The turn ends: replies that clients have waited for are in their queues.
  void TurnEnd();
  // The client's next request begins: what has waited for the last one's reply goes first.
  void BeforeRequest(Client* client) {
    if (!late_.empty()) PushLate(client);
  }

  // ---- For INFO, of this core.
  size_t clients() const { return clients_.size(); }
  size_t keys() const { return entries_.size(); }
  size_t items() const { return items_; }  // keys times their clients
  size_t prefixes() const { return prefixes_.size(); }

 private:
  struct Reader {
    uint64_t client = 0;
    ChangePosition seen;  // all changes before this one
    // The slot + 1 of a script that hasn't answered yet; 0: none. `changed`: the key has changed
    // since it began. `certain`: the client has also read the key in another way.
    uint64_t script = 0;
    bool changed = false;
    bool certain = false;
  };
  using Readers = absl::InlinedVector<Reader, 1>;  // by client
  struct Entry {
    std::string key;
    size_t place = 0;  // in entries_
    Readers readers;
  };
  struct Change {
    std::string key;
    ChangePosition position;
    data::Author author;
  };
  struct Changes {
    bool everything = false;
    std::vector<Change> keys;
    size_t bytes = 0;
  };
  using KeyList = std::vector<std::string_view>;

  bool IsIdle() const;
  // Whether a client of this core may have to hear of the key. Any thread.
  bool MayWant(std::string_view key) const;
  // Whether this core may have told of a change of the key since then. Any thread.
  bool MayHaveTold(std::string_view key, int64_t since_ns) const;
  void Add(std::string_view key, const Reader& reader);
  static Readers::iterator LowerBound(Readers* readers, uint64_t client);
  Reader* FindReader(std::string_view key, uint64_t client);
  void RemoveReader(std::string_view key, uint64_t client);
  void Erase(Entry* entry);
  void Clear();
  std::atomic<uint32_t>& Interest(std::string_view key);
  // Brings this core's part of NodeCounters::tracked_bytes up to date.
  void CountBytes();
  // Whether the node's tables are beyond one of their bounds, as of the last CountBytes.
  bool IsFull() const;
  // Brings the table towards its bounds, by at most `effort` keys.
  void Shrink(size_t effort);
  // Removes readers that track no longer. Looks at about `effort` items.
  void Sweep(size_t effort);
  void Queue(std::string_view key, const ChangePosition& position, const data::Author& author);
  // Hands `queued_` to the cores of this node, and empties it.
  void Distribute();
  void Take(const Changes& changes);
  void TakeForReaders(const Change& change);
  void TakeForPrefixes(const std::vector<Change>& changes);
  // `keys` null: everything.
  void Tell(Client* client, const KeyList* keys);
  // A connection of this core is told instead of client `from` of core `from_core`.
  void TellRedirected(uint64_t target, uint32_t from_core, uint64_t from, std::string_view resp2,
                      std::string_view resp3);
  void RedirectIsBroken(Client* client);
  void Push(Client* client, std::string_view bytes);
  void PushLate(Client* client);
  void FreeSome(size_t keys);
  bool IsOwn(const Client& client, const data::Author& author) const;

  static constexpr size_t kInterestBuckets = 16384;
  static constexpr size_t kChangeBuckets = 4096;
  // Bytes of changes that may be on their way to other cores, and of messages that may wait for one
  // client's reply. With more, clients are told that everything has changed.
  static constexpr size_t kMaxInFlightBytes = size_t{64} << 20;
  static constexpr size_t kMaxLateBytes = size_t{1} << 20;

  Core* const core_;
  absl::flat_hash_map<uint64_t, Client*> clients_;  // that track
  absl::flat_hash_map<std::string_view, Entry*> table_;
  std::vector<std::unique_ptr<Entry>> entries_;            // all of table_, in no order
  std::vector<std::vector<std::unique_ptr<Entry>>> dead_;  // freed little by little
  size_t items_ = 0;
  size_t name_bytes_ = 0;     // of the keys in table_
  size_t counted_bytes_ = 0;  // see CountBytes
  size_t added_ = 0;          // items, in this turn
  size_t unswept_ = 0;        // the present sweep has yet to visit so many at the front of entries_
  bool needs_sweep_ = false;  // a client has stopped tracking since that sweep began
  std::map<std::string, std::vector<Client*>, std::less<>> prefixes_;  // of broadcasting clients
  uint64_t random_ = 0x9e3779b97f4a7c15;
  std::vector<Changes> queued_;  // by core; during OnCommitted
  // Messages that have to leave behind replies which aren't in the client's queue yet. A client in
  // a blocking command gets them when this turn ends, since its reply may come in the same turn.
  // Other clients get them when their requests are answered (EXEC).
  std::map<uint64_t, std::string> late_;
  size_t in_flight_bytes_ = 0;

  // How many keys of the table fall into a bucket by their hash, and how many clients broadcast.
  // Written by this core, read by all.
  std::unique_ptr<std::array<std::atomic<uint32_t>, kInterestBuckets>> interest_;
  std::atomic<uint32_t> broadcasting_{0};
  // When this core last told of a key in a bucket, and of all keys; monotonic. Shared likewise.
  std::array<std::atomic<int64_t>, kChangeBuckets> changed_ns_{};
  std::atomic<int64_t> all_changed_ns_{0};
};

}  // namespace holdfast::engine
