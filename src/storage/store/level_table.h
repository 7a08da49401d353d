// A batch that becomes one of LevelDB's tables at once, without passing its log and its skip list.
// Only for the .cc files of this folder and its tests.
//
// LevelDB has no call for that, so the batch is offered to its background thread:
//
//   1. The deletion of a reserved key, the mark, is written. It takes one sequence number.
//   2. The write buffer is closed, so LevelDB calls leveldb::BuildTable for it.
//   3. The linker sends that call here (--wrap, see the Makefile). The batch replaces the mark.
//      It gets the mark's sequence number, which is above those of the buffer's other records.
//   4. LevelDB syncs the table and names it in its manifest, as any other. No format changes.
//
// Readers and a crash see all of the batch from the end of step 4, and nothing before. A crash in
// between leaves the mark, which deletes nothing. An iterator keeps the tables that it began with,
// but a leveldb::Snapshot would see the batch appear, so stores take none.
#pragma once

#include <span>

#include "storage/store/store.h"

namespace leveldb {
class DB;
class Env;
class Status;
}  // namespace leveldb

namespace holdfast::storage {

// Whether the build has found leveldb::BuildTable.
#ifdef HOLDFAST_NO_BUILD_TABLE
inline constexpr bool kHasBuildTable = false;
#else
inline constexpr bool kHasBuildTable = true;
#endif

// As Store::WriteTable. `env`: that of `db`, and of no other. OK without `*is_written`: LevelDB
// hasn't called here, as one in a shared library wouldn't, and no record has changed.
// REQUIRES: nothing else is written to `db` meanwhile, nor after an error.
leveldb::Status WriteLevelTable(leveldb::DB* db, const leveldb::Env* env, const StoreBatch& batch,
                                std::span<const StoreChange> sorted, bool* is_written);

}  // namespace holdfast::storage
