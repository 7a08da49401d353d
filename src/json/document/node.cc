#include "json/document/node.h"

#include <absl/hash/hash.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "data/objects/tight.h"

namespace holdfast::json {
namespace {

size_t HashOfName(std::string_view name) { return absl::Hash<std::string_view>()(name); }

}  // namespace

// Cuts a container into runs. A first pass finds the large containers, so that no byte is read once
// for each level above it.
class Node::Builder {
 public:
  explicit Builder(std::string_view text) : text_(text) {}

  // False when the text is damaged.
  [[nodiscard]] bool Cut(Runs* runs) {
    return FindLarge() && TakeRuns(runs, 1) && at_ == text_.size();
  }

 private:
  bool FindLarge() {
    std::vector<size_t> open;
    for (size_t at = 1; at + 1 < text_.size(); ++at) {
      const char c = text_[at];
      if (c == '"') {
        at = SkipString(text_, at) - 1;
      } else if (c == '[' || c == '{') {
        if (open.size() == kMostLevels) return false;
        open.push_back(at);
      } else if (c == ']' || c == '}') {
        if (open.empty()) return false;
        if (at - open.back() >= kMostRunBytes) large_.push_back(open.back());
        open.pop_back();
      }
    }
    std::sort(large_.rbegin(), large_.rend());
    return open.empty();
  }

  // Takes the container at at_.
  bool TakeRuns(Runs* runs, size_t levels) {
    const std::string_view brackets = text_[at_] == '{' ? "{}" : "[]";
    size_t begin = at_ + 1;  // of the `count` children that are in no run yet
    size_t count = 0;
    const auto add_run = [&](size_t end, std::string_view stand_in) {
      if (count == 0) return;
      Run& run = *runs->emplace_back(std::make_shared<Run>());
      run.text.reserve(end - begin + stand_in.size() + 2);
      run.text.append(1, brackets[0]).append(text_, begin, end - begin).append(stand_in);
      run.text.push_back(brackets[1]);
      run.count = std::exchange(count, 0);
    };
    do {
      const size_t child = ++at_;
      if (brackets[0] == '{' && at_ < text_.size()) at_ = SkipString(text_, at_) + 1;
      if (at_ >= text_.size() || levels > kMostLevels) return false;
      const bool is_large = !large_.empty() && large_.back() == at_;
      if (!is_large) at_ = SkipValue(text_, at_);
      // Half full, so that a run can grow before it is split.
      if (is_large || at_ - begin > kMostRunBytes / 2) add_run(child - 1, "");
      if (count++ == 0) begin = child;
      if (!is_large) continue;
      large_.pop_back();
      add_run(at_, "0");
      Node& node = *(runs->back()->node = std::make_unique<Node>(text_[at_] == '{'));
      Runs inner;
      if (!TakeRuns(&inner, levels + 1)) return false;
      node.ReplaceRuns(0, 0, std::move(inner));
    } while (at_ < text_.size() && text_[at_] == ',');
    add_run(at_, "");
    return at_ < text_.size() && text_[at_++] == brackets[1];
  }

