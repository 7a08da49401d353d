// The steps of two-phase commit, which a coordinator sends to the participants' leaders, and their
// answers (docs/design.md#a-distributed-transaction-latches-its-slots). The *primary* is the
// participant whose log gets the commit record.
//
//     TxnLatch ──▶ run ─┬─ writes ──▶ TxnPrepare ──▶ TxnCommit, to the primary ──▶ TxnResolve
//        ▲              ├─ only reads ──▶ TxnCommit, to each participant
//        │              ├─ gives up ──▶ TxnRelease
//        └── woken ◀────┴─ waits for keys ──▶ TxnWait; at the end TxnLeave
//
// TxnPrepare and TxnResolve go to all participants but the primary. A participant whose intent
// stays unresolved sends TxnCheck to the primary. Any step may be sent twice, except a TxnCommit
// that writes. Steps travel in a PeerRequest and answers in its reply, encoded by base/fields.h:
// the lists of fields, and the order of the steps in TxnMessage, belong to the protocol
// (base/protocol.h). A `more`, and the notes of a commit, follow the rest if there are any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "data/txn_records.h"
#include "request/caller.h"
#include "request/key_part.h"
#include "request/named_attempt.h"

namespace holdfast::engine {

using data::TxnId;

// The name of a latch: the leader's term, and a revision above all that the partition had at the
// grant.
using TxnTicket = std::pair<uint64_t, uint64_t>;

struct TxnKey {
  uint32_t db = 0;
  std::string name;
  bool needs_value = false;  // false: the key's meta may be enough
  static auto Fields(auto& self) { return std::tie(self.db, self.name, self.needs_value); }
};

// A command that concerns the databases of every partition (Command::runs_in_each). Each
// participant latches all its slots and runs the command on trial. The changes of that run are its
// write set.
struct TxnWhole {
  uint32_t db = 0;
  std::vector<std::string> args;
  uint8_t protocol = 2;
  uint64_t token = 0;  // ExecContext::NewToken, the same in all participants
  static auto Fields(auto& self) { return std::tie(self.db, self.args, self.protocol, self.token); }
};

// Latches the slots of the keys and reads the keys. Replaces the transaction's earlier latch there.
struct TxnLatch {
  std::vector<TxnKey> keys;
  std::vector<WatchedKey> watched;
  bool writes = false;    // false: other readers may latch the same slots
  bool may_wait = false;  // false: a taken slot is answered with kTaken at once
  // Keys may be evicted to make room. False: the answer tells of the lack of spare room instead
  // (request/room_claim.h).
  bool needs_room = false;
  bool no_touch = false;  // see Caller
  std::string once;       // the name of the request's receipt, if this partition keeps it
  uint64_t digest = 0;    // goes with `once`; see Once
  // The mark (MarkOf) under which a lost leader may have served the request, within the last
  // `waited_ms`.
  std::optional<std::pair<uint64_t, uint64_t>> mark;
  int64_t waited_ms = 0;
  std::optional<TxnWhole> whole;  // instead of keys
  static auto Fields(auto& self) {
    return std::tie(self.keys, self.watched, self.writes, self.may_wait, self.needs_room,
                    self.no_touch, self.once, self.digest, self.mark, self.waited_ms, self.whole);
  }

