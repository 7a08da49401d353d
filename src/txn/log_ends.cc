#include "txn/log_ends.h"

#include <algorithm>

namespace holdfast::txn {

Status LogEnds::Add(uint32_t partition, uint64_t index, uint64_t term, std::string_view payload) {
  board_->AddTerm(partition, index, term);
  ends_[partition] = index;
  if (last_[partition].term != term) term_begins_.emplace(partition, index);
  last_[partition] = {partition, term, index, false};
  if (payload.empty()) return Status::Ok();
  RETURN_IF_ERROR(data::ForEachEffect(payload, [&](const data::Effect& effect) {
    if (effect.kind != data::EffectKind::kPut || effect.database != data::kOwnDatabase) {
      return Status::Ok();
    }
    const std::optional<data::Dependency> dependency = data::DependencyOf(effect.key, effect.value);
    if (dependency.has_value()) dependencies_.push_back({{partition, index}, *dependency});
    return Status::Ok();
  }));
  return data::ForEachPart(payload, [&](size_t, const std::vector<data::Place>& needs) {
    parts_.push_back({partition, index, needs});
    return Status::Ok();
  });
}

void LogEnds::AddChild(const data::Dependency& applied, const data::Dependency& parent) {
  ends_.insert(applied);
  dependencies_.push_back({{applied.first, applied.second + 1}, parent});
}

bool LogEnds::Lacks(const data::Dependency& entry) const {
  const auto end = ends_.find(entry.first);
  return end == ends_.end() ? entry.first > highest_ : entry.second > end->second;
}

bool LogEnds::IsOlderThan(const data::Place& need) const {
  const auto last = last_.find(need.partition);
  return last != last_.end() && need.index <= last->second.index && need.term > last->second.term;
}

bool LogEnds::NeedsUncommitted(const Part& part) const {
  return std::ranges::any_of(part.needs, [this](const data::Place& need) {
    return complete_.contains(need.partition) &&
           (need.index > LastIndex(need.partition) || IsOlderThan(need));
  });
}

void LogEnds::EndAfterDoubtedParts() {
  const auto is_doubted = [this](const data::Place& need) {
    const auto certain = certain_.find(need.partition);
    const auto last = last_.find(need.partition);
    return certain != certain_.end() && need.index > certain->second && last != last_.end() &&
           need.term == last->second.term;
  };
  for (const Part& part : parts_) {
    if (std::ranges::none_of(part.needs, is_doubted)) continue;
    if (board_->StatusOf(part.needs) == CommitStatus::kLost || NeedsUncommitted(part)) continue;
    const auto next = term_begins_.upper_bound(data::Dependency(part.partition, part.index));
    if (next == term_begins_.end() || next->first != part.partition) continue;
    ends_[part.partition] = std::min(ends_[part.partition], next->second - 1);
  }
}

const LogEnds::Indexes& LogEnds::Find() {
  EndAfterDoubtedParts();
  const auto is_missing = [this](const data::Place& need) {
    if (IsOlderThan(need)) return true;
    return Lacks({need.partition, need.index}) && board_->StatusOf(need) != CommitStatus::kLost;
  };
  const auto is_lost = [this](const data::Place& need) {
    return !IsOlderThan(need) && board_->StatusOf(need) == CommitStatus::kLost;
  };
  for (bool changed = true; changed;) {
    changed = false;
    for (const Part& part : parts_) {
      uint64_t& end = ends_[part.partition];
      if (part.index > end || std::none_of(part.needs.begin(), part.needs.end(), is_missing)) {
        continue;
      }
      if (std::ranges::any_of(part.needs, is_lost) || NeedsUncommitted(part)) continue;
      end = part.index - 1;
      changed = true;
    }
    for (const auto& [entry, dependency] : dependencies_) {
      if (entry.second > ends_[entry.first] || !Lacks(dependency)) continue;
      if (complete_.contains(entry.first)) continue;
      ends_[entry.first] = entry.second - 1;
      changed = true;
    }
  }
  return ends_;
}

uint64_t LogEnds::LastIndex(uint32_t partition) const {
  return last_.contains(partition) ? last_.at(partition).index : stored_.at(partition);
}

bool LogEnds::StaysComplete(uint32_t partition) const {
  const auto was_open = [&](const Part& part) {
    return part.partition == partition && part.index == ends_.at(partition) + 1 &&
           NeedsUncommitted(part);
  };
  return complete_.contains(partition) &&
         (ends_.at(partition) == LastIndex(partition) || std::ranges::any_of(parts_, was_open));
}

std::set<uint32_t> LogEnds::Torn() const {
  const auto is_stored = [this](const data::Place& need) {
    if (!need.joined) return false;
    const auto stored = stored_.find(need.partition);
    return stored == stored_.end() ? need.partition < highest_ : need.index <= stored->second;
  };
  std::set<uint32_t> torn;
  for (const Part& part : parts_) {
    if (part.index > ends_.at(part.partition) && std::ranges::any_of(part.needs, is_stored) &&
        board_->StatusOf(part.needs) != CommitStatus::kLost) {
      torn.insert(part.partition);
    }
  }
  return torn;
}

}  // namespace holdfast::txn
