// Sends this core's requests to partitions that another node leads, or that this node leads only
// since a moment ago. One lane for each partition:
//
//     Submit ──▶ held ──────────────▶ run here          (this node leads, nothing is outstanding)
//                 ▲ └──▶ sent to the leader ──▶ answered
//                 │            │
//                 └── back ◀───┤  not executed, or a read that couldn't be confirmed
//                       ▲      ▼
//                       └──── lost ──▶ answered by the log (verdicts.h)
//
// Order. A client's requests run in the order in which they came; others may overtake a large one
// on its way. They are sent without waiting for each other, so a leader that refuses one has to
// refuse all behind it: those of an epoch run under one leadership only (EpochGuard). What comes
// back is held again, in front, when nothing of the epoch is outstanding any more, and goes out in
// the next epoch. The same goes for what was handed to another core of this node, where a fence (a
// message there and back) shows that nothing is outstanding. Blocking requests that a leader keeps
// although it has refused others aren't waited for: their clients have sent nothing behind them.
//
//     lane         node B (leads until *)
//      1,2,3 ────▶ 1 done, 2 done, * 3 not leader
//      4     ────▶ 4 not leader
//      3,4 are held, epoch + 1, sent to node C
//
// The router reports each attempt that ends without an answer, and the request says whether it is
// sent again (Routed::OnBack). A write that was given up doesn't run behind later ones (senders.h).
//
// What a lane holds when its partition's group is sealed is passed on, in its order.
//
// These rules hold, and are checked:
// - A lane has requests on their way to a core of this node or at another node, never both.
// - No request departs while its lane's epoch is over, or a fence is under way.
// - An epoch doesn't end while one of its attempts is lost.
// - The outstanding requests of a lane share one link.
// - The router's counts are the sums of the lanes' counts. Only tests check this (CheckInvariants).
//
// Loop thread of the owning core only; no sockets and no clients in here, so that it can be tested.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "engine/route/routed.h"
#include "engine/route/verdicts.h"
#include "partition/stats.h"
#include "raft/types.h"
#include "transport/frame.h"

namespace holdfast::engine {

// Where a node would find the notes of its attempts at a partition.
enum class NotesSource : uint8_t {
  kNone,      // there would be none, so its attempts have no names
  kNotKnown,  // the node has heard of a later term than that of the leader which it knows
  kOwnLog,
  kLeader,
};

// What a router needs of its core and node.
class RouterHost {
 public:
  virtual ~RouterHost() = default;
  virtual int64_t NowMs() const = 0;  // monotonic
  virtual int64_t WallMs() const = 0;
  // How long a request is held without a leader that takes it.
  virtual int64_t RetryTimeoutMs() const = 0;
  // This node executes the partition's commands.
  virtual bool Leads(uint32_t partition) const = 0;
  // The node that leads the partition, as far as is known; 0: unknown.
  virtual raft::NodeId LeaderOf(uint32_t partition) const = 0;
  virtual uint64_t TermOf(uint32_t partition) const = 0;  // see PartitionStanding
  // For a node without a copy, which may have left the group in a term that nobody else is in.
  virtual uint64_t LeaderTermOf(uint32_t partition) const { return TermOf(partition); }
  // Others have the partition's slots now (SlotMap::IsSealed), and get these requests. None of them
  // has been executed since it was submitted or came back. PassOn also takes what is set back.
  virtual bool IsSealed(uint32_t /*partition*/) const { return false; }
  virtual void PassOn(RoutedRequests /*requests*/) {}
  // The link to send to a node by; 0: none is up.
  virtual uint64_t LinkTo(raft::NodeId node) const = 0;
  // False: not taken, because it is down or ending, or too much waits. `client`: whose request or
  // cancellation it is. Those of other clients may overtake it.
  virtual bool Send(uint64_t link, transport::ItemKind kind, std::string_view bytes,
                    uint64_t client) = 0;
  // Whether the node at the other end still sends node heartbeats.
  virtual bool PeerLives(uint64_t link) const = 0;
  // This node as author of changes; see MarkOf.
  virtual uint64_t AuthorNode() const = 0;
  // This core's name in the notes of logs.
  virtual uint64_t OwnOrigin() const = 0;
  virtual NotesSource NotesOf(uint32_t partition) const = 0;
  // Whether all leaders keep the notes of all origins, and renew attempts (kProtocolWithOneOrder).
  virtual bool AnybodyJudges() const = 0;
  virtual uint32_t DatabasesInMemory() const = 0;
  // Takes a recall to a partition that this node leads. Its answer comes as that of another node.
  virtual void RecallHere(const Recall& recall) = 0;
  // Sends a notice kReceived, as soon as the link has room.
  virtual void Acknowledge(uint64_t link, uint64_t id) = 0;
  // Larger items can't be sent.
  virtual size_t MaxItemBytes() const = 0;
  // Takes the request to its partition on this node, on whatever core, in the order of the calls.
  // It is answered, or comes back by Router::TakeBack.
  virtual void RunHere(std::shared_ptr<Routed> routed) = 0;
  // Router::Fenced(partition) is called, later, when all that RunHere took for it before has been
  // executed or has come back.
  virtual void Fence(uint32_t partition) = 0;
  // The request leaves the router with this reply.
  virtual void Answer(std::shared_ptr<Routed> routed, PeerReply&& reply) = 0;
  // That of the request's connection and partition. Null: the request has no connection.
  virtual LaneOrder* OrderOf(const Routed& routed) = 0;
  // Router::Tick is called at this time at the latest.
  virtual void WakeAt(int64_t at_ms) = 0;
  virtual CoreStats* stats() = 0;
};

class Router {
 public:
  // Larger requests have limits of their own, so that nobody waits for what takes long on its way.
  static constexpr size_t kLargeBytes = size_t{64} << 10;
  // Limits of one lane. A client whose next request is for a full lane has to wait, unless that is
  // small and its only one. Blocking requests don't count once they are sent: what would serve them
  // has to get through.
  static constexpr size_t kMaxLaneRequests = 8192;
  static constexpr size_t kMaxLaneBytes = size_t{8} << 20;
  // Limits of all lanes together.
  static constexpr size_t kMaxRequests = 64 * 1024;
  static constexpr size_t kMaxBytes = size_t{64} << 20;
  // Between two attempts at a leader that refused or whose link is full.
  static constexpr int64_t kRetryMs = 10;
  // How long a node isn't asked whose link has gone down, unless a link comes up.
  static constexpr int64_t kLostLinkMs = 50;
  // How long the answers of a node that doesn't lead any more are waited for, unless it lives.
  static constexpr int64_t kAbandonMs = 250;
  // The same at most if it does. Renewals of leases may wait behind it.
  static constexpr int64_t kLatestAnswerMs = 2000;
  // For so long after a partition has lost its leader, blocking reads and pops get no CLUSTERDOWN,
  // since any error ends some consumers for good. After that it tells clients to try another node.
  static constexpr int64_t kGraceMs = 5000;
  // How long an attempt waits for keys at a leader whose notes alone can tell what became of it.
  static constexpr int64_t kRenewMs = 10'000;
  // Of the replies that wait for earlier ones. Further ones don't.
  static constexpr size_t kMaxEarlyBytes = size_t{16} << 20;

