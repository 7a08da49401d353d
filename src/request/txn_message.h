// What the node that runs a distributed transaction asks of the partitions' leaders, and their
// answers (docs/design.md#a-distributed-transaction-latches-its-slots).
//
//     TxnLatch ──▶ it runs ─┬─ writes ──▶ TxnPrepare, but for one ──▶ TxnCommit ──▶ TxnResolve
//        ▲                 ├─ only reads ──▶ TxnCommit, to each
//        │                 ├─ gives up ──▶ TxnRelease
//        └── is called ◀───┴─ waits for keys ──▶ TxnWait; at last TxnLeave
//
// A partition that is prepared and hears nothing sends TxnCheck. All but a TxnCommit that writes
// may come twice. They travel in a PeerRequest and its reply, encoded by base/fields.h: the lists
// of fields, and the order of the steps, belong to kProtocolWithDistributedTxns.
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

namespace holdfast::engine {

using data::TxnId;

// Names a hold: the leader's term, and a revision above all that the partition had then.
using TxnTicket = std::pair<uint64_t, uint64_t>;

struct TxnKey {
  uint32_t db = 0;
  std::string name;
  bool needs_value = false;  // else its meta may do
  static auto Fields(auto& self) { return std::tie(self.db, self.name, self.needs_value); }
};

// A command that concerns the databases of each partition (Command::runs_in_each). The leader holds
// all slots and runs it on trial: what it would change is the partition's part.
struct TxnWhole {
  uint32_t db = 0;
  std::vector<std::string> args;
  uint8_t protocol = 2;
  uint64_t token = 0;  // ExecContext::NewToken, the same in each
  static auto Fields(auto& self) { return std::tie(self.db, self.args, self.protocol, self.token); }
};

// Holds the slots of the keys, in place of what the transaction has held there before.
struct TxnLatch {
  std::vector<TxnKey> keys;
  std::vector<WatchedKey> watched;
  bool writes = false;      // else others that only read may hold the slots as well
  bool may_wait = false;    // else it is answered kTaken
  bool needs_room = false;  // keys may be evicted for it
  bool no_touch = false;    // see Caller
  std::string once;         // the name of its receipt, if that is here
  uint64_t digest = 0;      // with that: see Once
  // A leader that vanished may have served it, under this mark (MarkOf), within so many ms.
  std::optional<std::pair<uint64_t, uint64_t>> mark;
  int64_t waited_ms = 0;
  std::optional<TxnWhole> whole;  // instead of keys
  static auto Fields(auto& self) {
    return std::tie(self.keys, self.watched, self.writes, self.may_wait, self.needs_room,
                    self.no_touch, self.once, self.digest, self.mark, self.waited_ms, self.whole);
  }
};

// Ends the hold. What is prepared stays.
struct TxnRelease {
  static auto Fields(auto&) { return std::tie(); }
};

// Turns the hold into a record of the log, which only TxnResolve ends.
struct TxnPrepare {
  TxnTicket ticket;
  uint64_t revision = 0;  // the largest of the transaction
  data::WriteSet part;
  uint32_t primary = 0;
  static auto Fields(auto& self) {
    return std::tie(self.ticket, self.revision, self.part, self.primary);
  }
};

// Of ONCE.
struct TxnReceipt {
  std::string name;
  int64_t keep_ms = 0;
  std::string value;
  static auto Fields(auto& self) { return std::tie(self.name, self.keep_ms, self.value); }
};

// Carries the part out and ends the hold, unless that has ended already.
struct TxnCommit {
  TxnTicket ticket;
  uint64_t revision = 0;
  data::WriteSet part;
  std::optional<TxnReceipt> receipt;
  std::vector<data::Dependency> prepared;  // the entries of all other partitions
  static auto Fields(auto& self) {
    return std::tie(self.ticket, self.revision, self.part, self.receipt, self.prepared);
  }

