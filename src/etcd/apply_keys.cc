// ETCD on keys. A request is planned before anything changes: all compares see the state before it,
// and whatever would fail is found then.
#include <algorithm>
#include <compare>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "etcd/handlers.h"
#include "etcd/store.h"
#include "request/key_events.h"

namespace holdfast::etcd {
namespace {

using engine::ExecContext;

bool Holds(const pb::Compare& compare, const data::Change& key) {
  const auto as_signed = [](uint64_t number) { return static_cast<int64_t>(number); };
  std::strong_ordering order = std::strong_ordering::equal;
  switch (compare.target()) {
    case pb::Compare::VERSION:
      order = int64_t{key.version} <=> compare.version();
      break;
    case pb::Compare::CREATE:
      order = as_signed(key.created) <=> compare.create_revision();
      break;
    case pb::Compare::MOD:
      order = as_signed(key.revision) <=> compare.mod_revision();
      break;
    case pb::Compare::LEASE:
      order = as_signed(key.session) <=> compare.lease();
      break;
    default:
      order = key.value <=> compare.value();
  }
  switch (compare.result()) {
    case pb::Compare::EQUAL:
      return order == 0;
    case pb::Compare::GREATER:
      return order > 0;
    case pb::Compare::LESS:
      return order < 0;
    default:
      return order != 0;
  }
}

class KeyRun {
 public:
  explicit KeyRun(ExecContext& ctx) : store_(ctx), ctx_(ctx) {}

  template <typename Request, typename Response>
  void Run() {
    Request request;
    if (!store_.Open(&request) || ctx_.NeedsTime(KeysSeenBy(request))) return;
    store_.DeleteExpired(request);
    if (const Error error = Plan(request)) return store_.Fail(error);
    Response response;
    Apply(request, &response);
    if (!IsTooLarge()) return store_.Reply(response, lacks_past_);
    ctx_.reply.Null();
    (void)ctx_.ReplyTooLong(0);  // takes everything back
  }

 private:
  // The places of some names in the order of all.
  struct Ranks {
    uint64_t begin = 0;
    uint64_t end = 0;
    uint64_t size() const { return end - begin; }
  };

  template <typename Request>
  Ranks RanksOf(const Request& request) const {
    const data::NameRange names = NamesOf(store_.prefix, request);
    return {store_.index().RankOf(names.from), store_.index().RankOf(*names.to)};
  }
  data::Change KeyAt(uint64_t rank) const {
    ctx_.GiveWay();
    return commands::PresentKey(store_.database(), *store_.index().names.At(rank).object);
  }
  std::string NameOf(const pb::PutRequest& put) const {
    return std::string(store_.prefix).append(put.key());
  }
  bool IsTooLarge() const { return bytes_ > MostResponseBytes(ctx_.config()); }

  // ---- How long it takes, as far as it only reads

  uint64_t KeysSeenBy(const pb::RangeRequest& range) const {
    return range.range_end().empty() ? 1 : std::min(RanksOf(range).size(), ScanOf(range).most);
  }
  uint64_t KeysSeenBy(const pb::TxnRequest& txn) const {
    uint64_t keys = 0;
    for (const pb::Compare& compare : txn.compare())
      keys += compare.range_end().empty() ? 1 : RanksOf(compare).size();
    for (const Operations* const list : {&txn.success(), &txn.failure()}) {
      for (const pb::Operation& operation : *list) {
        if (operation.has_request_range()) keys += KeysSeenBy(operation.request_range());
        if (operation.has_request_txn()) keys += KeysSeenBy(operation.request_txn());
      }
    }
    return keys;
  }
  uint64_t KeysSeenBy(const google::protobuf::MessageLite&) const { return 0; }

  // ---- Planning

  bool Succeeds(const pb::Compare& compare) const {
    const Ranks ranks = RanksOf(compare);
    if (ranks.size() == 0) return compare.target() != pb::Compare::VALUE && Holds(compare, {});
    for (uint64_t rank = ranks.begin; rank < ranks.end; ++rank) {
      if (!Holds(compare, KeyAt(rank))) return false;
    }
    return true;
  }

