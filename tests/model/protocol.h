// Transactions over partitions, as a model: all that can happen, one small step at a time.
//
// The protocol. Each partition has a log, of which a prefix is committed, and a leader.
//
//   1. A transaction runs at one moment, at leaders of all its partitions. If it writes anything,
//      each of their logs gets a *part* of it, also where it has only read.
//   2. Its *needs* are the places (partition, term, index) of its parts, and the needs of all
//      parts in these logs that aren't resolved.
//   3. A place is *kept* when it is committed, and *lost* when an entry of a later term is
//      committed at its index or before it.
//   4. Replicas go through what is committed in order. At a part they wait until its needs are
//      all kept, or one is lost. Then it is *aborted*, with all that follows it in its term. A log
//      is *resolved* as far as they have come; what is resolved and not aborted is *final*. A
//      replica that stores how far that is also stores the last term that has an aborted part.
//   5. Leaders run ahead of that. A reply leaves when what the request wrote, or the last entry
//      that wrote what it has read, is final. One part is as good as all. If it writes nothing,
//      all its leaders must also have been confirmed after it ran.
//   6. A leader that finds an aborted part in its own term steps down. The next one serves
//      when its first entry is committed and all before it is resolved. It remembers what is final.
//   7. A follower asks the leader, which must be confirmed and have committed an entry of its own
//      term, how far its log is committed, and reads when it has resolved as much. The leader
//      answers when what is *linked* by then is committed, too: the last part, and the last entry
//      that was seen by a read of several partitions.
//
// Why linked: R reads a and c, and sees a write X to a that isn't committed yet. Then W writes c,
// and is answered. A follower that now reads a without X says that W was before X, but R is going
// to say the reverse.
//
// How the model stays small without leaving anything out:
//
//   - An entry has one operation. Real ones have several, which are committed or lost together.
//     That can happen here as well, and more.
//   - What is known of a place never changes, so whoever learns it late only waits longer. Logs
//     are resolved as soon as they can be, but a leader may take its time to notice that it has to
//     give up. Replies leave as soon as they may: who is left in doubt was promised less.
//   - Which node leads what doesn't matter: a transaction takes any mixture of leaders.
//   - A read at a present leader counts as confirmed, since that could follow at once.
//
// A former leader doesn't know that it is one, and goes on with a log of its own. This isn't lost
// for certain: as long as no later leader has committed anything, a node that has got some of it
// can be elected, and commits it.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <type_traits>
#include <vector>

namespace holdfast::model {

inline constexpr int kPartitions = 3;
inline constexpr int kKeys = 4;
inline constexpr int kMostOperations = 6;
inline constexpr int kMostEntries = 16;  // of a log

// Sets of partitions, keys and operations have a bit for each.
using Set = uint8_t;
constexpr bool Has(unsigned set, int member) { return (set >> member & 1) != 0; }
constexpr Set Only(int member) { return static_cast<Set>(1 << member); }

// Keys a, b and c are in partitions A, B and C; d is a second one of A.
inline constexpr Set kA = 1, kB = 2, kC = 4, kD = 8;
inline constexpr std::array<int, kKeys> kPartitionOf = {0, 1, 2, 0};
Set PartitionsOf(Set keys);

// What a client asks. It appends its name to the lists that it writes, and sees them as they were,
// like those that it reads.
struct Request {
  const char* name;
  Set reads;
  Set writes;
  bool at_follower = false;  // reads of one partition only
};

struct Scenario {
  const char* name;
  std::vector<Request> requests;
  int leader_changes;  // at most, beside those of leaders that give up
};

// Versions of the protocol that are wrong on purpose.
enum class Mutant {
  kNone,
  kNeedsOnlyItself,
  kNeedsNotClosed,
  kSkipsOnlyThePart,
  kForgetsAbortedTerm,
  kAnswersCommitted,
  kNoPartWhereOnlyRead,
  kServesUnresolved,
  kServesUncommitted,
  kStaysAfterAbort,
  kKeptByIndex,
  kLostTooEarly,
  kReadDoesNotWait,
  kConfirmedOnce,
  kSeveralMoments,
  kFollowerAppliesCommitted,
  kFollowerAsksFormerLeader,
  kFollowerAsksCommitted,
  kLinkedOnlyByReads,
};

// The value of a key: the operations that have written it, oldest first, each a hexadecimal digit
// (1 is the first operation).
using List = uint32_t;

inline constexpr uint8_t kNobody = 0xff;

struct Entry {
  uint8_t term;
  uint8_t operation;  // kNobody: the first entry of a leader
};

// Of an entry in some log. Index 0 is before all that anybody has asked for.
struct Place {
  uint8_t term;
  uint8_t index;
};

// A leader's. Its memory is what this says.
struct Log {
  std::array<Entry, kMostEntries> entries;
  uint8_t length;
  uint8_t term;
  uint8_t first;  // index of the first entry of this term
};

struct Partition {
  Log log;
  Log former;  // of a former leader that goes on; empty: there is none
  uint8_t committed;
  uint8_t resolved;
  uint8_t linked;        // index of the last entry that something in other partitions may depend on
  uint8_t aborted_term;  // the last one that has an aborted part
  uint16_t skipped;      // a bit for each resolved entry that is aborted
};

struct Operation {
  Set ran;          // in these partitions
  Set confirmed;    // of these, where the present leader ran it
  Set needs;        // the parts of these operations; none: it has no parts itself
  Set began_after;  // the replies of these operations
  bool answered;
  std::array<uint8_t, kPartitions> leaders;  // their terms
  // Its entries. Where it has only read: the last ones that wrote any of that; at a follower: how
  // far that has to be.
  std::array<Place, kPartitions> places;
  uint16_t unused;
  std::array<List, kKeys> seen;
};

// Has no padding, so it can be hashed as it lies in memory.
struct State {
  std::array<Partition, kPartitions> partitions;
  std::array<Operation, kMostOperations> operations;
  int32_t leader_changes;  // that may still happen
};
static_assert(std::has_unique_object_representations_v<State>);

struct Move {
  enum class Type { kRun, kAskLeader, kReadAtFollower, kCommit, kElect, kGiveUp };
  Type type;
  int subject;         // an operation; of the last three types, a partition
  Set partitions = 0;  // in which it runs
  Set formers = 0;     // of these, where a former leader runs it; elections: whose log is the next
  int length = 0;      // so many entries are read, committed, or had by the next leader
};

class Protocol {
 public:
  // REQUIRES: the scenario outlives it.
  Protocol(const Scenario& scenario, Mutant mutant);

