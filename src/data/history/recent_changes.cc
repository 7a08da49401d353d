#include "data/history/recent_changes.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "data/keyspace.h"
#include "data/split/repartition.h"

namespace holdfast::data {

void RecentChanges::State::RaiseBegin(uint64_t begin) {
  standing.begin = std::max(standing.begin, begin);
  standing.last = std::max(standing.last, begin);
}

void RecentChanges::SetTable(const HistoryTable& table) {
  std::map<uint32_t, State> old = std::exchange(histories_, {});
  for (const History& history : table.all) {
    State& state = histories_[history.id] = std::move(old[history.id]);
    state.standing.history = history;
    state.RaiseBegin(history.begin);
  }
  is_empty_ = histories_.empty();
  Count();
}

void RecentChanges::SetMarks(const HistoryMarks& marks) {
  for (auto& [id, state] : histories_) state.RaiseBegin(marks.BeginOf(state.standing.history));
}

void RecentChanges::Count() {
  size_t bytes = 0;
  size_t unstored = 0;
  for (const auto& [id, state] : histories_) {
    for (size_t i = 0; i < state.chunks.size(); ++i) {
      bytes += state.chunks[i]->bytes();
      if (i + state.unstored >= state.chunks.size()) unstored += state.chunks[i]->changes.size();
    }
  }
  bytes_ = bytes;
  unstored_changes_ = unstored;
}

void RecentChanges::Reset(const Keyspace& keyspace) {
  const std::lock_guard lock(mutex_);
  histories_.clear();
  for (const auto& [id, end] : keyspace.loaded_ends) {
    State& state = histories_[id];
    state.standing.last = end.revision;
    state.last_ms = end.ms;
  }
  SetTable(keyspace.map().histories);
  SetMarks(keyspace.marks());
  for (auto& [id, state] : histories_) state.stored = state.standing.last;
  ahead_ms_ = keyspace.ahead_ms();
  ++version_;
}

void RecentChanges::Inherit(const std::vector<const RecentChanges*>& parents,
                            const SlotRange& slots) {
  const std::lock_guard lock(mutex_);
  for (auto& [id, state] : histories_) {
    const History& history = state.standing.history;
    Chunk all{kInheritedIndex, nullptr, {}};
    uint64_t stored = 0;
    for (const RecentChanges* const parent : parents) {
      const std::optional<Standing> old = parent->Find(history.db, history.prefix);
      const Found found = old.has_value() ? parent->After(old->history.id, 0, PTRDIFF_MAX)
                                          : Found{state.stored, {}};
      stored = std::max(stored, found.stored);
      all.inherited.insert(all.inherited.end(), found.chunks.begin(), found.chunks.end());
    }
    if (!history.has_past() || stored >= state.stored) continue;
    for (const auto& chunk : all.inherited) {
      all.inherited_bytes += chunk->bytes();
      for (const Change& change : chunk->changes) {
        if (change.revision > stored && slots.Has(KeySlot(change.name)))
          all.changes.push_back(change);
      }
    }
    std::ranges::stable_sort(all.changes, {}, &Change::revision);
    state.stored = stored;
    if (!all.changes.empty()) state.chunks.push_back(std::make_shared<const Chunk>(std::move(all)));
  }
  Count();
  ++version_;
}

bool RecentChanges::Take(uint64_t index, const SharedBytes& payload) {
  std::map<uint32_t, ChangeList> lists;
  std::optional<DatabaseMap> map;
  std::optional<HistoryMarks> marks;
  const auto take = [&](const Effect& effect) {
    if (effect.history.id != 0) {
      lists[effect.history.id].Add(effect);
    } else if (effect.kind == EffectKind::kDatabases) {
      return ParseDatabaseMap(effect.value, &map.emplace());
    } else if (effect.database == kOwnDatabase && IsMarksName(effect.key)) {
      CHECK(marks.emplace().Decode(effect.value));
    }
    return Status::Ok();
  };
  CHECK(ForEachEffect(*payload, take).ok());
  if (lists.empty() && !map.has_value() && !marks.has_value()) return false;
  // All at once: a reader must not see a revision before it has all of it.
  const std::lock_guard lock(mutex_);
  if (map.has_value()) SetTable(map->histories);
  if (marks.has_value()) SetMarks(*marks);
  for (auto& [id, list] : lists) {
    const auto it = histories_.find(id);
    if (it == histories_.end()) continue;  // dropped behind that
    State& state = it->second;
    std::vector<Change>& changes = list.changes();
    state.standing.last = std::max(state.standing.last, changes.back().revision);
    if (!state.standing.history.has_past()) continue;
    for (Change& change : changes) change.ms = state.last_ms = std::max(state.last_ms, change.ms);
    unstored_changes_ += changes.size();
    state.chunks.push_back(
        std::make_shared<const Chunk>(Chunk{index, payload, std::move(changes)}));
    ++state.unstored;
    bytes_ += state.chunks.back()->bytes();
  }
  ++version_;
  return true;
}

RecentChanges::Chunks RecentChanges::Stored(uint64_t index) {
  Chunks dropped;
  if (is_empty_) return dropped;
  const std::lock_guard lock(mutex_);
  for (auto& [id, state] : histories_) {
    auto& chunks = state.chunks;
    auto kept = std::ranges::partition_point(
        chunks, [index](const auto& chunk) { return chunk->index <= index; });
    state.unstored = static_cast<size_t>(chunks.end() - kept);
    for (size_t bytes = 0; kept != chunks.begin(); --kept) {
      bytes += (*std::prev(kept))->bytes();
      if (bytes > kKeptBytes / histories_.size()) break;
    }
    if (kept == chunks.begin()) continue;
    std::move(chunks.begin(), kept, std::back_inserter(dropped));
    chunks.erase(chunks.begin(), kept);
    state.stored = dropped.back()->changes.back().revision;
  }
  Count();
  return dropped;
}

std::map<uint32_t, Stamp> RecentChanges::Ends() const {
  const std::lock_guard lock(mutex_);
  std::map<uint32_t, Stamp> ends;
  for (const auto& [id, state] : histories_) ends[id] = {state.standing.last, state.last_ms, 0};
  return ends;
}

std::optional<RecentChanges::Standing> RecentChanges::Find(uint32_t db,
                                                           std::string_view name) const {
  const std::lock_guard lock(mutex_);
  for (const auto& [id, state] : histories_) {
    if (state.standing.history.Covers(db, name)) return state.standing;
  }
  return std::nullopt;
}

uint64_t RecentChanges::BeginOf(uint32_t id) const {
  const std::lock_guard lock(mutex_);
  const auto it = histories_.find(id);
  return it == histories_.end() ? UINT64_MAX : it->second.standing.begin;
}

uint64_t RecentChanges::LastOf(uint32_t id) const {
  const std::lock_guard lock(mutex_);
  const auto it = histories_.find(id);
  return it == histories_.end() ? 0 : it->second.standing.last;
}

RecentChanges::Found RecentChanges::After(uint32_t id, uint64_t revision, size_t most) const {
  const std::lock_guard lock(mutex_);
  const auto it = histories_.find(id);
  if (it == histories_.end()) return {};
  const auto& chunks = it->second.chunks;
  const auto first = std::ranges::partition_point(
      chunks, [revision](const auto& chunk) { return chunk->changes.back().revision <= revision; });
  const auto end = first + std::min(chunks.end() - first, static_cast<ptrdiff_t>(most));
  return {it->second.stored, {first, end}, end == chunks.end()};
}

RecentChanges::Chunks RecentChanges::Unstored(uint32_t id) const {
  const std::lock_guard lock(mutex_);
  const auto it = histories_.find(id);
  if (it == histories_.end()) return {};
  const auto& chunks = it->second.chunks;
  return {chunks.end() - static_cast<ptrdiff_t>(it->second.unstored), chunks.end()};
}

}  // namespace holdfast::data
