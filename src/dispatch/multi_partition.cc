#include "dispatch/multi_partition.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "dispatch/dispatcher.h"
#include "dispatch/distributed.h"
#include "dispatch/finality.h"
#include "dispatch/gather.h"
#include "dispatch/peer_multi_partition.h"
#include "dispatch/stream_ends.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// Between two looks whether a partition has a leader again.
constexpr uint64_t kRetryMs = 5;

class MultiPartitionRun : public std::enable_shared_from_this<MultiPartitionRun> {
 public:
  MultiPartitionRun(const Client& client, MultiPartitionRequest request)
      : home_(client.core),
        client_(client.id),
        request_(std::move(request)),
        slot_(request_.slot),
        began_ms_(slot_ != 0 ? request_.began_ms : client.core->clock().MonotonicMs()) {
    const Caller caller =
        request_.of_peer.has_value() ? request_.of_peer->caller : CallerOf(client);
    user_ = caller.acl_user;
    rights_ = caller.acl_revision;
    FindPartitions();
  }

  // The arguments of its one command are the client's bytes, which stay until Dispatch returns.
  void Borrow(Args args) { borrowed_ = args; }
  // Copies them: the request outlives that, or goes elsewhere.
  void KeepArgs() {
    if (!borrowed_.empty()) request_.commands[0].args = OwnedArgs(std::exchange(borrowed_, {}));
  }

  void WatchLeader() {
    if (!request_.of_peer.has_value()) return;
    home_->FindPeerClient(request_.of_peer->place)->give_back = [weak = weak_from_this()] {
      if (const std::shared_ptr<MultiPartitionRun> self = weak.lock()) self->Redirect();
    };
  }

  void Try() {
    if (has_run_ || is_away_) return;  // a second key called
    Client* const client = home_->FindClient(client_);
    if (client == nullptr) return EndEarly();
    if (in_line_ && !IsWaiting()) return EndAnswered(client);
    const std::string why = WhyRevoked();
    if (!why.empty() || !LimitProofOfReceipt(*home_, &request_, began_ms_)) {
      EndEarly();
      return Finish(client, PeerReply::Error(request_.may_be_done ? kInDoubt : why));
    }
    const auto serves = [this](uint32_t id) { return home_->engine().map().Serves(id); };
    if (!std::ranges::all_of(request_.partitions, serves)) {
      if (request_.of_peer.has_value() && request_.may_block()) return Redirect();
      // What the client has asked before is passed on to them as well.
      if (slot_ == 0 && client->replies.pending_requests() > 0) return WaitForOthers(client);
      TurnToChildren();
    }
    if (FamilyOf(request_.partitions.front()) == PartitionStanding::kGathered &&
        (NeedsOneNode() || WaitsInMemory(*home_, request_))) {
      // They have to stay gathered.
      home_->engine().host().ColocateLeaders(*home_, request_.partitions, /*required=*/true);
    }
    if (!LeadsAll(*home_, request_.partitions) || !IsLocal()) return GoElsewhere(client);
    const Router& router = home_->router();
    const auto is_busy = [&router](uint32_t partition) { return router.busy(partition); };
    if (std::any_of(request_.partitions.begin(), request_.partitions.end(), is_busy)) {
      return WaitForLeaders(client);
    }
    if (slot_ == 0 && client->replies.pending_requests() > 0 && !std::exchange(fenced_, true)) {
      // Only what went to this node's cores has run when the fence is back.
      return router.idle() ? Fence(client) : WaitForOthers(client);
    }
    if (Run(client)) GoOn(client);
  }

 private:
  void FindPartitions() {
    // One that waits would depend on it for as long, whatever keeps it busy later.
    if (!request_.may_block()) AddOwnPartition(*home_, &request_.partitions);
    for (const uint32_t id : request_.partitions) {
      Core& there = home_->engine().CoreOf(id);
      partitions_.push_back(there.FindPartition(id));
      const auto behind = std::ranges::lower_bound(cores_, there.number());
      if (behind == cores_.end() || *behind != there.number())
        cores_.insert(behind, there.number());
    }
  }

