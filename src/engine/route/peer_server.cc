#include "engine/route/peer_server.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/hash.h"
#include "engine/engine.h"
#include "engine/route/forwarding.h"
#include "request/errors.h"
#include "transport/hello.h"
#include "transport/pieces.h"

namespace holdfast::engine {
namespace {

std::string WatchName(uint32_t db, std::string_view key) {
  std::string name;
  AppendFixed32(&name, db);
  name.append(key);
  return name;
}

uint32_t DatabaseOfName(std::string_view name) { return LoadFixed32(name.data()); }
std::string_view KeyOfName(std::string_view name) { return name.substr(4); }

}  // namespace

PeerServer::PeerServer(Core* core) : core_(core) {}
PeerServer::~PeerServer() = default;

PeerServer::Caller* PeerServer::CallerOf(uint64_t link) {
  Caller& caller = by_link_[link];
  if (caller.id == 0) {
    caller.id = core_->engine().NextClientId();
    caller.link = link;
    link_of_[caller.id] = link;
  }
  return &caller;
}

std::string PeerServer::Resolve(PeerRequest* request) const {
  const SlotRange slots = core_->engine().map().Get(request->partition).slots;
  std::vector<int> positions;
  for (PeerCommand& one : request->commands) {
    const Args args = one.args.args();
    const Command* const command = core_->FindCommand(args);
    if (command == nullptr) {
      return "ERR the leading node doesn't run '" + std::string(args[0].substr(0, 128)) +
             "' for other nodes";
    }
    one.command = command;
    positions.clear();
    if (request->IsMultiPartition()) continue;
    if (command->route != Route::kKeys && command->route != Route::kMultiPartition) continue;
    // What doesn't fit is for the handler to refuse.
    if (!FindKeys(*command, args, &positions)) continue;
    for (const int i : positions) {
      if (!slots.Has(KeySlot(args[static_cast<size_t>(i)]))) return std::string(kCrossSlot);
    }
  }
  for (const WatchedKey& key : request->watched) {
    if (!request->IsMultiPartition() && !slots.Has(KeySlot(key.key))) {
      return std::string(kCrossSlot);
    }
  }
  return {};
}

bool PeerServer::CountWatches(Caller* caller, PeerRequest* request) {
  if (request->type == PeerRequestType::kWatch) {
    if (caller->watch_count + request->watched.size() > kMaxWatches) return false;
    for (const WatchedKey& key : request->watched) {
      ++caller->watches[WatchName(key.db, key.key)];
    }
    caller->watch_count += request->watched.size();
    return true;
  }
  for (auto key = request->watched.begin(); key != request->watched.end();) {
    const auto it = caller->watches.find(WatchName(key->db, key->key));
    if (it != caller->watches.end()) {
      --caller->watch_count;
      if (--it->second == 0) caller->watches.erase(it);
      ++key;
    } else if (request->type == PeerRequestType::kUnwatch) {
      // It was watched at another leader. Ending it here would end another client's watch.
      key = request->watched.erase(key);
    } else {
      ++key;
    }
  }
  return true;
}

Status PeerServer::OnRequest(uint64_t link, std::string_view bytes) {
  PeerRequest request;
  RETURN_IF_ERROR(DecodePeerRequest(bytes, &request));
  Engine* engine = &core_->engine();
  ++core_->stats()->forwarded_received;
  Caller* caller = CallerOf(link);
  const uint64_t id = caller->id;
  if (engine->map().Find(request.partition) == nullptr ||
      engine->map().IsSealed(request.partition)) {
    PeerReply reply;
    reply.outcome = PeerOutcome::kNotLeader;
    reply.id = request.id;
    Reply(id, std::move(reply));
    return Status::Ok();
  }
  std::string error = Resolve(&request);
  if (error.empty() && !request.IsMultiPartition() && !CountWatches(caller, &request)) {
    error = "ERR the clients of this node watch too many keys of another one";
  }
  if (!error.empty()) {
    PeerReply reply = PeerReply::Error(error);
    reply.id = request.id;
    Reply(id, std::move(reply));
    return Status::Ok();
  }
  if (const auto& limit = request.once_limit; limit.has_value()) {
    const int64_t left_ms =
        std::clamp<int64_t>(static_cast<int64_t>(limit->wall_ms) - core_->clock().WallMs(), 0,
                            static_cast<int64_t>(limit->left_ms));
    LimitProof(core_->clock().MonotonicMs() + left_ms, &*request.once);
  }
  // An older node tells only by the time that its XREAD waits already.
  if (request.waited_ms > 0 && links_->ProtocolOf(link) < kProtocolWithWaited) {
    request.has_waited = !request.commands.empty() && !request.commands[0].command->may_write();
  }
  if (request.IsMultiPartition()) {
    auto answer = [this, id, number = request.id](PeerReply reply) {
      reply.id = number;
      Reply(id, std::move(reply));
    };
    const ReplyAddress place{core_->number(), id, request.id};
    engine->host().RunMultiPartition(*core_, place, std::move(request), std::move(answer));
    return Status::Ok();
  }
  const uint32_t partition = request.partition;
  core_->AtPartition(
      partition, [home = core_->number(), id, request = std::move(request)](Core& there) mutable {
        there.forwarding().RunForPeer(home, id, std::move(request));
      });
  return Status::Ok();
}

Status PeerServer::OnCancel(uint64_t link, std::string_view bytes) {
  PeerCancel cancel;
  RETURN_IF_ERROR(DecodePeerCancel(bytes, &cancel));
  if (core_->engine().map().Find(cancel.partition) == nullptr) return Status::Ok();
  const auto it = by_link_.find(link);
  if (it == by_link_.end()) return Status::Ok();
  const ReplyAddress place{core_->number(), it->second.id, cancel.id};
  if (const Core::PeerClient* peer = core_->FindPeerClient(place)) {
    // Over several partitions: it waits in the line of one of them, or of none yet.
    const bool is_blocked = peer->client->key_wait.is_for_peer;
    if (is_blocked) cancel.partition = peer->client->key_wait.partition;
    if (cancel.mode == PeerCancelMode::kGone) {
      core_->EndPeerClient(place);
      // Also when it is in no line any more: it may have been served, and wait for the commit.
      PeerReply reply;
      reply.id = cancel.id;
      Reply(place.client, std::move(reply));
    }
    if (!is_blocked) return Status::Ok();
  }
  // It goes the same way as the request, and so arrives after it.
  core_->AtPartition(cancel.partition, [place, cancel](Core& there) {
    there.forwarding().CancelForPeer(place, cancel);
  });
  return Status::Ok();
}

void PeerServer::LinkDown(uint64_t link) {
  const auto it = by_link_.find(link);
  if (it == by_link_.end()) return;
  Engine* engine = &core_->engine();
  const uint64_t id = it->second.id;
  // Else a request over several partitions that is queued now would begin to wait for keys later.
  core_->EndPeerClientsOf(id);
  for (uint32_t i = 0; i < engine->cores(); ++i) {
    std::vector<WatchedKey> watched;
    for (const auto& [name, count] : it->second.watches) {
      const uint32_t partition = engine->map().OfKey(KeyOfName(name)).id;
      if (engine->map().Get(partition).core != i) continue;
      const WatchedKey key{DatabaseOfName(name), std::string(KeyOfName(name)), partition, 0};
      watched.insert(watched.end(), count, key);
    }
    core_->Post(i, [engine, i, id, watched = std::move(watched)] {
      engine->core(i).forwarding().PeerGone(id, watched);
    });
  }
  link_of_.erase(id);
  by_link_.erase(it);
}

void PeerServer::ForgetWatches(const SlotRange& slots) {
  for (auto& [link, caller] : by_link_) {
    Caller* owner = &caller;
    absl::erase_if(owner->watches, [owner, slots](const auto& watch) {
      if (!slots.Has(KeySlot(KeyOfName(watch.first)))) return false;
      owner->watch_count -= watch.second;
      return true;
    });
  }
}

void PeerServer::Reply(uint64_t caller, PeerReply reply) {
  const auto link = link_of_.find(caller);
  if (link == link_of_.end()) return;
  Caller& to = by_link_.find(link->second)->second;
  std::string bytes = EncodePeerReply(reply);
  if (bytes.size() > links_->max_item_bytes()) {
    PeerReply error = PeerReply::Error(kReplyTooLargeToForward);
    error.id = reply.id;
    bytes = EncodePeerReply(error);
  }
  // Small replies have room when large ones have not.
  if ((to.unsent.empty() || bytes.size() <= transport::PieceSender::kPieceBytes) &&
      links_->Send(to.link, transport::ItemKind::kReply, bytes, reply.id)) {
    return;
  }
  to.unsent_bytes += bytes.size();
  to.unsent.push_back({reply.id, std::move(bytes)});
  if (to.unsent_bytes > kMaxUnsentBytes) {
    links_->Close(to.link, Status::NoSpace("too many replies wait for the node to read them"));
  }
}

bool PeerServer::SendWaiting() {
  bool waiting = false;
  for (auto& [link, caller] : by_link_) {
    while (!caller.unsent.empty()) {
      const auto& [id, bytes] = caller.unsent.front();
      if (!links_->Send(link, transport::ItemKind::kReply, bytes, id)) break;
      caller.unsent_bytes -= bytes.size();
      caller.unsent.pop_front();
    }
    waiting |= !caller.unsent.empty();
  }
  return waiting;
}

}  // namespace holdfast::engine
