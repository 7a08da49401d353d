#include "dispatch/gather.h"

#include <algorithm>
#include <map>
#include <optional>

#include "base/check.h"
#include "base/numbers.h"
#include "data/table.h"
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

// What one partition gets of the request, and which of the request's keys those are.
struct Part {
  uint32_t partition;
  OwnedArgs args;
  std::vector<size_t> order;  // positions of its keys among all keys
};

struct Spread {
  const Command* command;
  int protocol;
  uint64_t client;
  uint64_t slot;
  size_t keys = 0;
  std::vector<Part> parts;
  std::vector<std::string> replies;
  size_t missing = 0;
  OwnedArgs whole = {};    // of a command that each partition gets as it is
  OnParts then = nullptr;  // takes the replies instead of `slot`
  bool is_atomic = false;  // it has one part, which runs on all partitions that it needs
};

std::string MergeArraysInOrder(const Spread& spread) {
  std::vector<std::string_view> elements(spread.keys);
  for (size_t p = 0; p < spread.parts.size(); ++p) {
    size_t header;
    ReplyNumber(spread.replies[p], &header);
    std::string_view rest = std::string_view(spread.replies[p]).substr(header);
    for (const size_t at : spread.parts[p].order) {
      const size_t length = ElementLength(rest);
      elements[at] = rest.substr(0, length);
      rest.remove_prefix(length);
    }
  }
  std::string merged;
  resp::Writer(&merged, spread.protocol).Array(elements.size());
  for (const std::string_view element : elements) merged.append(element);
  return merged;
}

std::string MergeParts(const Spread& spread) {
  const std::string_view error = spread.command->has(kWrite) ? WhyNotWhole(spread.replies) : "";
  if (!error.empty()) return PeerReply::Error(error).TakeBytes();
  const bool in_order = spread.command->merge == Merge::kArrayInKeyOrder;
  const auto fails = [](const std::string& reply) { return reply[0] == '-'; };
  if (in_order && std::none_of(spread.replies.begin(), spread.replies.end(), fails)) {
    return MergeArraysInOrder(spread);
  }
  return MergeReplies(*spread.command, spread.protocol, spread.slot, spread.replies);
}

// Splits the arguments by the partition of each key; what stands between two keys (MSET's values)
// goes with the key before it.
void SplitByKey(const Engine& engine, Args args, const std::vector<int>& positions,
                Spread* spread) {
  const auto step = static_cast<size_t>(spread->command->keys.step);
  struct Share {
    std::vector<std::string_view> args;
    std::vector<size_t> order;
  };
  std::map<uint32_t, Share> shares;  // by partition
  for (size_t k = 0; k < positions.size(); ++k) {
    const auto at = static_cast<size_t>(positions[k]);
    Share& share = shares[engine.map().OfKey(args[at]).id];
    if (share.args.empty()) share.args.push_back(args[0]);
    for (size_t i = 0; i < step; ++i) share.args.push_back(args[at + i]);
    share.order.push_back(k);
  }
  spread->keys = positions.size();
  for (auto& [partition, share] : shares) {
    spread->parts.push_back({partition, OwnedArgs(share.args), std::move(share.order)});
  }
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
  if (is_outdated && spread->keys == 0) return SendParts(owner, spread);
  if (spread->then == nullptr) return owner->ReplyArrived(spread->slot, MergeParts(*spread));
  // An answer may come from code that is using a partition, and `then` may lock cores.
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
    spread->parts.push_back({together.front(), OwnedArgs(spread->whole.args()), {}});
  } else if (spread->keys == 0) {
    spread->parts.clear();
    for (const SlotMap::Row& row : home->engine().map().partitions()) {
      spread->parts.push_back({row.id, OwnedArgs(spread->whole.args()), {}});
    }
  }
  const size_t parts = spread->missing = spread->parts.size();
  spread->replies.resize(parts);
  for (size_t i = 0; i < parts; ++i) {
    Part& part = spread->parts[i];
    Operation::Description description =
        Describe(*client, part.partition, {&command, client->db, std::move(part.args)}, 0);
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
  Spread spread;
  spread.command = &command;
  spread.protocol = client->protocol;
  spread.slot = 0;
  SplitByKey(home->engine(), args, client->key_positions, &spread);
  std::vector<uint32_t> cores;
  for (const Part& part : spread.parts)
    cores.push_back(home->engine().map().Get(part.partition).core);
  std::vector<uint32_t> locked = cores;
  std::ranges::sort(locked);
  locked.erase(std::unique(locked.begin(), locked.end()), locked.end());
  if (Tracking::Remembers(*client)) home->tracking().Remember(client, command, args);
  home->LockCores(locked);
  std::vector<Partition*> copies;
  for (size_t i = 0; i < cores.size(); ++i) {
    // The map may have changed while this thread waited for the locks.
    if (!home->engine().map().Serves(spread.parts[i].partition)) return false;
    copies.push_back(home->engine().core(cores[i]).FindPartition(spread.parts[i].partition));
  }
  if (!CopyProgress::ShowWholeTransactions(copies)) return false;
  Caller caller;
  caller.protocol = client->protocol;
  caller.no_touch = client->no_touch;
  if (client->no_evict) caller.no_evict = CallerOf(*client).no_evict;
  for (size_t i = 0; i < copies.size(); ++i) {
    const Request part{&command, spread.parts[i].args.args(), client->db};
    if (!copies[i]->reads().ReadPart(part, caller, &spread.replies.emplace_back())) return false;
  }
  const std::string reply = MergeParts(spread);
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

void AskAtOneMoment(Client* client, const Command& command, Args args, OnParts then) {
  const auto spread = HoldForParts(client, command, args, std::move(then));
  spread->is_atomic = true;
  SendParts(client, spread);
}

void RunOnManyPartitions(Client* client, const Command& command, Args args) {
  const Engine& engine = client->core->engine();
  if (command.route == Route::kByCursor) {
    Scan(client, command, args);
    return;
  }
  auto spread = std::make_shared<Spread>();
  spread->command = &command;
  spread->protocol = client->protocol;
  spread->client = client->id;
  spread->slot = ReserveReply(client);
  if (command.route == Route::kMultiPartition) {
    SplitByKey(engine, args, client->key_positions, spread.get());
  } else {
    // Children that are asked anew must not see what the client asks for after it.
    spread->whole = OwnedArgs(args);
    client->HoldUntilReply(spread->slot);
  }
  SendParts(client, spread);
}

}  // namespace holdfast::engine