  void TurnToChildren() {
    if (std::exchange(in_line_, false)) LeaveLines();
    KeepArgs();
    kept_values_.clear();
    request_.partitions = PartitionsOf(*home_, request_.commands, request_.watched);
    partitions_.clear();
    cores_.clear();
    FindPartitions();
  }

  // It may have waited since it was let through.
  std::string WhyRevoked() const {
    if (!borrowed_.empty()) return {};  // it hasn't
    return home_->access().WhyRevoked(user_, rights_, request_.commands);
  }

  uint64_t FamilyOf(uint32_t partition) const {
    return home_->engine().map().Get(partition).standing->family();
  }
  bool NeedsOneNode() const { return needs_one_node_ || !MayRunDistributed(*home_, request_); }
  bool IsLocal() const { return MayRunLocal(*home_, request_, needs_one_node_); }

  void Wait(Client* client) {
    if (!std::exchange(waits_, true)) client->Hold();
  }

  // It has been answered, or will be without this.
  void GoOn(Client* client) {
    if (!std::exchange(waits_, false)) return;
    client->MarkDirty();
    client->Release();
  }

  void WaitForOthers(Client* client) {
    Wait(client);
    client->when_others_ran = [self = shared_from_this()] { self->Try(); };
  }

  // Other nodes lead, or none does.
  void GoElsewhere(Client* client) {
    KeepArgs();
    kept_values_.clear();
    const Engine& engine = home_->engine();
    const std::vector<uint32_t>& all = request_.partitions;
    const raft::NodeId leader = engine.LeaderOf(all.front());
    const auto is_led_there = [&](uint32_t id) { return engine.LeaderOf(id) == leader; };
    const bool is_colocated = std::ranges::all_of(all, is_led_there) && IsLocal();
    const Colocation coming = is_colocated
                                  ? Colocation::kSoon
                                  : engine.host().ColocateLeaders(*home_, all, NeedsOneNode());
    if (coming == Colocation::kTooLarge) {
      Wait(client);
      EndEarly();
      return FinishLater(std::string(request_.may_be_done ? kInDoubt : kTooMuchToBorrow));
    }
    const bool is_distributed =
        coming == Colocation::kNo && (AllHaveLeaders() || !NamesKeyWithoutLeader(*home_, request_));
    const bool is_away =
        is_colocated && leader != raft::kNoNode && leader != engine.identity().node_id;
    if (!(is_away || is_distributed) || !engine.in_cluster()) return WaitForLeaders(client);
    // A request that waits is ended at its client's node.
    if (request_.of_peer.has_value() && (is_away || request_.may_block())) return Redirect();
    if (slot_ == 0 && client->replies.pending_requests() > 0) return WaitForOthers(client);
    is_away_ = true;
    if (!request_.may_block()) {
      Wait(client);
      return is_distributed ? Coordinate(client) : Send(client);
    }
    if (std::exchange(in_line_, false)) LeaveLines();
    if (slot_ == 0) Reserve(client, request_.partitions.front());
    client->key_wait.partition = request_.partitions.front();
    GoOn(client);  // it waits for its reply
    if (is_distributed) return Coordinate(client);
    NameStreamEnds(client, ReplyPlace(), &request_.commands[0],
                   [self = shared_from_this()](Client* owner) { self->Send(owner); });
  }

  // The other node, whose request it is, finds out where it may run now.
  void Redirect() {
    Client* const client = home_->FindClient(client_);
    if (has_run_ || is_away_ || client == nullptr) return;
    PeerReply reply = NotColocated();
    EndEarly();
    request_.answer_late(client, std::move(reply));
  }

  // `executed` is false when the request has waited for keys here; 0.2.0 doesn't look at it.
  PeerReply NotColocated() const {
    PeerReply reply = PeerReply::NotColocated();
    reply.executed = !in_line_;
    reply.may_be_done = request_.may_be_done;
    return reply;
  }

  // Takes a place for the reply of a request that waits for keys.
  void Reserve(Client* client, uint32_t partition) {
    slot_ = client->replies.Reserve();
    NoteReserved(client, slot_);
    client->WaitForKeys(request_.commands[0].args.args(), partition, slot_);
  }

