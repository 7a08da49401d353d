#include "bystanders.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "partition/reply/idle_replies.h"
#include "request/errors.h"
#include "script.h"

namespace holdfast::sim {
namespace {

constexpr uint64_t kBystanderThinkUs = 10'000;  // at most
constexpr size_t kMostBystanderRequests = 250;

std::vector<std::string> ElementsOf(const resp::Reply& list) {
  std::vector<std::string> elements;
  elements.reserve(list.elements.size());
  for (const resp::Reply& element : list.elements) elements.push_back(element.string);
  return elements;
}

}  // namespace

Bystanders::Bystanders(Clients::Host* host, uint32_t ranges, bool spreads, uint64_t seed)
    : host_(host),
      rng_(seed),
      tag_(KeyOf(0, ranges, "b", 0, 1)),
      far_(spreads ? "far" + KeyOf(ranges - 1, ranges, "b", 0, 1) : "") {}

Bystanders::Asked Bystanders::Make(Kind kind, std::vector<Command> commands, std::string element) {
  Asked asked{kind, {}, std::move(element)};
  asked.request.commands = std::move(commands);
  return asked;
}

void Bystanders::Prepare(raft::NodeId node) {
  const std::string huge(engine::IdleReplies::kMostTakenBytes + 1, 'v');
  Send(node,
       {Make(Kind::kUnchecked, {{"set", long_, std::string(200, 'v')}}),
        Make(Kind::kUnchecked, {{"setnx", huge_, huge}})},
       /*goes_on=*/false);
}

void Bystanders::Connect(raft::NodeId node) {
  if (stopped_ || asked_.size() >= kMostBystanderRequests) return;
  std::vector<Asked> pipeline;
  const uint64_t count = rng_.Chance(1, 3) ? 1 : 2 + rng_.Below(4);
  while (pipeline.size() < count) pipeline.push_back(Draw(/*is_alone=*/count == 1));
  Send(node, std::move(pipeline), /*goes_on=*/true);
}

Bystanders::Asked Bystanders::Draw(bool is_alone) {
  if (is_alone && rng_.Chance(1, 2)) {
    return Make(Kind::kMove, {{"blmove", queue_, moved_, "left", "right", "0.05"}});
  }
  const std::string element = "e" + std::to_string(++elements_);
  const Command append = {"rpush", list_, element};
  const Command push = {"rpush", queue_, element};
  if (!far_.empty() && rng_.Chance(1, 3)) {
    if (rng_.Chance(1, 3)) return Make(Kind::kUnchecked, {{"llen", far_}});
    if (rng_.Chance(1, 2)) return Make(Kind::kUnchecked, {{"rpush", far_, element}});
    Asked asked = Make(Kind::kAppend, {append, {"rpush", far_, element}}, element);
    asked.request.is_multi_partition = true;
    return asked;
  }
  switch (rng_.Below(10)) {
    case 0:
      return Make(Kind::kAppend, {append, push}, element);
    case 1: {
      const bool pauses = rng_.Chance(1, 2);
      return Make(Kind::kAppend, {ScriptOf({append, push}, {list_, queue_}, pauses)}, element);
    }
    case 2:
    case 3:
      return Make(Kind::kLength, {{"llen", list_}});
    case 4:
      return Make(Kind::kUnchecked, {{"get", rng_.Chance(1, 2) ? long_ : huge_}});
    case 5:
      return Make(Kind::kUnchecked, {{"setnx", long_, "other"}});
    default:
      return Make(Kind::kAppend, {append}, element);
  }
}

void Bystanders::Send(raft::NodeId node, std::vector<Asked> pipeline, bool goes_on) {
  const size_t first = asked_.size();
  std::vector<Request> requests;
  for (Asked& asked : pipeline) {
    asked.next_at = goes_on ? node : raft::kNoNode;
    asked.first = first;
    asked.end = first + pipeline.size();
    requests.push_back(asked.request);
    asked_.push_back(std::move(asked));
  }
  unanswered_ += requests.size();
  host_->SendRequests(node, requests, {0, kAddress, first});
}

void Bystanders::OnReply(const engine::ReplyAddress& address, const std::string& bytes) {
  Asked& asked = asked_[address.slot];
  resp::ReplyParser parser;
  CHECK(parser.Next(bytes) == resp::ParseOutcome::kRequest);
  asked.reply = std::move(parser.reply());
  asked.is_answered = true;
  --unanswered_;
  if (asked.reply.is_error() && first_error_.empty()) {
    first_error_ = asked.request.commands[0][0] + ": " + asked.reply.string;
  }
  for (size_t i = asked.first; i < asked.end; ++i) {
    if (!asked_[i].is_answered) return;
  }
  if (asked.next_at == raft::kNoNode) return;
  host_->After(rng_.Below(kBystanderThinkUs), [this, node = asked.next_at] { Connect(node); });
}

void Bystanders::ReadLists(raft::NodeId node) {
  first_error_.clear();
  const auto read = [](const std::string& list) {
    return Make(Kind::kUnchecked, {{"lrange", list, "0", "-1"}});
  };
  Send(node, {read(list_), read(moved_)}, /*goes_on=*/false);
}

void Bystanders::Append(raft::NodeId node) {
  Send(node, {Make(Kind::kUnchecked, {{"rpush", list_, "last"}})}, /*goes_on=*/false);
}

// A read that is alone may be answered by its node's copy.
void Bystanders::ReadLengths(raft::NodeId node) {
  const Asked read = Make(Kind::kUnchecked, {{"llen", list_}});
  Send(node, {read, read}, /*goes_on=*/false);
}

bool Bystanders::HasStaleRead() const {
  const resp::Reply& written = asked_[asked_.size() - 3].reply;
  return !written.is_error() && std::any_of(asked_.end() - 2, asked_.end(), [&](const Asked& read) {
    return !read.reply.is_error() && read.reply.integer < written.integer;
  });
}

std::string Bystanders::WhyNotExact() const {
  const std::vector<std::string> list = ElementsOf(asked_[asked_.size() - 2].reply);
  std::vector<std::string> moved = ElementsOf(asked_.back().reply);
  size_t appended = 0;
  size_t moves_in_doubt = 0;
  int64_t seen = 0;  // the length that the pipeline's earlier requests have left
  for (size_t i = 0; i < asked_.size(); ++i) {
    const Asked& asked = asked_[i];
    const resp::Reply& reply = asked.reply;
    if (i == asked.first) seen = 0;
    if (reply.is_error()) {
      if (!engine::SaysInDoubt(reply.string)) continue;
      if (asked.kind == Kind::kMove) ++moves_in_doubt;
      if (asked.kind == Kind::kAppend && std::ranges::contains(list, asked.element)) ++appended;
      continue;
    }
    if (asked.kind == Kind::kMove && !reply.is_null() && std::erase(moved, reply.string) != 1) {
      return reply.string + " wasn't moved once";
    }
    if (asked.kind != Kind::kAppend && asked.kind != Kind::kLength) continue;
    const int64_t length = reply.elements.empty() ? reply.integer : reply.elements[0].integer;
    const int64_t found = asked.kind == Kind::kAppend ? length - 1 : length;
    if (found < seen) return "a request has overtaken an earlier one of its connection";
    seen = length;
    if (asked.kind == Kind::kLength) continue;
    ++appended;
    if (length > std::ssize(list) || list[static_cast<size_t>(found)] != asked.element) {
      return asked.element + " isn't where its reply says";
    }
  }
  if (moved.size() > moves_in_doubt) return moved[0] + " was moved without a reply";
  return appended == list.size() ? "" : "an element was appended twice, or although it was refused";
}

}  // namespace holdfast::sim