  struct More {
    // By position in `keys`, in rising order: what is needed of a collection, unless that is all.
    std::vector<std::pair<uint64_t, KeyPart>> parts;
    std::vector<std::pair<std::string, uint64_t>> receipts;  // like `once` and `digest`
    // With `whole`, unless the user may do everything: Caller::acl_user and acl_revision.
    std::optional<std::pair<std::string, uint64_t>> user = {};
    static auto Fields(auto& self) { return std::tie(self.parts, self.receipts, self.user); }
  };
  std::optional<More> more;  // it also says that keys may be in a database in memory
};

// Releases the latch. An intent stays.
struct TxnRelease {
  static auto Fields(auto&) { return std::tie(); }
};

// Turns the latch into an intent: a record in the log, which only TxnResolve removes.
struct TxnPrepare {
  TxnTicket ticket;
  uint64_t revision = 0;  // the transaction's largest revision
  data::WriteSet write_set;
  uint32_t primary = 0;
  static auto Fields(auto& self) {
    return std::tie(self.ticket, self.revision, self.write_set, self.primary);
  }
};

// The receipt of a request with ONCE that runs alone. Those of a shared transaction are effects of
// their slots' write sets.
struct TxnReceipt {
  std::string name;
  int64_t keep_ms = 0;
  std::string value;
  static auto Fields(auto& self) { return std::tie(self.name, self.keep_ms, self.value); }
};

// What became of a member that another node has sent to the coordinator as a named attempt.
struct TxnNote {
  NamedAttempt attempt;
  std::vector<std::string> replies;  // empty: they must not be logged
  bool has_effects = false;
  bool may_write = false;
  static auto Fields(auto& self) {
    return std::tie(self.attempt, self.replies, self.has_effects, self.may_write);
  }
};

// Applies the write set and releases the latch. If writes(), the same entry gets the commit record.
// Answered with kNo if the latch has ended already, and with kClosed if an attempt is closed.
struct TxnCommit {
  TxnTicket ticket;
  uint64_t revision = 0;
  data::WriteSet write_set;
  std::optional<TxnReceipt> receipt;
  std::vector<data::Dependency> prepared;  // the entries with the other participants' intents
  static auto Fields(auto& self) {
    return std::tie(self.ticket, self.revision, self.write_set, self.receipt, self.prepared);
  }

  std::vector<TxnNote> notes = {};  // of attempts whose home is the primary

  bool writes() const {
    return write_set.changes() || receipt.has_value() || !prepared.empty() || !notes.empty();
  }
};

// Applies or drops the intents of these transactions.
struct TxnResolve {
  std::vector<TxnId> ids;
  // The primary's entry with the commit records; nullopt: abort.
  std::optional<data::Dependency> committed;
  static auto Fields(auto& self) { return std::tie(self.ids, self.committed); }
};

// Checks a transaction's status at its primary. kYes: committed. kNo: aborted, for good. kTaken:
// still latched, so it may yet commit.
struct TxnCheck {
  static auto Fields(auto&) { return std::tie(); }
};

// Releases the latch, and puts the request into the queues of these keys. The answer comes when the
// request should be tried again. The request keeps its places until TxnLeave.
struct TxnWait {
  TxnTicket ticket;
  uint32_t db = 0;
  std::vector<std::string> keys;
  std::vector<std::pair<std::string, int64_t>> due;  // see Wait
  uint8_t in_line = 0;                               // InLine, when the request began to wait
  uint8_t goes_on = 0;                               // InLine, as of this attempt
  bool needs_keys = false;
  int64_t waited_ms = 0;
  static auto Fields(auto& self) {
    return std::tie(self.ticket, self.db, self.keys, self.due, self.in_line, self.goes_on,
                    self.needs_keys, self.waited_ms);
  }
};

struct TxnLeave {
  static auto Fields(auto&) { return std::tie(); }
};

// Asks for the names of a session's keys. A latched session gets no further keys.
struct TxnSessionKeys {
  uint64_t number = 0;  // see data::SessionId
  uint16_t slot = 0;
  uint64_t since = 0;  // a revision from the grant of that latch
  static auto Fields(auto& self) { return std::tie(self.number, self.slot, self.since); }
};

struct TxnMessage {
  using Step = std::variant<TxnLatch, TxnRelease, TxnPrepare, TxnCommit, TxnResolve, TxnCheck,
                            TxnWait, TxnLeave, TxnSessionKeys>;
  TxnId id;
  Step step;
  static auto Fields(auto& self) { return std::tie(self.id, self.step); }

