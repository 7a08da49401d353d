#include "search/index/tree_changes.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "search/index/cells.h"

namespace holdfast::search {
namespace {

// Of the gathered changes. Their first division goes through all of them in one step.
constexpr size_t kMostGatheredBytes = size_t{12} << 20;
constexpr size_t kChangesAtOnce = 128;

// Orders as the text does, as far as it goes.
uint64_t FirstBytesOf(std::string_view text) {
  uint64_t bytes = 0;
  for (size_t i = 0; i < sizeof bytes; ++i) {
    const auto byte = static_cast<uint8_t>(i < text.size() ? text[i] : 0);
    bytes = bytes << 8 | byte;
  }
  return bytes;
}

}  // namespace

std::string_view TreeChanges::Batch::TagOf(const Item& item) const {
  if (item.tag_at == kNoTag) return {};
  std::string_view rest = std::string_view(tags).substr(item.tag_at);
  return TakeItem(&rest);
}

inline bool TreeChanges::Batch::IsBefore(const Item& a, const Item& b) const {
  if (a.tree != b.tree) return a.tree < b.tree;
  if (a.key != b.key) return a.key < b.key;
  const bool may_go_on = a.tag_at != kNoTag && (a.key & 0xff) != 0;
  const int order = may_go_on ? TagOf(a).compare(TagOf(b)) : 0;
  return order != 0 ? order < 0 : a.arrival < b.arrival;
}

bool TreeChanges::is_full() const { return gathered_.MemoryBytes() >= kMostGatheredBytes; }

void TreeChanges::Add(const TreeChange& change) {
  const bool has_tag = !change.tag.empty();
  gathered_.items.push_back({
      .key = has_tag ? FirstBytesOf(change.tag) : change.number,
      .arrival = static_cast<uint32_t>(gathered_.items.size()),
      .row = change.row,
      .tag_at = has_tag ? static_cast<uint32_t>(gathered_.tags.size()) : kNoTag,
      .tree = change.tree,
      .adds = change.adds,
  });
  if (has_tag) AppendLengthPrefixed(&gathered_.tags, change.tag);
}

void TreeChanges::DivideFirstPiece() {
  const auto piece = std::span(sorted_.items).subspan(taken_, piece_ends_.back() - taken_);
  const auto is_before = [this](const Item& a, const Item& b) { return sorted_.IsBefore(a, b); };
  // No two items are equal, so there is one on each side of the median of three.
  std::array<Item, 3> samples = {piece[piece.size() / 4], piece[piece.size() / 2],
                                 piece[piece.size() * 3 / 4]};
  std::ranges::sort(samples, is_before);
  // Without a branch, which would be mispredicted for every other item.
  size_t smaller = 0;
  for (Item& item : piece) {
    const bool is_smaller = is_before(item, samples[1]);
    std::swap(item, piece[smaller]);
    smaller += is_smaller ? 1 : 0;
  }
  CHECK(smaller > 0 && smaller < piece.size());
  piece_ends_.push_back(taken_ + smaller);
}

void TreeChanges::TakeFirst(absl::FunctionRef<void(const TreeChange&)> visit) {
  CHECK(!empty());
  if (!is_sorting()) {
    std::swap(gathered_, sorted_);
    piece_ends_.push_back(sorted_.items.size());
  }
  if (piece_ends_.back() - taken_ > kChangesAtOnce) return DivideFirstPiece();
  const auto piece = std::span(sorted_.items).subspan(taken_, piece_ends_.back() - taken_);
  std::ranges::sort(piece, [this](const Item& a, const Item& b) { return sorted_.IsBefore(a, b); });
  for (const Item& item : piece) {
    visit({item.tree, item.key, sorted_.TagOf(item), item.row, item.adds});
  }
  taken_ += piece.size();
  piece_ends_.pop_back();
  if (is_sorting()) return;
  taken_ = 0;
  sorted_.items = std::vector<Item>();
  std::string().swap(sorted_.tags);
}

}  // namespace holdfast::search
