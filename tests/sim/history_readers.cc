// How the clients of histories read (history_clients.h).
#include <algorithm>

#include "base/hash.h"
#include "history_clients.h"

namespace holdfast::sim {
namespace {

// The most between the loop's look at a history and the reading thread's at the stores.
constexpr uint64_t kReadingThreadUs = 100'000;

}  // namespace

void HistoryClients::BeginReading(Reading begun) {
  const auto reading = std::make_shared<Reading>(std::move(begun));
  reading->began_us = host_->now_us();
  host_->AtNode(reading->node, 0, [this, reading](Node* node) {
    reading->boot = node->disks()->boot;
    const std::optional<Known> known = Look(*reading, node);
    if (!known.has_value()) return;
    Choose(reading.get(), *known, *node);
    Advance(reading, node);
  });
}

void HistoryClients::Visit(const Shared& reading, uint64_t us, std::function<void(Node*)> what) {
  host_->AtNode(reading->node, us, [reading, what = std::move(what)](Node* node) {
    if (node->disks()->boot == reading->boot) what(node);
  });
}

std::optional<HistoryClients::Known> HistoryClients::Look(const Reading& reading, Node* node) {
  const Kept& kept = kept_[reading.history];
  Known known;
  for (const uint32_t p : kept.partitions) {
    const engine::Partition& partition = *node->partition(p);
    const data::RecentChanges& recent = partition.histories().recent();
    const std::optional<data::RecentChanges::Standing> standing =
        recent.Find(kHistoryDb, kept.prefix);
    if (!standing.has_value() || standing->history.opened != 0) return std::nullopt;
    known.sources.push_back({&recent, standing->history.id});
    known.begin = std::max(known.begin, standing->begin);
    known.newest = std::max(known.newest, standing->last);
    const bool takes_until =
        mutant_ == Mutant::kUntilClosed && !kept.is_numbered && partition.follows();
    known.closed =
        std::min(known.closed,
                 std::max(standing->last, takes_until ? partition.keyspace().marks().until : 0));
  }
  if (mutant_ == Mutant::kFurthestClosed) known.closed = known.newest;
  known.closed =
      std::max(known.closed, closed_by_rounds_[{reading.node, reading.boot, reading.history}]);
  return known;
}

// Mostly where something may go wrong: at both ends, and what was read before, perhaps elsewhere.
uint64_t HistoryClients::AnyRevision(const Kept& kept, const Known& known) {
  const uint64_t dice = rng_.Below(10);
  if (dice < 2) return known.begin;
  if (dice < 4) return known.newest;
  if (dice < 6 || kept.asked.empty())
    return known.begin + rng_.Below(known.newest - known.begin + 1);
  const uint64_t back = rng_.Below(std::min<uint64_t>(kept.asked.size(), dice < 8 ? 5 : 1000));
  const uint64_t before = kept.asked[kept.asked.size() - 1 - back];
  return before > 0 && rng_.Chance(1, 4) ? before - 1 : before;
}

void HistoryClients::Choose(Reading* reading, const Known& known, const Node& node) {
  const Kept& kept = kept_[reading->history];
  reading->names = data::NameRange::OfPrefix(kept.prefix);
  const bool wants_all = reading->is_last || reading->former_leader != raft::kNoNode;
  reading->follows = wants_all || rng_.Chance(1, 2);
  if (wants_all) {
    reading->is_fresh = reading->wanted.with_previous = true;
    reading->wanted.after = known.begin;
    return;
  }
  const std::string& name = kept.names[rng_.Below(kept.names.size())];
  const uint64_t dice = rng_.Below(10);
  if (dice == 0) reading->names = data::NameRange::OfName(name);
  if (dice == 1) reading->names.from = name;
  if (dice == 2) reading->names.to = name;
  if (reading->follows) {
    // As CHANGES, or as a feed. After GONE the follower goes on at the beginning.
    reading->is_fresh = rng_.Chance(1, 2);
    reading->revision = rng_.Chance(1, 2) ? known.newest : 0;
    reading->wanted.after =
        rng_.Chance(1, 3) ? AnyRevision(kept, known) : std::max(kept.cursor, known.begin);
    reading->wanted.with_previous = rng_.Chance(1, 2);
    if (rng_.Chance(1, 3)) reading->wanted.most_changes = 1 + rng_.Below(10);
    return;
  }
  reading->reverse = rng_.Chance(1, 3);
  reading->revision = AnyRevision(kept, known);
  if (!kept.is_numbered && rng_.Chance(1, 2)) {
    // ASOF, which may be a second ahead of this node's clock.
    const auto ahead_ms = static_cast<int64_t>(rng_.Chance(1, 2) ? 0 : rng_.Below(1000));
    reading->revision = HybridLogicalClock::FirstAt(node.clock().WallMs() + ahead_ms + 1) - 1;
  }
}

void HistoryClients::Advance(const Shared& reading, Node* node) {
  const std::optional<Known> known = Look(*reading, node);
  if (!known.has_value()) return report_->Violation("a node has lost a history");
  const bool is_numbered = kept_[reading->history].is_numbered;
  const uint64_t needed =
      std::max(reading->revision, reading->is_fresh ? reading->leaders_newest : 0);
  if (known->closed < needed || (reading->is_fresh && reading->rounds == 0)) {
    if (reading->rounds == (is_numbered ? 1 : 3)) return;  // it is in the future
    return BeginRound(reading, is_numbered ? 0 : std::max(needed, known->newest));
  }
  if ((reading->follows ? reading->wanted.after : reading->revision) < known->begin) {
    ++(*report_)[Count::kPastGone];
    return;
  }
  reading->wanted.until = std::min(known->closed, known->newest);
  Read(reading, known->sources, nullptr);
}

// The first part that fails ends the reading.
void HistoryClients::BeginRound(const Shared& reading, uint64_t revision) {
  const Kept& kept = kept_[reading->history];
  reading->missing = kept.partitions.size();
  const bool is_first = ++reading->rounds == 1;
  for (const uint32_t p : kept.partitions) {
    Request request;
    request.partition = p;
    request.commands = {
        {"history", "close", std::to_string(p), kept.prefix, std::to_string(revision)}};
    // Also a node that is cut off may get answers, and any node that believes to lead is asked.
    const raft::NodeId near = rng_.Chance(1, 4) ? AnyMember() : reading->node;
    const bool asks_former =
        is_first && reading->former_leader != raft::kNoNode && p == reading->partition;
    Ask(asks_former ? reading->former_leader : LeaderAt(near, p), std::move(request),
        [=, this](const resp::Reply& reply) {
          if (reply.elements.size() != 2) return;
          const auto newest = static_cast<uint64_t>(reply.elements[0].integer);
          if (is_first) reading->leaders_newest = std::max(reading->leaders_newest, newest);
          const auto index = static_cast<uint64_t>(reply.elements[1].integer);
          Visit(reading, 0, [=, this](Node* node) {
            AwaitEntry(reading, node, p, mutant_ == Mutant::kEntryNotAwaited ? 0 : index, revision);
          });
        });
  }
}

void HistoryClients::AwaitEntry(const Shared& reading, Node* node, uint32_t partition,
                                uint64_t index, uint64_t revision) {
  engine::Partition* const own = node->partition(partition);
  const auto tell = [=, this] {
    if (own->applied_index() < index || --reading->missing > 0) return;
    Visit(reading, 0, [=, this](Node* there) {
      uint64_t& closed = closed_by_rounds_[{reading->node, reading->boot, reading->history}];
      closed = std::max(closed, revision);
      ++(*report_)[Count::kClosings];
      Advance(reading, there);
    });
  };
  own->applied_index() >= index ? tell() : own->reads().CatchUp(tell);
}

// `with_stores`: null on the loop, where memory may be enough for changes.
void HistoryClients::Read(const Shared& reading, std::vector<data::PastSource> sources,
                          Node* with_stores) {
  Kept& kept = kept_[reading->history];
  for (size_t i = 0; i < sources.size() && with_stores != nullptr; ++i) {
    sources[i].store = with_stores->StoreOf(kept.partitions[i]).get();
    if (sources[i].store == nullptr) return;  // a snapshot takes its place
  }
  Result<data::PastOutcome> outcome = data::PastOutcome::kNeedsStores;
  if (reading->follows || with_stores != nullptr) outcome = ReadLines(reading.get(), sources);
  if (!outcome.ok()) {
    // Stores fail here, but they aren't damaged.
    if (outcome.status().code() == Code::kCorruption)
      report_->Violation(outcome.status().message());
  } else if (outcome.value() == data::PastOutcome::kNeedsStores) {
    Visit(reading, rng_.Below(rng_.Chance(1, 3) ? kReadingThreadUs : 100),
          [=, this](Node* node) { Read(reading, sources, node); });
  } else if (outcome.value() == data::PastOutcome::kGone) {
    ++(*report_)[Count::kPastGone];
  } else {
    ++(*report_)[!reading->follows        ? Count::kPastReads
                 : with_stores == nullptr ? Count::kPagesFromMemory
                                          : Count::kPagesFromStores];
    kept.asked.push_back(reading->follows ? reading->cursor : reading->revision);
    if (reading->follows && reading->wanted.after >= kept.cursor) {
      kept.cursor = reading->cursor;
    }
    if (reading->is_last) read_at_last_.insert({reading->node, reading->history});
    for (const std::string& line : reading->lines) report_->Note(Hash64(line));
    readings_.push_back(std::move(*reading));
  }
}

Result<data::PastOutcome> HistoryClients::ReadLines(Reading* reading,
                                                    std::span<const data::PastSource> sources) {
  reading->lines.clear();
  if (!reading->follows) {
    return data::ReadKeys(sources, reading->names, reading->revision, reading->reverse,
                          [reading](const data::Change& key) {
                            reading->lines.push_back(LineOf(key, nullptr));
                            return true;
                          });
  }
  const Result<data::ChangesPage> page =
      data::ReadChanges(sources, reading->names, reading->wanted,
                        [reading](const data::Change& change, const data::Change* previous) {
                          reading->lines.push_back(LineOf(change, previous));
                        });
  RETURN_IF_ERROR(page.status());
  reading->cursor = page.value().cursor;
  const data::ChangesWanted& wanted = reading->wanted;
  if (page.value().outcome == data::PastOutcome::kRead && wanted.until > wanted.after &&
      reading->cursor <= wanted.after) {
    report_->Violation("a page of changes doesn't move the cursor");
  }
  return page.value().outcome;
}

}  // namespace holdfast::sim
