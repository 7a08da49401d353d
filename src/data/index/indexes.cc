#include "data/index/indexes.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/check.h"

namespace holdfast::data {

bool Index::Covers(const Object& object) const {
  const auto begins = [&](const std::string& prefix) { return object.key().starts_with(prefix); };
  return object.type() == key_type() && std::ranges::any_of(prefixes(), begins);
}

std::vector<std::unique_ptr<Index>> Indexes::Define(const Database& database,
                                                    const IndexDefinitions& definitions,
                                                    MakeIndex make, bool by_command) {
  std::vector<std::unique_ptr<Index>> old = std::move(all_);
  *this = Indexes();
  std::set<size_t> sizes;
  for (const IndexDefinition& definition : definitions) {
    const auto same = std::ranges::find_if(old, [&definition](const auto& index) {
      return index != nullptr && index->definition.name == definition.name &&
             index->definition.words == definition.words;
    });
    all_.push_back(same == old.end() ? make(database, definition) : std::move(*same));
    Index* const index = all_.back().get();
    index->definition = definition;
    if (same == old.end()) index->is_new = by_command && database.table.size() > 0;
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
  return old;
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
    if (became_pending && !index->is_pinned()) ++index->recent_keys;
    List(index);
  });
}

void Indexes::TakeSide(Indexes* from, size_t side) {
  CHECK_MSG(all_.size() == from->all_.size(), "keys move between databases with other indexes");
  for (size_t i = 0; i < all_.size(); ++i) {
    all_[i]->TakeSide(from->all_[i].get(), side);
    all_[i]->is_new |= from->all_[i]->is_new;
    List(all_[i].get());
    from->List(from->all_[i].get());
  }
}

void Indexes::NoteScript(std::string_view script, Index* index) {
  constexpr size_t kMostScripts = 1024;
  if (by_script_.size() >= kMostScripts) by_script_.clear();
  std::vector<Index*>& searched = by_script_[Hash64(script, 0)];
  if (std::ranges::count(searched, index) == 0) searched.push_back(index);
}

std::span<Index* const> Indexes::SearchedBy(std::string_view script) const {
  if (by_script_.empty()) return {};
  const auto it = by_script_.find(Hash64(script, 0));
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
    index->is_listed_ = index->backlog() > 0 || !index->ColdKeys(1).empty();
    if (!index->is_listed_) index->is_new = false;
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
    const bool has_work = index->backlog() > 0 || !index->ColdKeys(1).empty();
    CHECK_MSG(index->is_listed_ || !has_work, "the upkeep would never come to this index");
    bytes += index->counted_bytes_;
    listed += index->is_listed_ ? 1 : 0;
  }
  CHECK(bytes == bytes_ && listed == behind_.size());
}

}  // namespace holdfast::data
