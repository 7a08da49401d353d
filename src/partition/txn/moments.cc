#include "partition/txn/moments.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "data/index/indexes.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// For so long after its pause a mark waits for the read. Each write has to look at it meanwhile.
constexpr int64_t kMarkLastsMs = 30'000;
// How often waiting requests look whether their pauses have run out.
constexpr int64_t kPauseTickMs = 4;

// Whether it makes a key come or go. LOCKLIST also tells the keys by their types.
bool ChangesNames(const data::Effect& effect, const data::Object* existing) {
  if (existing == nullptr || effect.kind == data::EffectKind::kDelete) return true;
  return effect.kind == data::EffectKind::kPut && effect.meta.type != existing->type();
}

}  // namespace

// ---- For readers

Moments::Scope& Moments::ScopeOf(const Request& request) {
  const data::Database& database = *partition_->keyspace().Logical(request.db);
  const data::Index* const index =
      request.command->searches() ? database.FindIndex(request.args[1]) : nullptr;
  const std::string_view name = index == nullptr ? std::string_view() : index->definition.name;
  const auto found = std::ranges::find_if(
      scopes_, [&](const Scope& scope) { return scope.db == request.db && scope.index == name; });
  if (found != scopes_.end()) return *found;
  return scopes_.emplace_back(request.db, std::string(name));
}

bool Moments::HasPauseFrom(uint64_t reader) const {
  const int64_t now_ms = host_->clock().MonotonicMs();
  return std::ranges::any_of(scopes_, [&](const Scope& scope) {
    return std::any_of(scope.pauses.lower_bound(reader), scope.pauses.end(),
                       [now_ms](const auto& one) { return one.second.Lasts(now_ms); });
  });
}

// A mark waits for what its read would wait for, such as intents and the index. So the writes of
// other partitions don't pause meanwhile.
Admission Moments::Admit(const Origin& origin, const Request& request, const MomentStep& step) {
  Origin of_step = origin;
  of_step.only_marks = step.marks();
  Admission admission = partition_->Admit(of_step, {&request, 1}, /*passes_script=*/false);
  if (step.marks()) {
    const bool gives_way = admission.runs() && partition_->queue().Awaits(awaited::Pause()) &&
                           !HasPauseFrom(step.reader);
    if (gives_way) return {Admission::Verdict::kPausedWrites, origin.Name()};
  } else if (admission.verdict == Admission::Verdict::kFiber &&
             step.pause_ms > MomentStep::kFirstPauseMs) {
    // Where long commands follow each other, no further attempt would succeed otherwise.
    std::map<uint64_t, Pause>& pauses = ScopeOf(request).pauses;
    if (const auto own = pauses.find(step.reader); own != pauses.end()) {
      own->second.outlasts_run = true;
    }
  }
  return admission;
}

bool Moments::Take(const Request& request, const MomentStep& step, resp::Writer* reply) {
  CHECK(!request.command->may_write() && step.pause_ms <= MomentStep::kLongestPauseMs);
  Scope& scope = ScopeOf(request);
  if (!step.marks()) {
    scope.pauses.erase(step.reader);
    if (IsAwaited()) host_->TickSoon();
    if (scope.ticket == step.ticket) return true;
    reply->Error(kMomentPassed);
    return false;
  }
  // By chance, so that no other leader or partition has the same.
  while (scope.ticket == 0) {
    scope.ticket = partition_->rng()->Next() >> (64 - MomentMark::kTicketBits);
  }
  const int64_t now_ms = host_->clock().MonotonicMs();
  scope.pauses[step.reader] = {now_ms - step.age_ms, now_ms + step.pause_ms};
  reply->Integer(MomentMark{scope.ticket, partition_->has_latches()}.ToInteger());
  return false;
}

// ---- For writers

bool Moments::HasKey(const Scope& scope, uint32_t db, std::string_view name) const {
  if (db != scope.db) return false;
  if (scope.index.empty()) return true;
  const data::Index* const index = partition_->keyspace().Logical(db)->FindIndex(scope.index);
  return index != nullptr && index->HasPrefixOf(name);
}

