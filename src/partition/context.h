// What a data command sees: its arguments, the keys of its partition, and the reply it writes.
//
// A handler reads objects with Find…, changes them only through Put, Patch, SetExpiry, Delete and
// SetDatabases (which emit effects and apply them at once), and writes exactly one reply, unless it
// calls Block. It never waits: the reply is held back until everything that it depends on is
// committed (docs/design.md#replies-wait-for-gates). Loop thread of the owning core only.
#pragma once

#include <absl/functional/any_invocable.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/keyspace.h"
#include "data/split/repartition.h"
#include "partition/memory/cold_value.h"
#include "request/caller.h"
#include "request/command.h"
#include "request/errors.h"
#include "request/key_events.h"
#include "request/script_reads.h"
#include "resp/writer.h"
#include "transport/publication.h"

namespace holdfast::engine {

class LongRuns;
class Partition;
class LocalTxn;
struct Config;

// A key that was looked up. `object` is nullptr when the key doesn't exist (or has just expired).
// Changing a key through the context keeps `object` up to date.
struct Key {
  data::HashedKey hashed;
  uint32_t db = 0;                     // the number that SELECT takes
  data::Database* database = nullptr;  // that it stands for
  data::Object* object = nullptr;
  bool replaced = false;  // it was deleted by this command, so what replaces it is not a new key
  bool blessed = false;   // so was that one, and what replaces it is

  explicit operator bool() const { return object != nullptr; }
  bool Is(data::ObjectType type) const { return object != nullptr && object->type() == type; }
};

// What happens to a key's expiry time when its value is replaced.
struct Expiry {
  enum class Kind : uint8_t { kClear, kKeep, kAt };
  Kind kind = Kind::kClear;
  int64_t at_ms = 0;  // kAt: see data::Meta::expire_at_ms; not 0
  uint16_t session_slot = data::kUnknownSlot;

  static Expiry Clear() { return {}; }
  static Expiry Keep() { return {Kind::kKeep, 0}; }
  static Expiry At(int64_t ms) { return {Kind::kAt, ms}; }
  static Expiry WithSession(const data::SessionId& session) {
    return {Kind::kAt, -static_cast<int64_t>(session.number), session.slot};
  }
  // REQUIRES: kind != kKeep.
  void WriteTo(data::Meta* meta) const {
    meta->expire_at_ms = at_ms;
    meta->session_slot = session_slot;
  }
};

// How a blocked request stands in the lines of its keys.
enum class InLine : uint8_t {
  // What comes to the key is for the first request (BLPOP). While that one goes on waiting, those
  // behind it that wait in turn aren't tried: they would get nothing, either.
  kInTurn,
  // Each request is tried when the key changes: what one doesn't take may be for the next.
  kTogether,
  // As kInTurn, but for what has a time from which on it may be taken (BZMPOP … DUE). While one
  // finds nothing due, others that wait so aren't tried; those that take anything are.
  kWhenDue,
};

// The reply of a request that waits in vain.
enum class InVain : uint8_t { kNullArray, kNull, kAskAgain };  // the last one: TRYAGAIN
void WriteInVain(InVain in_vain, resp::Writer* writer);

// How a request waits (ExecContext::Block).
struct Wait {
  // A key, and when its first element is due: milliseconds since 1970 UTC; 0: never.
  struct Due {
    std::string_view key;
    int64_t at_ms = 0;
  };

  int64_t timeout_ms = 0;  // 0 = for ever
  // When the request begins to wait, this says how it stands in the lines. When it was tried and
  // goes on waiting, it says whether the requests behind it are tried.
  InLine in_line = InLine::kInTurn;
  InVain in_vain = InVain::kNullArray;
  bool needs_keys = false;  // it ends when one of its keys goes
  // Not empty: the arguments that it runs again with.
  std::vector<std::string> args = {};
  // Not empty: it runs again at these times, even if no key changes. Of kWhenDue: those of its keys
  // that exist.
  std::vector<Due> due = {};
};

// Writes a reply (ExecContext::Defer). It calls `give_way` often, which returns whether other
// requests have run meanwhile, and throws when the reply isn't wanted any more. `took_ns` follows
// the time that it has had. The job of a search may be unwound, and begun again.
using DeferredJob = absl::AnyInvocable<void(resp::Writer&, const int64_t& took_ns,
                                            absl::FunctionRef<bool()> give_way)>;

class ExecContext {
 public:
  // The longest reply of a command that may repeat the same data any number of times. Making a
  // longer one would hold up all other clients for seconds.
  static constexpr uint64_t kMaxRepeatedBytes = uint64_t{128} << 20;

