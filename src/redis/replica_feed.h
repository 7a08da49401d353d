// Being the master of a Redis: whoever sends PSYNC or SYNC gets a snapshot, and then what is
// written here, as requests.
//
//   PSYNC ─▶ snapshot of one moment (redis/snapshot_file.h) ─▶ REPLCONF ACK ─▶ stream
//      └─ entries that are committed from here on wait until then ───────────────┘
//
// What a transaction did in several partitions is one transaction in the stream, too
// (txn/merged_log.h). Libraries of functions are in another log. When they have changed, all of
// them are sent within a second.
//
// Any node can do it, also one that follows; it borrows the partitions that it lacks. The stream of
// a replica whose connection is lost goes on for some minutes. When it comes back to the same node
// and has missed no more than repl-backlog-size, it is sent that, else a snapshot again.
//
// Loop thread of core 0, to which clients move that are to be replicas (kAtFirstCore).
#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "net/event_loop.h"
#include "rdb/rdb_writer.h"
#include "redis/effect_requests.h"
#include "redis/snapshot_file.h"
#include "storage/io_thread.h"
#include "txn/merged_log.h"

namespace holdfast::redis {

class GiveBack;

// The beginning of a Holdfast's replication ids. A follower stores the id, so each of its nodes
// knows what it follows, also after a restart.
inline constexpr std::string_view kHoldfastHistory = "401dfa57401d";
// What both sides log, and show in INFO, when a Holdfast follows a Holdfast. It has no comma or
// equals sign, at which clients split a line of INFO.
inline constexpr std::string_view kOnlyPlainKeys =
    "only plain keys are copied between two Holdfasts. A lock or session or sequence becomes a "
    "string. Fences and ONCE receipts stay behind; so do users and histories";

class ReplicaFeeds {
 public:
  // Constructed and destroyed while the cores don't run.
  ReplicaFeeds(engine::Engine* engine, const net::TlsSlot* tls);
  ~ReplicaFeeds();

  // Why no replica can be fed now; empty when one can.
  std::string_view WhyNot() const;
  // This node hears no leader of some partition, as when it was removed. A replica isn't to take
  // itself for up to date then: it gets no PING, and can't come back.
  bool IsCutOff() const;
  // The client becomes a replica, once its present request is answered: no other reply reaches it
  // from then on. Returns what PSYNC answers. REQUIRES: WhyNot() is empty.
  std::string Start(engine::Client* client);
  // The same for a client that has the stream up to `next_byte` already; empty when it has to begin
  // anew.
  std::string Resume(engine::Client* client, std::string_view history, uint64_t next_byte);
  // REPLCONF capa holdfast
  void NoteHoldfast(uint64_t client);
  bool IsHoldfast(uint64_t client) const { return holdfasts_.contains(client); }
  // REPLCONF ACK offset
  void Acknowledge(engine::Client* client, uint64_t offset);
  // A Redis that follows, and gets the stream.
  struct Replica {
    std::string host;
    uint16_t port = 0;
    std::string history;
    uint64_t held = 0;                        // of the stream, as it has acknowledged
    std::set<data::ObjectType> module_types;  // see EffectRequests
    uint32_t losses = 0;                      // data::Loss, of snapshot and stream
  };
  // No host: the only one. NotFound, with a text for clients.
  Result<Replica> Find(std::string_view host, uint16_t port) const;
  // Whether the replica has acknowledged all that was committed here so far. Asks it, once for
  // each change.
  bool HasAll(std::string_view history);
  // Puts the libraries that the leader has now into the streams that have others, and calls `done`.
  // Does neither while an earlier call is at work, or if the leader doesn't answer: ask again.
  void PassLibraries(absl::AnyInvocable<void()> done);
  // Where the streams were at one moment, by Replica::history.
  using Marks = std::map<std::string, uint64_t>;
  // The number of replicas that have acknowledged their mark. One without a mark gets it now, for
  // all that was committed here so far, and is asked.
  int64_t CountHolding(Marks* marks);
  // Whether a replica is fed. Any thread.
  bool has_replicas() const { return has_replicas_.load(std::memory_order_relaxed); }
  // FAILOVER.
  GiveBack& give_back() { return *give_back_; }

  // See engine::EngineHost. On that core.
  void OnStoresWanted(const engine::Core& core) { taps_[core.number()]->OnStoresWanted(); }
  // The core is about to end.
  void Stop();

