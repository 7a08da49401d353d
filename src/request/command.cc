#include "request/command.h"

#include <algorithm>
#include <initializer_list>

#include "base/check.h"
#include "base/numbers.h"
#include "data/history/history.h"
#include "data/store/record.h"

namespace holdfast::engine {
namespace {

// How many values an option takes: the words in small letters that follow it in the row's syntax,
// so that no option can be documented and yet be unknown here. -1: there is no such option.
int ValuesOf(const Command& command, std::string_view option) {
  constexpr std::string_view kEndsOfWords = " []<>|";
  const auto is_value = [](std::string_view word) {
    return std::any_of(word.begin(), word.end(), [](char c) { return c >= 'a' && c <= 'z'; });
  };
  int values = -1;
  std::string_view rest = command.syntax;
  while (!rest.empty()) {
    const size_t length = std::min(rest.find_first_of(kEndsOfWords), rest.size());
    const std::string_view word = rest.substr(0, length);
    if (values >= 0 && !word.empty()) {
      if (!is_value(word)) return values;
      ++values;
    } else if (!word.empty() && !is_value(word) && EqualsIgnoreCase(word, option)) {
      values = 0;
    }
    rest.remove_prefix(length);
    if (values >= 0 && !rest.empty() && rest[0] != ' ') return values;
    if (!rest.empty()) rest.remove_prefix(1);
  }
  return values;
}

// The positions of those of the options from args[first] on that are one of `wanted`. A value that
// looks like an option is none.
std::vector<size_t> FindOptions(const Command& command, Args args, size_t first,
                                std::initializer_list<std::string_view> wanted) {
  const auto is_wanted = [wanted](std::string_view arg) {
    return std::any_of(wanted.begin(), wanted.end(),
                       [arg](std::string_view option) { return EqualsIgnoreCase(arg, option); });
  };
  std::vector<size_t> found;
  // Most requests have none.
  if (first >= args.size() ||
      std::none_of(args.begin() + static_cast<ptrdiff_t>(first), args.end(), is_wanted)) {
    return found;
  }
  for (size_t i = first; i < args.size(); ++i) {
    if (is_wanted(args[i])) found.push_back(i);
    i += static_cast<size_t>(std::max(ValuesOf(command, args[i]), 0));
  }
  return found;
}

// Where the keys of XREAD or XREADGROUP begin; 0 without STREAMS.
size_t BehindStreams(const Command& command, Args args) {
  for (size_t i = 1; i + 1 < args.size(); ++i) {
    if (EqualsIgnoreCase(args[i], "STREAMS")) return i + 1;
    const int values = ValuesOf(command, args[i]);
    if (values < 0) return 0;
    i += static_cast<size_t>(values);
  }
  return 0;
}

bool AppendKeys(const Command& command, const KeySpec& spec, Args args,
                std::vector<int>* positions) {
  const int argc = static_cast<int>(args.size());
  switch (spec.kind) {
    case KeySpec::Kind::kNone:
      return true;
    case KeySpec::Kind::kRange: {
      const int last = spec.last < 0 ? argc + spec.last : spec.last;
      // An open range may be empty: PFMERGE without sources.
      if (spec.last < 0 && spec.first == argc) return true;
      if (spec.first >= argc || last >= argc) return false;
      // A key whose value is missing (MSET k v k): what comes with a key is read with it.
      if (spec.last < 0 && (last - spec.first + 1) % spec.step != 0) return false;
      for (int i = spec.first; i <= last; i += spec.step) positions->push_back(i);
      return true;
    }
    case KeySpec::Kind::kNumKeys: {
      int64_t count;
      if (spec.first >= argc || !ParseInt64(args[static_cast<size_t>(spec.first)], &count)) {
        return false;
      }
      const int least = command.has(kNoMandatoryKeys) ? 0 : 1;
      if (count < least || count > (argc - spec.first - 1) / spec.step) return false;
      for (int64_t i = 0; i < count; ++i) {
        positions->push_back(spec.first + 1 + static_cast<int>(i) * spec.step);
      }
      return true;
    }
    case KeySpec::Kind::kKeyword:
    case KeySpec::Kind::kSortStore: {
      std::vector<size_t> options =
          FindOptions(command, args, static_cast<size_t>(spec.first), {spec.keyword});
      if (!options.empty() && options.back() + 1 == args.size()) options.pop_back();
      if (spec.kind == KeySpec::Kind::kSortStore && !options.empty()) {
        options.erase(options.begin(), options.end() - 1);
      }
      for (const size_t i : options) positions->push_back(static_cast<int>(i) + 1);
      return true;
    }
    case KeySpec::Kind::kStreams: {
      const int begin = static_cast<int>(BehindStreams(command, args));
      if (begin == 0 || (argc - begin) % 2 != 0) return false;
      for (int i = begin; i < begin + (argc - begin) / 2; ++i) positions->push_back(i);
      return true;
    }
  }
  return false;
}

}  // namespace

bool UsesOtherKeys(const Command& command, Args args) {
  if (command.needs_every_partition) return true;
  if (command.names_prefix()) {
    const auto at = static_cast<size_t>(command.keys.first);
    return args.size() <= at || !data::HasHashTag(args[at]);
  }
  const auto is_pattern = [](std::string_view arg) {
    return arg.find('*') != std::string_view::npos;
  };
  return command.reads_other_keys && args.size() > 2 &&
         std::any_of(args.begin() + 2, args.end(), is_pattern);
}

uint32_t WrittenDatabases(const Request& request) {
  const Command& command = *request.command;
  if (command.route == Route::kSession || command.runs_in_each) return 0;
  uint32_t databases = 1u << request.db;
  for (size_t i = 1; command.crosses_databases() && i < request.args.size(); ++i) {
    int64_t db = 0;
    // What is no database's number is refused by the handler.
    if (!command.names_database(request.args, i) || !ParseInt64(request.args[i], &db)) continue;
    if (db >= 0 && db < data::kLogicalDatabases) databases |= 1u << db;
  }
  return databases;
}

bool ReadsIndex(const Command& command, Args args) {
  return command.searches() || (command.reads_index != nullptr && command.reads_index(args));
}

std::string FullName(const Command& command) {
  std::string name(command.parent);
  if (!name.empty()) name += '|';
  name += command.name;
  return name;
}

int64_t SafeToRepeatMs(const Command& command, Args args) {
  return command.safe_to_repeat_ms == nullptr ? 0 : command.safe_to_repeat_ms(args);
}

int64_t LeaseMsAt(Args args, size_t i) {
  int64_t ms;
  if (i >= args.size() || !ParseInt64(args[i], &ms)) return 0;
  return std::clamp<int64_t>(ms, 0, kAlwaysSafeMs);
}

bool MayComeFromFirst(const Command& command, std::string_view reply) {
  return command.has(kZeroWhenRepeated) && reply == ":0\r\n";
}

bool FindKeys(const Command& command, Args args, std::vector<int>* positions) {
  const auto append = [&](const KeySpec& spec) {
    return spec.kind == KeySpec::Kind::kNone || AppendKeys(command, spec, args, positions);
  };
  return append(command.keys) && append(command.more_keys) && append(command.last_keys);
}

uint32_t KeyFlagsOf(const Command& command, const KeySpec& spec, Args args) {
  if ((spec.flags & kKeyVariable) == 0) return spec.flags;
  CHECK(command.key_flags != nullptr);
  return command.key_flags(args);
}

bool FindKeyUses(const Command& command, Args args, std::vector<KeyUse>* keys) {
  std::vector<int> positions;
  for (const KeySpec* spec : {&command.keys, &command.more_keys, &command.last_keys}) {
    if (spec->kind == KeySpec::Kind::kNone) continue;
    positions.clear();
    const bool fits = AppendKeys(command, *spec, args, &positions);
    const uint32_t flags = KeyFlagsOf(command, *spec, args);
    for (const int position : positions) keys->push_back({position, flags});
    if (!fits) return false;
  }
  return true;
}

// Scripts don't count, since they may run anything. Nor does LOCKINFO: a lease counts from when the
// leader executed its grant, which a follower sees only once that is committed. Nor do
// searches, which may have to delete expired keys.
bool IsKeyRead(const Command& command) {
  return command.has(kReadonly) && !command.may_write() && !command.has(kBlocking) &&
         !command.searches() && (command.acl & (kAclLock | kAclScripting)) == 0 &&
         command.runs_on_keys();
}

bool IsPlainRead(const Command& command) {
  return IsKeyRead(command) && !command.has(kInternal) && !command.has(kDescribesKey) &&
         !command.has(kAlwaysTouches) && !command.has(kGuard) && !command.has(kAudited) &&
         !command.names_prefix() && command.send == nullptr && command.reads_past == nullptr;
}

}  // namespace holdfast::engine