  // `begin_ns`: the monotonic clock as the command begins.
  ExecContext(Partition* partition, const Request& request, const Caller& the_caller,
              resp::Writer* writer, int64_t begin_ns);
  ExecContext(const ExecContext&) = delete;
  ExecContext& operator=(const ExecContext&) = delete;

  const Command& command;
  const Args args;
  const Caller& caller;
  resp::Writer& reply;

  // The database that the client has selected.
  uint32_t db() const { return db_; }
  // Milliseconds since 1970 UTC; the same throughout a command or transaction.
  int64_t now_ms() const { return now_ms_; }
  // Whether what ends at this time is over already, so that it needn't be stored.
  bool IsOver(int64_t at_ms) const { return at_ms <= now_ms_ && !caller.from_source; }
  const Config& config() const;
  // How many bytes a request may write in a partition. A Redis that is followed has done so.
  uint64_t most_changes() const;
  // How long a reply may get before it is given up: as long as its client may have it waiting, and
  // kMaxRepeatedBytes at most. A script and a Redis that is followed are no such clients.
  uint64_t most_reply_bytes() const;
  // Ends the command with the error of that limit when changes that it is collecting are beyond it.
  // For commands whose changes may be far larger than their arguments and what is stored.
  void CheckChanges(const data::ElementChanges& changes) const;
  // With several partitions, the one that runs the command.
  Partition& partition() { return *home_; }

  // All that the request has, in the order of their slots.
  std::vector<Partition*> partitions() const;

  // Whether the command may use any key.
  bool HasAllKeys() const;
  // Whether the slot is in one of the request's partitions.
  bool HasSlot(uint16_t slot) const;
  // Whether a command that a script calls would have to wait for a distributed transaction.
  bool IsLatched(const Request& inner) const;
  // For a script that wants other keys, or those: returns when it may have all. Not empty: why it
  // can't.
  std::string_view ReachAllKeys();
  // Whether every key that a pattern of SORT ("weight_*") may name is in this partition: it has all
  // slots, or a hash tag in front of the star decides.
  bool OwnsNamesLike(std::string_view pattern) const;

  // ---- Reading. A key whose time has come is deleted first (the deletion is an effect, and the
  // reply waits for it), so callers never see an expired key.

  // Counts a keyspace hit or miss and marks the access.
  Key FindForRead(std::string_view name) { return Find(name, db(), true, true); }
  // Marks the access.
  Key FindForWrite(std::string_view name) { return Find(name, db(), false, true); }
  // Counts a keyspace hit or miss; TTL, TYPE and EXISTS don't count as use.
  Key FindToShow(std::string_view name) { return Find(name, db(), true, false); }
  // Does neither: OBJECT, DEBUG ….
  Key Peek(std::string_view name) { return Find(name, db(), false, false); }
  // For COPY, MOVE and RENAME: a key of any of SELECT's databases that is replaced or only looked
  // at. Its value may not be in memory, and come there during GiveWay: then find the key again.
  Key FindForWriteIn(uint32_t db, std::string_view name) {
    return Find(name, db, false, true, /*may_be_cold=*/true);
  }
  // For loops over keys args[first], args[first + step], …: called before the one at `i` is looked
  // up, brings the next few into the cache together. Only makes things faster.
  void LookAhead(size_t first, size_t i, size_t step) {
    if ((i - first) % (kLookAhead * step) == 0 && i + step < args.size()) Prefetch(i, step);
  }
  // The reply depends on the whole partition (KEYS, DBSIZE, SCAN …): waits for every entry so far.
  void DependsOnAll();

