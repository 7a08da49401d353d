#include "engine/client/reply_queue.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "partition/partition.h"
#include "request/retry_state.h"

namespace holdfast::engine {
namespace {

// Popped nodes are kept at the front of the vector until there are this many.
constexpr size_t kMaxPopped = 64;
// Replies in one node, so that each can get a slot.
constexpr uint32_t kMostShared = (1 << kSlotPartBits) - 1;

}  // namespace

bool ReplyQueue::IsOpen(const Node& node) const {
  switch (node.state) {
    case State::kReady:
      return true;
    case State::kGated:
      return node.partition->IsOpen(node.gate);
    case State::kSlot:
      return false;
  }
  return false;
}

std::string* ReplyQueue::Begin(Partition* partition) {
  CHECK_MSG(!std::exchange(is_begun_, true), "a reply in the middle of another one");
  Node* last = Last();
  // A reply may share a node with the one before it if both wait for the same. What this one waits
  // for is known at Commit only, so here the partition decides, and Commit may part them again.
  const bool shares = last != nullptr && last->state != State::kSlot && last->value == nullptr &&
                      !last->is_muted && (partition == nullptr || last->partition == partition);
  if (!shares) {
    last = Append();
  }
  fresh_node_ = !shares;
  begin_ = last->bytes.size();
  return &last->bytes;
}

void ReplyQueue::Commit(Partition* partition, const Gate& gate, bool is_write) {
  is_begun_ = false;
  Node* last = &nodes_.back();
  const size_t added = last->bytes.size() - begin_;
  bytes_ += added;
  if (!fresh_node_) {
    if (last->state == State::kGated && last->gate.OpensWith(gate) && last->is_write == is_write &&
        last->replies < kMostShared) {
      ++last->replies;
      last->gate.point = gate.point;
      return;
    }
    // Waits for something else: into a node of its own.
    std::string bytes = last->bytes.substr(begin_);
    last->bytes.resize(begin_);
    last = Append();
    last->bytes = std::move(bytes);
  }
  last->state = State::kGated;
  last->partition = partition;
  last->gate = gate;
  last->is_write = is_write;
}

void ReplyQueue::CommitMuted(Partition* partition, const Gate& gate, bool is_write) {
  Abandon();
  Node* node = Last();
  const bool shares = node != nullptr && node->is_muted && node->partition == partition &&
                      node->gate.OpensWith(gate) && node->is_write == is_write &&
                      node->replies < kMostShared;
  if (shares) {
    ++node->replies;
  } else {
    node = Append();
  }
  node->state = State::kGated;
  node->partition = partition;
  node->gate = gate;
  node->is_write = is_write;
  node->is_muted = true;
}

void ReplyQueue::CommitReady() {
  is_begun_ = false;
  Node* last = &nodes_.back();
  bytes_ += last->bytes.size() - begin_;
  // Behind a gated reply, a ready one waits with it anyhow; but it must not be turned into an error
  // with it, so it gets a node of its own.
  if (!fresh_node_ && last->state == State::kGated) {
    std::string bytes = last->bytes.substr(begin_);
    last->bytes.resize(begin_);
    Append()->bytes = std::move(bytes);
  }
}

void ReplyQueue::EndWith(SharedBytes value) {
  bytes_ += value->size();
  nodes_.back().value = std::make_unique<SharedBytes>(std::move(value));
}

void ReplyQueue::Abandon() {
  is_begun_ = false;
  if (fresh_node_) {
    nodes_.pop_back();
    settled_before_ = std::min(settled_before_, --next_number_);
    if (empty()) Reset();
  } else {
    nodes_.back().bytes.resize(begin_);
  }
}

uint64_t ReplyQueue::Reserve() {
  Append()->state = State::kSlot;
  ++open_slots_;
  ++pending_requests_;
  return next_number_ - 1;
}

uint64_t ReplyQueue::ReserveFor(size_t reply_bytes) {
  Node* const node = Append();
  node->state = State::kSlot;
  node->has_run = true;
  node->expected_bytes = reply_bytes;
  bytes_ += reply_bytes;
  ++open_slots_;
  return next_number_ - 1;
}

void ReplyQueue::NoteRun(uint64_t slot, size_t reply_bytes) {
  Node* const node = FindSlot(slot);
  if (node == nullptr || node->has_run) return;
  node->has_run = true;
  node->expected_bytes = reply_bytes;
  bytes_ += reply_bytes;
  --pending_requests_;
}

bool ReplyQueue::TakeBack(uint64_t slot) {
  if (slot + 1 != next_number_ || FindSlot(slot) == nullptr || !before_.empty()) return false;
  CHECK(!nodes_.back().has_run);
  nodes_.pop_back();
  --next_number_;
  --open_slots_;
  --pending_requests_;
  if (empty()) Reset();
  return true;
}

ReplyQueue::Node* ReplyQueue::Find(uint64_t slot) {
  // Numbers are consecutive, so the place follows from the distance to the end.
  if (slot >= next_number_ || next_number_ - slot > nodes_.size() - head_) return nullptr;
  return &nodes_[nodes_.size() - (next_number_ - slot)];
}

ReplyQueue::Node* ReplyQueue::FindSlot(uint64_t slot) {
  Node* const node = Find(slot);
  return node != nullptr && node->state == State::kSlot ? node : nullptr;
}

bool ReplyQueue::Fill(uint64_t slot, std::string_view bytes) {
  Node* const node = FindSlot(slot);
  if (node == nullptr) return FillPart(slot, bytes);
  node->bytes.assign(bytes);
  node->state = State::kReady;
  bytes_ += bytes.size() - node->expected_bytes;
  --open_slots_;
  if (!node->has_run) --pending_requests_;
  return true;
}

std::optional<ReplyQueue::Gated> ReplyQueue::Split(uint64_t slot, size_t replies) {
  Node* const node = Find(slot);
  if (node == nullptr || node->state != State::kGated || IsOpen(*node)) return std::nullopt;
  if (node->replies != replies) return std::nullopt;
  Gated gated{std::exchange(node->partition, nullptr), node->gate, node->is_write, node->is_muted,
              std::exchange(node->bytes, {})};
  if (const auto value = std::move(node->value)) {
    gated.bytes.append(**value).append("\r\n");
    bytes_ += 2;
  }
  node->state = State::kSlot;
  node->has_run = true;
  node->expected_bytes = gated.bytes.size();
  ++open_slots_;
  parts_[slot] = {std::vector<std::optional<std::string>>(replies), replies};
  return gated;
}

bool ReplyQueue::FillPart(uint64_t slot, std::string_view bytes) {
  const uint64_t part = slot >> (64 - kSlotPartBits);
  const uint64_t shared = slot - SlotOfPart(0, part);
  const auto it = parts_.find(shared);
  if (part == 0 || it == parts_.end()) return false;
  Parts& parts = it->second;
  CHECK_MSG(!parts.replies.at(part - 1).has_value(), "a request is answered twice");
  parts.replies[part - 1] = bytes;
  if (--parts.missing > 0) return true;
  std::string rest;
  TakeParts(shared, &rest);
  parts_.erase(it);
  return Fill(shared, rest);
}

void ReplyQueue::TakeParts(uint64_t slot, std::string* out) {
  const auto it = parts_.find(slot);
  if (it == parts_.end()) return;
  Parts& parts = it->second;
  for (; parts.taken < parts.replies.size(); ++parts.taken) {
    if (parts.taken + 1 == parts.replies.size()) {
      bytes_ -= parts.before_last.size();
      out->append(std::exchange(parts.before_last, {}));
    }
    std::optional<std::string>& reply = parts.replies[parts.taken];
    if (!reply.has_value()) return;
    out->append(std::exchange(*reply, {}));
  }
}

bool ReplyQueue::PutBeforePart(uint64_t slot, std::string_view bytes) {
  const auto it = parts_.find(last_slot());
  if (it == parts_.end()) return false;
  Parts& parts = it->second;
  const bool is_last = slot == SlotOfPart(it->first, parts.replies.size());
  if (!is_last || parts.replies.back().has_value()) return false;
  parts.before_last.append(bytes);
  bytes_ += bytes.size();
  return true;
}

bool ReplyQueue::PutBefore(uint64_t slot, std::string_view bytes) {
  if (PutBeforePart(slot, bytes)) return true;
  Node* last = Last();
  if (last == nullptr || slot + 1 != next_number_ || last->state != State::kSlot) return false;
  // Only one place at a time. An earlier slot that is filled takes what was put before it.
  if (!before_.empty() && before_slot_ != slot) {
    Node& earlier = nodes_[nodes_.size() - (next_number_ - before_slot_)];
    if (earlier.state == State::kSlot) return false;
    earlier.bytes.insert(0, std::exchange(before_, std::string()));
  }
  before_slot_ = slot;
  before_.append(bytes);
  bytes_ += bytes.size();
  return true;
}

ReplyQueue::Node* ReplyQueue::Append() {
  nodes_.emplace_back();
  ++next_number_;
  return &nodes_.back();
}

void ReplyQueue::Reset() {
  nodes_.clear();
  head_ = 0;
  kept_.Clear();
}

void ReplyQueue::Pop() {
  bytes_ -= nodes_[head_].bytes.size();
  ++head_;
  if (empty()) {
    Reset();
  } else if (head_ > kMaxPopped && head_ * 2 > nodes_.size()) {
    nodes_.erase(nodes_.begin(), nodes_.begin() + static_cast<ptrdiff_t>(head_));
    head_ = 0;
  }
}

SharedBytes ReplyQueue::TakeReady(std::string* out) {
  while (!empty()) {
    if (!before_.empty() && before_slot_ + (nodes_.size() - head_) == next_number_) {
      bytes_ -= before_.size();
      out->append(before_);
      before_ = std::string();
    }
    Node& node = nodes_[head_];
    if (!IsOpen(node)) {
      const uint64_t slot = next_number_ - (nodes_.size() - head_);
      kept_.DropBefore(slot);
      if (!parts_.empty()) TakeParts(slot, out);  // the last one may wait for keys
      return nullptr;
    }
    bytes_ -= node.bytes.size();
    if (out->empty()) {
      *out = std::move(node.bytes);
    } else {
      out->append(node.bytes);
    }
    std::string().swap(node.bytes);  // a popped node may stay for long
    const std::unique_ptr<SharedBytes> value = std::move(node.value);
    Pop();
    if (value == nullptr) continue;
    bytes_ -= (*value)->size();
    return *value;
  }
  return nullptr;
}

uint64_t ReplyQueue::FirstUnsettled() {
  CHECK(!is_begun_);
  settled_before_ = std::max(settled_before_, next_number_ - (nodes_.size() - head_));
  for (; settled_before_ < next_number_; ++settled_before_) {
    const Node& node = nodes_[nodes_.size() - (next_number_ - settled_before_)];
    if (!node.is_settled && !IsOpen(node)) break;
  }
  return settled_before_;
}

void ReplyQueue::Settle(uint64_t slot) {
  if (Node* const node = FindSlot(slot)) node->is_settled = true;
}

Partition* ReplyQueue::blocking_partition(Gate* gate) const {
  if (empty() || nodes_[head_].state != State::kGated) return nullptr;
  *gate = nodes_[head_].gate;
  return nodes_[head_].partition;
}

void ReplyQueue::LoseGates(Partition* partition) {
  for (size_t i = head_; i < nodes_.size(); ++i) {
    Node& node = nodes_[i];
    if (node.state != State::kGated || node.partition != partition) continue;
    if (IsOpen(node)) {
      node.state = State::kReady;
      node.partition = nullptr;
      continue;
    }
    bytes_ -= node.bytes.size();
    node.bytes.clear();
    if (node.value != nullptr) {
      bytes_ -= (*node.value)->size();
      node.value = nullptr;
    }
    for (uint32_t r = 0; r < node.replies && !node.is_muted; ++r) {
      node.bytes.push_back('-');
      const bool proposed = node.gate.index <= partition->proposed_index();
      node.bytes.append(LostReply(node.is_write, proposed));
      node.bytes.append("\r\n");
    }
    bytes_ += node.bytes.size();
    node.state = State::kReady;
    node.partition = nullptr;
  }
}

}  // namespace holdfast::engine
