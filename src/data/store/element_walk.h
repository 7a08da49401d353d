// Reads the elements of collections in order, whatever form the store has them in (record.h).
// Blocks on the disk: never on a core's loop.
#pragma once

#include <cstddef>
#include <deque>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "data/store/record.h"
#include "storage/store/store.h"

namespace holdfast::data {

struct StoredElement {
  std::string_view name;
  std::string_view value;
};
// Replaces `*elements` by those of a run, or the inline ones. Corruption: they are damaged.
Status ParseElements(std::string_view bytes, std::vector<StoredElement>* elements);

// Shows each element as if it had a record of its own. Views are valid until the next move.
class ElementWalk {
 public:
  // Over one collection; `prefix` is from AppendElementPrefix. Nobody else moves `records` between
  // a Seek and the last Next.
  ElementWalk(storage::StoreIterator* records, std::string prefix, const ElementForms& forms);
  // Over all runs and singles.
  explicit ElementWalk(storage::StoreIterator* records)
      : ElementWalk(records, std::string(kElementRecords), {.has_runs = true}) {}
  ElementWalk(const ElementWalk&) = delete;
  ElementWalk& operator=(const ElementWalk&) = delete;

  // Goes to the first element whose key is at least prefix + `rest`.
  void Seek(std::string_view rest = {}) { Begin(rest, /*backwards=*/false); }
  // Goes to the last element of one collection up to `name`. Next goes backwards from there.
  void SeekBackwards(std::string_view name) { Begin(name, /*backwards=*/true); }
  void Next();  // REQUIRES: Valid()

  bool Valid() const { return status_.ok() && (has_single_ || HasRunElement()); }
  Status status() const { return status_; }  // ask when Valid() turns false
  // These REQUIRE Valid().
  std::string_view key() const { return is_at_single_ ? records_->key() : key_in_run_; }
  std::string_view name() const;
  std::string_view value() const { return is_at_single_ ? records_->value() : run_[in_run_].value; }

 private:
  void Begin(std::string_view rest, bool backwards);
  bool IsBefore(std::string_view a, std::string_view b) const { return backwards_ ? a > b : a < b; }
  void Step() { backwards_ ? records_->Prev() : records_->Next(); }
  // Whether records_ is at a key that begins so. Notes its failure.
  bool IsIn(std::string_view prefix);
  void SeekSingle(const std::string& key);

  bool HasRunElement() const { return in_run_ < run_.size(); }
  // Copies some runs, from the one that records_ is at.
  void ReadRuns();
  // Makes the first of runs_ the present one.
  void OpenRun();
  void NextInRuns();
  // Chooses between the single and the element of the run.
  void Arrive();

  storage::StoreIterator* const records_;  // rests at the next single
  const std::string prefix_;
  const std::string run_prefix_;
  const std::string inline_elements_;
  const bool reads_singles_;
  const bool reads_runs_;
  bool backwards_ = false;
  Status status_;
  bool has_single_ = false;
  bool is_at_single_ = false;
  std::deque<std::pair<std::string, std::string>> runs_;  // records, from the present run on
  std::string next_run_;  // the key of the run behind these; empty: there is none
  size_t read_ahead_bytes_ = 0;
  std::vector<StoredElement> run_;  // the present one, in the order of the walk
  size_t in_run_ = 0;
  std::string key_in_run_;
};

}  // namespace holdfast::data
