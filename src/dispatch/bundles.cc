#include "dispatch/bundles.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/protocol.h"
#include "dispatch/gather.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

constexpr size_t kMostBundled = 1024;
// Larger requests gain little, and more of them would fit into a lane than into a bundle.
constexpr size_t kLargestBundledBytes = 1024;
// So many are worth the wait for a connection's earlier requests.
constexpr size_t kWorthWaiting = 64;
// So many requests go one by one after a bundle has ended early.
constexpr uint64_t kRequestsAfterEarlyEnd = 1024;

// The others behave differently in a transaction, overtake, or may be repeated after a doubt.
bool MayBeBundled(const Command& command) {
  constexpr Trait kApart = kAboutSession | kKeepsSession | kKeepsLeases;
  return (command.acl & (kAclLock | kAclSequence)) == 0 && !command.has(kApart) &&
         !command.has(kGuard) && !command.has(kInternal) && !command.has(kAudited) &&
         command.values != ValueUse::kOfFirstKey;
}

bool MayHaveBundles(const Client& client) {
  const Core& core = *client.core;
  // A write to memory would wait for the disks, and none of its replies would be in the log.
  const bool is_in_memory = (core.engine().DatabasesInMemory() >> client.db & 1) != 0;
  return client.commands >= client.bundles_from && client.user->share() == nullptr &&
         !is_in_memory && core.AllRead(kProtocolWithOneOrder);
}

// Finds out how many consecutive requests one node can run together.
class BundleShape {
 public:
  explicit BundleShape(const Client& client)
      : client_(client),
        map_(client.core->engine().map()),
        leaves_reads_(client.core->config().reads == Reads::kLocal) {}

  const Destination& where() const { return where_; }
  bool may_write() const { return may_write_; }

  // False: the request doesn't fit.
  bool Add(const LookAhead::Parsed& request) {
    if (request.simple == nullptr || request.bytes > kLargestBundledBytes) return false;
    if (request.simple != known_ && !AddCommand(*request.simple)) return false;
    if (!IsAllowed(client_, {request.simple, request.args, client_.db})) return false;
    const uint32_t id = PartitionOf(map_, request);
    if (std::ranges::contains(where_.of_keys, id)) return true;
    if (!where_.of_keys.empty() && !AreAlike(where_.of_keys.front(), id)) return false;
    where_.Add(id);
    return true;
  }

 private:
  bool AddCommand(const Command& command) {
    if (!MayBeBundled(command) || (leaves_reads_ && !command.may_write())) return false;
    known_ = &command;
    may_write_ |= command.may_write();
    return true;
  }
  // See Operation::MayRunLocal.
  bool AreAlike(uint32_t one, uint32_t other) const {
    const PartitionStanding& first = *map_.Get(one).standing;
    const PartitionStanding& second = *map_.Get(other).standing;
    return first.leader() != raft::kNoNode && first.leader() == second.leader() &&
           first.family() == second.family() && first.family() != PartitionStanding::kGathered;
  }

  const Client& client_;
  const SlotMap& map_;
  const bool leaves_reads_;  // to this node's copies
  Destination where_;
  const Command* known_ = nullptr;  // it may be bundled
  bool may_write_ = false;
};

// Whether the requests need no hop. For that, reads on a single node lock the cores of their
// partitions: they have no gate to wait for there.
bool MakeWayAtOnce(Core* core, const BundleShape& shape) {
  const SlotMap& map = core->engine().map();
  const std::span<const uint32_t> ids = shape.where().of_keys;
  const SlotMap::Row& first = map.Get(ids.front());
  if (ids.size() == 1 && first.standing->leads() && first.core == core->number()) return true;
  if (shape.may_write() || !core->MayAnswerReadsEarly()) return false;
  if (ids.size() == 1)
    return first.core == core->number() || core->TryLockCore(first.core) != nullptr;
  absl::InlinedVector<uint32_t, 16> cores;
  for (const uint32_t id : ids) cores.push_back(map.Get(id).core);
  std::ranges::sort(cores);
  cores.erase(std::unique(cores.begin(), cores.end()), cores.end());
  core->LockCores(cores);
  return true;
}

// The replies of the bundle's first requests.
std::vector<std::string> RepliesOf(const PeerRequest& bundle, PeerReply reply) {
  if (reply.error.empty()) {
    reply.replies.resize(std::min(reply.replies.size(), bundle.commands.size()));
    return std::move(reply.replies);
  }
  // Nothing has run, and the reason may concern only some of them.
  if (reply.refused || reply.error.starts_with("NOPERM ")) return {};
  const bool is_in_doubt = SaysInDoubt(reply.error);
  std::vector<std::string> errors;
  for (const PeerCommand& one : bundle.commands) {
    const std::string_view error =
        is_in_doubt ? LostReply(one.command->may_write(), /*proposed=*/true) : reply.error;
    errors.push_back(PeerReply::Error(error).TakeBytes());
  }
  return errors;
}

