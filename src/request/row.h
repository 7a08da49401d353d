// How commands are written down: one row each, under the handlers of its file.
//
//     Row("hexists", Hexists, 3, kReadonly | kFast, KeyAt(1, kKeyRo), "2.0.0", "key field",
//         "Says whether a hash has a field", "O(1)"),
//
// commands/table.cc makes an engine::Command of each row, and adds what follows from its family.
// engine::Command documents the fields. The order of the rows in a file doesn't matter.
//
// Summary and complexity are Holdfast's own words, never those of Redis. The complexity is that of
// a value in memory, in its large form, and counts bytes only where they are what grows.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "request/command.h"

namespace holdfast::commands {

using engine::ChannelUse;
using engine::DatabaseUse;
using engine::ElementUse;
using engine::Merge;
using engine::Route;
using engine::ScriptSource;
using engine::ValueUse;
using enum engine::AclCategory;
using enum engine::CommandFlag;
using enum engine::KeyFlag;
using enum engine::Trait;

// One key: the argument `at`.
constexpr engine::KeySpec KeyAt(int at, uint32_t flags) {
  return {engine::KeySpec::Kind::kRange, at, at, 1, flags};
}

// The name of a search index. Like a prefix, it stands for keys of all slots unless it has a hash
// tag.
constexpr engine::KeySpec IndexName() { return KeyAt(1, kKeyNotKey | kKeyPrefix); }

// Keys from the argument `first` to `last` (negative: counted from the end), `step` apart.
constexpr engine::KeySpec KeysFrom(int first, int last, int step, uint32_t flags) {
  return {engine::KeySpec::Kind::kRange, first, last, step, flags};
}

// As many keys as the argument `number` says, from the one after it on, `step` apart.
constexpr engine::KeySpec CountedKeys(int number, int step, uint32_t flags) {
  return {engine::KeySpec::Kind::kNumKeys, number, 0, step, flags};
}

// The key after the word `keyword`, which is looked for from the argument `first` on.
constexpr engine::KeySpec KeyAfter(std::string_view keyword, int first, uint32_t flags) {
  return {engine::KeySpec::Kind::kKeyword, first, 0, 1, flags, keyword};
}

// The streams of XREAD, after an option that is the argument `first` or a later one.
constexpr engine::KeySpec StreamKeys(int first, uint32_t flags) {
  return {engine::KeySpec::Kind::kStreams, first, 0, 1, flags};
}

// The destination of SORT, whose options begin at the argument `first`.
constexpr engine::KeySpec SortStoreKey(int first, uint32_t flags) {
  return {engine::KeySpec::Kind::kSortStore, first, 0, 1, flags, "STORE"};
}

// For Row::Databases: each argument names a database.
constexpr bool EachNamesDatabase(engine::Args, size_t) { return true; }

// The constructors take what every command has; chained setters add what is rare.
class Row {
  // Comes first, since clang evaluates no member template that is defined after its use.
  template <typename T>
  constexpr Row& Set(T& field, T value) {
    field = value;
    return *this;
  }

 public:
  using Text = std::string_view;

  // A command that runs on the partitions of its keys. The name of a subcommand is
  // "container|name"; its row may stand in any file.
  constexpr Row(Text name, engine::DataHandler handler, int arity, uint32_t flags,
                engine::KeySpec keys, Text since, Text syntax, Text summary, Text complexity)
      : Row(name, arity, flags, since, syntax, summary, complexity) {
    command_.data = handler;
    command_.keys = keys;
    command_.route = Route::kKeys;
  }
  // A command that runs on partitions and has no keys. REQUIRES: RunsOn follows.
  constexpr Row(Text name, engine::DataHandler handler, int arity, uint32_t flags, Text since,
                Text syntax, Text summary, Text complexity)
      : Row(name, arity, flags, since, syntax, summary, complexity) {
    command_.data = handler;
  }
  // A command that runs on the connection's core.
  constexpr Row(Text name, engine::SessionHandler handler, int arity, uint32_t flags, Text since,
                Text syntax, Text summary, Text complexity)
      : Row(name, arity, flags, since, syntax, summary, complexity) {
    command_.session = handler;
  }
  // The same, with keys for rights and for clients to route by (WATCH).
  constexpr Row(Text name, engine::SessionHandler handler, int arity, uint32_t flags,
                engine::KeySpec keys, Text since, Text syntax, Text summary, Text complexity)
      : Row(name, handler, arity, flags, since, syntax, summary, complexity) {
    command_.keys = keys;
  }
  // A row without a handler: see Container and HelpRow.
  constexpr Row(Text name, int arity, uint32_t flags, Text since, Text syntax, Text summary,
                Text complexity)
      : command_{.name = name,
                 .arity = arity,
                 .flags = flags,
                 .since = since,
                 .complexity = complexity,
                 .summary = summary,
                 .syntax = syntax} {}

