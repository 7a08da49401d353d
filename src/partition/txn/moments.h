// A leader's part in reads that see one moment of several partitions (request/moment_step.h).
//
// A *mark* stands for the names of a database's keys, or for the keys of one index. It lasts until
// a write changes those, and all their readers share it. Marks alone make the result right.
//
// A *pause* holds such writes from a reader's mark to its read, so that the read succeeds. It may
// end at any time. Readers and writers take turns:
//
//     a write                 waits until no pause concerns it. Renewals never wait
//     a reader that marks     waits while writes do, unless it is older than a reader that pauses
//     a local transaction     waits only for older readers, since it needs all its partitions
//
// Every wait is for an older reader, so there is no cycle.
//
// A member of its partition. Only the thread that holds the partition's core lock.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/effect.h"
#include "partition/wait/admission.h"
#include "partition/wait/wait_queue.h"
#include "request/command.h"
#include "request/moment_step.h"
#include "resp/writer.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;
struct Key;

class Moments {
 public:
  Moments(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // Whether there is no mark and no pause.
  bool empty() const { return scopes_.empty(); }

  // ---- For readers.
  // Partition::Admit, for a step.
  Admission Admit(const Origin& origin, const Request& request, const MomentStep& step);
  // Takes a step. True: the command has to run now. False: the step has its reply.
  [[nodiscard]] bool Take(const Request& request, const MomentStep& step, resp::Writer* reply);

  // ---- For writers.
  // Whether the requests have to wait for a reader.
  bool Pauses(const Origin& origin, std::span<const Request> requests) const;
  // The same for the latch of a distributed transaction that writes.
  bool PausesLatches() const;
  // Partition::Hold, for the verdicts kPause and kPausedWrites.
  void Hold(Admission admission, HeldRequest request);
  // Ends the marks that the effect concerns. REQUIRES: it isn't applied yet.
  void NoteEffect(const data::Effect& effect, const Key& key);
  // Ends all marks.
  void NoteChangeOfAll();

  void Tick(int64_t now_ms);
  // Called when the partition loses its leadership.
  void Forget();

 private:
  struct Pause {
    // Both are monotonic.
    int64_t reader_began_ms = 0;
    int64_t until_ms = 0;
    bool outlasts_run = false;  // the read is queued behind a long command, and writes behind it

    bool Lasts(int64_t now_ms) const { return outlasts_run || now_ms < until_ms; }
  };
  // What readers look at.
  struct Scope {
    uint32_t db = 0;
    std::string index;    // its name; empty: the names of all keys
    uint64_t ticket = 0;  // 0: it has no mark
    // By MomentStep::reader. One that has run out stays until its read, and so keeps the mark.
    std::map<uint64_t, Pause> pauses = {};
  };

  Scope& ScopeOf(const Request& request);
  bool HasKey(const Scope& scope, uint32_t db, std::string_view name) const;
  bool MayChange(const Request& request, const Scope& scope) const;
  // Whether a pause lasts whose reader has this name or a higher one.
  bool HasPauseFrom(uint64_t reader) const;
  bool IsAwaited() const;

  Partition* const partition_;
  PartitionHost* const host_;
  std::vector<Scope> scopes_;  // at most one for each database and each index
};

}  // namespace holdfast::engine
