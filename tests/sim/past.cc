#include "past.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "base/check.h"
#include "data/effect.h"

namespace holdfast::sim {

std::string LineOf(const data::Change& change, const data::Change* previous) {
  constexpr const char* kKinds[] = {"set ", "del ", "expired "};
  std::string line = kKinds[static_cast<size_t>(change.kind)] + std::string(change.name) + " '" +
                     std::string(change.value) + "' at " + std::to_string(change.revision) +
                     ", created " + std::to_string(change.created) + ", version " +
                     std::to_string(change.version);
  return previous == nullptr ? line : line + ", behind " + LineOf(*previous, nullptr);
}

data::Change Past::Written::Of(std::string_view name) const {
  data::Change whole = change;
  whole.name = name;
  whole.value = value;
  return whole;
}

void Past::Take(uint32_t partition, std::string_view payload, uint64_t before,
                const data::Keyspace& keyspace) {
  const data::HistoryTable& table = keyspace.map().histories;
  if (table.empty()) return;
  std::set<std::string> begun;  // histories that this entry has changed so far
  const Status status = data::ForEachEffect(payload, [&](const data::Effect& effect) {
    if (effect.history.id == 0) return Status::Ok();
    const data::History* const history = table.Of(kHistoryDb, effect.key);
    CHECK_MSG(history != nullptr, "a change is in no history");
    const uint64_t revision = effect.meta.revision;
    const uint64_t last = std::exchange(last_[{partition, history->prefix}], revision);
    // No transaction is in two entries.
    const bool goes_on = !begun.insert(history->prefix).second && revision == last;
    const bool is_next =
        history->is_numbered ? revision == last + 1 : revision > std::max(last, before);
    if (!goes_on && !is_next) {
      report_->Violation("in the history " + history->prefix + " revision " +
                         std::to_string(revision) + " comes behind " +
                         std::to_string(history->is_numbered ? last : std::max(last, before)));
    }
    Add(partition, effect);
    return Status::Ok();
  });
  CHECK(status.ok());
}

void Past::Add(uint32_t partition, const data::Effect& effect) {
  std::vector<Written>& all = by_name_[std::string(effect.key)];
  if (all.empty() || all.back().change.revision != effect.meta.revision) {
    all.push_back({{}, {}, partition, ++added_});
  }
  data::Change& change = all.back().change = {};
  change.revision = effect.meta.revision;
  if (effect.kind == data::EffectKind::kPut) {
    change.created = effect.meta.created;
    change.version = effect.meta.version;
    all.back().value = effect.value;
  } else {
    change.kind =
        effect.history.has_expired ? data::Change::Kind::kExpired : data::Change::Kind::kDeleted;
    all.back().value.clear();
  }
}

void Past::CompareKeys(uint32_t partition, const data::Keyspace& keyspace) const {
  const auto is_ready = [&keyspace](std::string_view name) {
    const data::History* const history = keyspace.map().histories.Of(kHistoryDb, name);
    return history != nullptr && history->opened == 0;
  };
  std::map<std::string_view, std::string_view> there, made;
  uint64_t cursor = 0;
  do {
    cursor = keyspace.Logical(kHistoryDb)->table.Scan(cursor, 1000, [&](data::Object* object) {
      if (is_ready(object->key())) there[object->key()] = object->value();
    });
  } while (cursor != 0);
  for (const auto& [name, all] : by_name_) {
    if (all.back().partition == partition && all.back().change.is_set() && is_ready(name)) {
      made[name] = all.back().value;
    }
  }
  if (there == made) return;
  report_->Violation("partition " + std::to_string(partition) +
                     ": the keys of histories are not what their changes make");
}

std::vector<std::string> Past::KeysAsOf(const data::NameRange& names, uint64_t revision) const {
  std::vector<std::string> lines;
  for (const auto& [name, all] : by_name_) {
    if (!names.Has(name)) continue;
    const Written* current = nullptr;
    for (const Written& written : all) {
      if (written.change.revision <= revision) current = &written;
    }
    if (current != nullptr && current->change.is_set()) {
      lines.push_back(LineOf(current->Of(name), nullptr));
    }
  }
  return lines;
}

std::vector<std::string> Past::Changes(const data::NameRange& names, uint64_t after, uint64_t until,
                                       bool with_previous) const {
  std::map<std::tuple<uint64_t, uint32_t, uint64_t>, std::string> sorted;
  for (const auto& [name, all] : by_name_) {
    for (size_t i = 0; i < all.size() && names.Has(name); ++i) {
      const uint64_t revision = all[i].change.revision;
      if (revision <= after || revision > until) continue;
      const bool has_previous = with_previous && i > 0 && all[i - 1].change.is_set();
      const data::Change previous = has_previous ? all[i - 1].Of(name) : data::Change();
      sorted[{revision, all[i].partition, all[i].order}] =
          LineOf(all[i].Of(name), has_previous ? &previous : nullptr);
    }
  }
  std::vector<std::string> lines;
  lines.reserve(sorted.size());
  for (auto& [place, line] : sorted) lines.push_back(std::move(line));
  return lines;
}

std::optional<uint64_t> Past::RevisionOf(const std::string& name, std::string_view value) const {
  const auto it = by_name_.find(name);
  if (it == by_name_.end()) return std::nullopt;
  for (const Written& written : it->second) {
    if (written.value == value) return written.change.revision;
  }
  return std::nullopt;
}

}  // namespace holdfast::sim
