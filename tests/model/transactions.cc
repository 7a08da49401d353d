// Explores transactions over partitions; protocol.h has the rules, and says what is modelled.
//
//   transactions                        everything: all runs of the scenarios, random runs, and
//                                       the mutants, each of which a scenario has to catch
//   transactions SCENARIO [MUTANT]      a scenario by its number, with the steps to a failure
//   transactions --seconds N [MUTANT]   random runs of more operations
//
// To build it, in the root of the repository:
//
//   g++ -std=c++23 -O2 -Isrc -o transactions tests/model/*.cc src/base/{check,numbers}.cc
//
// The exit code is 0 when the protocol holds and every mutant is caught. With a mutant on the
// command line it is 1 when that is caught.
#include <array>
#include <bit>
#include <chrono>
#include <cstdio>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "base/numbers.h"
#include "base/rng.h"
#include "protocol.h"

namespace holdfast::model {
namespace {

using Clock = std::chrono::steady_clock;

constexpr double kSecondsOfRandomRuns = 10;
constexpr int kMostLeaderChanges = 4;

// Small enough to try everything, each with what makes some rule necessary.
const std::vector<Scenario> kScenarios = {
    {"a follower, beside a reader of two partitions",
     {{"X", 0, kA}, {"R", kA | kC, 0}, {"W", 0, kC}, {"F", kA, 0, true}},
     3},
    {"the same, and what both have seen is lost",
     {{"X", 0, kA}, {"Y", 0, kA}, {"R", kA | kC, 0}, {"F", kA, 0, true}},
     2},
    {"a follower, a transaction, and a reader of its other half",
     {{"T", 0, kA | kC}, {"R", kB | kC, 0}, {"W", 0, kB}, {"F", kA, 0, true}},
     1},
    {"followers of both partitions of a transaction",
     {{"T", 0, kA | kB}, {"F", kA, 0, true}, {"G", kB, 0, true}, {"W", 0, kB}},
     2},
    {"a write and a read behind a transaction", {{"T", 0, kA | kB}, {"W", 0, kA}, {"S", kA, 0}}, 4},
    {"a transaction and its readers", {{"T", 0, kA | kB}, {"R", kA | kB, 0}, {"S", kB, 0}}, 4},
    {"a transaction that reads in B and writes in A",
     {{"T", kB, kA}, {"W", 0, kB}, {"S", kA, 0}, {"F", kA, 0, true}},
     2},
    {"each reads what the other writes", {{"T", kA, kB}, {"U", kB, kA}, {"W", 0, kA}}, 3},
    {"two transactions on the same keys, and a reader",
     {{"T", 0, kA | kB}, {"U", 0, kA | kB}, {"R", kA | kB, 0}},
     3},
    {"a chain of transactions, a write and a read at its end",
     {{"T", 0, kA | kB}, {"U", 0, kB | kC}, {"W", 0, kC}, {"S", kC, 0}},
     2},
    {"a circle of transactions", {{"T", 0, kA | kB}, {"U", 0, kB | kC}, {"V", 0, kC | kA}}, 2},
    {"transactions that share a partition, but no key",
     {{"T", 0, kA | kB}, {"U", 0, kD | kC}, {"W", 0, kD}, {"S", kA, 0}},
     2},
    {"all partitions, written and read",
     {{"T", 0, kA | kB | kC}, {"R", kA | kB | kC, 0}, {"W", 0, kB}},
     3},
    {"a transaction that reads two partitions, writes a third",
     {{"T", kA | kB, kC}, {"U", 0, kA | kB}, {"R", kB | kC, 0}, {"W", 0, kA}},
     1},
};

struct MutantRow {
  Mutant mutant;
  const char* name;
};
constexpr MutantRow kMutants[] = {
    {Mutant::kNeedsOnlyItself, "a transaction needs only its own parts"},
    {Mutant::kNeedsNotClosed, "it needs the open parts before it, but not what they need"},
    {Mutant::kSkipsOnlyThePart, "only the aborted part is skipped, not what follows it"},
    {Mutant::kForgetsAbortedTerm, "a replica that stops there goes on with what is behind it"},
    {Mutant::kAnswersCommitted, "a reply leaves when its own entries are committed"},
    {Mutant::kNoPartWhereOnlyRead, "there is no part where a transaction has only read"},
    {Mutant::kServesUnresolved, "a new leader serves before what it found is resolved"},
    {Mutant::kServesUncommitted, "a new leader serves before its first entry is committed"},
    {Mutant::kStaysAfterAbort, "a leader goes on leading after an aborted part"},
    {Mutant::kKeptByIndex, "whatever is committed at its index, a place is kept"},
    {Mutant::kLostTooEarly, "a place is lost as soon as the next leader lacks it"},
    {Mutant::kReadDoesNotWait, "a read doesn't wait for what it has seen"},
    {Mutant::kConfirmedOnce, "a read is confirmed by one of its partitions"},
    {Mutant::kSeveralMoments, "a transaction runs in one partition after the other"},
    {Mutant::kFollowerAppliesCommitted, "a follower applies what isn't resolved"},
    {Mutant::kFollowerAsksFormerLeader, "a follower asks a leader that isn't confirmed"},
    {Mutant::kFollowerAsksCommitted, "a follower asks how far its leader has committed"},
    {Mutant::kLinkedOnlyByReads, "it also asks what readers of several partitions saw, no more"},
};

std::string Names(Set set, char first) {
  std::string names;
  for (int i = 0; i < 8; ++i) {
    if (Has(set, i)) names += std::string(" ") + static_cast<char>(first + i);
  }
  return names;
}

std::string Describe(const Request& request) {
  std::string text = request.name;
  if (request.reads != 0) text += " reads" + Names(request.reads, 'a');
  if (request.writes != 0) text += " writes" + Names(request.writes, 'a');
  return text + (request.at_follower ? " at a follower" : "");
}

std::string Describe(const Scenario& scenario, const Move& move) {
  const bool is_operation = move.type == Move::Type::kRun || move.type == Move::Type::kAskLeader ||
                            move.type == Move::Type::kReadAtFollower;
  const std::string subject = is_operation ? scenario.requests[move.subject].name
                                           : std::string(1, static_cast<char>('A' + move.subject));
  const std::string where = Names(move.partitions & ~move.formers, 'A');
  const std::string formers =
      move.formers == 0 ? "" : ", a former leader of" + Names(move.formers, 'A');
  const std::string entries =
      std::to_string(move.length) + (move.length == 1 ? " entry" : " entries");
  switch (move.type) {
    case Move::Type::kRun:
      return subject + " runs at the leader of" + where + formers;
    case Move::Type::kAskLeader:
      return subject + " asks the leader of" + where + formers;
    case Move::Type::kReadAtFollower:
      return subject + " reads at a follower that has resolved " + entries;
    case Move::Type::kCommit:
      return subject + " has committed " + entries;
    case Move::Type::kElect:
      return subject + " gets another leader, who has " + entries +
             (move.formers == 0 ? "" : " of the former one");
    case Move::Type::kGiveUp:
      return subject + "'s leader gives up; the next one has " + entries +
             (move.formers == 0 ? "" : " of the former one");
  }
  return "";
}

struct Total {
  uint64_t states = 0;
  uint64_t runs = 0;  // that came to an end
  uint64_t operations = 0;
  uint64_t answered = 0;

