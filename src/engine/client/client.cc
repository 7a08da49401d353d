#include "engine/client/client.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// Takes `slot` out of the list; returns whether it was there.
bool Take(std::vector<uint64_t>* slots, uint64_t slot) {
  const auto it = std::find(slots->begin(), slots->end(), slot);
  if (it == slots->end()) return false;
  slots->erase(it);
  return true;
}

void CountBlocked(const Client& client, int64_t more) {
  if (!client.counts_as_blocked) return;
  client.core->engine().counters().blocked_clients.fetch_add(more, std::memory_order_relaxed);
}

}  // namespace

void Client::MarkDirty() {
  if (dirty) return;
  dirty = true;
  core->AddDirty(this);
}

void Client::NoticeSettled() {
  if (!waits_for_others || !replies.IsSettled()) return;
  waits_for_others = false;
  core->ResumeLater(this);
}

void Client::FlushWhenOpen() {
  if (!messages.empty() && messages.IsDue(this)) return MarkDirty();
  Gate gate;
  Partition* const partition = replies.blocking_partition(&gate);
  if (partition == nullptr || wake_registered) return;
  if (partition->IsOpen(gate)) return MarkDirty();
  wake_registered = true;
  partition->WakeAt(gate, id);
}

uint32_t Client::DatabaseAfter(const QueuedCommand& command) const {
  int64_t wanted = 0;
  const bool selects = command.command->selects() && ParseInt64(command.args.args()[1], &wanted) &&
                       core->WhyNoDatabase(wanted).empty();
  return selects ? static_cast<uint32_t>(wanted) : command.db;
}

void Client::Release() {
  CHECK(is_held());
  if (--holds_ == 0) core->ResumeLater(this);
}

void Client::EnterWait(ClientWait* wait) {
  CHECK(wait_ == nullptr && is_held());
  wait_ = wait;
  ++wait_number_;
  CountBlocked(*this, 1);
}

void Client::LeaveWait() {
  if (waits_for_keys()) key_wait.kept_args = OwnedArgs();
  wait_->reply_is_late = is_ending_wait_ = false;
  wait_ = nullptr;
  revoked_.clear();
  CountBlocked(*this, -1);
}

void Client::WaitForKeys(Args args, uint64_t slot) {
  HoldUntilReply(slot);
  key_wait.slot = slot;
  key_wait.kept_args = OwnedArgs(args);
  EnterWait(&key_wait);
}

void Client::NeedsNoWait(size_t reply_bytes) {
  CHECK(waits_for_keys());
  replies.NoteRun(key_wait.slot, reply_bytes);
  Take(&holding_slots_, key_wait.slot);
  LeaveWait();
  --holds_;
}

void Client::Unblock(WaitEnd why, ClientWait::Found done) {
  if (wait_ == nullptr) return done(false);
  wait_->Unblock(why, [home = core, client = id, number = wait_number_, why,
                       done = std::move(done)](bool found) mutable {
    Client* const self = home->FindClient(client);
    if (found && self != nullptr) self->KeepEndingWait(number, why);
    done(found);
  });
}

void Client::EndWait(WaitEnd why) {
  KeepEndingWait(wait_number_, why);
  wait_->Unblock(why, [](bool) {});
}

void Client::RevokeWait(std::string error) {
  revoked_ = std::move(error);
  EndWait(WaitEnd::kError);
}

std::string_view Client::UnblockError() const {
  return is_revoked() ? std::string_view(revoked_) : kUnblocked;
}

void Client::KeepEndingWait(uint64_t number, WaitEnd why) {
  constexpr uint64_t kAgainMs = 20;
  if (wait_ == nullptr || wait_number_ != number || std::exchange(is_ending_wait_, true)) return;
  core->RunAfter(kAgainMs, [home = core, client = id, number, why] {
    Client* const self = home->FindClient(client);
    if (self == nullptr || self->wait_ == nullptr || self->wait_number_ != number) return;
    self->is_ending_wait_ = false;
    self->EndWait(why);
  });
}

void Client::CancelWait() {
  ClientWait* const left = wait_;
  if (left == nullptr) return;
  LeaveWait();
  left->Cancel();
}

void Client::CloseForReply() {
  ++core->stats()->output_buffer_limit_disconnections;
  Close("output buffer limit reached");
}

void Client::GateOpened() {
  wake_registered = false;
  MarkDirty();
}

void Client::ReplyArrived(uint64_t slot, std::string_view bytes) {
  const bool had_pending = replies.pending_requests() > 0;
  late_reply_bytes = std::max(bytes.size(), late_reply_bytes - late_reply_bytes / 8);
  std::string refusal;
  const bool ends_wait = wait_ != nullptr && slot == wait_->slot;
  // Only EndWait's answer is replaced: the client may have got what it waited for just before.
  // One that is let go since the node ends is told nothing, and finds another node.
  if (ends_wait && (is_revoked() || close_after_reply) && bytes.starts_with("-UNBLOCKED ")) {
    if (is_revoked()) refusal = "-" + revoked_ + "\r\n";
    bytes = refusal;
  }
  replies.Fill(slot, Take(&muted_slots, slot) ? std::string_view() : bytes);
  if (waits_for_others && had_pending && replies.pending_requests() == 0) {
    waits_for_others = false;
    core->ResumeLater(this);
  }
  if (ends_wait) {
    LeaveWait();
    if (tracking != nullptr && !tracking->behind_wait.empty()) {
      const std::string push = std::exchange(tracking->behind_wait, {});
      if (protocol == 3) core->pubsub().Push(this, push);
    }
  }
  MarkDirty();
  if (Take(&holding_slots_, slot)) Release();
}

}  // namespace holdfast::engine
