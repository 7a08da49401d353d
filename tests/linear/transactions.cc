#include "transactions.h"

#include <algorithm>
#include <cstdio>
#include <unordered_map>

#include "base/check.h"
#include "cycles.h"

namespace holdfast::linear {
namespace {

constexpr size_t kMostCycles = 5;
constexpr double kNsPerMs = 1e6;

// Why one transaction comes before another one.
enum class Reason {
  kSeen,    // the other one read what it had appended
  kMissed,  // it read a list without what the other one appended
  kBehind,  // the other one's append stands behind its own
  kFewer,   // it read less of a list than the other one
  kTime,    // it had ended when the other one began
  kSent,    // its connection sent it first
};

struct Relation {
  Reason reason;
  std::string_view list;  // that says so; empty for kTime and kSent
  std::string text;
};

// What a cycle of two transactions is, by the reasons for its two relations.
std::string NameOf(Reason a, Reason b) {
  if (a > b) std::swap(a, b);
  const auto is = [&](Reason first, Reason second) { return a == first && b == second; };
  if (is(Reason::kSeen, Reason::kSeen)) return "two transactions saw each other's appends";
  if (is(Reason::kSeen, Reason::kMissed)) return "half of a transaction was seen";
  if (is(Reason::kMissed, Reason::kMissed)) return "two transactions missed each other's appends";
  if (is(Reason::kSeen, Reason::kTime)) return "an append was seen before it was asked for";
  if (is(Reason::kMissed, Reason::kTime)) return "an acknowledged append is missing later";
  if (is(Reason::kFewer, Reason::kTime)) return "a later read shows less than an earlier one";
  if (is(Reason::kBehind, Reason::kTime)) return "a list's order is not that of time";
  if (b == Reason::kSent) return "a request has overtaken an earlier one of its connection";
  return "lists tell different orders";
}

class Checker {
 public:
  explicit Checker(const std::vector<Transaction>& history)
      : history_(history), happened_(history.size()), graph_(static_cast<Node>(history.size())) {}

  TransactionReport Run() {
    FindLists();
    for (size_t i = 0; i < history_.size(); ++i) {
      const Outcome outcome = history_[i].outcome;
      happened_[i] = outcome == Outcome::kOk;
      report_.transactions += outcome != Outcome::kFailed ? 1 : 0;
      report_.in_doubt += outcome == Outcome::kInDoubt ? 1 : 0;
    }
    report_.lists = lists_.size();
    std::vector<ListOrder*> good;
    for (ListOrder& list : lists_) {
      if (IsGood(list.Learn(&happened_))) good.push_back(&list);
    }
    for (ListOrder* list : good) {
      if (!IsGood(list->Sort(happened_))) continue;
      ways_.push_back({graph_.nodes(), list});
      list->Connect(&graph_);
    }
    ways_.push_back({graph_.nodes(), nullptr, /*are_of_connections=*/true});
    ConnectByConnections();
    // Without time first: such a cycle says more.
    if (!FindCycles()) {
      ways_.push_back({graph_.nodes(), nullptr});
      ConnectByTime();
      FindCycles();
    }
    return std::move(report_);
  }

 private:
  // Where the ways of a list begin in the graph; those of time and connections belong to none.
  struct Ways {
    Node first;
    const ListOrder* list;
    bool are_of_connections = false;
  };

  void FindLists() {
    std::unordered_map<std::string_view, size_t> numbers;
    for (uint32_t i = 0; i < history_.size(); ++i) {
      for (uint32_t step = 0; step < history_[i].steps.size(); ++step) {
        const std::string& name = history_[i].steps[step].list;
        const auto [found, is_new] = numbers.emplace(name, lists_.size());
        if (is_new) lists_.emplace_back(name, &history_);
        lists_[found->second].Add(i, step);
      }
    }
  }

  bool IsGood(std::optional<TransactionFault> fault) {
    if (!fault) return true;
    report_.faults.push_back(std::move(*fault));
    return false;
  }

  void ConnectByConnections() {
    for (Node i = 0; i < history_.size(); ++i) {
      if (!happened_[i] || history_[i].after.empty()) continue;
      const Node way = graph_.AddNode();
      graph_.AddEdge(way, i);
      for (const uint32_t earlier : history_[i].after) {
        if (happened_[earlier]) graph_.AddEdge(earlier, way);
      }
    }
  }

