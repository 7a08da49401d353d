#include "data/index/indexes.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "base/check.h"

namespace holdfast::data {
namespace {

constexpr size_t kKeysPerWalkStep = 16;

}  // namespace

bool Index::HasPrefixOf(std::string_view name) const {
  const auto begins = [name](const std::string& prefix) { return name.starts_with(prefix); };
  return std::ranges::any_of(prefixes(), begins);
}

bool Index::Covers(const Object& object) const {
  return object.type() == key_type() && HasPrefixOf(object.key());
}

bool Index::CatchUp() {
  const uint64_t before = pending();
  if (Step()) {
    if (owed_keys > 0 && pending() < before) --owed_keys;
    is_far_behind &= owed_keys > 0;
    CHECK_MSG(owed_keys <= pending(), "writers would wait for keys that aren't pending");
    return true;
  }
  if (!is_walked()) return false;
  owner_->Walk();
  return true;
}

uint64_t Index::backlog() const {
  return pending() + put_off() + (is_walked() ? owner_->database_.table.size() + 1 : 0);
}

uint64_t Index::CountWalked() const { return owner_->walk_.keys - walk_begin_->keys; }

bool Index::awaits_walk() const {
  const WalkPosition& now = owner_->walk_;
  return is_walked() && walk_begin_->laps == now.laps && walk_begin_->cursor == now.cursor;
}

std::vector<std::unique_ptr<Index>> Indexes::Define(const IndexDefinitions& definitions,
                                                    MakeIndex make, bool by_command) {
  std::vector<std::unique_ptr<Index>> old = std::exchange(all_, {});
  by_name_.clear();
  by_prefix_.clear();
  by_script_.clear();
  behind_.clear();
  bytes_ = 0;
  std::set<size_t> sizes;
  for (const IndexDefinition& definition : definitions) {
    const auto same = std::ranges::find_if(old, [&definition](const auto& index) {
      return index != nullptr && index->definition.name == definition.name &&
             index->definition.words == definition.words;
    });
    all_.push_back(same == old.end() ? make(database_, definition) : std::move(*same));
    Index* const index = all_.back().get();
    index->definition = definition;
    index->OnDefined();
    if (same == old.end()) {
      index->owner_ = this;
      index->is_new = by_command && database_.table.size() > 0;
      JoinWalk(index);
    }
    by_name_[index->definition.name] = index;
    for (const std::string& alias : index->definition.aliases) by_name_[alias] = index;
    for (const std::string& prefix : index->prefixes()) {
      std::vector<Index*>& with_prefix = by_prefix_[prefix];
      if (with_prefix.empty() || with_prefix.back() != index) with_prefix.push_back(index);
      sizes.insert(prefix.size());
    }
    bytes_ += index->counted_bytes_;
    index->is_listed_ = false;
    List(index);
  }
  prefix_sizes_.assign(sizes.begin(), sizes.end());
  std::erase(old, nullptr);
  for (const std::unique_ptr<Index>& gone : old) std::erase(walked_, gone.get());
  return old;
}

void Indexes::JoinWalk(Index* index) {
  if (index->is_walked()) std::erase(walked_, index);
  index->walk_begin_ = walk_;
  index->is_built = false;
  walked_.push_back(index);
}

void Indexes::Walk() {
  absl::InlinedVector<Index*, 8> offered;
  const auto offer = [&](const Object* object) {
    ++walk_.keys;
    ForCovering(object->type(), object->key(), [&](Index* index) {
      if (!index->is_walked()) return;
      if (index->walked_.empty()) offered.push_back(index);
      index->walked_.push_back(object);
    });
  };
  walk_.cursor = database_.table.Scan(walk_.cursor, kKeysPerWalkStep, std::ref(offer));
  if (walk_.cursor == 0) ++walk_.laps;
  for (Index* const index : offered) {
    CHECK_MSG(index->is_listed_, "the upkeep would never come to this index");
    index->TakeWalked(index->walked_);
    index->walked_.clear();
  }
  while (!walked_.empty()) {
    const WalkPosition& begin = *walked_.front()->walk_begin_;
    if (std::pair(walk_.laps, walk_.cursor) < std::pair(begin.laps + 1, begin.cursor)) return;
    walked_.front()->walk_begin_.reset();
    walked_.pop_front();
  }
}

Index* Indexes::Find(std::string_view name) const {
  const auto it = by_name_.find(name);
  return it == by_name_.end() ? nullptr : it->second;
}

void Indexes::ForCovering(ObjectType type, std::string_view name,
                          absl::FunctionRef<void(Index*)> visit) const {
  if (type != ObjectType::kHash && !IsJournal(type)) return;
  for (const size_t size : prefix_sizes_) {
    if (size > name.size()) return;
    const auto it = by_prefix_.find(name.substr(0, size));
    if (it == by_prefix_.end()) continue;
    for (Index* const index : it->second) {
      if (index->key_type() == type) visit(index);
    }
  }
}

bool Indexes::Cover(ObjectType type, std::string_view name) const {
  bool is_covered = false;
  ForCovering(type, name, [&is_covered](Index*) { is_covered = true; });
  return is_covered;
}

void Indexes::Touch(const Object& object) {
  ForCovering(object.type(), object.key(), [&](Index* index) {
    const bool became_pending = index->Touch(object);
    if (became_pending && !index->is_pinned()) ++index->owed_keys;
    List(index);
  });
}

void Indexes::TakeSide(Indexes* from, size_t side) {
  CHECK_MSG(all_.size() == from->all_.size(), "keys move between databases with other indexes");
  for (size_t i = 0; i < all_.size(); ++i) {
    Index* const taker = all_[i].get();
    Index* const giver = from->all_[i].get();
    taker->TakeSide(giver, side);
    taker->is_new |= giver->is_new;
    taker->owed_keys = giver->owed_keys = 0;
    if (giver->is_walked()) {
      JoinWalk(taker);
    } else if (database_.table.size() == 0) {
      taker->walk_begin_.reset();
      std::erase(walked_, taker);
      taker->is_built = true;
    }
    taker->is_built &= giver->is_built;
    List(taker);
    from->List(giver);
  }
}

void Indexes::NoteScript(std::string_view script, Use use, Index* index) {
  constexpr size_t kMostScripts = 1024;
  if (by_script_.size() >= kMostScripts) by_script_.clear();
  std::vector<Index*>& used = by_script_[Hash64(script, static_cast<uint64_t>(use))];
  if (std::ranges::count(used, index) == 0) used.push_back(index);
}

std::span<Index* const> Indexes::UsedBy(std::string_view script, Use use) const {
  if (by_script_.empty()) return {};
  const auto it = by_script_.find(Hash64(script, static_cast<uint64_t>(use)));
  return it == by_script_.end() ? std::span<Index* const>() : it->second;
}

void Indexes::List(Index* index) {
  if (index->is_listed_) return;
  index->is_listed_ = true;
  behind_.push_back(index);
  CHECK(behind_.size() <= all_.size());
}

void Indexes::Recount() {
  for (Index* const index : behind_) {
    CHECK(index->is_listed_ && bytes_ >= index->counted_bytes_);
    bytes_ -= index->counted_bytes_;
    index->counted_bytes_ = index->MemoryBytes();
    bytes_ += index->counted_bytes_;
    index->is_listed_ = index->HasWork();
    if (index->backlog() > 0 || index->has_cold_keys()) continue;
    index->is_new = false;
    index->is_built = true;
  }
  std::erase_if(behind_, [](const Index* index) { return !index->is_listed_; });
  if (!behind_.empty()) std::rotate(behind_.begin(), behind_.begin() + 1, behind_.end());
}

void Indexes::CheckInvariants() const {
  size_t bytes = 0;
  size_t listed = 0;
  for (const std::unique_ptr<Index>& index : all_) {
    index->CheckInvariants();
    CHECK(std::ranges::count(behind_, index.get()) == (index->is_listed_ ? 1 : 0));
    CHECK_MSG(index->is_listed_ || !index->HasWork(), "the upkeep would never come to this index");
    CHECK(std::ranges::count(walked_, index.get()) == (index->is_walked() ? 1 : 0));
    CHECK(index->owed_keys <= index->pending());
    bytes += index->counted_bytes_;
    listed += index->is_listed_ ? 1 : 0;
  }
  CHECK(bytes == bytes_ && listed == behind_.size());
}

}  // namespace holdfast::data
