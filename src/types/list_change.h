// How commands change a list. Loop thread of the core that owns the partition.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "base/check.h"
#include "data/objects/list_object.h"
#include "partition/context.h"
#include "types/options.h"

namespace holdfast::commands {

enum class End : uint8_t { kFront, kBack };

inline std::string_view PushEvent(End end) { return end == End::kFront ? "lpush" : "rpush"; }
inline std::string_view PopEvent(End end) { return end == End::kFront ? "lpop" : "rpop"; }

// REQUIRES: the key is a list, or missing: then there is none.
inline const data::ListObject* ListAt(const engine::Key& key) {
  return key ? static_cast<const data::ListObject*>(key.object->collection()) : nullptr;
}

// What one command changes in a list, as one modification. The list stays as it is until Emit.
class ListChange {
 public:
  ListChange(engine::ExecContext& ctx, engine::Key* key) : ctx_(ctx), key_(key) {
    const data::ListObject* list = ListAt(*key);
    if (list == nullptr) return;
    size_ = list->size();
    front_ = list->FirstPosition();
    back_ = list->LastPosition();
  }

  uint64_t size() const { return size_; }

  void Push(End end, std::string_view value) {
    if (size_ == 0) {
      front_ = back_ = 0;
    } else if (end == End::kFront) {
      // At a push in every microsecond the numbers last for years; a list that has been empty
      // begins with new ones.
      CHECK_MSG(front_ >= INT64_MIN + data::ListObject::kGap, "a list has no positions left");
      front_ -= data::ListObject::kGap;
    } else {
      CHECK_MSG(back_ <= INT64_MAX - data::ListObject::kGap, "a list has no positions left");
      back_ += data::ListObject::kGap;
    }
    ++size_;
    changes_.Put(data::ListObject::EncodePosition(end == End::kFront ? front_ : back_), value);
  }
  void Delete(int64_t position) {
    --size_;
    changes_.Delete(data::ListObject::EncodePosition(position));
  }
  // Deletes the first or last `count` items. REQUIRES: they are there, and in memory.
  void Trim(End end, uint64_t count) {
    // Fewer are deleted more quickly one by one.
    constexpr uint64_t kLeastTrimmed = 32;
    if (count == 0) return;
    const data::ListObject& list = *ListAt(*key_);
    const bool is_back = end == End::kBack;
    if (count < kLeastTrimmed || !ctx_.MayTrim()) {
      return list.Walk(is_back ? list.size() - 1 : 0, is_back, [&](const auto& item) {
        Delete(item.position);
        return --count > 0;
      });
    }
    const uint64_t first = is_back ? list.size() - count : 0;
    changes_.Trim(is_back, data::ListObject::EncodePosition(list.At(first).position),
                  data::ListObject::EncodePosition(list.At(first + count - 1).position), count);
    size_ -= count;
  }
  void Set(int64_t position, std::string_view value) {
    changes_.Put(data::ListObject::EncodePosition(position), value);
  }
  // In front of the item at `index`. REQUIRES: 0 < index < size().
  void Insert(uint64_t index, std::string_view value) {
    ListAt(*key_)->Insert(index, value, &changes_);
    ++size_;
  }
  // Makes the changes one effect, of which clients hear as `event` (engine::ExecContext::Notify); a
  // list that lost all its items is deleted.
  void Emit(std::string_view event) {
    if (changes_.empty()) return;
    if (size_ > 0) {
      ctx_.Change(key_, data::ObjectType::kList, changes_, data::EncodeCount(size_));
      ctx_.Notify(*key_, engine::kListEvents, event);
    } else {
      ctx_.Notify(*key_, engine::kListEvents, event);
      DeleteKey(ctx_, key_);
    }
  }

 private:
  engine::ExecContext& ctx_;
  engine::Key* const key_;
  uint64_t size_ = 0;
  int64_t front_ = 0;
  int64_t back_ = 0;
  data::ElementChanges changes_;
};

using Items = absl::InlinedVector<std::string, 1>;

// Takes up to `count` items from an end. REQUIRES: the key is a list.
Items Pop(engine::ExecContext& ctx, engine::Key* key, End end, uint64_t count);

void ReplyItems(engine::ExecContext& ctx, const Items& items);

}  // namespace holdfast::commands
