#include "history/view.h"

#include <algorithm>
#include <utility>

#include "engine/core.h"
#include "engine/engine.h"
#include "request/errors.h"

namespace holdfast::history {
namespace {

// Behind a round that has failed.
constexpr uint64_t kRoundPauseMs = 10;

}  // namespace

View::View(engine::Core* core, uint32_t db, std::string prefix, absl::AnyInvocable<void()> wake)
    : core_(core), prefix_(std::move(prefix)), wake_(std::move(wake)), client_(core) {
  client_.db = db;
  FindPartitions();
}

void View::FindPartitions() {
  engine::Engine& engine = core_->engine();
  map_epoch_ = engine.map().epoch();
  partitions_.clear();
  recents_.clear();
  versions_ = UINT64_MAX;
  // That this node had all of the parents tells nothing of their children.
  rounds_done_ = 0;
  round_.has_failed = true;
  for (const engine::SlotMap::Row& row : engine.map().partitions()) {
    if (data::HasHashTag(prefix_) && !row.slots.Has(KeySlot(prefix_))) continue;
    partitions_.push_back(row.id);
    recents_.push_back(&engine.CoreOf(row.id).FindPartition(row.id)->histories().recent());
  }
}

View::News View::Refresh() {
  if (map_epoch_ != core_->engine().map().epoch()) FindPartitions();
  uint64_t versions = 0;
  for (const data::RecentChanges* recent : recents_) versions += recent->version();
  const bool is_same = versions == std::exchange(versions_, versions);
  if (is_same && !has_news_) return News::kNone;
  has_news_ = false;
  const uint64_t closed = known_.has_value() ? known_->closed : 0;
  Look();
  return is_same && known_.has_value() && known_->closed == closed ? News::kOnlyRound
                                                                   : News::kKnown;
}

void View::Look() {
  Known& known = known_.emplace(Known{});
  known.closed = UINT64_MAX;
  for (const data::RecentChanges* recent : recents_) {
    std::optional<data::RecentChanges::Standing> standing = recent->Find(client_.db, prefix_);
    if (!standing.has_value() || standing->history.prefix != prefix_ ||
        standing->history.opened != 0) {
      return known_.reset();
    }
    known.sources.push_back({recent, standing->history.id});
    known.begin = std::max(known.begin, standing->begin);
    known.newest = std::max(known.newest, standing->last);
    // Revisions grow along each log.
    known.closed = std::min(known.closed, standing->last);
    standing->history.begin = std::max(standing->history.begin, known.history.begin);
    known.history = std::move(standing->history);
  }
  if (!known.history.is_numbered) known.closed = std::max(known.closed, closed_by_rounds_);
}

uint64_t View::AskLeaders() { return wanted_round_ = round_.number + 1; }

void View::WantClosed(uint64_t revision) { wanted_closed_ = std::max(wanted_closed_, revision); }

void View::ForgetWishes() { wanted_round_ = wanted_closed_ = 0; }

void View::BeginRound() {
  const bool may_close = known_.has_value() && !known_->history.is_numbered;
  const bool is_wanted =
      rounds_done_ < wanted_round_ || (may_close && known_->closed < wanted_closed_);
  if (!is_wanted || !is_idle()) return;
  round_ = {
      round_.number + 1, may_close ? std::max(wanted_closed_, known_->newest) : 0, 0, {}, false};
  missing_ = partitions_.size();
  for (const uint32_t partition : partitions_) {
    client_.Call(
        {"HISTORY", "CLOSE", std::to_string(partition), prefix_, std::to_string(round_.revision)},
        [this, partition](const resp::Reply& reply) { TakeReply(partition, reply); });
  }
}

void View::TakeReply(uint32_t partition, const resp::Reply& reply) {
  if (reply.elements.size() == 2) {
    round_.newest = std::max(round_.newest, static_cast<uint64_t>(reply.elements[0].integer));
    return AwaitEntry(partition, static_cast<uint64_t>(reply.elements[1].integer));
  }
  // Other errors are those of leaders that are busy or lost.
  const bool is_final = reply.string.starts_with("ERR ");
  if (is_final) round_.error = reply.string;
  EndPart(/*has_failed=*/!is_final);
}

void View::AwaitEntry(uint32_t partition, uint64_t index) {
  if (core_->engine().map().IsSealed(partition)) return EndPart(/*has_failed=*/true);
  if (!core_->engine().HasCopy(partition)) {
    const bool inherits = core_->engine().map().Get(partition).standing->awaits_start;
    if (!inherits && !core_->engine().host().Borrow(*core_, partitions_))
      round_.error = engine::kTooMuchToBorrow;
    return EndPart(/*has_failed=*/true);
  }
  core_->AtPartition(partition, [this, partition, index](engine::Core& there) {
    engine::Partition* const own = there.FindPartition(partition);
    const auto tell = [this, own, index, &there] {
      there.Post(core_->number(), [this, lacks = own->applied_index() < index] { EndPart(lacks); });
    };
    own->applied_index() >= index ? tell() : own->reads().CatchUp(tell);
  });
}

void View::EndPart(bool has_failed) {
  round_.has_failed |= has_failed;
  if (--missing_ > 0) return;
  const bool has_error = !round_.error.empty();
  // What no client waits for could be asked again and again, until this node knows it by its log.
  pauses_ = has_error ? rounds_done_ >= wanted_round_ : round_.has_failed;
  if (has_error || !round_.has_failed) {
    rounds_done_ = round_.number;
    leaders_newest_ = round_.newest;
    leaders_error_ = round_.error;
    if (!has_error) closed_by_rounds_ = std::max(closed_by_rounds_, round_.revision);
    has_news_ = true;
  }
  if (pauses_) {
    core_->RunAfter(kRoundPauseMs, [this] {
      pauses_ = false;
      wake_();
    });
  }
  wake_();
}

}  // namespace holdfast::history