  const std::string_view text_;
  size_t at_ = 0;
  std::vector<size_t> large_;  // where those after at_ begin, the next one last
};

std::unique_ptr<Node> Node::Build(std::string_view text) {
  Runs runs;
  if (!Builder(text).Cut(&runs)) return nullptr;
  auto node = std::make_unique<Node>(text[0] == '{');
  node->ReplaceRuns(0, 0, std::move(runs));
  return node;
}

// ---- Reading

Value Node::Run::ValueAt(const Children& child) const {
  return node != nullptr ? Value(node.get()) : Value(child.value());
}

size_t Node::MemoryBytes() const {
  constexpr size_t kNameBytes = 22;  // in a B-tree that is three quarters full
  return sizeof *this + run_memory_ + runs_.capacity() * sizeof(Runs::value_type) +
         ends_.capacity() * sizeof(uint32_t) + names_.size() * kNameBytes;
}

void Node::AppendTo(std::string* out) const {
  out->push_back(is_object_ ? '{' : '[');
  for (const auto& run : runs_) {
    if (run != runs_.front()) out->push_back(',');
    out->append(Inside(run->text));
    if (run->node == nullptr) continue;
    out->pop_back();
    run->node->AppendTo(out);
  }
  out->push_back(is_object_ ? '}' : ']');
}

size_t Node::PositionOf(size_t index) const {
  return static_cast<size_t>(std::upper_bound(ends_.begin(), ends_.end(), index) - ends_.begin());
}

Node::Run* Node::Find(Step* step) const {
  if (!is_object_) {
    if (step->index >= size_) return nullptr;
    const size_t position = PositionOf(step->index);
    step->index -= BeginOf(position);
    return runs_[position].get();
  }
  const size_t hash = HashOfName(step->name);
  for (auto it = names_.lower_bound(hash); it != names_.end() && it->first == hash; ++it) {
    if (Children child = it->second->children(); step->Seek(&child)) return it->second;
  }
  return nullptr;
}

std::optional<Value> Node::Child(Step step) const {
  const Run* const run = Find(&step);
  if (run == nullptr) return std::nullopt;
  Children child = run->children();
  return step.Seek(&child) ? std::optional(run->ValueAt(child)) : std::nullopt;
}

bool Node::ForEach(Value::Visit visit, size_t first) const {
  size_t position = PositionOf(first);
  for (size_t index = BeginOf(position); position < runs_.size(); ++position) {
    const Run& run = *runs_[position];
    for (Children child = run.children(); child.Next(); ++index) {
      if (index >= first && !visit({child.name(), index}, run.ValueAt(child))) return false;
    }
  }
  return true;
}

// ---- Changing

std::string_view Node::NameAfter(Step step) const {
  const Run* const run = Find(&step);
  Children child = run->children();
  if (step.Seek(&child) && child.Next()) return child.name();
  const size_t next = PositionOfRun(run) + 1;
  if (next == runs_.size()) return {};
  Children first = runs_[next]->children();
  return first.Next() ? first.name() : std::string_view();
}

// From the end, where most containers grow.
size_t Node::PositionOfRun(const Run* run) const {
  const auto found = std::find_if(runs_.rbegin(), runs_.rend(),
                                  [run](const auto& one) { return one.get() == run; });
  return static_cast<size_t>(runs_.rend() - found) - 1;
}

bool Node::Apply(Edit edit) {
  Step step;
  if (!step.TakeFrom(&edit.location) || step.name.empty() == is_object_) return false;
  const bool is_last = edit.location.empty();
  if (is_last && !is_object_) {
    if (edit.kind == Edit::Kind::kInsert) return step.index <= size_ && Add(step, edit);
    if (edit.kind == Edit::Kind::kRemove) return RemoveItems(step.index, edit.count);
  }
  Run* const found = Find(&step);
  if (found == nullptr) return is_last && is_object_ && Add(step, edit);
  Run* const run = Unshare(found);
  if (is_last && edit.kind == Edit::Kind::kRemove) return RemoveMember(run, step, edit);
  if (is_last && edit.kind == Edit::Kind::kPutBefore) return AddBefore(run, step, edit);
  return EditRun(run, step, edit, 0) && Settle(run);
}

bool Node::Add(Step step, const Edit& edit) {
  // The new children join the run of their predecessor, or else that of their successor.
  size_t position = runs_.size();
  if (!is_object_) position = step.index == 0 ? 0 : PositionOf(step.index - 1) + 1;
  if (position > 0 && !runs_[position - 1]->is_closed()) {
    --position;
  } else if (position == runs_.size() || runs_[position]->is_closed()) {
    InsertEmptyRun(position);
  }
  Run* const run = Unshare(runs_[position].get());
  const auto added = static_cast<ptrdiff_t>(edit.count);
  if (!is_object_) step.index -= BeginOf(position);
  if (!EditRun(run, step, edit, added)) return false;
  if (is_object_) names_.emplace(HashOfName(step.name), run);
  ShiftEnds(position, added);
  return Settle(run);
}

bool Node::AddBefore(Run* run, Step step, Edit edit) {
  const std::string_view name = edit.text.substr(0, SkipString(edit.text, 0));
  if (run->is_closed()) {
    const size_t position = PositionOfRun(run);
    InsertEmptyRun(position);
    run = runs_[position].get();
    step = {.name = name};
    edit = {.kind = Edit::Kind::kSet, .text = edit.text.substr(name.size() + 1)};
  }
  if (!EditRun(run, step, edit, 1)) return false;
  names_.emplace(HashOfName(name), run);
  return Settle(run);
}

void Node::InsertEmptyRun(size_t position) {
  Runs empty;
  empty.emplace_back(std::make_shared<Run>())->text = is_object_ ? "{}" : "[]";
  ReplaceRuns(position, 0, std::move(empty));
}

// In three rounds at most: the end of a run, whole runs, the beginning of a run.
bool Node::RemoveItems(size_t index, size_t count) {
  if (index > size_ || count > size_ - index) return false;
  for (const size_t left = size_ - count; size_ > left; count = size_ - left) {
    const size_t position = PositionOf(index);
    const size_t skipped = index - BeginOf(position);
    if (skipped == 0 && count >= runs_[position]->count) {
      ReplaceRuns(position, PositionOf(index + count) - position, {});
      continue;
    }
    Run* const run = Unshare(runs_[position].get());
    const Edit edit{.kind = Edit::Kind::kRemove, .count = std::min(count, run->count - skipped)};
    const ptrdiff_t added = -static_cast<ptrdiff_t>(edit.count);
    if (!EditRun(run, {.index = skipped}, edit, added)) return false;
    ShiftEnds(position, added);
  }
  return true;
}

bool Node::RemoveMember(Run* run, const Step& step, const Edit& edit) {
  if (!EditRun(run, step, edit, -1)) return false;
  ForgetName(step.name, run);
  return Settle(run);
}

Node::Run* Node::Unshare(Run* run) {
  if (!IsShared(run->shared_from_this())) return run;
  const auto copy = std::make_shared<Run>();
  copy->text = run->text;
  copy->count = run->count;
  if (run->node != nullptr) copy->node = std::make_unique<Node>(*run->node);
  Count(*run, -1);
  Count(*copy, 1);
  for (Children child = run->children(); is_object_ && child.Next();) {
    ForgetName(child.name(), run);
    names_.emplace(HashOfName(child.name()), copy.get());
  }
  *std::ranges::find_if(runs_, [run](const auto& one) { return one.get() == run; }) = copy;
  return copy.get();
}

bool Node::EditRun(Run* run, const Step& step, const Edit& edit, ptrdiff_t added) {
  Count(*run, -1);
  const bool is_below = run->node != nullptr && !edit.location.empty();
  const bool fits =
      is_below ? run->node->Apply(edit) : EditText(&run->text, run->count == 1, step, edit);
  if (fits && !is_below) {
    run->node.reset();
    run->count += static_cast<size_t>(added);
  }
  Count(*run, 1);
  return fits;
}

bool Node::Settle(Run* run) {
  Runs pieces;
  if (run->count > 0) {
    if (run->text.size() <= kMostRunBytes) return true;
    Children child = run->children();
    if (run->count == 1 && child.Next() && !IsLargeContainer(child.value())) return true;
    if (!Builder(run->text).Cut(&pieces)) return false;
  }
  ReplaceRuns(PositionOfRun(run), 1, std::move(pieces));
  return true;
}

void Node::ReplaceRuns(size_t position, size_t count, Runs runs) {
  const size_t old_size = size_;
  for (size_t i = position; i < position + count; ++i) {
    Count(*runs_[i], -1);
    for (Children child = runs_[i]->children(); is_object_ && child.Next();) {
      ForgetName(child.name(), runs_[i].get());
    }
  }
  std::vector<std::pair<size_t, Run*>> names;
  for (const auto& run : runs) {
    Count(*run, 1);
    for (Children child = run->children(); is_object_ && child.Next();) {
      names.emplace_back(HashOfName(child.name()), run.get());
    }
  }
  // In order, a new tree is filled without a search for each name.
  std::sort(names.begin(), names.end());
  names_.insert(names.begin(), names.end());
  const auto erase = [position, count](auto& all) {
    const auto first = all.begin() + static_cast<ptrdiff_t>(position);
    return all.erase(first, first + static_cast<ptrdiff_t>(count));
  };
  if (!is_object_) {
    ShiftEnds(position + count, static_cast<ptrdiff_t>(size_ - old_size));
    ends_.insert(erase(ends_), runs.size(), 0);
    for (size_t i = 0; i < runs.size(); ++i) {
      ends_[position + i] = static_cast<uint32_t>(BeginOf(position + i) + runs[i]->count);
    }
  }
  runs_.insert(erase(runs_), std::make_move_iterator(runs.begin()),
               std::make_move_iterator(runs.end()));
}

void Node::Count(const Run& run, ptrdiff_t sign) {
  constexpr size_t kCountersBytes = 16;  // of std::make_shared
  const auto times = static_cast<size_t>(sign);
  size_ += times * run.count;
  run_bytes_ += times * (run.text.size() - 1);
  run_memory_ += times * (sizeof run + kCountersBytes + data::SizeClass(run.text.capacity() + 1));
  if (run.node == nullptr) return;
  run_bytes_ += times * (run.node->bytes() - 1);
  run_memory_ += times * run.node->MemoryBytes();
}

void Node::ShiftEnds(size_t position, ptrdiff_t by) {
  for (size_t i = position; i < ends_.size(); ++i) ends_[i] += static_cast<uint32_t>(by);
}

void Node::ForgetName(std::string_view name, const Run* run) {
  const auto [first, end] = names_.equal_range(HashOfName(name));
  const auto found = std::find_if(first, end, [run](const auto& one) { return one.second == run; });
  if (found != end) names_.erase(found);
}

}  // namespace holdfast::json
