#include "data/history/change.h"

namespace holdfast::data {

Change* ChangeList::FindInLast(std::string_view name) {
  if (changes_.size() - last_begin_ < kMany) {
    for (size_t i = last_begin_; i < changes_.size(); ++i) {
      if (changes_[i].name == name) return &changes_[i];
    }
    return nullptr;
  }
  for (size_t i = last_begin_ + places_.size(); i < changes_.size(); ++i) {
    places_.emplace(changes_[i].name, i);
  }
  const auto it = places_.find(name);
  return it == places_.end() ? nullptr : &changes_[it->second];
}

void ChangeList::Add(const Effect& effect) {
  Change change;
  change.revision = effect.meta.revision;
  change.previous = effect.history.previous;
  change.ms = effect.history.ms;
  change.name = effect.key;
  if (effect.kind == EffectKind::kPut) {
    change.version = effect.meta.version;
    change.created = effect.meta.created;
    change.session = effect.meta.session();
    change.value = effect.value;
    change.record = effect.record;
  } else {
    change.kind = effect.history.has_expired ? Change::Kind::kExpired : Change::Kind::kDeleted;
  }
  if (changes_.empty() || changes_.back().revision != change.revision) {
    last_begin_ = changes_.size();
    if (!places_.empty()) places_.clear();
  } else {
    change.ms = changes_.back().ms;
    if (Change* const first = FindInLast(change.name)) {
      change.previous = first->previous;
      *first = change;
      return;
    }
  }
  changes_.push_back(change);
}

}  // namespace holdfast::data