  // The key's data::Meta::expire_at_ms: milliseconds since 1970 UTC, 0 = never, or a session. For
  // locks and sessions see LeaseRemainingMs. REQUIRES: key.
  int64_t ExpireAt(const Key& key) const;
  // What lets another key end as this one does. REQUIRES: key.
  Expiry ExpiryOf(const Key& key) const;
  // REQUIRES: key is a lock or session, or ends with one. `token`: of one of several holders; 0: of
  // the last one.
  int64_t LeaseRemainingMs(const Key& key, uint64_t token = 0) const;
  // Whether the key has leases, of which none was over when the command began. Then it stays as it
  // is for the whole command, whose handler may hold it and look it up again. REQUIRES: key.
  bool LeasesLast(const Key& key) const;
  // The key ends with a session of another partition, which may last for longer than is known here:
  // that one is asked. True: the request has to wait for the key, and runs again with the answer.
  // A transaction or script waits in here; there true means that the handler has to return.
  // REQUIRES: key, and the command hasn't changed anything.
  [[nodiscard]] bool MustAskSession(const Key& key);
  // A session as the keys that end with it are to know it.
  data::SessionId SessionIdOf(const Key& session) const;
  // The locks and other keys that end with it, in all partitions that the request has.
  std::vector<Key> KeysOfSession(const Key& session);
  // How many one partition has of them at most.
  size_t CountOfSession(const Key& session) const;
  // What is left of the lease of a session of this partition, by its created revision; -1 when it
  // is gone for ever. REQUIRES: the partition has these slots, where its key was.
  int64_t SessionLeftMs(uint64_t created, const SlotRange& slots);

  // ---- Changing. Each gives the key a new revision and version and returns the revision.

  // Creates the key or replaces its value (and type). `raw`: see data::Meta. The fence of an
  // existing key is kept, and raised to `fence`. With `keep_revision`, revision and version of an
  // existing key of this type stay.
  uint64_t Put(Key* key, data::ObjectType type, std::string_view value, Expiry expiry,
               bool raw = false, uint64_t fence = 0, bool keep_revision = false);
  // Changes elements of a collection, and creates it when the key is missing. `head`: of the
  // collection as it is afterwards. Keeps expiry. REQUIRES: the key is missing or of this type;
  // `changes` is not empty and leaves an element, unless such a collection may be empty.
  // `made`: the collection as `changes` make it from nothing, if the command has it already;
  // REQUIRES: the key is missing. `keep_revision`: as for Put.
  uint64_t Change(Key* key, data::ObjectType type, const data::ElementChanges& changes,
                  std::string_view head, std::unique_ptr<data::Collection> made = nullptr,
                  bool keep_revision = false);
  // Gives a missing key the collection of `source`, with its expiry time, without visiting the
  // elements. With `moves` they are handed over, and the source must be deleted next; REQUIRES: it
  // isn't cold. Else the target's elements are in the store only until a later request wants them;
  // REQUIRES: not in a transaction or script.
  uint64_t Copy(Key* source, Key* target, bool moves);
  // Whether Copy may be used: what it leaves to the store is bounded, and both keys are in one
  // partition. Else false only in transactions and scripts, for small collections, or with a
  // database in memory: other requests have waited for room (Partition::Admit).
  bool MayCopy(const Key& source, const Key& target, bool moves) const;
  // Whether changes may have ElementChanges::Trim.
  bool MayTrim() const;
  // Rewrites a part of an existing string and marks it raw: the value becomes `new_size` bytes long
  // (cut, or zero bytes added), then `bytes` are written at `offset`. Keeps expiry.
  uint64_t Patch(Key* key, size_t offset, std::string_view bytes, size_t new_size);
  // Sets or removes the blessing of an existing key that has no lease.
  void Bless(Key* key, bool blessed);
  // Sets or removes (0) the expiry time, or the session, of an existing key that has no lease. With
  // `keep_revision`, revision and version stay.
  uint64_t SetExpiry(Key* key, Expiry expiry, bool keep_revision = false);
  uint64_t SetExpiry(Key* key, int64_t at_ms, bool keep_revision = false) {
    return SetExpiry(key, at_ms == 0 ? Expiry::Clear() : Expiry::At(at_ms), keep_revision);
  }
  // Deletes an existing key.
  uint64_t Delete(Key* key);
  // Gives the lease of a lock or session a new end, `ms` from now, on the leader's monotonic clock,
  // without an effect. REQUIRES: the recorded lease is at least `ms` long; of a lock with several
  // holders, that of `token`.
  void RenewLease(const Key& key, uint64_t token, int64_t ms);
  // A fencing token above all before it and below the revision of whatever is changed next.
  uint64_t NewToken();
  // Replaces the mapping of SELECT's databases (FLUSHDB, FLUSHALL, SWAPDB). `affected` is a bit set
  // of logical numbers whose contents change.
  void SetDatabases(const data::DatabaseMap& map, uint32_t affected);

