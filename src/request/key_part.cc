#include "request/key_part.h"

#include <algorithm>

#include "base/numbers.h"
#include "data/objects/list_middle.h"

namespace holdfast::engine {
namespace {

// Empty: there is none.
std::string_view CountIn(const Command& command, Args args) {
  if (command.keys.kind == KeySpec::Kind::kRange) return args.size() > 2 ? args[2] : "";
  // From the end, since a key may have that name.
  for (size_t i = args.size() - 1; i > 0; --i) {
    if (EqualsIgnoreCase(args[i - 1], "count")) return args[i];
  }
  return {};
}

// REQUIRES: the command's ElementUse is kEnd or kCountedEnd.
uint64_t EndsTakenBy(const Command& command, Args args) {
  if (command.ends != nullptr) return command.ends(args);
  int64_t count = 0;
  const bool has_count =
      command.elements == ElementUse::kCountedEnd && ParseInt64(CountIn(command, args), &count);
  return has_count ? static_cast<uint64_t>(std::max<int64_t>(1, count)) : 1;
}

}  // namespace

std::optional<KeyPart> PartUsedBy(const Command& command, Args args) {
  const ElementUse use = command.elements;
  if (use == ElementUse::kAny || args.size() > kMostInKeyPart) return std::nullopt;
  KeyPart part;
  if (use == ElementUse::kEnd || use == ElementUse::kCountedEnd) {
    part.ends = EndsTakenBy(command, args);
    if (part.ends > kMostInKeyPart) return std::nullopt;
  } else if (use != ElementUse::kNone) {
    const size_t step = use == ElementUse::kNamedInPairs ? 2 : 1;
    for (size_t i = 2; i < args.size(); i += step) part.elements.emplace_back(args[i]);
  }
  return part;
}

uint64_t EndsUsedBy(const Command& command, Args args) {
  constexpr uint32_t kOtherTypes = kAclString | kAclBitmap | kAclHash | kAclSet | kAclSortedSet |
                                   kAclGeo | kAclHyperloglog | kAclStream | kAclLock |
                                   kAclSequence | ~(kAclFirstModule - 1);
  if (command.ends != nullptr) return command.ends(args);
  // A script's commands ask for themselves.
  if (RunsScript(command) || command.has(kDescribesKey)) return 0;
  if ((command.acl & kAclList) == 0) return (command.acl & kOtherTypes) != 0 ? 0 : data::kAllItems;
  if (command.elements == ElementUse::kAny) return data::kAllItems;
  return command.elements == ElementUse::kNone ? 0 : EndsTakenBy(command, args);
}

void AddToPart(const std::optional<KeyPart>& more, std::optional<KeyPart>* part) {
  if (!more.has_value() || !part->has_value()) return part->reset();
  KeyPart& sum = **part;
  sum.ends += more->ends;
  sum.elements.insert(sum.elements.end(), more->elements.begin(), more->elements.end());
  if (std::max<uint64_t>(sum.ends, sum.elements.size()) > kMostInKeyPart) part->reset();
}

}  // namespace holdfast::engine
