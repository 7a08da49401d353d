#include "data/objects/journal.h"

#include <utility>

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::data {
namespace {

// About what a record costs besides its value.
constexpr uint64_t kEditWeight = 64;
// A smaller value is always written whole.
constexpr uint64_t kEditedFromBytes = 512;
// An effect is applied without giving way, so its number of edits is bounded.
constexpr size_t kMostEditsAtOnce = 4096;

std::string JournalElement(uint64_t number) {
  std::string element;
  AppendFixed32BE(&element, static_cast<uint32_t>(number));
  return element;
}

}  // namespace

std::string JournalHead::Encode() const {
  std::string bytes;
  AppendVarint(&bytes, edits);
  AppendVarint(&bytes, weight);
  return bytes;
}

bool JournalHead::Decode(std::string_view bytes) {
  ByteReader in(bytes);
  return in.ReadVarint(&edits) && in.ReadVarint(&weight) && in.empty() && edits < UINT32_MAX;
}

bool DecodeJournalElement(std::string_view element, uint32_t* number) {
  if (element.size() != sizeof *number) return false;
  *number = LoadFixed32BE(element.data());
  return true;
}

bool HasJournalBase(std::string_view changes) {
  const std::string base = JournalElement(0);
  bool has_base = false;
  const auto look = [&base, &has_base](const ElementChange& change) {
    has_base |= change.element == base;
    return Status::Ok();
  };
  CHECK(ForEachChange(changes, look).ok());
  return has_base;
}

void Journal::Retract(std::string_view inverse) {
  CHECK(edits_ > 0 && state_ == State::kWhole);
  --edits_;
  if (!inverse.empty()) ApplyInverse(inverse);
}

uint64_t Journal::records() const { return 1 + edits_ + MemoryBytes() / kEditWeight; }

std::string Journal::Head() const {
  return state_ == State::kWhole ? JournalHead{edits_, weight_}.Encode() : std::string();
}

void Journal::SetHead(std::string_view head) {
  JournalHead decoded;
  CHECK(decoded.Decode(head));
  weight_ = decoded.weight;
}

void Journal::Put(std::string_view element, std::string_view value,
                  const CollectionOptions& /*options*/) {
  uint32_t number;
  CHECK(DecodeJournalElement(element, &number));
  const bool fits = number == 0 ? state_ != State::kDamaged && edits_ == 0 && SetBase(value)
                                : state_ == State::kWhole && number == ++edits_ &&
                                      (value.empty() || ApplyEdit(value));
  state_ = fits ? State::kWhole : State::kDamaged;
}

bool Journal::Delete(std::string_view element) {
  if (edits_ == 0 || element != JournalElement(edits_)) return false;
  --edits_;
  return true;
}

bool Journal::Contains(std::string_view element) const {
  uint32_t number;
  return DecodeJournalElement(element, &number) && number <= edits_;
}

void Journal::ForEach(
    const std::function<void(std::string_view element, std::string_view value)>& visit) const {
  visit(JournalElement(0), Base());
  for (uint64_t number = 1; number <= edits_; ++number) visit(JournalElement(number), {});
}

// Not in the header: inlined there, gcc 16 warns that the destructor reads an uninitialized
// `base_`.
JournalChange::JournalChange(const ValueType& type, const Journal* journal)
    : type_(type), journal_(journal) {}

void JournalChange::Replace(std::string base) {
  base_ = std::move(base);
  edits_.clear();
  preview_.reset();
  previewed_ = 0;
}

const Journal* JournalChange::Preview(Step step) {
  if (empty()) return journal_;
  if (preview_ == nullptr) {
    const std::string base = base_.has_value() ? *base_ : journal_->Base();
    step(base.size());
    preview_ = type_.make();
    CHECK(preview_->SetBase(base));
  }
  while (previewed_ < edits_.size()) {
    const std::string& edit = edits_[previewed_++];
    CHECK(preview_->ApplyEdit(edit));
    step(edit.size());
  }
  return preview_.get();
}

JournalChange::Elements JournalChange::Finish(uint64_t bytes, Step step) && {
  CHECK(!empty());
  JournalHead head;
  if (journal_ != nullptr) head = {journal_->edits_, journal_->weight_};
  for (const std::string& edit : edits_) head.weight += edit.size() + kEditWeight;
  Elements elements;
  // So the store and loading take at most twice what the value needs, also after it has shrunk.
  if (!base_.has_value() && bytes >= kEditedFromBytes && head.weight <= 2 * bytes &&
      edits_.size() <= kMostEditsAtOnce) {
    for (const std::string& edit : edits_) elements.changes.Put(JournalElement(++head.edits), edit);
  } else {
    const std::string base = edits_.empty() ? std::move(*base_) : Preview(step)->Base();
    for (; head.edits > 0; --head.edits) elements.changes.Delete(JournalElement(head.edits));
    elements.changes.Put(JournalElement(0), base);
    head.weight = base.size();
  }
  elements.head = head.Encode();
  edits_.clear();
  preview_.reset();
  return elements;
}

}  // namespace holdfast::data
