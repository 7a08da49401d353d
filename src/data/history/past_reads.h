// Reads of one history's past, over all partitions that have some of it: each gives what memory has
// of it, and the rest from its store.
//
//     RecentChanges ── first ──┐
//                              ├──▶ merged by revision, or by name ──▶ is `begin` still below?
//     the store ────── then ───┘
//
// Memory lets go of a change only when the store has it, so in this order nothing is missed. The
// store loses records only behind a `begin` that memory knows already, so that is asked last.
//
// Any thread; with stores they block on the disk. REQUIRES, for all: the revisions that are asked
// for are closed in all sources (docs/design.md#a-revision-is-closed-for-good).
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "base/status.h"
#include "data/history/change.h"
#include "data/history/history.h"
#include "data/history/recent_changes.h"
#include "storage/store/store.h"

namespace holdfast::data {

// One partition's part of a history.
struct PastSource {
  const RecentChanges* recent = nullptr;
  uint32_t id = 0;
  storage::Store* store = nullptr;  // may be null for ReadChanges
};

// Unless it is kRead, what was visited doesn't count.
enum class PastOutcome : uint8_t { kRead, kGone, kNeedsStores };

struct ChangesWanted {
  uint64_t after = 0;
  uint64_t until = 0;
  bool with_values = true;  // else the value of a change may be missing
  bool with_previous = false;
  // The page ends with the transaction that comes to one of these. `most_seen` counts changes of
  // other names, too.
  uint64_t most_changes = UINT64_MAX;
  uint64_t most_bytes = UINT64_MAX;
  uint64_t most_seen = UINT64_MAX;
  // Changes in front of `begin` will do, as long as memory has them. REQUIRES: `after` isn't below
  // History::begin, in front of which memory has nothing.
  bool passes_begin = false;
};
struct ChangesPage {
  PastOutcome outcome = PastOutcome::kRead;
  uint64_t cursor = 0;  // all changes up to it were visited; above `after`, if `until` is
  uint64_t seen = 0;    // changes that it has looked at
};
// Visits changes in the order of their revisions, and those of one revision source by source.
// `previous`: what the key was before; null when it wasn't there, or that isn't wanted.
using VisitChange = absl::FunctionRef<void(const Change& change, const Change* previous)>;
Result<ChangesPage> ReadChanges(std::span<const PastSource> sources, const NameRange& names,
                                const ChangesWanted& wanted, VisitChange visit);

// The same with nothing but revision and name of all changes, so that no past record is read.
using VisitName = absl::FunctionRef<void(uint64_t revision, std::string_view name)>;
Result<ChangesPage> ReadChangedNames(std::span<const PastSource> sources,
                                     const ChangesWanted& wanted, VisitName visit);

// Visits the keys that were there as of the revision, by the changes that had set them, in the
// order of their names or in reverse, until `visit` returns false.
Result<PastOutcome> ReadKeys(std::span<const PastSource> sources, const NameRange& names,
                             uint64_t revision, bool reverse,
                             absl::FunctionRef<bool(const Change& change)> visit);

// The revision that a numbered history had at this time; none when that was before all that is
// known of it.
Result<std::optional<uint64_t>> NumberAt(const PastSource& source, const History& history,
                                         int64_t ms);
// The highest cursor, up to `until`, after which come all changes of this time and later ones; none
// when some of them may be removed or were never kept.
Result<std::optional<uint64_t>> CursorAt(std::span<const PastSource> sources,
                                         const History& history, int64_t ms, uint64_t until);

}  // namespace holdfast::data
