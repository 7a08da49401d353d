#include "dispatch/gather.h"

#include <algorithm>
#include <map>
#include <optional>
#include <ranges>

#include "base/check.h"
#include "base/numbers.h"
#include "base/protocol.h"
#include "data/table.h"
#include "dispatch/moment_rounds.h"
#include "engine/client/client_request.h"
#include "engine/engine.h"
#include "request/errors.h"
#include "request/merge_replies.h"
#include "request/scan_pages.h"
#include "resp/writer.h"

namespace holdfast::engine {
namespace {

// Length of the bulk, null or simple reply at the front.
size_t ElementLength(std::string_view reply) {
  size_t length;
  const int64_t number = ReplyNumber(reply, &length);
  return reply[0] == '$' && number >= 0 ? length + static_cast<size_t>(number) + 2 : length;
}

// What one partition gets of the request.
struct Part {
  uint32_t partition;
  OwnedArgs args;
};

struct Spread {
  const Command* command;
  int protocol;
  uint64_t client;
  uint64_t slot;
  std::vector<Part> parts;
  std::vector<std::string> replies;
  size_t missing = 0;
  OwnedArgs whole = {};    // of a command that each partition gets as it is
  OnParts then = nullptr;  // takes the replies instead of `slot`
  bool is_atomic = false;  // it has one part, which runs on all partitions that it needs
  std::optional<MomentRounds> rounds = {};  // nullopt: each partition is asked once
};

// Whether the replies of partitions that run the command by themselves have to be of one moment.
bool NeedsMoment(const Client& client, const Command& command) {
  // With kFirstOk all partitions answer the same.
  if (!command.has(kReadonly) || command.merge == Merge::kFirstOk) return false;
  return client.core->engine().map().is_divided() && client.core->AllRead(kProtocolWithOneOrder);
}

MomentRounds RoundsFor(const Client& client) {
  Core& core = *client.core;
  // Readers that share a name merely share their pauses.
  constexpr int kClientBits = 20;
  const uint64_t reader =
      static_cast<uint64_t>(core.NowMs()) << kClientBits | client.id % (uint64_t{1} << kClientBits);
  return {reader, core.clock().MonotonicMs(), core.config().cluster_retry_timeout_ms};
}

// The keys of a request that are in one partition.
struct KeysOfPartition {
  std::vector<std::string_view> args;  // the request for only these
  std::vector<size_t> order;           // their positions among all keys
  std::string reply;
};
using KeysByPartition = std::map<uint32_t, KeysOfPartition>;

// REQUIRES: the request has nothing but keys.
KeysByPartition SplitByKey(const SlotMap& map, Args args) {
  KeysByPartition parts;
  for (const auto [position, key] : std::views::enumerate(args.subspan(1))) {
    KeysOfPartition& part = parts[map.OfKey(key).id];
    if (part.args.empty()) part.args.push_back(args[0]);
    part.args.push_back(key);
    part.order.push_back(static_cast<size_t>(position));
  }
  return parts;
}

std::string MergeArraysInOrder(const KeysByPartition& parts, size_t keys, int protocol) {
  std::vector<std::string_view> elements(keys);
  for (const auto& [partition, part] : parts) {
    size_t header;
    ReplyNumber(part.reply, &header);
    std::string_view rest = std::string_view(part.reply).substr(header);
    for (const size_t at : part.order) {
      const size_t length = ElementLength(rest);
      elements[at] = rest.substr(0, length);
      rest.remove_prefix(length);
    }
  }
  std::string merged;
  resp::Writer(&merged, protocol).Array(elements.size());
  for (const std::string_view element : elements) merged.append(element);
  return merged;
}

std::string MergeKeyReplies(const Command& command, KeysByPartition parts, size_t keys,
                            int protocol) {
  const auto fails = [](const auto& one) { return one.second.reply.starts_with('-'); };
  if (command.merge == Merge::kArrayInKeyOrder && std::ranges::none_of(parts, fails)) {
    return MergeArraysInOrder(parts, keys, protocol);
  }
  std::vector<std::string> replies;
  for (auto& [partition, part] : parts) replies.push_back(std::move(part.reply));
  return MergeReplies(command, protocol, 0, replies);
}

void SendParts(Client* client, const std::shared_ptr<Spread>& spread);

// The reply of part `i` has come.
void TakePart(Core* home, const std::shared_ptr<Spread>& spread, size_t i, PeerReply reply) {
  if (reply.leaders_are_apart) {
    CHECK(spread->is_atomic);
    spread->replies.clear();
  } else {
    spread->replies[i] = reply.TakeBytes();
  }
  if (--spread->missing > 0) return;
  Client* const owner = home->FindClient(spread->client);
  if (owner == nullptr) return;
  const bool is_outdated =
      std::ranges::count(spread->replies, PeerReply::Error(kReshaped).TakeBytes()) > 0;
  std::optional<MomentRounds>& rounds = spread->rounds;
  if (is_outdated && rounds.has_value()) rounds->StartOver();
  const bool is_over = !is_outdated && (!rounds.has_value() ||
                                        rounds->End(&spread->replies, home->clock().MonotonicMs()));
  // An answer may come from code that is using a partition. So the next round begins in a task of
  // its own, and so does `then`, which may lock cores.
  if (!is_over) {
    return home->Post(home->number(), [home, spread] {
      if (Client* const client = home->FindClient(spread->client)) SendParts(client, spread);
    });
  }
  if (spread->then == nullptr) {
    return owner->ReplyArrived(spread->slot, MergeReplies(*spread->command, spread->protocol,
                                                          spread->slot, spread->replies));
  }
  home->Post(home->number(), [home, spread] {
    Client* const client = home->FindClient(spread->client);
    if (client == nullptr) return;
    spread->then(client, spread->whole.args(), std::move(spread->replies));
    client->Release();
  });
}

void SendParts(Client* client, const std::shared_ptr<Spread>& spread) {
  Core* home = client->core;
  const Command& command = *spread->command;
  std::vector<uint32_t> together;
  if (spread->is_atomic) {
    const Engine& node = home->engine();
    together = FindDestination(node.map(), node.wide_scripts(), command, spread->whole.args(),
                               &client->key_positions)
                   .Partitions(node.map());
    spread->parts.clear();
    spread->parts.push_back({together.front(), OwnedArgs(spread->whole.args())});
  } else {
    spread->parts.clear();
    for (const SlotMap::Row& row : home->engine().map().partitions()) {
      spread->parts.push_back({row.id, OwnedArgs(spread->whole.args())});
    }
  }
  const size_t parts = spread->missing = spread->parts.size();
  spread->replies.resize(parts);
  if (!spread->is_atomic && !spread->rounds.has_value() && NeedsMoment(*client, command)) {
    spread->rounds.emplace(RoundsFor(*client));
  }
  std::vector<MomentStep> steps;
  if (spread->rounds.has_value()) {
    const SlotMap& map = home->engine().map();
    steps = spread->rounds->Begin(parts, home->clock().MonotonicMs(),
                                  /*may_pause=*/HaveLeaders(map, map.partition_ids()));
  }
  for (size_t i = 0; i < parts; ++i) {
    Part& part = spread->parts[i];
    Operation::Description description =
        Describe(*client, part.partition, {&command, client->db, std::move(part.args)}, 0);
    if (!steps.empty()) description.request.moment = steps[i];
    if (together.size() > 1) {
      description.request.type = PeerRequestType::kMultiPartitionCommand;
      description.partitions = together;
      description.is_pipelined = false;
    }
    description.answer = [home, spread, i](const Operation&, PeerReply reply) {
      TakePart(home, spread, i, std::move(reply));
    };
    NewOperation(*client, std::move(description))->Start();
  }
}

std::shared_ptr<Spread> HoldForParts(Client* client, const Command& command, Args args,
                                     OnParts then) {
  auto spread = std::make_shared<Spread>();
  spread->command = &command;
  spread->client = client->id;
  spread->whole = OwnedArgs(args);
  spread->then = std::move(then);
  client->Hold();
  return spread;
}

// A SCAN that takes the pages of one partition after the other. Where partitions are small, it asks
// for several pages at once, since each may take a round trip.
struct ScanWalk {
  const Command* command;
  uint32_t db;
  uint64_t client;
  uint64_t slot;
  std::vector<std::string> args;  // with the cursor of the page that is next
  ScanPages pages;
  // The pages that were asked for and not taken, by cursor. Nullopt: it is on its way.
  std::map<std::string, std::optional<PeerReply>> asked = {};
  size_t whole_partitions = 0;  // those that fitted into one page
  bool is_answered = false;

