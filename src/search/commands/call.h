// One run of a command of this folder, and the parts that its handlers share. They throw Error, and
// change things last, since they may have to start over where they can give way.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <string_view>
#include <vector>

#include "access/acl_user.h"
#include "partition/context.h"
#include "search/commands/snapshot.h"
#include "search/index/index.h"
#include "search/work.h"

namespace holdfast::search {

class Call {
 public:
  static void Run(engine::ExecContext& ctx, void (*handler)(Call&));

  engine::ExecContext& ctx;
  const engine::Args args;
  // Those of the request; of a search by a name with a hash tag, only the one with its slot.
  const std::vector<engine::Partition*> partitions;
  int64_t timeout_ms;  // see LimitOf

  // Whether the reply is only one partition's part (parts.h).
  bool IsPart() const;

  // In the first partition; null: there is none.
  Index* FindIndex(std::string_view name) const {
    return IndexIn(*partitions.front(), ctx.db(), name);
  }
  // The same for one that the user may read. `missing`: the error otherwise; empty: that of
  // queries.
  Index& RequireIndex(std::string_view name, std::string_view missing = {}) const;
  bool MayRead(const Schema& schema) const { return Allows(schema, engine::kMayRead, false); }
  void CheckRights(const Schema& schema, uint8_t access = engine::kMayRead) const;

  // Whether the index args[1] is so far behind that TakeSnapshot would fail.
  bool IsOverdue() const;
  // Whether its build waits for memory in one of the partitions.
  bool IsPaused() const;
  // Brings the index args[1] up to date in all partitions. REQUIRES: it exists.
  Snapshot TakeSnapshot();
  // The same for a query, which loses the expired keys. Nullopt: the command is over, since it has
  // answered with its frequencies (parts.h).
  std::optional<Snapshot> Select(Selection* selection);
  // Has `read` write the reply: at once, or in slices if it takes long. It may be begun again, and
  // run after the handler has returned.
  using Read = absl::AnyInvocable<void(const Snapshot&, resp::Writer& reply, Work*)>;
  void Answer(Snapshot snapshot, Read read);
  // Moves the command to where it can give way. False: it can't, as a guard can't.
  bool AskForTime() const;

 private:
  explicit Call(engine::ExecContext& context);

  bool Allows(const Schema& schema, uint8_t access, bool logs) const;
  void CatchUp(engine::Partition& partition, Index& index, Snapshot* snapshot);
  [[noreturn]] void ThrowBehind(const Index& index) const;
  // The time that the command may take.
  int64_t LimitMs(bool gives_way) const;
  bool IsOutOfTime() const;

  const size_t reply_begin_;
  const int64_t began_ms_;
};

// For a row.
template <void (*kHandler)(Call&)>
void Handler(engine::ExecContext& ctx) {
  Call::Run(ctx, kHandler);
}

// The time that a search with this TIMEOUT may take.
int64_t LimitOf(int64_t timeout_ms);
// `ran_ms`: how much of that time it had the core.
[[noreturn]] void ThrowTimeout(int64_t limit_ms, int64_t ran_ms);
[[noreturn]] void ThrowNoRights(uint8_t access);

}  // namespace holdfast::search
