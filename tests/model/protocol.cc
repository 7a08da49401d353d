#include "protocol.h"

#include <algorithm>
#include <bit>

#include "base/check.h"

namespace holdfast::model {
namespace {

Place PlaceOf(const Log& log, int index) {
  return {log.entries[index].term, static_cast<uint8_t>(index)};
}

bool IsAt(const Log& log, Place place) {
  return place.index < log.length && log.entries[place.index].term == place.term;
}

// Raft's order. A replica that has resolved an entry that isn't before `place` is past it, or past
// the proof that it is lost. What is aborted, and not in this leader's memory: it began with what
// was final.
unsigned Forgotten(const Partition& partition, const Log& log) {
  return partition.skipped & ((1u << log.first) - 1);
}

void Append(uint8_t operation, Log* log) {
  CHECK(log->length < kMostEntries);
  log->entries[log->length++] = {log->term, operation};
}

}  // namespace

Set PartitionsOf(Set keys) {
  Set partitions = 0;
  for (int key = 0; key < kKeys; ++key) {
    if (Has(keys, key)) partitions |= Only(kPartitionOf[key]);
  }
  return partitions;
}

bool IsFinal(const Partition& partition, Place place) {
  return place.index < partition.resolved && IsAt(partition.log, place) &&
         !Has(partition.skipped, place.index);
}

Protocol::Protocol(const Scenario& scenario, Mutant mutant) : scenario_(scenario), mutant_(mutant) {
  CHECK(operations() <= kMostOperations);
  // Whoever gives up has an aborted part in its term.
  CHECK(1 + scenario.leader_changes + 2 * operations() <= kMostEntries);
  for (int i = 0; i < operations(); ++i) {
    partitions_of_[i] = PartitionsOf(request(i).reads | request(i).writes);
    CHECK(!request(i).at_follower ||
          (request(i).writes == 0 && std::has_single_bit(partitions_of_[i])));
  }
}

State Protocol::Start() const {
  State state = {};
  for (Partition& partition : state.partitions) {
    partition.log.term = 1;
    Append(kNobody, &partition.log);
    partition.committed = partition.resolved = 1;
  }
  state.leader_changes = scenario_.leader_changes;
  return state;
}

// --- The rules -----------------------------------------------------------------------------------

bool Protocol::HasEntry(int number, int partition) const {
  const Set written = PartitionsOf(request(number).writes);
  if (Is(Mutant::kNoPartWhereOnlyRead)) return Has(written, partition);
  return written != 0 && Has(partitions_of_[number], partition);
}

Protocol::CommitStatus Protocol::StatusOf(const Partition& partition, Place place) const {
  const Log& log = partition.log;
  const bool is_there = IsAt(log, place) || Is(Mutant::kKeptByIndex);
  if (place.index < partition.committed && is_there) return CommitStatus::kKept;
  const int known = Is(Mutant::kLostTooEarly) ? log.length : partition.committed;
  const Entry& last = log.entries[std::min<int>(place.index, known - 1)];
  return last.term > place.term ? CommitStatus::kLost : CommitStatus::kOpen;
}

Protocol::CommitStatus Protocol::StatusOfParts(const State& state, int number) const {
  const Operation& operation = state.operations[number];
  CommitStatus all = CommitStatus::kKept;
  for (int p = 0; p < kPartitions; ++p) {
    if (!HasEntry(number, p)) continue;
    if (!Has(operation.ran, p)) return CommitStatus::kOpen;
    const CommitStatus commit_status = StatusOf(state.partitions[p], operation.places[p]);
    if (commit_status == CommitStatus::kLost) return commit_status;
    if (commit_status == CommitStatus::kOpen) all = commit_status;
  }
  return all;
}

Protocol::CommitStatus Protocol::StatusOfNeeds(const State& state, int number) const {
  CommitStatus all = CommitStatus::kKept;
  for (int i = 0; i < operations(); ++i) {
    if (!Has(state.operations[number].needs, i)) continue;
    const CommitStatus commit_status = StatusOfParts(state, i);
    if (commit_status == CommitStatus::kLost) return commit_status;
    if (commit_status == CommitStatus::kOpen) all = commit_status;
  }
  return all;
}

// Only of parts of the leader's own term: it began when all before was resolved.
Set Protocol::NeedsOfOpenParts(const State& state, const Partition& partition,
                               const Log& log) const {
  Set needs = 0;
  for (int i = log.first + 1; i < log.length && !Is(Mutant::kNeedsOnlyItself); ++i) {
    if (IsFinal(partition, PlaceOf(log, i))) continue;
    const int number = log.entries[i].operation;
    const Set its_needs = state.operations[number].needs;
    needs |= Is(Mutant::kNeedsNotClosed) ? its_needs & Only(number) : its_needs;
  }
  return needs;
}

void Protocol::Resolve(const State& state, Partition* partition) const {
  const bool has_more = partition->resolved < partition->committed;
  if (Is(Mutant::kForgetsAbortedTerm) && has_more) partition->aborted_term = 0;
  for (; partition->resolved < partition->committed; ++partition->resolved) {
    const Entry& entry = partition->log.entries[partition->resolved];
    const bool is_part = entry.operation != kNobody && state.operations[entry.operation].needs != 0;
    bool is_aborted = entry.term == partition->aborted_term && !Is(Mutant::kSkipsOnlyThePart);
    if (is_part && !is_aborted) {
      const CommitStatus commit_status = StatusOfNeeds(state, entry.operation);
      if (commit_status == CommitStatus::kOpen) return;
      is_aborted = commit_status == CommitStatus::kLost;
    }
    if (!is_aborted) continue;
    partition->aborted_term = entry.term;
    partition->skipped |= static_cast<uint16_t>(1 << partition->resolved);
  }
}

bool Protocol::Serves(const Partition& partition) const {
  if (Is(Mutant::kServesUnresolved)) return partition.committed > partition.log.first;
  if (Is(Mutant::kServesUncommitted)) return partition.resolved >= partition.log.first;
  return partition.resolved > partition.log.first;
}

bool Protocol::MayAnswer(const State& state, int number) const {
  const Operation& operation = state.operations[number];
  if (operation.answered || request(number).at_follower) return false;
  if (operation.ran != partitions_of_[number]) return false;
  bool is_done = request(number).writes == 0;
  if (Is(Mutant::kAnswersCommitted)) is_done |= StatusOfParts(state, number) == CommitStatus::kKept;
  for (int p = 0; p < kPartitions; ++p) {
    if (!Has(operation.ran, p)) continue;
    const bool is_final = IsFinal(state.partitions[p], operation.places[p]);
    if (HasEntry(number, p)) {
      is_done |= is_final;
      continue;
    }
    const bool is_confirmed =
        Is(Mutant::kConfirmedOnce) ? operation.confirmed != 0 : Has(operation.confirmed, p);
    if (!is_confirmed || (!is_final && !Is(Mutant::kReadDoesNotWait))) return false;
  }
  return is_done;
}

// What follows by itself: logs are resolved, replies leave.
void Protocol::Progress(State* state) const {
  for (Partition& partition : state->partitions) Resolve(*state, &partition);
  for (int i = 0; i < operations(); ++i) {
    if (MayAnswer(*state, i)) state->operations[i].answered = true;
  }
}

List Protocol::Value(const Log& log, int length, unsigned skipped, int key) const {
  List list = 0;
  for (int i = 0; i < length; ++i) {
    const uint8_t number = log.entries[i].operation;
    if (number == kNobody || Has(skipped, i) || !Has(request(number).writes, key)) continue;
    list = list << 4 | (number + 1u);
  }
  return list;
}

List Protocol::Memory(const Partition& partition, const Log& log, int key) const {
  return Value(log, log.length, Forgotten(partition, log), key);
}

// In a leader's memory.
Place Protocol::LastWrite(const Partition& partition, const Log& log, Set keys) const {
  for (int i = log.length - 1; i > 0; --i) {
    const uint8_t number = log.entries[i].operation;
    if (number == kNobody || Has(Forgotten(partition, log), i)) continue;
    if ((request(number).writes & keys) != 0) return PlaceOf(log, i);
  }
  return PlaceOf(log, 0);
}

// --- What can happen -----------------------------------------------------------------------------

std::vector<Move> Protocol::Moves(const State& state) const {
  std::vector<Move> moves;
  for (int i = 0; i < operations(); ++i) {
    if (request(i).at_follower) {
      AddFollowerReads(state, i, &moves);
    } else {
      AddRuns(state, i, &moves);
    }
  }
  for (int p = 0; p < kPartitions; ++p) {
    const Log& log = state.partitions[p].log;
    for (int i = state.partitions[p].committed; i < log.length; ++i) {
      // Copies of older entries don't count; they are committed with one of this term.
      if (log.entries[i].term == log.term) moves.push_back({Move::Type::kCommit, p, 0, 0, i + 1});
    }
    AddElections(state, p, &moves);
  }
  return moves;
}

// In all its partitions at one moment, at any mixture of present and former leaders.
void Protocol::AddRuns(const State& state, int number, std::vector<Move>* moves) const {
  Set partitions = partitions_of_[number] & ~state.operations[number].ran;
  if (partitions == 0) return;
  if (Is(Mutant::kSeveralMoments)) partitions &= -partitions;
  for (Set formers = 0; formers < 1 << kPartitions; ++formers) {
    bool can_run = (formers & ~partitions) == 0;
    for (int p = 0; p < kPartitions; ++p) {
      if (!Has(partitions, p)) continue;
      const Partition& partition = state.partitions[p];
      can_run &= Has(formers, p) ? partition.former.length > 0 : Serves(partition);
    }
    if (can_run) moves->push_back({Move::Type::kRun, number, partitions, formers});
  }
}

void Protocol::AddFollowerReads(const State& state, int number, std::vector<Move>* moves) const {
  const Operation& operation = state.operations[number];
  const Set where = partitions_of_[number];
  const int p = std::countr_zero(where);
  const Partition& partition = state.partitions[p];
  if (operation.answered) return;
  if (operation.ran == 0) {
    const bool knows_all = partition.committed > partition.log.first;
    const bool has_linked =
        partition.committed > partition.linked || Is(Mutant::kFollowerAsksCommitted);
    if (knows_all && has_linked) moves->push_back({Move::Type::kAskLeader, number, where});
    if (Is(Mutant::kFollowerAsksFormerLeader) && partition.former.length > 0) {
      moves->push_back({Move::Type::kAskLeader, number, where, where});
    }
    return;
  }
  const int applied =
      Is(Mutant::kFollowerAppliesCommitted) ? partition.committed : partition.resolved;
  for (int length = operation.places[p].index + 1; length <= applied; ++length) {
    moves->push_back({Move::Type::kReadAtFollower, number, where, 0, length});
  }
}

// The next leader has all that is committed, and any part of what else the present leader or a
// former one has. Whoever has all that is committed can win: maybe nobody who votes has more.
void Protocol::AddElections(const State& state, int number, std::vector<Move>* moves) const {
  const Partition& partition = state.partitions[number];
  const Log& log = partition.log;
  const Log& former = partition.former;
  const bool gives_up = partition.aborted_term == log.term && !Is(Mutant::kStaysAfterAbort);
  const bool has_all = IsAt(former, PlaceOf(log, partition.committed - 1));
  for (const Move::Type type : {Move::Type::kElect, Move::Type::kGiveUp}) {
    if (type == Move::Type::kGiveUp ? !gives_up : state.leader_changes == 0) continue;
    for (int length = partition.committed; length <= log.length; ++length) {
      moves->push_back({type, number, 0, 0, length});
    }
    for (int length = partition.committed + 1; has_all && length <= former.length; ++length) {
      if (IsAt(log, PlaceOf(former, length - 1))) continue;  // the present leader has it as well
      moves->push_back({type, number, 0, Only(number), length});
    }
  }
}

State Protocol::After(const State& state, const Move& move) const {
  State next = state;
  switch (move.type) {
    case Move::Type::kRun:
      Run(move, &next);
      break;
    case Move::Type::kAskLeader:
      AskLeader(move, &next);
      break;
    case Move::Type::kReadAtFollower:
      ReadAtFollower(move, &next);
      break;
    case Move::Type::kCommit:
      next.partitions[move.subject].committed = static_cast<uint8_t>(move.length);
      break;
    case Move::Type::kElect:
    case Move::Type::kGiveUp:
      Elect(move, &next);
      break;
  }
  Progress(&next);
  return next;
}

void Protocol::Begin(int number, State* state) const {
  if (state->operations[number].ran != 0) return;
  for (int i = 0; i < operations(); ++i) {
    if (state->operations[i].answered) state->operations[number].began_after |= Only(i);
  }
}

void Protocol::Run(const Move& move, State* state) const {
  const int number = move.subject;
  const Set keys = request(number).reads | request(number).writes;
  const bool is_transaction = !std::has_single_bit(partitions_of_[number]);
  Operation& operation = state->operations[number];
  Begin(number, state);
  if (is_transaction && request(number).writes != 0) operation.needs |= Only(number);
  for (int p = 0; p < kPartitions; ++p) {
    if (!Has(move.partitions, p)) continue;
    Partition& partition = state->partitions[p];
    const bool is_former = Has(move.formers, p);
    Log& log = is_former ? partition.former : partition.log;
    operation.leaders[p] = log.term;
    if (!is_former) operation.confirmed |= Only(p);
    Set keys_here = 0;
    for (int key = 0; key < kKeys; ++key) {
      if (!Has(keys, key) || kPartitionOf[key] != p) continue;
      keys_here |= Only(key);
      operation.seen[key] = Memory(partition, log, key);
    }
    if (operation.needs != 0) operation.needs |= NeedsOfOpenParts(*state, partition, log);
    if (HasEntry(number, p)) {
      Append(static_cast<uint8_t>(number), &log);
      operation.places[p] = PlaceOf(log, log.length - 1);
      if (Is(Mutant::kLinkedOnlyByReads)) continue;
    } else {
      operation.places[p] = LastWrite(partition, log, keys_here);
    }
    if (is_transaction && !is_former) {
      partition.linked = std::max(partition.linked, operation.places[p].index);
    }
  }
  operation.ran |= move.partitions;
}

void Protocol::AskLeader(const Move& move, State* state) const {
  Begin(move.subject, state);
  Operation& operation = state->operations[move.subject];
  const int p = std::countr_zero(move.partitions);
  const Partition& partition = state->partitions[p];
  const Log& log = move.formers != 0 ? partition.former : partition.log;
  const int length = std::min(partition.committed, log.length);
  operation.places[p] = PlaceOf(log, length - 1);
  operation.ran = move.partitions;
}

void Protocol::ReadAtFollower(const Move& move, State* state) const {
  Operation& operation = state->operations[move.subject];
  const Partition& partition = state->partitions[std::countr_zero(move.partitions)];
  for (int key = 0; key < kKeys; ++key) {
    if (!Has(request(move.subject).reads, key)) continue;
    operation.seen[key] = Value(partition.log, move.length, partition.skipped, key);
  }
  operation.answered = true;
}

void Protocol::Elect(const Move& move, State* state) const {
  Partition& partition = state->partitions[move.subject];
  Log next = move.formers != 0 ? partition.former : partition.log;
  next.term = partition.log.term + 1;
  next.length = next.first = static_cast<uint8_t>(move.length);
  std::fill(next.entries.begin() + next.length, next.entries.end(), Entry{});
  Append(kNobody, &next);
  if (move.type == Move::Type::kElect) {
    --state->leader_changes;
    // Nobody asks one that has never served; an older one may still matter.
    if (Serves(partition)) partition.former = partition.log;
  }
  partition.log = next;
  partition.linked = 0;
}

}  // namespace holdfast::model
