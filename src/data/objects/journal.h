// A journal is a value that is stored as a base and the edits since, so that a small change of a
// large value logs and stores a few bytes. Memory has only the present value.
//
//   head       edits(varint) weight(varint)
//   element    number(u32 BE). 0: the base, the whole value as it once was. 1 to `edits`: an edit
//
// The weight is what the elements cost: their bytes, and kEditWeight for each edit. Loading visits
// elements in their order, and so replays the edits. An empty edit does nothing. The form of bases
// and other edits is up to the type (value_type.h). Every node and every later release replays
// them, so an edit has only results: no search, clock, chance or floating-point arithmetic.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "data/objects/collection.h"
#include "data/objects/value_type.h"

namespace holdfast::data {

struct JournalHead {
  uint64_t edits = 0;
  uint64_t weight = 0;

  std::string Encode() const;
  [[nodiscard]] bool Decode(std::string_view bytes);
};

[[nodiscard]] bool DecodeJournalElement(std::string_view element, uint32_t* number);
// Whether the changes of an effect have a base, and so need nothing of the present value.
bool HasJournalBase(std::string_view changes);

class Journal : public Collection {
 public:
  // The present value as a base.
  virtual std::string Base() const = 0;
  // What Retract needs to take back this edit, if that comes next. It is never stored, and about as
  // long as what the edit changes. REQUIRES: the edit fits, and isn't empty.
  virtual std::string InverseOf(std::string_view edit) const = 0;
  // Takes back the last edit. An empty inverse leaves the value as it is.
  void Retract(std::string_view inverse);

  uint64_t size() const final { return 1; }
  // A large base counts as many, so that it is renamed, copied and freed like a large collection.
  uint64_t records() const final;
  std::string_view encoding() const final { return "raw"; }
  // After an element that didn't fit it equals no valid head, so that loading fails.
  std::string Head() const final;
  void SetHead(std::string_view head) final;
  void Put(std::string_view element, std::string_view value,
           const CollectionOptions& options) final;
  // Only the last edit can be deleted. The value stays, since a new base follows.
  bool Delete(std::string_view element) final;
  bool Contains(std::string_view element) const final;
  // The present value as the base, and empty edits: a copy needs the records that its head counts.
  void ForEach(const std::function<void(std::string_view element, std::string_view value)>& visit)
      const final;

 private:
  friend class JournalChange;

  // False when the bytes are damaged.
  virtual bool SetBase(std::string_view base) = 0;
  // REQUIRES: a base was set.
  virtual bool ApplyEdit(std::string_view edit) = 0;
  virtual void ApplyInverse(std::string_view inverse) = 0;

  enum class State : uint8_t { kWithoutBase, kWhole, kDamaged };
  uint64_t weight_ = 0;
  uint32_t edits_ = 0;
  State state_ = State::kWithoutBase;
};

// Collects what a command does to a journal, and decides whether that is logged as edits or as a
// new base. The journal itself isn't touched: the result is for one effect.
class JournalChange {
 public:
  // Called with the bytes that were just processed; may take its time.
  using Step = absl::FunctionRef<void(size_t bytes)>;
  struct Elements {
    ElementChanges changes;
    std::string head;
  };

  // `journal` must stay unchanged while this is used; nullptr: the key is missing.
  JournalChange(const ValueType& type, const Journal* journal);

  bool empty() const { return !base_.has_value() && edits_.empty(); }
  void Replace(std::string base);
  // REQUIRES: it fits the value with all changes so far.
  void Add(std::string edit) { edits_.push_back(std::move(edit)); }
  // The value with all changes so far, valid until the next call of this or Replace. Unless
  // empty(), that takes a copy. nullptr: there is none.
  const Journal* Preview(Step step);
  // `bytes`: about the size of a base afterwards; 0 asks for a new base. REQUIRES: !empty().
  Elements Finish(uint64_t bytes, Step step) &&;

 private:
  const ValueType& type_;
  const Journal* const journal_;
  std::optional<std::string> base_;
  std::vector<std::string> edits_;
  std::unique_ptr<Journal> preview_;
  size_t previewed_ = 0;  // edits that preview_ has
};

}  // namespace holdfast::data
