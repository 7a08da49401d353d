#include "partition/reply/copy_progress.h"

#include <algorithm>
#include <vector>

#include "base/check.h"
#include "data/txn_records.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

constexpr int64_t kProgressProbeMs = 250;

}  // namespace

void CopyProgress::Tick(int64_t now_ms) {
  const bool is_wanted = partition_->host()->config().reads == Reads::kLocal &&
                         !partition_->is_meta() && partition_->has_copy() &&
                         !partition_->is_sealed();
  if (is_wanted && !listens_) {
    partition_->Listen(this);
    NoteUnknownNeeds();
  } else if (!is_wanted && listens_) {
    partition_->StopListening(this);
  }
  listens_ = is_wanted;
  if (listens_) Measure(now_ms);
}

void CopyProgress::Measure(int64_t now_ms) {
  ReadRounds& rounds = partition_->reads();
  if (probe_.has_value()) {
    if (probe_->index == 0 && probe_->round <= rounds.confirmed_round()) {
      probe_->index = rounds.confirmed_index();
    }
    if (probe_->index != 0 && probe_->index <= partition_->applied_index()) {
      caught_up_ms_ = probe_->began_ms;
      probe_.reset();
    }
  }
  if (now_ms - probed_ms_ < kProgressProbeMs) return;
  probed_ms_ = now_ms;
  // If the round of a probe was lost, this one confirms it.
  if (!probe_.has_value()) probe_ = {.began_ms = now_ms, .round = rounds.open_round()};
  rounds.UseRound();
}

void CopyProgress::NoteUnknownNeeds() {
  unknown_needs_ms_ = partition_->host()->clock().MonotonicMs();
  needs_.clear();  // a copy that catches up as of now has them
}

void CopyProgress::OnCommitted(const Committed& entry) {
  const auto note_part = [this](size_t, const std::vector<data::Place>& places) {
    for (const data::Place& place : places) {
      uint64_t& needed = needs_[place.partition];
      needed = std::max(needed, place.index);
    }
    return Status::Ok();
  };
  if (data::HasParts(*entry.payload)) CHECK(data::ForEachPart(*entry.payload, note_part).ok());
  // A dependency names only one other partition, and the transaction may have more.
  const auto note_dependency = [this](const data::Effect& effect) {
    if (effect.database == data::kOwnDatabase &&
        data::DependencyOf(effect.key, effect.value).has_value()) {
      NoteUnknownNeeds();
    }
    return Status::Ok();
  };
  CHECK(data::ForEachEffect(*entry.payload, note_dependency).ok());
}

bool CopyProgress::ShowWholeTransactions(std::span<Partition* const> partitions) {
  for (Partition* const one : partitions) {
    const CopyProgress& progress = one->reads().progress();
    if (!progress.listens_) return false;
    for (Partition* const other : partitions) {
      if (other->reads().progress().caught_up_ms_ <= progress.unknown_needs_ms_) return false;
      const auto needed = progress.needs_.find(other->id());
      if (needed != progress.needs_.end() && other->applied_index() < needed->second) return false;
    }
  }
  return true;
}

}  // namespace holdfast::engine
