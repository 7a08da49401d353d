#include "note_mutants.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/check.h"
#include "core.h"
#include "engine/route/destination.h"
#include "node.h"

namespace holdfast::sim {
namespace {

using data::NoteKind;
using transport::ItemKind;

std::optional<engine::Recall> RecallIn(ItemKind kind, std::string_view bytes) {
  if (kind != ItemKind::kNotice) return std::nullopt;
  engine::PeerNotice notice;
  CHECK(engine::DecodePeerNotice(bytes, &notice).ok());
  if (notice.type != engine::PeerNotice::Type::kRecall || notice.recall.last == 0)
    return std::nullopt;
  return notice.recall;
}

void PretendRecallIsFinal(Node* origin, const engine::Recall& recall) {
  engine::LogNews news;
  news.partition = recall.home;
  news.notes.push_back({recall.origin, recall.last, NoteKind::kRecalled});
  origin->forwarding(0).TellOrigins(std::move(news));
}

// Makes an attempt that its home would refuse look like one that may run.
void Disguise(Node* node, engine::PeerRequest* request) {
  const Mutant mutant = node->options().mutant;
  if (request->origin == 0) return;
  if (mutant == Mutant::kEarlierNotLogged) request->unanswered = 0;
  engine::Partition* const home = node->partition(request->partition);
  if (home->notes().MayRun(request->attempt())) return;
  const uint64_t term = home->leadership().term();
  if (mutant == Mutant::kRunsInLaterTerm) request->term = std::max(request->term, term);
  if (mutant == Mutant::kRecallForgotten && request->term == term) request->origin = 0;
  if (mutant == Mutant::kRunsInChild && home->is_sealed() && request->IsCommand()) {
    for (engine::PeerCommand& one : request->commands)
      one.command = node->FindCommand(one.args.args());
    const engine::WideScripts& scripts = node->forwarding(0).host().wide_scripts();
    const std::vector<uint32_t> children = PartitionsOf(node->map(), scripts, *request);
    if (children.size() != 1) return;
    request->partition = children.front();
    request->term = std::max<uint64_t>(1, node->partition(request->partition)->leadership().term());
  }
}

std::string DistortRequests(Node* node, std::string_view bytes) {
  if (!engine::IsSeries(bytes)) {
    engine::PeerRequest request;
    CHECK(engine::DecodePeerRequest(bytes, &request).ok());
    Disguise(node, &request);
    return engine::EncodePeerRequest(request);
  }
  std::vector<engine::PeerRequest> requests;
  CHECK(engine::DecodeSeries(bytes, &requests).ok());
  std::string series;
  for (engine::PeerRequest& request : requests) {
    // Without their names they couldn't have different homes.
    if (node->options().mutant != Mutant::kRecallForgotten) Disguise(node, &request);
    engine::AppendToSeries(&series, request);
  }
  return series;
}

std::string WithoutIdle(std::string_view bytes) {
  engine::PeerReply reply;
  CHECK(engine::DecodePeerReply(bytes, &reply).ok());
  reply.is_idle = false;
  return engine::EncodePeerReply(reply);
}

std::string AsComplete(std::string_view bytes) {
  engine::PeerNotice notice;
  CHECK(engine::DecodePeerNotice(bytes, &notice).ok());
  notice.notes.complete_after_index = notice.notes.dropped = 0;
  return engine::EncodePeerNotice(notice);
}

std::string WithoutOthersNotes(std::string_view bytes) {
  engine::PeerNotice notice;
  CHECK(engine::DecodePeerNotice(bytes, &notice).ok());
  if (notice.notes.notes.empty()) return std::string(bytes);
  const std::string all = std::exchange(notice.notes.notes, {});
  data::AppendPayloadHeader(&notice.notes.notes);
  const auto skip = [](const data::Effect&) { return Status::Ok(); };
  const auto keep = [&notice](const data::Note& note) {
    if (note.is_asked_for) notice.notes.notes.append(note.record);
  };
  CHECK(data::ForEachEffect(all, skip, keep).ok());
  return engine::EncodePeerNotice(notice);
}

// Its sender ignores the reply that follows.
void AnswerWithoutRound(Node* node, uint64_t link, std::string_view bytes) {
  if (engine::IsSeries(bytes)) return;
  engine::PeerRequest request;
  CHECK(engine::DecodePeerRequest(bytes, &request).ok());
  if (request.origin == 0 || request.type != engine::PeerRequestType::kCommand) return;
  const engine::Args args = request.commands[0].args.args();
  const engine::Request read{node->FindCommand(args), args, request.commands[0].db};
  engine::Partition* const home = node->partition(request.partition);
  if (!engine::IsKeyRead(*read.command) || request.unanswered != 0 || !home->ready() ||
      !home->notes().MayRun(request.attempt()) || home->runs().suspended() ||
      !home->Admit({}, {&read, 1}, /*passes_script=*/false).runs()) {
    return;
  }
  engine::PeerReply reply;
  reply.id = request.id;
  engine::Caller caller;
  caller.unconfirmed = true;
  const engine::ExecResult result = home->Execute(read, caller, {}, &reply.replies.emplace_back());
  if (result.suspended) return home->DeliverWhenOver({});
  if (!home->IsOpen(result.gate)) return;
  node->options().surroundings->SendOnLink(link, ItemKind::kReply, engine::EncodePeerReply(reply));
}

}  // namespace

std::string DistortArrival(Node* node, uint64_t link, ItemKind kind, std::string bytes) {
  const Mutant mutant = node->options().mutant;
  if (mutant == Mutant::kMinorityConfirms && kind == ItemKind::kRequest) {
    AnswerWithoutRound(node, link, bytes);
  }
  if (!IsOfNotes(mutant)) return bytes;
  const std::optional<engine::Recall> recall = RecallIn(kind, bytes);
  if (mutant == Mutant::kRecallPassesScript && recall.has_value() &&
      node->partition(recall->home)->runs().suspended()) {
    Surroundings& world = *node->options().surroundings;
    world.Call(world.PeerOf(link).node,
               [recall](Node* origin) { PretendRecallIsFinal(origin, *recall); });
  }
  // Or the leader would stand in for the origin's log.
  if (mutant == Mutant::kNewsDropped && recall.has_value()) {
    return engine::EncodePeerNotice({engine::PeerNotice::Type::kReceived});
  }
  if (mutant == Mutant::kIdleReplyStands && kind == ItemKind::kReply) return WithoutIdle(bytes);
  if (mutant == Mutant::kShortNotesCount && kind == ItemKind::kNotice) return AsComplete(bytes);
  if (mutant == Mutant::kOthersNotesUntold && kind == ItemKind::kNotice) {
    return WithoutOthersNotes(bytes);
  }
  return kind == ItemKind::kRequest ? DistortRequests(node, bytes) : bytes;
}

void DistortDeparture(Node* node, ItemKind kind, std::string_view bytes) {
  if (node->options().mutant != Mutant::kRecallNotAwaited) return;
  if (const auto recall = RecallIn(kind, bytes)) PretendRecallIsFinal(node, *recall);
}

void NewsCarrier::Tell(engine::LogNews news) {
  switch (node_->options().mutant) {
    case Mutant::kNewsDropped:
      return;
    case Mutant::kGapIgnored:
      news.has_gap = false;
      break;
    case Mutant::kAbortedNoteCounts:
      std::erase_if(news.notes, [](const auto& note) { return note.kind == NoteKind::kReplies; });
      TellCommitted(news.partition);
      break;
    case Mutant::kTermOvertakesNote:
      if (news.open_term == 0) break;
      node_->forwarding(0).TellOrigins({news.partition, {}, {}, news.open_term});
      break;
    default:
      break;
  }
  node_->forwarding(0).TellOrigins(std::move(news));
}

void NewsCarrier::OnStanding(uint32_t partition) {
  const raft::Group& group = node_->group(partition);
  if (node_->options().mutant != Mutant::kClosedByElection || group.leader() == raft::kNoNode)
    return;
  node_->forwarding(0).TellOrigins({partition, {}, {}, group.term()});
}

void NewsCarrier::OnTurnEnd() {
  if (node_->options().mutant != Mutant::kAbortedNoteCounts) return;
  for (uint32_t partition = 0; partition < node_->partitions(); ++partition)
    TellCommitted(partition);
}

void NewsCarrier::TellCommitted(uint32_t partition) {
  const raft::Group& group = node_->group(partition);
  engine::LogNews news;
  news.partition = partition;
  const auto skip = [](const data::Effect&) { return Status::Ok(); };
  const auto take = [&news](const data::Note& note) {
    if (note.kind == NoteKind::kReplies) news.notes.push_back(note);
  };
  uint64_t& told = told_[partition];
  told = std::max(told, group.first_index() - 1);
  while (told < group.commit_index()) {
    ++told;
    const raft::Entry& entry = node_->partition(partition)->replica()->EntryAt(told);
    if (entry.kind != raft::EntryKind::kData) continue;
    news.payloads.push_back(entry.payload);
    CHECK(data::ForEachEffect(*entry.payload, skip, take).ok());
  }
  if (!news.notes.empty()) node_->forwarding(0).TellOrigins(std::move(news));
}

}  // namespace holdfast::sim
