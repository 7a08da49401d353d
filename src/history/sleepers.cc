#include "history/sleepers.h"

#include <algorithm>
#include <compare>
#include <string_view>
#include <tuple>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::history {

bool Sleepers::Entry::IsBefore(const Entry& other) const {
  return std::tie(names->from, client, reader) <
         std::tie(other.names->from, other.client, other.reader);
}

bool Sleepers::Entry::IsBetter(const Entry& other) const {
  return other.names->to.has_value() && (!names->to.has_value() || *names->to > *other.names->to);
}

bool Sleepers::Add(const Entry& entry, uint64_t cursor) {
  if (empty()) cursor_ = cursor;
  if (cursor < cursor_) return false;
  entries_.Insert(entry);
  return true;
}

std::vector<Reader*> Sleepers::All() const {
  std::vector<Entry> entries;
  entries_.VisitAll([&entries](const Entry& entry) { entries.push_back(entry); });
  std::ranges::stable_sort(entries, {}, &Entry::client);
  std::vector<Reader*> readers(entries.size());
  std::ranges::transform(entries, readers.begin(), &Entry::reader);
  return readers;
}

// The page's bytes are, for each change: revision, length, name.
PageWork Sleepers::NextNames(uint64_t until) const {
  const data::ChangesWanted wanted{
      .after = cursor_, .until = until, .most_seen = kMostSeenChanges, .passes_begin = true};
  return [wanted](std::span<const data::PastSource> sources) {
    Page page;
    const Result<data::ChangesPage> read =
        data::ReadChangedNames(sources, wanted, [&page](uint64_t revision, std::string_view name) {
          AppendVarint(&page.bytes, revision);
          AppendLengthPrefixed(&page.bytes, name);
        });
    return WithOutcome(std::move(page), read);
  };
}

void Sleepers::Take(const Page& page, absl::FunctionRef<void(Reader*)> wake) {
  std::vector<Reader*> found;
  uint64_t last = cursor_;
  for (ByteReader in(page.bytes); !in.empty() && !empty();) {
    uint64_t revision = 0;
    std::string_view name;
    CHECK(in.ReadVarint(&revision) && in.ReadLengthPrefixed(&name));
    if (revision != last) cursor_ = std::exchange(last, revision);
    entries_.Visit(
        [name](const Entry& entry) {
          return entry.names->from <= name ? std::strong_ordering::equal
                                           : std::strong_ordering::greater;
        },
        [name](const Entry& entry) { return !entry.names->to || name < *entry.names->to; },
        [&found](const Entry& entry) { found.push_back(entry.reader); });
    for (Reader* const reader : found) wake(reader);
    found.clear();
  }
  cursor_ = page.cursor;
}

}  // namespace holdfast::history
