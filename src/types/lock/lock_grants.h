// The holders of a lock, whichever of its two forms it has: that of a single one (data::LockValue),
// whose token is the key's created revision, or that of several (data/objects/lock_holders.h).
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "data/objects/lock_holders.h"
#include "partition/context.h"

namespace holdfast::commands {

// False, with WRONGTYPE replied, when the name is taken by something that isn't a lock.
[[nodiscard]] bool IsLockOrMissing(engine::ExecContext& ctx, const engine::Key& key);
// Who holds the lock by this name, or with this token; its token is 0 when nobody does. `owner`
// dies with the next change of the key. REQUIRES: the key is a lock or missing, as below.
data::LockHolder HolderOf(const engine::Key& key, std::string_view owner);
data::LockHolder HolderWith(const engine::Key& key, uint64_t token);
// In the order of their grants.
std::vector<data::LockHolder> HoldersOf(const engine::Key& key);

// Whether one more holder may come who wants to be one of at most `limit`.
bool HasPlace(const engine::Key& key, uint64_t limit);
// Makes `holder` one, and returns his token. REQUIRES: HasPlace, and he isn't one.
uint64_t Grant(engine::ExecContext& ctx, engine::Key* key, const data::LockHolder& holder);
// He holds it as long as the session lasts. REQUIRES: he holds it alone.
void JoinSession(engine::ExecContext& ctx, engine::Key* key, const data::LockHolder& holder,
                 const data::SessionId& session);
// His lease ends `ms` from now.
void SetLease(engine::ExecContext& ctx, engine::Key* key, const data::LockHolder& holder,
              int64_t ms);
void Release(engine::ExecContext& ctx, engine::Key* key, const data::LockHolder& holder);

}  // namespace holdfast::commands