  explicit Router(RouterHost* host);
  ~Router();

  // Nothing of the partition is under way, and this node leads it: a request may run at once, if
  // it is on this core.
  bool Direct(uint32_t partition) const {
    return (idle() || !busy(partition)) && host_->Leads(partition);
  }
  // Sends, holds or runs the request.
  void Submit(std::shared_ptr<Routed> routed);

  // ---- Bounds.
  // Whether a client with a request of this size for the partition has to wait. If it does,
  // TakeRoom tells when to ask again.
  bool Full(uint32_t partition, size_t bytes);
  // Some lane may be full: a quick test before the exact one.
  bool crowded() const {
    return load_.requests >= kMaxLaneRequests || load_.small_bytes >= kMaxLaneBytes ||
           load_.large_bytes >= kMaxLaneBytes;
  }
  // True once when there is room again after a lane was full.
  bool TakeRoom();

  // Ends a blocking request as Routed::cancel says, or asks its leader to. False: the request is in
  // no lane, or the link takes nothing now.
  bool Cancel(Routed* routed);
  // Tells the leaders that have searches of this client. Those are answered all the same.
  // REQUIRES: it isn't kThere.
  void TellPresence(uint64_t client, Presence presence);

  // ---- What happens around it.
  // A partition of this node gives the request back. Its id is its place among those that come
  // back.
  void TakeBack(std::shared_ptr<Routed> routed, Attempted how);
  void Fenced(uint32_t partition);
  // What has run at this node may come back, even after it leads again.
  void OnStepDown(uint32_t partition);
  // The request may have been executed, which earlier ones of its connection have to know.
  void NoteExecuted(const Routed& routed);
  void OnReply(uint64_t link, PeerReply&& reply);
  // Ends the partition's lost attempts that verdicts() has closed meanwhile.
  void OnVerdicts(uint32_t partition);
  // What a request does that has found no leader of one of these partitions in time.
  enum class Grace : uint8_t { kNone, kWaitsOn, kTimesOut };
  Grace GraceOf(const Routed& routed, std::span<const uint32_t> partitions) const;
  // Whether the attempt is outstanding or lost.
  bool IsOpen(uint32_t partition, uint64_t id) const;
  // Requests to the node are given up; and how often that has happened (PeerRequest::losses).
  void NoteLoss(raft::NodeId node) { ++losses_[node]; }
  uint64_t LossesAt(raft::NodeId node) const;
  void LinkUp();
  void LinkDown(uint64_t link);
  // Leads(partition) or LeaderOf(partition) has changed.
  void LeaderChanged(uint32_t partition);
  // IsSealed has changed. Not inside another call.
  void MapChanged();
  // Deadlines and retries; at least every second. Returns when it wants to be called again at the
  // latest; 0: no wish.
  int64_t Tick();
  // Whether requests that don't block are outstanding on the link.
  bool AwaitsReplies(uint64_t link) const;
  // Whether the answers of a node that leads no more are still worth waiting for. `waited_ms`:
  // since that is known, or since it last made progress.
  bool MayStillAnswer(uint64_t link, int64_t waited_ms) const;
  // The node shuts down: nothing is held any more.
  void Drain();

