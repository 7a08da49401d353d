// Hands items from other nodes to the part of the engine that they are for, on whatever core. Those
// for a group that this node doesn't have yet, or any more, are dropped.
#include <utility>

#include "engine/core.h"
#include "engine/engine.h"
#include "engine/route/forwarding.h"
#include "engine/store/snapshots.h"
#include "snapshot/snapshot_items.h"
#include "transport/message_codec.h"

namespace holdfast::engine {

void Core::OnItem(transport::PeerLink& link, transport::ItemKind kind, std::string_view bytes) {
  using enum transport::ItemKind;
  Status status;
  switch (kind) {
    case kRaft:
      status = OnRaftItem(link.node(), bytes);
      break;
    case kAskRounds:
      status = OnAskRounds(link, bytes);
      break;
    case kRounds:
      status = OnRounds(link.node(), bytes);
      break;
    case kSnapshot:
      status = OnSnapshotItem(link.node(), bytes);
      break;
    case kSnapshotAck:
      status = OnSnapshotAck(link.node(), bytes);
      break;
    case kRequest:
    case kReply:
    case kCancel:
    case kNotice:
      forwarding_->OnItem(link.id(), kind, bytes);
      break;
    case kBackup:
      Post(0, [engine = engine_, from = link.node(), item = std::string(bytes)] {
        engine->host().OnBackupItem(from, item);
      });
      break;
    case kCheck:
      Post(0, [engine = engine_, from = link.node(), item = std::string(bytes)] {
        engine->host().OnCheckItem(from, item);
      });
      break;
    case kPublish:
      pubsub_.OnPeerItem(link, bytes);
      break;
    default:
      if (peer_events.on_item) peer_events.on_item(link, kind, bytes);
  }
  if (!status.ok()) link.Close(status);
}

void Core::OnLargeItem(transport::PeerLink& link, transport::ItemKind kind, std::string bytes) {
  if (kind != transport::ItemKind::kRaft) {
    OnItem(link, kind, bytes);
    return;
  }
  uint32_t partition;
  raft::Message message;
  Status status = transport::DecodeOwnedMessage(std::move(bytes), &partition, &message);
  if (status.ok()) status = DeliverMessage(link.node(), partition, std::move(message));
  if (!status.ok()) link.Close(status);
}

Status Core::OnRaftItem(raft::NodeId from, std::string_view bytes) {
  uint32_t partition;
  raft::Message message;
  RETURN_IF_ERROR(transport::DecodeMessage(bytes, &partition, &message));
  return DeliverMessage(from, partition, std::move(message));
}

Status Core::DeliverMessage(raft::NodeId from, uint32_t partition, raft::Message message) {
  if (engine_->map().Find(partition) == nullptr) return Status::Ok();
  if (message.from != from) return Status::Corruption("a message that is another node's to send");
  AtPartition(partition, [partition, message = std::move(message)](Core& there) mutable {
    if (there.KeepIfEarly(partition, &message)) return;
    there.replicas_->Deliver(partition, std::move(message));
  });
  return Status::Ok();
}

Status Core::OnSnapshotItem(raft::NodeId from, std::string_view bytes) {
  replica::SnapshotItem item;
  RETURN_IF_ERROR(replica::DecodeSnapshotItem(bytes, &item));
  if (engine_->map().Find(item.partition) == nullptr) return Status::Ok();
  AtPartition(item.partition, [from, item = std::move(item)](Core& there) mutable {
    there.snapshots_->OnItem(from, std::move(item));
  });
  return Status::Ok();
}

Status Core::OnSnapshotAck(raft::NodeId from, std::string_view bytes) {
  replica::SnapshotAck ack;
  RETURN_IF_ERROR(replica::DecodeSnapshotAck(bytes, &ack));
  AtPartition(ack.partition, [from, ack](Core& there) { there.snapshots_->OnAck(from, ack); });
  return Status::Ok();
}

}  // namespace holdfast::engine
