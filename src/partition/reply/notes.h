// The notes in a partition's log, by which another node learns what became of a request that it has
// forwarded (docs/design.md#a-forwarded-write-leaves-a-note).
//
//     leader   runs a named attempt ──▶ its replies, in the entry with its effects
//              hears a recall ──▶ refuses these attempts ──▶ logs the recall when none is suspended
//     copy     an entry is final ──▶ the notes of this node go to their origins, and so does the
//                                    end of a term. All are kept for a while
//
// These rules hold, and are checked:
// - An attempt gets its note in the term that it names.
// - No attempt gets a note behind the recall that covers it.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include "partition/open_batch.h"
#include "partition/outcome.h"
#include "partition/reply/idle_replies.h"
#include "partition/reply/kept_notes.h"
#include "request/named_attempt.h"
#include "request/txn_message.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;
struct PeerRequest;

class Notes {
 public:
  // Longer replies aren't logged.
  static constexpr size_t kMostReplyBytes = size_t{1} << 20;
  // The origins that a leader remembers in one term. A further one can't recall its attempts.
  static constexpr size_t kMostOrigins = 16 * 1024;
  // A connection's write follows its reads closely, or they have been answered.
  static constexpr int64_t kIdleRepliesMs = 2000;

  Notes(Partition* partition, PartitionHost* host, OpenBatch* batch)
      : partition_(partition), host_(host), batch_(batch) {}

  // ---- At the leader of the attempts' home.
  // Whether the attempt may begin to run now.
  bool MayRun(const NamedAttempt& attempt) const;
  // Whether it has a name, and may not.
  bool Refuses(const NamedAttempt& attempt) const;
  // Whether it is a write behind replies that could be lost, and that the log can't take along.
  bool AwaitsEarlierReplies(const PeerRequest& request);
  // Adds the note of an attempt that has just run to the open batch.
  void AddReplies(const NamedAttempt& attempt, std::span<const std::string> replies,
                  const Outcome& outcome);
  // The same for one that has changed nothing. Its note waits for a write of its connection.
  void KeepIdleReplies(const NamedAttempt& attempt, std::span<const std::string> replies,
                       const Outcome& outcome);
  // Adds the note of a member of the distributed transaction that has just committed.
  void AddMember(const TxnNote& member);
  // Remembers an attempt that has changed only keys in memory, and so has no entry. False: there is
  // no room for that, and it needs a note.
  [[nodiscard]] bool RememberWriteInMemory(const NamedAttempt& attempt);
  // Those keys are lost at an election, but not at a recall, a seal or a handover. So the log has
  // to tell of such attempts before any of these.
  bool has_unlogged_writes() const { return has_unlogged_writes_; }
  void AddWritesInMemory();
  // Returns the answer, if the recall asks for one and it can be given now.
  std::optional<NotesAnswer> TakeRecall(const Recall& recall);
  // The partition is sealed or leads no more, which closes all attempts.
  void Forget();
  // What a former leader has added behind this entry may never be final.
  void ForgetAfter(uint64_t index);
  // Between two requests.
  void Tick(int64_t now_ms);

  // ---- At each copy, as entries become final.
  // Comes before the entries behind this one are applied.
  void BeforeEntries(uint64_t applied_index);
  void Hear(const data::Note& note, uint64_t index, const SharedBytes& payload);
  // Passes on what was heard. `term`: that of the last final entry.
  void TellOrigins(uint64_t term);
  // A snapshot has taken the place of entries.
  void TellOfGap();

 private:
  // The highest numbers of an origin's attempts; 0: none.
  struct Numbers {
    uint64_t recalled = 0;
    uint64_t logged_recall = 0;
    uint64_t final_recall = 0;
    uint64_t unlogged_write = 0;  // in memory, since AddWritesInMemory
  };

  bool IsOfThisTerm(const NamedAttempt& attempt) const;
  Numbers NumbersOf(uint64_t origin) const;
  // Null: it is new, and there are too many.
  Numbers* FindOrAdd(uint64_t origin);
  void CheckIsOpen(const NamedAttempt& attempt) const;
  // The result is valid until the next call.
  std::string_view Encode(data::NoteKind kind, const NamedAttempt& attempt,
                          std::span<const std::string> replies = {});
  void AddEarlierReplies(const NamedAttempt& write);
  void Keep(const data::Note& note, uint64_t index);
  void Add(std::string_view note);
  void BeginRecall(const NamedAttempt& last);
  void AddRecalls();

  Partition* const partition_;
  PartitionHost* const host_;
  OpenBatch* const batch_;

  std::map<uint64_t, Numbers> origins_;  // those with a recall or a write in memory in this term
  bool has_unlogged_writes_ = false;
  std::set<uint64_t> unlogged_recalls_;  // their origins
  IdleReplies idle_;
  int64_t aged_ms_ = 0;  // see IdleReplies::Age
  std::string encoded_;

  // Those of nodes without a copy, and those of the others, which seldom ask.
  KeptNotes asked_for_{size_t{4} << 20, 30'000};
  KeptNotes others_{size_t{1} << 20, 10'000};
  LogNews news_;
  uint64_t final_term_ = 0;  // that of the last final entry
  uint64_t told_open_term_ = 0;
};

}  // namespace holdfast::engine
