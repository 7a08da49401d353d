// Databases in memory only: their effects are applied, and go into no batch
// (docs/design.md#a-database-in-memory-has-no-log).
#include <algorithm>

#include "base/check.h"
#include "partition/partition.h"

namespace holdfast::engine {

data::Object* Partition::EmitUnlogged(const data::Effect& effect, data::Object* existing,
                                      const data::Author& author) {
  CHECK_MSG(leadership_.leads(), "an effect of a follower");
  if (author != data::Author()) waits_.NoteAuthor(author);
  const bool is_first = unlogged_.empty();
  const auto note = [this](const data::Effect& changed) {
    unlogged_.Add(changed);
    handover_.NoteChange(changed.database, {changed.key, changed.hash, changed.slot});
  };
  note(effect);
  if (effect.kind == data::EffectKind::kCopy) {
    // The source loses its elements, also when the request fails before it deletes that key.
    data::Effect source;
    CHECK(data::ParseMetaKey(effect.source, &source.slot, &source.database, &source.key));
    source.hash = keyspace_->Hash(source.key).hash;
    note(source);
  }
  // Most requests make one change, which needs no account.
  if (is_first) return keyspace_->Apply(effect, existing);
  const data::Database& database = *keyspace_->Physical(effect.database);
  const auto before = static_cast<int64_t>(database.Total(&data::Tally::object_bytes));
  data::Object* const object = keyspace_->Apply(effect, existing);
  const auto after = static_cast<int64_t>(database.Total(&data::Tally::object_bytes));
  unlogged_.AddGrowth(after - before);
  return object;
}

bool Partition::EndUnlogged(const Outcome& outcome) {
  if (unlogged_.empty() || runs_.holds_batch()) return false;
  // The keys may tell what the request has seen or done elsewhere.
  if (outcome.index > commit_index_) {
    unlogged_.ForEach([this, &outcome](uint32_t, const data::HashedKey& key) {
      const uint64_t index = std::max(outcome.index, touched_.Find(key.hash, commit_index_));
      touched_.Touch(key.hash, index, commit_index_);
    });
  }
  unlogged_.Clear();
  return outcome.index < open_index_;
}

// Nothing has what they were before.
void Partition::UndoUnlogged() {
  if (unlogged_.empty()) return;
  unlogged_.ForEach([this](uint32_t physical, const data::HashedKey& key) {
    data::Database* const database = keyspace_->Physical(physical);
    if (database == nullptr) return;
    handover_.NoteChange(physical, key);
    keyspace_->Erase(database, key);
  });
  unlogged_.Clear();
  ForgetKeyEvents(/*only_open=*/true);
}

void Partition::LoseDatabasesInMemory() {
  const uint32_t databases = keyspace_->map().in_memory;
  TouchWatched(databases, revisions_->NextAt(host_->NowMs()), host_->NowMs());
  waits_.WakeDatabases(databases);
  if (databases == 0) return;
  participant_.ForgetMemory();
  moments_.NoteChangeOfAll();
}

}  // namespace holdfast::engine
