#include "partition/memory/handover.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

constexpr uint64_t kMostParcelsInFlight = 4;
// After an optional transfer was given up.
constexpr int64_t kRestOfTransfersMs = 300'000;

}  // namespace

int64_t Handover::PatienceMs(const Config& config) {
  constexpr int64_t kLeastMs = 2000;
  return std::max(kLeastMs, 5 * config.election_timeout_ms);
}

size_t Handover::Bytes() const {
  size_t bytes = 0;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database& database = *partition_->keyspace().Logical(db);
    if (database.in_memory && database.table.size() > 0) bytes += database.MemoryBytes();
  }
  for (const auto& [id, intent] : partition_->participant().unlogged())
    bytes += intent.effects.size();
  return bytes;
}

bool Handover::IsWanted() const {
  return partition_->leadership().state() == Leadership::State::kLeads &&
         !partition_->is_sealed() && Bytes() > 0;
}

// ---- While the leader serves

raft::Refusal Handover::Transfer(raft::NodeId to, Terms terms) {
  if (is_copying()) {
    copy_->terms.until_ms = std::min(copy_->terms.until_ms, terms.until_ms);
    copy_->terms.is_optional &= terms.is_optional;
    return copy_->to == to ? raft::Refusal::kNone : raft::Refusal::kTransferring;
  }
  const int64_t now_ms = host_->clock().MonotonicMs();
  terms.until_ms = std::min(terms.until_ms, now_ms + host_->config().handover_timeout_s * 1000);
  const raft::Group& group = partition_->replica()->group();
  const bool may_transfer = partition_->ready() && to != group.self() &&
                            std::ranges::count(group.membership().voters, to) > 0;
  const bool copies = may_transfer && IsWanted() && Bytes() > host_->parcel_sizes().usual &&
                      now_ms < terms.until_ms;
  if (!copies) return partition_->replica()->Transfer(to);
  if (terms.is_optional && now_ms < optional_from_ms_) return raft::Refusal::kInvalid;
  BeginCopy(to, terms);
  host_->NeedsTurnEnd(partition_);
  return raft::Refusal::kNone;
}

void Handover::BeginCopy(raft::NodeId to, Terms terms) {
  copy_ = std::make_shared<Copy>(
      Copy{.to = to,
           .terms = terms,
           .copier = KeyCopier(&partition_->keyspace(), host_->parcel_sizes()),
           .next = {.term = partition_->leadership().term(), .copy = ++copies_},
           .heard_ms = host_->clock().MonotonicMs()});
}

void Handover::GiveUp(std::string_view reason) {
  LogWarning("{}: leadership stays with the keys in memory: {}", partition_->Name(), reason);
  DropCopy();
}

void Handover::Continue() {
  CHECK(is_copying() && partition_->leadership().leads());
  // A transfer that couldn't wait may have begun. A sealed group's keys go to its children.
  if (partition_->leadership().leaves() || partition_->is_sealed()) return;
  const int64_t now_ms = host_->clock().MonotonicMs();
  if (copy_->in_flight() > 0 && now_ms - copy_->heard_ms > PatienceMs(host_->config())) {
    return GiveUp("the next leader doesn't confirm them");
  }
  const bool is_late = now_ms >= copy_->terms.until_ms;
  const bool waits_for_script = partition_->runs().runs_alone() && IsInsideScript();
  // A script that others get BUSY for may never end.
  const bool cant_wait = is_late || (waits_for_script && !partition_->runs().WhyBusy(0).empty());
  if (copy_->terms.is_optional && (cant_wait || copy_->copier.has_left_out())) {
    optional_from_ms_ = now_ms + kRestOfTransfersMs;
    return GiveUp(cant_wait ? "they can't be copied in time" : WhyLeftOut());
  }
  if (cant_wait) return BeginTransfer();
  if (copy_->has_gap || copy_->copier.is_overrun()) BeginCopy(copy_->to, copy_->terms);
  if (copy_->copier.HasMore()) {
    if (copy_->in_flight() < kMostParcelsInFlight) SendNext();
  } else if (copy_->in_flight() == 0 && !waits_for_script) {
    BeginTransfer();
  }
}

// One a turn, so that clients have theirs in between.
void Handover::SendNext() {
  if (copy_->in_flight() == 0) copy_->heard_ms = host_->clock().MonotonicMs();
  const uint64_t number = copy_->next.number;
  const auto on_answer = [this, number, weak = std::weak_ptr(copy_)](Arrival arrival) {
    const std::shared_ptr<Copy> copy = weak.lock();
    if (copy == nullptr) return;
    copy->has_gap |= number != copy->answered || arrival == Arrival::kAfterGap;
    copy->answered = std::max(copy->answered, number + 1);
    if (arrival == Arrival::kNoRoom) {
      copy->is_target_full = true;
      copy->copier.EndWalk();
    }
    copy->heard_ms = host_->clock().MonotonicMs();
    host_->NeedsTurnEnd(partition_);
  };
  host_->HandOver(partition_->id(), copy_->to, Encode(copy_->copier.PackNext()), on_answer);
  host_->NeedsTurnEnd(partition_);
}

