// The services Lock and Election. They follow the recipe of etcd's clients, and so work together
// with those: each who wants `name` makes the key name/<lease>, and the oldest key has it.
#include <fmt/format.h>

#include <functional>
#include <memory>
#include <utility>

#include "engine/engine.h"
#include "etcd/connection.h"
#include "etcd/port.h"
#include "etcd/rights.h"
#include "etcd/services.h"

namespace holdfast::etcd {
namespace {

constexpr Error kSessionOver{Code::kUnknown, "mutex: session is expired"};
constexpr Error kNotLeader{Code::kUnknown, "election: not leader"};
constexpr Error kNobodyLeads{Code::kUnknown, "election: no leader"};
constexpr Error kNoLeaderKey{Code::kUnknown, R"("leader" field must be provided)"};
constexpr int64_t kOwnLeaseS = 60;  // of who names none
constexpr size_t kMostUnreadLeaders = size_t{16} << 10;
constexpr uint64_t kUnreadRestMs = 20;

// If the key was made at this revision; 0: if there is none.
pb::TxnRequest IfCreated(const std::string& key, int64_t revision) {
  pb::TxnRequest txn;
  pb::Compare* const compare = txn.add_compare();
  compare->set_key(key);
  compare->set_target(pb::Compare::CREATE);
  compare->set_create_revision(revision);
  return txn;
}

void AddPut(const pb::LeaderKey& own, const std::string& value, pb::TxnRequest* txn) {
  pb::PutRequest* const put = txn->add_success()->mutable_request_put();
  put->set_key(own.key());
  put->set_value(value);
  put->set_lease(own.lease());
}

data::NameRange LineOf(const Call& call, const std::string& name) {
  return NamesOf(call.prefix(), name + '/', EndOfPrefix(name + '/'));
}

// The oldest or the newest of those who want the name.
pb::RangeRequest* AddFirstOf(const std::string& name, pb::RangeRequest::Order order,
                             pb::TxnRequest* txn) {
  pb::RangeRequest* const range = txn->add_success()->mutable_request_range();
  range->set_key(name + '/');
  range->set_range_end(EndOfPrefix(range->key()));
  range->set_sort_target(pb::RangeRequest::CREATE);
  range->set_sort_order(order);
  range->set_limit(1);
  return range;
}

// Null: the first operation has found none.
const pb::KeyValue* KeyIn(const pb::TxnResponse& response) {
  const auto& keys = response.responses(0).response_range().kvs();
  return keys.empty() ? nullptr : &keys[0];
}

// `done` gets the revision of the first change behind `after`; 0 when that can't be told.
void AwaitChange(Call& call, data::NameRange names, int64_t after,
                 absl::AnyInvocable<void(int64_t)> done) {
  call.Ask(
      {"CHANGES", call.prefix(), "AFTER", std::to_string(after), "FROM", std::move(names.from),
       "TO", std::move(*names.to), "LIMIT", "1", "BLOCK", "0", "NOVALUES"},
      [&call, done = std::move(done)](const resp::Reply& reply) mutable {
        if (reply.is_error() && ErrorOf(reply.string) != kCompacted)
          return call.Finish(ErrorOf(reply.string));
        if (!call.StillLoggedIn()) return;
        const bool has_one = !reply.is_error() && !reply.elements[1].elements.empty();
        done(has_one ? reply.elements[1].elements[0].elements[3].integer : 0);
      },
      /*hears_errors=*/true);
}

// Deletes the key, unless another call with its lease may have been told that it has the lock: a
// later one, or an earlier one when nobody is ahead of it any more.
void LeaveLine(Port* port, const std::string& prefix, const pb::KeyValue& own) {
  pb::TxnRequest txn;
  pb::Compare* const compare = txn.add_compare();
  compare->set_key(own.key());
  compare->set_target(pb::Compare::MOD);
  compare->set_mod_revision(own.mod_revision());
  pb::Operation* deletion = txn.add_success();
  if (own.version() > 1) {
    pb::TxnRequest* const if_first = deletion->mutable_request_txn();
    *if_first = IfCreated(own.key().substr(0, own.key().rfind('/') + 1), own.create_revision() - 1);
    pb::Compare* const all = if_first->mutable_compare(0);
    all->set_range_end(EndOfPrefix(all->key()));
    all->set_result(pb::Compare::GREATER);
    deletion = if_first->add_failure();
  }
  deletion->mutable_request_delete_range()->set_key(own.key());
  port->SendUntilDone({"ETCD", "TXNDELETE", prefix, txn.SerializeAsString()});
}

// A client's place in the line. It is given up when the call ends before the client's turn.
class Place final : public Ongoing {
 public:
  using Won = absl::AnyInvocable<void(int64_t revision, const pb::LeaderKey& own)>;