bool Moments::MayChange(const Request& request, const Scope& scope) const {
  const Command& command = *request.command;
  if (!command.may_write() || command.OnlyRenews(request.args)) return false;
  if (command.has(kKeepsSession) || command.has(kKeepsLeases)) return false;
  // It concerns the group, and no keys.
  if (command.route == Route::kPartition && !command.needs_every_partition) return false;
  if (!command.runs_on_keys() || RunsScript(command) || command.crosses_databases() ||
      UsesOtherKeys(command, request.args)) {
    return true;
  }
  // A write that needs room evicts other keys.
  if (command.NeedsRoom(request.args) && partition_->eviction().OverMaxmemory()) return true;
  std::vector<int> positions;
  if (!FindKeys(command, request.args, &positions)) return false;
  return std::ranges::any_of(positions, [&](int i) {
    return HasKey(scope, request.db, request.args[static_cast<size_t>(i)]);
  });
}

bool Moments::Pauses(const Origin& origin, std::span<const Request> requests) const {
  const int64_t now_ms = host_->clock().MonotonicMs();
  const auto is_in_front = [&](const auto& one) {
    return one.second.Lasts(now_ms) && one.second.reader_began_ms <= origin.began_ms;
  };
  return std::ranges::any_of(scopes_, [&](const Scope& scope) {
    const auto may_change = [&](const Request& request) { return MayChange(request, scope); };
    return std::ranges::any_of(scope.pauses, is_in_front) &&
           std::ranges::any_of(requests, may_change);
  });
}

bool Moments::PausesLatches() const { return !partition_->runs().runs_alone() && HasPauseFrom(0); }

void Moments::Hold(Admission admission, HeldRequest request) {
  WaitReason reason = awaited::PausedWrites();
  if (admission.verdict == Admission::Verdict::kPause) reason = awaited::Pause();
  partition_->queue().Add(std::move(admission.connection), std::move(request), {std::move(reason)});
  host_->TickAt(host_->clock().MonotonicMs() + kPauseTickMs);
}

void Moments::NoteEffect(const data::Effect& effect, const Key& key) {
  // Each partition hides expired keys by its own clock in any case.
  if (effect.history.has_expired || effect.kind == data::EffectKind::kMeta) return;
  for (Scope& scope : scopes_) {
    if (scope.ticket == 0 || !HasKey(scope, key.db, effect.key)) continue;
    if (!scope.index.empty() || ChangesNames(effect, key.object)) scope.ticket = 0;
  }
}

void Moments::NoteChangeOfAll() {
  for (Scope& scope : scopes_) scope.ticket = 0;
}

bool Moments::IsAwaited() const {
  const WaitQueue& queue = partition_->queue();
  return queue.Awaits(awaited::Pause()) || queue.Awaits(awaited::PausedWrites());
}

void Moments::Tick(int64_t now_ms) {
  for (Scope& scope : scopes_) {
    for (auto& [reader, pause] : scope.pauses) {
      if (!pause.outlasts_run || partition_->runs().suspended()) continue;
      pause.outlasts_run = false;
      // The read may have to wait on, as for a transaction that has the next turn.
      pause.until_ms = std::max(pause.until_ms, now_ms + MomentStep::kFirstPauseMs);
    }
    const int64_t since_ms = scope.ticket == 0 ? now_ms : now_ms - kMarkLastsMs;
    std::erase_if(scope.pauses,
                  [since_ms](const auto& one) { return !one.second.Lasts(since_ms); });
  }
  std::erase_if(scopes_, [](const Scope& scope) { return scope.pauses.empty(); });
  WaitQueue& queue = partition_->queue();
  if (queue.empty() || !IsAwaited()) return;
  // All writes go first, so that all readers can share the next pause.
  queue.Wake(awaited::Pause());
  queue.Run();
  queue.Wake(awaited::PausedWrites());
  queue.Run();
}

void Moments::Forget() {
  scopes_.clear();
  if (IsAwaited()) host_->TickSoon();
}

}  // namespace holdfast::engine
