#include "partition/reply/key_event_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "partition/partition.h"
#include "partition/txn/workspace.h"

namespace holdfast::engine {
namespace {

// Events that wait for their entries beyond this are dropped, and their subscribers closed.
constexpr size_t kMaxQueuedEventBytes = size_t{64} << 20;
// Room for so many is kept from batch to batch.
constexpr size_t kKeptEvents = 1024;

size_t BytesOf(const KeyEvent& event) {
  size_t bytes = sizeof(KeyEvent) + event.key.size() + event.elements.size();
  if (event.joint == nullptr) return bytes;
  for (const KeyEvent& one : event.joint->events) bytes += BytesOf(one);
  return bytes;
}

}  // namespace

bool KeyEventQueue::Add(KeyEvent event) {
  if (bytes_ + BytesOf(event) > kMaxQueuedEventBytes) {
    has_dropped_ = true;
    return false;
  }
  bytes_ += BytesOf(event);
  open_.push_back(std::move(event));
  return true;
}

void KeyEventQueue::Close(uint64_t entry) {
  for (KeyEvent& event : open_) {
    event.entry = entry;
    closed_.push_back(std::move(event));
  }
  open_.clear();
  if (open_.capacity() > kKeptEvents) open_.shrink_to_fit();
}

std::vector<KeyEvent> KeyEventQueue::TakeFrom(size_t begin) {
  const auto first = open_.begin() + static_cast<std::ptrdiff_t>(begin);
  std::vector<KeyEvent> taken(std::make_move_iterator(first), std::make_move_iterator(open_.end()));
  open_.erase(first, open_.end());
  return taken;
}

void KeyEventQueue::Publish(uint64_t commit_index,
                            absl::FunctionRef<void(const KeyEvent& event)> publish, Join join) {
  while (!closed_.empty() && closed_.front().entry <= commit_index) {
    const KeyEvent& event = closed_.front();
    if (event.joint != nullptr) {
      if (!std::exchange(joined_, true)) join(event.joint);
      return;
    }
    publish(event);
    bytes_ -= BytesOf(event);
    closed_.pop_front();
  }
}

void KeyEventQueue::EndJoint(const JointKeyEvents& joint) {
  // A leader that has lost its leadership since has forgotten them.
  if (closed_.empty() || closed_.front().joint.get() != &joint) return;
  joined_ = false;
  bytes_ -= BytesOf(closed_.front());
  closed_.pop_front();
}

void KeyEventQueue::Forget(const KeyEvent& event, Join lost) {
  bytes_ -= BytesOf(event);
  if (event.joint != nullptr && !std::exchange(joined_, false)) lost(event.joint);
}

void KeyEventQueue::ClearOpen(Join lost) {
  const bool joined = std::exchange(joined_, false);
  for (const KeyEvent& event : open_) Forget(event, lost);
  open_.clear();
  joined_ = joined;
}

void KeyEventQueue::Clear(Join lost) {
  for (const KeyEvent& event : closed_) Forget(event, lost);
  closed_.clear();
  ClearOpen(lost);
}

// ---- The partition's side

void Partition::Notify(uint32_t event_class, std::string_view name, uint32_t logical,
                       std::string_view key, std::string elements) {
  if (!WantsKeyEvents(host_->config().notify_key_events, event_class)) return;
  AddKeyEvent({0, logical, name, std::string(key), std::move(elements)});
}

void Partition::AddKeyEvent(KeyEvent event) {
  if (is_meta_) return;
  if (workspace_ != nullptr) return workspace_->Keep(std::move(event));
  const std::shared_ptr<JointKeyEvents> joint = event.joint;
  host_->NeedsTurnEnd(this);
  if (key_events_.Add(std::move(event))) return;
  ++host_->stats()->publications_dropped;
  if (joint != nullptr) host_->JoinKeyEvents(joint, false);
}

void Partition::PublishKeyEvents() {
  if (key_events_.TakeDropped()) {
    host_->Publish({.kind = transport::Envelope::Kind::kLoss, .loss = {.key_events = true}},
                   /*age_ms=*/0);
  }
  key_events_.Publish(
      commit_index_, [this](const KeyEvent& event) { host_->PublishKeyEvent(event); },
      [this](const auto& joint) { host_->JoinKeyEvents(joint, true); });
  told_index_ = std::max(told_index_, std::min(commit_index_, key_events_.waits_behind()));
  messages_.NoteEventsTold(told_index_);
}

void Partition::EndJointEvents(const JointKeyEvents& joint) {
  key_events_.EndJoint(joint);
  PublishKeyEvents();
  OpenGates();
}

void Partition::ForgetKeyEvents(bool only_open) {
  const auto lost = [this](const auto& joint) { host_->JoinKeyEvents(joint, false); };
  only_open ? key_events_.ClearOpen(lost) : key_events_.Clear(lost);
}

}  // namespace holdfast::engine
