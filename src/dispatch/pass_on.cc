#include "dispatch/pass_on.h"

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "dispatch/gather.h"
#include "dispatch/multi_partition.h"
#include "dispatch/peer_multi_partition.h"
#include "engine/engine.h"
#include "request/errors.h"
#include "request/txn_message.h"
#include "resp/reply_parser.h"

namespace holdfast::engine {
namespace {

bool IsOfClient(const Routed& routed) {
  if (routed.request.type == PeerRequestType::kTransaction) return true;
  if (routed.request.type != PeerRequestType::kCommand || routed.answer != nullptr) return false;
  const Route route = routed.request.commands[0].command->route;
  return route != Route::kPartition && route != Route::kSession;
}

// The child that can run it as it is. REQUIRES: IsOfClient.
std::optional<uint32_t> OnlyChildOf(const Core& core, const Routed& routed) {
  const PeerRequest& request = routed.request;
  const SlotMap& map = core.engine().map();
  if (map.is_divided() && request.type == PeerRequestType::kCommand &&
      request.commands[0].command->route == Route::kSlot) {
    return std::nullopt;
  }
  const std::vector<uint32_t> partitions = PartitionsOf(core, request.commands, request.watched);
  return partitions.size() == 1 ? std::optional(partitions[0]) : std::nullopt;
}

// Null unless it waits for the reply of this request.
Client* BlockedClientOf(const Core& core, const Routed& routed) {
  Client* const client = core.FindClient(routed.reply.client);
  return client != nullptr && client->WaitsForKeysAt(routed.reply.slot) ? client : nullptr;
}

MultiPartitionRequest MultiPartitionOf(const Core& core, const Routed& routed) {
  MultiPartitionRequest txn;
  for (const PeerCommand& one : routed.request.commands) {
    txn.commands.push_back({one.command, one.db, OwnedArgs(one.args.args())});
  }
  txn.watched = routed.request.watched;
  txn.partitions = PartitionsOf(core, txn.commands, txn.watched);
  txn.in_transaction = routed.request.type == PeerRequestType::kTransaction;
  txn.once = routed.request.once;
  txn.has_waited = routed.request.has_waited;
  txn.may_be_done = routed.is_write && Router::MayBeDone(routed);
  return txn;
}

// REQUIRES: it has only one child, or may wait for keys.
void SubmitToChildren(Core& core, std::unique_ptr<Routed> routed) {
  Client* const blocked = BlockedClientOf(core, *routed);
  if (routed->blocking && blocked == nullptr) return;
  if (routed->blocking && blocked->is_revoked()) {
    return core.forwarding().Answer(std::move(routed), PeerReply::Error(kUnblocked));
  }
  if (const std::optional<uint32_t> child = OnlyChildOf(core, *routed)) {
    routed->request.partition = *child;
    if (blocked != nullptr) blocked->key_wait.partition = *child;
    return core.router().Submit(std::move(routed));
  }
  MultiPartitionRequest txn = MultiPartitionOf(core, *routed);
  txn.slot = routed->reply.slot;
  txn.began_ms = routed->began_ms;
  RunMultiPartition(blocked, std::move(txn));
}

void RefusePart(Core& core, std::unique_ptr<Routed> routed) {
  PeerReply reply = PeerReply::Error(kReshaped);
  if (routed->request.type == PeerRequestType::kUnwatch) {
    return Unwatch(&core, std::move(routed->request.watched));
  }
  if (routed->request.IsMultiPartition()) reply = PeerReply::NotColocated();
  // A group is sealed only when it has no intents, and all participants know of its commits.
  if (routed->request.type == PeerRequestType::kDistributed) {
    reply = PeerReply::Bytes(EncodeTxnAnswer({.verdict = TxnAnswer::Verdict::kNo}));
  }
  core.forwarding().Answer(std::move(routed), std::move(reply));
}

void PassOnAsItIs(Core& core, std::unique_ptr<Routed> routed) {
  IsOfClient(*routed) ? SubmitToChildren(core, std::move(routed))
                      : RefusePart(core, std::move(routed));
}

// Is, for each request, what its client was when it asked. Plain commands follow each other as in a
// pipeline; all others begin when those before them are answered.
class StandIn final : public Client {
 public:
  explicit StandIn(Core* the_core) : Client(the_core, the_core->engine().NextClientId()) {
    authenticated = true;
  }
  ReplyAddress place() const { return {core->number(), id, 0}; }
  void Add(std::unique_ptr<Routed> routed) { requests_.push_back(std::move(routed)); }

