// A large array or object, cut into runs so that finding or changing a child doesn't depend on its
// size.
//
// A run is a container of the same kind in canonical text, with some consecutive children:
//
//     [1,2,{…large…},3]    is    [1,2]  [0]  [3]
//                                        └── a node; the 0 only keeps its position
//
// So the code that reads and edits small documents serves runs, too. Runs are split when they grow,
// and never joined: a journal soon gets a new base, from which all nodes are built again.
//
// A copy of a node shares its runs. An edit first replaces the shared runs on its way by copies, so
// the other node stays as it is.
#pragma once

#include <absl/container/btree_map.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "json/document/edit.h"
#include "json/document/value.h"

namespace holdfast::json {

// A longer container is a node. A run is longer only for a single long name or string.
inline constexpr size_t kMostRunBytes = 2048;

inline bool IsLargeContainer(std::string_view text) {
  return text.size() > kMostRunBytes && IsContainer(text);
}

// Whether the object has more than one owner besides `copy`. Another may just have let go on
// another thread, after a split. The end of `copy` orders that thread's reads before this one's
// writes.
template <typename T>
bool IsShared(std::shared_ptr<T> copy) {  // NOLINT(performance-unnecessary-value-param)
  return copy.use_count() > 2;
}

class Node {
 public:
  // nullptr when the text is damaged. REQUIRES: IsLargeContainer(text).
  static std::unique_ptr<Node> Build(std::string_view text);

  explicit Node(bool is_object) : is_object_(is_object) {}

  // As in Value.
  bool is_object() const { return is_object_; }
  size_t size() const { return size_; }
  size_t bytes() const { return size_ == 0 ? 2 : 1 + run_bytes_; }
  size_t MemoryBytes() const;
  void AppendTo(std::string* out) const;
  std::optional<Value> Child(Step step) const;
  std::string_view NameAfter(Step step) const;
  bool ForEach(Value::Visit visit, size_t first) const;

  // The location begins at this node. False when the edit doesn't fit.
  [[nodiscard]] bool Apply(Edit edit);

 private:
  class Builder;
  struct Run : std::enable_shared_from_this<Run> {
    std::string text;
    size_t count = 0;
    std::unique_ptr<Node> node = nullptr;  // not null: its only child

    Children children() const { return Children(text, count == 1); }
    Value ValueAt(const Children& child) const;
    // No other child may join it.
    bool is_closed() const { return node != nullptr || text.size() > kMostRunBytes; }
  };
  using Runs = std::vector<std::shared_ptr<Run>>;

  // Of an array: the index of a run's first item, and the position of the run that has an item.
  size_t BeginOf(size_t position) const { return position == 0 ? 0 : ends_[position - 1]; }
  size_t PositionOf(size_t index) const;
  size_t PositionOfRun(const Run* run) const;
  // The run with that child, or nullptr. An index becomes one within the run.
  Run* Find(Step* step) const;

  bool Add(Step step, const Edit& edit);
  bool AddBefore(Run* run, Step step, Edit edit);
  void InsertEmptyRun(size_t position);
  bool RemoveItems(size_t index, size_t count);
  bool RemoveMember(Run* run, const Step& step, const Edit& edit);
  // Returns the run if no other node has it, and else a copy that has taken its position.
  Run* Unshare(Run* run);
  // `added`: by how many children the edit changes the run. REQUIRES: it isn't shared.
  bool EditRun(Run* run, const Step& step, const Edit& edit, ptrdiff_t added);
  // Drops the run if it is empty, and splits it if it is too long.
  bool Settle(Run* run);
  void ReplaceRuns(size_t position, size_t count, Runs runs);

  // Takes a run into the sums, or with -1 out of them.
  void Count(const Run& run, ptrdiff_t sign);
  void ShiftEnds(size_t position, ptrdiff_t by);
  void ForgetName(std::string_view name, const Run* run);

  const bool is_object_;
  Runs runs_;                                 // none is empty
  std::vector<uint32_t> ends_;                // of an array: the items up to the end of each run
  absl::btree_multimap<size_t, Run*> names_;  // of an object: by the hash of each name
  size_t size_ = 0;
  size_t run_bytes_ = 0;  // the children's text, with one more byte for each run
  size_t run_memory_ = 0;
};

}  // namespace holdfast::json
