#include "http/preconditions.h"

#include <algorithm>
#include <string>

#include "base/numbers.h"

namespace holdfast::http {

Result<Preconditions> Preconditions::Of(const net::HttpHead& head) {
  Preconditions all;
  for (const auto& [name, value] : head.headers) {
    if ((EqualsIgnoreCase(name, "If-Match") && !all.match_.Add(value, /*takes_weak=*/false)) ||
        (EqualsIgnoreCase(name, "If-None-Match") &&
         !all.none_match_.Add(value, /*takes_weak=*/true))) {
      return Status::InvalidArgument("ERR " + std::string(name) +
                                     " takes *, or ETags with their quotes");
    }
  }
  return all;
}

std::optional<int64_t> Preconditions::OnlyRevision() const {
  if (none_match_.is_any) return 0;
  if (match_.is_any || match_.revisions.size() != 1) return std::nullopt;
  return match_.revisions[0];
}

bool Preconditions::Tags::Add(std::string_view list, bool takes_weak) {
  is_given = true;
  is_any |= list == "*";
  if (list == "*") return true;
  // Empty elements are ignored. A list of nothing else is refused, since a tag was surely meant.
  const auto skip_to_tag = [&list](size_t from) {
    list.remove_prefix(std::min(list.find_first_not_of(", \t", from), list.size()));
  };
  skip_to_tag(0);
  do {
    const bool is_weak = list.starts_with("W/");
    if (is_weak) list.remove_prefix(2);
    const size_t end = list.find('"', 1);
    if (!list.starts_with('"') || end == std::string_view::npos) return false;
    int64_t revision = 0;
    if ((takes_weak || !is_weak) && ParseInt64(list.substr(1, end - 1), &revision) && revision > 0)
      revisions.push_back(revision);
    skip_to_tag(end + 1);
  } while (!list.empty());
  return true;
}

bool Preconditions::Tags::Has(int64_t revision) const {
  return revision != 0 && (is_any || std::ranges::count(revisions, revision) > 0);
}

}  // namespace holdfast::http
