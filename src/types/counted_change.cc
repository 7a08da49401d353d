#include "types/counted_change.h"

#include "types/options.h"

namespace holdfast::commands {

CountedChange::CountedChange(engine::ExecContext& ctx, engine::Key* key, data::ObjectType type)
    : ctx_(ctx),
      key_(key),
      type_(type),
      event_class_(type == data::ObjectType::kHash ? engine::kHashEvents : engine::kSetEvents),
      expiries_(*key ? key->object->collection()->expiries() : nullptr),
      size_(*key ? key->object->collection()->size() : 0) {}

bool CountedChange::IsThere(std::string_view element) const {
  if (const bool* const is_there = changed_.Find(element)) return *is_there;
  return *key_ && key_->object->collection()->Contains(element);
}

int64_t CountedChange::ExpiryOf(std::string_view element) const {
  if (!changed_expiries_.empty()) {
    const auto it = changed_expiries_.find(element);
    if (it != changed_expiries_.end()) return it->second;
  }
  return expiries_ == nullptr ? 0 : expiries_->Of(element);
}

void CountedChange::Name(std::string_view element) {
  if (!ctx_.WantsElements(event_class_)) return;
  if (named_.insert(element).second) engine::AppendElement(&elements_, element);
}

bool CountedChange::Put(std::string_view element, std::string_view value) {
  const bool is_new = !IsThere(element);
  changed_.Note(element, true);
  size_ += is_new ? 1 : 0;
  changes_.Put(element, value);
  Name(element);
  return is_new;
}

void CountedChange::SetExpiry(std::string_view element, int64_t at_ms) {
  if (at_ms == 0 && ExpiryOf(element) == 0) return;
  changed_expiries_[element] = at_ms;
  changes_.SetExpiry(element, at_ms);
  Name(element);
}

bool CountedChange::Delete(std::string_view element) {
  if (!IsThere(element)) return false;
  SetExpiry(element, 0);
  changed_.Note(element, false);
  --size_;
  changes_.Delete(element);
  Name(element);
  return true;
}

void CountedChange::Emit(std::string_view event) {
  if (changes_.empty() || (size_ == 0 && !*key_)) return;
  if (size_ > 0) {
    ctx_.Change(key_, type_, changes_,
                data::ElementsHeadAfter(expiries_, size_, changed_expiries_));
    ctx_.Notify(*key_, event_class_, event, elements_);
  } else {
    ctx_.Notify(*key_, event_class_, event, elements_);
    DeleteKey(ctx_, key_);
  }
}

}  // namespace holdfast::commands
