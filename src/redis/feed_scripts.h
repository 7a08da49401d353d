// The scripts that a Holdfast sends to its replicas, for changes that no command of every Redis
// makes (redis/effect_requests.h). Each has one key.
//
// A Holdfast that follows runs no script. It recognizes these by their text, and runs equivalent
// commands (redis/source_changes.cc). So a text that was released must not change.
#pragma once

#include <string_view>

namespace holdfast::redis {

// KEYS[1] is a hash, ARGV a field and its value: the field goes on expiring when it did.
inline constexpr std::string_view kSetField =
    "local t=redis.pcall('HPEXPIRETIME',KEYS[1],'FIELDS',1,ARGV[1]) "
    "redis.call('HSET',KEYS[1],ARGV[1],ARGV[2]) "
    "if not t.err and t[1] and t[1]>0 then "
    "redis.call('HPEXPIREAT',KEYS[1],t[1],'FIELDS',1,ARGV[1]) end";
// ARGV: a command that came with Redis 7.4 or 8.12, and what stands behind its key. An older one
// would leave out the whole transaction that has it; so the element stays there until it is
// deleted.
inline constexpr std::string_view kTry = "redis.pcall(ARGV[1],KEYS[1],unpack(ARGV,2))";
// ARGV: an index, a value that is nowhere in the list, and the item to be inserted there.
inline constexpr std::string_view kInsertItem =
    "local i=tonumber(ARGV[1]) local v=redis.call('LINDEX',KEYS[1],i) "
    "redis.call('LSET',KEYS[1],i,ARGV[2]) "
    "redis.call('LINSERT',KEYS[1],'BEFORE',ARGV[2],ARGV[3]) "
    "redis.call('LSET',KEYS[1],i+1,v)";
// ARGV: a group, its last id, and how many entries it has read.
inline constexpr std::string_view kSetGroup =
    "local "
    "r=redis.pcall('XGROUP','CREATE',KEYS[1],ARGV[1],ARGV[2],'MKSTREAM','ENTRIESREAD',ARGV[3]) "
    "if r.err then redis.call('XGROUP','SETID',KEYS[1],ARGV[1],ARGV[2],'ENTRIESREAD',ARGV[3]) end";

}  // namespace holdfast::redis