  // ---- For RunHere's side, INFO and tests.
  uint64_t epoch(uint32_t partition) const { return Look(partition).epoch; }
  // Above the ids of all requests that have left, and not above that of any later one.
  uint64_t next_id() const { return next_id_; }
  // Gives out so many ids, for a series. Returns the first.
  uint64_t TakeIds(size_t count) { return std::exchange(next_id_, next_id_ + count); }
  Verdicts& verdicts() { return verdicts_; }
  bool busy(uint32_t partition) const { return Look(partition).busy; }
  bool idle() const { return busy_lanes_ == 0; }
  size_t held(uint32_t partition) const { return Look(partition).held.size(); }
  size_t requests() const { return load_.requests + sent_blocking_; }
  size_t bytes() const { return load_.small_bytes + load_.large_bytes; }
  // Walks all lanes and requests. Not inside another call.
  void CheckInvariants() const;

 private:
  using Requests = RoutedRequests;

  struct Load {
    size_t requests = 0;
    size_t small_bytes = 0;
    size_t large_bytes = 0;

    size_t& BytesOf(const Routed& routed) {
      return routed.bytes > kLargeBytes ? large_bytes : small_bytes;
    }
    void Add(const Routed& routed) {
      ++requests;
      BytesOf(routed) += routed.bytes;
    }
    bool operator==(const Load&) const = default;
  };

  using Sent = absl::flat_hash_map<uint64_t, std::shared_ptr<Routed>>;  // by id

  // A named attempt whose reply won't come.
  struct Lost {
    std::shared_ptr<Routed> routed;
    Attempted how = Attempted::kLost;  // see Verdicts::Take
    int64_t noticed_ms = 0;
    int64_t since_ms = 0;  // see EndedSinceMs
  };

  struct Lane {
    uint64_t epoch = 1;
    bool busy = false;  // IsBusy, as of the last Update
    Requests held;      // in their order
    // How many are outstanding at another node (they are in sent_), the link that they went by, and
    // the node.
    size_t sent = 0;
    size_t sent_blocking = 0;  // of those
    uint64_t link = 0;
    raft::NodeId node = raft::kNoNode;
    // `over`: a request of this epoch has come back, so no more are sent in it. `back` has what
    // came back, to be held again when nothing is outstanding.
    bool over = false;
    Requests back;
    int64_t back_ms = 0;            // when the last one came
    std::map<uint64_t, Lost> lost;  // by id
    bool posted = false;            // RunHere was used in this epoch
    bool fencing = false;           // a fence behind those requests is under way
    Load load;                      // held, back, lost, and outstanding unless they are blocking
    raft::NodeId refused_by = raft::kNoNode;
    int64_t retry_at_ms = 0;    // not before that, unless another node leads
    bool link_lost = false;     // that is because its link went down: a new one ends the pause
    int64_t abandon_at_ms = 0;  // from then on what was sent may be given up; 0: it is waited for

    bool IsBusy() const { return load.requests > 0 || sent > 0 || over || fencing; }
    // Whether another node has requests, or may have.
    bool IsAway() const { return sent > 0 || !lost.empty(); }
  };