  // A row of moments, one for each end: from a transaction to that of its end, and from the last
  // moment before its start to a transaction.
  void ConnectByTime() {
    std::vector<std::pair<int64_t, Node>> ends;
    for (Node i = 0; i < history_.size(); ++i) {
      if (history_[i].outcome == Outcome::kOk) ends.emplace_back(history_[i].end, i);
    }
    std::sort(ends.begin(), ends.end());
    const Node first = graph_.nodes();
    for (const auto& [end, transaction] : ends) {
      const Node moment = graph_.AddNode();
      graph_.AddEdge(transaction, moment);
      if (moment != first) graph_.AddEdge(moment - 1, moment);
    }
    for (Node i = 0; i < history_.size(); ++i) {
      if (!happened_[i]) continue;
      const auto later = std::lower_bound(ends.begin(), ends.end(),
                                          std::pair<int64_t, Node>(history_[i].start, 0));
      const auto earlier = static_cast<Node>(later - ends.begin());
      if (earlier > 0) graph_.AddEdge(first + earlier - 1, i);
    }
  }

  bool FindCycles() {
    const std::vector<std::vector<Node>> cycles = graph_.FindCycles(kMostCycles);
    for (const std::vector<Node>& cycle : cycles) report_.faults.push_back(Explain(cycle));
    return !cycles.empty();
  }

  TransactionFault Explain(const std::vector<Node>& cycle) const {
    std::vector<Node> transactions;
    std::vector<Node> ways;  // the first one behind each of them
    for (size_t i = 0; i < cycle.size(); ++i) {
      if (cycle[i] >= history_.size()) continue;
      transactions.push_back(cycle[i]);
      ways.push_back(cycle[(i + 1) % cycle.size()]);
    }
    const auto name = [&](size_t i) { return 'T' + std::to_string(i % transactions.size() + 1); };
    std::vector<Relation> relations;
    std::vector<std::string_view> lists;
    for (size_t i = 0; i < transactions.size(); ++i) {
      const Node next = transactions[(i + 1) % transactions.size()];
      relations.push_back(Relate(transactions[i], name(i), next, name(i + 1), ways[i]));
      lists.push_back(relations[i].list);
    }
    std::string text;
    for (size_t i = 0; i < transactions.size(); ++i) {
      text += "    " + name(i) + ": " + Brief(history_[transactions[i]], lists) + '\n';
    }
    for (size_t i = 0; i < transactions.size(); ++i) {
      text += "  " + name(i) + " came before " + name(i + 1) + ": " + relations[i].text + '\n';
    }
    if (relations.size() > 2) return {"no order explains what was seen", std::move(text)};
    return {NameOf(relations[0].reason, relations[1].reason), std::move(text)};
  }

  // `way` is the first node between them.
  Relation Relate(Node one, const std::string& name, Node two, const std::string& other,
                  Node way) const {
    const auto behind =
        std::upper_bound(ways_.begin(), ways_.end(), way,
                         [](Node node, const Ways& ways) { return node < ways.first; });
    CHECK(behind != ways_.begin());
    if (std::prev(behind)->are_of_connections) {
      return {Reason::kSent, {}, name + " was sent in front of " + other};
    }
    const ListOrder* list = std::prev(behind)->list;
    if (list == nullptr) {
      const auto ns = static_cast<double>(history_[two].start - history_[one].end);
      char text[64];
      std::snprintf(text, sizeof text, " had ended %.3f ms before ", ns / kNsPerMs);
      return {Reason::kTime, {}, name + text + other + " began"};
    }
    const ListOrder::Visit& first = list->VisitOf(one);
    const ListOrder::Visit& second = list->VisitOf(two);
    const std::string& in = list->name();
    if (first.appended > 0 && second.reads) {
      return {Reason::kSeen, in, other + " saw " + std::string(first.last) + " in " + in};
    }
    if (first.reads && second.appended > 0) {
      return {Reason::kMissed, in, name + " read " + in + " without " + std::string(second.first)};
    }
    if (first.appended > 0) {
      const int64_t number = first.before + first.appended;
      std::string text = std::string(first.last) + " is number " + std::to_string(number) + " of " +
                         in + ", " + std::string(second.first);
      text += second.before == ListOrder::kUnknown ? " came later than all that was read"
                                                   : " number " + std::to_string(second.before + 1);
      return {Reason::kBehind, in, text};
    }
    return {Reason::kFewer, in,
            name + " read " + std::to_string(first.before) + " elements of " + in + ", " + other +
                ' ' + std::to_string(second.before)};
  }

  const std::vector<Transaction>& history_;
  std::vector<bool> happened_;
  std::vector<ListOrder> lists_;
  Graph graph_;
  std::vector<Ways> ways_;  // by `first`
  TransactionReport report_;
};

}  // namespace

TransactionReport CheckTransactions(const std::vector<Transaction>& history) {
  return Checker(history).Run();
}

}  // namespace holdfast::linear
