#include "types/lock/lock_grants.h"

#include <string>

#include "base/check.h"

namespace holdfast::commands {
namespace {

using data::LockHolder;
using data::ObjectType;
using engine::ExecContext;
using engine::Expiry;
using engine::Key;

LockHolder SingleHolder(const Key& key) {
  data::LockValue lock;
  CHECK(data::DecodeLock(key.object->value(), &lock));
  LockHolder holder{key.object->created(), lock.lease_ms, 1, lock.owner};
  if (key.object->heap_position == data::kInSession)
    holder.session = key.database->sessions.SessionOf(key.object);
  return holder;
}

void ChangeHolder(ExecContext& ctx, Key* key, const LockHolder& holder, uint64_t size,
                  bool renews) {
  data::ElementChanges changes;
  changes.Put(data::EncodeToken(holder.token), data::EncodeHolder(holder));
  ctx.Change(key, ObjectType::kSharedLock, changes, data::EncodeCount(size), nullptr, renews);
}

}  // namespace

bool IsLockOrMissing(ExecContext& ctx, const Key& key) {
  if (!key || data::IsLock(key.object->type())) return true;
  ctx.Error(engine::kWrongType);
  return false;
}

LockHolder HolderOf(const Key& key, std::string_view owner) {
  if (!key) return {};
  if (const data::LockHolders* holders = data::HoldersOf(key.object))
    return holders->OfOwner(owner);
  const LockHolder holder = SingleHolder(key);
  return holder.owner == owner ? holder : LockHolder();
}

LockHolder HolderWith(const Key& key, uint64_t token) {
  if (!key) return {};
  if (const data::LockHolders* holders = data::HoldersOf(key.object))
    return holders->OfToken(token);
  return key.object->created() == token ? SingleHolder(key) : LockHolder();
}

std::vector<LockHolder> HoldersOf(const Key& key) {
  if (!key) return {};
  if (const data::LockHolders* holders = data::HoldersOf(key.object)) return holders->All();
  return {SingleHolder(key)};
}

bool HasPlace(const Key& key, uint64_t limit) {
  if (!key) return true;
  const data::LockHolders* holders = data::HoldersOf(key.object);
  return holders != nullptr && holders->size() < std::min(limit, holders->limit());
}

uint64_t Grant(ExecContext& ctx, Key* key, const LockHolder& holder) {
  CHECK(HasPlace(*key, holder.limit));
  if (holder.limit == 1) {
    ctx.Put(key, ObjectType::kLock, data::EncodeLock({holder.lease_ms, holder.owner}),
            holder.session ? Expiry::WithSession(holder.session) : Expiry::Clear());
    return *key ? key->object->created() : 0;
  }
  LockHolder granted = holder;
  granted.token = ctx.NewToken();
  const uint64_t others = *key ? key->object->collection()->size() : 0;
  ChangeHolder(ctx, key, granted, others + 1, /*renews=*/false);
  return granted.token;
}

void JoinSession(ExecContext& ctx, Key* key, const LockHolder& holder,
                 const data::SessionId& session) {
  CHECK(key->Is(ObjectType::kLock));
  if (holder.session.Matches(session)) return;
  const std::string value = data::EncodeLock({0, holder.owner});
  ctx.Put(key, ObjectType::kLock, value, Expiry::WithSession(session), /*raw=*/false, /*fence=*/0,
          /*keep_revision=*/true);
}

void SetLease(ExecContext& ctx, Key* key, const LockHolder& holder, int64_t ms) {
  // A new leader starts leases at their recorded length, so a longer one has to be recorded. What
  // is held with a session has no lease.
  const bool is_longer = static_cast<uint64_t>(ms) > holder.lease_ms;
  // An earlier end may cost the lock, so it is a write: only what has an effect is taken back with
  // its request, or is in doubt when the leader is lost.
  if (is_longer || ms < ctx.LeaseRemainingMs(*key, holder.token)) {
    const std::string owner(holder.owner);
    const uint64_t lease_ms = is_longer ? static_cast<uint64_t>(ms) : holder.lease_ms;
    if (key->Is(ObjectType::kLock)) {
      ctx.Put(key, ObjectType::kLock, data::EncodeLock({lease_ms, owner}), Expiry::Clear(),
              /*raw=*/false, /*fence=*/0, /*keep_revision=*/true);
    } else {
      const uint64_t size = key->object->collection()->size();
      ChangeHolder(ctx, key, {holder.token, lease_ms, holder.limit, owner}, size, /*renews=*/true);
    }
  }
  if (!is_longer) ctx.RenewLease(*key, holder.token, ms);
}

void Release(ExecContext& ctx, Key* key, const LockHolder& holder) {
  if (key->Is(ObjectType::kLock) || key->object->collection()->size() == 1) {
    ctx.Delete(key);
    return;
  }
  data::ElementChanges changes;
  changes.Delete(data::EncodeToken(holder.token));
  const uint64_t left = key->object->collection()->size() - 1;
  ctx.Change(key, ObjectType::kSharedLock, changes, data::EncodeCount(left));
}

}  // namespace holdfast::commands