  State Start() const;
  // All that can happen next; none: the run is over.
  std::vector<Move> Moves(const State& state) const;
  State After(const State& state, const Move& move) const;

  // What is wrong with a run that is over; empty: nothing.
  std::string FindFault(const State& end) const;

 private:
  enum class CommitStatus { kOpen, kKept, kLost };

  // Operations are named by their number in the scenario.
  int operations() const { return static_cast<int>(scenario_.requests.size()); }
  const Request& request(int number) const { return scenario_.requests[number]; }
  bool Is(Mutant mutant) const { return mutant_ == mutant; }

  // The rules.
  bool HasEntry(int number, int partition) const;
  CommitStatus StatusOf(const Partition& partition, Place place) const;
  CommitStatus StatusOfParts(const State& state, int number) const;
  CommitStatus StatusOfNeeds(const State& state, int number) const;
  Set NeedsOfOpenParts(const State& state, const Partition& partition, const Log& log) const;
  void Resolve(const State& state, Partition* partition) const;
  bool Serves(const Partition& partition) const;
  bool MayAnswer(const State& state, int number) const;
  void Progress(State* state) const;

  // The value of a key after so many entries, without those that are skipped.
  List Value(const Log& log, int length, unsigned skipped, int key) const;
  List Memory(const Partition& partition, const Log& log, int key) const;
  Place LastWrite(const Partition& partition, const Log& log, Set keys) const;

  // What can happen.
  void AddRuns(const State& state, int number, std::vector<Move>* moves) const;
  void AddFollowerReads(const State& state, int number, std::vector<Move>* moves) const;
  void AddElections(const State& state, int number, std::vector<Move>* moves) const;
  void Begin(int number, State* state) const;
  void Run(const Move& move, State* state) const;
  void AskLeader(const Move& move, State* state) const;
  void ReadAtFollower(const Move& move, State* state) const;
  void Elect(const Move& move, State* state) const;

  // What has to be true in the end. Each returns what isn't.
  std::string FindUnfinished(const State& end) const;
  std::string FindDifference(const State& end) const;
  std::string FindBrokenPromise(const State& end) const;
  std::string FindCircle(const State& end) const;
  List FinalValue(const State& end, int key) const;
  int CountFinal(const State& end, int number) const;

  const Scenario& scenario_;
  const Mutant mutant_;
  std::array<Set, kMostOperations> partitions_of_ = {};
};

// Resolved, and not aborted.
bool IsFinal(const Partition& partition, Place place);

}  // namespace holdfast::model
