#include "request/once.h"

#include <cstring>
#include <string>

#include "base/hash.h"
#include "base/numbers.h"
#include "base/sha1.h"

namespace holdfast::engine {
namespace {

// Strings and numbers one after the other: each hash begins with the one before it.
void AddTo(uint64_t* hash, std::string_view bytes, uint64_t number = 0) {
  *hash = Hash64(bytes, *hash + number);
}

void AddTo(uint64_t* digest, const Request& request) {
  const Command& command = *request.command;
  const Args args = request.args;
  size_t next = 1;
  const bool by_sha = command.script == ScriptSource::kSha1;
  if (by_sha || command.script == ScriptSource::kBody) {
    // A library that sends EVALSHA sends EVAL instead when a node doesn't know the script.
    AddTo(digest, command.has(kReadonly) ? "eval_ro" : "eval", args.size());
    AddTo(digest, by_sha ? ToLower(args[1]) : Sha1Hex(args[1]));
    next = 2;
  } else {
    if (!command.parent.empty()) AddTo(digest, command.parent);
    AddTo(digest, command.name, args.size());
  }
  for (; next < args.size(); ++next) AddTo(digest, args[next]);
}

}  // namespace

std::string_view ParseOnce(Args args, OncePrefix* prefix) {
  prefix->id = args[1];
  prefix->arguments = 2;
  if (prefix->id.empty()) return "ERR the id of ONCE is empty: give each request one of its own";
  if (args.size() < 3 || !EqualsIgnoreCase(args[2], "PX")) return {};
  if (args.size() < 4 || !ParseInt64(args[3], &prefix->keep_ms)) {
    return "ERR PX of ONCE takes a number of milliseconds";
  }
  if (prefix->keep_ms <= 0 || prefix->keep_ms > kMaxKeepOnceMs) {
    return "ERR PX of ONCE takes from 1 millisecond to 366 days";
  }
  prefix->arguments = 4;
  return {};
}

bool MayRunOnce(const Command& command) {
  return command.data != nullptr && command.runs_on_keys();
}

OnceNamer::OnceNamer(const OncePrefix& prefix, std::string_view user)
    : keep_ms_(prefix.keep_ms), user_(user), name_{Hash64(prefix.id, 1), Hash64(prefix.id, 2)} {}

void OnceNamer::Add(const Request& request, std::span<const int> keys) {
  for (const int i : keys) AddKey(request.args[static_cast<size_t>(i)], request.db);
  AddTo(&digest_, request);
}

void OnceNamer::AddKey(std::string_view key, uint32_t db) {
  if (slot_ == kSlots) slot_ = KeySlot(key);
  for (uint64_t& hash : name_) AddTo(&hash, key, db);
}

uint64_t DigestOf(std::span<const Request> requests) {
  uint64_t digest = 0;
  for (const Request& request : requests) AddTo(&digest, request);
  return digest;
}

bool OnceNamer::Finish(Once* once) const {
  if (slot_ == kSlots) return false;
  static_assert(sizeof(name_) == sizeof(once->name));
  std::memcpy(once->name.data(), name_.data(), sizeof(name_));
  once->name[0] = static_cast<char>(slot_ >> 8);
  once->name[1] = static_cast<char>(slot_);
  once->digest = digest_;
  if (!user_.empty()) AddTo(&once->digest, user_);
  once->keep_ms = keep_ms_;
  return true;
}

}  // namespace holdfast::engine
