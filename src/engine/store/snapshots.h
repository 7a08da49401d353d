// Snapshots of one core's partitions, to and from other nodes: brings the sender and the receiver
// together with links, stores, groups and a thread for their disk work, and switches a complete
// snapshot in (raft/README.md, duty 13):
//
//   loop         wanted? freeze the group, take the store from the persister
//   I/O thread   close both stores, switch them (storage/store/store_switch.h), open
//   loop         keyspace into the partition, store to the persister, group.Install
//
// Any failure of the partition's own store ends the process, which starts with the old state or the
// new one. A failure of the store beside it ends the transfer.
//
// Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/event_loop.h"
#include "snapshot/snapshot_receiver.h"
#include "snapshot/snapshot_sender.h"
#include "storage/io_thread.h"

namespace holdfast::engine {

class Core;
class Partition;

class Snapshots final : private SnapshotSender::Host, private SnapshotReceiver::Host {
 public:
  explicit Snapshots(Core* core);
  ~Snapshots() override;

  // `peer` waits for a snapshot of this partition, which is led here.
  void Send(Partition* partition, raft::NodeId peer);
  // The nodes to which standby-snapshot-rate applies.
  void SetStandbys(std::vector<raft::NodeId> nodes) { standbys_ = std::move(nodes); }
  const std::vector<raft::NodeId>& standbys() const { return standbys_; }
  // A child has got its store, or a store has caught up with the log in memory.
  void SendPutOff(Partition* partition);
  // Items and acknowledgements from other nodes, for partitions of this core.
  void OnItem(raft::NodeId from, replica::SnapshotItem item);
  void OnAck(raft::NodeId from, const replica::SnapshotAck& ack);
  // Throws this node's copy away, if it may (raft::Group::MayLeave): an empty state is switched in
  // as a snapshot is. Does nothing while the store is in use; to be called again.
  void Leave(Partition* partition, uint64_t removed_at);
  // Deletes the store of a group that is gone. False: it is in use; to be called again.
  bool Destroy(Partition* partition);
  bool Receives(uint32_t partition) { return receiver_.Receives(partition); }
  // Ends the thread. REQUIRES: the loop does not run any more.
  void Stop();

  // For INFO: the positions of the last ones since this node started; 0: none.
  struct Last {
    uint64_t sent_index = 0;
    uint64_t installed_index = 0;
  };
  Last LastOf(uint32_t partition) const;

 private:
  // ---- SnapshotSender::Host and SnapshotReceiver::Host
  int64_t NowMs() const override;
  void RunIo(absl::AnyInvocable<void()> work, absl::AnyInvocable<void()> done) override;
  bool SendItem(raft::NodeId to, std::string_view item) override;
  void Ask(raft::NodeId to, std::string_view begin) override;
  bool StillSends(raft::NodeId to) const override;
  std::shared_ptr<storage::Store> StoreOf(uint32_t partition) override;
  bool IsNeeded(uint32_t partition, raft::NodeId peer, uint64_t term) const override;
  void Ended(uint32_t partition, const raft::SnapshotStatus& status) override;
  uint64_t BytesPerSecond() const override;
  uint64_t StandbyBytesPerSecond(raft::NodeId peer) const override;
  size_t PieceBytes() const override;
  bool GoesFirst(uint32_t partition) const override;
  void SendAck(raft::NodeId to, const replica::SnapshotAck& ack) override;
  bool Leads(uint32_t partition) const override;
  bool WantsSnapshot(uint32_t partition, raft::LogPosition last) const override;
  bool HasRoom() const override;
  std::shared_ptr<data::SnapshotWriter> NewWriter(uint32_t partition) override;
  std::unique_ptr<data::Keyspace> NewKeyspace(uint32_t partition) const override;
  SnapshotReceiver::Switching SwitchIn(std::shared_ptr<ReceivedSnapshot> snapshot) override;

  // The store beside the partition's takes its place. `then` has to thaw the group. REQUIRES:
  // Persister::AskToLend.
  void Switch(Partition* partition, std::shared_ptr<ReceivedSnapshot> snapshot,
              absl::AnyInvocable<void()> then);
  void Wake();
  void Tick();

  Core* const core_;
  SnapshotSender sender_;
  SnapshotReceiver receiver_;
  net::Timer timer_;
  absl::flat_hash_map<uint32_t, Last> last_;
  std::vector<raft::NodeId> standbys_;
  // By partition and peer: the term in which it was wanted.
  std::map<uint32_t, std::map<raft::NodeId, uint64_t>> put_off_;
  storage::IoThread thread_;  // last: ends before what it works for
};

}  // namespace holdfast::engine