  // Changes or, empty, removes what the partitions know of the Redis that they follow
  // (data/source_record.h). The first one knows all. To the others only the state matters.
  void SetSource(std::string_view record);

  // Tells clients that want events of this class (KeyEventClass) what this command has done to the
  // key, once that is committed. `event` is static. As a rule a command that takes the last element
  // tells of that and then of a "del".
  // `elements` are those of the key that it is about (AppendElement), when a client wants to know.
  void Notify(const Key& key, uint32_t event_class, std::string_view event,
              std::string_view elements = {});
  bool WantsElements(uint32_t event_class) const;

  // ---- Repartitions; see partition/partition_repartition.cc.
  // Ends the groups of all partitions that the request has.
  void SealPartitions(const data::Repartition& repartition);
  void DeclineRepartition(uint32_t id);

  // ---- Histories; see partition/histories.h.

  // Goes on in this one of the request's partitions, and waits for every entry that it has so far.
  void DependsOn(Partition* partition);
  // The same, and no later change there has this revision or a lower one.
  void CloseRevision(Partition* partition, uint64_t revision);
  // The same, and the history begins there at this revision at the earliest.
  void TrimHistory(Partition* partition, const data::History& history, uint64_t revision);
  // The reply names a revision. A transaction that has written to no history yet goes on above it,
  // though keys that it has found expired have that one.
  void GoOnAboveRevision();
  // Gives a string that was there before its history a first past value, with a new revision.
  void TakeIntoHistory(Key* key);
  // Puts a string of a numbered history, with the creation and version that it has in another
  // store. REQUIRES: the key is missing or a string; version > 0.
  void PutFromElsewhere(Key* key, std::string_view value, Expiry expiry, uint64_t created,
                        uint32_t version);

  // ---- Blocking.

  // The request waits until one of the keys changes, then runs again (caller.retry), in order of
  // arrival among those that wait for the key. REQUIRES: !caller.in_transaction; nothing was
  // replied; no effect was emitted; `keys` is not empty.
  void Block(std::span<const std::string_view> keys, Wait wait);
  // The last entry so far, what was done in this turn included. For a request that has waited for
  // copies: the last one when it came.
  uint64_t LastIndex() const;
  // The request waits until `copies` > 0 other nodes hold entry `index`, then runs again
  // (caller.retry), and at the latest after `timeout_ms` (0 = never).
  void BlockForCopies(uint64_t index, uint64_t copies, int64_t timeout_ms);
  // How many requests wait for the key, and how many of them hold up those behind them.
  size_t Waiters(const Key& key) const;
  size_t WaitersInTurn(const Key& key) const;
  // Something in the key is due, and requests that have waited for that are about to get it.
  bool IsDueToOthers(const Key& key) const;
  // How many elements the first key has beyond those of its partial copy (partition/txn/copies.h).
  uint64_t AbsentElements() const;

  // ---- Scripts.

  // Runs another command of this partition as a part of this one: their effects are in the same
  // entry, and this one's reply waits for whatever that one has seen. Appends its reply to `out` in
  // `protocol`. REQUIRES: WhyRefused doesn't refuse it.
  // `from_source`: see Caller.
  void RunInside(const Command& inner, Args inner_args, uint32_t db, int protocol, std::string* out,
                 bool from_source = false);
  // The request of the script that has called this command; null: none has.
  const Request* script() const;
  // This command answers with the error of an inner one, which was counted already.
  void ErrorIsCounted() { error_counted_ = true; }
  // Publishes when everything that the request has seen and done is committed, at the end of the
  // turn at the earliest. Messages leave in the order of the calls, and never if the effects are
  // lost.
  void PublishWhenCommitted(const transport::Publication& publication) {
    committed_.push_back(transport::Envelope::Of(publication));
  }
  // Why a command with these flags can't be taken now; empty when it can. May evict keys.
  std::string_view WhyRefused(uint32_t flags);