  void Send(Client* client) {
    // The router has it in that partition's lane: there it is found when it is to end.
    if (request_.may_block()) client->key_wait.partition = request_.partitions.front();
    ForwardMultiPartition(
        client, request_, ReplyPlace(), began_ms_,
        [self = shared_from_this()](PeerReply reply) { self->Return(std::move(reply)); });
  }

  void Coordinate(Client* client) {
    RunDistributed(client, &request_, ReplyPlace(), began_ms_,
                   [self = shared_from_this()](PeerReply reply, bool needs_one_node) {
                     self->needs_one_node_ |= needs_one_node;
                     self->Return(std::move(reply));
                   });
  }

  // Other nodes have run it, or haven't.
  void Return(PeerReply reply) {
    is_away_ = false;
    Client* const client = home_->FindClient(client_);
    if (client == nullptr) return EndEarly();
    request_.may_be_done |= reply.may_be_done;
    if (reply.IsNotColocated()) {
      if (!reply.executed) deadline_ms_ = 0;  // this change of leaders gets its own time
      request_.has_waited |= !reply.executed && request_.may_block();
      return WaitForLeaders(client);
    }
    const bool is_undone = reply.refused || SaysUndone(reply.error);
    if (request_.may_be_done && is_undone) reply = PeerReply::Error(kInDoubt);
    EndEarly();
    Finish(client, std::move(reply));
  }

  // What isn't the result of a run here.
  void Finish(Client* client, PeerReply reply) {
    if (slot_ != 0) {
      client->ReplyArrived(slot_, reply.TakeBytes());
    } else {
      request_.answer_late(client, std::move(reply));
    }
    GoOn(client);
  }

  bool AllHaveLeaders() const {
    return std::all_of(request_.partitions.begin(), request_.partitions.end(),
                       [this](uint32_t p) { return home_->engine().LeaderOf(p) != raft::kNoNode; });
  }

  void WaitForLeaders(Client* client) {
    if (std::exchange(looks_again_, true)) return;
    Wait(client);
    fenced_ = false;
    const int64_t now_ms = home_->clock().MonotonicMs();
    // One that waits for keys may wait for this as well, as long as its partitions have leaders.
    if (deadline_ms_ == 0 || (in_line_ && AllHaveLeaders())) {
      deadline_ms_ = now_ms + home_->config().cluster_retry_timeout_ms;
    }
    if (now_ms < deadline_ms_ && (in_line_ || !home_->draining())) {
      home_->RunAfter(kRetryMs, [self = shared_from_this()] {
        self->looks_again_ = false;
        self->Try();
      });
      return;
    }
    const bool gathers = FamilyOf(request_.partitions.front()) == PartitionStanding::kGathered;
    RefuseLater(LeadsAll(*home_, request_.partitions) ? kTryAgain
                : gathers && AllHaveLeaders()         ? kGathering
                                                      : kClusterDown);
  }

  // Later, since this thread may hold the core locks.
  void RefuseLater(std::string_view why) {
    home_->Post(home_->number(), [self = shared_from_this(), why] { self->Refuse(why); });
  }

  void Refuse(std::string_view why) {
    looks_again_ = false;
    // A key that has called meanwhile had it run, or sent it to another node.
    if (has_run_ || is_away_) return;
    Client* const client = home_->FindClient(client_);
    if (client == nullptr || (in_line_ && !IsWaiting())) return Try();
    if (request_.may_be_done) why = kInDoubt;
    PeerReply reply = request_.of_peer.has_value() ? NotColocated() : PeerReply::Error(why);
    EndEarly();
    Finish(client, std::move(reply));
  }

  // What the client has asked before may still be on its way to the other cores: it runs first.
  void Fence(Client* client) {
    Wait(client);
    missing_ = cores_.size();
    for (const uint32_t core : cores_) {
      home_->Post(core, [self = shared_from_this(), core] {
        self->home_->engine().core(core).Post(self->home_->number(), [self] {
          if (--self->missing_ == 0) self->Try();
        });
      });
    }
  }

