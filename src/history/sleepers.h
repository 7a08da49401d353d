// The followers of one history on one core that have all changes of their names. Each new change is
// looked at once for all of them, and wakes only those that want it. So a change costs the same
// however many wait for other names. Loop thread of that core only.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <vector>

#include "data/history/history.h"
#include "data/objects/priority_search_tree.h"
#include "history/reader.h"

namespace holdfast::history {

class Sleepers {
 public:
  struct Entry {
    const data::NameRange* names = nullptr;
    uint64_t client = 0;
    Reader* reader = nullptr;

    bool IsBefore(const Entry& other) const;
    bool IsBetter(const Entry& other) const;  // its names end later
  };

  bool empty() const { return entries_.empty(); }
  // No sleeper lacks a change up to this revision.
  uint64_t cursor() const { return cursor_; }

  // The reader has all changes up to `cursor`. False: the others have passed that.
  [[nodiscard]] bool Add(const Entry& entry, uint64_t cursor);
  void Remove(const Entry& entry) { entries_.Erase(entry); }
  // In the order of their clients.
  std::vector<Reader*> All() const;

  // Reads the names of some changes after the cursor, for Take.
  PageWork NextNames(uint64_t until) const;
  // Moves the cursor over the page. `wake` is called for each reader that wants a change, while the
  // cursor is in front of that, and has to remove it.
  void Take(const Page& page, absl::FunctionRef<void(Reader*)> wake);

 private:
  data::PrioritySearchTree<Entry> entries_;
  uint64_t cursor_ = 0;
};

}  // namespace holdfast::history
