// What has to hold for the requests of Pipelines. Sessions checks that none is answered twice, and
// World that none is left without an answer.
#include <algorithm>

#include "../linear/transactions.h"
#include "pipelines.h"

namespace holdfast::sim {
namespace {

using linear::ListStep;
using linear::Outcome;

// The number of elements that the step has found in its list. REQUIRES: it was answered.
int64_t LengthBefore(const ListStep& step) {
  if (step.kind == ListStep::Kind::kAppend) return step.length - 1;
  return step.elements == linear::kMissing ? 0 : 1 + std::ranges::count(step.elements, ',');
}

bool Appends(const Request& request) {
  return std::ranges::contains(request.steps, ListStep::Kind::kAppend, &ListStep::kind);
}

}  // namespace

void Pipelines::Violation(const std::string& what, const Asked& asked) {
  std::string text = what;
  for (const Asked& one : asked_) {
    if (one.first != asked.first) continue;
    text += &one == &asked ? "\n >" : "\n  ";
    if (!one.request.once.empty()) text += " ONCE PX " + std::to_string(one.request.keep_ms);
    for (const Command& command : one.request.commands) {
      for (const std::string& word : command) text += " " + word;
    }
    text += ", from " + std::to_string(one.start_us) + " to " + std::to_string(one.end_us) +
            " us: " + one.reply.ToText();
  }
  report_->Violation(text);
}

void Pipelines::Check() {
  std::vector<linear::Transaction> history;
  std::vector<uint32_t> answered;  // the connection's requests so far, in the history
  for (const Asked& asked : asked_) {
    if (&asked == &asked_[asked.first]) answered.clear();
    for (const ListStep& step : asked.request.steps) {
      if (step.kind != ListStep::Kind::kAppend) continue;
      const auto times = std::ranges::count(*lists_.at(step.list), step.elements);
      if (times > 1) Violation("a request has run twice", asked);
      if (times > 0 && asked.outcome == Outcome::kFailed)
        Violation("a refused request has run", asked);
      if (times > 0 && asked.was_overtaken) {
        Violation("a write has taken effect after a later one of its connection", asked);
      }
    }
    if (asked.request.steps.empty()) continue;
    linear::Transaction& one = history.emplace_back();
    one.client = "p" + std::to_string(history.size());
    one.start = static_cast<int64_t>(asked.start_us) * 1000;
    one.end = asked.outcome == Outcome::kInDoubt ? linear::kNever
                                                 : static_cast<int64_t>(asked.end_us) * 1000;
    one.outcome = asked.outcome;
    one.steps = asked.request.steps;
    one.after = answered;
    if (asked.outcome == Outcome::kOk)
      answered.push_back(static_cast<uint32_t>(history.size() - 1));
  }
  if (const linear::TransactionReport serial = linear::CheckTransactions(history);
      !serial.passed()) {
    report_->Violation("pipelines aren't strictly serializable: " + serial.faults[0].what + "\n" +
                       serial.faults[0].explanation);
  }
  for (size_t i = 0; i < first_last_read_; ++i) {
    for (size_t before = asked_[i].first; before < i; ++before)
      CheckOrder(asked_[before], asked_[i]);
    if (asked_[i].request.commands[0][0] == "watch") CheckWatch(i);
  }
  CheckQueues();
}

void Pipelines::CheckOrder(const Asked& earlier, const Asked& later) {
  if (earlier.outcome == Outcome::kInDoubt) return CheckOrderOfDoubt(earlier, later);
  if (earlier.outcome != Outcome::kOk) return;
  for (const ListStep& second : later.request.steps) {
    const bool appends = second.kind == ListStep::Kind::kAppend;
    if (!appends && later.outcome != Outcome::kOk) continue;
    const std::vector<std::string>& list = *lists_.at(second.list);
    const int64_t found =
        appends ? std::ranges::find(list, second.elements) - list.begin() : LengthBefore(second);
    for (const ListStep& first : earlier.request.steps) {
      const int64_t left = LengthBefore(first) + (first.kind == ListStep::Kind::kAppend ? 1 : 0);
      if (first.list == second.list && found < left) {
        Violation("a request has overtaken an earlier one of its connection\n  overtaken: " +
                      earlier.request.commands[0][0] + ", " + linear::Format(first),
                  later);
      }
    }
  }
}

// A write takes effect before the later writes of its connection, or never. For one in doubt, that
// takes notes if they have other partitions.
void Pipelines::NoteOvertaken(size_t later) {
  if (!Appends(asked_[later].request)) return;
  for (size_t i = asked_[later].first; i < later; ++i) {
    Asked& earlier = asked_[i];
    const bool is_answered = earlier.end_us != 0;
    if (earlier.outcome != Outcome::kInDoubt || (is_answered && !options_.has_notes)) continue;
    for (const ListStep& step : earlier.request.steps) {
      if (step.kind != ListStep::Kind::kAppend) continue;
      earlier.was_overtaken |= !host_->IsInFinalEntry(step.elements);
    }
  }
}

void Pipelines::CheckOrderOfDoubt(const Asked& earlier, const Asked& later) {
  if (options_.spreads || options_.runs_distributed || later.outcome != Outcome::kOk) return;
  for (const ListStep& first : earlier.request.steps) {
    if (first.kind != ListStep::Kind::kAppend) continue;
    const std::vector<std::string>& list = *lists_.at(first.list);
    const auto in_doubt = std::ranges::find(list, first.elements);
    if (in_doubt == list.end()) continue;
    for (const ListStep& second : later.request.steps) {
      const bool appends = second.kind == ListStep::Kind::kAppend && second.list == first.list;
      if (appends && std::ranges::find(list, second.elements) < in_doubt) {
        Violation("a write in doubt has run behind a later one of its connection", earlier);
      }
    }
  }
}

// WATCH, a read of the list, and a transaction that begins with a step on it.
void Pipelines::CheckWatch(size_t at) {
  for (size_t i = at; i < at + 3; ++i) {
    if (asked_[i].outcome != Outcome::kOk) return;
  }
  if (LengthBefore(asked_[at + 1].request.steps[0]) !=
      LengthBefore(asked_[at + 2].request.steps[0])) {
    Violation("a transaction has run although its watched key had changed", asked_[at + 2]);
  }
}

void Pipelines::CheckQueues() {
  std::map<std::string, int> places;  // in how many each element is
  for (const auto& [name, elements] : lists_) {
    for (const std::string& element : *elements) ++places[element];
  }
  int unknown_pops = 0;
  for (const Asked& asked : asked_) {
    const Command& command = asked.request.commands[0];
    const bool is_ok = asked.outcome == Outcome::kOk;
    if (command[0] == "blpop") {
      if (is_ok) ++places[asked.reply.elements.at(1).string];
      if (asked.outcome == Outcome::kInDoubt) ++unknown_pops;
    } else if (command[0] == "blmove") {
      const std::vector<std::string>& got = *lists_.at(command[2]);
      if (got.size() > 1) Violation("a blocking request has been served twice", asked);
      if (asked.outcome == Outcome::kFailed && !got.empty()) {
        Violation("a refused blocking request has been served", asked);
      }
      if (is_ok && got != std::vector{asked.reply.string}) Violation("a move is lost", asked);
    }
  }
  for (const Asked& asked : asked_) {
    const Command& command = asked.request.commands[0];
    if (command[0] != "rpush" || !asked.request.steps.empty()) continue;
    const int times = places[command[2]];
    if (times > (asked.outcome == Outcome::kFailed ? 0 : 1)) {
      Violation("a queue has an element too often", asked);
    }
    if (asked.outcome == Outcome::kOk && times == 0 && --unknown_pops < 0) {
      Violation("a queue has lost an element", asked);
    }
  }
}

}  // namespace holdfast::sim
