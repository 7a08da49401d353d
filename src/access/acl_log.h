// ACL LOG: what was refused on this node lately. Core 0's loop thread only; other cores send it
// what they refuse.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

namespace holdfast::engine {

struct AclLogEntry {
  std::string_view reason;   // "command", "key", "channel", "database", "auth" or "tls-cert"
  std::string_view context;  // "toplevel", "multi" or "lua"
  std::string object;        // what was refused; the name of AUTH's command
  std::string username;
  std::string client;  // as CLIENT LIST shows it
  int64_t at_ms = 0;   // the last time; wall clock
  uint64_t count = 1;
  // Set by AclLog::Add.
  uint64_t id = 0;
  int64_t created_ms = 0;
};

class AclLog {
 public:
  // Adds the entry, or counts it with a recent one that is alike. Entries above `max` are
  // forgotten, the oldest first.
  void Add(AclLogEntry entry, size_t max);
  void Clear() { entries_.clear(); }
  // The latest first.
  const std::deque<AclLogEntry>& entries() const { return entries_; }

 private:
  std::deque<AclLogEntry> entries_;
  uint64_t next_id_ = 0;
};

}  // namespace holdfast::engine
