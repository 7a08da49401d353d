// Chooses the forms in which a batch stores the elements of collections (record.h). Persister
// thread.
//
//     inline    a small collection, until it has outgrown that once
//     runs      what a batch changes densely: many items of a list or entries of a stream, or a
//     good
//               part of another collection
//     singles   large elements, and sparse changes, which then need no read
//
// An element that is deleted leaves its run at once, so runs have only elements that exist.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "data/objects/object.h"
#include "data/store/element_walk.h"
#include "data/store/pending_elements.h"
#include "data/store/record.h"
#include "storage/store/store.h"

namespace holdfast::data {

// Whether such collections may have inline elements and runs. Their heads begin with their size.
bool HasRuns(ObjectType type);
// False when they are too large to be inline. REQUIRES: the outcome has all elements of its
// collection.
[[nodiscard]] bool EncodeInline(const ElementOutcome& outcome, std::string* elements);

// Takes the collections of one batch, in the order of their prefixes.
class ElementWriter {
 public:
  // A record of the batch; each comes once. Its key is valid during the call. So is its value if it
  // is a run, and otherwise as long as the outcome's.
  using Emit = absl::AnyInvocable<void(const storage::StoreChange&)>;
  // Without `makes_runs` all new elements are singles.
  ElementWriter(storage::Store* store, bool makes_runs, Emit emit);

  struct Target {
    std::string_view prefix;  // AppendElementPrefix
    ObjectType type = ObjectType::kHash;
    uint64_t size = 0;   // after the changes
    ElementForms forms;  // before them, without inline elements
  };
  // Returns the forms afterwards.
  Result<ElementForms> Write(const Target& target, const ElementOutcome& outcome);
  // Whether the store has runs and singles with this prefix.
  Result<ElementForms> FindForms(std::string_view prefix);

 private:
  using Changes = std::span<const ElementOutcome::Change>;

  // Goes only forwards, so a batch passes the deleted records that LevelDB still has once at most.
  class Cursor {
   public:
    Cursor(storage::Store* store, char kind) : store_(store), kind_(kind) {}
    void Enter(std::string_view prefix);
    // Goes to the collection's first record from `name` on, unless it is behind that. Both return
    // whether it is at a record of the collection then.
    bool SkipTo(std::string_view name);
    bool Next();
    std::string_view name() const { return records_->key().substr(prefix_.size()); }
    std::string_view value() const { return records_->value(); }  // its head
    // The key for this name, until the next call.
    std::string_view KeyOf(std::string_view name);
    Status status() const { return records_ == nullptr ? Status::Ok() : records_->status(); }

   private:
    bool IsInCollection() const {
      return records_->Valid() && records_->key().starts_with(prefix_);
    }

    storage::Store* const store_;
    const char kind_;
    std::unique_ptr<storage::StoreIterator> records_;  // null until it is needed
    std::string prefix_;
    std::string key_;
  };

  bool IsDense() const;
  // Whether a run takes the element that it puts.
  bool SuitsRun(const ElementOutcome::Change& change) const;
  // Sets has_single_, and deletes the other singles of trimmed ranges.
  void FindSingles();
  // Writes the changes up to the last run, and returns the others.
  Result<Changes> ChangeRuns();
  // The one that runs_ is at, with the changes up to its end.
  Status ChangeRun(Changes changes);
  // `old`: a run of the store with the changes up to its end; none: they lie behind all runs.
  void Merge(std::span<const StoredElement> old, Changes changes);
  // The record that the element has by itself.
  void WriteSingle(const ElementOutcome::Change& change, bool is_in_run);
  // Of merged_.
  void WriteRuns();

  storage::Store* const store_;
  const bool makes_runs_;
  Emit emit_;
  Cursor singles_;
  Cursor runs_;

  // ---- Of the collection that is being written.
  Target target_;
  const ElementOutcome* outcome_ = nullptr;
  ElementForms forms_;  // after the changes so far
  bool is_dense_ = false;
  std::vector<bool> has_single_;  // for each change: the store may have one
  std::string old_run_;
  std::vector<StoredElement> old_;
  std::vector<StoredElement> merged_;
  std::string run_;
};

}  // namespace holdfast::data