// `ends`: of each request, in the client's input.
void AnswerBundle(Client* client, const Operation& bundle, std::span<const uint32_t> ends,
                  PeerReply reply) {
  const std::vector<std::string> replies = RepliesOf(bundle.request, std::move(reply));
  size_t size = 0;
  for (const std::string& one : replies) size += one.size();
  std::string bytes;
  bytes.reserve(size);
  for (size_t i = 0; i < replies.size(); ++i) {
    const PeerCommand& one = bundle.request.commands[i];
    NoteTaken(client, *one.command, one.args.args());
    bytes.append(replies[i]);
  }
  client->core->stats()->bundled_requests += replies.size();
  if (!replies.empty()) client->answered_bytes = ends[replies.size() - 1];
  if (replies.size() < ends.size())
    client->bundles_from = client->commands + kRequestsAfterEarlyEnd;
  const size_t late_reply_bytes = client->late_reply_bytes;
  client->ReplyArrived(bundle.reply_slot(), bytes);
  // That guess is about single replies.
  client->late_reply_bytes =
      replies.empty() ? late_reply_bytes : std::max(size / replies.size(), late_reply_bytes / 2);
}

void StartBundle(Client* client, const Destination& where, std::vector<PeerCommand> commands,
                 std::vector<uint32_t> ends) {
  Operation::Description description =
      Describe(*client, where.of_keys.front(), PeerRequestType::kTransaction);
  description.is_pipelined = false;
  description.slot = client->replies.Reserve();
  if (where.is_multi_partition()) {
    description.request.Widen();
    description.partitions.assign(where.of_keys.begin(), where.of_keys.end());
  }
  client->last_command = commands.front().command;
  description.request.is_bundle = true;
  description.request.commands = std::move(commands);
  description.answer = [home = client->core, ends = std::move(ends)](const Operation& own,
                                                                     PeerReply reply) {
    Client* const owner = home->FindClient(own.reply.client);
    if (owner != nullptr) AnswerBundle(owner, own, ends, std::move(reply));
  };
  const auto operation = NewOperation(*client, std::move(description));
  operation->Start();
  HoldFor(client, operation.get());
}

}  // namespace

std::optional<Dispatched> TakeBundle(Client* client, LookAhead* ahead, std::string_view input,
                                     const resp::ParserLimits& limits) {
  if (ahead->rest().size() < 2 || !MayHaveBundles(*client)) return std::nullopt;
  BundleShape shape(*client);
  const auto fits = [&shape](const LookAhead::Parsed& request) { return shape.Add(request); };
  const auto misfit = std::ranges::find_if_not(ahead->rest(), fits);
  if (misfit != ahead->rest().end()) {
    client->bundles_from = client->commands + static_cast<uint64_t>(misfit - ahead->rest().begin());
    return std::nullopt;
  }
  if (MakeWayAtOnce(client->core, shape)) return std::nullopt;
  std::vector<PeerCommand> commands;
  std::vector<uint32_t> ends;
  commands.reserve(ahead->rest().size());
  ends.reserve(ahead->rest().size());
  size_t used = 0;
  bool all_fit = true;
  while (!ahead->empty() && all_fit) {
    for (const LookAhead::Parsed& request : ahead->rest()) {
      commands.push_back({request.simple, client->db, OwnedArgs(request.args)});
      used += request.bytes;
      ends.push_back(static_cast<uint32_t>(used));
    }
    ahead->Clear();
    if (used == input.size() || commands.size() >= kMostBundled) break;
    ahead->Read(input.substr(used), limits);
    all_fit = std::ranges::all_of(ahead->rest(), fits);
  }
  ahead->Clear();
  const bool is_settled = client->replies.IsSettled();
  // A request of another kind would have to wait for the bundle, and can follow these at once.
  if (!all_fit || (!is_settled && commands.size() < kWorthWaiting)) {
    client->bundles_from = client->commands + commands.size();
    return Dispatched::kDone;
  }
  if (!is_settled) return AwaitEarlierRequests(client);
  client->open.Clear();
  client->map_epoch = client->core->engine().map().epoch();
  client->copy_permit.Revoke();
  StartBundle(client, shape.where(), std::move(commands), std::move(ends));
  return Dispatched::kDone;
}

}  // namespace holdfast::engine
