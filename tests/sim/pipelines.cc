#include "pipelines.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "request/errors.h"
#include "script.h"

namespace holdfast::sim {
namespace {

constexpr size_t kMostPipelined = 600;

}  // namespace

Pipelines::Pipelines(Clients::Host* host, const Options& options, uint64_t seed, Report* report)
    : host_(host),
      options_(options),
      rng_(seed),
      report_(report),
      kinds_{Kind::kPlain},
      once_percent_(rng_.Below(3) * 45),
      think_us_(20'000 + rng_.Below(100'000)) {
  for (uint64_t n = 1 + rng_.Below(6); n > 0; --n) {
    kinds_.push_back(static_cast<Kind>(rng_.Below(static_cast<uint64_t>(Kind::kCount))));
  }
}

void Pipelines::Next() {
  if (stopped_ || asked_.size() >= kMostPipelined) return;
  range_ = static_cast<uint32_t>(rng_.Below(options_.ranges));
  std::vector<Request> requests;
  for (uint64_t n = 1 + rng_.Below(6); n > 0; --n) AddRequests(&requests);
  const uint64_t pause_us = rng_.Chance(1, 2) ? 1 : 1 + rng_.Below(40'000);
  for (Request& request : requests) {
    request.pause_us = rng_.Below(pause_us);
    request.awaits_replies = rng_.Chance(1, 6);
    if (rng_.Chance(once_percent_, 100)) request.once = Unique();
    if (options_.brief_receipts && rng_.Chance(2, 3)) {
      request.keep_ms = 10 + static_cast<int64_t>(rng_.Below(500));
    }
  }
  Send(host_->AnyNode(), requests);
  if (options_.spreads && rng_.Chance(1, 2)) Observe(requests);
  host_->After(rng_.Below(think_us_), [this] { Next(); });
}

void Pipelines::Observe(const std::vector<Request>& requests) {
  std::vector<Request> reads;
  for (const Request& request : requests | std::views::reverse) {
    for (const linear::ListStep& step : request.steps) {
      if (step.kind != linear::ListStep::Kind::kAppend || reads.size() == 3) continue;
      AddStep(&reads.emplace_back(), step.list, /*appends=*/false);
    }
  }
  if (reads.size() < 2) return;
  host_->After(rng_.Below(rng_.Chance(1, 2) ? 5000 : 100'000), [this, reads] {
    if (!stopped_) Send(host_->AnyNode(), reads);
  });
}

void Pipelines::Send(raft::NodeId node, const std::vector<Request>& requests) {
  const size_t first = asked_.size();
  for (const Request& request : requests) asked_.push_back({request, first, host_->now_us()});
  host_->SendRequests(node, requests, {0, kAddress, first});
}

// ---- What is asked

void Pipelines::AddRequests(std::vector<Request>* requests) {
  const Kind kind = kinds_[rng_.Below(kinds_.size())];
  if (kind == Kind::kBlocking) return requests->push_back(OnQueues());
  Request request = OnLists(kind == Kind::kPlain ? 1 : 2 + rng_.Below(2));
  if (kind == Kind::kWatched) {
    const std::string& list = request.steps[0].list;
    requests->emplace_back().commands = {{"watch", list}};
    AddStep(&requests->emplace_back(), list, /*appends=*/false);
  } else if (kind == Kind::kScript) {
    std::vector<std::string> declared;
    for (const linear::ListStep& step : request.steps) {
      if (declared.empty() || rng_.Chance(1, 2)) declared.push_back(step.list);
    }
    request.commands = {ScriptOf(request.commands, declared, /*pauses=*/rng_.Chance(1, 4))};
  }
  requests->push_back(std::move(request));
}

std::string Pipelines::AnyKey(const std::string& name) {
  const bool leaves = options_.spreads && rng_.Chance(1, 2);
  const uint32_t range = leaves ? static_cast<uint32_t>(rng_.Below(options_.ranges)) : range_;
  return lists_.try_emplace(name + KeyOf(range, options_.ranges, "p", 0, 1)).first->first;
}

void Pipelines::AddStep(Request* request, const std::string& list, bool appends) {
  using Step = linear::ListStep;
  Clients::AddStep(request, appends ? Step{Step::Kind::kAppend, list, Unique()}
                                    : Step{Step::Kind::kRead, list, {}});
}

Request Pipelines::OnLists(uint64_t steps) {
  // New lists now and then keep the replies short, which receipts put into the log.
  const std::string name = "list" + std::to_string(asked_.size() / 50);
  Request request;
  for (; steps > 0; --steps) AddStep(&request, AnyKey(name), rng_.Chance(2, 3));
  return request;
}

Request Pipelines::OnQueues() {
  Request request;
  if (rng_.Chance(1, 2)) {
    request.commands = {{"rpush", AnyKey("queue"), Unique()}};
    return request;
  }
  const std::string seconds = rng_.Chance(1, 20) ? "6" : "0." + std::to_string(1 + rng_.Below(9));
  // Each BLMOVE has a list of its own, which shows what it has taken.
  request.commands = {
      rng_.Chance(1, 4)
          ? Command{"blpop", AnyKey("queue"), AnyKey("queue"), seconds}
          : Command{"blmove", AnyKey("queue"), AnyKey("got" + Unique()), "left", "right", seconds}};
  if (rng_.Chance(1, 4)) {
    request.cancel = static_cast<engine::PeerCancelMode>(1 + rng_.Below(3));
    request.cancel_us = rng_.Below(rng_.Chance(1, 2) ? 5000 : 500'000);
  }
  return request;
}

// ---- Replies

void Pipelines::OnReply(const engine::ReplyAddress& address, const std::string& bytes) {
  Asked& asked = asked_[address.slot];
  resp::ReplyParser parser;
  if (parser.Next(bytes) != resp::ParseOutcome::kRequest || parser.consumed() != bytes.size()) {
    return Violation("a reply that is no RESP: " + bytes, asked);
  }
  report_->Note(Hash64(bytes, address.slot));
  const resp::Reply& reply = asked.reply = std::move(parser.reply());
  asked.end_us = host_->now_us();
  if (reply.is_error() && engine::SaysInDoubt(reply.string)) {
    ++(*report_)[Count::kPipelinedInDoubt];
    return;
  }
  // A null says that a watched key has changed, or that the wait has ended.
  if (reply.is_error() || reply.is_null()) {
    asked.outcome = linear::Outcome::kFailed;
    ++(*report_)[Count::kPipelinedRefused];
    const bool is_unblocked =
        asked.request.cancel.has_value() && reply.string == engine::kUnblocked;
    if (reply.is_error() && !engine::SaysUndone(reply.string) && !is_unblocked) {
      Violation("an unexpected error", asked);
    }
    return;
  }
  asked.outcome = linear::Outcome::kOk;
  ++(*report_)[Count::kPipelined];
  NoteOvertaken(address.slot);
  std::vector<linear::ListStep>& steps = asked.request.steps;
  for (size_t i = 0; i < steps.size(); ++i) {
    if (!Clients::TakeStep(&steps[i], steps.size() == 1 ? reply : reply.elements.at(i))) {
      Violation("a reply of another kind", asked);
    }
  }
  if (address.slot < first_last_read_) return;
  std::vector<std::string>& elements = lists_[asked.request.commands[0][1]].emplace();
  for (const resp::Reply& element : reply.elements) elements.push_back(element.string);
}

bool Pipelines::ReadEverything(const std::vector<raft::NodeId>& leaders) {
  first_last_read_ = std::min(first_last_read_, asked_.size());
  std::map<raft::NodeId, std::vector<Request>> reads;
  for (const auto& [name, elements] : lists_) {
    if (elements.has_value()) continue;
    Request& read = reads[leaders[KeySlot(name) * options_.ranges / kSlots]].emplace_back();
    AddStep(&read, name, /*appends=*/false);
    if (!name.starts_with("list")) read.steps.clear();
  }
  for (const auto& [node, requests] : reads) Send(node, requests);
  return reads.empty();
}

}  // namespace holdfast::sim
