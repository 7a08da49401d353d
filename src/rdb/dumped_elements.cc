#include "rdb/dumped_elements.h"

#include <algorithm>

#include "base/numbers.h"
#include "data/objects/list_object.h"
#include "data/objects/sorted_set_object.h"

namespace holdfast::data {

bool DumpedElements::Note() {
  dumped_.step();
  return dumped_.elements.bytes().size() <= dumped_.most_bytes;
}

bool DumpedElements::Take(std::string_view text) {
  if (type_ == ObjectType::kList) {
    const auto index = static_cast<int64_t>(head_.elements++);
    dumped_.elements.Put(ListObject::EncodePosition(index * ListObject::kGap), text);
    return Note();
  }
  if (type_ == ObjectType::kSet) return Put(text, {});
  has_name_ = !has_name_;
  if (has_name_) {
    name_ = text;
    return true;
  }
  if (type_ == ObjectType::kHash) return Put(name_, text);
  double score;
  return ParseDouble(text, &score) && Put(name_, SortedSetObject::EncodeScore(score));
}

bool DumpedElements::Put(std::string_view name, std::string_view value, uint64_t at_ms) {
  if (at_ms > kLastTime || names_.contains(name)) return false;
  names_.insert(texts_.Add(name));
  dumped_.elements.Put(name, value);
  ++head_.elements;
  if (at_ms > 0) SetTime(name, static_cast<int64_t>(at_ms));
  return Note();
}

void DumpedElements::Expire(std::string_view name, int64_t at_ms) {
  if ((type_ != ObjectType::kSet && type_ != ObjectType::kHash) || names_.erase(name) == 0) return;
  SetTime(name, std::clamp<int64_t>(at_ms, 1, kLastTime));
}

void DumpedElements::SetTime(std::string_view name, int64_t at_ms) {
  dumped_.elements.SetExpiry(name, at_ms);
  if (head_.expiring++ == 0 || at_ms < head_.next_expiry_ms) head_.next_expiry_ms = at_ms;
}

bool DumpedElements::Finish() {
  dumped_.type = type_;
  dumped_.value = EncodeElementsHead(head_);
  return head_.elements > 0 && !has_name_;
}

}  // namespace holdfast::data
