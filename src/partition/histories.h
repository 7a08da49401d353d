// A partition's part of all histories (data/history/history.h): which revisions their changes get,
// how far these are closed, and where the past begins.
//
//     Partition::Emit ──RevisionIn──▶ effect ──once final──▶ recent() ──▶ readers, on any core
//
// All changes that a request makes in a history have one revision. A numbered history counts its
// transactions. The others take one from the clock, the same in all partitions of the request
// (docs/design.md#a-transaction-has-one-revision).
//
// A part of its partition, on that one's thread.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <vector>

#include "data/effect.h"
#include "data/history/history.h"
#include "data/history/past_removal.h"
#include "data/history/recent_changes.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;
struct Config;
struct Key;

// Whether the history has the keys of an etcd. By the options and not by the port, which the
// leader's node may lack. See etcd::PrefixOf.
bool IsKeyspaceOfEtcd(const Config& config, const data::History& history);

class Histories {
 public:
  Histories(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // What is final. Its readers may be on any thread.
  data::RecentChanges& recent() { return recent_; }
  const data::RecentChanges& recent() const { return recent_; }

  // ---- Transactions. REQUIRES: the partition leads.
  // The one that is under way.
  struct Transaction {
    uint64_t serial = 0;
    uint64_t revision = 0;     // for histories that aren't numbered; 0: none is drawn
    bool is_used = false;      // a change has that revision
    bool has_written = false;  // in a history; keys that it has found expired don't count
  };
  Transaction transaction;
  // What changes next is another one.
  void EndTransaction() { transaction = {transaction.serial + 1, 0, false, false}; }
  // Gives the next one a revision that is above all that any of them has made or closed.
  static void BeginTogether(const std::vector<Partition*>& partitions);
  // The revision of this transaction's changes in the history.
  uint64_t RevisionIn(const data::History& history, int64_t now_ms);
  // Runs a request that changes nothing in the end, so that the numbers which it draws come again.
  void TryOut(absl::FunctionRef<void()> request);
  // The history in which this effect is a change, which it is marked as then; else null.
  const data::History* Describe(data::Effect* effect, const Key& key, int64_t now_ms) const;
  // A distributed transaction has given a change in this history its revision.
  void NoteChange(uint32_t id, uint64_t revision);
  // Whether this leader has given a change in the history this revision, or one on either side of
  // it. A key with such a revision has a past record.
  bool HasGiven(const data::History& history, uint64_t revision) const;
  // The history goes on without its past, under another id: its database is flushed.
  void BeginAnew(data::History* history, uint32_t id, int64_t now_ms);
  // Memory is what the committed entries make, again.
  void ForgetUncommitted();
  // The map of databases has changed.
  void ForgetDropped();

  // The revision of the last change in memory, or where the history begins.
  uint64_t NewestOf(const data::History& history) const;
  // No change will have this revision or a lower one, whoever leads, once all entries so far are
  // final (docs/design.md#a-revision-is-closed-for-good). REQUIRES: the partition leads.
  void Close(uint64_t revision, int64_t now_ms);

  // ---- The past.
  // The history begins at this revision at the earliest. REQUIRES: the partition leads.
  void RaiseBegin(const data::History& history, uint64_t revision, int64_t now_ms);
  // What the store has, every now and then. The leader gives up what is due.
  void TakeFigures(std::vector<data::PastFigures> figures);
  // The same by the last figures: scripts may follow each other without a gap, but for Tick.
  // REQUIRES: the partition leads, and no request is suspended.
  void GiveUpDue();
  // What the past takes in the store: of one history, and of all.
  uint64_t PastBytes(uint32_t id) const;
  uint64_t PastBytes() const;

 private:
  // Of a history that this leader has changed.
  struct Ahead {
    uint64_t first = 0;
    uint64_t last = 0;
    uint64_t serial = 0;  // of the transaction that has it
  };

  void PutMarks(data::HistoryMarks marks, int64_t now_ms);

  Partition* const partition_;
  PartitionHost* const host_;
  absl::flat_hash_map<uint32_t, Ahead> ahead_;  // by id
  std::vector<data::PastFigures> figures_;
  data::RecentChanges recent_;
};

}  // namespace holdfast::engine