  // An estimate.
  size_t MemoryBytes() const;
};

// A latched key, as its participant has it.
struct TxnValue {
  std::string record;    // the store's record, with the whole value or its head; empty: no such key
  bool is_cold = false;  // the record has only the meta
  std::string elements;  // data::ElementChanges that make the collection, or a partial copy
  uint64_t waiters = 0;  // ExecContext::Waiters
  uint64_t in_turn = 0;  // ExecContext::WaitersInTurn
  bool is_due = false;   // ExecContext::IsDueToOthers
  // The time left of each lease, by token as in data::WriteSet::Renewal. A key that ends with a
  // session has the session's time. Negative: the lease is over.
  std::vector<std::pair<uint64_t, int64_t>> left_ms;
  static auto Fields(auto& self) {
    return std::tie(self.record, self.is_cold, self.elements, self.waiters, self.in_turn,
                    self.is_due, self.left_ms);
  }
};

// A history that has one of the keys.
struct TxnHistory {
  uint32_t db = 0;
  std::string prefix;
  uint64_t keep_ms = 0;
  uint64_t newest = 0;  // Histories::NewestOf
  static auto Fields(auto& self) {
    return std::tie(self.db, self.prefix, self.keep_ms, self.newest);
  }
};

struct TxnAnswer {
  enum class Verdict : uint8_t {
    kYes,
    // The partition grants no latches or intents now. Retry as after kNo; a blocked request stays
    // in its queues. To a TxnCommit: a member's named attempt may not run any more.
    kClosed,
    kNo,            // the latch has ended, or the partition is sealed: the request starts over
    kTaken,         // another transaction has one of the slots
    kNeedsOneNode,  // the request can't run distributed
    kLast = kNeedsOneNode,
  };

  Verdict verdict = Verdict::kYes;
  uint64_t index = 0;  // a final entry that contains the step's changes
  // The fields from here to `changes` answer a TxnLatch.
  TxnTicket ticket = {};
  std::vector<TxnValue> values = {};  // one for each key
  std::vector<TxnHistory> histories = {};
  std::string receipt = {};  // the receipt's value; empty: there is none
  bool is_modified = false;  // a watched key was modified
  bool lacks_memory = false;
  bool lacks_disk = false;
  bool lacks_receipts = false;  // once-max-memory is reached
  // For a TxnWhole: the command's reply, and whether the command would change something.
  std::string reply = {};
  bool changes = false;
  std::vector<TxnKey> keys = {};  // answers TxnSessionKeys
  static auto Fields(auto& self) {
    return std::tie(self.verdict, self.index, self.ticket, self.values, self.histories,
                    self.receipt, self.is_modified, self.lacks_memory, self.lacks_disk,
                    self.lacks_receipts, self.reply, self.changes, self.keys);
  }

  struct More {
    std::vector<uint64_t> modified;                             // positions in TxnLatch::watched
    std::vector<std::pair<std::string, std::string>> receipts;  // those that exist: name and value
    uint32_t in_memory = 0;                                     // see data::DatabaseMap
    std::vector<uint16_t> taken;                                // with kTaken: the slots
    static auto Fields(auto& self) {
      return std::tie(self.modified, self.receipts, self.in_memory, self.taken);
    }
  };
  std::optional<More> more = {};  // answers TxnLatch::more
};

// The most bytes of values that one participant sends, measured in memory, and the most bytes of
// effects that it takes. A larger request needs colocated leaders.
inline constexpr size_t kMostTxnValueBytes = size_t{4} << 20;
inline constexpr size_t kMostTxnChangeBytes = size_t{8} << 20;

// False for bytes that AppendTxnMessage doesn't write, and for database numbers out of range.
[[nodiscard]] bool ReadTxnMessage(ByteReader* in, TxnMessage* message);
void AppendTxnMessage(std::string* out, const TxnMessage& message);
std::string EncodeTxnAnswer(const TxnAnswer& answer);
[[nodiscard]] bool DecodeTxnAnswer(std::string_view bytes, TxnAnswer* answer);

}  // namespace holdfast::engine
