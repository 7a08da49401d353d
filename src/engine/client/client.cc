#include "engine/client/client.h"

#include <algorithm>

#include "base/check.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

// Takes `slot` out of the list; returns whether it was there.
bool Take(std::vector<uint64_t>* slots, uint64_t slot) {
  const auto it = std::find(slots->begin(), slots->end(), slot);
  if (it == slots->end()) return false;
  slots->erase(it);
  return true;
}

void EndBlocked(Client* client) {
  client->blocked = client->reply_is_late = false;
  client->blocked_args = OwnedArgs();
  client->core->engine().counters().blocked_clients.fetch_sub(1, std::memory_order_relaxed);
}

}  // namespace

void Client::MarkDirty() {
  if (dirty) return;
  dirty = true;
  core->AddDirty(this);
}

void Client::FlushWhenOpen() {
  Gate gate;
  Partition* const partition = replies.blocking_partition(&gate);
  if (partition == nullptr || wake_registered) return;
  if (partition->IsOpen(gate)) return MarkDirty();
  wake_registered = true;
  partition->WakeAt(gate, id);
}

void Client::EndWait() {
  TryToEndWait(/*with_error=*/true);
  KeepEndingWait(/*with_error=*/true);
}

void Client::KeepEndingWait(bool with_error) {
  constexpr uint64_t kAgainMs = 20;
  if (std::exchange(ending_slot_, blocked_slot) == blocked_slot) return;
  core->RunAfter(kAgainMs, [home = core, client = id, slot = blocked_slot, with_error] {
    Client* const self = home->FindClient(client);
    if (self == nullptr || !self->blocked || self->blocked_slot != slot) return;
    self->ending_slot_ = 0;
    self->KeepEndingWait(with_error);
    self->TryToEndWait(with_error);
  });
}

void Client::TryToEndWait(bool with_error) const {
  if (unblock_distributed) return unblock_distributed(with_error);
  const ReplyAddress place{core->number(), id, blocked_slot};
  const uint32_t number = blocked_partition;
  if (core->router().Unblock(number, place, with_error)) return;
  Engine* engine = &core->engine();
  const uint32_t target = engine->map().Get(number).core;
  core->Post(target, [engine, target, number, place, with_error] {
    engine->core(target).FindPartition(number)->waits().Unblock(place, with_error);
  });
}

void Client::CloseForReply() {
  ++core->stats()->output_buffer_limit_disconnections;
  Close("output buffer limit reached");
}

void Client::GateOpened() {
  wake_registered = false;
  MarkDirty();
}

bool Client::TakeFollowerSlot(uint64_t slot) {
  if (!Take(&follower_slots, slot)) return false;
  if (follower_slots.empty() && waits_for_reads) {
    waits_for_reads = false;
    core->ResumeLater(this);
  }
  return true;
}

void Client::NeedsNoWait(size_t reply_bytes) {
  CHECK(blocked);
  replies.NoteRun(blocked_slot, reply_bytes);
  EndBlocked(this);
  --waiting;
}

bool Client::MayWaitForEver() const {
  const std::string_view last = last_command != nullptr ? last_command->name : "";
  return waits_for_changes() || last == "wait" || last == "waitaof";
}

void Client::ReplyArrived(uint64_t slot, std::string_view bytes) {
  if (!follower_slots.empty()) TakeFollowerSlot(slot);
  late_reply_bytes = std::max(bytes.size(), late_reply_bytes - late_reply_bytes / 8);
  std::string refusal;
  if (blocked && slot == blocked_slot && (!revoked.empty() || close_after_reply)) {
    // Only EndWait's answer is replaced: the client may have got what it waited for just before.
    // One that is let go since the node ends is told nothing, and finds another node.
    if (bytes.starts_with("-UNBLOCKED ")) {
      if (!revoked.empty()) refusal = "-" + revoked + "\r\n";
      bytes = refusal;
    }
    revoked.clear();
  }
  replies.Fill(slot, Take(&muted_slots, slot) ? std::string_view() : bytes);
  if (when_others_ran && replies.pending_requests() == 0) {
    core->Post(core->number(), std::exchange(when_others_ran, nullptr));
  }
  bool released = Take(&deferred_slots, slot);
  if (blocked && slot == blocked_slot) {
    EndBlocked(this);
    released = true;
    if (tracking != nullptr && !tracking->behind_wait.empty()) {
      const std::string push = std::exchange(tracking->behind_wait, {});
      if (protocol == 3) core->pubsub().Push(this, push);
    }
  }
  MarkDirty();
  if (released && --waiting == 0) core->ResumeLater(this);
}

}  // namespace holdfast::engine