  // A lane is made when it gets its first request.
  Lane& LaneOf(const Routed& routed) { return lanes_[routed.request.partition]; }
  const Lane& Look(uint32_t partition) const {
    const auto it = lanes_.find(partition);
    return it == lanes_.end() ? unused_ : it->second;
  }
  // Whether all lanes are well below their limits.
  bool HasRoom(size_t Load::* bytes) const;
  // Counts what enters or has left a lane.
  void Enter(Routed* routed);
  void Leave(const Routed& routed);
  void Finish(std::shared_ptr<Routed> routed, PeerReply&& reply);
  std::shared_ptr<Routed> TakeSent(Sent::iterator it);
  // Prepares a request that is about to be sent or run.
  void Depart(Lane* lane, Routed* routed, int64_t now_ms);
  // Takes the request to its partition on this node.
  void RunHere(Lane* lane, std::shared_ptr<Routed> routed, int64_t now_ms);
  // Gets the lane's held requests going, as far as possible.
  void Pump(uint32_t partition);
  bool SendFront(Lane* lane, raft::NodeId leader);
  void PassOn(uint32_t partition);
  // OnReply, for a reply that needn't wait.
  void TakeReply(std::shared_ptr<Routed> routed, PeerReply&& reply);
  void BeginFence(uint32_t partition);
  void NoteAwake(int64_t now_ms);
  // The earliest time at which the attempt may have ended.
  int64_t EndedSinceMs(const Routed& routed, int64_t now_ms);
  // Finish, with an error that says that nothing was applied, if that is true.
  void Refuse(std::shared_ptr<Routed> routed, std::string_view why);
  // The leader that had the lane's requests is gone, or was given up.
  void LoseAll(uint32_t partition);
  // Routed::IsOvertaken, among the connection's requests to this partition.
  bool IsOvertaken(const Routed& routed) const;
  // Keeps the request for the next epoch, or finishes it. `since_ms`: see EndedSinceMs.
  void BringBack(std::shared_ptr<Routed> routed, Attempted how);
  void BringBack(std::shared_ptr<Routed> routed, Attempted how, int64_t since_ms);
  // The epoch is over and nothing of it is outstanding, but for blocking requests: the next one.
  void NextEpoch(Lane* lane);
  void AnswerOverdue(uint32_t partition, int64_t now_ms);
  // Limits how long the answers of a node that leads no more are waited for.
  void WatchFormerLeader(Lane* lane, raft::NodeId leader);
  bool WaitsForFormerLeader(const Lane& lane, int64_t now_ms) const;
  bool SendCancel(const Routed& routed);
  void Update(Lane* lane);

  // ---- router_lost.cc
  static void NameEarlier(const LaneOrder& order, PeerRequest* request);
  // Takes a reply without effects if it has to wait for an earlier one. Returns whether it has.
  bool KeepIfEarly(const Routed& routed, PeerReply* reply);
  // The reply that has waited for this request, if any.
  std::optional<PeerReply> TakeEarly(uint64_t earlier);
  // Lets a write go on that its leader holds for the connection's earlier replies, now or when
  // these are here.
  void ReleaseHeld(uint64_t id);
  // Has the blocked attempts given back for which a verdict would be hard to get. They come again
  // with new names, and take their old places.
  void Renew(int64_t now_ms);
  void SendAgain(std::shared_ptr<Routed> routed);
  // The request has no answer in its epoch; and whether that is so of an earlier one of its
  // connection.
  void NoteReturned(const Routed& routed);
  bool FollowsReturned(const Routed& routed) const;
  // Takes a request that may have run at another node, and whose reply won't come.
  void Lose(std::shared_ptr<Routed> routed, Attempted how);
  // Ends the lost attempts that are closed or overdue, and the epoch when nothing is left of it.
  void JudgeLost(Lane* lane);

  RouterHost* const host_;
  std::map<uint32_t, Lane> lanes_;  // by partition
  Sent sent_;
  // Replies without effects to requests that are still in sent_, by the id that each waits for.
  absl::flat_hash_map<uint64_t, PeerReply> early_;
  size_t early_bytes_ = 0;
  absl::flat_hash_map<uint64_t, uint64_t> held_writes_;  // see ReleaseHeld; in the same way
  int64_t renew_at_ms_ = 0;
  Verdicts verdicts_;
  std::map<uint32_t, int64_t> leaderless_since_ms_;  // by partition; only those without one
  absl::flat_hash_map<raft::NodeId, uint64_t> losses_;
  const Lane unused_ = {};
  std::vector<uint64_t> uncancelled_;  // whose cancel has to be sent again, by id
  uint64_t next_id_ = 1;
  Load load_;  // of all lanes
  size_t sent_blocking_ = 0;
  size_t busy_lanes_ = 0;
  // The last time for which this thread stood still, as in a machine that was paused.
  struct {
    int64_t began_ms = 0;
    int64_t ended_ms = -RetryState::kSettlesMs;
  } stall_;
  int64_t awake_ms_ = 0;
  bool small_waits_ = false;  // clients were told that their lane is full
  bool large_waits_ = false;
  bool draining_ = false;
};

}  // namespace holdfast::engine
