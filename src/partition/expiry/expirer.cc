#include "partition/expiry/expirer.h"

#include "data/objects/lock_holders.h"
#include "partition/latency_timer.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// Keys that one Tick deletes at most, times active-expire-effort. The next Tick goes on.
constexpr size_t kMaxExpiredPerTick = 500;

}  // namespace

bool Expirer::MayExpire() const {
  return !partition_->runs().suspended() && !partition_->keyspace().has_source();
}

bool Expirer::IsExpired(const data::Database& database, const data::Object* object,
                        int64_t now_ms) const {
  if (object->heap_position == data::kNotInHeap) return false;
  if (object->heap_position == data::kInSession) return false;
  if (data::HasLease(object->type())) return LeaseIsOver(object);
  return database.expiries.DeadlineOf(object) <= now_ms;
}

bool Expirer::IsDue(const data::Database& database, const data::Object* object,
                    int64_t now_ms) const {
  const data::LockHolders* const holders = data::HoldersOf(object);
  return IsExpired(database, object, now_ms) || HasExpiredElements(database, object, now_ms) ||
         (holders != nullptr && holders->first_end_ms() < LeaseClockMs());
}

data::Object* Expirer::NextDue(const data::DeadlineHeap& heap, const data::Database* database,
                               int64_t until_ms) const {
  if (heap.empty() || heap.top().deadline_ms > until_ms) return nullptr;
  if (!partition_->has_latches()) return heap.top().object;
  data::Object* due = nullptr;
  heap.VisitUntil(until_ms, [&](const data::DeadlineHeap::Item& item) {
    const data::Database& of =
        database != nullptr ? *database : *partition_->keyspace().DatabaseOfLease(item.object);
    if (!partition_->latches().PutsOffEnd(of, item.object->key())) due = item.object;
    return due == nullptr;
  });
  return due;
}

void Expirer::EmitExpiry(uint32_t logical, data::Database* database, data::Object* object,
                         int64_t now_ms, data::SessionId* session) {
  partition_->Notify(kExpiredEvents, "expired", logical, object->key());
  partition_->EmitDelete(logical, database, object, now_ms, /*has_expired=*/true, session);
  ++host_->stats()->expired_keys;
}

bool Expirer::ExpireKeys() {
  const LatencyTimer timer(host_, "expire-cycle");
  auto budget = kMaxExpiredPerTick * static_cast<size_t>(host_->config().active_expire_effort);
  const int64_t now_ms = host_->NowMs();
  for (uint32_t db = 0; db < partition_->keyspace().used_databases(); ++db) {
    data::Database* database = partition_->keyspace().Logical(db);
    while (data::Object* const object = NextDue(database->expiries, database, now_ms)) {
      if (budget-- == 0) return true;
      EmitExpiry(db, database, object, now_ms);
    }
  }
  if (ExpireElementsInBackground(&budget)) return true;
  return partition_->receipts().ExpireReceipts(budget) == budget;
}

void Expirer::EndWhatIsDue() {
  if (!partition_->ready() || !MayExpire()) return;
  partition_->histories().EndTransaction();
  if (host_->ActiveExpireEnabled()) ExpireKeys();
  ExpireLeases();
  partition_->sessions().EndLeftKeys();
}

}  // namespace holdfast::engine