  static void Take(Call& call, pb::Claim claim, Won won) {
    const data::NameRange line = LineOf(call, claim.name());
    const bool needs_lease = claim.lease() == 0;
    if (!Allows(call, "range", &line, engine::kMayRead) ||
        !Allows(call, "set", &line, engine::kMayWrite) ||
        (needs_lease && !Allows(call, "session|open"))) {
      return Deny(call);
    }
    if (claim.value().size() > data::kMaxHistoryValue) return call.Finish(kTooLarge);
    if (call.port().IsCongested(call.prefix())) return call.Finish(kTooManyRequests);
    auto place = std::make_unique<Place>(&call, std::move(claim), std::move(won));
    Place* const taken = place.get();
    call.ongoing = std::move(place);
    needs_lease ? taken->GrantLease() : taken->Enter();
  }

  Place(Call* call, pb::Claim claim, Won won)
      : call_(*call), claim_(std::move(claim)), won_(std::move(won)) {}
  ~Place() override {
    if (may_leave_) LeaveLine(&call_.port(), call_.prefix(), key_);
  }

 private:
  void GrantLease() {
    pb::GrantRequest grant;
    grant.set_ttl(kOwnLeaseS);
    RunStep<pb::LeaseResponse>(call_, "GRANT", grant, [this](int64_t, pb::LeaseResponse& lease) {
      claim_.set_lease(lease.id());
      Enter();
    });
  }

  // A key that is there keeps its place, but is written again: see LeaveLine.
  void Enter() {
    own_.set_name(claim_.name());
    own_.set_key(claim_.name() + fmt::format("/{:x}", claim_.lease()));
    own_.set_lease(claim_.lease());
    pb::TxnRequest txn;
    AddPut(own_, claim_.value(), &txn);
    txn.add_success()->mutable_request_range()->set_key(own_.key());
    auto entered = [this, port = &call_.port(), prefix = call_.prefix(),
                    weak = call_.weak_from_this()](const resp::Reply& reply) {
      const std::shared_ptr<Call> call = weak.lock();
      pb::TxnResponse response;
      if (reply.is_error() || !response.ParseFromString(reply.elements[1].string)) {
        if (call != nullptr)
          call->Finish(IsNotMade(reply.string) ? kNoLease : ErrorOf(reply.string));
        return;
      }
      const pb::KeyValue& key = response.responses(1).response_range().kvs(0);
      if (call == nullptr) return LeaveLine(port, prefix, key);
      key_ = key;
      may_leave_ = true;
      own_.set_rev(key.create_revision());
      AwaitTurn();
    };
    call_.port().Send({"ETCD", "TXN", call_.prefix(), txn.SerializeAsString()}, std::move(entered));
  }

  void AwaitTurn() {
    pb::TxnRequest txn = IfCreated(own_.key(), own_.rev());
    AddFirstOf(own_.name(), pb::RangeRequest::DESCEND, &txn)
        ->set_max_create_revision(own_.rev() - 1);
    RunTxn(call_, std::move(txn), [this](int64_t revision, pb::TxnResponse& response) {
      if (!response.succeeded()) return call_.Finish(kSessionOver);
      if (const pb::KeyValue* const before = KeyIn(response)) {
        return AwaitChange(call_, NamesOf(call_.prefix(), before->key(), ""), revision,
                           [this](int64_t) { AwaitTurn(); });
      }
      may_leave_ = false;
      won_(revision, own_);
    });
  }

