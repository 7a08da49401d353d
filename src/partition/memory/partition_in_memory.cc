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
  handover_.NoteChange(effect.database, {effect.key, effect.hash, effect.slot});
  if (effect.kind == data::EffectKind::kCopy) {
    // The source loses its elements.
    data::Effect source;
    CHECK(data::ParseMetaKey(effect.source, &source.slot, &source.database, &source.key));
    handover_.NoteChange(source.database, keyspace_->Hash(source.key));
  }
  return unlogged_.Apply(keyspace_.get(), effect, existing);
}

bool Partition::EndUnlogged(const Outcome& outcome) {
  if (unlogged_.empty() || runs_.holds_batch()) return false;
  // The keys may tell what the request has seen or done elsewhere.
  if (outcome.index > commit_index_) {
    unlogged_.ForEachKey([this, &outcome](uint32_t, const data::HashedKey& key) {
      const uint64_t index = std::max(outcome.index, touched_.Find(key.hash, commit_index_));
      touched_.Touch(key.hash, index, commit_index_);
    });
  }
  KeepUnlogged();
  return outcome.index < open_index_;
}

void Partition::UndoUnlogged() {
  if (unlogged_.empty()) return;
  unlogged_.ForEachKey([this](uint32_t physical, const data::HashedKey& key) {
    if (keyspace_->Physical(physical) != nullptr) handover_.NoteChange(physical, key);
  });
  unlogged_.RollBack(keyspace_.get());
  ForgetKeyEvents(/*only_open=*/true);
}

}  // namespace holdfast::engine
