// The leases of locks, which the leader counts on its monotonic clock
// (docs/design.md#a-lock-ends-late-never-early).
#include <algorithm>
#include <string>

#include "base/check.h"
#include "config/config.h"
#include "data/objects/lock_holders.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"
#include "partition/txn/workspace.h"

namespace holdfast::engine {
namespace {

// Locks that one Tick looks at. The next Tick goes on.
constexpr size_t kMaxEndedPerTick = 500;

}  // namespace

int64_t Expirer::LeaseClockMs() const {
  const Workspace* const workspace = partition_->workspace();
  return workspace != nullptr ? workspace->began_ms() : host_->clock().MonotonicMs();
}

bool Expirer::LeaseIsOver(const data::Object* lock) const {
  const data::LockHolders* holders = data::HoldersOf(lock);
  const int64_t end_ms = holders != nullptr ? holders->last_end_ms()
                                            : partition_->keyspace().leases()->DeadlineOf(lock);
  // The clock is cut to milliseconds: only when the last one is over has the lease ended.
  return end_ms < LeaseClockMs();
}

bool Expirer::EndHolders(uint32_t logical, data::Database* database, data::Object* lock,
                         int64_t now_ms) {
  const data::LockHolders* holders = data::HoldersOf(lock);
  const int64_t monotonic_ms = LeaseClockMs();
  data::ElementChanges changes;
  uint64_t left = 0;
  for (const data::LockHolder& holder : holders->All()) {
    if (holders->EndOf(holder.token) < monotonic_ms) {
      changes.Delete(data::EncodeToken(holder.token));
    } else {
      ++left;
    }
  }
  CHECK(left < holders->size());
  // The clock has gone on since the caller looked: the last one may have ended meanwhile.
  if (left == 0) {
    EmitExpiry(logical, database, lock, now_ms);
    return false;
  }
  const std::string name(lock->key());
  const std::string head = data::EncodeCount(left);
  Key key{partition_->keyspace().Hash(name), logical, database, lock};
  data::Effect effect;
  effect.kind = data::EffectKind::kElements;
  effect.slot = key.hashed.slot;
  effect.database = database->physical;
  effect.key = name;
  effect.hash = key.hashed.hash;
  effect.meta = data::Keyspace::MetaOf(*database, lock);
  effect.value = head;
  effect.changes = changes.bytes();
  partition_->Notify(kGenericEvents, "unlock", logical, name);
  partition_->Emit(&effect, &key, now_ms);
  return true;
}

void Expirer::ExpireLeases() {
  const int64_t monotonic_ms = host_->clock().MonotonicMs();
  for (size_t i = 0; i < kMaxEndedPerTick; ++i) {
    data::Object* lock = NextDue(*partition_->keyspace().leases(), nullptr, monotonic_ms - 1);
    if (lock == nullptr) return;
    data::Database* database = partition_->keyspace().DatabaseOfLease(lock);
    const uint32_t logical = partition_->keyspace().LogicalOf(database->physical);
    if (LeaseIsOver(lock)) {
      EmitExpiry(logical, database, lock, host_->NowMs());
    } else {
      EndHolders(logical, database, lock, host_->NowMs());
    }
  }
}

// ---- For the handlers

int64_t ExecContext::LeaseRemainingMs(const Key& key, uint64_t token) const {
  Partition& owner = *OwnerOf(key);
  const data::Object* object = key.object;
  const data::LockHolders* holders = data::HoldersOf(object);
  int64_t end_ms;
  if (object->heap_position == data::kInSession) {
    end_ms = owner.sessions().SessionEndMs(key.database->sessions.SessionOf(object));
  } else if (holders == nullptr) {
    end_ms = owner.keyspace_->leases()->DeadlineOf(object);
  } else {
    end_ms = token == 0 ? holders->last_end_ms() : holders->EndOf(token);
  }
  return std::max<int64_t>(end_ms - owner.host_->clock().MonotonicMs(), 0);
}

bool ExecContext::LeasesLast(const Key& key) const {
  const data::Object* object = key.object;
  if (!data::HasLease(object->type()) || object->heap_position == data::kInSession) return false;
  return OwnerOf(key)->keyspace_->leases()->DeadlineOf(object) >= begin_ns_ / 1'000'000;
}

void ExecContext::RenewLease(const Key& key, uint64_t token, int64_t ms) {
  if (ends_in_vain()) return;
  Partition& owner = *OwnerOf(key);
  const int64_t end_ms = owner.host_->clock().MonotonicMs() + ms;
  if (const data::LockHolders* holders = data::HoldersOf(key.object)) {
    CHECK(ms <= static_cast<int64_t>(holders->OfToken(token).lease_ms));
  } else {
    data::LockValue lock;
    CHECK(data::HasLease(key.object->type()) && data::DecodeLock(key.object->value(), &lock));
    CHECK(ms <= static_cast<int64_t>(lock.lease_ms));
  }
  owner.keyspace_->SetLeaseEnd(key.object, token, end_ms);
  // It has no entry, and another leader may be counting the lease already.
  needs_round_ |= config().reads == Reads::kLocal;
  if (owner.workspace_ != nullptr) owner.workspace_->NoteRenewal(key.db, key.hashed.key, token);
}

uint64_t ExecContext::NewToken() {
  if (const Participant::Trial* const trial = partition_->participant_.trial()) return trial->token;
  if (local_txn_ == nullptr) return partition_->revisions_->NextAt(now_ms_);
  for (const Partition* other : local_txn_->partitions()) other->revisions_->Publish();
  const uint64_t token = partition_->revisions_->NextAt(now_ms_);
  partition_->revisions_->Publish();
  return token;
}

size_t ExecContext::Waiters(const Key& key) const {
  if (home_->workspace_ != nullptr) return home_->workspace_->Facts(key.db, key.hashed.key).waiters;
  return OwnerOf(key)->waits().blocked().Waiting(key.db, key.hashed.key);
}

size_t ExecContext::WaitersInTurn(const Key& key) const {
  if (home_->workspace_ != nullptr) return home_->workspace_->Facts(key.db, key.hashed.key).in_turn;
  return OwnerOf(key)->waits().blocked().WaitingInTurn(key.db, key.hashed.key);
}

}  // namespace holdfast::engine