  // Has the request wait at the partition, which is on any core.
  void HoldAt(Partition* partition, Admission admission) {
    // Each key that calls meanwhile would have the partition kept free once more.
    if (!held_.expired()) return;
    KeepArgs();
    partition->values().Pin(admission.missing, &kept_values_);
    CoreState* const there = partition->host()->core();
    size_t bytes = 0;
    for (const PeerCommand& command : request_.commands) bytes += command.args.MemoryBytes();
    HeldCharge charge(&home_->engine().held_bytes(home_->number()), bytes);
    auto held = std::make_shared<char>();
    held_ = held;
    auto again = [self = shared_from_this(), there, held = std::move(held)]() mutable {
      held.reset();
      there->Post(self->home_->number(), [self] { self->Try(); });
    };
    partition->Hold(std::move(admission), {{home_->number(), client_, 0},
                                           std::move(again),
                                           std::move(charge),
                                           /*is_multi_partition=*/true});
  }

  // That partition is kept for another request, which may need the others next. Under core locks.
  void GiveWayTo(const Partition& kept, const Origin& origin) {
    for (Partition* const other : partitions_) {
      if (other != &kept) other->runs().turns().GiveWay(origin);
    }
  }

  // A partition where the request waits for some of its keys.
  class TriesAgain final : public KeyWaiter {
   public:
    TriesAgain(CoreState* there, std::shared_ptr<MultiPartitionRun> run)
        : there_(there), run_(std::move(run)) {}
    void Look() override {
      there_->Post(run_->home_->number(), [run = run_] { run->Try(); });
    }

   private:
    CoreState* const there_;
    const std::shared_ptr<MultiPartitionRun> run_;
  };

  ReplyAddress ReplyPlace() const { return {home_->number(), client_, slot_}; }
  // The name by which partitions know it while it waits for keys.
  ReplyAddress WaitingPlace() const {
    return request_.of_peer.has_value() ? request_.of_peer->place : ReplyPlace();
  }

  // Has the request wait for its keys, each in its own partition. One of these also ends the wait
  // when its time is up, or when the client wants that: the first, or with ONCE the one that keeps
  // the answer.
  void Block(Client* client, std::vector<Partition*> partitions, LocalTxn::Blocked blocked) {
    KeepArgs();
    if (request_.once.has_value()) {
      std::stable_partition(partitions.begin(), partitions.end(), [this](Partition* partition) {
        return partition->Owns(SlotOf(*request_.once));
      });
    }
    request_.has_waited = true;
    PeerCommand& one = request_.commands[0];
    if (!blocked.wait.args.empty()) {
      one.args = OwnedArgs(
          std::vector<std::string_view>(blocked.wait.args.begin(), blocked.wait.args.end()));
    }
    const int64_t now_ms = home_->clock().MonotonicMs();
    const int64_t since_ms =
        began_ms_ - (request_.of_peer.has_value() ? request_.of_peer->caller.waited_ms : 0);
    for (Partition* const partition : partitions) {
      BlockedRequest request;
      for (const std::string& key : blocked.keys) {
        if (partition->Owns(KeySlot(key))) request.keys.push_back(key);
      }
      const std::vector<Wait::Due> due = DueIn(*partition, blocked.wait.due);
      if (request.keys.empty()) {
        partition->waits().NoteDue(one.db, due);
        continue;
      }
      if (!std::exchange(in_line_, true)) {
        // Here its time runs, and here it is found when it is to end.
        if (request_.of_peer.has_value()) {
          client->key_wait.is_for_peer = true;
        } else if (slot_ == 0) {
          Reserve(client, partition->id());
        }
        client->key_wait.partition = timed_at_ = partition->id();
        request.once = request_.once;
        // When its node asks again, it takes the place of this one (MayServeAgain).
        if (request_.of_peer.has_value()) request.caller.author = request_.of_peer->caller.author;
        if (blocked.wait.timeout_ms > 0) {
          request.deadline_ms = std::max(now_ms + 1, since_ms + blocked.wait.timeout_ms);
        }
      }
      request.address = WaitingPlace();
      request.command = one.command;
      request.db = one.db;
      request.args = OwnedArgs(one.args.args());
      request.caller.protocol = client->protocol;
      request.caller.waited_ms = now_ms - since_ms;
      request.in_line = blocked.wait.in_line;
      request.needs_keys = blocked.wait.needs_keys;
      request.has_due = !due.empty();
      request.in_vain = blocked.wait.in_vain;
      request.began_ms = now_ms;
      request.key_waiter =
          std::make_shared<TriesAgain>(partition->host()->core(), shared_from_this());
      partition->waits().WaitHere(std::move(request), due);
    }
  }

