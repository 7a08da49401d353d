#include "partition/reply/shared_rounds.h"

#include "base/fields.h"
#include "request/slot_map.h"

namespace holdfast::engine {

void SharedRounds::Add(const SharedRound& round, const raft::Witnesses& witnesses) {
  for (const raft::NodeId node : witnesses) {
    if (node != raft::kNoNode) questions_[node].push_back(round);
  }
}

void SharedRounds::Ask(absl::FunctionRef<void(raft::NodeId, std::string_view)> send) {
  for (const auto& [node, rounds] : questions_) {
    std::string question;
    AppendFields(&question, rounds);
    send(node, question);
  }
  questions_.clear();
}

Result<std::string> SharedRounds::Answer(const SlotMap& map, raft::NodeId asker,
                                         std::string_view question) {
  Result<std::vector<SharedRound>> rounds = Decode(question);
  RETURN_IF_ERROR(rounds.status());
  for (SharedRound& round : rounds.value()) {
    round.index = map.Get(round.partition).standing->testimony().For(asker, round.term);
  }
  std::string answer;
  AppendFields(&answer, rounds.value());
  return answer;
}

Result<std::vector<SharedRound>> SharedRounds::Decode(std::string_view bytes) {
  ByteReader in(bytes);
  std::vector<SharedRound> rounds;
  if (ReadFields(&in, &rounds) && in.rest().empty()) return rounds;
  return Status::Corruption("malformed read rounds");
}

}  // namespace holdfast::engine
