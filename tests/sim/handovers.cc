#include "handovers.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "world.h"

namespace holdfast::sim {
namespace {

constexpr uint32_t kCacheDatabase = 9;  // no other client uses it
constexpr size_t kCacheKeys = 60;
constexpr uint64_t kMostCacheValues = 400;
constexpr uint64_t kCacheThinkUs = 1000;  // at most

}  // namespace

// ---- The clients

CacheClients::CacheClients(Clients::Host* host, uint32_t ranges, bool spreads, uint64_t seed)
    : host_(host), rng_(seed), spreads_(spreads), far_(KeyOf(ranges - 1, ranges, "far", 0, 1)) {
  for (size_t i = 0; i < kCacheKeys; ++i) keys_.push_back({KeyOf(0, ranges, "c", i, kCacheKeys)});
}

void CacheClients::MakeDatabase(raft::NodeId node) {
  Request request;
  request.db = kCacheDatabase;
  request.commands = {{"flushdb", "memory"}};
  request.is_multi_partition = spreads_;
  ++unanswered_;
  host_->SendRequests(node, {request}, {0, kAddress, keys_.size()});
}

void CacheClients::Fill(raft::NodeId node) {
  for (size_t i = 0; i < keys_.size(); ++i) Send(node, i, {"set", keys_[i].name, "first"});
}

void CacheClients::Write(raft::NodeId node) {
  if (is_stopped_ || values_ >= kMostCacheValues) return;
  host_->After(rng_.Below(kCacheThinkUs), [this, node] { Write(node); });
  const size_t key = rng_.Below(keys_.size());
  if (keys_[key].is_busy) return;
  const std::string& name = keys_[key].name;
  const std::string value = "v" + std::to_string(++values_);
  const Command changes[] = {{"set", name, value}, {"append", name, value}, {"del", name}};
  Send(node, key, changes[rng_.Below(std::size(changes))]);
}

void CacheClients::ReadAll(raft::NodeId node) {
  for (size_t i = 0; i < keys_.size(); ++i) {
    if (!keys_[i].is_busy) Send(node, i, {});
  }
}

void CacheClients::Send(raft::NodeId node, size_t key, Command change) {
  const Command read = {"get", keys_[key].name};
  Request request;
  request.db = kCacheDatabase;
  request.commands = {read, change.empty() ? read : change};
  request.may_be_widened = false;
  if (spreads_ && !change.empty() && rng_.Chance(1, 4)) {
    request.commands.push_back({"incr", far_});
    request.is_multi_partition = true;
  }
  keys_[key].change = std::move(change);
  keys_[key].is_busy = true;
  ++unanswered_;
  host_->SendRequests(node, {request}, {0, kAddress, key});
}

void CacheClients::OnReply(const engine::ReplyAddress& address, const std::string& bytes) {
  resp::ReplyParser parser;
  CHECK(parser.Next(bytes) == resp::ParseOutcome::kRequest);
  const resp::Reply& reply = parser.reply();
  --unanswered_;
  had_error_ |= reply.is_error();
  if (reply.is_error() || address.slot == keys_.size()) return;
  Key& key = keys_[address.slot];
  key.is_busy = false;
  const std::string& found = reply.elements.at(0).string;  // no value is empty
  if (found.empty() && key.value.has_value()) ++keys_lost_;
  if (!found.empty() && found != key.value) {
    stale_value_ = key.name + " is " + found + " instead of " + key.value.value_or("missing");
  }
  const std::string verb = key.change.empty() ? "" : key.change[0];
  const std::string next = verb == "set"      ? key.change[2]
                           : verb == "append" ? found + key.change[2]
                           : verb == "del"    ? ""
                                              : found;
  key.value = next.empty() ? std::nullopt : std::optional(next);
}

// ---- The parcels

std::optional<std::string> ParcelFaults::Distort(std::string_view bytes) {
  if (bytes.empty()) return std::string();  // the probe
  std::optional<engine::Parcel> parcel = engine::DecodeParcel(bytes);
  CHECK(parcel.has_value());
  if (parcel->place.number == 0) {
    lost_ = 0;
    sent_keys_.clear();
  }
  if (loses_some_ && !parcel->is_last() && rng_.Chance(1, 6)) {
    ++lost_;
    return std::nullopt;
  }
  if (mutant_ == Mutant::kParcelGapAdopted) parcel->place.number -= lost_;
  if (mutant_ == Mutant::kChangeNotNoted) DropRepeatedKeys(&*parcel);
  return engine::EncodeParcel(*parcel);
}

std::vector<ParcelFaults::Sending> ParcelFaults::Carry(std::string_view bytes, Done done) {
  // Lost parcels are to reach the receiver's own rule, which a new copy would make up for.
  if (loses_some_ || mutant_ == Mutant::kParcelGapUntold) {
    done = [told = std::move(done)](engine::Arrival) mutable { told(engine::Arrival::kTaken); };
  }
  // The probe stands in for one that is lost.
  Sending own{Distort(bytes).value_or(""), std::move(done)};
  std::vector<Sending> sent;
  const bool is_overtaken = until_swap_ == 1;
  if (until_swap_ > 0) --until_swap_;
  if (is_overtaken) {
    overtaken_ = std::move(own);
    return sent;
  }
  if (overtaken_.has_value()) {
    std::swap(own.bytes, overtaken_->bytes);
    sent.push_back(std::move(*overtaken_));
    overtaken_.reset();
  }
  sent.push_back(std::move(own));
  return sent;
}

void ParcelFaults::DropRepeatedKeys(engine::Parcel* parcel) {
  if (parcel->keys.empty()) return;
  std::string keys;
  data::AppendPayloadHeader(&keys);
  const auto keep_if_new = [&](const data::Effect& effect) {
    if (sent_keys_.emplace(effect.key).second) data::AppendEffect(&keys, effect);
    return Status::Ok();
  };
  CHECK(data::ForEachEffect(parcel->keys, keep_if_new).ok());
  parcel->keys = std::move(keys);
}

void Node::HandOver(uint32_t partition, raft::NodeId to, std::string_view bytes,
                    ParcelFaults::Done done) {
  for (ParcelFaults::Sending& one : parcel_faults_.Carry(bytes, std::move(done))) {
    forwarding(0).HandOver(partition, to, one.bytes, std::move(one.done));
  }
}

// ---- The world

bool World::RunUntilCacheIsCalm(uint64_t crashes) {
  const uint64_t deadline_us = now_us_ + kConvergeUs;
  while (report_.violation.empty() && Crashes() == crashes) {
    const auto is_copying = [this](const auto& machine) {
      const uint32_t partition = truth_->map().first().id;
      return machine->node()->partition(partition)->handover().is_copying();
    };
    if (cache_->idle() && Converged() && std::ranges::none_of(machines_, is_copying)) return true;
    if (now_us_ > deadline_us) report_.Violation("a handover doesn't end:" + Describe());
    RunUntil(now_us_ + kLookUs);
  }
  return false;
}

void World::CheckHandover() {
  const uint64_t crashes = Crashes();
  cache_ = std::make_unique<CacheClients>(this, lineage_.ranges(),
                                          machines_.front()->options().spreads, rng_.Next());
  if (!RunUntilCacheIsCalm(crashes)) return;
  const uint32_t partition = truth_->map().first().id;
  Machine* const leader = Leader(partition);
  const std::vector<raft::NodeId> voters = leader->node()->group(partition).membership().voters;
  const raft::NodeId target = voters[rng_.Below(voters.size())];
  const raft::NodeId origin = voters[rng_.Below(voters.size())];
  if (target == leader->id()) return;
  const uint64_t term = leader->node()->group(partition).term();
  At(origin).node()->SetRetryTimeout(20'000);
  cache_->MakeDatabase(origin);
  if (!RunUntilCacheIsCalm(crashes) || cache_->had_error()) return;
  cache_->Fill(origin);
  if (!RunUntilCacheIsCalm(crashes)) return;

  enum class Fault : uint8_t { kNone, kLostParcels, kBrokenLinks, kNoTime, kSmallLastParcel };
  const Fault fault = mutant_ == Mutant::kParcelGapAdopted ? Fault::kLostParcels
                      : rng_.Chance(1, 3)                  ? Fault::kNone
                                                           : static_cast<Fault>(1 + rng_.Below(4));
  const uint64_t fault_us = rng_.Below(10 * weather_.latency_us + 1000);
  const bool swaps = fault == Fault::kNone && fault_us % 2 == 0;
  leader->Later(0, [=](Node* node) {
    if (swaps) node->parcel_faults().SwapTwo();
    node->SetParcelSizes({.usual = 200, .most = fault == Fault::kSmallLastParcel ? 600u : 60'000u});
    if (fault == Fault::kLostParcels) node->parcel_faults().LoseSome();
    const auto most_ms = static_cast<int64_t>(fault == Fault::kNoTime ? 1 + fault_us / 1000 : 5000);
    (void)node->partition(partition)->handover().Transfer(
        target, {.until_ms = node->clock().MonotonicMs() + most_ms});
  });
  cache_->Write(origin);
  RunUntil(now_us_ + fault_us);
  if (fault == Fault::kBrokenLinks) BreakLinksOf(target);
  RunUntil(now_us_ + 300'000);
  cache_->Stop();
  if (!RunUntilCacheIsCalm(crashes)) return;
  cache_->ReadAll(origin);
  if (!RunUntilCacheIsCalm(crashes)) return;

  if (!cache_->stale_value().empty()) {
    return report_.Violation("after a handover " + cache_->stale_value());
  }
  const bool has_moved =
      Leader(partition)->id() == target && At(target).node()->group(partition).term() == term + 1;
  if (fault != Fault::kNone || !has_moved || cache_->had_error()) return;
  if (cache_->keys_lost() > 0)
    return report_.Violation("a handover has lost keys, although all parcels have come");
  ++report_[Count::kHandoversWhole];
}

}  // namespace holdfast::sim
