// The service KV. A request is checked here and applied by the leader; what it reads of the past is
// filled in here afterwards.
#include <algorithm>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "engine/engine.h"
#include "etcd/connection.h"
#include "etcd/handlers.h"
#include "etcd/port.h"
#include "etcd/rights.h"
#include "etcd/services.h"

namespace holdfast::etcd {
namespace {

// How many keys the response may have; 3 stands for any more.
constexpr int kManyKeys = 3;
int KeysIn(const pb::RangeRequest& range) {
  if (range.count_only()) return 0;
  return range.range_end().empty() || range.limit() == 1 ? 1 : kManyKeys;
}
int KeysIn(const pb::PutRequest& put) { return put.prev_kv() ? 1 : 0; }
int KeysIn(const pb::DeleteRequest& request) {
  return !request.prev_kv() ? 0 : request.range_end().empty() ? 1 : kManyKeys;
}
int KeysIn(const pb::TxnRequest& txn) {
  int most = 0;
  for (const Operations* const list : {&txn.success(), &txn.failure()}) {
    int keys = 0;
    for (const pb::Operation& one : *list) {
      keys += one.has_request_range() ? KeysIn(one.request_range())
              : one.has_request_txn()
                  ? KeysIn(one.request_txn())
                  : KeysIn(one.request_put()) + KeysIn(one.request_delete_range());
    }
    most = std::max(most, keys);
  }
  return std::min(most, kManyKeys);
}

// Runs `run(call, request)` when there is room for its answer.
template <typename Request, typename Run>
void WithRoom(Call& call, Request& request, Run run) {
  const int keys = KeysIn(request);
  if (keys == 0) return run(call, std::move(request));
  call.AwaitRoom(
      keys == kManyKeys ? call.port().room() : call.connection().room(),
      [&call, request = std::move(request), run]() mutable { run(call, std::move(request)); });
}

// Whether `is_so` holds for an operation of either list, however deep.
template <typename Predicate>
bool HasOperation(const pb::TxnRequest& txn, const Predicate& is_so) {
  const auto has = [&is_so](const pb::Operation& operation) {
    return operation.has_request_txn() ? HasOperation(operation.request_txn(), is_so)
                                       : is_so(operation);
  };
  return std::ranges::any_of(txn.success(), has) || std::ranges::any_of(txn.failure(), has);
}

// A transaction whose response lacks some of the past.
struct Incomplete {
  pb::TxnRequest request;
  pb::TxnResponse response;
  int64_t revision = 0;
  std::vector<std::pair<const pb::RangeRequest*, pb::RangeResponse*>> gaps;
  TxnDone done;

