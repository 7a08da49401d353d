#include "script/sharing.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/sha1.h"
#include "engine/core.h"
#include "transport/transport.h"

namespace holdfast::script {
namespace {

constexpr uint8_t kItemWithScripts = 1;
constexpr uint8_t kItemWithAnswer = 2;
constexpr uint8_t kNothingQueued = 1;
constexpr uint8_t kByScriptLoad = 1;
// An item takes no further script when it has this size.
constexpr size_t kFullItemBytes = size_t{128} << 10;
// Of each queue. A node that is so far behind misses scripts, as if its cache had been too small.
constexpr size_t kMostQueuedScripts = 100'000;
// Further clients don't wait for the other nodes.
constexpr size_t kMostSharingWaits = 10'000;
// Between two looks at clocks and links, while something is due.
constexpr uint64_t kSharingTickMs = 50;
// Leaves room to count on.
constexpr uint64_t kMostStamp = UINT64_MAX / 2;

Status MalformedScripts() { return Status::Corruption("an item about scripts is malformed"); }

// Whether the link leads to core 0 of a member.
bool CarriesScripts(const transport::PeerLink& link) {
  return link.peer().core_index == 0 && link.peer().cluster_id != 0;
}

}  // namespace

// ---- This node's clients

uint64_t Sharing::NextStamp() {
  const auto now_us = static_cast<uint64_t>(std::max<int64_t>(0, SystemClock()->WallUs()));
  last_stamp_ = std::max(last_stamp_ + 1, now_us);
  return last_stamp_;
}

void Sharing::StepSoon() {
  if (!std::exchange(is_step_due_, true)) core_->PostFromAnyThread([this] { Step(); });
}

void Sharing::Give(const std::shared_ptr<Script>& script) {
  const std::lock_guard lock(mutex_);
  script->stamp.store(NextStamp(), std::memory_order_relaxed);
  if (given_.size() < kMostQueuedScripts) given_.push_back(script);
  StepSoon();
}

void Sharing::Flush() {
  const std::lock_guard lock(mutex_);
  flush_stamp_ = NextStamp();
  cache_->Flush();
  has_flushed_ = true;
  StepSoon();
}

void Sharing::Await(absl::AnyInvocable<void()> done) {
  Step();
  if (waits_.size() >= kMostSharingWaits) return done();
  waits_.push_back({changes_, core_->clock().MonotonicMs() + kPatienceMs, std::move(done)});
  EndWaits();
}

// A node that has been silent for long costs further clients no time.
bool Sharing::IsOver(const Wait& wait, int64_t now_ms) const {
  if (now_ms >= wait.until_ms) return true;
  return std::ranges::all_of(peers_, [&wait, now_ms](const auto& known) {
    const Peer& peer = known.second;
    const bool is_silent = peer.awaits_answer && now_ms - peer.sent_ms >= kPatienceMs;
    return peer.confirmed >= wait.change || is_silent;
  });
}

void Sharing::EndWaits() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  while (!waits_.empty() && IsOver(waits_.front(), now_ms)) {
    absl::AnyInvocable<void()> done = std::move(waits_.front().done);
    waits_.pop_front();
    done();
  }
  // The end of a link isn't reported, and a link that is full may have refused an item.
  const auto awaits_answer = [](const auto& known) { return known.second.awaits_answer; };
  if (waits_.empty() && owed_answers_.empty() && std::ranges::none_of(peers_, awaits_answer))
    return;
  if (std::exchange(has_timer_, true)) return;
  core_->RunAfter(kSharingTickMs, [this] {
    has_timer_ = false;
    Step();
  });
}

// ---- Sending

void Sharing::Step() {
  std::vector<std::weak_ptr<Script>> given;
  {
    const std::lock_guard lock(mutex_);
    given.swap(given_);
    if (std::exchange(has_flushed_, false)) ++changes_;
    is_step_due_ = false;
  }
  UpdatePeers();
  for (const std::weak_ptr<Script>& one : given) {
    const std::shared_ptr<Script> script = one.lock();
    if (script == nullptr) continue;
    if (script->loaded.load(std::memory_order_relaxed)) ++changes_;
    for (auto& [node, peer] : peers_) Enqueue(&peer, script);
  }
  for (auto& [node, peer] : peers_) SendNext(&peer);
  SendAnswers();
  EndWaits();
}

// A new link gets everything: its node may have restarted, or missed scripts of a node that is
// gone.
void Sharing::UpdatePeers() {
  const transport::Transport& transport = *core_->transport();
  std::erase_if(peers_, [&transport](const auto& known) {
    return transport.FindLink(known.second.link) == nullptr;
  });
  for (const uint64_t id : transport.LinkIds()) {
    const transport::PeerLink* const link = transport.FindLink(id);
    if (link == nullptr || !CarriesScripts(*link) || peers_.contains(link->node())) continue;
    Peer& peer = peers_[link->node()];
    peer.link = id;
    for (const std::shared_ptr<Script>& script : cache_->All()) Enqueue(&peer, script);
  }
}

void Sharing::Enqueue(Peer* peer, const std::shared_ptr<Script>& script) {
  if (script->body.size() > kMostScriptBytes) return;
  Queue& queue = script->loaded.load(std::memory_order_relaxed) ? peer->loaded : peer->evaluated;
  if (queue.size() < kMostQueuedScripts) queue.push_back(script);
}