  // ---- Commands that take long; see partition/fiber/long_runs_commands.cc.
  // Asked by a handler that will look at so many elements, before it replies or changes anything.
  // True: it has to return, and runs again where GiveWay lets others in.
  [[nodiscard]] bool NeedsTime(uint64_t elements);
  // Called for each element, or for as much work as `elements` are: when the command has run for
  // long enough, other requests run before this returns. The keys that the command names stay as
  // they are meanwhile, and all keys when it names none. Once the command has changed something,
  // nobody else is let in. When leadership is lost, the handler ends here, by an exception.
  void GiveWay(uint64_t elements = 1) {
    if (gives_way_ && (steps_ += elements) >= steps_per_look_) LetOthersIn();
  }
  // Whether NeedsTime has found that it may.
  bool gives_way() const { return gives_way_; }
  // Gives way at once, to wait for something. REQUIRES: gives_way(); nothing was changed yet.
  void Pause();
  // For a read that has a snapshot; see partition/fiber/deferred_replies.h. The handler replies
  // nothing, and returns. After the monotonic `deadline_ms` the job runs before all others, and has
  // to end itself. REQUIRES: MayDefer().
  void Defer(DeferredJob job, int64_t deadline_ms = INT64_MAX);
  bool MayDefer() const;

  // ---- Replies.
  // The reply tells nothing of what the partition holds. So it doesn't wait for proof that this
  // node still leads, unless it is a part of a transaction.
  void TellsNoState() { tells_no_state_ = true; }
  void Error(std::string_view text) { reply.Error(text); }
  void ErrorArity();
  // Ends the command with this static error. What its transaction or script has changed is undone.
  [[noreturn]] static void Fail(std::string_view error) { throw Failure{error}; }
  // Whether the reply is longer than a client may have waiting, or than `most`. Then the handler
  // has to return, and an error replaces what it has written; what it has changed is taken back.
  // For commands that may repeat the same data many times: what is stored doesn't bound their
  // replies.
  [[nodiscard]] bool ReplyTooLong(uint64_t most = kMaxRepeatedBytes);
  // False, with an error replied, when the database is in memory only.
  [[nodiscard]] bool IsOnDisk(uint32_t db);
  // False, with WRONGTYPE replied, when the key exists and is not of this type.
  [[nodiscard]] bool IsOrMissing(const Key& key, data::ObjectType type);
  [[nodiscard]] bool IsStringOrMissing(const Key& key) {
    return IsOrMissing(key, data::ObjectType::kString);
  }
  // Replies the value of a string. Nothing may follow in the reply. A large one isn't copied, if
  // the reply leaves from this core.
  void ReplyString(const data::Object& object);
  // Reads args[i] as an integer; on failure replies `error` and returns false.
  [[nodiscard]] bool ParseInt(size_t i, int64_t* value, std::string_view error = kNotInteger);

  // ---- For the partition: what the reply waits for.
  uint64_t gate_index() const { return gate_index_; }
  bool blocked() const { return blocked_; }
  // The client is to be closed. Those of the node itself have no connection, and get the error.
  bool too_long() const { return too_long_ && !command.has(kInternal); }
  bool emitted() const { return emitted_; }
  // On a follower: the key has expired or is a lock, so only the leader can answer.
  bool needs_leader() const { return needs_leader_; }
  // Values that the handler looked for and that aren't in memory. From the first one on its changes
  // do nothing, its reply is wrong, and it has to run again.
  const std::vector<ColdValue>& wanted() const { return wanted_; }
  // Not empty: the handler has failed, by a limit that it met or by a fault of this server, and the
  // reply is this error. What was changed has to be taken back.
  std::string_view failure() const { return failure_; }

