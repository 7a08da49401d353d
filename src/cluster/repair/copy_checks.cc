#include "cluster/repair/copy_checks.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/fields.h"
#include "base/log.h"
#include "base/rng.h"
#include "cluster/cluster.h"

namespace holdfast::cluster {
namespace {

// The stores of the others are held while a member's first answer is awaited.
constexpr int64_t kFirstAnswerMs = 2000;
constexpr int64_t kSilentMemberMs = 10'000;

constexpr size_t kDigestParts = kSlots / data::kDigestSlots;

// The ranges within `slots` where the digests aren't all equal.
std::vector<SlotRange> DifferencesOf(const std::vector<data::Digest>& digests, SlotRange slots) {
  for (const data::Digest& digest : digests) CHECK(digest.size() == kDigestParts);
  std::vector<SlotRange> ranges;
  for (uint32_t slot = slots.first; slot <= slots.last; ++slot) {
    const uint32_t i = slot / data::kDigestSlots;
    if (std::ranges::all_of(digests, [&](auto& one) { return one[i] == digests[0][i]; })) continue;
    const auto here = static_cast<uint16_t>(slot);
    if (ranges.empty() || ranges.back().last + 1 != here) ranges.push_back({here, here});
    ranges.back().last = here;
  }
  return ranges;
}

}  // namespace

CopyChecks::CopyChecks(engine::Core* first, const Cluster* cluster)
    : core_(first), cluster_(cluster), self_(first->engine().identity().node_id) {}

void CopyChecks::Send(raft::NodeId to, const Message& message) {
  if (to == self_) return core_->Post(0, [this, message] { Take(self_, message); });
  std::string bytes;
  AppendFields(&bytes, message);
  core_->transport()->Send(to, transport::ItemKind::kCheck, bytes);
}

void CopyChecks::OnItem(raft::NodeId from, std::string_view bytes) {
  Message message;
  ByteReader in(bytes);
  const bool is_valid = ReadFields(&in, &message) && in.empty();
  if (is_valid) Take(from, std::move(message));
}

void CopyChecks::Take(raft::NodeId from, Message message) {
  if (message.kind == Message::Kind::kAsk) return Answer(from, message);
  if (message.kind == Message::Kind::kVerdict) return TakeVerdict(message);
  const auto round = rounds_.find(message.check);
  if (round == rounds_.end() || !round->second.members.contains(from)) return;
  Round::Member& member = round->second.members.at(from);
  if (member.answer.kind != Message::Kind::kDone) member = {std::move(message), NowMs()};
  Advance(round->first);
}

void CopyChecks::Tick() {
  TickJobs();
  std::vector<uint64_t> checks;
  for (auto& [check, round] : rounds_) {
    Ask(&round);
    checks.push_back(check);
  }
  for (const uint64_t check : checks) Advance(check);
  KeepSchedule();
}

void CopyChecks::Check(uint32_t partition, bool is_slow,
                       absl::AnyInvocable<void(CheckedCopies)> done) {
  const uint64_t check = RandomSeed();
  Round& round = rounds_[check];
  round = {{Message::Kind::kAsk, check, partition, is_slow}, {}, std::move(done)};
  if (cluster_ == nullptr) {
    round.members[self_].heard_ms = NowMs();
  } else {
    const View& view = cluster_->view(*core_);
    for (const auto& [id, node] : view.nodes) {
      if (view.RecordOf(partition).Has(id)) round.members[id].heard_ms = NowMs();
    }
  }
  Ask(&round);
}

void CopyChecks::Ask(Round* round) {
  CHECK(round->question.kind == Message::Kind::kAsk);
  for (auto& [id, member] : round->members) {
    if (member.answer.kind == Message::Kind::kDone) continue;
    const bool is_first = member.answer.kind == Message::Kind::kAsk;
    const int64_t patience_ms = is_first ? kFirstAnswerMs : kSilentMemberMs;
    const bool is_silent = NowMs() - member.heard_ms > patience_ms;
    const bool is_reached = id == self_ || core_->Reaches(id);
    if (core_->draining() || !is_reached || is_silent) {
      member.answer.kind = Message::Kind::kDone;
      member.answer.copy.failure = "the node is down or busy";
    } else {
      Send(id, round->question);
    }
  }
}

// Waits until each member has answered once. Then it names the entry for all of them, and ends the
// check when none is working any more.
void CopyChecks::Advance(uint64_t check) {
  Round& round = rounds_.at(check);
  data::AppliedState highest;
  for (const auto& [id, member] : round.members) {
    if (member.answer.kind == Message::Kind::kAsk) return;
    if (member.answer.kind == Message::Kind::kWorking && member.answer.at.index > highest.index) {
      highest = member.answer.at;
    }
  }
  if (highest.index == 0) return Finish(std::move(rounds_.extract(check).mapped()));
  // The entry is chosen once: digests of different entries can't be compared.
  if (round.question.at.index != 0) return;
  round.question.at = highest;
  Ask(&round);
}

void CopyChecks::Finish(Round round) {
  CheckedCopies checked;
  checked.index = round.question.at.index;
  std::vector<data::Digest> digests;
  for (const auto& [id, member] : round.members) {
    CHECK_MSG(member.answer.kind != Message::Kind::kAsk, "a verdict before a member's answer");
    const CheckedCopies::Copy& copy = member.answer.copy;
    checked.copies[id] = copy;
    if (copy.digest.size() == kDigestParts) digests.push_back(copy.digest);
  }
  const engine::SlotMap::Row* const row = core_->engine().map().Find(round.question.partition);
  checked.differences =
      DifferencesOf(digests, row != nullptr ? row->slots : SlotRange{0, kSlots - 1});
  if (!digests.empty() && digests.size() == round.members.size()) checked.verdict = Verdict::kEqual;
  if (!checked.differences.empty()) checked.verdict = Verdict::kDifferent;
  Message& verdict = round.question;
  verdict.kind = Message::Kind::kVerdict;
  verdict.verdict = checked.verdict;
  TakeVerdict(verdict);
  if (cluster_ != nullptr) {
    for (const auto& [id, node] : cluster_->view(*core_).nodes) {
      if (id != self_ && core_->Reaches(id)) Send(id, verdict);
    }
  }
  round.done(std::move(checked));
}

void CopyChecks::TakeVerdict(const Message& message) {
  CHECK(message.kind == Message::Kind::kVerdict);
  const auto job = jobs_.extract(message.check);
  if (!job.empty()) End(job.mapped().get(), {});
  const engine::SlotMap& map = core_->engine().map();
  Known& known = known_.try_emplace(message.partition, Known{ScrubSchedule(NowMs())}).first->second;
  known.schedule.NoteDone(NowMs(), message.verdict == Verdict::kEqual);
  if (message.verdict == Verdict::kIncomplete) return;
  known.whole_s = core_->clock().WallMs() / 1000;
  known.differs = message.verdict == Verdict::kDifferent;
  if (!known.differs) return;
  LogWarning("the copies of partition {0} differ at index {1}: see CLUSTER CHECK {0}",
             message.partition == map.meta().id ? "meta"
                                                : std::to_string(map.Get(message.partition).number),
             message.at.index);
}

void CopyChecks::KeepSchedule() {
  const engine::SlotMap& map = core_->engine().map();
  std::erase_if(known_, [&map](const auto& one) { return !map.Serves(one.first); });
  for (const uint32_t id : map.group_ids()) known_.try_emplace(id, Known{ScrubSchedule(NowMs())});
  uint64_t differing = 0;
  int64_t since_s = INT64_MAX;
  for (const auto& [id, known] : known_) {
    differing += known.differs;
    since_s = std::min(since_s, known.whole_s);
  }
  differing_ = differing;
  all_since_s_ = since_s;
  // The meta group's leader begins the scheduled checks, one at a time.
  if (cluster_ == nullptr || !core_->engine().meta().ready()) return;
  if (!rounds_.empty() || core_->draining()) return;
  CHECK_MSG(!known_.empty(), "the slot map lacks the meta group");
  auto next = known_.upper_bound(last_scheduled_);
  if (next == known_.end()) next = known_.begin();
  last_scheduled_ = next->first;
  if (next->second.schedule.IsDue(*core_)) {
    Check(next->first, /*is_slow=*/true, [](const CheckedCopies&) {});
  }
}

}  // namespace holdfast::cluster
