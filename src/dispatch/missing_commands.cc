#include "dispatch/missing_commands.h"

#include <algorithm>
#include <utility>

#include "base/numbers.h"

namespace holdfast::engine {
namespace {

// The first prefix that fits counts.
constexpr std::pair<std::string_view, std::string_view> kMissingByPrefix[] = {
    {"ts.", "time series"},
    {"cf.", "cuckoo filters"},
    {"cms.", "count-min sketches"},
    {"topk.", "top-k sketches"},
    {"tdigest.", "t-digests"},
    {"ft.hybrid", "fusion of rankings"},
    {"ft.sug", "suggestions"},
    {"ft.explain", "query plans"},
    {"ft.profile", "query profiles"},
    {"ft.spellcheck", "spelling correction"},
    {"ft.dict", "spelling dictionaries"},
    {"ft.syn", "synonyms"},
    {"ft.", "such search command"},
};

constexpr std::string_view kVectorSetCommands[] = {
    "vadd",   "vcard",       "vdim",   "vemb", "vgetattr", "vinfo", "vismember",
    "vlinks", "vrandmember", "vrange", "vrem", "vsetattr", "vsim"};

}  // namespace

std::string MissingFeatureNote(std::string_view command) {
  const std::string name = ToLower(command.substr(0, 32));
  if (std::ranges::count(kVectorSetCommands, name) != 0) return ": Holdfast has no vector sets";
  for (const auto& [prefix, feature] : kMissingByPrefix) {
    if (name.starts_with(prefix)) return ": Holdfast has no " + std::string(feature);
  }
  return {};
}

}  // namespace holdfast::engine
