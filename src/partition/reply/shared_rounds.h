// The read rounds of several partitions in one question to each other node. The core that has the
// clients asks, and whichever core gets the question answers it from the testimonies that the
// groups have published. So on neither node does the thread of a partition wake up.
//
//     Add ──▶ Ask ──kAskRounds──▶ Answer ──kRounds──▶ Decode ──▶ ReadRounds::TakeShared
//
// Nothing is kept about a question. A partition whose round is refused, or not answered soon,
// begins one of its own.
//
// A value without I/O.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/status.h"
#include "raft/types.h"

namespace holdfast::engine {

class SlotMap;

struct SharedRound {
  uint32_t partition = 0;
  uint64_t term = 0;  // of the node that asks, when the round began
  uint64_t round = 0;
  std::optional<uint64_t> index = {};  // of an answer; see raft::Testimony::For

  static auto Fields(auto& self) {
    return std::tie(self.partition, self.term, self.round, self.index);
  }
};

class SharedRounds {
 public:
  void Add(const SharedRound& round, const raft::Witnesses& witnesses);
  // Has each node sent its question.
  void Ask(absl::FunctionRef<void(raft::NodeId to, std::string_view question)> send);

  // Corruption, for both: the bytes are malformed.
  static Result<std::string> Answer(const SlotMap& map, raft::NodeId asker,
                                    std::string_view question);
  static Result<std::vector<SharedRound>> Decode(std::string_view bytes);

 private:
  std::map<raft::NodeId, std::vector<SharedRound>> questions_;
};

}  // namespace holdfast::engine
