#include "engine/route/peer_server.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/hash.h"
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

PeerServer::PeerServer(Forwarding* forwarding) : forwarding_(*forwarding) {}
PeerServer::~PeerServer() = default;

PeerServer::Caller* PeerServer::CallerOf(uint64_t link) {
  Caller& caller = by_link_[link];
  if (caller.id == 0) {
    caller.id = forwarding_.host().NextClientId();
    caller.link = link;
    link_of_[caller.id] = link;
    RouteHost& host = forwarding_.host();
    const auto forget = [&host](uint64_t id) {
      for (uint32_t i = 0; i < host.cores(); ++i) {
        host.Post(i, [&there = host.ForwardingOf(i), id] { there.SenderGone(id); });
      }
    };
    caller.sender = forwarding_.senders().Find(links_->PeerOf(link), caller.id, forget);
  }
  return &caller;
}

void PeerServer::TakeSender(const Caller& caller, PeerRequest* request) const {
  caller.sender->NoteLosses(request->losses);
  request->sender = caller.sender;
  request->link = caller.id;
  request->client_core = forwarding_.number();
}

std::string PeerServer::Resolve(PeerRequest* request) const {
  if (request->type == PeerRequestType::kHandover) return {};
  const SlotRange slots = forwarding_.host().map().Get(request->partition).slots;
  std::vector<int> positions;
  for (PeerCommand& one : request->commands) {
    const Args args = one.args.args();
    const Command* const command = forwarding_.core().FindCommand(args);
    if (command == nullptr) {
      return "ERR the leading node doesn't run '" + std::string(args[0].substr(0, 128)) +
             "' for other nodes";
    }
    one.command = command;
    positions.clear();
    if (request->IsMultiPartition()) continue;
    if (!command->runs_on_keys()) continue;
    // Each partition answers for its own keys.
    if (command->searches() && UsesOtherKeys(*command, args)) continue;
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

void PeerServer::TakeOnceLimit(PeerRequest* request) const {
  const auto& limit = request->once_limit;
  if (!limit.has_value() || !request->once.has_value()) return;
  const int64_t left_ms =
      std::clamp<int64_t>(static_cast<int64_t>(limit->wall_ms) - forwarding_.WallMs(), 0,
                          static_cast<int64_t>(limit->left_ms));
  request->once->provable_until_ms = forwarding_.NowMs() + left_ms;
}

Status PeerServer::OnSeries(uint64_t link, std::string_view bytes) {
  std::vector<PeerRequest> requests;
  RETURN_IF_ERROR(DecodeSeries(bytes, &requests));
  forwarding_.stats()->forwarded_received += requests.size();
  const Caller& caller = *CallerOf(link);
  const uint64_t id = caller.id;
  const uint32_t partition = requests[0].partition;
  bool may_run = forwarding_.host().map().Serves(partition);
  for (PeerRequest& request : requests) {
    TakeSender(caller, &request);
    TakeOnceLimit(&request);
    for (PeerCommand& one : request.commands) {
      one.command = forwarding_.core().FindCommand(one.args.args());
      may_run &= one.command != nullptr;
    }
    may_run = may_run && MayShareTxn(request) && !RetryState::Kind::Of(request).blocks;
  }
  if (!may_run) {
    for (const PeerRequest& request : requests) Reply(id, request.id, PeerReply::GivenBack());
    return Status::Ok();
  }
  forwarding_.AtPartition(partition, [home = forwarding_.number(), id,
                                      requests = std::move(requests)](Forwarding& there) mutable {
    there.RunSeries(home, id, std::move(requests));
  });
  return Status::Ok();
}

Status PeerServer::OnRequest(uint64_t link, std::string_view bytes) {
  if (IsSeries(bytes)) return OnSeries(link, bytes);
  PeerRequest request;
  RETURN_IF_ERROR(DecodePeerRequest(bytes, &request));
  const RouteHost& host = forwarding_.host();
  ++forwarding_.stats()->forwarded_received;
  Caller* caller = CallerOf(link);
  const uint64_t id = caller->id;
  TakeSender(*caller, &request);
  if (host.map().Find(request.partition) == nullptr || host.map().IsSealed(request.partition)) {
    Reply(id, request.id, PeerReply::Back(PeerOutcome::kNotLeader));
    return Status::Ok();
  }
  std::string error = Resolve(&request);
  if (error.empty() && !request.IsMultiPartition() && !CountWatches(caller, &request)) {
    error = "ERR the clients of this node watch too many keys of another one";
  }
  if (!error.empty()) {
    Reply(id, request.id, PeerReply::Error(error));
    return Status::Ok();
  }
  TakeOnceLimit(&request);
  const bool blocks = request.IsCommand() && request.commands[0].command->has(kBlocking);
  if (blocks) caller->blocked_ms = forwarding_.NowMs();
  if (request.IsMultiPartition()) {
    const uint64_t number = request.id;
    if (request.IsOutdatedIn(forwarding_.TermOf(request.partition))) {
      Reply(id, number, PeerReply::GivenBack());
      return Status::Ok();
    }
    auto answer = [this, id, number](const Operation&, PeerReply reply) {
      Reply(id, number, std::move(reply));
    };
    const auto operation = forwarding_.NewAttempt(std::move(request), answer);
    caller->operations[number] = operation;
    operation->Start();
    return Status::Ok();
  }
  const uint32_t partition = request.partition;
  forwarding_.AtPartition(partition, [home = forwarding_.number(), id,
                                      request = std::move(request)](Forwarding& there) mutable {
    there.RunForPeer(home, id, std::move(request));
  });
  return Status::Ok();
}

Status PeerServer::OnCancel(uint64_t link, std::string_view bytes) {
  PeerCancel cancel;
  RETURN_IF_ERROR(DecodePeerCancel(bytes, &cancel));
  const auto it = by_link_.find(link);
  if (it == by_link_.end()) return Status::Ok();
  Caller& caller = it->second;
  constexpr size_t kMostCancelled = 4096;
  if (caller.cancelled.size() == kMostCancelled) caller.cancelled.erase(caller.cancelled.begin());
  if (cancel.mode == PeerCancelMode::kGone || cancel.mode == PeerCancelMode::kTimeout) {
    const bool is_gone = cancel.mode == PeerCancelMode::kGone;
    caller.cancelled[cancel.id] = is_gone ? Presence::kGone : Presence::kDoubtful;
  }
  if (const auto found = caller.operations.find(cancel.id); found != caller.operations.end()) {
    const std::shared_ptr<Operation> operation = found->second;
    if (cancel.mode == PeerCancelMode::kGone) {
      operation->Cancel();
    } else if (cancel.mode == PeerCancelMode::kRenew) {
      operation->GiveBack();
    } else if (operation->blocks()) {
      operation->Unblock(cancel.mode == PeerCancelMode::kError, [](bool) {});
    }
    return Status::Ok();
  }
  if (forwarding_.host().map().Find(cancel.partition) == nullptr) return Status::Ok();
  const ReplyAddress place{forwarding_.number(), caller.id, cancel.id};
  // It goes the same way as the request, and so arrives after it.
  forwarding_.AtPartition(
      cancel.partition, [place, cancel](Forwarding& there) { there.CancelForPeer(place, cancel); });
  return Status::Ok();
}

Presence PeerServer::PresenceOf(uint64_t caller, uint64_t request) const {
  const auto link = link_of_.find(caller);
  if (link == link_of_.end()) return Presence::kGone;
  const std::map<uint64_t, Presence>& cancelled = by_link_.at(link->second).cancelled;
  const auto it = cancelled.find(request);
  return it == cancelled.end() ? Presence::kThere : it->second;
}

void PeerServer::LinkDown(uint64_t link) {
  const auto it = by_link_.find(link);
  if (it == by_link_.end()) return;
  RouteHost& host = forwarding_.host();
  const Caller caller = std::move(it->second);
  by_link_.erase(it);
  link_of_.erase(caller.id);
  for (const auto& [id, operation] : caller.operations) operation->Cancel();
  const bool ends_sender = !caller.sender->outlives_links;
  for (uint32_t i = 0; i < host.cores(); ++i) {
    std::vector<WatchedKey> watched;
    for (const auto& [name, count] : caller.watches) {
      const uint32_t partition = host.map().OfKey(KeyOfName(name)).id;
      if (host.map().Get(partition).core != i) continue;
      const WatchedKey key{DatabaseOfName(name), std::string(KeyOfName(name)), partition, 0};
      watched.insert(watched.end(), count, key);
    }
    host.Post(i, [&there = host.ForwardingOf(i), id = caller.id, ends_sender,
                  watched = std::move(watched)] {
      there.PeerGone(id, watched);
      if (ends_sender) there.SenderGone(id);
    });
  }
}

void PeerServer::WatchSilentPeers() {
  RouteHost& host = forwarding_.host();
  std::map<uint64_t, std::map<uint64_t, std::shared_ptr<Operation>>> silent;  // by caller
  for (auto& [link, caller] : by_link_) {
    // A request shows that the node lives, too.
    if (caller.blocked_ms == 0 || forwarding_.NowMs() - caller.blocked_ms < Router::kAbandonMs)
      continue;
    if (forwarding_.PeerLives(link)) continue;
    caller.blocked_ms = 0;
    silent.emplace(caller.id, caller.operations);
  }
  for (const auto& [id, operations] : silent) {
    for (const auto& [number, operation] : operations) {
      if (operation->blocks()) operation->GiveBack();
    }
    for (uint32_t i = 0; i < host.cores(); ++i) {
      host.Post(i, [&there = host.ForwardingOf(i), id] { there.PeerSilent(id); });
    }
  }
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

void PeerServer::Reply(uint64_t caller, uint64_t id, PeerReply&& reply) {
  std::optional<uint32_t> owed_at = reply.owed_at;
  const auto link = link_of_.find(caller);
  if (link == link_of_.end()) {
    if (owed_at.has_value()) NoteDelivered(*owed_at, caller, id);
    return;
  }
  Caller& to = by_link_.find(link->second)->second;
  if (!to.operations.empty()) to.operations.erase(id);
  reply.id = id;
  if (reply.asks_ack) to.unacked[id] = *std::exchange(owed_at, std::nullopt);
  std::string bytes = EncodePeerReply(reply);
  if (bytes.size() > links_->max_item_bytes()) {
    PeerReply error = PeerReply::Error(kReplyTooLargeToForward);
    error.id = reply.id;
    error.asks_ack = reply.asks_ack;
    bytes = EncodePeerReply(error);
  }
  // Small replies have room when large ones have not.
  if ((to.unsent.empty() || bytes.size() <= transport::PieceSender::kPieceBytes) &&
      links_->Send(to.link, transport::ItemKind::kReply, bytes, reply.id)) {
    if (owed_at.has_value()) NoteDelivered(*owed_at, caller, id);
    return;
  }
  to.unsent.push_back({id, std::move(bytes), owed_at});
}

bool PeerServer::SendWaiting() {
  bool waiting = false;
  for (auto& [link, caller] : by_link_) {
    while (!caller.unsent.empty()) {
      const Unsent& reply = caller.unsent.front();
      if (!links_->Send(link, transport::ItemKind::kReply, reply.bytes, reply.id)) break;
      if (reply.owed_at.has_value()) NoteDelivered(*reply.owed_at, caller.id, reply.id);
      caller.unsent.pop_front();
    }
    waiting |= !caller.unsent.empty();
  }
  return waiting;
}

void PeerServer::OnAck(uint64_t link, const PeerNotice& notice) {
  const auto it = by_link_.find(link);
  if (it == by_link_.end()) return;
  Caller& caller = it->second;
  caller.sender->NoteLosses(notice.losses);
  const auto unacked = caller.unacked.extract(notice.id);
  if (!unacked.empty()) NoteDelivered(unacked.mapped(), caller.id, notice.id);
}

void PeerServer::NoteDelivered(uint32_t core, uint64_t caller, uint64_t id) {
  RouteHost& host = forwarding_.host();
  const ReplyAddress place{forwarding_.number(), caller, id};
  host.Post(core, [&there = host.ForwardingOf(core), place] { there.OnDelivered(place); });
}

}  // namespace holdfast::engine
