// Simulation from seeds: of nodes that are alone (single.h) and of whole groups (group.h).
//
//   sim --seed N             one seed of both kinds; with --seeds or --seconds the first of them
//   sim --seeds N            N seeds of each kind
//   sim --seconds N          seeds for about N seconds, a fifth of it for nodes that are alone
//   sim --single | --groups  one kind only
//   sim --mutant NAME        builds something wrong; success is to find out within the seeds
//   sim --no-mutants         the simulator itself is not on trial
//   sim --jobs N             so many seeds at a time
//
// Every twentieth seed runs twice and has to do the same both times.
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <vector>

#include "base/check.h"
#include "base/log.h"
#include "group.h"
#include "mutants.h"
#include "report.h"
#include "single.h"

namespace holdfast::sim {
namespace {

using Clock = std::chrono::steady_clock;

struct Simulation {
  const char* name;
  Report (*run)(uint64_t seed, Mutant mutant);
};
constexpr Simulation kSingle = {"single", RunSingle};
constexpr Simulation kGroups = {"groups", RunGroup};

struct Options {
  uint64_t first = 1;
  uint64_t seeds = 0;
  uint64_t seconds = 0;
  uint64_t jobs = 1;
  bool one_seed = false;
  bool single = true;
  bool groups = true;
  bool mutants = true;
  std::string mutant;
};

// How many seeds may be needed to catch a mutant, and how many run unless it is said.
constexpr uint64_t kMutantSeeds = 1500;
constexpr uint64_t kSeeds = 200;

struct MutantRow {
  const Simulation* kind;
  const char* name;
  Mutant mutant;
  // A seed that has caught the mutant, to be tried first. It only saves time.
  uint64_t known_seed = 1;
};
constexpr MutantRow kMutants[] = {
    {&kSingle, "ack-before-durable", Mutant::kAckBeforeDurable},
    {&kSingle, "no-sync", Mutant::kNoSync},
    {&kSingle, "truncate-too-far", Mutant::kTruncateTooFar},
    {&kSingle, "store-not-synced", Mutant::kStoreNotSynced},
    {&kSingle, "folded-as-stored", Mutant::kFoldedAsStored, 3},
    {&kSingle, "applied-apart", Mutant::kAppliedApart},
    {&kSingle, "collect-by-memory", Mutant::kCollectByMemory},
    {&kGroups, "ack-before-durable", Mutant::kAckBeforeDurable, 5},
    {&kGroups, "no-sync", Mutant::kNoSync, 2},
    {&kGroups, "truncate-too-far", Mutant::kTruncateTooFar, 9},
    {&kGroups, "store-not-synced", Mutant::kStoreNotSynced, 5},
    {&kGroups, "applied-apart", Mutant::kAppliedApart, 1},
    {&kGroups, "vote-lost", Mutant::kVoteLost, 1},
    {&kGroups, "term-lost", Mutant::kTermLost, 1},
    {&kGroups, "tail-lost", Mutant::kTailLost, 1},
    {&kGroups, "disk-wiped", Mutant::kDiskWiped, 1},
    {&kGroups, "membership-forgotten", Mutant::kMembershipForgotten, 1},
    {&kGroups, "learners-vote", Mutant::kLearnersVote, 1},
    {&kGroups, "gates-at-propose", Mutant::kGatesAtPropose, 7},
    {&kGroups, "reads-not-confirmed", Mutant::kReadsNotConfirmed, 343},
    {&kGroups, "round-reused", Mutant::kRoundReused, 375},
    {&kGroups, "reads-uncommitted", Mutant::kReadsUncommitted, 47},
    {&kGroups, "followers-read", Mutant::kFollowersRead, 5},
    {&kGroups, "testimony-behind", Mutant::kTestimonyBehind, 126},
    {&kGroups, "memory-kept", Mutant::kMemoryKept, 11},
    {&kGroups, "rebuilt-too-early", Mutant::kRebuiltTooEarly, 6},
    {&kGroups, "doubt-as-try-again", Mutant::kDoubtAsTryAgain, 8},
    {&kGroups, "membership-not-stored", Mutant::kMembershipNotStored, 1},
    {&kGroups, "revision-not-stored", Mutant::kRevisionNotStored, 28},
    {&kGroups, "loaded-too-early", Mutant::kLoadedTooEarly, 25},
    {&kGroups, "entry-skipped", Mutant::kEntrySkipped, 6},
    {&kGroups, "lease-short", Mutant::kLeaseShort, 4},
    {&kGroups, "snapshot-of-members", Mutant::kSnapshotOfMembers, 12},
    {&kGroups, "snapshot-ahead", Mutant::kSnapshotAhead, 4},
    {&kGroups, "switch-forgets-memory", Mutant::kSwitchForgetsMemory, 2},
    {&kGroups, "parts-count-early", Mutant::kPartsCountEarly, 6},
    {&kGroups, "terms-forgotten", Mutant::kTermsForgotten, 23},
    {&kGroups, "commit-ahead", Mutant::kCommitAhead, 3},
    {&kGroups, "entry-term-wrong", Mutant::kEntryTermWrong, 1},
    {&kGroups, "entry-lost", Mutant::kEntryLost, 5},
    {&kGroups, "confirmed-unread", Mutant::kConfirmedUnread, 1},
    {&kGroups, "rejection-turned", Mutant::kRejectionTurned, 1},
    {&kGroups, "vote-twice", Mutant::kVoteTwice, 108},
    {&kGroups, "joint-skipped", Mutant::kJointSkipped, 1},
    {&kGroups, "doubt-retried", Mutant::kDoubtRetried, 6},
    {&kGroups, "doubt-as-done", Mutant::kDoubtAsDone, 68},
    {&kGroups, "requests-twice", Mutant::kRequestsTwice, 1},
    {&kGroups, "new-id-each-time", Mutant::kNewIdEachTime, 7},
    {&kGroups, "lost-write-repeated", Mutant::kLostWriteRepeated, 1},
    {&kGroups, "mark-not-asked", Mutant::kMarkNotAsked, 43},
    {&kGroups, "limit-not-sent", Mutant::kLimitNotSent, 31},
    {&kGroups, "proposed-as-not-run", Mutant::kProposedAsNotRun, 8},
    {&kGroups, "epochs-ignored", Mutant::kEpochsIgnored, 130},
    {&kGroups, "overtaken-repeated", Mutant::kOvertakenRepeated, 8},
    {&kGroups, "transaction-overtakes", Mutant::kTransactionOvertakes, 6},
    {&kGroups, "partitions-overlap", Mutant::kPartitionsOverlap, 3},
    {&kGroups, "cover-dropped", Mutant::kCoverDropped, 87},
    {&kGroups, "watch-dropped", Mutant::kWatchDropped, 1},
    {&kGroups, "series-reordered", Mutant::kSeriesReordered, 9},
    {&kGroups, "series-lost-as-not-run", Mutant::kSeriesLostAsNotRun, 239},
    {&kGroups, "shared-receipts-not-asked", Mutant::kSharedReceiptsNotAsked, 47},
    {&kGroups, "senders-by-link", Mutant::kSendersByLink, 150},
    {&kGroups, "late-write-repeated", Mutant::kLateWriteRepeated, 8},
    {&kGroups, "late-transaction-repeated", Mutant::kLateTransactionRepeated, 8},
    {&kGroups, "late-waiter-repeated", Mutant::kLateWaiterRepeated, 284},
    {&kGroups, "news-dropped", Mutant::kNewsDropped, 4},
    {&kGroups, "closed-by-election", Mutant::kClosedByElection, 6},
    {&kGroups, "gap-ignored", Mutant::kGapIgnored, 71},
    {&kGroups, "term-overtakes-note", Mutant::kTermOvertakesNote, 7},
    {&kGroups, "origin-repeats", Mutant::kOriginRepeats, 39},
    {&kGroups, "void-repeated-late", Mutant::kVoidRepeatedLate, 36},
    {&kGroups, "runs-in-later-term", Mutant::kRunsInLaterTerm, 618},
    {&kGroups, "recall-not-awaited", Mutant::kRecallNotAwaited, 1},
    {&kGroups, "recall-forgotten", Mutant::kRecallForgotten, 21},
    {&kGroups, "recall-passes-script", Mutant::kRecallPassesScript, 36},
    {&kGroups, "earlier-not-logged", Mutant::kEarlierNotLogged, 7},
    {&kGroups, "write-not-held", Mutant::kWriteNotHeld, 71},
    {&kGroups, "others-notes-untold", Mutant::kOthersNotesUntold, 11},
    {&kGroups, "doubt-forgotten", Mutant::kDoubtForgotten, 11},
    {&kGroups, "idle-reply-stands", Mutant::kIdleReplyStands, 15},
    {&kGroups, "short-notes-count", Mutant::kShortNotesCount, 106},
    {&kGroups, "runs-in-child", Mutant::kRunsInChild, 184},
    {&kGroups, "aborted-note-counts", Mutant::kAbortedNoteCounts, 292},
    {&kGroups, "member-not-noted", Mutant::kMemberNotNoted, 3},
    {&kGroups, "term-not-compared", Mutant::kTermNotCompared, 4},
    {&kGroups, "bytes-not-compared", Mutant::kBytesNotCompared, 45},
    {&kGroups, "untold-is-undone", Mutant::kUntoldIsUndone, 57},
    {&kGroups, "undone-refused", Mutant::kUndoneRefused, 5},
    {&kGroups, "undone-out-of-order", Mutant::kUndoneOutOfOrder, 5},
    {&kGroups, "gates-not-in-order", Mutant::kGatesNotInOrder, 5},
    {&kGroups, "undone-overtaken", Mutant::kUndoneOvertaken, 45},
    {&kGroups, "term-published-late", Mutant::kTermPublishedLate, 161},
    {&kGroups, "minority-confirms", Mutant::kMinorityConfirms, 92},
    {&kGroups, "change-not-noted", Mutant::kChangeNotNoted, 3},
    {&kGroups, "parcel-gap-adopted", Mutant::kParcelGapAdopted, 2},
    {&kGroups, "parcel-gap-untold", Mutant::kParcelGapUntold, 77},
    {&kGroups, "promise-dropped", Mutant::kPromiseDropped, 73},
    {&kGroups, "flap-believed", Mutant::kFlapBelieved, 2},
    {&kGroups, "timeout-deducted", Mutant::kTimeoutDeducted, 8},
    {&kGroups, "left-votes", Mutant::kLeftVotes, 87},
    {&kGroups, "left-forgotten", Mutant::kLeftForgotten, 1},
    {&kGroups, "leaves-as-member", Mutant::kLeavesAsMember, 8},
    {&kGroups, "epoch-not-renewed", Mutant::kEpochNotRenewed, 15},
    {&kGroups, "statuses-not-asked", Mutant::kStatusesNotAsked, 1},
    {&kGroups, "statuses-told-early", Mutant::kStatusesToldEarly, 6},
    {&kGroups, "standby-votes", Mutant::kStandbyVotes, 1},
    {&kGroups, "prepared-early", Mutant::kPreparedEarly, 20},
    {&kGroups, "prepared-unlatched", Mutant::kPreparedUnlatched, 13},
    {&kGroups, "commits-early", Mutant::kCommitsEarly, 7},
    {&kGroups, "lost-commit-is-abort", Mutant::kLostCommitIsAbort, 23},
    {&kGroups, "pending-is-abort", Mutant::kPendingIsAbort, 3},
    {&kGroups, "forgotten-early", Mutant::kForgottenEarly, 13},
    {&kGroups, "reads-not-latched", Mutant::kReadsNotLatched, 218},
    {&kGroups, "starts-early", Mutant::kStartsEarly, 1},
    {&kGroups, "copied-early", Mutant::kCopiedEarly, 5},
    {&kGroups, "start-not-recovered", Mutant::kStartNotRecovered, 6},
    {&kGroups, "seals-with-intents", Mutant::kSealsWithIntents, 20},
    {&kGroups, "children-of-founders", Mutant::kChildrenOfFounders, 3},
    {&kGroups, "merges-apart", Mutant::kMergesApart, 18},
    {&kGroups, "applies-without-state", Mutant::kAppliesWithoutState, 3},
    {&kGroups, "votes-without-position", Mutant::kVotesWithoutPosition, 28},
    {&kGroups, "snapshot-too-old", Mutant::kSnapshotTooOld, 132},
    {&kGroups, "late-entry-skipped", Mutant::kLateEntrySkipped, 2},
    {&kGroups, "cuts-complete-group", Mutant::kCutsCompleteGroup, 415},
    {&kGroups, "left-makes-majority", Mutant::kLeftMakesMajority, 273},
    {&kGroups, "keeps-stale-copy", Mutant::kKeepsStaleCopy, 1},
    {&kGroups, "torn-not-named", Mutant::kTornNotNamed, 1},
    {&kGroups, "clock-not-passed", Mutant::kClockNotPassed, 7},
    {&kGroups, "until-not-logged", Mutant::kUntilNotLogged, 353},
    {&kGroups, "until-ignored", Mutant::kUntilIgnored, 56},
    {&kGroups, "closed-at-once", Mutant::kClosedAtOnce, 84},
    {&kGroups, "until-closed", Mutant::kUntilClosed, 7},
    {&kGroups, "furthest-closed", Mutant::kFurthestClosed, 7},
    {&kGroups, "entry-not-awaited", Mutant::kEntryNotAwaited, 12},
    {&kGroups, "own-revisions", Mutant::kOwnRevisions, 7},
    {&kGroups, "numbers-kept", Mutant::kNumbersKept, 12},
    {&kGroups, "deletion-removed", Mutant::kDeletionRemoved, 7},
    {&kGroups, "current-removed", Mutant::kCurrentRemoved, 7},
    {&kGroups, "let-go-early", Mutant::kLetGoEarly, 7},
};

// ---- One seed

// In a child process, so that a failed CHECK or a Fatal is a finding about this seed.
struct Child {
  uint64_t seed = 0;
  pid_t process = 0;
  int end = -1;
  std::string bytes;
};

[[noreturn]] void RunChild(const Simulation& kind, uint64_t seed, Mutant mutant, int end) {
  Report report = kind.run(seed, mutant);
  if (report.violation.empty() && seed % 20 == 0) {
    const Report again = kind.run(seed, mutant);
    if (again.digest != report.digest || again.counts != report.counts) {
      report.violation = "two runs of the seed differ";
    }
  }
  std::string bytes(reinterpret_cast<const char*>(report.counts.data()), sizeof report.counts);
  bytes += report.violation;
  size_t written = 0;
  while (written < bytes.size()) {
    const ssize_t n = write(end, bytes.data() + written, bytes.size() - written);
    if (n <= 0) _exit(1);
    written += static_cast<size_t>(n);
  }
  FlushLog();
  _exit(0);
}

Child StartChild(const Simulation& kind, uint64_t seed, Mutant mutant) {
  int ends[2];
  CHECK(pipe(ends) == 0);
  Child child;
  child.seed = seed;
  child.process = fork();
  CHECK(child.process >= 0);
  if (child.process == 0) {
    close(ends[0]);
    RunChild(kind, seed, mutant, ends[1]);
  }
  close(ends[1]);
  child.end = ends[0];
  return child;
}

Report EndChild(Child* child) {
  close(child->end);
  int status = 0;
  CHECK(waitpid(child->process, &status, 0) == child->process);
  Report report;
  if (status != 0 || child->bytes.size() < sizeof report.counts) {
    report.violation = "the process ended itself";
    return report;
  }
  std::memcpy(report.counts.data(), child->bytes.data(), sizeof report.counts);
  report.violation = child->bytes.substr(sizeof report.counts);
  return report;
}

// Waits until a child has said everything, and takes it out of the list.
Child TakeFinished(std::vector<Child>* children) {
  for (;;) {
    std::vector<pollfd> polled;
    for (const Child& child : *children) polled.push_back({child.end, POLLIN, 0});
    CHECK(poll(polled.data(), polled.size(), -1) > 0);
    for (size_t i = 0; i < polled.size(); ++i) {
      if (polled[i].revents == 0) continue;
      char buffer[4096];
      const ssize_t n = read((*children)[i].end, buffer, sizeof buffer);
      if (n > 0) {
        (*children)[i].bytes.append(buffer, static_cast<size_t>(n));
        continue;
      }
      Child child = std::move((*children)[i]);
      children->erase(children->begin() + static_cast<std::ptrdiff_t>(i));
      return child;
    }
  }
}

// ---- Many seeds

struct Total {
  Report report;
  uint64_t seeds = 0;
  uint64_t failed = 0;  // the lowest seed that failed; 0: none
};

// Runs seeds until one fails or all are done.
Total RunSeeds(const Simulation& kind, const Options& options, Mutant mutant, double seconds) {
  const auto end = Clock::now() + std::chrono::duration<double>(seconds);
  Total total;
  std::vector<Child> children;
  uint64_t next = options.first;
  for (;;) {
    const bool more =
        options.seconds > 0 ? Clock::now() < end : next < options.first + options.seeds;
    if (more && total.failed == 0 && children.size() < options.jobs) {
      children.push_back(StartChild(kind, next++, mutant));
      continue;
    }
    if (children.empty()) return total;
    Child child = TakeFinished(&children);
    const Report report = EndChild(&child);
    ++total.seeds;
    total.report.Add(report);
    if (report.violation.empty() || (total.failed != 0 && total.failed < child.seed)) continue;
    total.failed = child.seed;
    total.report.violation = report.violation;
  }
}

void Print(const Simulation& kind, const Total& total, double seconds) {
  constexpr const char* kNames[] = {
      "events",
      "commands",
      "entries",
      "process crashes",
      "machine crashes",
      "disk faults",
      "damaged logs",
      "damaged stores",
      "terms",
      "messages",
      "lost",
      "repeated",
      "replayed",
      "cuts",
      "pauses",
      "clock jumps",
      "transfers",
      "changes of membership",
      "snapshots sent",
      "snapshots installed",
      "switches interrupted",
      "groups left",
      "commit statuses heard",
      "standbys promoted",
      "splits",
      "merges",
      "renewals",
      "step-downs",
      "operations answered",
      "failed",
      "in doubt",
      "transactions over partitions",
      "distributed",
      "shared",
      "shared read rounds",
      "forwarded",
      "as series",
      "links broken",
      "nodes found unreachable",
      "pipelined requests done",
      "not done",
      "in doubt",
      "lost writes answered by the log",
      "shown not applied",
      "failovers unnoticed",
      "whole handovers",
      "histories",
      "states compared",
      "revisions closed",
      "reads of the past",
      "pages of changes from memory",
      "from stores",
      "gone",
      "groups recovered complete",
      "groups begun anew",
      "torn transactions named",
  };
  static_assert(std::size(kNames) == static_cast<size_t>(Count::kCount));
  std::printf("%s: seeds %llu in %.1f s", kind.name, static_cast<unsigned long long>(total.seeds),
              seconds);
  for (size_t i = 0; i < std::size(kNames); ++i) {
    if (total.report.counts[i] == 0) continue;
    std::printf(", %s %llu", kNames[i], static_cast<unsigned long long>(total.report.counts[i]));
  }
  std::printf("\n");
  if (total.failed != 0) {
    std::printf("%s: seed %llu: %s\n", kind.name, static_cast<unsigned long long>(total.failed),
                total.report.violation.c_str());
  }
  std::fflush(stdout);
}

bool RunAndPrint(const Simulation& kind, const Options& options, Mutant mutant, double seconds) {
  const auto begin = Clock::now();
  const Total total = RunSeeds(kind, options, mutant, seconds);
  Print(kind, total, std::chrono::duration<double>(Clock::now() - begin).count());
  return total.failed == 0;
}

bool KillMutants(const Options& given) {
  size_t tried = 0, killed = 0;
  for (const MutantRow& row : kMutants) {
    if (row.kind == &kSingle ? !given.single : !given.groups) continue;
    Options options = given;
    options.first = row.known_seed;
    options.seeds = 1;
    options.seconds = 0;
    Total total = RunSeeds(*row.kind, options, row.mutant, 0);
    if (total.failed == 0) {
      options.first = 1;
      options.seeds = kMutantSeeds;
      total = RunSeeds(*row.kind, options, row.mutant, 0);
    }
    ++tried;
    killed += total.failed == 0 ? 0 : 1;
    const std::string first_line =
        total.report.violation.substr(0, total.report.violation.find('\n'));
    if (total.failed == 0) {
      std::printf("%s: mutant %s SURVIVED %llu seeds\n", row.kind->name, row.name,
                  static_cast<unsigned long long>(total.seeds));
    } else {
      std::printf("%s: mutant %s caught by seed %llu: %s\n", row.kind->name, row.name,
                  static_cast<unsigned long long>(total.failed), first_line.c_str());
    }
    std::fflush(stdout);
  }
  std::printf("mutants killed: %zu of %zu\n", killed, tried);
  return killed == tried;
}

// ---- Options

bool ParseOptions(int argc, char** argv, Options* options) {
  for (int i = 1; i < argc; ++i) {
    const std::string flag = argv[i];
    if (flag == "--single") {
      options->groups = false;
    } else if (flag == "--groups") {
      options->single = false;
    } else if (flag == "--no-mutants") {
      options->mutants = false;
    } else if (i + 1 == argc) {
      return false;
    } else if (flag == "--mutant") {
      options->mutant = argv[++i];
    } else {
      const uint64_t value = std::strtoull(argv[++i], nullptr, 10);
      if (flag == "--seed") {
        options->first = value;
        options->one_seed = true;
      } else if (flag == "--seeds") {
        options->seeds = value;
      } else if (flag == "--seconds") {
        options->seconds = value;
      } else if (flag == "--jobs") {
        options->jobs = std::max<uint64_t>(1, value);
      } else {
        return false;
      }
    }
  }
  if (!options->single && !options->groups) return false;
  if (options->seeds > 0 || options->seconds > 0) {
    options->one_seed = false;  // --seed names the first one then
  } else {
    options->seeds = options->one_seed ? 1 : kSeeds;
  }
  return true;
}

// The row of a mutant by its name, of the first kind that is asked for.
const MutantRow* FindMutant(const Options& options) {
  for (const MutantRow& row : kMutants) {
    if (row.kind == &kSingle ? !options.single : !options.groups) continue;
    if (options.mutant == row.name) return &row;
  }
  return nullptr;
}

int Main(int argc, char** argv) {
  Options options;
  if (!ParseOptions(argc, argv, &options)) {
    std::fprintf(stderr,
                 "usage: sim [--seed N] [--seeds N | --seconds N] [--single | --groups] [--jobs N] "
                 "[--mutant NAME | --no-mutants]\n");
    return 2;
  }
  SetLogLevel(std::getenv("SIM_LOG") == nullptr ? LogLevel::kNothing : LogLevel::kVerbose);
  const auto seconds = static_cast<double>(options.seconds);
  if (!options.mutant.empty()) {
    const MutantRow* const row = FindMutant(options);
    if (row == nullptr) {
      std::fprintf(stderr, "sim: no such mutant\n");
      return 2;
    }
    return RunAndPrint(*row->kind, options, row->mutant, seconds) ? 0 : 1;
  }
  bool passed = true;
  if (options.single) {
    passed &= RunAndPrint(kSingle, options, Mutant::kNone, options.groups ? seconds / 5 : seconds);
  }
  if (options.groups) {
    passed &=
        RunAndPrint(kGroups, options, Mutant::kNone, options.single ? seconds * 4 / 5 : seconds);
  }
  // The simulator itself is on trial, too, unless one seed was asked for.
  if (!passed || options.one_seed || !options.mutants) return passed ? 0 : 1;
  return KillMutants(options) ? 0 : 1;
}

}  // namespace
}  // namespace holdfast::sim

int main(int argc, char** argv) { return holdfast::sim::Main(argc, argv); }