  void Add(const Total& other) {
    states += other.states;
    runs += other.runs;
    operations += other.operations;
    answered += other.answered;
  }
};

// Checks the runs of one scenario until one fails.
class Explorer {
 public:
  // REQUIRES: the scenario outlives it.
  Explorer(const Scenario& scenario, Mutant mutant)
      : scenario_(scenario), protocol_(scenario, mutant) {}

  // These return false when a run fails.
  bool ExploreAll() { return Explore(protocol_.Start()); }

  bool WalkOnce(Rng* rng) {
    steps_.clear();
    State state = protocol_.Start();
    while (true) {
      ++total_.states;
      const std::vector<Move> moves = protocol_.Moves(state);
      if (moves.empty()) return Check(state);
      steps_.push_back(moves[rng->Below(moves.size())]);
      state = protocol_.After(state, steps_.back());
    }
  }

  const Total& total() const { return total_; }
  const std::string& fault() const { return fault_; }

  void PrintSteps() const {
    for (const Request& request : scenario_.requests) {
      std::printf("      %s\n", Describe(request).c_str());
    }
    for (const Move& step : steps_) std::printf("      - %s\n", Describe(scenario_, step).c_str());
  }

 private:
  bool Explore(const State& state) {
    const std::string_view bytes(reinterpret_cast<const char*>(&state), sizeof(state));
    if (!visited_.insert(std::hash<std::string_view>()(bytes)).second) return true;
    ++total_.states;
    const std::vector<Move> moves = protocol_.Moves(state);
    if (moves.empty()) return Check(state);
    for (const Move& move : moves) {
      steps_.push_back(move);
      if (!Explore(protocol_.After(state, move))) return false;
      steps_.pop_back();
    }
    return true;
  }