  Call& call_;
  pb::Claim claim_;
  Won won_;
  pb::LeaderKey own_;
  pb::KeyValue key_;  // as Enter has left it
  bool may_leave_ = false;
};

// `done` gets null when nobody leads. `at`: a revision, or 0 for now.
void FindLeader(Call& call, Room* room, const std::string& name, int64_t at,
                absl::AnyInvocable<void(int64_t revision, const pb::KeyValue* leader)> done) {
  pb::TxnRequest txn;
  AddFirstOf(name, pb::RangeRequest::ASCEND, &txn)->set_revision(at);
  auto found = [at, done = std::move(done)](int64_t now, pb::TxnResponse& response) mutable {
    done(at != 0 ? at : now, KeyIn(response));
  };
  call.AwaitRoom(room, [&call, txn = std::move(txn), found = std::move(found)]() mutable {
    RunTxn(call, std::move(txn), std::move(found));
  });
}

void TellLeader(Call& call, int64_t revision, const pb::KeyValue& leader) {
  pb::LeaderResponse response;
  *response.mutable_kv() = leader;
  call.Send(revision, response);
}

// Runs `then` when the client has read most of what it was told.
void WhenRead(Call& call, const std::function<void()>& then) {
  if (call.unsent_bytes() <= kMostUnreadLeaders) return then();
  call.core().RunAfter(kUnreadRestMs, call.WhileAlive([&call, then] { WhenRead(call, then); }));
}

// Looks who leads at each change of the name's keys. `told`: the last leader's key and revision.
void ObserveAt(Call& call, const std::string& name, int64_t at,
               std::pair<std::string, int64_t> told) {
  call.when_compacted = [&call, name, told] {
    call.LeaveRoom();
    ObserveAt(call, name, 0, told);
  };
  FindLeader(call, call.connection().observers_room(), name, at,
             [&call, name, told](int64_t revision, const pb::KeyValue* leader) mutable {
               if (leader != nullptr && told != std::pair(leader->key(), leader->mod_revision())) {
                 told = {leader->key(), leader->mod_revision()};
                 TellLeader(call, revision, *leader);
               }
               WhenRead(call, [&call, name, revision, told] {
                 call.LeaveRoom();
                 AwaitChange(call, LineOf(call, name), revision, [&call, name, told](int64_t next) {
                   ObserveAt(call, name, next, told);
                 });
               });
             });
}

void AnswerDone(Call& call, pb::TxnRequest txn, const Error& unless_succeeded = {}) {
  RunTxn(call, std::move(txn),
         [&call, unless_succeeded](int64_t revision, pb::TxnResponse& response) {
           !response.succeeded() && unless_succeeded ? call.Finish(unless_succeeded)
                                                     : call.Answer(revision, pb::Done());
         });
}

}  // namespace

void Lock(Call& call, pb::Claim& request) {
  request.clear_value();
  Place::Take(call, std::move(request), [&call](int64_t revision, const pb::LeaderKey& own) {
    pb::LockResponse response;
    response.set_key(own.key());
    call.Answer(revision, response);
  });
}

void Unlock(Call& call, pb::UnlockRequest& request) {
  pb::TxnRequest txn;
  txn.add_success()->mutable_request_delete_range()->set_key(request.key());
  AnswerDone(call, std::move(txn));
}

void Campaign(Call& call, pb::Claim& request) {
  Place::Take(call, std::move(request), [&call](int64_t revision, const pb::LeaderKey& own) {
    pb::CampaignResponse response;
    *response.mutable_leader() = own;
    call.Answer(revision, response);
  });
}

void Proclaim(Call& call, pb::AsLeader& request) {
  if (!request.has_leader()) return call.Finish(kNoLeaderKey);
  if (request.leader().rev() == 0) return call.Finish(kNotLeader);
  pb::TxnRequest txn = IfCreated(request.leader().key(), request.leader().rev());
  AddPut(request.leader(), request.value(), &txn);
  AnswerDone(call, std::move(txn), kNotLeader);
}

void Resign(Call& call, pb::AsLeader& request) {
  if (!request.has_leader()) return call.Finish(kNoLeaderKey);
  pb::TxnRequest txn = IfCreated(request.leader().key(), request.leader().rev());
  txn.add_success()->mutable_request_delete_range()->set_key(request.leader().key());
  AnswerDone(call, std::move(txn));
}

void Leader(Call& call, pb::Claim& request) {
  FindLeader(call, call.connection().room(), request.name(), 0,
             [&call](int64_t revision, const pb::KeyValue* leader) {
               if (leader != nullptr) TellLeader(call, revision, *leader);
               call.Finish(leader != nullptr ? Error() : kNobodyLeads);
             });
}

void Observe(Call& call, pb::Claim& request) { ObserveAt(call, request.name(), 0, {}); }

}  // namespace holdfast::etcd
