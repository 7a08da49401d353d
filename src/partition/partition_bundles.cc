// Runs the first requests of a bundle (dispatch/bundles.h). They are a transaction to the log, and
// separate requests to all that clients see: each has its own revision, and the bundle ends where
// anything would have to happen between two of them.
#include <algorithm>
#include <array>
#include <utility>

#include "base/check.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"

namespace holdfast::engine {
namespace {

// With more it ends, so that replies can't pile up for a client that doesn't read them.
constexpr size_t kMostBundleReplyBytes = size_t{256} << 10;
constexpr int64_t kLongestBundleNs = 5'000'000;

// The keys of some consecutive requests, which are fetched into the processor's cache together.
class FetchedKeys {
 public:
  static constexpr size_t kCount = 16;

  // `local_txn` may be null.
  void Fetch(std::span<const Request> requests, const Partition& home, const LocalTxn* local_txn) {
    requests = requests.first(std::min(requests.size(), kCount));
    const auto hash = [&home](const Request& one) { return home.keyspace().Hash(one.args[1]); };
    std::ranges::transform(requests, keys_.begin(), hash);
    std::array<data::HashedKey, kCount> by_owner = keys_;
    for (std::span rest(by_owner.data(), requests.size()); !rest.empty();) {
      const Partition& owner = local_txn == nullptr ? home : *local_txn->Of(rest.front().slot);
      const auto is_own = [&owner](const data::HashedKey& key) { return owner.Owns(key.slot); };
      CHECK(is_own(rest.front()));
      const auto others = std::partition(rest.begin(), rest.end(), is_own);
      owner.keyspace().Logical(requests.front().db)->table.Prefetch({rest.begin(), others});
      rest = {others, rest.end()};
    }
  }
  const data::HashedKey& operator[](size_t position) const { return keys_[position % kCount]; }

 private:
  std::array<data::HashedKey, kCount> keys_;
};

}  // namespace

ExecResult Partition::RunBundle(std::span<Partition* const> all, std::span<const Request> requests,
                                const Caller& caller, std::vector<std::string>* replies,
                                std::shared_ptr<LocalTxn> local_txn) {
  LocalTxn* const txn = local_txn.get();
  Outcome outcome;
  outcome.local_txn = txn;
  outcome.client = caller.client;
  outcome.may_postpone = true;
  if (txn == nullptr) NoteBegin();
  const auto takes_it = [](Partition* one) {
    return one->runs_.idle() && !one->declines_bundles();
  };
  if (!std::ranges::all_of(all, takes_it)) requests = {};
  replies->reserve(requests.size());
  FetchedKeys keys;
  SharedWork shared{.clock_ns = host_->clock().MonotonicNs()};
  const int64_t until_ns = shared.clock_ns + kLongestBundleNs;
  size_t bytes = 0;
  for (size_t i = 0; i < requests.size(); ++i) {
    const Request& request = requests[i];
    if (i % FetchedKeys::kCount == 0) keys.Fetch(requests.subspan(i), *this, txn);
    Partition* const owner = txn == nullptr ? this : txn->Of(keys[i].slot);
    if (i > 0 && !owner->keyspace_->map().histories.empty()) {
      for (Partition* const partition : all) partition->histories_.EndTransaction();
      if (txn != nullptr) Histories::BeginTogether(txn->partitions());
    }
    shared.key = &keys[i];
    outcome.shared = &shared;
    outcome.reply_bytes = 0;
    owner->Run(request, caller, {}, &replies->emplace_back(), &outcome);
    if (!outcome.failure.empty()) {
      replies->clear();
      return runs_.UndoFailed(request, caller, std::move(outcome), std::move(local_txn));
    }
    bytes += replies->back().size();
    // The log has to take the replies of the writes.
    const bool crowds_out_writes =
        outcome.wrote && bytes > Notes::kMostReplyBytes && !request.command->may_write();
    if (outcome.postponed || outcome.too_long || crowds_out_writes) {
      replies->pop_back();
      outcome.too_long = false;
      break;
    }
    if (owner->waits_.has_ready_keys()) break;
    if (bytes > kMostBundleReplyBytes || shared.clock_ns > until_ns) break;
  }
  return EndTransaction(caller, *replies, &outcome);
}

}  // namespace holdfast::engine