  std::string& cursor() { return args[CursorAt(*command)]; }
};

uint32_t PartitionOfCursor(const Engine& engine, std::string_view text) {
  uint64_t cursor = 0;
  const bool is_number = ParseUint64(text, &cursor);
  const uint16_t slot = data::Table::CursorSlot(data::TableCursor(cursor));
  // A cursor that can't be read is for the handler to refuse.
  return engine.map().OfSlot(is_number && slot < kSlots ? slot : 0).id;
}

std::string FirstCursorOf(const SlotMap::Row& row) {
  return std::to_string(data::ClientCursor(data::Table::SlotCursor(row.slots.first)));
}

// The cursors of the pages to ask for now: the next one, and the first pages of as many further
// partitions as COUNT will probably need.
std::vector<std::string> CursorsToAsk(const Engine& engine, ScanWalk* walk) {
  std::vector<std::string> cursors = {walk->cursor()};
  const SlotMap::Row& next = engine.map().Get(PartitionOfCursor(engine, walk->cursor()));
  if (walk->whole_partitions == 0 || walk->cursor() != FirstCursorOf(next)) return cursors;
  const uint64_t names_each = walk->pages.count() / walk->whole_partitions;
  uint64_t further = names_each == 0 ? kSlots : walk->pages.missing() / names_each;
  for (const SlotMap::Row& row : engine.map().partitions()) {
    if (row.slots.first <= next.slots.first || further == 0) continue;
    --further;
    if (!engine.Leads(row.id)) cursors.push_back(FirstCursorOf(row));
  }
  return cursors;
}

void ScanNext(Client* client, const std::shared_ptr<ScanWalk>& walk);

void AskForPages(const Client& client, const std::shared_ptr<ScanWalk>& walk) {
  Core* const home = client.core;
  std::vector<std::shared_ptr<Operation>> operations;
  for (const std::string& cursor : CursorsToAsk(home->engine(), walk.get())) {
    if (!walk->asked.try_emplace(cursor).second) continue;
    std::vector<std::string_view> args(walk->args.begin(), walk->args.end());
    args[CursorAt(*walk->command)] = cursor;
    Operation::Description description = Describe(client, PartitionOfCursor(home->engine(), cursor),
                                                  {walk->command, walk->db, OwnedArgs(args)}, 0);
    description.answer = [home, walk, cursor](const Operation&, PeerReply reply) {
      Client* const owner = home->FindClient(walk->client);
      if (owner == nullptr || walk->is_answered) return;
      walk->asked[cursor] = std::move(reply);
      ScanNext(owner, walk);
    };
    operations.push_back(NewOperation(client, std::move(description)));
  }
  // An answer may come at once.
  for (const auto& operation : operations) operation->Start();
}

// Takes the pages that are here, in their order, until the reply is complete or one is missing.
void ScanNext(Client* client, const std::shared_ptr<ScanWalk>& walk) {
  const Engine& engine = client->core->engine();
  while (!walk->is_answered) {
    const auto page = walk->asked.find(walk->cursor());
    if (page == walk->asked.end()) return AskForPages(*client, walk);
    if (!page->second.has_value()) return;
    PeerReply reply = std::move(*page->second);
    walk->asked.erase(page);
    if (reply.error == kReshaped) continue;
    const SlotMap::Row& row = engine.map().Get(PartitionOfCursor(engine, walk->cursor()));
    const bool is_first_page = walk->cursor() == "0" || walk->cursor() == FirstCursorOf(row);
    const bool wants_more = walk->pages.Add(reply.TakeBytes());
    walk->cursor() = std::to_string(walk->pages.cursor());
    walk->is_answered = !wants_more || PartitionOfCursor(engine, walk->cursor()) == row.id;
    if (is_first_page) ++walk->whole_partitions;
  }
  client->ReplyArrived(walk->slot, walk->pages.TakeReply());
}

void Scan(Client* client, const Command& command, Args args) {
  const uint64_t slot = ReserveReply(client);
  // The partitions that it comes to later must not see what the client asks for after it.
  client->HoldUntilReply(slot);
  ScanNext(client, std::make_shared<ScanWalk>(ScanWalk{
                       &command, client->db, client->id, slot,
                       std::vector<std::string>(args.begin(), args.end()), ScanPages(args)}));
}

}  // namespace

bool ReadFromCopies(Client* client, const Command& command, Args args) {
  Core* const home = client->core;
  const int64_t begin_ns = home->clock().MonotonicNs();
  KeysByPartition parts = SplitByKey(home->engine().map(), args);
  std::vector<uint32_t> cores;
  for (const auto& [id, part] : parts) cores.push_back(home->engine().map().Get(id).core);
  std::vector<uint32_t> locked = cores;
  std::ranges::sort(locked);
  locked.erase(std::unique(locked.begin(), locked.end()), locked.end());
  if (Tracking::Remembers(*client)) home->tracking().Remember(client, command, args);
  home->LockCores(locked);
  std::vector<Partition*> copies;
  for (const auto [id, core] : std::views::zip(std::views::keys(parts), cores)) {
    // The map may have changed while this thread waited for the locks.
    if (!home->engine().map().Serves(id)) return false;
    copies.push_back(home->engine().core(core).FindPartition(id));
  }
  if (!CopyProgress::ShowWholeTransactions(copies)) return false;
  Caller caller;
  caller.protocol = client->protocol;
  caller.no_touch = client->no_touch;
  caller.no_evict = client->no_evict;
  for (const auto [copy, part] : std::views::zip(copies, std::views::values(parts))) {
    const Request request{&command, part.args, client->db};
    if (!copy->ReadPartOfCopy(request, caller, &part.reply)) return false;
  }
  const std::string reply =
      MergeKeyReplies(command, std::move(parts), args.size() - 1, client->protocol);
  client->replies.Begin(nullptr)->append(reply);
  FinishReply(client);
  ++home->stats()->follower_reads;
  home->CommandDone({&command, args, client->db}, CallerOf(*client),
                    home->clock().MonotonicNs() - begin_ns, reply);
  return true;
}

void AskEachPartition(Client* client, const Command& command, Args args, OnParts then) {
  SendParts(client, HoldForParts(client, command, args, std::move(then)));
}

void AskTogether(Client* client, const Command& command, Args args, OnParts then) {
  const auto spread = HoldForParts(client, command, args, std::move(then));
  spread->is_atomic = true;
  SendParts(client, spread);
}

void RunOnEachPartition(Client* client, const Command& command, Args args) {
  CHECK(!command.runs_on_keys());
  if (command.route == Route::kByCursor) {
    Scan(client, command, args);
    return;
  }
  auto spread = std::make_shared<Spread>();
  spread->command = &command;
  spread->protocol = client->protocol;
  spread->client = client->id;
  spread->slot = ReserveReply(client);
  spread->whole = OwnedArgs(args);
  // Children that are asked anew must not see what the client asks for after it.
  client->HoldUntilReply(spread->slot);
  SendParts(client, spread);
}

}  // namespace holdfast::engine