  Error Plan(const pb::RangeRequest& range) {
    if (range.revision() > store_.revision()) return kFuture;
    const bool is_past = range.revision() > 0 && range.revision() < store_.revision();
    return is_past && range.revision() < std::max(store_.begin(), store_.FindCompacted())
               ? kCompacted
               : Error();
  }

  Error Plan(const pb::PutRequest& put) {
    if (const Error error = put.lease() == 0 ? Error() : PlanLease(put)) return error;
    const bool needs_key = put.ignore_value() || put.ignore_lease();
    return needs_key && !ctx_.Peek(NameOf(put)) ? kKeyNotFound : Error();
  }

  Error PlanLease(const pb::PutRequest& put) {
    const engine::Key lease = store_.FindLease(put.lease());
    if (!lease) return kNoLease;
    const std::string key_name = NameOf(put);
    const engine::Key key = ctx_.Peek(key_name);
    if (key && ctx_.ExpireAt(key) == -put.lease()) return {};
    if (ctx_.CountOfSession(lease) + new_keys_[put.lease()]++ < engine::kMaxSessionKeys) return {};
    return {Code::kResourceExhausted, "the lease has 10000 keys already: grant another one"};
  }

  Error Plan(const pb::DeleteRequest&) const { return {}; }

  Error Plan(const pb::TxnRequest& txn) {
    const bool succeeds =
        std::ranges::all_of(txn.compare(), [this](const auto& one) { return Succeeds(one); });
    path_.push_back(succeeds);
    for (const pb::Operation& operation : succeeds ? txn.success() : txn.failure()) {
      const Error error = operation.has_request_range() ? Plan(operation.request_range())
                          : operation.has_request_put() ? Plan(operation.request_put())
                          : operation.has_request_txn() ? Plan(operation.request_txn())
                                                        : Error();
      if (error) return error;
    }
    return {};
  }

  // ---- Applying

  void Apply(const pb::RangeRequest& range, pb::RangeResponse* response) {
    if (range.revision() > 0 && range.revision() < store_.revision()) {
      lacks_past_ = true;
      return response->set_count(kInThePast);
    }
    const Ranks ranks = RanksOf(range);
    const Scan scan = ScanOf(range);
    std::vector<data::Change> keys;
    for (uint64_t i = 0; i < std::min(ranks.size(), scan.most); ++i) {
      keys.push_back(KeyAt(scan.reverse ? ranks.end - 1 - i : ranks.begin + i));
    }
    response->set_count(static_cast<int64_t>(ranks.size()));
    bytes_ += Select(store_.prefix, range, std::move(keys), response);
  }

  void Apply(const pb::PutRequest& put, pb::PutResponse* response) {
    const std::string name = NameOf(put);
    engine::Key key = ctx_.FindForWrite(name);
    if (key && put.prev_kv()) {
      WriteKey(store_.prefix, commands::PresentKey(store_.database(), *key.object),
               /*with_value=*/true, response->mutable_prev_kv());
      bytes_ += response->prev_kv().value().size();
    }
    const engine::Expiry expiry =
        put.ignore_lease() ? engine::Expiry::Keep() : store_.EndWith(put.lease());
    const std::string kept(put.ignore_value() ? key.object->value() : std::string_view());
    ctx_.Put(&key, data::ObjectType::kString, put.ignore_value() ? kept : put.value(), expiry);
    ctx_.Notify(key, engine::kStringEvents, "set");
  }

  void Apply(const pb::DeleteRequest& request, pb::DeleteResponse* response) {
    const Ranks ranks = RanksOf(request);
    for (uint64_t left = ranks.size(); left > 0 && !IsTooLarge(); --left) {
      const data::Change first = KeyAt(ranks.begin);
      if (request.prev_kv()) {
        WriteKey(store_.prefix, first, /*with_value=*/true, response->add_prev_kvs());
        bytes_ += first.name.size() + first.value.size();
      }
      const std::string name(first.name);
      engine::Key key = ctx_.FindForWrite(name);
      ctx_.Delete(&key);
      ctx_.Notify(key, engine::kGenericEvents, "del");
    }
    response->set_deleted(static_cast<int64_t>(ranks.size()));
  }

