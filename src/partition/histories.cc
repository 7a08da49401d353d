#include "partition/histories.h"

#include <algorithm>
#include <string>
#include <utility>

#include "config/config.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"
#include "request/history_request.h"

namespace holdfast::engine {
namespace {

// The leader's word closes revisions for so long before the log has to say so again.
constexpr int64_t kClosedAheadMs = 1000;
// The same while revisions are ahead of the time by that much already.
constexpr uint64_t kLeastClosedAhead = uint64_t{10} << kRevisionLogicalBits;

bool HasId(const data::HistoryTable& table, uint32_t id) {
  return std::ranges::find(table.all, id, &data::History::id) != table.all.end();
}

}  // namespace

bool IsKeyspaceOfEtcd(const Config& config, const data::History& history) {
  if (history.db != 0 || !history.is_numbered) return false;
  return history.prefix == "{etcd}:" ||
         std::ranges::any_of(config.etcd_keyspaces, [&history](const auto& of_user) {
           return history.prefix == "{" + of_user.second + "}:";
         });
}

// ---- Transactions

void Histories::BeginTogether(const std::vector<Partition*>& partitions) {
  Partition& first = *partitions.front();
  if (std::ranges::all_of(first.keyspace().map().histories.all, &data::History::is_numbered))
    return;
  for (const Partition* partition : partitions)
    first.revisions_->Observe(partition->revisions_->last());
  const uint64_t revision = first.revisions_->NextAt(first.host_->NowMs());
  for (Partition* partition : partitions) {
    partition->revisions_->Observe(revision);
    partition->histories().transaction.revision = revision;
  }
}

uint64_t Histories::RevisionIn(const data::History& history, int64_t now_ms) {
  if (!history.is_numbered) {
    if (transaction.revision == 0) transaction.revision = partition_->revisions_->NextAt(now_ms);
    transaction.is_used = true;
    NoteChange(history.id, transaction.revision);
    return transaction.revision;
  }
  const auto it = ahead_.find(history.id);
  if (it != ahead_.end() && it->second.serial == transaction.serial) return it->second.last;
  const uint64_t number = NewestOf(history) + 1;
  NoteChange(history.id, number);
  return number;
}

void Histories::NoteChange(uint32_t id, uint64_t revision) {
  Ahead& ahead = ahead_[id];
  ahead = {ahead.first != 0 ? ahead.first : revision, revision, transaction.serial};
}

bool Histories::HasGiven(const data::History& history, uint64_t revision) const {
  const auto it = ahead_.find(history.id);
  return it != ahead_.end() && revision >= it->second.first && revision <= it->second.last;
}

const data::History* Histories::Describe(data::Effect* effect, const Key& key,
                                         int64_t now_ms) const {
  const bool was_in = key.object != nullptr && key.object->in_history();
  // A key that HISTORY KEEP has yet to come by may have any type, and a value that isn't in memory.
  // It is taken in when it gets a whole new one.
  const bool is_change = effect->kind == data::EffectKind::kPut
                             ? effect->meta.type == data::ObjectType::kString
                             : was_in && !effect->keep_revision;
  const data::NameIndex* const index = is_change ? key.database->HistoryOf(effect->key) : nullptr;
  if (index == nullptr) return nullptr;
  effect->keep_revision = false;
  effect->meta.in_history = true;
  effect->history.id = index->history.id;
  effect->history.has_past = index->history.has_past();
  effect->history.ms = now_ms;
  effect->history.previous = was_in ? key.object->revision() : 0;
  return &index->history;
}

void Histories::BeginAnew(data::History* history, uint32_t id, int64_t now_ms) {
  history->begin = RevisionIn(*history, now_ms);
  history->begin_ms = now_ms;
  const Ahead ahead = ahead_[history->id];
  ahead_[history->id = id] = ahead;
}

void Histories::TryOut(absl::FunctionRef<void()> request) {
  auto before = ahead_;
  EndTransaction();
  request();
  EndTransaction();
  ahead_ = std::move(before);
}

void Histories::ForgetUncommitted() {
  ahead_.clear();
  EndTransaction();
}

void Histories::ForgetDropped() {
  const data::HistoryTable& table = partition_->keyspace().map().histories;
  absl::erase_if(ahead_, [&table](const auto& one) { return !HasId(table, one.first); });
}

uint64_t Histories::NewestOf(const data::History& history) const {
  const auto it = ahead_.find(history.id);
  return std::max(history.begin, it != ahead_.end() ? it->second.last : recent_.LastOf(history.id));
}

void Histories::Close(uint64_t revision, int64_t now_ms) {
  partition_->revisions_->Observe(revision);
  if (revision <= partition_->keyspace().marks().until) return;
  data::HistoryMarks marks = partition_->keyspace().marks();
  // Ahead of the time, not of the last revision: else each new leader would add its second.
  const int64_t until_ms = now_ms + partition_->keyspace().ahead_ms() + kClosedAheadMs;
  marks.until = std::max(HybridLogicalClock::FirstAt(until_ms + 1),
                         partition_->revisions_->NextAt(now_ms) + kLeastClosedAhead);
  PutMarks(std::move(marks), now_ms);
  ++host_->stats()->history_closings;
}

// ---- The past

void Histories::PutMarks(data::HistoryMarks marks, int64_t now_ms) {
  const data::HistoryTable& table = partition_->keyspace().map().histories;
  std::erase_if(marks.begins, [&table](const auto& one) { return !HasId(table, one.first); });
  partition_->PutOwn(data::MarksName(partition_->slots().first), marks.Encode(), now_ms);
}

void Histories::RaiseBegin(const data::History& history, uint64_t revision, int64_t now_ms) {
  if (revision <= partition_->keyspace().marks().BeginOf(history)) return;
  data::HistoryMarks marks = partition_->keyspace().marks();
  // It may be that of a change in another partition. The entry's own revision closes it here.
  partition_->revisions_->Observe(revision);
  marks.begins[history.id] = revision;
  PutMarks(std::move(marks), now_ms);
}

void Histories::TakeFigures(std::vector<data::PastFigures> figures) {
  figures_ = std::move(figures);
  if (partition_->ready() && !partition_->runs().suspended()) GiveUpDue();
}

void Histories::GiveUpDue() {
  // The begin might pass the revision of a change that is yet to come.
  if (partition_->has_latches() && partition_->latches().KeepsHistories()) return;
  for (const data::History& history : partition_->keyspace().map().histories.all) {
    const auto it = std::ranges::find(figures_, history.id, &data::PastFigures::id);
    if (it == figures_.end() || it->due_begin == 0) continue;
    // The due revision may have been the present one just now, and clients of etcd watch from the
    // present one. That needs the one before.
    const bool keeps_change = IsKeyspaceOfEtcd(host_->config(), history);
    RaiseBegin(history, it->due_begin - (keeps_change ? 1 : 0), host_->NowMs());
  }
}

uint64_t Histories::PastBytes(uint32_t id) const {
  const auto it = std::ranges::find(figures_, id, &data::PastFigures::id);
  return it == figures_.end() ? 0 : it->bytes;
}

uint64_t Histories::PastBytes() const {
  uint64_t bytes = 0;
  for (const data::PastFigures& one : figures_) bytes += one.bytes;
  return bytes;
}

// ---- For the handlers

void ExecContext::CheckHistory(const data::Effect& effect, const Key& key) {
  const data::NameIndex* const index = key.database->HistoryOf(effect.key);
  if (index == nullptr || effect.kind == data::EffectKind::kDelete) return;
  if (effect.meta.type != data::ObjectType::kString) {
    refusal_ = OnlyStringsIn(index->history.prefix);
    throw Failure{"WRONGTYPE a history has only strings"};
  }
  if (std::max<uint64_t>(effect.value.size(), effect.new_size) > data::kMaxHistoryValue) {
    refusal_ = kValueTooLargeForHistory;
    throw Failure{kValueTooLargeForHistory};
  }
}

void ExecContext::DependsOn(Partition* partition) {
  if (local_txn_ != nullptr) GoTo(partition);
  DependsOnAll();
}

void ExecContext::CloseRevision(Partition* partition, uint64_t revision) {
  if (partition->leadership().leads()) {
    partition->histories().Close(revision, now_ms_);
    needs_round_ |= caller.attempt.is_set();  // its sender confirms only an earlier moment
  } else {
    needs_leader_ = true;
  }
  DependsOn(partition);
}

void ExecContext::TrimHistory(Partition* partition, const data::History& history,
                              uint64_t revision) {
  DependsOn(partition);
  if (revision <= partition->keyspace().marks().BeginOf(history)) return;
  if (local_txn_ != nullptr) local_txn_->Change();
  partition->histories().RaiseBegin(history, revision, now_ms_);
  emitted_ = true;
  gate_index_ = partition->open_index_;
}

void ExecContext::GoOnAboveRevision() {
  if (!caller.in_transaction) return;
  const std::vector<Partition*> all = partitions();
  const auto has_written = [](Partition* one) { return one->histories().transaction.has_written; };
  if (std::ranges::any_of(all, has_written)) return;
  for (Partition* const partition : all) partition->histories().EndTransaction();
  if (local_txn_ != nullptr) Histories::BeginTogether(all);
}

void ExecContext::PutFromElsewhere(Key* key, std::string_view value, Expiry expiry,
                                   uint64_t created, uint32_t version) {
  data::Effect effect = EffectOn(data::EffectKind::kPut, *key);
  effect.meta.type = data::ObjectType::kString;
  effect.meta.created = created;
  effect.meta.version = version - 1;  // Emit counts this one
  expiry.WriteTo(&effect.meta);
  effect.value = value;
  Emit(&effect, key);
}

void ExecContext::TakeIntoHistory(Key* key) {
  const std::string value(key->object->value());
  data::Effect effect = EffectOn(data::EffectKind::kPut, *key);
  effect.meta = data::Keyspace::MetaOf(*key->database, key->object);
  --effect.meta.version;  // it is no modification
  effect.value = value;
  Emit(&effect, key);
}

}  // namespace holdfast::engine
