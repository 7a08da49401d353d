// What the files of the sorted set commands, and those of geo, share. Loop thread of the core that
// owns the partition.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/objects/sorted_set_object.h"
#include "partition/context.h"
#include "types/changed_elements.h"

namespace holdfast::commands {

// REQUIRES: the key is a sorted set, or missing: then there is none.
inline const data::SortedSetObject* SortedSetAt(const engine::Key& key) {
  return key ? static_cast<const data::SortedSetObject*>(key.object->collection()) : nullptr;
}

// The sorted set that a command reads, nullptr when the key is missing; false, with WRONGTYPE
// replied, when the key is something else.
[[nodiscard]] bool FindSortedSet(engine::ExecContext& ctx, std::string_view name,
                                 const data::SortedSetObject** set);

// What one command changes in a sorted set, as one modification. The set stays as it is until Emit.
class SortedSetChange {
 public:
  // REQUIRES: the key is a sorted set or missing; nothing else changes it before Emit.
  SortedSetChange(engine::ExecContext& ctx, engine::Key* key);

  // The score after the changes so far; nullopt when the member isn't there.
  std::optional<double> Score(std::string_view member) const;
  uint64_t size() const { return size_; }
  // The bytes of `member` stay until Emit. `is_new`: Score says that it isn't there.
  void Put(std::string_view member, double score, bool is_new);
  // The same for a member that is there.
  void Delete(std::string_view member);
  // Makes the changes one effect, with the event `event` for clients (ExecContext::Notify). A set
  // that lost all its members is deleted.
  void Emit(std::string_view event);

 private:
  engine::ExecContext& ctx_;
  engine::Key* const key_;
  uint64_t size_;
  data::ElementChanges changes_;
  // The new scores of changed members; nullopt for deleted ones.
  ChangedElements<std::optional<double>> changed_;
};

// An end of a range by score.
struct ScoreEnd {
  double score = 0;
  bool excluded = false;
};
// Reads "1.5", "(1.5", "-inf", … in args[min] and args[max]; false, with the error replied, when
// they are none.
[[nodiscard]] bool ParseScoreEnds(engine::ExecContext& ctx, size_t min, size_t max, ScoreEnd* from,
                                  ScoreEnd* to);

// The ranks [first, end).
struct Ranks {
  uint64_t first = 0;
  uint64_t end = 0;

  uint64_t size() const { return end - first; }
};
// Those of the members whose scores lie between the ends.
Ranks RanksOfScores(const data::SortedSetObject& set, const ScoreEnd& from, const ScoreEnd& to);
// Visits the members of these ranks.
void WalkRanks(const data::SortedSetObject& set, const Ranks& ranks, bool reverse,
               absl::FunctionRef<void(const data::SortedSetObject::Member& member)> visit);

// A member and its score.
using ScoredMember = std::pair<std::string_view, double>;

// Makes the key a sorted set of these members, which are different ones, or deletes it when there
// are none. They may be those of a set that is under this key now. `event`: the event for clients.
// False, with WRONGTYPE replied, when the key must not be replaced.
[[nodiscard]] bool StoreSortedSet(engine::ExecContext& ctx, std::string_view name,
                                  const std::vector<ScoredMember>& members, std::string_view event);

// The options of ZADD and GEOADD.
struct AddOptions {
  bool nx = false;
  bool xx = false;
  bool gt = false;
  bool lt = false;
  bool ch = false;    // the reply counts changed scores, too
  bool incr = false;  // one pair, whose score is added; the reply is the sum
};

// Adds members, as views, to the sorted set args[1] and replies. REQUIRES: options don't clash.
void AddMembers(engine::ExecContext& ctx, const AddOptions& options,
                const std::vector<std::pair<std::string_view, double>>& members);

// Replies `n` members, with their scores in pairs (RESP3) or in turn (RESP2): the header, then each
// of them.
void ReplyScoredHeader(engine::ExecContext& ctx, uint64_t n, bool with_scores);
void ReplyScored(engine::ExecContext& ctx, std::string_view member, double score, bool with_scores);

}  // namespace holdfast::commands
