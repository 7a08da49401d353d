#include "engine/store/snapshots.h"

#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/rng.h"
#include "data/store/persist.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "raft/membership.h"
#include "storage/store/store_switch.h"

namespace holdfast::engine {
namespace {

constexpr uint64_t kTickMs = 10;

// Before the partition goes on: others may ask what became of entries that the snapshot covers.
void RestoreTerms(Engine* engine, uint32_t partition, const std::string& record,
                  const raft::LogPosition& last) {
  if (partition == engine->map().meta().id) return;
  const Status status = engine->board()->Restore(partition, record, last.index, last.term);
  if (!status.ok()) Fatal("a snapshot can't be read, ending: " + status.message());
}

}  // namespace

Snapshots::Snapshots(Core* core)
    : core_(core),
      sender_(this, RandomSeed()),
      receiver_(this),
      timer_(&core->loop()),
      thread_("hf-snap-" + std::to_string(core->number())) {}

Snapshots::~Snapshots() { Stop(); }

void Snapshots::Stop() { thread_.Stop(); }

void Snapshots::Send(Partition* partition, raft::NodeId peer) {
  CHECK_MSG(!partition->replica()->group().is_damaged(), "a copy that awaits repair is sent");
  if (core_->persister().inherits(partition)) {
    put_off_[partition->id()][peer] = partition->replica()->term();
    return;
  }
  // The peer goes on with the log in memory, so the snapshot has to reach that.
  const uint64_t forgotten = partition->replica()->group().first_index() - 1;
  if (core_->persister().stored_index(partition) < forgotten) {
    put_off_[partition->id()][peer] = partition->replica()->term();
    core_->persister().FlushUpTo(partition, forgotten,
                                 [this, partition] { SendPutOff(partition); });
    return;
  }
  // To a node that has left the group it is no news, unless the store has its removal.
  core_->persister().WriteNow(partition);
  sender_.Start(partition->id(), peer, partition->replica()->term());
  Wake();
}

void Snapshots::SendPutOff(Partition* partition) {
  const auto peers = put_off_.extract(partition->id());
  if (peers.empty()) return;
  for (const auto& [peer, term] : peers.mapped()) {
    if (IsNeeded(partition->id(), peer, term)) Send(partition, peer);
  }
}

void Snapshots::OnItem(raft::NodeId from, replica::SnapshotItem item) {
  if (core_->engine().map().Find(item.partition) == nullptr) return;
  receiver_.OnItem(from, std::move(item));
  if (!receiver_.idle()) Wake();
}

void Snapshots::OnAck(raft::NodeId from, const replica::SnapshotAck& ack) {
  sender_.OnAck(from, ack);
}

Snapshots::Last Snapshots::LastOf(uint32_t partition) const {
  const auto it = last_.find(partition);
  return it == last_.end() ? Last() : it->second;
}

// ---- Time

void Snapshots::Wake() {
  if (!timer_.active()) timer_.Start(kTickMs, kTickMs, [this] { Tick(); });
}

void Snapshots::Tick() {
  sender_.Tick();
  receiver_.Tick();
  if (sender_.idle() && receiver_.idle()) timer_.Stop();
}

int64_t Snapshots::NowMs() const { return core_->clock().MonotonicMs(); }

void Snapshots::RunIo(absl::AnyInvocable<void()> work, absl::AnyInvocable<void()> done) {
  const bool posted =
      thread_.TryPost([core = core_, work = std::move(work), done = std::move(done)]() mutable {
        work();
        work = nullptr;  // what it held goes here, not on the loop
        if (done != nullptr) core->PostFromAnyThread(std::move(done));
      });
  CHECK_MSG(posted, "the snapshots' queue is bounded by their windows");
}

// ---- Sending

bool Snapshots::SendItem(raft::NodeId to, std::string_view item) {
  transport::Transport* const transport = core_->transport();
  return transport != nullptr && transport->Send(to, transport::ItemKind::kSnapshot, item);
}

void Snapshots::Ask(raft::NodeId to, std::string_view begin) {
  constexpr uint64_t kQuestions = 1;
  if (transport::Transport* const transport = core_->transport()) {
    transport->Send(to, transport::ItemKind::kSnapshot, begin, {}, kQuestions);
  }
}

bool Snapshots::StillSends(raft::NodeId to) const {
  const transport::Transport* const transport = core_->transport();
  return transport != nullptr && transport->StillSends(to, transport::ItemKind::kSnapshot);
}

std::shared_ptr<storage::Store> Snapshots::StoreOf(uint32_t partition) {
  return core_->persister().StoreOf(core_->FindPartition(partition));
}

bool Snapshots::IsNeeded(uint32_t partition, raft::NodeId peer, uint64_t term) const {
  const raft::Group& group = core_->FindPartition(partition)->replica()->group();
  if (group.role() != raft::Role::kLeader || group.term() != term) return false;
  const std::optional<raft::PeerStatus> status = group.StatusOf(peer);
  return status.has_value() && status->snapshot;
}

void Snapshots::Ended(uint32_t partition, const raft::SnapshotStatus& status) {
  if (status.ok) last_[partition].sent_index = status.position.index;
  core_->FindPartition(partition)->replica()->SnapshotEnded(status);
}

uint64_t Snapshots::BytesPerSecond() const { return core_->config().cluster_snapshot_rate; }

uint64_t Snapshots::StandbyBytesPerSecond(raft::NodeId peer) const {
  return std::ranges::count(standbys_, peer) > 0 ? core_->config().standby_snapshot_rate : 0;
}

size_t Snapshots::PieceBytes() const { return data::kPieceBytes; }

// ---- Receiving

void Snapshots::SendAck(raft::NodeId to, const replica::SnapshotAck& ack) {
  if (core_->transport() == nullptr) return;
  // A lost one is asked for again.
  core_->transport()->Send(to, transport::ItemKind::kSnapshotAck, replica::EncodeSnapshotAck(ack));
}

bool Snapshots::Leads(uint32_t partition) const {
  return core_->FindPartition(partition)->replica()->group().role() == raft::Role::kLeader;
}

bool Snapshots::WantsSnapshot(uint32_t partition, raft::LogPosition last) const {
  return core_->FindPartition(partition)->replica()->group().WantsSnapshot(last);
}

bool Snapshots::GoesFirst(uint32_t partition) const {
  return partition == core_->engine().map().meta().id;
}

bool Snapshots::HasRoom() const { return !core_->DiskIsFull(); }

std::shared_ptr<data::SnapshotWriter> Snapshots::NewWriter(uint32_t partition) {
  Engine& engine = core_->engine();
  return std::make_shared<data::SnapshotWriter>(&engine.store_factory(core_->number()),
                                                storage::IncomingPath(engine.StorePath(partition)),
                                                engine.identity().node_id, partition);
}

std::unique_ptr<data::Keyspace> Snapshots::NewKeyspace(uint32_t partition) const {
  return core_->FindPartition(partition)->NewKeyspace();
}

SnapshotReceiver::Switching Snapshots::SwitchIn(std::shared_ptr<ReceivedSnapshot> snapshot) {
  Partition* const partition = core_->FindPartition(snapshot->partition);
  replica::Replica* const replica = partition->replica();
  if (!replica->group().WantsSnapshot(snapshot->install.last)) {
    return SnapshotReceiver::Switching::kNoNews;
  }
  if (!partition->follows() || replica->frozen()) return SnapshotReceiver::Switching::kNotNow;
  core_->engine().host().OnStoresWanted(*core_, partition->id());
  if (!core_->persister().AskToLend(partition)) return SnapshotReceiver::Switching::kNotNow;
  Switch(partition, snapshot, [this, partition, snapshot] {
    const raft::LogPosition last = snapshot->install.last;
    core_->engine().damage().NoteStored(
        core_->engine().StorePath(partition->id()),
        {last.index, last.term, raft::EncodeMembership(snapshot->install.membership)});
    partition->replica()->Install(snapshot->install);
    last_[snapshot->partition].installed_index = last.index;
    LogNotice("{}: its state is the snapshot of index {} now", partition->Name(), last.index);
    receiver_.Switched(snapshot->partition);
  });
  return SnapshotReceiver::Switching::kUnderWay;
}

void Snapshots::Leave(Partition* partition, uint64_t removed_at) {
  const raft::Group& group = partition->replica()->group();
  // A snapshot may have brought it beyond the entry that the meta group knows of.
  if (!raft::IsMemberOf(group.membership(), core_->engine().identity().node_id)) {
    removed_at = std::max(removed_at, group.commit_index());
  }
  if (!partition->follows() || partition->replica()->frozen() || !group.MayLeave(removed_at))
    return;
  // Both would use the place beside the store.
  if (receiver_.Receives(partition->id()) || !core_->persister().AskToLend(partition)) return;
  const uint64_t index = group.commit_index();
  auto empty = std::make_shared<ReceivedSnapshot>();
  empty->partition = partition->id();
  empty->install.last = {index, group.TermAt(index)};
  empty->writer = NewWriter(partition->id());
  empty->keyspace = partition->NewKeyspace();
  RunIo(
      [empty, members = raft::EncodeMembership(group.membership()), removed_at] {
        const raft::LogPosition last = empty->install.last;
        Status status = empty->writer->Open();
        if (status.ok()) {
          status =
              data::WriteLeft(empty->writer->store(), {last.index, last.term}, members, removed_at);
        }
        if (!status.ok()) Fatal("a store can't be emptied, ending: " + status.message());
      },
      nullptr);
  const uint32_t in_memory = partition->databases_in_memory();
  Switch(partition, empty, [partition, removed_at, in_memory] {
    partition->HearDatabasesInMemory(in_memory);
    partition->replica()->Leave(removed_at);
    LogNotice("{}: lives on other nodes now, and its copy here is deleted", partition->Name());
  });
}

bool Snapshots::Destroy(Partition* partition) {
  const uint32_t id = partition->id();
  if (receiver_.Receives(id) || !core_->persister().AskToLend(partition)) return false;
  sender_.Drop(id);
  put_off_.erase(id);
  last_.erase(id);
  core_->engine().damage().Forget(core_->engine().StorePath(id));
  RunIo(
      [store = core_->persister().Remove(partition), path = core_->engine().StorePath(id),
       factory = &core_->engine().store_factory(core_->number())]() mutable {
        store.reset();
        const Status status = factory->Destroy(path);
        if (!status.ok()) LogWarning("{} stays until the next start: {}", path, status.message());
      },
      nullptr);
  return true;
}

void Snapshots::Switch(Partition* partition, std::shared_ptr<ReceivedSnapshot> snapshot,
                       absl::AnyInvocable<void()> then) {
  // This node may have led a moment ago: its readers go before the store does.
  sender_.Drop(partition->id());
  partition->replica()->Freeze();
  core_->engine().damage().Forget(core_->engine().StorePath(partition->id()));
  struct Opened {
    std::shared_ptr<storage::Store> store;
    uint64_t bytes = 0;
    std::string terms;  // the record of txn/term_history.h
  };
  auto opened = std::make_shared<Opened>();
  opened->store = core_->persister().Lend(partition);
  RunIo(
      [snapshot, opened, path = core_->engine().StorePath(partition->id()),
       factory = &core_->engine().store_factory(core_->number())] {
        CHECK_MSG(opened->store.use_count() == 1, "a store is read while its place is taken");
        opened->store.reset();
        snapshot->writer->Close();
        const Status status = storage::SwitchStores(factory, path);
        if (!status.ok()) Fatal("a snapshot can't be switched in, ending: " + status.message());
        Result<std::unique_ptr<storage::Store>> store = factory->Open(path);
        if (!store.ok()) Fatal("a snapshot can't be opened, ending: " + store.status().message());
        opened->store = std::move(store).value();
        opened->bytes = opened->store->ApproximateBytes("", "");
        Result<std::string> terms = data::ReadTerms(opened->store.get());
        if (!terms.ok()) Fatal("a snapshot can't be read, ending: " + terms.status().message());
        opened->terms = std::move(terms).value();
      },
      [this, partition, snapshot, opened, then = std::move(then)]() mutable {
        const raft::LogPosition last = snapshot->install.last;
        RestoreTerms(&core_->engine(), partition->id(), opened->terms, last);
        std::shared_ptr<data::Keyspace> replaced =
            partition->Replace(std::move(snapshot->keyspace), last.index);
        core_->persister().Return(partition, std::move(opened->store), last.index, last.term,
                                  opened->bytes);
        core_->persister().FreeLater(std::move(replaced));
        then();
      });
}

}  // namespace holdfast::engine