  bool Check(const State& end) {
    ++total_.runs;
    total_.operations += scenario_.requests.size();
    for (const Operation& operation : end.operations) total_.answered += operation.answered;
    fault_ = protocol_.FindFault(end);
    return fault_.empty();
  }

  const Scenario& scenario_;
  const Protocol protocol_;
  std::unordered_set<size_t> visited_;  // hashes of states
  std::vector<Move> steps_;
  Total total_;
  std::string fault_;
};

double SecondsSince(Clock::time_point start) {
  return std::chrono::duration<double>(Clock::now() - start).count();
}

void Print(const std::string& name, const Total& total, double seconds, const std::string& fault) {
  std::printf("  %-61s %8llu states %7llu runs %5.1f s  %s\n", name.c_str(),
              static_cast<unsigned long long>(total.states),
              static_cast<unsigned long long>(total.runs), seconds,
              fault.empty() ? "holds" : fault.c_str());
  std::fflush(stdout);
}

bool RunScenario(size_t number, Mutant mutant, Total* total) {
  const Clock::time_point start = Clock::now();
  const std::string name = std::to_string(number + 1) + ". " + kScenarios[number].name;
  Scenario scenario = kScenarios[number];
  // A failure that needs fewer faults is easier to follow.
  for (scenario.leader_changes = 0;; ++scenario.leader_changes) {
    Explorer explorer(scenario, mutant);
    const bool holds = explorer.ExploreAll();
    if (holds && scenario.leader_changes < kScenarios[number].leader_changes) continue;
    Print(name, explorer.total(), SecondsSince(start), explorer.fault());
    if (!holds) explorer.PrintSteps();
    total->Add(explorer.total());
    return holds;
  }
}

// Whether a scenario catches it.
bool RunMutant(size_t number) {
  const std::string name = std::to_string(number + 1) + ". " + kMutants[number].name;
  for (int changes = 0; changes <= kMostLeaderChanges; ++changes) {
    for (size_t i = 0; i < kScenarios.size(); ++i) {
      Scenario scenario = kScenarios[i];
      if (scenario.leader_changes < changes) continue;
      scenario.leader_changes = changes;
      Explorer explorer(scenario, kMutants[number].mutant);
      if (explorer.ExploreAll()) continue;
      std::printf("  %-67s %2zu: %s\n", name.c_str(), i + 1, explorer.fault().c_str());
      std::fflush(stdout);
      return true;
    }
  }
  std::printf("  %-67s NOT CAUGHT\n", name.c_str());
  return false;
}

Request RandomRequest(const char* name, Rng* rng) {
  constexpr std::array<Set, 5> kKeysOfOne = {kA, kB, kC, kD, kA | kD};
  constexpr uint64_t kSetsOfKeys = 1 << kKeys;
  const uint64_t kind = rng->Below(8);
  const Set keys = kKeysOfOne[rng->Below(kKeysOfOne.size())];
  if (kind == 0) return {name, 0, keys};
  if (kind <= 2) return {name, keys, 0, kind == 2};
  Request request = {name, 0, 0};
  while (std::popcount(PartitionsOf(request.reads | request.writes)) < 2) {
    request.reads = static_cast<Set>(rng->Below(kSetsOfKeys));
    if (kind > 3) request.writes = static_cast<Set>(rng->Below(kSetsOfKeys));
  }
  return request;
}

Scenario RandomScenario(Rng* rng) {
  constexpr std::array<const char*, kMostOperations> kNames = {"O", "P", "Q", "R", "S", "T"};
  Scenario scenario = {"", {}, static_cast<int>(rng->Below(4))};
  const size_t operations = 3 + rng->Below(kMostOperations - 2);
  for (size_t i = 0; i < operations; ++i) {
    scenario.requests.push_back(RandomRequest(kNames[i], rng));
  }
  return scenario;
}

bool RunRandom(double seconds, Mutant mutant, Total* total) {
  constexpr int kRunsOfScenario = 5;
  const Clock::time_point start = Clock::now();
  Total sum;
  std::string fault;
  for (uint64_t seed = 0; fault.empty() && SecondsSince(start) < seconds; ++seed) {
    Rng rng(seed);
    const Scenario scenario = RandomScenario(&rng);
    Explorer explorer(scenario, mutant);
    for (int i = 0; i < kRunsOfScenario && fault.empty(); ++i) {
      if (!explorer.WalkOnce(&rng)) fault = explorer.fault();
    }
    sum.Add(explorer.total());
    if (!fault.empty()) explorer.PrintSteps();
  }
  Print("random runs", sum, SecondsSince(start), fault);
  total->Add(sum);
  return fault.empty();
}

bool RunEverything() {
  const Clock::time_point start = Clock::now();
  Total total;
  size_t failed = 0, missed = 0;
  std::printf("the protocol\n");
  for (size_t i = 0; i < kScenarios.size(); ++i) failed += !RunScenario(i, Mutant::kNone, &total);
  failed += !RunRandom(kSecondsOfRandomRuns, Mutant::kNone, &total);
  std::printf("wrong on purpose, and which scenario catches it\n");
  for (size_t i = 0; i < std::size(kMutants); ++i) missed += !RunMutant(i);
  std::printf(
      "%llu states, %llu runs with %llu operations, %.0f %% of them answered, %.0f s: %zu failed, "
      "%zu of %zu mutants missed\n",
      static_cast<unsigned long long>(total.states), static_cast<unsigned long long>(total.runs),
      static_cast<unsigned long long>(total.operations),
      100 * Ratio(total.answered, total.operations), SecondsSince(start), failed, missed,
      std::size(kMutants));
  return failed + missed == 0;
}

// Numbers of scenarios and mutants count from 1.
bool ParseNumber(const char* text, size_t most, uint64_t* number) {
  return ParseUint64(text, number) && *number >= 1 && *number <= most;
}

int Main(int argc, char** argv) {
  constexpr uint64_t kMostSeconds = 1'000'000;
  if (argc == 1) return RunEverything() ? 0 : 1;
  const bool is_random = std::string_view(argv[1]) == "--seconds";
  const int last = is_random ? 2 : 1;  // before the mutant
  uint64_t number = 0, mutant_number = 0;
  const bool is_good =
      (argc == last + 1 || argc == last + 2) &&
      ParseNumber(argv[last], is_random ? kMostSeconds : kScenarios.size(), &number) &&
      (argc == last + 1 || ParseNumber(argv[last + 1], std::size(kMutants), &mutant_number));
  if (!is_good) {
    std::fprintf(stderr, "usage: transactions [SCENARIO [MUTANT] | --seconds N [MUTANT]]\n");
    return 2;
  }
  const Mutant mutant = mutant_number == 0 ? Mutant::kNone : kMutants[mutant_number - 1].mutant;
  Total total;
  const bool holds = is_random ? RunRandom(static_cast<double>(number), mutant, &total)
                               : RunScenario(number - 1, mutant, &total);
  return holds ? 0 : 1;
}

}  // namespace
}  // namespace holdfast::model

int main(int argc, char** argv) { return holdfast::model::Main(argc, argv); }
