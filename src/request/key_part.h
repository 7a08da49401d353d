// The part of a collection that commands use. A distributed transaction borrows only that part of a
// large one (partition/txn/copies.h).
//
// Plain data and pure functions: any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "request/command.h"

namespace holdfast::engine {

struct KeyPart {
  uint64_t ends = 0;  // how many elements may be taken from either end
  std::vector<std::string> elements = {};
  static auto Fields(auto& self) { return std::tie(self.ends, self.elements); }
};

// The most of `ends`, and of `elements`.
inline constexpr uint64_t kMostInKeyPart = 100'000;

// What the request uses of each of its keys; nullopt: any element.
std::optional<KeyPart> PartUsedBy(const Command& command, Args args);
// How many items at either end the request uses of each key that is a list; data::kAllItems: any.
uint64_t EndsUsedBy(const Command& command, Args args);
// Makes `part` enough for another command as well. Nullopt is the whole collection.
void AddToPart(const std::optional<KeyPart>& more, std::optional<KeyPart>* part);

}  // namespace holdfast::engine