  constexpr Row& MoreKeys(engine::KeySpec second, engine::KeySpec third = {}) {
    command_.more_keys = second;
    command_.last_keys = third;
    return *this;
  }
  constexpr Row& RunsOn(Route route, Merge merge = Merge::kNone) {
    command_.route = route;
    command_.merge = merge;
    return *this;
  }
  // `session`: what answers when `test` says so, for a command that otherwise runs on a partition.
  constexpr Row& ReadsPast(engine::ReadsPastHandler test,
                           engine::SessionHandler session = nullptr) {
    command_.reads_past = test;
    if (command_.route != Route::kSession) command_.session = session;
    return *this;
  }
  // What the session handler has the meta partition run (FUNCTION LOAD).
  constexpr Row& OnMeta(engine::DataHandler handler) { return Set(command_.data, handler); }
  // What EXEC may have the partition of its keys run for a session command (PUBLISH).
  constexpr Row& OnPartition(engine::DataHandler handler) { return Set(command_.data, handler); }
  constexpr Row& Forward(engine::ForwardHandler handler) { return Set(command_.forward, handler); }
  constexpr Row& Send(engine::SendHandler handler) { return Set(command_.send, handler); }
  constexpr Row& Writes(engine::WritesHandler handler) { return Set(command_.writes, handler); }
  constexpr Row& Values(ValueUse values) { return Set(command_.values, values); }
  constexpr Row& Elements(ElementUse use) { return Set(command_.elements, use); }
  constexpr Row& Ends(engine::EndsHandler handler) { return Set(command_.ends, handler); }
  constexpr Row& ReadsOtherKeys() { return Set(command_.reads_other_keys, true); }
  constexpr Row& NeedsEveryPartition() { return Set(command_.needs_every_partition, true); }
  constexpr Row& RunsInEach() { return Set(command_.runs_in_each, true); }
  constexpr Row& Flags(uint32_t flags) { return Set(command_.flags, command_.flags | flags); }
  constexpr Row& Traits(engine::Trait more) { return Set(command_.traits, command_.traits | more); }
  constexpr Row& Channels(ChannelUse use) { return Set(command_.channels, use); }
  constexpr Row& Databases(DatabaseUse use, engine::ArgumentTest names_one = nullptr) {
    command_.databases = use;
    return Set(command_.names_database, names_one);
  }
  constexpr Row& Script(ScriptSource source) { return Set(command_.script, source); }
  constexpr Row& KeyFlags(engine::KeyFlagsHandler handler) {
    return Set(command_.key_flags, handler);
  }
  constexpr Row& AsksLeadersIf(engine::RequestTest test) {
    return Set(command_.asks_leaders, test);
  }
  constexpr Row& ReadsIndexIf(engine::RequestTest test) { return Set(command_.reads_index, test); }
  constexpr Row& OnlyRenewsIf(engine::RequestTest test) { return Set(command_.only_renews, test); }
  constexpr Row& SafeToRepeat(engine::RepeatHandler handler) {
    return Set(command_.safe_to_repeat_ms, handler);
  }
  constexpr Row& Timeout(engine::TimeoutHandler handler) {
    return Set(command_.timeout_ms, handler);
  }
  constexpr Row& InScript(engine::ScriptHandler handler) {
    return Set(command_.in_script, handler);
  }
  constexpr Row& Secrets(engine::SecretHandler handler) { return Set(command_.is_secret, handler); }
  constexpr Row& AuditedAs(engine::AuditHandler handler) {
    return Set(command_.audited_as, handler);
  }
  constexpr Row& PartlyDoneIf(engine::PartlyDoneHandler handler) {
    return Set(command_.partly_done, handler);
  }
  constexpr Row& NotOverHttp(Text instead) { return Set(command_.instead_over_http, instead); }
  constexpr Row& Tips(Text tips) { return Set(command_.tips, tips); }
  constexpr Row& Help(std::span<const Text> lines) { return Set(command_.help, lines); }
  // Replaces the family's group.
  constexpr Row& Group(Text group) { return Set(command_.group, group); }
  // Replaces the family's ACL categories. Those that follow from the flags are always added.
  constexpr Row& Acl(uint32_t categories) {
    has_own_acl_ = true;
    return Set(command_.acl, categories);
  }
  // Puts the row after its sibling of this name, instead of where the alphabet has it.
  constexpr Row& ListedAfter(Text sibling) { return Set(listed_after_, sibling); }

  const engine::Command& command() const { return command_; }
  bool has_own_acl() const { return has_own_acl_; }
  Text listed_after() const { return listed_after_; }

 private:
  engine::Command command_;
  bool has_own_acl_ = false;
  Text listed_after_;
};

using Rows = std::span<const Row>;

// A command that only has subcommands. `help`: the lines that its subcommand HELP answers.
constexpr Row Container(std::string_view name, std::string_view since, std::string_view summary,
                        std::span<const std::string_view> help) {
  return Row(name, -2, 0, since, "", summary, "That of the subcommand").Help(help).Acl(0);
}

// The subcommand HELP of a container. The table gives it its handler.
constexpr Row HelpRow(std::string_view name, std::string_view since) {
  return Row(name, 2, kLoading | kStale, since, "", "Explains each subcommand", "O(1)")
      .Traits(kShowsHelp);
}

}  // namespace holdfast::commands