  static std::vector<Wait::Due> DueIn(const Partition& partition, std::vector<Wait::Due> due) {
    std::erase_if(due,
                  [&partition](const Wait::Due& one) { return !partition.Owns(KeySlot(one.key)); });
    return due;
  }

  // Whether the request still waits for keys: its time may be up, or another client may have
  // unblocked it. The client's state doesn't tell, as it may be at its next request. Locks cores.
  bool IsWaiting() const {
    home_->LockCores(cores_);
    return std::ranges::any_of(Living(), [this](Partition* partition) {
      return partition->id() == timed_at_ && partition->waits().IsWaiting(WaitingPlace());
    });
  }

  // REQUIRES: the cores are locked.
  void EndAnswered(Client* client) {
    End();
    if (request_.of_peer.has_value()) {
      home_->Post(home_->number(),
                  [home = home_, place = WaitingPlace()] { home->EndPeerClient(place); });
    }
    GoOn(client);
  }

  void LeaveLines() {
    home_->LockCores(cores_);
    for (Partition* const partition : Living()) partition->waits().EndWait(WaitingPlace());
  }

  // The request will not run here.
  void EndEarly() {
    if (std::exchange(in_line_, false)) LeaveLines();
    has_run_ = true;
    if (!std::exchange(unwatched_, true)) Unwatch(home_, std::move(request_.watched));
  }

  // The request is over. REQUIRES: the cores are locked.
  void End() {
    has_run_ = true;
    // It may run once more, if a leader is lost meanwhile.
    const bool unwatched = std::exchange(unwatched_, true);
    for (Partition* const partition : Living()) {
      if (in_line_) partition->waits().EndWait(WaitingPlace());
      if (unwatched) continue;
      for (const WatchedKey& key : request_.watched) {
        if (partition->Owns(KeySlot(key.key))) partition->Unwatch(key.db, key.key);
      }
    }
  }

  // Nothing tells it of the seal of a partition in which it waits for no key.
  absl::InlinedVector<Partition*, 8> Living() const {
    absl::InlinedVector<Partition*, 8> living;
    for (size_t i = 0; i < partitions_.size(); ++i) {
      if (home_->engine().map().Find(request_.partitions[i])) living.push_back(partitions_[i]);
    }
    return living;
  }

  // Runs the commands, which the client's core has a partition for.
  Partition* HomeOf(const std::vector<Partition*>& partitions) const {
    const auto is_here = [this](Partition* partition) { return partition->host() == home_; };
    const auto it = std::find_if(partitions.begin(), partitions.end(), is_here);
    return it == partitions.end() ? partitions.front() : *it;
  }

  void Answer(Client* client, Partition* partition, const ExecResult& result,
              std::vector<std::string> replies) {
    if (slot_ != 0 && !request_.of_peer.has_value()) {
      std::string bytes = result.refusal.empty() ? std::move(replies[0])
                                                 : "-" + std::string(result.refusal) + "\r\n";
      AnswerMultiPartitionAt(client, slot_, result, std::move(bytes));
      return;
    }
    request_.answer(client, result, std::move(replies));
    WaitForAnnouncement(client, partition, result);
  }

  // Later, since this thread holds the core locks.
  void EndWithError(Client* client, std::string error) {
    End();
    if (slot_ == 0) Wait(client);
    FinishLater(std::move(error));
  }

  void FinishLater(std::string error) {
    home_->Post(home_->number(), [self = shared_from_this(), error = std::move(error)] {
      Client* const owner = self->home_->FindClient(self->client_);
      if (owner != nullptr) self->Finish(owner, PeerReply::Error(error));
    });
  }

  // Whether the log says that a leader that vanished has served this blocking request.
  bool WasServed(const std::vector<Partition*>& partitions, const Caller& caller) const {
    const bool is_here = !request_.of_peer.has_value();
    const data::Author mark =
        is_here ? MarkOf(home_->engine().author_node(), ReplyPlace()) : caller.author;
    const int64_t waited_ms = is_here ? home_->clock().MonotonicMs() - began_ms_ : caller.waited_ms;
    return std::any_of(partitions.begin(), partitions.end(), [&](Partition* partition) {
      return !partition->waits().MayServeAgain(mark, waited_ms);
    });
  }