void Sharing::Fill(Queue* queue, std::string* item) {
  while (!queue->empty() && item->size() < kFullItemBytes) {
    const std::shared_ptr<Script> script = queue->front().lock();
    queue->pop_front();
    if (script == nullptr || script->dropped.load(std::memory_order_relaxed)) continue;
    *item += static_cast<char>(script->loaded.load(std::memory_order_relaxed) ? kByScriptLoad : 0);
    AppendVarint(item, script->stamp.load(std::memory_order_relaxed));
    AppendLengthPrefixed(item, script->body);
  }
}

std::string Sharing::NextItem(Peer* peer) {
  std::string scripts;
  Fill(&peer->loaded, &scripts);
  Fill(&peer->evaluated, &scripts);
  std::string item(1, static_cast<char>(kItemWithScripts));
  item += static_cast<char>(peer->loaded.empty() && peer->evaluated.empty() ? kNothingQueued : 0);
  const std::lock_guard lock(mutex_);
  AppendVarint(&item, flush_stamp_);
  return item + scripts;
}

void Sharing::SendNext(Peer* peer) {
  const bool is_due = peer->sent < changes_ || !peer->evaluated.empty();
  if (is_due && !peer->awaits_answer) {
    peer->unsent = NextItem(peer);
    if (peer->loaded.empty()) peer->sent = changes_;
    peer->awaits_answer = true;
    peer->sent_ms = core_->clock().MonotonicMs();
  }
  if (peer->unsent.empty()) return;
  transport::PeerLink* const link = core_->transport()->FindLink(peer->link);
  if (link != nullptr && link->Send(transport::ItemKind::kScripts, peer->unsent)) {
    peer->unsent = std::string();
  }
}

void Sharing::SendAnswers() {
  const std::string answer(1, static_cast<char>(kItemWithAnswer));
  for (const uint64_t id : std::exchange(owed_answers_, {})) {
    transport::PeerLink* const link = core_->transport()->FindLink(id);
    if (link == nullptr) continue;
    if (!link->Send(transport::ItemKind::kScripts, answer)) owed_answers_.insert(id);
  }
}

// ---- Receiving

Status Sharing::OnItem(transport::PeerLink& link, std::string_view bytes) {
  if (bytes.starts_with(static_cast<char>(kItemWithScripts))) {
    RETURN_IF_ERROR(Take(link.node(), bytes.substr(1)));
    owed_answers_.insert(link.id());
  } else if (bytes.size() == 1 && bytes[0] == kItemWithAnswer) {
    const auto known = peers_.find(link.node());
    if (known == peers_.end() || known->second.link != link.id()) return Status::Ok();
    known->second.awaits_answer = false;
    known->second.confirmed = known->second.sent;
  } else {
    return MalformedScripts();
  }
  Step();
  return Status::Ok();
}

Status Sharing::Take(raft::NodeId from, std::string_view bytes) {
  ByteReader in(bytes);
  uint8_t flags;
  uint64_t flush_stamp;
  if (!in.ReadByte(&flags) || flags > kNothingQueued || !in.ReadVarint(&flush_stamp) ||
      flush_stamp > kMostStamp) {
    return MalformedScripts();
  }
  LearnFlush(flush_stamp);
  while (!in.empty()) {
    uint8_t origin;
    uint64_t stamp;
    std::string_view body;
    if (!in.ReadByte(&origin) || origin > kByScriptLoad || !in.ReadVarint(&stamp) ||
        stamp > kMostStamp || !in.ReadLengthPrefixed(&body)) {
      return MalformedScripts();
    }
    Learn(body, stamp, origin == kByScriptLoad);
  }
  if (flags == kNothingQueued) caught_up_with_.insert(from);
  return Status::Ok();
}

void Sharing::LearnFlush(uint64_t stamp) {
  const std::lock_guard lock(mutex_);
  if (stamp <= flush_stamp_) return;
  flush_stamp_ = stamp;
  last_stamp_ = std::max(last_stamp_, stamp);
  cache_->FlushUpTo(stamp);
}

// The sender has compiled the script. Here a core does that when it is first called.
void Sharing::Learn(std::string_view body, uint64_t stamp, bool is_loaded) {
  const uint64_t max_bytes = core_->config().script_cache_bytes;
  // It would push out all others.
  if (body.size() > max_bytes / 2) return;
  // A node of a later release may know more flags.
  Shebang shebang;
  if (!ParseShebang(body, &shebang).empty()) return;
  const std::string sha = Sha1Hex(body);
  const std::lock_guard lock(mutex_);
  if (stamp <= flush_stamp_) return;
  last_stamp_ = std::max(last_stamp_, stamp);
  const std::shared_ptr<Script> script =
      cache_->Add(sha, body, shebang, core_->clock().MonotonicMs(), max_bytes);
  if (is_loaded) script->loaded.store(true, std::memory_order_relaxed);
  if (stamp > script->stamp.load(std::memory_order_relaxed)) {
    script->stamp.store(stamp, std::memory_order_relaxed);
  }
}

bool Sharing::HasCaughtUp() const {
  return std::ranges::all_of(
      peers_, [this](const auto& known) { return caught_up_with_.contains(known.first); });
}

}  // namespace holdfast::script