  void FindGaps(const pb::TxnRequest& txn, pb::TxnResponse* outcomes) {
    const Operations& operations = outcomes->succeeded() ? txn.success() : txn.failure();
    for (int i = 0; i < operations.size(); ++i) {
      pb::Outcome* const outcome = outcomes->mutable_responses(i);
      if (outcome->has_response_txn()) {
        FindGaps(operations[i].request_txn(), outcome->mutable_response_txn());
      } else if (outcome->response_range().count() == kInThePast) {
        gaps.emplace_back(&operations[i].request_range(), outcome->mutable_response_range());
      }
    }
  }
};

void FillGaps(Call& call, std::unique_ptr<Incomplete> txn) {
  if (txn->gaps.empty()) return txn->done(txn->revision, txn->response);
  if (txn->response.ByteSizeLong() > MostResponseBytes(call.core().config())) {
    return call.Finish(ErrorOf(engine::kReplyTooLong));
  }
  const pb::RangeRequest& range = *txn->gaps.back().first;
  ReadPast(call, range, [&call, txn = std::move(txn)](pb::RangeResponse& past) mutable {
    *past.mutable_header() = txn->gaps.back().second->header();
    txn->gaps.back().second->Swap(&past);
    txn->gaps.pop_back();
    FillGaps(call, std::move(txn));
  });
}

void ReadAtLeader(Call& call, pb::RangeRequest request) {
  std::vector<std::string> command = {"ETCD", "RANGE", call.prefix(), request.SerializeAsString()};
  call.Ask(std::move(command), [&call, request = std::move(request)](const resp::Reply& reply) {
    const int64_t revision = reply.elements[0].integer;
    if (reply.elements[2].integer == 0) return call.Answer(revision, reply.elements[1].string);
    ReadPast(call, request,
             [&call, revision](pb::RangeResponse& past) { call.Answer(revision, past); });
  });
}

void ReadOwnCopy(Call& call, pb::RangeRequest request) {
  FindOwnCopy(call, [&call, request = std::move(request)](const OwnCopy& copy) mutable {
    if (copy.revision == 0) return call.Finish(kNoLeader);
    if (request.revision() > copy.revision) return call.Finish(kFuture);
    if (request.revision() <= 0) request.set_revision(copy.revision);
    ReadPast(call, request,
             [&call, now = copy.revision](pb::RangeResponse& keys) { call.Answer(now, keys); });
  });
}

// False: the call is finished.
template <typename Request>
bool Admits(Call& call, const Request& request, const Error& fault) {
  if (fault) {
    call.Finish(fault);
  } else if (!Allows(call, request)) {
    Deny(call);
  }
  return !call.is_finished();
}

}  // namespace

void AnswerBy(Call& call, std::string step, const google::protobuf::MessageLite& request) {
  call.Ask({"ETCD", std::move(step), call.prefix(), request.SerializeAsString()},
           [&call](const resp::Reply& reply) {
             call.Answer(reply.elements[0].integer, reply.elements[1].string);
           });
}

void FindRevision(Call& call, absl::AnyInvocable<void(int64_t)> done) {
  RunStep<pb::Nothing>(call, "TXNREAD", pb::TxnRequest(),
                       [done = std::move(done)](int64_t now, pb::Nothing&) mutable { done(now); });
}

void RunTxn(Call& call, pb::TxnRequest request, TxnDone done) {
  if (!Admits(call, request, Check(request, call.core().config().etcd_max_txn_ops))) return;
  // What only deletes or reads goes on when memory or disk are full.
  const bool puts = HasOperation(request, std::mem_fn(&pb::Operation::has_request_put));
  const bool writes =
      puts || HasOperation(request, std::mem_fn(&pb::Operation::has_request_delete_range));
  auto txn = std::make_unique<Incomplete>();
  txn->request = std::move(request);
  txn->done = std::move(done);
  const pb::TxnRequest& kept = txn->request;
  RunStep<pb::TxnResponse>(
      call,
      puts     ? "TXN"
      : writes ? "TXNDELETE"
               : "TXNREAD",
      kept,
      [&call, writes, txn = std::move(txn)](int64_t revision, pb::TxnResponse& response) mutable {
        txn->revision = revision;
        txn->response = std::move(response);
        txn->FindGaps(txn->request, &txn->response);
        // The past may be compacted before it is read.
        call.has_written |= writes && !txn->gaps.empty();
        FillGaps(call, std::move(txn));
      });
}

void Range(Call& call, pb::RangeRequest& request) {
  if (!Admits(call, request, Check(request))) return;
  const bool doubts_users = call.core().access().doubts_users();
  if (doubts_users && !request.serializable()) return call.Finish(kNoLeader);
  // The leader has the keys in memory, so it is asked while there is one.
  if (!doubts_users && (!request.serializable() || !call.port().HasNoLeader(call.prefix())))
    return WithRoom(call, request, ReadAtLeader);
  // The port's room may be full of reads that wait for a leader.
  call.AwaitRoom(call.connection().room(), [&call, request] { ReadOwnCopy(call, request); });
}

void Put(Call& call, pb::PutRequest& request) {
  if (!Admits(call, request, Check(request))) return;
  WithRoom(call, request,
           [](Call& same, const pb::PutRequest& put) { AnswerBy(same, "PUT", put); });
}

void Delete(Call& call, pb::DeleteRequest& request) {
  if (!Admits(call, request, Check(request))) return;
  WithRoom(call, request,
           [](Call& same, const pb::DeleteRequest& range) { AnswerBy(same, "DELETE", range); });
}

void Txn(Call& call, pb::TxnRequest& request) {
  WithRoom(call, request, [](Call& same, pb::TxnRequest txn) {
    RunTxn(same, std::move(txn), [&same](int64_t revision, pb::TxnResponse& response) {
      same.Answer(revision, response);
    });
  });
}

void Compact(Call& call, pb::AtRevision& request) {
  Allows(call, "history|trim") ? AnswerBy(call, "COMPACT", request) : Deny(call);
}

void Import(Call& call, pb::ImportRequest& request) {
  const data::NameRange all = NamesOf(call.prefix(), kToTheEnd, kToTheEnd);
  // Asked without keys, too, since a role's range would do for any command.
  const bool may = Allows(call, "restore") && Allows(call, "restore", &all, engine::kMayWrite);
  may ? AnswerBy(call, "IMPORT", request) : Deny(call);
}

}  // namespace holdfast::etcd
