#include <algorithm>
#include <array>
#include <bitset>
#include <cstdint>
#include <iterator>
#include <utility>
#include <vector>

#include "access/acl_rules.h"
#include "access/acl_user.h"
#include "base/check.h"
#include "base/glob.h"
#include "base/numbers.h"
#include "request/module.h"

namespace holdfast::engine {
namespace {

constexpr size_t kFutureCommands = AclSelector::kMaxCommands - 1;
constexpr size_t kMostCategories = 8 * sizeof(Command::acl);

constexpr AclCategoryName kAclCategoryNames[] = {
    {kAclKeyspace, "keyspace"},
    {kAclRead, "read"},
    {kAclWrite, "write"},
    {kAclSet, "set"},
    {kAclSortedSet, "sortedset"},
    {kAclList, "list"},
    {kAclHash, "hash"},
    {kAclString, "string"},
    {kAclBitmap, "bitmap"},
    {kAclHyperloglog, "hyperloglog"},
    {kAclGeo, "geo"},
    {kAclStream, "stream"},
    {kAclPubsub, "pubsub"},
    {kAclAdmin, "admin"},
    {kAclFast, "fast"},
    {kAclSlow, "slow"},
    {kAclBlocking, "blocking"},
    {kAclDangerous, "dangerous"},
    {kAclConnection, "connection"},
    {kAclTransaction, "transaction"},
    {kAclScripting, "scripting"},
    {kAclLock, "lock"},
    {kAclSequence, "sequence"},
};

// "config" or "config|get"; nullptr when there is none of that name.
const Command* FindByFullName(const CommandTable& table, std::string_view name) {
  const size_t bar = name.find('|');
  const Command* command = table.Find(name.substr(0, bar));
  if (command == nullptr || bar == std::string_view::npos) return command;
  return table.FindSubcommand(*command, name.substr(bar + 1));
}

std::string_view PatternPrefix(const AclKeyPattern& pattern) {
  switch (pattern.access) {
    case kMayRead:
      return "%R~";
    case kMayWrite:
      return "%W~";
    default:
      return "~";
  }
}

// Calls `visit(command)` for every row, subcommands behind their container, in the table's order.
template <typename Visit>
void ForEachCommand(const CommandTable& table, Visit visit) {
  for (const Command& command : table.commands()) {
    visit(command);
    for (const Command& subcommand : command.subcommands) visit(subcommand);
  }
}

// The index in AclCategories(); its size when there is none of that name.
size_t FindAclCategory(std::string_view name) {
  const auto it = std::find_if(
      AclCategories().begin(), AclCategories().end(),
      [name](const AclCategoryName& category) { return EqualsIgnoreCase(category.name, name); });
  return static_cast<size_t>(it - AclCategories().begin());
}

// Which rows each category has, by the commands' ids. Users are described by the thousand on a
// loop, for which going through the table again and again takes too long.
struct CategorySets {
  using Set = std::bitset<AclSelector::kMaxCommands>;
  std::array<std::vector<uint32_t>, kMostCategories> members;
  // What a rule about the category changes: subcommands of the members, too.
  std::array<Set, kMostCategories> changed;
};

CategorySets MakeCategorySets(const CommandTable& table) {
  CHECK(table.size() < kFutureCommands);
  CategorySets sets;
  ForEachCommand(table, [&sets](const Command& command) {
    for (size_t i = 0; i < AclCategories().size(); ++i) {
      if ((command.acl & AclCategories()[i].bit) == 0) continue;
      sets.members[i].push_back(command.id);
      sets.changed[i].set(command.id);
      for (const Command& subcommand : command.subcommands) sets.changed[i].set(subcommand.id);
    }
  });
  return sets;
}

// A process has one table of commands.
const CategorySets& CategorySetsOf(const CommandTable& table) {
  static const CategorySets sets = MakeCategorySets(table);
  return sets;
}

// Whether the pattern's last star is one: not behind a backslash, nor in brackets that stay open.
bool EndsWithAnything(std::string_view pattern) {
  bool in_brackets = false;
  for (size_t i = 0; i < pattern.size(); ++i) {
    if (pattern[i] == '\\') {
      ++i;
    } else if (pattern[i] == (in_brackets ? ']' : '[')) {
      in_brackets = !in_brackets;
      if (in_brackets && pattern.substr(i + 1).starts_with('^')) ++i;
    } else if (in_brackets && i + 2 < pattern.size() && pattern[i + 1] == '-') {
      i += 2;  // a range may end with a bracket
    } else if (i + 1 == pattern.size()) {
      return pattern[i] == '*' && !in_brackets;
    }
  }
  return false;
}

}  // namespace

std::span<const AclCategoryName> AclCategories() {
  static const std::vector<AclCategoryName> categories = [] {
    CHECK_MSG(!Modules().empty(), "the table of commands has to be made first");
    std::vector<AclCategoryName> all(std::begin(kAclCategoryNames), std::end(kAclCategoryNames));
    for (const Module& one : Modules()) all.push_back({one.acl, one.group});
    return all;
  }();
  return categories;
}

uint32_t FindAclCategoryBit(std::string_view name) {
  const size_t i = FindAclCategory(name);
  return i == AclCategories().size() ? 0 : AclCategories()[i].bit;
}

// ---- Rules

AclFault AclSelector::Apply(const CommandTable& table, std::string_view rule) {
  CHECK(table.size() < kFutureCommands);
  if (EqualsIgnoreCase(rule, "allkeys") || rule == "~*") {
    ResetKeys(true);
  } else if (EqualsIgnoreCase(rule, "resetkeys")) {
    ResetKeys(false);
  } else if (EqualsIgnoreCase(rule, "allchannels") || rule == "&*") {
    ResetChannels(true);
  } else if (EqualsIgnoreCase(rule, "resetchannels")) {
    ResetChannels(false);
  } else if (EqualsIgnoreCase(rule, "allcommands") || EqualsIgnoreCase(rule, "+@all")) {
    all_commands_ = true;
    commands_.set();
    first_args_.clear();
    rule_set_.clear();
    rules_.clear();
  } else if (EqualsIgnoreCase(rule, "nocommands") || EqualsIgnoreCase(rule, "-@all")) {
    all_commands_ = false;
    commands_.reset();
    first_args_.clear();
    rule_set_.clear();
    rules_.clear();
  } else if (EqualsIgnoreCase(rule, "alldbs")) {
    databases_.reset();
  } else if (EqualsIgnoreCase(rule, "resetdbs")) {
    databases_.emplace();
  } else if (EqualsIgnoreCase(rule.substr(0, 3), "db=")) {
    return SetDatabases(rule.substr(3));
  } else if (rule.starts_with('~') || rule.starts_with('%')) {
    return ApplyToKeys(rule);
  } else if (constexpr std::string_view kForget = "forget~"; rule.starts_with(kForget)) {
    if (all_keys_) return AclFault::kKeyAfterAll;
    std::erase_if(keys_, [rule, kForget](const auto& one) {
      return one.pattern == rule.substr(kForget.size());
    });
    key_positions_.clear();
    for (const AclKeyPattern& one : keys_)
      key_positions_.emplace(one.pattern, key_positions_.size());
  } else if (rule.starts_with('&')) {
    return ApplyToChannels(rule);
  } else if (rule.starts_with("+@") || rule.starts_with("-@")) {
    const size_t category = FindAclCategory(rule.substr(2));
    if (category == AclCategories().size()) return AclFault::kUnknownCommand;
    SetCategory(table, category, rule.front() == '+');
    NoteRule(rule.front(), rule.substr(1));
  } else if (rule.starts_with('+')) {
    return AllowByName(table, rule.substr(1));
  } else if (rule.starts_with('-')) {
    return Deny(table, rule.substr(1));
  } else {
    return AclFault::kSyntax;
  }
  return AclFault::kNone;
}

void AclSelector::ResetKeys(bool all) {
  all_keys_ = all;
  keys_.clear();
  key_positions_.clear();
}

void AclSelector::ResetChannels(bool all) {
  all_channels_ = all;
  channels_.clear();
  channel_set_.clear();
}

// "~pattern", "%R~pattern", "%W~pattern" or "%RW~pattern".
AclFault AclSelector::ApplyToKeys(std::string_view rule) {
  if (all_keys_) return AclFault::kKeyAfterAll;
  const size_t tilde = rule.find('~');
  if (tilde == std::string_view::npos) return AclFault::kSyntax;
  uint8_t access = 0;
  for (const char c : rule.substr(0, tilde).substr(rule.front() == '%' ? 1 : 0)) {
    const uint8_t more = c == 'R' || c == 'r' ? kMayRead : c == 'W' || c == 'w' ? kMayWrite : 0;
    if (more == 0 || (access & more) != 0) return AclFault::kSyntax;
    access |= more;
  }
  if (rule.front() == '~') access = kMayReadAndWrite;
  const std::string_view pattern = rule.substr(tilde + 1);
  if (access == 0 || HasBlanks(pattern)) return AclFault::kSyntax;
  const auto [position, is_new] = key_positions_.emplace(pattern, keys_.size());
  if (is_new) keys_.push_back({std::string(pattern), 0});
  AclKeyPattern& present = keys_[position->second];
  present.access |= access;
  // "%R~*" and "%W~*" together are "~*", too.
  if (pattern == "*" && present.access == kMayReadAndWrite) ResetKeys(true);
  return AclFault::kNone;
}

AclFault AclSelector::ApplyToChannels(std::string_view rule) {
  if (all_channels_) return AclFault::kChannelAfterAll;
  const std::string_view pattern = rule.substr(1);
  if (HasBlanks(pattern)) return AclFault::kSyntax;
  if (channel_set_.emplace(pattern).second) channels_.emplace_back(pattern);
  return AclFault::kNone;
}

// "1,2", which replace the earlier ones. As in Valkey, they needn't exist.
AclFault AclSelector::SetDatabases(std::string_view numbers) {
  std::set<uint32_t> databases;
  for (size_t begin = 0; begin <= numbers.size();) {
    const size_t end = std::min(numbers.find(',', begin), numbers.size());
    int64_t db = 0;
    if (!ParseInt64(numbers.substr(begin, end - begin), &db)) return AclFault::kSyntax;
    if (db < 0 || db > INT32_MAX) return AclFault::kBadDatabase;
    databases.insert(static_cast<uint32_t>(db));
    begin = end + 1;
  }
  databases_ = std::move(databases);
  return AclFault::kNone;
}

// "get", "config|get", or "select|0": a command with its first argument.
AclFault AclSelector::AllowByName(const CommandTable& table, std::string_view name) {
  const size_t bar = name.rfind('|');
  const Command* command = FindByFullName(table, name.substr(0, bar));
  if (command == nullptr) return AclFault::kUnknownCommand;
  if (bar == std::string_view::npos) {
    Set(*command, true);
    NoteRule('+', FullName(*command));
    return AclFault::kNone;
  }
  const std::string_view behind = name.substr(bar + 1);
  if (!command->parent.empty()) return AclFault::kFirstArgOfSubcommand;
  if (behind.empty() || HasBlanks(behind)) return AclFault::kSyntax;
  if (!command->subcommands.empty()) {
    const Command* subcommand = table.FindSubcommand(*command, behind);
    if (subcommand == nullptr) return AclFault::kUnknownCommand;
    Set(*subcommand, true);
    NoteRule('+', FullName(*subcommand));
    return AclFault::kNone;
  }
  NoteRule('+', name);
  // No first arguments are kept for a command that is allowed: a rule that takes it away again
  // would take them away, too.
  if (commands_.test(command->id)) return AclFault::kNone;
  first_args_[command->id].insert(ToLower(behind));
  return AclFault::kNone;
}

AclFault AclSelector::Deny(const CommandTable& table, std::string_view name) {
  const Command* command = FindByFullName(table, name);
  if (command == nullptr) return AclFault::kUnknownCommand;
  Set(*command, false);
  NoteRule('-', FullName(*command));
  return AclFault::kNone;
}

void AclSelector::NoteRule(char sign, std::string_view name) {
  const std::string lower = ToLower(name);
  // One about a subcommand or a first argument outdoes none but itself.
  if (lower.find('|') == std::string::npos || rule_set_.contains(lower)) {
    std::erase_if(rules_, [this, &lower](const std::string& rule) {
      const std::string_view old = std::string_view(rule).substr(1);
      const bool is_outdone =
          old.starts_with(lower) && (old.size() == lower.size() || old[lower.size()] == '|');
      if (is_outdone) rule_set_.erase(std::string(old));
      return is_outdone;
    });
  }
  rule_set_.insert(lower);
  rules_.push_back(sign + lower);
}

void AclSelector::Set(const Command& command, bool allowed) {
  commands_.set(command.id, allowed);
  first_args_.erase(command.id);
  for (const Command& subcommand : command.subcommands) commands_.set(subcommand.id, allowed);
  // Everything, future commands included, is "+@all", however it came about.
  all_commands_ = allowed && (all_commands_ || commands_.all());
}

void AclSelector::SetCategory(const CommandTable& table, size_t category, bool allowed) {
  const CategorySets::Set& changed = CategorySetsOf(table).changed[category];
  if (changed.none()) return;
  commands_ = allowed ? commands_ | changed : commands_ & ~changed;
  std::erase_if(first_args_, [&changed](const auto& entry) { return changed.test(entry.first); });
  all_commands_ = allowed && (all_commands_ || commands_.all());
}

bool AddCommand(const CommandTable& table, std::string_view name, AclSelector::Commands* commands) {
  const Command* const command = FindByFullName(table, name);
  if (command == nullptr) return false;
  commands->set(command->id);
  for (const Command& subcommand : command->subcommands) commands->set(subcommand.id);
  return true;
}

// ---- Questions

bool AclSelector::AllowsCommand(const Command& command, Args args) const {
  if (IsDisabled(command)) return false;
  if (all_commands_ || command.has(kNoAuth) || commands_.test(command.id)) return true;
  const auto it = first_args_.find(command.id);
  if (it == first_args_.end() || args.size() < 2) return false;
  return std::any_of(it->second.begin(), it->second.end(), [args](const std::string& allowed) {
    return EqualsIgnoreCase(allowed, args[1]);
  });
}

bool AclSelector::AllowsKey(std::string_view key, uint8_t access) const {
  if (all_keys_) return true;
  return std::any_of(keys_.begin(), keys_.end(), [key, access](const AclKeyPattern& pattern) {
    return (pattern.access & access) == access && GlobMatch(pattern.pattern, key);
  });
}

bool AclSelector::AllowsPrefix(std::string_view prefix, uint8_t access) const {
  if (all_keys_) return true;
  return std::any_of(keys_.begin(), keys_.end(), [prefix, access](const AclKeyPattern& one) {
    return (one.access & access) == access && EndsWithAnything(one.pattern) &&
           GlobMatch(one.pattern, prefix);
  });
}

bool AclSelector::AllowsEveryKey(uint8_t access) const {
  if (all_keys_) return true;
  return std::any_of(keys_.begin(), keys_.end(), [access](const AclKeyPattern& pattern) {
    return (pattern.access & access) == access && pattern.pattern == "*";
  });
}

bool AclSelector::AllowsChannel(std::string_view channel, bool is_pattern) const {
  if (all_channels_) return true;
  return std::any_of(channels_.begin(), channels_.end(), [&](const std::string& pattern) {
    return is_pattern ? pattern == channel : GlobMatch(pattern, channel);
  });
}

// ---- Canonical text

std::string AclSelector::DescribeKeys() const {
  if (all_keys_) return "~*";
  std::string text;
  for (const AclKeyPattern& pattern : keys_) {
    if (!text.empty()) text += ' ';
    text += PatternPrefix(pattern);
    text += pattern.pattern;
  }
  return text;
}

std::string AclSelector::DescribeChannels() const {
  if (all_channels_) return "&*";
  std::string text;
  for (const std::string& pattern : channels_) {
    if (!text.empty()) text += ' ';
    text += '&';
    text += pattern;
  }
  return text;
}

std::string AclSelector::DescribeDatabases() const {
  std::string text;
  if (all_databases()) return text;
  for (const uint32_t db : *databases_) text += (text.empty() ? "db=" : ",") + std::to_string(db);
  return text;
}

std::string AclSelector::DescribeCommands(const CommandTable& table) const {
  std::string text = commands_.test(kFutureCommands) ? "+@all" : "-@all";
  AclSelector again(false);
  CHECK(again.Apply(table, text) == AclFault::kNone);
  for (const std::string& rule : rules_) {
    CHECK(again.Apply(table, rule) == AclFault::kNone);
    text += ' ' + rule;
  }
  // Rather no answer than one that gives other rights when it is read again.
  CHECK(again.commands_ == commands_ && again.first_args_ == first_args_);
  return text;
}

std::string AclSelector::Describe(const CommandTable& table) const {
  std::string text = DescribeKeys();
  if (!text.empty()) text += ' ';
  if (!all_channels_) text += "resetchannels ";
  const std::string channels = DescribeChannels();
  text += channels;
  if (!channels.empty()) text += ' ';
  // No "alldbs", which Redis and earlier releases can't read.
  if (!all_databases()) text += databases_->empty() ? "resetdbs " : DescribeDatabases() + ' ';
  return text + DescribeCommands(table);
}

std::string AclSelector::DescribeNested(const CommandTable& table) const {
  std::string text;
  const std::string plain = Describe(table);
  for (size_t begin = 0; begin <= plain.size();) {
    const size_t end = std::min(plain.find(' ', begin), plain.size());
    if (begin > 0) text += ' ';
    text += QuoteWord(plain.substr(begin, end - begin));
    begin = end + 1;
  }
  return text;
}

}  // namespace holdfast::engine
