// ETCD: what the etcd port has the leader of a keyspace do, each in one piece. Only nodes may run
// it; the port has checked request and rights. Loop thread of the partition's core.
//
//     ETCD subcommand prefix message  ──▶  revision, message, whether a past is missing
//
// Messages are those of etcd.proto, a response without its header. The past is read at the client's
// own node: a Range of it is answered with the count kInThePast. Errors are those of etcd/errors.h.
#pragma once

#include <cstdint>
#include <string_view>

#include "request/row.h"

namespace holdfast::etcd {

inline constexpr int64_t kInThePast = -1;
// The keyspace lacks its history, or its first revision.
inline constexpr std::string_view kNotMade = "ERR this keyspace of etcd isn't made yet";

// The row of a subcommand.
constexpr commands::Row EtcdRow(std::string_view name, uint32_t flags, engine::DataHandler handler,
                                std::string_view summary) {
  using enum engine::CommandFlag;
  using enum engine::KeyFlag;
  const uint32_t use = (flags & kWrite) != 0 ? kKeyRw | kKeyUpdate : kKeyRo;
  return commands::Row(name, handler, 4,
                       flags | kNoscript | kNoMulti | kAdmin | kInternal | kSkipMonitor,
                       commands::KeyAt(2, use | kKeyAccess | kKeyPrefix), "0.3.0", "prefix message",
                       summary, "That of the message")
      .Values(engine::ValueUse::kNever);
}

commands::Rows ImportRows();  // apply_import.cc
commands::Rows KeyRows();     // apply_keys.cc
commands::Rows LeaseRows();   // apply_leases.cc

}  // namespace holdfast::etcd
