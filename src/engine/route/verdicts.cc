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

void Verdicts::Name(Routed* routed, uint64_t link) {
  PeerRequest& request = routed->request;
  // After an attempt that may have run, a missing note would prove nothing. A read of several
  // partitions can't be confirmed by one log.
  const bool is_fit = !routed->retry.may_have_run() && request.ActsOnlyInLogs() &&
                      (routed->writes() || (request.txn == nullptr && !request.IsMultiPartition()));
  const NotesSource source = is_fit ? host_->NotesOf(request.partition) : NotesSource::kNone;
  uint64_t term = 0;
  if (source == NotesSource::kOwnLog) term = host_->TermOf(request.partition);
  if (source == NotesSource::kLeader) term = host_->LeaderTermOf(request.partition);
  routed->is_named = term != 0;
  if (!routed->is_named) return;
  routed->attempt_home = request.partition;
  request.origin = host_->OwnOrigin();
  request.term = term;
  request.asks_notes = source == NotesSource::kLeader;
  request.unanswered = 0;
  request.to_earlier = 0;
  if (request.asks_notes) AskForCommitIndex(request.partition, link);
}

void Verdicts::Lose(const Routed& routed) {
  CHECK(routed.is_named);
  const PeerRequest& request = routed.request;
  Home& home = homes_[routed.attempt_home];
  const int64_t now_ms = host_->NowMs();
  CHECK(home.lost.emplace(request.number(), Lost{request.term, request.asks_notes, now_ms}).second);
  home.recalled_by = 0;
  ++lost_;
  host_->WakeAt(now_ms + Router::kRetryMs);
}

std::optional<Verdicts::Closing> Verdicts::ClosingOf(const Home& home, uint64_t number) {
  const Lost& lost = home.lost.at(number);
  if (lost.asks) return lost.told;
  Closing closing;
  closing.is_recalled = number <= home.recalled;
  if (!closing.is_recalled && lost.term >= home.open_term) return std::nullopt;
  if (number <= home.in_memory) closing.without_note = LostWrite::kInMemory;
  if (number <= home.before_gap) closing.without_note = LostWrite::kLogHasGap;
  return closing;
}

bool Verdicts::IsDue(const Routed& routed) const {
  const Home& home = homes_.at(routed.attempt_home);
  const uint64_t number = routed.request.number();
  if (draining_ || ClosingOf(home, number).has_value()) return true;
  return host_->NowMs() - home.lost.at(number).noticed_ms >= host_->RetryTimeoutMs();
}

Verdict Verdicts::Take(Routed* routed, uint64_t link, Attempted if_unknown) {
  Home& home = homes_.at(routed->attempt_home);
  const uint64_t number = routed->request.number();
  const std::optional<Closing> closing = ClosingOf(home, number);
  home.lost.erase(number);
  --lost_;
  Verdict verdict;
  LostWrite what = closing.has_value() ? closing->without_note : LostWrite::kNotClosed;
  if (const auto note = notes_.extract(number); !note.empty()) {
    const NoteKind kind = note.mapped().kind;
    std::vector<std::string> replies = data::RepliesOf(note.mapped().replies);
    what = LostWrite::kReplyNotLogged;
    if (kind == NoteKind::kReplies) {
      what = LostWrite::kAnswered;
      verdict.reply.emplace().replies = std::move(replies);
    } else if (kind == NoteKind::kDigest && !routed->writes() && replies.size() == 1) {
      routed->retry.ExpectDigest(replies[0]);
    }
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
}

// ---- The leader

void Verdicts::Recall() {
  if (lost_ == 0) return;
  const int64_t now_ms = host_->NowMs();
  for (auto& [partition, home] : homes_) {
    if (home.lost.empty()) continue;
    const raft::NodeId leader = host_->LeaderOf(partition);
    const uint64_t link = leader == raft::kNoNode ? 0 : host_->LinkTo(leader);
    const bool is_fresh = link == home.recalled_by && now_ms < home.recalled_ms + kRecallAgainMs;
    if (link == 0 || is_fresh || !SendRecall(partition, home, link)) continue;
    home.recalled_by = link;
    home.recalled_ms = now_ms;
  }
}

bool Verdicts::SendRecall(uint32_t partition, const Home& home, uint64_t link) {
  const auto& [last, newest] = *home.lost.rbegin();
  PeerNotice notice;
  notice.type = PeerNotice::Type::kRecall;
  notice.recall = {host_->OwnOrigin(), partition, newest.term, last};
  const auto is_untold = [](const auto& one) { return one.second.asks && !one.second.told; };
  const auto first = std::ranges::find_if(home.lost, is_untold);
  if (first != home.lost.end()) notice.recall.asks_from = first->first;
  return host_->Send(link, transport::ItemKind::kNotice, EncodePeerNotice(notice), 0);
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
    } else if (home.lost.contains(note.number)) {
      notes_.try_emplace(note.number, Kept{note.kind, std::string(note.replies)});
    }
  }));
  for (auto& [number, lost] : home.lost) {
    if (!lost.asks || number < answer.first || number > answer.last) continue;
    const bool reaches_back = answer.complete_after_term < lost.term ||
                              answer.complete_after_index <= CommittedBefore(home, number);
    Closing closing;
    closing.is_recalled = answer.is_recalled;
    if (number <= in_memory) closing.without_note = LostWrite::kInMemory;
    if (!reaches_back || number <= answer.dropped) closing.without_note = LostWrite::kLogHasGap;
    lost.told = closing;
  }
  return Status::Ok();
}

}  // namespace holdfast::engine
