// Rows of ETCD, which the etcd port has leaders run (etcd/handlers.h).
#include "admin/server_handlers.h"
#include "commands/key_specs.h"
#include "commands/rows.h"
#include "etcd/handlers.h"

namespace holdfast::commands {
namespace {

// Enumerators only: flags and key flags.
using enum engine::CommandFlag;
using enum engine::KeyFlag;
using engine::Command;

constexpr Command EtcdStep(std::string_view name, uint32_t flags, engine::DataHandler handler,
                           std::string_view summary) {
  const uint32_t use = (flags & kWrite) != 0 ? kKeyRw | kKeyUpdate : kKeyRo;
  return {.name = name,
          .arity = 4,
          .flags = flags | kNoscript | kNoMulti | kAdmin | kInternal | kSkipMonitor,
          .keys = KeyAt(2, use | kKeyAccess | kKeyPrefix),
          .route = engine::Route::kKeys,
          .values = engine::ValueUse::kNever,
          .data = handler,
          .since = "0.3.0",
          .group = "history",
          .complexity = "Depends on the message.",
          .summary = summary,
          .syntax = "prefix message"};
}

constexpr Command kEtcdSubcommands[] = {
    EtcdStep("compact", kWrite, etcd::ApplyCompact, "Run etcd's Compact"),
    EtcdStep("delete", kWrite, etcd::ApplyDelete, "Run etcd's DeleteRange"),
    EtcdStep("grant", kWrite | kDenyOom, etcd::ApplyGrant, "Run etcd's LeaseGrant"),
    {.name = "help",
     .arity = 2,
     .flags = kLoading | kStale,
     .session = ContainerHelp,
     .since = "0.3.0",
     .group = "history",
     .complexity = "O(1)",
     .summary = "Show helpful text about the different subcommands"},
    EtcdStep("import", kWrite | kDenyOom, etcd::ApplyImport, "Take over changes of an etcd"),
    EtcdStep("keepalive", kWrite, etcd::ApplyKeepAlive, "Run etcd's LeaseKeepAlive"),
    EtcdStep("leases", kReadonly, etcd::ApplyLeases, "Run etcd's LeaseLeases"),
    EtcdStep("put", kWrite | kDenyOom, etcd::ApplyPut, "Run etcd's Put"),
    EtcdStep("range", kReadonly, etcd::ApplyRange, "Run etcd's Range"),
    EtcdStep("revoke", kWrite, etcd::ApplyRevoke, "Run etcd's LeaseRevoke"),
    EtcdStep("timetolive", kReadonly, etcd::ApplyTimeToLive, "Run etcd's LeaseTimeToLive"),
    EtcdStep("txn", kWrite | kDenyOom, etcd::ApplyTxn, "Run a Txn of etcd that may put keys"),
    EtcdStep("txndelete", kWrite, etcd::ApplyTxn, "Run a Txn of etcd that may only delete keys"),
    EtcdStep("txnread", kReadonly, etcd::ApplyTxn, "Run a Txn of etcd that only reads"),
};

constexpr std::string_view kEtcdHelp[] = {
    "(none for clients)",
    "    Nodes run these for their etcd-port. Use a client of etcd there.",
};

constexpr Command kEtcdRows[] = {
    {.name = "etcd",
     .arity = -2,
     .since = "0.3.0",
     .group = "history",
     .complexity = "Depends on subcommand.",
     .summary = "A container for what nodes run for clients of etcd",
     .subcommands = kEtcdSubcommands,
     .help = kEtcdHelp},
};

}  // namespace

std::span<const Command> EtcdRows() { return kEtcdRows; }

}  // namespace holdfast::commands
