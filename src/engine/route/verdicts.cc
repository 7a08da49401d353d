#include "engine/route/verdicts.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/check.h"
#include "engine/route/router.h"

namespace holdfast::engine {

using data::NoteKind;

// ---- Attempts

bool Verdicts::Name(Routed* routed, uint64_t link) {
  PeerRequest& request = routed->request;
  // After an attempt that may have run, a missing note would prove nothing.
  const bool is_fit = !routed->retry.may_have_run() && request.ActsOnlyInLogs() &&
                      (routed->writes() || request.txn == nullptr);
  const NotesSource source = is_fit ? host_->NotesOf(request.partition) : NotesSource::kNone;
  uint64_t term = 0;
  if (source == NotesSource::kOwnLog) term = host_->TermOf(request.partition);
  if (source == NotesSource::kLeader) term = host_->LeaderTermOf(request.partition);
  routed->is_named = term != 0;
  if (!routed->is_named) return source != NotesSource::kNotKnown;
  routed->attempt_home = request.partition;
  request.origin = host_->OwnOrigin();
  request.term = term;
  request.asks_notes = source == NotesSource::kLeader;
  request.unanswered = 0;
  request.to_earlier = 0;
  routed->may_ask_leader = request.asks_notes || host_->AnybodyJudges();
  if (routed->may_ask_leader) AskForCommitIndex(request.partition, link);
  return true;
}

void Verdicts::Lose(const Routed& routed) {
  CHECK(routed.is_named);
  const PeerRequest& request = routed.request;
  Home& home = homes_[routed.attempt_home];
  const int64_t now_ms = host_->NowMs();
  const Lost lost{.term = request.term,
                  .asks = request.asks_notes,
                  .may_ask = routed.may_ask_leader,
                  .may_reach_memory = request.MayReach(host_->DatabasesInMemory()),
                  .noticed_ms = now_ms};
  CHECK(home.lost.emplace(request.number(), lost).second);
  home.recalled_by.reset();
  ++lost_;
  host_->WakeAt(now_ms + Router::kRetryMs);
}

std::optional<Verdicts::Closing> Verdicts::OwnClosingOf(const Home& home, uint64_t number) {
  const Lost& lost = home.lost.at(number);
  if (lost.asks) return std::nullopt;
  Closing closing;
  closing.is_recalled = number <= home.recalled;
  if (!closing.is_recalled && lost.term >= home.open_term) return std::nullopt;
  if (lost.may_reach_memory && number <= home.in_memory)
    closing.without_note = LostWrite::kInMemory;
  if (number <= home.before_gap) closing.without_note = LostWrite::kLogHasGap;
  return closing;
}

std::optional<Verdicts::Closing> Verdicts::ClosingOf(const Home& home, uint64_t number) {
  const std::optional<Closing> own = OwnClosingOf(home, number);
  const std::optional<Closing>& told = home.lost.at(number).told;
  const bool is_own_complete = own.has_value() && own->without_note != LostWrite::kLogHasGap;
  return is_own_complete || !told.has_value() ? own : told;
}

bool Verdicts::IsDue(const Routed& routed) const {
  const uint32_t partition = routed.attempt_home;
  const Home& home = homes_.at(partition);
  const uint64_t number = routed.request.number();
  const Lost& lost = home.lost.at(number);
  if (draining_ || host_->NowMs() - lost.noticed_ms >= host_->RetryTimeoutMs()) return true;
  const std::optional<Closing> closing = ClosingOf(home, number);
  if (!closing.has_value()) return false;
  if (closing->without_note != LostWrite::kLogHasGap) return true;
  if (lost.told_note.has_value() || notes_.contains(number)) return true;
  // The other source may know more.
  if (!lost.told.has_value()) return !lost.may_ask;
  return lost.asks || number <= home.before_gap ||
         host_->NotesOf(partition) == NotesSource::kLeader;
}

Verdict Verdicts::Take(Routed* routed, uint64_t link, Attempted if_unknown) {
  Home& home = homes_.at(routed->attempt_home);
  const uint64_t number = routed->request.number();
  const std::optional<Closing> closing = ClosingOf(home, number);
  Lost& lost = home.lost.at(number);
  std::optional<Kept> note = std::move(lost.told_note);
  if (auto own = notes_.extract(number); !own.empty()) note = std::move(own.mapped());
  lost.is_overdue = !closing.has_value() && !note.has_value() && routed->writes();
  if (!lost.is_overdue) {
    home.lost.erase(number);
    --lost_;
  }
  Verdict verdict;
  LostWrite what = closing.has_value() ? closing->without_note : LostWrite::kNotClosed;
  if (note.has_value()) {
    const bool has_replies = note->kind == NoteKind::kReplies;
    what = has_replies ? LostWrite::kAnswered : LostWrite::kReplyNotLogged;
    if (has_replies) verdict.reply.emplace().replies = data::RepliesOf(note->replies);
  }
  if (!routed->writes()) {
    verdict.how = if_unknown;
    return verdict;
  }
  host_->stats()->CountLostWrite(what);
  if (what == LostWrite::kReplyNotLogged) verdict.how = Attempted::kApplied;
  if (what == LostWrite::kNotApplied && closing.has_value()) {
    const bool is_harmless = closing->is_recalled || host_->PeerLives(link);
    verdict.how = is_harmless ? Attempted::kRecalled : Attempted::kOutlived;
  }
  return verdict;
}

// ---- Writes in doubt

void Verdicts::NoteStepDown(uint32_t partition, uint64_t term) {
  homes_[partition].former_term = term;
}

bool Verdicts::HasDoubts() {
  bool has_doubts = false;
  for (auto& [partition, home] : homes_) {
    if (home.former_term == 0 && home.lost.empty()) continue;
    DropClosedOverdue(partition, &home);
    // A node leaves a group only by an entry of a later term.
    const bool is_decided = home.final_term > home.former_term || host_->IsSealed(partition) ||
                            host_->NotesOf(partition) == NotesSource::kLeader;
    if (is_decided) home.former_term = 0;
    const auto is_overdue = [](const auto& one) { return one.second.is_overdue; };
    has_doubts |= home.former_term != 0 || std::ranges::any_of(home.lost, is_overdue);
  }
  return has_doubts;
}

// The last one stands for the others, since it is closed only if they are.
void Verdicts::DropClosedOverdue(uint32_t partition, Home* home) {
  bool keeps_one = !host_->IsSealed(partition);
  for (auto it = home->lost.end(); it != home->lost.begin();) {
    --it;
    if (!it->second.is_overdue) continue;
    if (std::exchange(keeps_one, false) && !ClosingOf(*home, it->first).has_value()) continue;
    it = home->lost.erase(it);
    --lost_;
  }
}

// ---- This node's own log

void Verdicts::OnLogNews(const LogNews& news, uint64_t next_number,
                         absl::FunctionRef<bool(uint64_t number)> is_open) {
  Home& home = homes_[news.partition];
  if (news.has_gap) home.before_gap = next_number - 1;
  const uint64_t origin = host_->OwnOrigin();
  for (const data::Note& note : news.notes) {
    if (note.origin != origin) continue;
    if (note.kind == NoteKind::kRecalled) {
      home.recalled = std::max(home.recalled, note.number);
    } else if (note.kind == NoteKind::kInMemory) {
      home.in_memory = std::max(home.in_memory, note.number);
    } else if (!note.is_asked_for && is_open(note.number)) {
      CHECK_MSG(note.number > home.recalled, "an attempt has run behind its recall");
      const bool is_new =
          notes_.try_emplace(note.number, Kept{note.kind, std::string(note.replies)}).second;
      CHECK_MSG(is_new, "an attempt has run twice");
    }
  }
  home.open_term = std::max(home.open_term, news.open_term);
  home.final_term = std::max(home.final_term, news.final_term);
}

// ---- The leader

void Verdicts::Recall() {
  if (lost_ == 0) return;
  const int64_t now_ms = host_->NowMs();
  for (auto& [partition, home] : homes_) {
    if (!home.lost.empty()) DropClosedOverdue(partition, &home);
    if (home.lost.empty()) continue;
    const raft::NodeId leader = host_->LeaderOf(partition);
    const uint64_t link = leader == raft::kNoNode ? 0 : host_->LinkTo(leader);
    if (link == 0 && !host_->Leads(partition)) continue;
    if (link == home.recalled_by && now_ms < home.recalled_ms + kRecallAgainMs) continue;
    const PeerNotice notice{.type = PeerNotice::Type::kRecall, .recall = RecallOf(partition, home)};
    if (link == 0) {
      host_->RecallHere(notice.recall);
    } else if (!host_->Send(link, transport::ItemKind::kNotice, EncodePeerNotice(notice), 0)) {
      continue;
    }
    home.recalled_by = link;
    home.recalled_ms = now_ms;
  }
}

bool Verdicts::WantsAnswer(const Home& home, uint64_t number) const {
  const Lost& lost = home.lost.at(number);
  if (!lost.may_ask || lost.told.has_value()) return false;
  return lost.asks || number <= home.before_gap || host_->NowMs() - lost.noticed_ms >= kAskAfterMs;
}

Recall Verdicts::RecallOf(uint32_t partition, const Home& home) const {
  const auto& [last, newest] = *home.lost.rbegin();
  engine::Recall recall{host_->OwnOrigin(), partition, newest.term, last};
  const auto wants_answer = [&](const auto& one) { return WantsAnswer(home, one.first); };
  const auto first = std::ranges::find_if(home.lost, wants_answer);
  if (first != home.lost.end()) recall.asks_from = first->first;
  return recall;
}

// A leader's notes are complete only from its start or snapshot on. That is enough for an attempt
// which has left after a later entry was committed.
void Verdicts::AskForCommitIndex(uint32_t partition, uint64_t link) {
  Home& home = homes_[partition];
  const int64_t now_ms = host_->NowMs();
  if (now_ms < home.probe_at_ms) return;
  PeerNotice notice;
  notice.type = PeerNotice::Type::kRecall;
  notice.recall = {host_->OwnOrigin(), partition};
  if (host_->Send(link, transport::ItemKind::kNotice, EncodePeerNotice(notice), 0)) {
    home.probe_at_ms = now_ms + kProbeMs;
  }
}

uint64_t Verdicts::CommittedBefore(const Home& home, uint64_t number) {
  uint64_t index = 0;
  for (const Probe& probe : home.probes) {
    if (probe.number <= number) index = std::max(index, probe.index);
  }
  return index;
}

Status Verdicts::OnAnswer(const NotesAnswer& answer, uint64_t next_number) {
  const auto found = homes_.find(answer.home);
  if (answer.origin != host_->OwnOrigin() || found == homes_.end()) return Status::Ok();
  Home& home = found->second;
  if (answer.last == 0) {
    home.probes.push_back({next_number, answer.commit_index});
    if (home.probes.size() > kMostProbes) home.probes.pop_front();
    return Status::Ok();
  }
  uint64_t in_memory = 0;
  const auto refuse = [](const data::Effect&) {
    return Status::Corruption("an effect among notes");
  };
  RETURN_IF_ERROR(data::ForEachEffect(answer.notes, refuse, [&](const data::Note& note) {
    if (note.kind == NoteKind::kInMemory) {
      in_memory = std::max(in_memory, note.number);
    } else if (const auto lost = home.lost.find(note.number); lost != home.lost.end()) {
      lost->second.told_note = Kept{note.kind, std::string(note.replies)};
    }
  }));
  for (auto& [number, lost] : home.lost) {
    if (!lost.may_ask || number < answer.first || number > answer.last) continue;
    const bool reaches_back = answer.complete_after_term < lost.term ||
                              answer.complete_after_index <= CommittedBefore(home, number);
    Closing closing;
    closing.is_recalled = answer.is_recalled;
    if (lost.may_reach_memory && number <= in_memory) closing.without_note = LostWrite::kInMemory;
    if (!reaches_back || number <= answer.dropped) closing.without_note = LostWrite::kLogHasGap;
    lost.told = closing;
  }
  return Status::Ok();
}

}  // namespace holdfast::engine