  void Apply(const pb::TxnRequest& txn, pb::TxnResponse* response) {
    response->set_succeeded(path_.front());
    path_.pop_front();
    const auto apply = [this](const auto& request, auto* outcome) {
      Apply(request, outcome);
      outcome->mutable_header()->set_revision(store_.revision());
    };
    for (const pb::Operation& operation : response->succeeded() ? txn.success() : txn.failure()) {
      if (IsTooLarge()) return;
      pb::Outcome* const outcome = response->add_responses();
      if (operation.has_request_range()) {
        apply(operation.request_range(), outcome->mutable_response_range());
      } else if (operation.has_request_put()) {
        apply(operation.request_put(), outcome->mutable_response_put());
      } else if (operation.has_request_delete_range()) {
        apply(operation.request_delete_range(), outcome->mutable_response_delete_range());
      } else {
        outcome->mutable_response_txn()->mutable_header();  // empty, as etcd's
        Apply(operation.request_txn(), outcome->mutable_response_txn());
      }
    }
  }

  Store store_;
  ExecContext& ctx_;
  std::map<int64_t, size_t> new_keys_;  // that are planned, by lease
  std::deque<bool> path_;               // whether each transaction on the way succeeds
  uint64_t bytes_ = 0;                  // of the response, roughly
  bool lacks_past_ = false;
};

void ApplyRange(ExecContext& ctx) { KeyRun(ctx).Run<pb::RangeRequest, pb::RangeResponse>(); }
void ApplyPut(ExecContext& ctx) { KeyRun(ctx).Run<pb::PutRequest, pb::PutResponse>(); }
void ApplyDelete(ExecContext& ctx) { KeyRun(ctx).Run<pb::DeleteRequest, pb::DeleteResponse>(); }
void ApplyTxn(ExecContext& ctx) { KeyRun(ctx).Run<pb::TxnRequest, pb::TxnResponse>(); }

void ApplyCompact(ExecContext& ctx) {
  Store store(ctx);
  pb::AtRevision request;
  if (!store.Open(&request)) return;
  if (request.revision() > store.revision()) return store.Fail(kFuture);
  if (request.revision() <= store.FindCompacted() || request.revision() < store.begin())
    return store.Fail(kCompacted);
  store.Compact(request.revision());
  store.Reply(pb::Done());
}

constexpr std::string_view kEtcdHelp[] = {
    "(none for clients)",
    "    Nodes run these for their etcd-port. Use a client of etcd there.",
};

constexpr commands::Row kKeyRows[] = {
    commands::Container("etcd", "0.3.0", "What nodes run for the clients of their etcd port",
                        kEtcdHelp),
    commands::HelpRow("etcd|help", "0.3.0"),
    EtcdRow("etcd|range", engine::kReadonly, ApplyRange, "Runs etcd's Range"),
    EtcdRow("etcd|put", engine::kWrite | engine::kDenyOom, ApplyPut, "Runs etcd's Put"),
    EtcdRow("etcd|delete", engine::kWrite, ApplyDelete, "Runs etcd's DeleteRange"),
    EtcdRow("etcd|txn", engine::kWrite | engine::kDenyOom, ApplyTxn,
            "Runs a Txn of etcd that may put keys"),
    EtcdRow("etcd|txndelete", engine::kWrite, ApplyTxn,
            "Runs a Txn of etcd that may only delete keys"),
    EtcdRow("etcd|txnread", engine::kReadonly, ApplyTxn, "Runs a Txn of etcd that only reads"),
    EtcdRow("etcd|compact", engine::kWrite, ApplyCompact, "Runs etcd's Compact"),
};

}  // namespace

commands::Rows KeyRows() { return kKeyRows; }

}  // namespace holdfast::etcd