 private:
  // Without the room for copies, which other cores may take at any moment.
  std::string_view WhyNotHere() const;

  // What a core commits, for as long as there are replicas.
  class Tap final : public engine::CommitListener {
   public:
    Tap(ReplicaFeeds* feeds, engine::Core* core) : feeds_(feeds), core_(core) {}
    void OnCommitted(const engine::Committed& entry) override;
    void OnReplaced(const data::Keyspace&) override;
    void OnStoresWanted();
    // Begins or ends to listen to the core's partitions.
    void Listen(bool on);

   private:
    // Has core 0 do it, in the order of these calls.
    void Tell(absl::AnyInvocable<void()> task);

    ReplicaFeeds* const feeds_;
    engine::Core* const core_;
    bool listens_ = false;
    bool behind_ = false;  // something was left out, so that no stream can go on
  };
  // kLeft: nobody reads the stream; or somebody will, in the next turn.
  enum class Phase : uint8_t { kPreparing, kSnapshot, kSent, kStream, kLeft };
  // Used on the I/O thread until the snapshot has ended.
  struct Source {
    std::unique_ptr<data::RdbWriter> writer;
    std::unique_ptr<EffectRequests> requests;
  };
  struct Feed {
    std::string history;  // names the stream, with 40 digits
    uint64_t client = 0;  // 0: its connection is lost
    bool over = false;
    Phase phase = Phase::kPreparing;
    std::string mark;  // behind the snapshot; empty: it has a length
    std::shared_ptr<Source> source;
    uint32_t snapshot_losses = 0;
    std::string libraries;            // that were sent last, as parts of a file
    uint64_t libraries_revision = 0;  // of the meta group; they have all changes up to it
    txn::MergedLog log;   // what was committed since the snapshot and isn't in the stream
    uint64_t offset = 0;  // bytes of the stream so far
    std::string backlog;  // the last of them
    int64_t left_ms = 0;  // when the connection was lost
    std::deque<uint64_t> unanswered;  // where entries end that weren't acknowledged
    uint64_t held = 0;                // acknowledged
    std::optional<uint64_t> asked;    // up to where it was asked to acknowledge
    int64_t sent_ms = 0;              // monotonic, as is the next
    int64_t opened_ms = 0;            // when the snapshot began
  };
  using FeedPtr = std::shared_ptr<Feed>;

  engine::Client* ClientOf(const Feed& feed) const;
  void Prepare(const FeedPtr& feed);
  void Open(const FeedPtr& feed, SnapshotParts parts);
  void Opened(const FeedPtr& feed, const engine::SlotMap& map, const Status& status,
              uint64_t bytes);
  void ReadMore(const FeedPtr& feed);
  void TakeChunk(const FeedPtr& feed, const Status& status, const std::string& chunk, bool more);
  void EndSnapshot(const FeedPtr& feed);
  void BeginStream(const FeedPtr& feed);
  void OnCommitted(const engine::Committed& entry);
  void OnReplaced();
  void DropSnapshots();
  void DropAll(std::string_view why);
  // Puts what is in the log into the stream.
  void Pass(const FeedPtr& feed);
  // Asks the replica to acknowledge the stream so far, unless it has been asked, and returns the
  // offset that it will answer.
  uint64_t AskToAcknowledge(Feed* feed);
  // Adds to the stream.
  void Stream(Feed* feed, std::string_view requests);
  void Send(Feed* feed, std::string_view bytes);
  void Drop(const FeedPtr& feed, std::string_view why);
  void Tick();
  // Whether cores tell what they commit; `then` runs when all do, or don't any more.
  void Listen(bool on, absl::AnyInvocable<void()> then);

  engine::Engine* const engine_;
  engine::Core* const core_;
  std::vector<std::unique_ptr<Tap>> taps_;  // by core
  std::atomic<size_t> on_the_way_{0};       // bytes of entries that other cores have told
  std::unique_ptr<engine::InternalClient> self_;
  std::vector<FeedPtr> feeds_;
  std::set<uint64_t> holdfasts_;           // ids of clients
  std::atomic<bool> has_replicas_{false};  // !feeds_.empty()
  std::unique_ptr<GiveBack> give_back_;
  net::Timer timer_;
  bool stopped_ = false;
  bool asks_for_libraries_ = false;
  std::unique_ptr<storage::IoThread> thread_;  // made for the first replica
};

}  // namespace holdfast::redis