std::string Handover::Encode(Parcel parcel) {
  parcel.place = std::exchange(copy_->next, copy_->next.Next());
  parcel.may_evict = !copy_->terms.is_optional;
  parcel.sent_ns = static_cast<uint64_t>(host_->clock().MonotonicNs());
  return EncodeParcel(parcel);
}

void Handover::BeginTransfer() {
  const std::shared_ptr<Copy> copy = copy_;
  const raft::Refusal refusal = partition_->replica()->Transfer(copy->to);
  copy->is_transferring = true;
  if (refusal != raft::Refusal::kNone) DropCopy();
}

void Handover::Tick() {
  const bool is_transferring = partition_->leadership().transferring();
  const bool has_failed = copy_ != nullptr && copy_->is_transferring && !is_transferring;
  if (has_failed || partition_->is_sealed()) DropCopy();
  // A wait may be over.
  if (is_copying() || is_sent()) host_->NeedsTurnEnd(partition_);
}

// ---- While it stands still

bool Handover::MayTransfer() {
  const raft::Group& group = partition_->replica()->group();
  if (!group.transfer_waits()) return true;
  std::string_view why_not = "the next leader hasn't confirmed them in time";
  if (const raft::NodeId to = group.standing().transferring_to; to != sent_to_) {
    if (!IsWanted()) return true;
    if (!IsInsideScript()) {
      SendLast(to);
      return false;
    }
    why_not = "a script is in the middle of its changes";
  } else {
    if (awaited_ == nullptr) return true;
    // From the next turn, since other partitions may have copied their keys in the same one. The
    // transfer is given up after an election timeout, and matters more than the keys.
    const int64_t now_ms = host_->clock().MonotonicMs();
    if (awaited_until_ms_ == 0)
      awaited_until_ms_ = now_ms + host_->config().election_timeout_ms / 2;
    // A target that answers not even an empty message would depose this leader when it wakes up.
    if (now_ms < awaited_until_ms_ || awaited_probe_ != nullptr) return false;
  }
  LogWarning("{}: leadership moves without the keys in memory: {}", partition_->Name(), why_not);
  return true;
}

// Only such a script keeps Partition::BeforeOwnEntry from logging those writes.
bool Handover::IsInsideScript() const {
  return (partition_->runs().runs_alone() && partition_->has_open_changes()) ||
         partition_->notes().has_unlogged_writes();
}

void Handover::SendLast(raft::NodeId to) {
  if (copy_ == nullptr || copy_->to != to || copy_->copier.is_overrun())
    BeginCopy(to, {.until_ms = 0});
  Parcel last = copy_->copier.PackLast(partition_->participant().unlogged());
  last.index = partition_->replica()->last_index();
  CHECK(last.is_last());
  if (copy_->copier.has_left_out() || copy_->has_gap) {
    LogWarning("{}: leadership moves without some keys in memory: {}", partition_->Name(),
               WhyLeftOut());
  }
  const std::string bytes = Encode(std::move(last));
  DropCopy();
  sent_to_ = to;
  awaited_until_ms_ = 0;
  Ask({}, &awaited_probe_);
  Ask(bytes, &awaited_);
}

std::string_view Handover::WhyLeftOut() const {
  if (copy_->has_gap) return "a parcel was lost, and there is no time to begin anew";
  if (copy_->is_target_full) return "the next leader has reached its maxmemory";
  if (host_->clock().MonotonicMs() >= copy_->terms.until_ms) {
    return "there is no time to copy more than 8 MB";
  }
  return "they take more than 8 MB each, or have changed too fast";
}

void Handover::Ask(std::string_view bytes, std::shared_ptr<char>* awaited) {
  *awaited = std::make_shared<char>();
  host_->HandOver(partition_->id(), sent_to_, bytes,
                  [this, awaited, lives = std::weak_ptr(*awaited)](Arrival) {
                    if (lives.expired()) return;
                    *awaited = nullptr;
                    host_->NeedsTurnEnd(partition_);
                  });
}

void Handover::Forget() {
  sent_to_ = raft::kNoNode;
  DropCopy();
}

// Every reply about a key waits for the new entry.
void Handover::Revoke() {
  Forget();
  partition_->PlaceEmptyBatch();
  partition_->AddTimeMark(partition_->revisions_->NextAt(host_->NowMs()));
  partition_->all_touched_ = partition_->open_index_;
  // Also beside a suspended script, which had no changes, and hasn't run since.
  partition_->ProposeNow();
}

}  // namespace holdfast::engine
