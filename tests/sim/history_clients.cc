#include "history_clients.h"

#include <algorithm>

#include "base/hash.h"

namespace holdfast::sim {
namespace {

constexpr uint64_t kMostHistoryRequests = 1200;
// A step of HISTORY KEEP is sent again after so long.
constexpr uint64_t kKeepAgainUs = 50'000;
constexpr size_t kBallastBytes = 50'000;

// Of a request that has all partitions which it needs, and so goes to the leader of the first.
Request MultiPartition(std::vector<Command> commands) {
  Request request;
  request.commands = std::move(commands);
  request.is_multi_partition = true;
  return request;
}

}  // namespace

HistoryClients::HistoryClients(Host* host, uint32_t partitions, size_t members, Mutant mutant,
                               uint64_t seed, Report* report)
    : host_(host),
      members_(members),
      mutant_(mutant),
      rng_(seed),
      report_(report),
      think_us_(8000 + rng_.Below(30'000)),
      write_percent_(rng_.Chance(1, 3) ? 10 : 45),
      has_ballast_(rng_.Chance(1, 8)),
      kept_(2) {
  Kept& clocked = kept_[0];
  clocked.prefix = "h:";
  for (uint32_t p = 0; p < partitions; ++p) {
    clocked.partitions.push_back(p);
    for (uint64_t k = 0; k < 3; ++k) clocked.names.push_back("h:" + KeyOf(p, partitions, "", k, 7));
  }
  Kept& numbered = kept_[1];
  numbered.is_numbered = true;
  numbered.partitions = {static_cast<uint32_t>(rng_.Below(partitions))};
  numbered.prefix = KeyOf(numbered.partitions[0], partitions, "n", 0, 1);
  // Names that begin with each other, also where the store's keys have their end.
  for (const std::string& end : {std::string(), std::string("a"), std::string("a\0", 2),
                                 std::string("a\0\1", 3), std::string("b")}) {
    numbered.names.push_back(numbered.prefix + end);
  }
  for (Kept& kept : kept_) {
    const uint64_t ms = rng_.Chance(1, 2) ? 3'600'000 : 300 + rng_.Below(3000);
    const uint64_t bytes = rng_.Chance(1, 4) ? 1000 + rng_.Below(5000) : 0;
    kept.open = {"history", "open", kept.prefix, std::to_string(ms), std::to_string(bytes)};
  }
}

void HistoryClients::Start() {
  Next();
  for (size_t h = 0; h < kept_.size(); ++h) {
    // Some keys are there before.
    host_->After(rng_.Below(800'000), [this, h] { Keep(h, 0, 0, "0"); });
  }
}

raft::NodeId HistoryClients::LeaderAt(raft::NodeId near, uint32_t partition) {
  const raft::NodeId leader = host_->LeaderAt(near, partition);
  return leader == raft::kNoNode ? AnyMember() : leader;
}

void HistoryClients::Ask(raft::NodeId node, Request request, Then then) {
  request.db = kHistoryDb;
  asked_[++next_slot_] = std::move(then);
  ++(*report_)[Count::kCommands];
  host_->SendRequests(node, {request}, {0, kAddress, next_slot_});
}

void HistoryClients::OnReply(const engine::ReplyAddress& address, const std::string& bytes) {
  auto asked = asked_.extract(address.slot);
  resp::ReplyParser parser;
  if (asked.empty() || parser.Next(bytes) != resp::ParseOutcome::kRequest) {
    return report_->Violation("a second reply, or one that is no RESP: " + bytes);
  }
  asked.mapped()(parser.reply());
}

void HistoryClients::Next() {
  if (stopped_ || ++requests_ > kMostHistoryRequests) return;
  const uint64_t dice = rng_.Below(100);
  if (dice < write_percent_) {
    WriteSome();
  } else if (dice < write_percent_ + 2) {
    Trim();
  } else {
    BeginReading({.history = rng_.Chance(1, 3) ? 1u : 0u, .node = AnyMember()});
  }
  host_->After(rng_.Below(think_us_), [this] { Next(); });
}

// ---- Writing

void HistoryClients::Keep(size_t h, size_t step, int64_t opened, const std::string& cursor) {
  const Kept& kept = kept_[h];
  const bool fills = step > 0 && step <= kept.partitions.size();
  Request request = MultiPartition(
      {step == 0 ? kept.open : Command{"history", "ready", kept.prefix, std::to_string(opened)}});
  if (fills) {
    request = {};
    request.partition = kept.partitions[step - 1];
    request.commands = {
        {"history", "fill", std::to_string(request.partition), kept.prefix, cursor, "TAKE"}};
  }
  // The answer or the time, whichever comes first.
  const auto is_over = std::make_shared<bool>(false);
  host_->After(kKeepAgainUs << rng_.Below(4), [=, this] {
    if (!std::exchange(*is_over, true)) Keep(h, step, opened, cursor);
  });
  Ask(LeaderAt(AnyMember(), request.partition), request, [=, this](const resp::Reply& reply) {
    if (reply.is_error() || std::exchange(*is_over, true)) return;
    if (fills) return Keep(h, reply.string == "0" ? step + 1 : step, opened, reply.string);
    const resp::Reply& result = reply.elements.at(0);
    if (result.is_error()) return report_->Violation("HISTORY answered " + result.string);
    if (step == 0) return Keep(h, 1, result.integer, "0");
    kept_[h].is_ready = true;
  });
}

Command HistoryClients::OtherChange(const Kept& kept, const std::string& name) {
  const std::string soon = std::to_string(1 + rng_.Below(500));
  switch (rng_.Below(kept.is_numbered ? 7 : 6)) {
    case 0:
      return {"set", name, "short", "px", soon};
    case 1:
      return {"pexpire", name, soon};
    case 2:
      return {"append", name, "+"};
    case 3:
      return {"set", name, ""};
    case 6:
      return {"rename", name, kept.names[rng_.Below(kept.names.size())]};
    default:
      return {"del", name};
  }
}

// Changes of all sorts, and behind them SETs of values that tell the transaction.
void HistoryClients::WriteSome() {
  const std::string value = "w" + std::to_string(requests_);
  Write write;
  std::vector<Command> commands;
  std::vector<Command> sets;
  for (uint64_t n = rng_.Chance(1, 2) ? 1 : 2 + rng_.Below(4); n > 0; --n) {
    const size_t h = rng_.Chance(1, 3) ? 1 : 0;
    const std::string& name = kept_[h].names[rng_.Below(kept_[h].names.size())];
    if (rng_.Chance(2, 5)) {
      commands.push_back(OtherChange(kept_[h], name));
      continue;
    }
    sets.push_back({"set", name, value});
    if (kept_[h].is_ready) write.sets.emplace_back(h, name, value);
  }
  commands.insert(commands.end(), sets.begin(), sets.end());
  if (has_ballast_ && rng_.Chance(1, 3)) {
    const std::string beside = "ballast" + commands[0][1];
    commands.push_back({"set", beside, std::string(kBallastBytes, 'b')});
    commands.push_back({"del", beside});
  }
  Request request = MultiPartition(std::move(commands));
  std::set<uint32_t> partitions;
  for (const Command& command : request.commands) {
    partitions.insert(
        static_cast<uint32_t>(KeySlot(command[1]) * kept_[0].partitions.size() / kSlots));
  }
  request.partition = *partitions.begin();
  request.is_multi_partition = partitions.size() > 1;
  writes_.push_back(std::move(write));
  const raft::NodeId leader = LeaderAt(AnyMember(), request.partition);
  Ask(leader, request,
      [this, w = writes_.size() - 1, p = request.partition, leader](const resp::Reply& reply) {
        if (!reply.is_error()) Acknowledged(w, p, leader);
      });
}

// The leader before this one may not know yet that it is none. So it is asked.
void HistoryClients::Acknowledged(size_t write, uint32_t partition, raft::NodeId leader) {
  writes_[write].acknowledged_us = host_->now_us();
  if (writes_[write].sets.empty()) return;
  const raft::NodeId former = std::exchange(leaders_[partition], leader);
  if (former == leader || former == raft::kNoNode) return;
  BeginReading({.history = std::get<0>(writes_[write].sets[0]),
                .node = leader,
                .former_leader = former,
                .partition = partition});
}

void HistoryClients::Trim() {
  const Kept& kept = kept_[rng_.Below(kept_.size())];
  if (kept.asked.empty()) return;
  const uint64_t revision = kept.asked[rng_.Below(kept.asked.size())];
  Ask(LeaderAt(AnyMember(), 0),
      MultiPartition({{"history", "trim", kept.prefix, std::to_string(revision)}}),
      [](const resp::Reply&) {});
}

// ---- The end

bool HistoryClients::ReadEverything() {
  for (raft::NodeId node = 1; node <= members_; ++node) {
    for (size_t h = 0; h < kept_.size(); ++h) {
      if (!read_at_last_.contains({node, h}))
        BeginReading({.history = h, .node = node, .is_last = true});
    }
  }
  return read_at_last_.size() == members_ * kept_.size();
}

void HistoryClients::Check(const Past& past) {
  CheckWrites(past);
  for (const Reading& reading : readings_) CheckReading(reading, past);
}

void HistoryClients::CheckWrites(const Past& past) {
  std::set<uint64_t> numbers;
  for (const Write& write : writes_) {
    std::map<size_t, uint64_t> revisions;  // by history
    size_t missing = 0;
    for (const auto& [h, name, value] : write.sets) {
      const std::optional<uint64_t> revision = past.RevisionOf(name, value);
      if (!revision.has_value()) {
        ++missing;
        continue;
      }
      const auto [it, is_first] = revisions.emplace(h, *revision);
      if (it->second != *revision) report_->Violation(value + " has two revisions in a history");
      if (is_first && kept_[h].is_numbered && !numbers.insert(*revision).second) {
        report_->Violation(value + " has the number of another transaction");
      }
    }
    if (missing > 0 && (!revisions.empty() || write.acknowledged_us != UINT64_MAX)) {
      report_->Violation("a history lacks a change of " + std::get<2>(write.sets[0]));
    }
    for (const Reading& reading : readings_) {
      const auto it = revisions.find(reading.history);
      if (it == revisions.end() || !reading.is_fresh) continue;
      if (write.acknowledged_us <= reading.began_us &&
          it->second > std::min(reading.leaders_newest, reading.wanted.until)) {
        report_->Violation("node " + std::to_string(reading.node) + " doesn't know of " +
                           std::get<2>(write.sets[0]) + ", which was acknowledged before");
      }
    }
  }
}

void HistoryClients::CheckReading(const Reading& reading, const Past& past) {
  const data::ChangesWanted& wanted = reading.wanted;
  std::vector<std::string> right =
      reading.follows
          ? past.Changes(reading.names, wanted.after, reading.cursor, wanted.with_previous)
          : past.KeysAsOf(reading.names, reading.revision);
  if (reading.reverse) std::ranges::reverse(right);
  const auto [seen, truth] = std::ranges::mismatch(reading.lines, right);
  if (seen == reading.lines.end() && truth == right.end()) return;
  const std::string what = reading.follows ? "changes behind " + std::to_string(wanted.after) +
                                                 " up to " + std::to_string(reading.cursor)
                                           : "keys as of " + std::to_string(reading.revision);
  report_->Violation(
      "node " + std::to_string(reading.node) + " has given other " + what +
      " than are final\n  given: " + (seen == reading.lines.end() ? "no more" : *seen) +
      "\n  final: " + (truth == right.end() ? "no more" : *truth));
}

}  // namespace holdfast::sim
