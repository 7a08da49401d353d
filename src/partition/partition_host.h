// What a partition needs of the core that it lives on. A simulation and tests have hosts of their
// own.
#pragma once

#include <absl/functional/any_invocable.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "config/config.h"
#include "data/keyspace.h"
#include "data/store/persist.h"
#include "data/store/record.h"
#include "partition/fiber/slices.h"
#include "partition/memory/cold_value.h"
#include "partition/memory/parcel.h"
#include "partition/stats.h"
#include "partition/wait/blocking.h"
#include "raft/types.h"
#include "request/caller.h"
#include "request/command.h"
#include "request/errors.h"
#include "request/key_events.h"
#include "request/peer_request.h"
#include "request/txn_message.h"
#include "transport/publication.h"

namespace holdfast::engine {

// What a partition reads again from its store after it stepped down with uncommitted effects.
struct RebuildRequest {
  bool whole = false;             // everything, not only `keys`
  std::vector<std::string> keys;  // of meta records, each once
  data::ListRead lists = {};      // what to read of those that are lists
};
struct Rebuilt {
  std::unique_ptr<data::Keyspace> keyspace;  // set when everything was asked for
  std::vector<data::StoredRecord> records;   // else one for each key, in their order
};

// Values that a partition wants back in memory.
struct ValueRequest {
  // Comes back with the values. They aren't wanted if the partition has another period by then.
  uint64_t period = 0;
  // What has been handed to Persist so far has to be in the store first.
  bool after_flush = false;
  std::vector<ColdValue> values;
};
struct LoadedValues {
  uint64_t period = 0;
  std::vector<ColdValue> values;            // as requested
  std::vector<data::StoredRecord> records;  // in the order of the request
};
// Answers a request, on a thread that may block. Fails as data::ReadRecords does.
Status ReadValues(storage::Store* store, ValueRequest request,
                  const data::CollectionOptions& options, LoadedValues* loaded);

// Called by the thread that holds the partition's core lock: the core's own thread, or another
// core's.
class PartitionHost {
 public:
  virtual ~PartitionHost() = default;
  // nullptr in a simulation.
  virtual class CoreState* core() { return nullptr; }
  virtual const Config& config() const = 0;
  virtual const Clock& clock() const = 0;
  virtual CoreStats* stats() = 0;
  // Wall clock, milliseconds since 1970 UTC; may be read once for several commands of a turn.
  virtual int64_t NowMs() = 0;
  // A command has run for `ns` nanoseconds and answered `reply`: statistics and slow log.
  virtual void CommandDone(const Request& request, const Caller& caller, int64_t ns,
                           std::string_view reply) = 0;
  // A command was refused before it ran, with `error`.
  virtual void CommandRejected(const Command& command, std::string_view error) = 0;
  // Work that no client asked for has taken `ns` nanoseconds: for LATENCY.
  virtual void NoteLatency(std::string_view, int64_t) {}
  // Bytes of memory that the process uses for data, all cores together.
  virtual uint64_t UsedMemory() const = 0;
  // Free disk space is below disk-reserve-bytes (docs/pitfalls.md P43).
  virtual bool DiskIsFull() const = 0;
  // So is the part of that reserve which the results of jobs may take (request/room_claim.h).
  virtual bool LacksSpareDisk() const { return DiskIsFull(); }
  // More waits to be written to the stores than should, or more of what writes publish waits for
  // other nodes: writes wait as well.
  virtual bool StoreIsBehind() const { return false; }
  // Whether light writes pass nevertheless (request/room_claim.h).
  virtual bool TakesLightWrites() const { return false; }
  // `asking` has nothing left to evict, and memory is above maxmemory: evicts at most `max_keys`
  // keys from the core's other partitions, and has other cores evict theirs. False when there is
  // nothing to evict anywhere.
  virtual bool EvictElsewhere(class Partition* asking, size_t max_keys) = 0;
  // Memory is above maxmemory: the same, but only of keys that are worth clearly less than those of
  // `asking`. False when that doesn't make room.
  virtual bool EvictLessUsed(class Partition* /*asking*/, size_t /*max_keys*/) { return false; }
  // False while maxmemory or its policy may be older than what this node has acknowledged.
  virtual bool MayEvict() const { return true; }
  // Whether any partition of this node has keys of this rank that the policy may take, whichever
  // node leads. REQUIRES: it isn't the last rank.
  virtual bool HasVictims(EvictionRank /*rank*/) const { return false; }
  virtual bool ActiveExpireEnabled() const = 0;
  // Bytes of memory that receipts take on this node, all cores together
  // (partition/reply/receipts.h).
  virtual uint64_t ReceiptBytes() const { return 0; }
  // Whether every member speaks this protocol version (base/protocol.h).
  virtual bool AllRead(uint16_t) const { return true; }
  // Whether forwarded writes get names and notes. Only the simulation does without, since notes
  // would hide faults of the safeguards that unnamed attempts rely on.
  virtual bool UsesNotes() const { return true; }
  // The nodes in standby zones.
  virtual std::span<const raft::NodeId> standbys() const { return {}; }
  // The error for a client that names this database; empty: there is one.
  std::string_view WhyNoDatabase(int64_t db) const {
    if (db < 0 || db >= config().databases) return "ERR DB index is out of range";
    return {};
  }
  // Hands a finished reply to its client, on whatever core.
  virtual void Deliver(const ReplyAddress& address, std::string bytes) = 0;
  // Asks the caller's core whether its client still waits. That core calls `done` later, on its own
  // thread.
  virtual void AskPresence(const Caller&, absl::AnyInvocable<void(Presence)> /*done*/) {}
  // Of the replies that are written in slices on this core.
  SliceLengths slice_lengths;
  // Hands it to the subscribers of all nodes. `age_ms`: since it was published first.
  virtual void Publish(transport::Envelope, int64_t /*age_ms*/) {}
  // An event of a key is committed: publishes it to subscribers.
  virtual void PublishKeyEvent(const KeyEvent&) {}
  // Reports that this partition has published all events before these joint ones or, unless
  // `is_final`, that their transaction has aborted here. Partition::EndJointEvents follows.
  virtual void JoinKeyEvents(const std::shared_ptr<JointKeyEvents>&, bool /*is_final*/) {}

