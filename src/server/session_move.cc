// A client that goes on at another core: its socket, what it has set, and what it has sent. It
// leaves at the end of a turn, when all its replies are out.
#include "server/session_move.h"

#include <cstdint>
#include <utility>
#include <vector>

#include "engine/engine.h"
#include "server/core_packer.h"

namespace holdfast::server {

// ---- Which clients move

bool Session::IsTied() const {
  return subscribed() || tracking != nullptr || gets_redirects || history != nullptr || monitor ||
         replica != nullptr;
}

bool Session::HasNothingAtCore() const {
  engine::Forwarding& forwarding = core->forwarding();
  // Another core's links could bring its next message to a node first.
  const bool owes_messages = has_published && core->pubsub().owes_messages();
  return !IsTied() && !in_multi && watched.empty() && !owes_messages && pause_ticket == 0 &&
         forwarding.FindPipeline(id) == nullptr && !forwarding.IsInDoubt(id) && !input_ended_ &&
         let_go_since_ms_ == 0;
}

void Session::PlanMove(uint32_t to, MoveFor reason) {
  move_ = {to, reason};
  MarkDirty();
}

bool Session::MoveToFirstCore() {
  PlanMove(0, MoveFor::kFirstCore);
  return true;
}

bool Session::MoveBeforeTying() {
  if (tied_at_ != nullptr) return move_.has_value() && move_->reason == MoveFor::kTying;
  const CorePacker& packer = list_->packer();
  // It may send on without reading, and a client that waits for its move isn't read.
  constexpr size_t kMostOutputBytes = size_t{4} << 10;
  const bool is_free = HasNothingAtCore() && output_bytes() <= kMostOutputBytes;
  const uint32_t to = is_free ? packer.CoreForTiedClient(*core) : core->number();
  CountAsTied(packer.list(to));
  if (to == core->number()) return false;
  PlanMove(to, MoveFor::kTying);
  return true;
}

void Session::CountAsTied(SessionList* list) {
  if (tied_at_ != nullptr) tied_at_->CountTied(-1);
  tied_at_ = list;
  if (tied_at_ != nullptr) tied_at_->CountTied(1);
}

void Session::CheckMove() {
  if (move_.has_value() && move_->reason == MoveFor::kLoad) move_.reset();
  if (!move_.has_value() && MayProcess()) CountAsTied(IsTied() ? list_ : nullptr);
}

void SessionList::Give(const ClientMove& move) {
  const int64_t busy_since_ms = core_->clock().MonotonicMs() - CorePacker::kPeriodMs;
  std::vector<Session*> free;
  for (const auto& [id, session] : sessions_) {
    const bool counts = !move.takes_busy_ones || session->last_interaction_ms >= busy_since_ms;
    if (counts && session->IsFreeToMove()) free.push_back(session.get());
  }
  // To the nearest whole one. A single client gains nothing at another core.
  const size_t count = (free.size() * move.percent + ClientMove::kAll / 2 - 1) / ClientMove::kAll;
  free.resize(count);
  for (Session* const session : free) session->MoveForLoad(move.to);
}

// ---- Leaving

bool Session::IsReadyToMove() {
  // Not when a write has found the client gone, nor before the end of the turn, since a caller that
  // flushes earlier goes on using the client.
  if (dirty || connection_.pending_bytes() > 0 || connection_.closing()) return false;
  if (move_->reason == MoveFor::kTying) return HasNothingAtCore();
  if (move_->reason == MoveFor::kFirstCore) return true;
  const bool has_input =
      input_bytes() > 0 || (connection_.tls() != nullptr && connection_.tls()->input_waits());
  return MayProcess() && !has_input && !encrypting_ && HasNothingAtCore();
}

bool Session::TryMove() {
  if (!move_.has_value()) return false;
  SessionList* const target = list_->packer().list(move_->to);
  const auto leave = [this, target]() -> net::Task {
    auto moved = std::make_unique<MovedSession>();
    moved->id = id;
    moved->socket = connection_.Release(&moved->tls);
    moved->input = input_.substr(consumed_);
    moved->profile = std::move(static_cast<engine::ClientProfile&>(*this));
    moved->user = user;
    moved->authenticated = authenticated;
    moved->encrypted = encrypted;
    moved->tied_at = std::exchange(tied_at_, nullptr);
    target->Expect();
    return [target, moved = std::move(moved)] { target->TakeOver(std::move(*moved)); };
  };
  const bool is_ready = IsReadyToMove();
  engine::ClientMoves& moves = core->engine().client_moves();
  has_moved_ = is_ready && moves.TryMove(&core->engine().core(move_->to), leave);
  if (has_moved_) {
    list_->Remove(this);
    return true;
  }
  if (move_->reason == MoveFor::kTying && !dirty) {
    // No request waits for a better core.
    move_.reset();
    CountAsTied(list_);
    core->ResumeLater(this);
  } else if (is_ready) {
    moves.Await(core, id);
  }
  return false;
}

// ---- Arriving

void Session::Continue(MovedSession moved) {
  static_cast<engine::ClientProfile&>(*this) = std::move(moved.profile);
  encrypted = moved.encrypted;
  tied_at_ = moved.tied_at;
  ++core->stats()->moved_clients;
  core->access().TakeOver(this, std::move(moved.user), moved.authenticated);
  input_ = std::move(moved.input);
  ProcessBuffered();
  NoteMemory();
}

void SessionList::TakeOver(MovedSession moved) {
  if (closed_) {
    expected_.fetch_sub(1, std::memory_order_relaxed);
    return core_->engine().ReleaseClient();
  }
  const uint64_t id = moved.id;
  auto session =
      std::make_unique<Session>(core_, id, std::move(moved.socket), std::move(moved.tls), this);
  Session* const client = session.get();
  sessions_.emplace(id, std::move(session));
  client->Continue(std::move(moved));
}

}  // namespace holdfast::server