  // A backup has to see all of a transaction or nothing, and a busy script refuses no request that
  // waits already. REQUIRES: the cores are locked.
  bool MayRunIn(Partition* partition) const {
    return partition->ready() && !partition->apply_queue().holds_commits() &&
           !(in_line_ && partition->runs().runs_alone());
  }

  // False: it isn't over.
  bool Run(Client* client) {
    std::vector<Request> requests;
    for (const PeerCommand& one : request_.commands) {
      requests.push_back({one.command, borrowed_.empty() ? one.args.args() : borrowed_, one.db});
    }
    // From here until the core lock ends, only this thread uses the partitions: what they answer
    // below holds until the request has run. What Try has found out may hold no longer, since
    // other cores may have locked this one while it waited for theirs.
    home_->LockCores(cores_);
    const std::vector<Partition*>& partitions = partitions_;
    // A partition may be kept free for an earlier request, with others of this client behind that.
    const bool is_next = slot_ != 0 || client->replies.pending_requests() == 0;
    const bool has_all = partitions.size() == home_->engine().map().partitions().size();
    const Origin origin{{home_->number(), client_, 0}, {}, /*is_multi_partition=*/is_next, has_all};
    for (Partition* const partition : partitions) {
      Admission admission = partition->Admit(origin, requests, /*passes_script=*/false);
      if (admission.waits()) {
        if (partition->runs().turns().kept_until_ns() != 0) GiveWayTo(*partition, origin);
        Wait(client);
        HoldAt(partition, std::move(admission));
        return false;
      }
      if (!admission.runs() || !MayRunIn(partition)) {
        WaitForLeaders(client);
        return false;
      }
    }
    for (Partition* const partition : partitions) {
      partition->latches().NoteLocalRuns();
      partition->runs().turns().NoteCame(origin);
    }
    deadline_ms_ = 0;
    Caller caller = request_.of_peer.has_value() ? request_.of_peer->caller : CallerOf(*client);
    if (request_.may_block() && request_.may_be_done && WasServed(partitions, caller)) {
      EndWithError(client, std::string(kInDoubt));
      return false;
    }
    caller.reader = 0;  // only this core knows the client
    caller.in_transaction = request_.in_transaction;
    caller.retry = in_line_;
    caller.has_waited |= request_.has_waited;
    if (request_.once.has_value()) caller.once = &*request_.once;
    if (MayWrite(requests)) {
      for (const uint32_t id : request_.partitions) NoteWriteHere(client, id);
    }
    Partition* const first = HomeOf(partitions);
    std::vector<std::string> replies;
    const auto local_txn = std::make_shared<LocalTxn>(partitions, first);
    ExecResult result =
        first->ExecuteTransaction(requests, caller, request_.watched, &replies, local_txn);
    kept_values_.clear();
    // A distributed attempt with ONCE leaves no mark. Only a wait proves that there is no receipt.
    if (result.blocked || (request_.may_block() && !request_.once)) request_.may_be_done = false;
    if (result.blocked) {
      LocalTxn::Blocked blocked = local_txn->TakeBlocked();
      // When a key has another type than it takes, those behind it may be right for it.
      for (Partition* const partition : partitions) {
        if (in_line_) partition->waits().ServeBehind(WaitingPlace(), blocked.wait.in_line);
      }
      Block(client, partitions, std::move(blocked));
      return true;
    }
    End();
    if (!result.suspended && !request_.may_be_done) {
      Answer(client, first, result, std::move(replies));
      return true;
    }
    Wait(client);
    if (result.suspended) {
      first->runs().WhenOver(std::bind_front(&MultiPartitionRun::TakeLate, shared_from_this(),
                                             first->host()->core(), first));
    } else {
      TakeLate(home_, first, std::move(result), std::move(replies));
    }
    return false;
  }