  // The client `reader` of this core has read the request's keys, and seen all changes up to
  // `seen`.
  virtual void NoteRead(uint64_t /*reader*/, const Request&, const ChangePosition& /*seen*/) {}
  // A script of that client has ended, which has reported each of its reads in that way.
  virtual void NoteScriptReads(uint64_t /*reader*/, std::shared_ptr<const ScriptReads>) {}
  // Replies of this core's client may leave.
  virtual void WakeClient(uint64_t client) = 0;
  // The partition lost its leadership. Replies of this core's clients that wait for it go to its
  // gates' queue if they can outlive that (Forwarding::OnStepDown), and else become errors.
  virtual void GatesLost(class Partition* partition) = 0;
  // The request has done nothing and can't be done here: the partition lost its leadership while it
  // waited. One that has run and is undone has no command.
  virtual void Requeue(BlockedRequest request) = 0;
  // The partition leads from now on, or follows another node.
  virtual void StandingChanged(class Partition* partition) = 0;
  // The name of this process in the notes of logs (request/named_attempt.h); 0: it has none.
  virtual uint64_t process_name() const { return 0; }
  // Takes the news to the routers that they concern, in the order of the calls.
  virtual void TellOrigins(LogNews) {}
  // A parent has made progress towards its final seal (data/split/repartition.h).
  virtual void RepartitionGoesOn() {}
  // A partition follows, and lacks changes that were acknowledged a while ago.
  virtual void FellBehind() {}
  // Reads the state as of the last entry handed to Persist from the store, and then calls
  // partition->TakeRebuilt, on this loop, later.
  virtual void Rebuild(class Partition* partition, RebuildRequest request) = 0;
  // Reads values from the store, and then calls partition->TakeValues on this loop, later.
  virtual void LoadValues(class Partition* partition, ValueRequest request) = 0;
  // Committed entries, for the store. `job` continues where the last one ended.
  virtual void Persist(class Partition* partition, data::PersistJob job) = 0;
  // The buffer with the bytes of an argument, if they are in one that nobody else needs any more
  // and that holds little else.
  virtual std::shared_ptr<std::string> BufferOf(std::string_view /*argument*/) { return nullptr; }
  // Has ApplyQueue::Resolve called once, when another partition has committed more.
  virtual void WaitsForOthers(class Partition*) {}
  // Whether another core's thread holds the core lock (engine/core_lock.h).
  virtual bool locked_by_other() const { return false; }
  // Whether entries may become final now: on the core's own thread, or on one that acts for it.
  virtual bool may_commit() const { return true; }
  // Wakes the partitions that wait in WaitsForOthers, since a partition has committed more.
  virtual void TellWaiting() {}
  // The partition has something to do at the end of this turn.
  virtual void NeedsTurnEnd(class Partition* partition) = 0;
  // Calls `work` under the core locks of all these partitions. Must not be called from code that is
  // using a partition.
  virtual void WithCoresLocked(const std::vector<class Partition*>&,
                               absl::FunctionRef<void()> work) {
    work();
  }
  // All partitions of the keyspace, for a local transaction; empty if none can have them all now.
  virtual std::vector<class Partition*> AllPartitions() { return {}; }
  // Whether a request can reach other partitions from here, although other nodes may lead some of
  // them now.
  virtual bool MayRunLocalTxn() const { return false; }
  // EngineHost::ColocateLeaders, for all partitions. Returns whether the leaders are moving.
  virtual bool ColocateLeaders(bool /*required*/) { return true; }
  // Runs a request of this partition over all partitions, as a local or distributed transaction.
  // `done` gets the reply later, on this loop. If the partition is sealed by then, the request's
  // watches are ended at its children.
  virtual void RunMultiPartition(PeerRequest /*request*/,
                                 absl::AnyInvocable<void(PeerReply)> /*done*/) {}
  // Runs a command as the node's own client, later. Its reply is dropped.
  virtual void RunOwnCommand(uint32_t /*db*/, std::vector<std::string> /*args*/) {}
  // The command that these arguments are a request of; null without one.
  virtual const Command* FindCommand(Args) const { return nullptr; }
  // Sends a step of a distributed transaction to the partition's leader, after all earlier steps.
  // `done` gets the reply later, on this loop, and never from code that is using a partition.
  virtual void SendTxnMessage(uint32_t /*partition*/, TxnMessage /*message*/,
                              absl::AnyInvocable<void(PeerReply)> /*done*/) {}
  // Takes the bytes to ArrivedKeys::Receive of the partition at that node. `done` is called later,
  // on this loop, with its result, if that node answers and isn't stopping.
  virtual void HandOver(uint32_t /*partition*/, raft::NodeId /*to*/, std::string_view /*bytes*/,
                        absl::AnyInvocable<void(Arrival)> /*done*/) {}
  virtual ParcelSizes parcel_sizes() const { return {}; }
  // Tells the partitions that have keys of a session that it has ended here. The deletion may yet
  // be lost.
  virtual void SessionEnded(const data::SessionId& /*session*/) {}
  // Asks other partitions for the time that these sessions have left. The asking partition gets the
  // answers later (partition/expiry/sessions_elsewhere.h).
  virtual void AskSessions(class Partition* /*asking*/, std::vector<data::SessionId>) {}
  // Notes that the request's script has used keys in partitions that it didn't declare.
  virtual void NoteWideScript(const Request&) {}
  // Partition::Tick is called without the usual pause.
  virtual void TickSoon() {}
  // The same at this monotonic time, at the latest.
  virtual void TickAt(int64_t /*at_ms*/) {}
  // Calls partition->runs().Continue on this loop in a millisecond.
  virtual void ContinueSoon(class Partition* partition) { ContinueLater(partition); }
  // Calls partition->runs().Continue on this loop, after whatever else has something to do.
  virtual void ContinueLater(class Partition*) {}
  // Runs the task on this loop in the same way.
  virtual void RunSoon(absl::AnyInvocable<void()>) {}
  // A script keeps the partition busy: other requests are refused with this error. Empty: not any
  // more.
  virtual void NoteBusy(uint32_t /*partition*/, std::string_view /*why*/) {}
  // The core ends as soon as nothing is under way.
  virtual bool draining() const { return false; }
  // `peer` needs a snapshot of what the store holds. Called from inside a step of the group.
  virtual void SendSnapshot(class Partition* partition, raft::NodeId peer) = 0;
};

}  // namespace holdfast::engine