  bool writes() const { return part.changes() || receipt.has_value() || !prepared.empty(); }
};

// Carries out what these have prepared, or drops it.
struct TxnResolve {
  std::vector<TxnId> ids;
  std::optional<data::Dependency> committed;  // none: no
  static auto Fields(auto& self) { return std::tie(self.ids, self.committed); }
};

// Answered kYes, kNo for ever, or kTaken while it may yet be decided.
struct TxnCheck {
  static auto Fields(auto&) { return std::tie(); }
};

// Ends the hold, and has the request stand in the lines of these keys. It is answered when it is to
// be tried again, and keeps its place meanwhile.
struct TxnWait {
  TxnTicket ticket;
  uint32_t db = 0;
  std::vector<std::string> keys;
  std::vector<std::pair<std::string, int64_t>> due;  // see Wait
  uint8_t in_line = 0;                               // InLine, as it began to wait
  uint8_t goes_on = 0;                               // and as of this attempt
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

// Asks for the names of a session's keys. While the session is held it gets no further ones.
struct TxnSessionKeys {
  uint64_t number = 0;  // see data::SessionId
  uint16_t slot = 0;
  uint64_t since = 0;  // a revision behind that hold
  static auto Fields(auto& self) { return std::tie(self.number, self.slot, self.since); }
};

struct TxnMessage {
  using Step = std::variant<TxnLatch, TxnRelease, TxnPrepare, TxnCommit, TxnResolve, TxnCheck,
                            TxnWait, TxnLeave, TxnSessionKeys>;
  TxnId id;
  Step step;
  static auto Fields(auto& self) { return std::tie(self.id, self.step); }

  // Roughly.
  size_t MemoryBytes() const;
};

// A key as the partition has it while it is held.
struct TxnValue {
  std::string record;    // that of the store, with its whole value or head; empty: there is none
  bool is_cold = false;  // the record has only the meta
  std::string elements;  // data::ElementChanges that make the collection
  uint64_t waiters = 0;  // ExecContext::Waiters
  uint64_t in_turn = 0;  // ExecContext::WaitersInTurn
  bool is_due = false;   // ExecContext::IsDueToOthers
  // By token, as in data::WriteSet::Renewal; negative: it is over. Of its session, if it has one.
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
    kNotNow,  // no hold is given or prepared at present: as kNo, but who waits keeps his places
    kNo,      // the hold or the partition has ended: the request begins again
    kTaken,   // another one holds a slot
    kNeedsOneNode,  // the request can't run distributed
    kLast = kNeedsOneNode,
  };

  Verdict verdict = Verdict::kYes;
  uint64_t index = 0;  // an entry that is in force, and has what was done
  // The rest answers a TxnLatch.
  TxnTicket ticket = {};
  std::vector<TxnValue> values = {};  // one for each key
  std::vector<TxnHistory> histories = {};
  std::string receipt = {};  // its value; empty: there is none
  bool is_modified = false;  // a watched key
  bool lacks_memory = false;
  bool lacks_disk = false;
  bool lacks_receipts = false;  // once-max-memory
  // Of a TxnWhole: the command's reply, and whether it would change something.
  std::string reply = {};
  bool changes = false;
  std::vector<TxnKey> keys = {};  // answers TxnSessionKeys
  static auto Fields(auto& self) {
    return std::tie(self.verdict, self.index, self.ticket, self.values, self.histories,
                    self.receipt, self.is_modified, self.lacks_memory, self.lacks_disk,
                    self.lacks_receipts, self.reply, self.changes, self.keys);
  }
};

// How much of one partition's keys is sent to a distributed transaction at most, as they are in
// memory, and how much it may change there. More has leaders come together.
inline constexpr size_t kMostTxnValueBytes = size_t{4} << 20;
inline constexpr size_t kMostTxnChangeBytes = size_t{8} << 20;

// False for what AppendFields doesn't write, and for numbers of databases that there aren't.
[[nodiscard]] bool ReadTxnMessage(ByteReader* in, TxnMessage* message);
void AppendTxnMessage(std::string* out, const TxnMessage& message);
std::string EncodeTxnAnswer(const TxnAnswer& answer);
[[nodiscard]] bool DecodeTxnAnswer(std::string_view bytes, TxnAnswer* answer);

}  // namespace holdfast::engine