  // The request is over. On the thread of `here`, which has all its partitions.
  void TakeLate(CoreState* here, Partition* first, ExecResult result,
                std::vector<std::string> all) {
    if (here == home_ && !request_.may_be_done) return AnswerLate(first, result, std::move(all));
    // The client's core gets a result that waits for nothing. Without a partition it couldn't look
    // at gates, and a lost gate knows nothing of an earlier attempt.
    const ExecResult gated = result;
    result.partition = nullptr;
    result.others.clear();
    result.announces = false;
    auto then = [self = shared_from_this(), first, result, all = std::move(all)](
                    Client* client, std::string_view error) mutable {
      const bool is_refused = !result.refusal.empty() && !result.may_repeat;
      if (self->request_.may_be_done && (is_refused || !error.empty())) error = kInDoubt;
      if (!error.empty()) return self->Finish(client, PeerReply::Error(error));
      self->AnswerLate(first, result, std::move(all));
    };
    WhenFinalAt(here, home_, client_, gated, std::move(then));
  }

  void AnswerLate(Partition* first, const ExecResult& result, std::vector<std::string> replies) {
    Client* const client = home_->FindClient(client_);
    if (client == nullptr) return;
    if (result.may_repeat) {
      // A leader was lost meanwhile, and nothing of it is left.
      has_run_ = false;
      return request_.of_peer.has_value() ? Redirect() : WaitForLeaders(client);
    }
    Answer(client, first, result, std::move(replies));
    GoOn(client);
  }

  Core* const home_;
  const uint64_t client_;
  std::string user_;     // when it was let through; empty: everything is allowed
  uint64_t rights_ = 0;  // the revision of the rules by which it was let through
  MultiPartitionRequest request_;
  Args borrowed_;  // see Borrow
  // Its partitions, of which one may be sealed until Try has looked; their cores, in rising order.
  std::vector<Partition*> partitions_;
  std::vector<uint32_t> cores_;
  int64_t deadline_ms_ = 0;  // when a partition has to have a leader again; 0: all have
  bool waits_ = false;       // the client takes no other request
  bool fenced_ = false;      // earlier requests have run
  size_t missing_ = 0;       // cores that the fence hasn't come back from
  bool has_run_ = false;
  // Its watches have ended. Those of another node's client end when that node says so.
  bool unwatched_ = request_.of_peer.has_value();
  bool is_away_ = false;         // another node has it, or it runs distributed
  bool needs_one_node_ = false;  // it has turned out that it can't
  bool looks_again_ = false;
  std::weak_ptr<char> held_;  // lives while a partition has it in a line, and is going to call Try
  // Values that were loaded for it in one partition stay while it waits for those of the next.
  std::vector<ValuePin> kept_values_;
  bool in_line_ = false;    // waits for keys here
  uint32_t timed_at_ = 0;   // in_line_: the partition that ends the wait
  uint64_t slot_;           // where the reply is wanted, when the request waits for keys
  const int64_t began_ms_;  // monotonic
};

}  // namespace

void RunMultiPartition(Client* client, MultiPartitionRequest request) {
  auto run = std::make_shared<MultiPartitionRun>(*client, std::move(request));
  run->WatchLeader();
  run->Try();
}

void RunMultiPartitionCommand(Client* client, const Command& command, Args args,
                              std::vector<uint32_t> partitions) {
  if (Tracking::Remembers(*client)) client->core->tracking().Remember(client, command, args);
  MultiPartitionRequest request;
  request.partitions = std::move(partitions);
  request.commands.push_back({&command, client->db, {}});
  if (client->once != nullptr) request.once = *client->once;
  request.answer = [&command](Client* owner, const ExecResult& result,
                              std::vector<std::string> replies) {
    if (!result.refusal.empty()) {
      Reject(owner, &command, result.refusal);
    } else {
      AnswerMultiPartition(owner, result, std::move(replies[0]));
    }
  };
  request.answer_late = [](Client* owner, PeerReply reply) {
    owner->replies.Begin(nullptr)->append(reply.TakeBytes());
    FinishReply(owner);
  };
  const auto run = std::make_shared<MultiPartitionRun>(*client, std::move(request));
  run->Borrow(args);
  // A partition would make its payload around such an argument, without room for the part.
  if (client->core->large_argument.buffer != nullptr) run->KeepArgs();
  run->Try();
  // What will come back to the request holds it.
  if (run.use_count() > 1) run->KeepArgs();
}

}  // namespace holdfast::engine
