#include "partition/reply/logged_messages.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/protocol.h"
#include "partition/partition.h"
#include "partition/reply/gate_waiters.h"

namespace holdfast::engine {

using transport::Envelope;

namespace {

// The last message that was dropped leaves its place behind, as a loss of everything. So a node
// that lacks it finds that out, even if it has nothing else of that term, or nothing else is
// repeated.
bool StandsForDropped(const LoggedMessages::Kept& kept) {
  return kept.envelope.loss.everything && kept.envelope.place.term != 0;
}

LoggedMessages::Recent::iterator OldestToDrop(LoggedMessages::Recent* kept) {
  return kept->begin() + (!kept->empty() && StandsForDropped(kept->front()) ? 1 : 0);
}

}  // namespace

LoggedMessages::LoggedMessages(Partition* partition, PartitionHost* host, OpenBatch* batch)
    : partition_(partition), host_(host), batch_(batch) {
  // The host of a scratch partition is still being made.
  if (partition->workspace() == nullptr) made_wall_ms_ = host->clock().WallMs();
}

// ---- At the leader

void Partition::LogMessages(Outcome* outcome) {
  if (!messages_.is_needed() || batch_.empty() || outcome->index != open_index_) return;
  messages_.Log(&outcome->committed, outcome->saw_memory);
  // Without a point, since the next leader publishes them if this one steps down.
  WaitAt({.index = open_index_},
         std::make_unique<CommittedMessages>(host_, std::exchange(outcome->committed, {})));
}

bool LoggedMessages::is_needed() const {
  return partition_->former_term().is_possible() && host_->AllRead(kProtocolWithOneOrder);
}

void LoggedMessages::Log(std::vector<Envelope>* messages, bool saw_memory) {
  CHECK(partition_->leadership().leads() && !batch_->empty() && !messages->empty());
  size_t bytes = 0;
  for (Envelope& one : *messages) {
    ++last_number_;
    one.place = {.partition = partition_->id(),
                 .term = partition_->leadership().term(),
                 .first = last_number_,
                 .last = last_number_};
    bytes += one.bytes();
  }
  std::vector<std::string> records;
  const auto add = [&records](const Envelope& one) {
    records.push_back(transport::EncodeEnvelopeHead(one.place.last, 0, one) + one.message);
  };
  // Nothing of a database in memory may reach the disk.
  if (saw_memory || bytes > kMostLoggedBytes) {
    Envelope withheld{.kind = Envelope::Kind::kLoss, .place = messages->front().place};
    withheld.place.last = last_number_;
    for (const Envelope& one : *messages) one.AddTo(&withheld.loss);
    add(withheld);
  } else {
    for (const Envelope& one : *messages) add(one);
  }
  std::string note;
  const auto wall_ms = static_cast<uint64_t>(host_->NowMs());
  data::AppendNote(&note, {.number = wall_ms, .kind = data::NoteKind::kMessages}, records);
  batch_->AddNote(note);
}

void LoggedMessages::NoteEventsTold(uint64_t index) {
  if (index <= told_index_ || host_->config().notify_key_events == 0) return;
  if (!partition_->leadership().leads() || !is_needed()) return;
  told_index_ = index;
  const transport::LogPlace place{.partition = partition_->id(),
                                  .term = partition_->leadership().term(),
                                  .of_events = true,
                                  .last = index};
  host_->Publish({.kind = Envelope::Kind::kProgress, .place = place}, /*age_ms=*/0);
}

LoggedMessages::Recent LoggedMessages::TakeRecent() {
  kept_bytes_ = 0;
  Recent all = std::exchange(kept_, {});
  if (last_change_.has_value()) all.push_back(std::move(*last_change_));
  last_change_.reset();
  return all;
}

void LoggedMessages::Inherit(Recent recent) {
  kept_ = std::move(recent);
  kept_bytes_ = 0;
  for (const Kept& kept : kept_) kept_bytes_ += kept.envelope.bytes();
}

void LoggedMessages::Repeat() {
  last_number_ = 0;
  const int64_t now_ms = host_->clock().MonotonicMs();
  const bool has_lost_leader = !partition_->replica()->group().was_handed_over();
  for (Kept& kept : TakeRecent()) {
    const bool is_gap = kept.envelope.place.term == 0;
    if (is_gap && !has_lost_leader) continue;
    kept.envelope.place.is_repeated = true;
    host_->Publish(std::move(kept.envelope), now_ms - kept.published_ms);
  }
}

// ---- At each other copy

// Clocks of nodes may differ, so the leader's counts only for what a start replays.
int64_t LoggedMessages::TimeOf(int64_t wall_ms) const {
  const int64_t age_ms = wall_ms < made_wall_ms_ ? host_->clock().WallMs() - wall_ms : 0;
  return host_->clock().MonotonicMs() - std::max<int64_t>(age_ms, 0);
}

void LoggedMessages::Hear(const data::Note& note) {
  const int64_t published_ms = TimeOf(static_cast<int64_t>(note.number));
  for (const std::string& record : data::RepliesOf(note.replies)) {
    transport::NumberedEnvelope item;
    const Status status = transport::DecodeEnvelope(record, &item);
    if (!status.ok()) Fatal("a committed entry can't be read: " + status.message());
    kept_bytes_ += item.envelope.bytes();
    kept_.push_back({std::move(item.envelope), published_ms});
  }
  while (kept_bytes_ > kMostKeptBytes) DropOldest();
}

void LoggedMessages::HearChange(uint64_t term, uint64_t index, uint64_t revision) {
  if (host_->config().notify_key_events == 0 || !is_needed()) return;
  const transport::LogPlace place{
      .partition = partition_->id(), .term = term, .of_events = true, .last = index};
  last_change_ = Kept{{.kind = Envelope::Kind::kLoss, .loss = {.key_events = true}, .place = place},
                      TimeOf(HybridLogicalClock::WallMsOf(revision))};
}

void LoggedMessages::NoteGap() {
  if (!host_->AllRead(kProtocolWithOneOrder)) return;
  Envelope gap{.kind = Envelope::Kind::kLoss,
               .loss = {.everything = true},
               .place = {.partition = partition_->id()}};
  kept_bytes_ += gap.bytes();
  kept_.push_back({std::move(gap), host_->clock().MonotonicMs()});
}

void LoggedMessages::Tick(int64_t now_ms) {
  const auto has_old_one = [this, now_ms] {
    const auto oldest = OldestToDrop(&kept_);
    return oldest != kept_.end() && now_ms - oldest->published_ms > kKeptMs;
  };
  while (has_old_one()) DropOldest();
}

void LoggedMessages::DropOldest() {
  const auto erase = [this](const Recent::iterator& one) {
    kept_bytes_ -= one->envelope.bytes();
    kept_.erase(one);
  };
  const auto oldest = OldestToDrop(&kept_);
  const transport::LogPlace place = oldest->envelope.place;
  if (place.term == 0 || place.of_events) return erase(oldest);
  const Envelope dropped =
      std::exchange(oldest->envelope,
                    {.kind = Envelope::Kind::kLoss, .loss = {.everything = true}, .place = place});
  kept_bytes_ += oldest->envelope.bytes();
  kept_bytes_ -= dropped.bytes();
  if (oldest != kept_.begin()) erase(kept_.begin());
}

}  // namespace holdfast::engine
