// Histories of a node that was restored or recovered. Its clients may have seen changes that are
// lost, so each history begins anew, above all of them: an old cursor gets GONE, and not a gap.
// Blocks on the disk: tools only.
#pragma once

#include <cstdint>
#include <vector>

#include "base/status.h"
#include "data/history/history.h"
#include "storage/store/store.h"

namespace holdfast::data {

// A number above those that histories have had before this revision, also in another cluster that
// was made of the same backup: it grows by 256 in a millisecond, and has at most 14 digits.
constexpr uint64_t NumberAbove(uint64_t revision) { return revision >> 4; }
// Has the histories begin at `revision`, and numbered ones at NumberAbove it, or 10^9 above the
// last number that they have in `table`. `now_ms`: since 1970.
void BeginAbove(HistoryTable* table, uint64_t revision, int64_t now_ms);
// Makes the tables of partitions alike, which may be of different moments: histories stay that all
// have, with the order and the limits of the first. Returns the others. REQUIRES: there is a table.
std::vector<History> KeepCommonHistories(const std::vector<HistoryTable*>& tables);
// Raises the numbers in the table to those of the last changes that the store has.
Status NoteLastNumbers(storage::Store* store, HistoryTable* table);
// Gives the keys that the store has of these histories a past record each, as its only past.
// REQUIRES: number i of SELECT is its physical database i.
Status WriteFirstPast(storage::Store* store, const HistoryTable& table);

}  // namespace holdfast::data