 private:
  friend class Partition;
  friend class WaitingRequests;
  static constexpr size_t kLookAhead = 16;  // keys

  Key Find(std::string_view name, uint32_t db, bool count, bool touch, bool may_be_cold = false);
  // Whether a key that was found hasn't expired. The leader deletes it if it has.
  bool StillThere(const Key& key);
  // If memory lacks what the command needs of the value, the key is missing for this run.
  void UseValue(Key* key);
  void Prefetch(size_t i, size_t step);
  data::HashedKey Hash(std::string_view name);
  void LetOthersIn();
  // MustAskSession in a transaction or script.
  bool AwaitSession(Partition* owner, const data::SessionId& session);
  LongRuns& runs() const;  // where it may be suspended
  // Thrown in the middle of a handler that can't go on, or whose outcome nobody wants any more.
  struct Failure {
    std::string_view error;  // static
  };
  struct Lost {};
  // Changes do nothing any more: a value is missing, or leadership is lost.
  bool ends_in_vain() const { return !wanted_.empty() || lost_; }
  void RunHandler();
  void RunTrapped();
  void NoteInternalError(std::string_view what, std::string_view stack);
  void PassOnKeyEvents();
  static data::Effect EffectOn(data::EffectKind kind, const Key& key);
  void Emit(data::Effect* effect, Key* key);
  // Ends the command when the key's history can't have what the effect makes.
  void CheckHistory(const data::Effect& effect, const Key& key);
  // With several partitions: goes on in the one that has the slot, or in this one.
  void GoTo(uint16_t slot);
  void GoTo(Partition* partition);
  Partition* OwnerOf(const Key& key) const;
  // The key ends with a session from now on, perhaps with one of another partition.
  void NoteSession(const data::SessionId& session);
  // The session is gone: so are its keys in the other partitions that the request has.
  void EndKeysElsewhere(const Partition* owner, const data::SessionId& session);

  Partition* const home_;
  Partition* partition_;           // with several, that of the last key that was looked up
  LocalTxn* local_txn_ = nullptr;  // null: the request has this partition only
  bool has_moved_ = false;         // GoTo was called
  const data::HashedKey* first_key_ = nullptr;  // see SharedWork
  std::vector<data::HashedKey> ahead_;  // the keys that were last prefetched, and the next of them
  size_t next_ahead_ = 0;
  const uint32_t db_;
  int64_t now_ms_;
  const int64_t begin_ns_;
  const size_t reply_begin_;  // in the bytes that `reply` writes to
  uint64_t gate_index_ = 0;
  bool emitted_ = false;
  bool saw_keys_ = false;
  bool saw_memory_ = false;   // a script: see Outcome
  bool read_inside_ = false;  // a script: it has run a command that only reads
  bool needs_leader_ = false;
  bool needs_round_ = false;
  bool tells_no_state_ = false;
  bool may_postpone_ = false;  // NeedsTime may ask for another run
  bool postponed_ = false;
  bool deferred_ = false;
  bool runs_again_ = false;  // its lookups were counted
  bool gives_way_ = false;
  bool lost_ = false;
  bool may_leave_value_ = false;  // see Partition::Execute
  bool leaves_value_ = false;
  uint64_t steps_ = 0;
  uint64_t steps_per_look_ = 64;  // at the clock
  int64_t paused_ns_ = 0;
  std::vector<ColdValue> wanted_;
  std::vector<KeyEvent> key_events_;
  bool blocked_ = false;
  bool too_long_ = false;
  bool error_counted_ = false;
  std::string_view failure_;
  // With a failure: the reply instead, if the command has changed nothing. Then what came before it
  // stays.
  std::string refusal_;
  std::vector<transport::Envelope> committed_;
  ScriptReads* reads_ = nullptr;  // of a script: where the keys that it reads are gathered
  // That a lookup has ended, with their partitions; their keys go behind the handler.
  std::vector<std::pair<Partition*, data::SessionId>> ended_sessions_;
  std::vector<std::string> blocked_keys_;
  Wait wait_;
  uint64_t blocked_index_ = 0;
  uint64_t blocked_copies_ = 0;  // not 0: it waits for so many copies, not for keys
};

}  // namespace holdfast::engine
