// Effects of a partition that are in memory and not proposed yet: the payload of its next entry.
//
// Loop thread of the partition's core only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/effect.h"

namespace holdfast::engine {

class OpenBatch {
 public:
  bool empty() const { return payload_ == nullptr || payload_->empty(); }
  // It should be proposed before the end of the turn: it is large, or a key holds it, so that
  // little more can be added without a copy.
  bool full() const { return size() > kMaxBytes || is_held(); }
  std::string_view payload() const {
    return payload_ == nullptr ? std::string_view() : std::string_view(*payload_).substr(begin_);
  }
  uint32_t effects() const { return effects_; }

  // Returns whether the payload had to name the author for this effect. `buffer`, if set, has the
  // value of a put, and nothing else that is still needed: the payload may be made in it, around
  // the value.
  bool Add(const data::Effect& effect, const data::Author& author,
           const std::shared_ptr<std::string>* buffer = nullptr);
  void AddNote(std::string_view record);  // see data::AppendNote
  // The payload so far, for a caller that goes on using bytes that were added to it: they stay
  // where they are and as they are. REQUIRES: it isn't empty.
  SharedBytes Hold() const { return {payload_, payload()}; }
  // What was added. The batch is empty then. REQUIRES: it isn't already.
  SharedBytes Take();
  void Clear();

  struct Extent {
    size_t bytes = 0;
    uint32_t effects = 0;
  };
  Extent end() const { return {size(), effects_}; }
  // Whether what was added since then is at most so long with this effect.
  bool HasRoom(const data::Effect& effect, const Extent& begin, uint64_t most) const {
    return size() - begin.bytes + SizeOf(effect) <= most;
  }
  // A part that may have to stand by itself begins now, and names its author again.
  Extent BeginPart();
  // What was added since then, or will be, is final only when these entries are kept.
  void NameNeeds(const Extent& begin, std::shared_ptr<const data::Needs> needs);
  // What the last part needs; null without one. Before Take.
  std::shared_ptr<const data::Needs> TakeNeeds() { return std::move(needs_); }
  // Takes out what was added since then, as a batch of its own.
  OpenBatch SplitOff(const Extent& begin);

 private:
  static constexpr size_t kMaxBytes = size_t{4} << 20;
  // What an effect and its author take besides their strings: tags, lengths and metas.
  static constexpr size_t kMostOverhead = 256;

  static size_t SizeOf(const data::Effect& effect) {
    return kMostOverhead + effect.key.size() + effect.value.size() + effect.changes.size() +
           effect.source.size();
  }
  size_t size() const { return payload_ == nullptr ? 0 : payload_->size() - begin_; }
  bool is_held() const { return payload_.use_count() > 1; }
  bool AddAround(const data::Effect& effect, const data::Author& author,
                 const std::shared_ptr<std::string>& buffer);
  void Begin();
  void MakeRoom(size_t bytes);

  std::shared_ptr<std::string> payload_;  // may be null
  size_t begin_ = 0;                      // where in it the payload begins
  uint32_t effects_ = 0;
  data::Author author_;  // of the last effect
  std::shared_ptr<const data::Needs> needs_;
  size_t reserve_ = 0;  // room for the next payload
};

}  // namespace holdfast::engine
