// What a simulated node does for histories, as engine/store/persister.cc does it, and what its
// mutants do wrong there.
#include <map>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "data/history/past_record.h"
#include "node.h"

namespace holdfast::sim {
namespace {

// Deletes past records that have to stay: the values that are current at `begin`, or else the first
// deletion behind it.
Status RemoveTooMuch(storage::Store* store, uint32_t id, uint64_t begin, bool current) {
  storage::StoreBatch batch;
  std::map<uint64_t, std::string> deletions;  // by revision
  const std::string prefix = data::HistoryPrefix(data::kPastKind, id);
  const std::unique_ptr<storage::StoreIterator> records = store->NewIterator();
  for (records->Seek(prefix); records->Valid() && records->key().starts_with(prefix);
       records->Next()) {
    std::string name;
    data::Change change;
    CHECK(data::ParsePastKey(records->key(), &name, &change.revision));
    RETURN_IF_ERROR(data::ParsePast(records->value(), &change));
    if (current && change.revision <= begin) batch.Delete(records->key());
    if (!change.is_set() && change.revision > begin) deletions[change.revision] = records->key();
  }
  if (!current && !deletions.empty()) batch.Delete(deletions.begin()->second);
  return store->Write(batch, /*sync=*/false);
}

}  // namespace

void Node::PastStep(Rng* rng) {
  Slot& slot = slots_[rng->Below(slots_.size())];
  if (slot.store == nullptr) return;
  engine::Histories& histories = slot.partition->histories();
  if (slot.figures.has_value()) histories.TakeFigures(*std::exchange(slot.figures, std::nullopt));
  // The loop hears of it some time after the store was written.
  histories.recent().Stored(mutant_ == Mutant::kLetGoEarly ? slot.partition->applied_index()
                                                           : slot.stored);
  if (!RemovePast(&slot, rng).ok()) dead_ = true;
}

Status Node::RemovePast(Slot* slot, Rng* rng) {
  if (slot->past_remover == nullptr) {
    slot->past_remover = std::make_unique<data::PastRemover>(slot->partition->slots());
  }
  const auto sound = [](const Status& status) {
    CHECK_MSG(status.code() != Code::kCorruption, status.message().c_str());
    return status;
  };
  const Result<bool> done = slot->past_remover->Step(slot->store.get(), 1 + rng->Below(50));
  if (!done.ok() || !done.value()) return sound(done.status());
  Result<std::vector<data::PastFigures>> figures =
      slot->past_remover->Measure(slot->store.get(), NowMs());
  RETURN_IF_ERROR(sound(figures.status()));
  slot->figures = std::move(figures).value();
  if (mutant_ != Mutant::kCurrentRemoved && mutant_ != Mutant::kDeletionRemoved)
    return Status::Ok();
  for (const data::PastFigures& history : *slot->figures) {
    const Result<data::Stamp> head = data::ReadHead(slot->store->NewIterator().get(), history.id);
    if (!head.ok() || head.value().revision == 0) continue;  // nothing was removed
    RETURN_IF_ERROR(RemoveTooMuch(slot->store.get(), history.id, head.value().revision,
                                  mutant_ == Mutant::kCurrentRemoved));
  }
  return Status::Ok();
}

engine::ExecResult Node::CloseRevision(engine::Partition* partition, engine::Request request,
                                       std::string* reply) {
  uint64_t revision = 0;
  CHECK(ParseUint64(request.args.back(), &revision));
  std::vector<std::string_view> args(request.args.begin(), request.args.end());
  if (mutant_ == Mutant::kUntilNotLogged) {
    revisions_.Observe(revision);
    args.back() = "0";
    request.args = args;
  }
  const HybridLogicalClock before = revisions_;
  engine::ExecResult result = partition->Execute(request, {}, {}, reply);
  CHECK(!result.suspended && !result.blocked);
  if (mutant_ == Mutant::kClockNotPassed && revisions_.last() == revision) revisions_ = before;
  if (mutant_ == Mutant::kClosedAtOnce) result.gate = {};
  return result;
}

void Node::CommandDone(const engine::Request&, const engine::Caller&, int64_t, std::string_view) {
  if (mutant_ != Mutant::kOwnRevisions) return;
  for (const Slot& slot : slots_) {
    engine::Histories::Transaction& transaction = slot.partition->histories().transaction;
    if (!transaction.is_used) transaction.revision = 0;
  }
}

void Node::GatesLost(engine::Partition* partition) {
  ++step_downs_;
  if (partition->former_term().is_unheard()) forwarding(0).OnStepDown(partition);
  if (mutant_ != Mutant::kNumbersKept) return;
  for (const data::History& history : partition->keyspace().map().histories.all) {
    const uint64_t number = partition->histories().NewestOf(history);
    if (history.is_numbered && number > partition->histories().recent().LastOf(history.id)) {
      slots_[partition->id()].number_kept = number;
    }
  }
}

void Node::StandingChanged(engine::Partition* partition) {
  PublishStanding(*partition);
  if (mutant_ == Mutant::kTimeoutDeducted && partition->ready()) {
    late_ms_ = static_cast<int64_t>(options_.group.election_timeout_ms);
    partition->keyspace().RestartLeases();
    late_ms_ = 0;
  }
  const data::Keyspace& keyspace = partition->keyspace();
  if (mutant_ == Mutant::kUntilIgnored && partition->leadership().leads() &&
      revisions_.last() == keyspace.marks().until) {
    revisions_ = HybridLogicalClock(options_.clock);
    for (const Slot& slot : slots_) revisions_.Observe(slot.partition->keyspace().max_revision());
  }
  // It draws again what it has just forgotten.
  const uint64_t number = std::exchange(slots_[partition->id()].number_kept, 0);
  engine::Histories& histories = partition->histories();
  for (const data::History& history : keyspace.map().histories.all) {
    while (history.is_numbered && histories.NewestOf(history) < number) {
      histories.RevisionIn(history, NowMs());
      histories.EndTransaction();
    }
  }
}

}  // namespace holdfast::sim