  // ---- Client
  void Resume() override {
    while (!is_held() && !closing && started_ < requests_.size() && MayBegin()) Begin();
    if (requests_.empty() || closing) {
      core->Post(core->number(), [home = core, place = place()] { home->EndPeerClient(place); });
    } else if (!replies.empty()) {
      MarkDirty();
    }
  }
  void Flush() override {
    while (const SharedBytes value = replies.TakeReady(&bytes_)) {
      bytes_.append(*value).append("\r\n");
    }
    const size_t before = started_;
    while (!closing && !bytes_.empty()) {
      // A script runs alone, and may answer what no parser takes.
      const bool has_more = started_ > 1 && parser_.Next(bytes_) == resp::ParseOutcome::kRequest;
      const size_t size = has_more ? parser_.consumed() : bytes_.size();
      AnswerFirst(PeerReply::Bytes(bytes_.substr(0, size)));
      bytes_.erase(0, size);
    }
    FlushWhenOpen();
    if (started_ != before) core->ResumeLater(this);
  }
  // For a reply that is too long.
  void Close(std::string_view why) override {
    if (requests_.empty() || std::exchange(closing, true)) return;
    if (Client* const owner = core->FindClient(requests_[0]->reply.client)) owner->Close(why);
    if (!core->draining()) core->ResumeLater(this);
  }
  size_t input_bytes() const override { return 0; }
  size_t output_bytes() const override { return replies.bytes() + bytes_.size(); }

 private:
  bool MayBegin() const {
    const auto is_plain = [](const Routed& routed) {
      return routed.request.type == PeerRequestType::kCommand && IsOfClient(routed) &&
             !routed.blocking && !RunsScript(*routed.request.commands[0].command);
    };
    return started_ == 0 || (is_plain(*requests_.front()) && is_plain(*requests_[started_]) &&
                             map_epoch == core->engine().map().epoch());
  }

  void Begin() {
    map_epoch = core->engine().map().epoch();
    const Routed& routed = *requests_[started_];
    if (routed.blocking || !IsOfClient(routed)) {
      PassOnAsItIs(*core, std::move(requests_.front()));
      return requests_.pop_front();
    }
    ++started_;
    const PeerRequest& request = routed.request;
    protocol = request.protocol;
    no_touch = request.no_touch;
    address = request.address;
    name = request.name;
    unrestricted = !core->access().Judges(request.MakeCaller());
    user = core->access().users().Find(request.acl_user);
    const std::string refusal = core->forwarding().WhyRevoked(request);
    if (request.type == PeerRequestType::kTransaction) return BeginTransaction(routed, refusal);
    const PeerCommand& one = request.commands[0];
    if (!refusal.empty()) return Reject(this, one.command, refusal);
    db = one.db;
    once = request.once.has_value() ? &*request.once : nullptr;
    RunData(this, *one.command, one.args.args(),
            FindDestination(core->engine(), *one.command, one.args.args(), &key_positions));
    once = nullptr;
  }

  void BeginTransaction(const Routed& routed, const std::string& refusal) {
    if (!refusal.empty()) return AnswerFirst(PeerReply::Error(refusal));
    MultiPartitionRequest txn = MultiPartitionOf(*core, routed);
    AnswerAsToPeer(&txn, [this](PeerReply reply) {
      // Not while this thread holds core locks.
      core->Post(core->number(), [this, reply = std::move(reply)]() mutable {
        AnswerFirst(std::move(reply));
        Resume();
      });
    });
    RunMultiPartition(this, std::move(txn));
  }

  void AnswerFirst(PeerReply reply) {
    std::unique_ptr<Routed> routed = std::move(requests_.front());
    requests_.pop_front();
    --started_;
    const bool is_error = reply.replies.size() == 1 && reply.replies[0].starts_with('-') &&
                          routed->request.type == PeerRequestType::kCommand;
    if (is_error && routed->is_write && Router::MayBeDone(*routed) &&
        SaysUndone(std::string_view(reply.replies[0]).substr(1))) {
      reply = PeerReply::Error(kInDoubt);
    }
    core->forwarding().Answer(std::move(routed), std::move(reply));
  }

  RoutedRequests requests_;
  size_t started_ = 0;
  std::string bytes_;  // of replies
  resp::ReplyParser parser_{resp::ReplyLimits::OfOwn()};
};

}  // namespace

void PassOn(Core& core, RoutedRequests requests) {
  std::map<uint64_t, StandIn*> stand_ins;  // by client
  std::map<uint64_t, size_t> counts;
  for (const auto& routed : requests) {
    if (!IsOfClient(*routed)) continue;
    const uint64_t client = routed->reply.client;
    const bool is_only = ++counts[client] == 1 && routed->blocking;
    if (is_only || stand_ins.contains(client) || OnlyChildOf(core, *routed).has_value()) continue;
    auto stand_in = std::make_unique<StandIn>(&core);
    const ReplyAddress place = (stand_ins[client] = stand_in.get())->place();
    core.KeepPeerClient(place, {std::move(stand_in), 0, nullptr});
  }
  for (auto& routed : requests) {
    if (const auto it = stand_ins.find(routed->reply.client); it != stand_ins.end()) {
      it->second->Add(std::move(routed));
    } else {
      PassOnAsItIs(core, std::move(routed));
    }
  }
  for (const auto& [client, stand_in] : stand_ins) core.ResumeLater(stand_in);
}

}  // namespace holdfast::engine
