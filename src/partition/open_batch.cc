#include "partition/open_batch.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace holdfast::engine {
namespace {

constexpr size_t kSpareBytes = size_t{64} << 10;

}  // namespace

bool OpenBatch::Add(const data::Effect& effect, const data::Author& author,
                    const std::shared_ptr<std::string>* buffer) {
  if (empty()) {
    if (buffer != nullptr && AddAround(effect, author, *buffer)) return author != data::Author();
    Begin();
  }
  if (is_held() || effect.value.size() >= data::kSharedFrom) {
    MakeRoom(SizeOf(effect));
  }
  const bool names_author = author != author_;
  if (names_author) {
    data::AppendAuthor(payload_.get(), author);
    author_ = author;
  }
  data::AppendEffect(payload_.get(), effect);
  ++effects_;
  return names_author;
}

void OpenBatch::AddNote(std::string_view record) {
  if (empty()) Begin();
  if (is_held()) MakeRoom(record.size());
  payload_->append(record);
}

void OpenBatch::Begin() {
  if (payload_ == nullptr) payload_ = std::make_shared<std::string>();
  payload_->reserve(reserve_);
  data::AppendPayloadHeader(payload_.get());
  author_ = {};
}

void OpenBatch::NameNeeds(const Extent& begin, std::shared_ptr<const data::Needs> needs) {
  if (empty()) Begin();
  // A batch that was empty had no header yet.
  const size_t place = std::max<size_t>(begin.bytes, 1);
  if (is_held() && place < size()) {
    // Held bytes stay where they are.
    payload_ = std::make_shared<std::string>(payload());
    begin_ = 0;
  } else if (is_held()) {
    MakeRoom(kMostOverhead + needs->bytes.size());
  }
  data::InsertPart(payload_.get(), begin_, begin_ + place, *needs);
  needs_ = std::move(needs);
}

// Writes what comes before the value in front of it. False when there is no room.
bool OpenBatch::AddAround(const data::Effect& effect, const data::Author& author,
                          const std::shared_ptr<std::string>& buffer) {
  std::string head;
  data::AppendPayloadHeader(&head);
  if (author != data::Author()) data::AppendAuthor(&head, author);
  data::AppendPutHead(&head, effect);
  const auto place = static_cast<size_t>(effect.value.data() - buffer->data());
  CHECK(place + effect.value.size() <= buffer->size());
  if (place < head.size()) return false;
  payload_ = buffer;
  begin_ = place - head.size();
  head.copy(payload_->data() + begin_, head.size());
  payload_->resize(place + effect.value.size());
  author_ = author;
  effects_ = 1;
  return true;
}

// Held bytes don't move. So there is room for a little more behind a large value, and when that
// is used up, the batch goes on in a copy.
void OpenBatch::MakeRoom(size_t bytes) {
  const size_t size = payload_->size() + bytes;
  if (size <= payload_->capacity()) return;
  if (is_held()) {
    payload_ = std::make_shared<std::string>(payload());
    begin_ = 0;
  }
  payload_->reserve(size + kSpareBytes);
}

SharedBytes OpenBatch::Take() {
  // The next batch is likely to be as large as this one.
  reserve_ = std::min(size() + size() / 8, kMaxBytes);
  // Payloads stay until the store has them: one that turned out small gives its room back.
  if (payload_->capacity() > payload_->size() * 2 && !is_held()) payload_->shrink_to_fit();
  const SharedBytes taken = Hold();
  Clear();
  return taken;
}

void OpenBatch::Clear() {
  needs_ = nullptr;
  payload_ = nullptr;
  begin_ = 0;
  effects_ = 0;
}

OpenBatch::Extent OpenBatch::BeginPart() {
  // No author is called this: the next effect has another one.
  if (author_ != data::Author()) author_ = {UINT64_MAX, UINT64_MAX};
  return {size(), effects_};
}

OpenBatch OpenBatch::SplitOff(const Extent& begin) {
  CHECK(begin.bytes <= size());
  OpenBatch part;
  if (begin.bytes == size()) return part;
  part.author_ = author_;
  part.effects_ = effects_ - begin.effects;
  if (begin.bytes == 0) {
    part.payload_ = std::exchange(payload_, nullptr);
    part.begin_ = std::exchange(begin_, 0);
  } else {
    part.payload_ = std::make_shared<std::string>();
    data::AppendPayloadHeader(part.payload_.get());
    part.payload_->append(payload().substr(begin.bytes));
    if (is_held()) {
      payload_ = std::make_shared<std::string>(payload().substr(0, begin.bytes));
      begin_ = 0;
    } else {
      payload_->resize(begin_ + begin.bytes);
    }
  }
  effects_ = begin.effects;
  return part;
}

}  // namespace holdfast::engine
