#include "redis/replica_feed.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/numbers.h"
#include "base/rng.h"
#include "cluster/cut.h"
#include "data/source_record.h"
#include "net/address.h"
#include "partition/partition.h"
#include "rdb/dump.h"
#include "redis/give_back.h"
#include "redis/snapshot_file.h"
#include "resp/request_writer.h"

namespace holdfast::redis {
namespace {

constexpr size_t kChunkBytes = size_t{256} << 10;
// Of a snapshot, sent and not read by the replica.
constexpr size_t kMostUnsent = size_t{4} << 20;
constexpr uint64_t kCheckMs = 1000;
// For so long the stream of a lost connection goes on, and of so many at most.
constexpr int64_t kLeftMs = 600'000;
constexpr size_t kMostLeft = 8;
// Replicas at a time, and tasks that may wait as one more comes. Each has two under way at most, so
// there is always room for them.
constexpr size_t kMostFeeds = storage::IoThread::kMaxTasks / 4;
// A replica says each second how far it is, and reads whenever something comes.
constexpr int64_t kMostSilentMs = 60'000;

// 40 digits that are in no snapshot.
std::string RandomMark() {
  constexpr std::string_view kHex = "0123456789abcdef";
  Rng rng(RandomSeed());
  std::string text;
  for (int i = 0; i < 40; ++i) text.push_back(kHex[rng.Below(16)]);
  return text;
}

// What a message between cores takes besides its entry, roughly.
constexpr size_t kMessageBytes = 128;
constexpr std::string_view kTooMuchWritten =
    "more was written meanwhile than client-output-buffer-limit lets wait for a replica";

uint64_t MostWaiting(const engine::Core& core) {
  return core.config()
      .output_limits[static_cast<size_t>(engine::ClientClass::kReplica)]
      .HardBytes();
}

}  // namespace

ReplicaFeeds::ReplicaFeeds(engine::Engine* engine, const net::TlsSlot* tls)
    : engine_(engine),
      core_(&engine->core(0)),
      self_(std::make_unique<engine::InternalClient>(core_)),
      give_back_(std::make_unique<GiveBack>(engine, this, tls)),
      timer_(&core_->loop()) {
  for (uint32_t i = 0; i < engine->cores(); ++i) {
    taps_.push_back(std::make_unique<Tap>(this, &engine->core(i)));
  }
}

ReplicaFeeds::~ReplicaFeeds() { thread_.reset(); }

void ReplicaFeeds::Stop() {
  stopped_ = true;
  timer_.Stop();
  give_back_->Stop();
  feeds_.clear();
}

void ReplicaFeeds::Tap::Tell(absl::AnyInvocable<void()> task) {
  if (core_ == feeds_->core_) return task();
  core_->Post(feeds_->core_->number(), std::move(task));
}

void ReplicaFeeds::Tap::OnCommitted(const engine::Committed& entry) {
  // A parent's last entries are in the snapshots of its children.
  if (!core_->engine().map().Serves(entry.partition)) return;
  if (core_ == feeds_->core_) return feeds_->OnCommitted(entry);
  if (behind_) return;
  const size_t bytes = entry.payload->size() + kMessageBytes;
  if (feeds_->on_the_way_.fetch_add(bytes) + bytes > MostWaiting(*core_)) {
    feeds_->on_the_way_.fetch_sub(bytes);
    behind_ = true;
    return Tell([feeds = feeds_] { feeds->DropAll(kTooMuchWritten); });
  }
  Tell([feeds = feeds_, entry, bytes] {
    feeds->on_the_way_.fetch_sub(bytes);
    feeds->OnCommitted(entry);
  });
}

void ReplicaFeeds::Tap::OnReplaced(const data::Keyspace&) {
  Tell([feeds = feeds_] { feeds->OnReplaced(); });
}

void ReplicaFeeds::Tap::OnStoresWanted() {
  if (listens_) Tell([feeds = feeds_] { feeds->DropSnapshots(); });
}

void ReplicaFeeds::Tap::Listen(bool on) {
  // Other replicas may be fed already, and have to hear of what was left out.
  if (std::exchange(listens_, on) == on) return;
  behind_ = false;
  on ? core_->ListenToAll(this) : core_->StopListeningToAll(this);
}

void ReplicaFeeds::Listen(bool on, absl::AnyInvocable<void()> then) {
  engine_->Gather<bool>(
      *core_,
      [this, on](engine::Core& there) {
        taps_[there.number()]->Listen(on);
        return on;
      },
      [then = std::move(then)](const std::vector<bool>&) mutable { then(); });
}

std::string_view ReplicaFeeds::WhyNot() const {
  if (const std::string_view why = WhyNotHere(); !why.empty()) return why;
  if (!engine_->host().Borrow(*core_, engine_->map().partition_ids())) {
    return "ERR this node needs a copy of each partition for that, and borrow-max-bytes or "
           "maxmemory leave no room: raise them, if the node has the memory and the disk";
  }
  return {};
}

bool ReplicaFeeds::IsCutOff() const {
  // A removed node remembers its leaders for a moment longer.
  if (core_->redirect_after_removal) return true;
  return std::ranges::any_of(engine_->map().partition_ids(), [this](uint32_t id) {
    return engine_->LeaderOf(id) == raft::kNoNode;
  });
}

std::string_view ReplicaFeeds::WhyNotHere() const {
  if (feeds_.size() >= kMostFeeds || (thread_ != nullptr && thread_->pending() >= kMostFeeds)) {
    return "NOMASTERLINK too many replicas are being served: try again later";
  }
  engine::Partition* const first = core_->FindPartition(engine_->map().first().id);
  if (first->replica()->frozen()) {
    return "NOMASTERLINK this node gets its data from another one";
  }
  // Two that follow each other, or one that follows itself, would never come to an end. But a Redis
  // that is to take over may need another connection for what it lacks.
  data::SourceRecord source;
  if (source.Decode(first->keyspace().source()) &&
      source.state != data::SourceRecord::State::kHandedOver &&
      source.state != data::SourceRecord::State::kGivingBack) {
    return "NOMASTERLINK this server follows another one itself";
  }
  return {};
}

engine::Client* ReplicaFeeds::ClientOf(const Feed& feed) const {
  engine::Client* client = core_->FindClient(feed.client);
  return client == nullptr || client->closing ? nullptr : client;
}

void ReplicaFeeds::NoteHoldfast(uint64_t client) {
  std::erase_if(holdfasts_, [this](uint64_t id) { return core_->FindClient(id) == nullptr; });
  holdfasts_.insert(client);
}

std::string ReplicaFeeds::Start(engine::Client* client) {
  CHECK(client->core == core_ && WhyNotHere().empty());
  if (client->replica == nullptr) client->replica = std::make_unique<engine::ReplicaState>();
  client->replica->fed = true;
  auto feed = std::make_shared<Feed>();
  feed->history = RandomMark().replace(0, kHoldfastHistory.size(), kHoldfastHistory);
  feed->client = client->id;
  if (client->replica->takes_mark) feed->mark = RandomMark();
  feed->sent_ms = core_->clock().MonotonicMs();
  feeds_.push_back(feed);
  has_replicas_ = true;
  if (thread_ == nullptr) thread_ = std::make_unique<storage::IoThread>("hf-replica");
  if (!timer_.active()) timer_.Start(kCheckMs, kCheckMs, [this] { Tick(); });
  LogNotice("replica {}: gets a snapshot", client->address);
  if (IsHoldfast(client->id)) LogWarning("replica {}: {}", client->address, kOnlyPlainKeys);
  // Behind the answer to the present request.
  core_->RunAfter(0, [this, feed] {
    if (feed->over) return;
    engine::Client* replica = ClientOf(*feed);
    if (replica == nullptr) return Drop(feed, "it is gone");
    replica->reply_mode = engine::ReplyMode::kOff;
    cluster::BorrowAll(core_, [this, feed](const Status& status) {
      if (feed->over || stopped_) return;
      if (!status.ok()) return Drop(feed, status.message());
      Listen(true, [this, feed] {
        if (!feed->over && !stopped_) Prepare(feed);
      });
    });
  });
  return "FULLRESYNC " + feed->history + " 0";
}

std::string ReplicaFeeds::Resume(engine::Client* client, std::string_view history,
                                 uint64_t next_byte) {
  const auto found = std::find_if(feeds_.begin(), feeds_.end(), [&](const FeedPtr& feed) {
    return EqualsIgnoreCase(feed->history, history);
  });
  if (found == feeds_.end()) return {};
  const FeedPtr feed = *found;
  const uint64_t first = feed->offset - feed->backlog.size() + 1;
  const bool has_stream = feed->phase == Phase::kStream || feed->phase == Phase::kLeft;
  if (!has_stream || next_byte < first || next_byte > feed->offset + 1) return {};
  // Its old connection may be lost without a sign.
  if (engine::Client* old = ClientOf(*feed)) old->Close("the replica has another connection");
  if (client->replica == nullptr) client->replica = std::make_unique<engine::ReplicaState>();
  client->replica->fed = client->replica->online = true;
  feed->client = client->id;
  feed->phase = Phase::kLeft;
  feed->opened_ms = core_->clock().MonotonicMs();
  // It may have been restarted with less than it had.
  feed->held = next_byte - 1;
  feed->unanswered.clear();
  if (next_byte <= feed->offset) feed->unanswered.push_back(feed->offset);
  client->replica->behind = feed->unanswered.size();
  LogNotice("replica {}: goes on where it was", client->address);
  // Behind the answer to the present request.
  core_->RunAfter(0, [this, feed, next_byte] {
    engine::Client* replica = ClientOf(*feed);
    if (feed->over || replica == nullptr || feed->phase != Phase::kLeft) return;
    const uint64_t missed = feed->offset + 1 - next_byte;
    if (missed > feed->backlog.size()) return Drop(feed, "it missed too much meanwhile");
    replica->reply_mode = engine::ReplyMode::kOff;
    feed->phase = Phase::kStream;
    Send(feed.get(), std::string_view(feed->backlog).substr(feed->backlog.size() - missed));
  });
  return "CONTINUE " + feed->history;
}

void ReplicaFeeds::Prepare(const FeedPtr& feed) {
  feed->libraries_revision = engine_->counters().functions_revision.load();
  SeeSnapshot(self_.get(), [this, feed](Result<SnapshotParts> parts) {
    if (feed->over || stopped_) return;
    if (!parts.ok()) return Drop(feed, parts.status().message());
    Open(feed, std::move(parts).value());
  });
}

void ReplicaFeeds::Open(const FeedPtr& feed, SnapshotParts parts) {
  feed->source = std::make_shared<Source>();
  feed->libraries = parts.options.libraries;
  parts.options.about.insert(
      parts.options.about.end(),
      {{"repl-stream-db", "0"}, {"repl-id", feed->history}, {"repl-offset", "0"}});
  // The lists are known before the first entry behind the snapshot comes.
  parts.options.see_item = [source = feed->source.get(), map = parts.map](
                               size_t store, uint32_t db, data::Generation generation,
                               int64_t position, bool is_first) {
    source->requests->NoteItem(map->partitions()[store].id, db, generation, position, is_first);
  };
  feed->source->writer =
      std::make_unique<data::RdbWriter>(std::move(parts.stores), std::move(parts.options));
  std::map<uint32_t, data::DatabaseMap> databases;
  const engine::SlotMap& map = *parts.map;
  for (const uint32_t id : map.partition_ids()) {
    databases[id] = feed->source->writer->databases(map.PositionOf(id));
  }
  feed->source->requests = std::make_unique<EffectRequests>(databases);
  CHECK(thread_->TryPost(
      [this, feed, source = feed->source, counts = feed->mark.empty(), map = parts.map] {
        uint64_t bytes = 0;
        Status status;
        // A replica that needs the length is told it, which takes a reading of its own.
        for (bool more = counts; more;) {
          std::string chunk;
          const Result<bool> next = source->writer->Next(kChunkBytes, &chunk);
          status = next.status();
          bytes += chunk.size();
          more = next.ok() && next.value();
        }
        if (counts && status.ok()) source->writer->Rewind(/*element_times=*/false);
        core_->PostFromAnyThread(
            [this, feed, status, bytes, map] { Opened(feed, *map, status, bytes); });
      }));
}

void ReplicaFeeds::Opened(const FeedPtr& feed, const engine::SlotMap& map, const Status& status,
                          uint64_t bytes) {
  if (feed->over || stopped_) return;
  if (!status.ok()) return Drop(feed, status.message());
  for (const uint32_t id : map.partition_ids()) {
    feed->log.Skip(id, feed->source->writer->applied(map.PositionOf(id)).index);
  }
  feed->phase = Phase::kSnapshot;
  feed->opened_ms = core_->clock().MonotonicMs();
  Send(feed.get(),
       feed->mark.empty() ? "$" + std::to_string(bytes) + "\r\n" : "$EOF:" + feed->mark + "\r\n");
  ReadMore(feed);
}

void ReplicaFeeds::ReadMore(const FeedPtr& feed) {
  if (feed->over || stopped_) return;
  const engine::Client* client = ClientOf(*feed);
  if (client == nullptr) return Drop(feed, "it is gone");
  if (client->output_bytes() >= kMostUnsent) {
    core_->RunAfter(1, [this, feed] { ReadMore(feed); });
    return;
  }
  CHECK(thread_->TryPost([this, feed, source = feed->source] {
    auto chunk = std::make_shared<std::string>();
    const Result<bool> next = source->writer->Next(kChunkBytes, chunk.get());
    core_->PostFromAnyThread(
        [this, feed, chunk, status = next.status(), more = next.ok() && next.value()] {
          TakeChunk(feed, status, *chunk, more);
        });
  }));
}

void ReplicaFeeds::TakeChunk(const FeedPtr& feed, const Status& status, const std::string& chunk,
                             bool more) {
  if (feed->over || stopped_) return;
  if (!status.ok()) return Drop(feed, status.message());
  Send(feed.get(), chunk);
  more ? ReadMore(feed) : EndSnapshot(feed);
}

void ReplicaFeeds::EndSnapshot(const FeedPtr& feed) {
  engine::Client* client = ClientOf(*feed);
  if (client == nullptr) return Drop(feed, "it is gone");
  Send(feed.get(), feed->mark);
  const data::RdbWriter& writer = *feed->source->writer;
  LogNotice("replica {}: {} keys are sent", client->address, writer.keys());
  feed->snapshot_losses = writer.losses();
  if (writer.plain_keys() > 0) {
    LogNotice(
        "replica {}: {} of them are locks, sessions or sequences, which Redis lacks: they are "
        "strings there, with the owner or the last number",
        client->address, writer.plain_keys());
  }
  feed->phase = Phase::kSent;
  if (client->replica->snapshot_only) {
    client->close_after_reply = true;
    client->MarkDirty();
    Drop(feed, {});
  }
}

// The replica finds the mark only when nothing follows it, and says when it has it all.
void ReplicaFeeds::Acknowledge(engine::Client* client, uint64_t offset) {
  if (client->replica == nullptr || !client->replica->fed) return;
  client->replica->acknowledged_ms = client->core->clock().MonotonicMs();
  for (const FeedPtr& feed : std::vector<FeedPtr>(feeds_)) {
    if (feed->client != client->id) continue;
    // If the stream can't go on behind the snapshot, this takes the feed out of the list.
    if (feed->phase == Phase::kSent) BeginStream(feed);
    feed->held = offset;
    while (!feed->unanswered.empty() && feed->unanswered.front() <= offset) {
      feed->unanswered.pop_front();
    }
    client->replica->behind = feed->unanswered.size();
    return;
  }
}

void ReplicaFeeds::BeginStream(const FeedPtr& feed) {
  engine::Client* client = ClientOf(*feed);
  if (client == nullptr) return;
  client->replica->online = true;
  feed->phase = Phase::kStream;
  Stream(feed.get(), feed->source->writer->requests());
  std::string indexes;
  feed->source->requests->AppendIndexes(&indexes);
  Stream(feed.get(), indexes);
  // The store isn't held any longer than that. Its views go where they were used.
  CHECK(thread_->TryPost([writer = std::shared_ptr<data::RdbWriter>(
                              std::move(feed->source->writer))]() mutable { writer.reset(); }));
  Pass(feed);
}

void ReplicaFeeds::OnCommitted(const engine::Committed& entry) {
  for (const FeedPtr& feed : std::vector<FeedPtr>(feeds_)) {
    const Status status = feed->log.Add(entry.partition, entry.position.entry, entry.payload);
    CHECK_MSG(status.ok(), "a committed entry can't be read");
    if (feed->phase == Phase::kStream || feed->phase == Phase::kLeft) Pass(feed);
    if (feed->log.bytes() > MostWaiting(*core_)) Drop(feed, kTooMuchWritten);
  }
}

void ReplicaFeeds::Pass(const FeedPtr& feed) {
  txn::MergedLog::Step step;
  while (!feed->over && feed->log.Next(&step)) {
    std::string requests;
    const Status status = feed->source->requests->Append(step, core_->clock().WallMs(), &requests);
    if (!status.ok()) return Drop(feed, status.message());
    if (requests.empty()) continue;
    Stream(feed.get(), requests);
    const engine::Client* client = ClientOf(*feed);
    if (client == nullptr) continue;
    feed->unanswered.push_back(feed->offset);
    client->replica->behind = feed->unanswered.size();
  }
}

void ReplicaFeeds::Stream(Feed* feed, std::string_view requests) {
  feed->offset += requests.size();
  const uint64_t most = core_->config().repl_backlog_bytes;
  if (requests.size() >= most) {
    feed->backlog.assign(requests.substr(requests.size() - most));
  } else {
    feed->backlog.append(requests);
  }
  // Not at each request, since all that stays moves in memory.
  if (feed->backlog.size() > 2 * most) feed->backlog.erase(0, feed->backlog.size() - most);
  if (feed->phase == Phase::kStream) Send(feed, requests);
}

void ReplicaFeeds::Send(Feed* feed, std::string_view bytes) {
  engine::Client* client = ClientOf(*feed);
  if (client == nullptr || bytes.empty()) return;
  feed->sent_ms = core_->clock().MonotonicMs();
  core_->pubsub().Push(client, bytes);
}

Result<ReplicaFeeds::Replica> ReplicaFeeds::Find(std::string_view host, uint16_t port) const {
  std::optional<Replica> found;
  for (const FeedPtr& feed : feeds_) {
    const engine::Client* client = ClientOf(*feed);
    if (client == nullptr || feed->phase != Phase::kStream) continue;
    const std::string ip(net::HostOfAddress(client->address));
    const std::string& own = client->replica->host.empty() ? ip : client->replica->host;
    if (!host.empty() && (client->replica->port != port || (host != own && host != ip))) continue;
    if (found.has_value()) {
      return Status::NotFound(
          "several replicas follow this node: name one by FAILOVER TO host port");
    }
    found = Replica{own,
                    client->replica->port,
                    feed->history,
                    feed->held,
                    feed->source->requests->module_types(),
                    feed->snapshot_losses | feed->source->requests->losses()};
  }
  if (found.has_value()) return *found;
  if (host.empty()) return Status::NotFound("FAILOVER requires connected replicas.");
  return Status::NotFound(
      "FAILOVER target HOST and PORT is not a replica. It has to be one of this node, as INFO "
      "replication shows them");
}

bool ReplicaFeeds::HasAll(std::string_view history) {
  const auto found = std::ranges::find(
      feeds_, history, [](const FeedPtr& feed) { return std::string_view(feed->history); });
  if (found == feeds_.end()) return false;
  Feed* const feed = found->get();
  return feed->log.bytes() == 0 && feed->held >= AskToAcknowledge(feed);
}

void ReplicaFeeds::PassLibraries(absl::AnyInvocable<void()> done) {
  if (std::exchange(asks_for_libraries_, true)) return;
  // The snapshots of these have older ones.
  std::vector<FeedPtr> streams = feeds_;
  std::erase_if(streams, [](const FeedPtr& feed) { return feed->phase < Phase::kStream; });
  const uint64_t revision = engine_->counters().functions_revision.load();
  self_->Call({"FUNCTION", "DUMP"}, [this, streams, revision,
                                     done = std::move(done)](const resp::Reply& reply) mutable {
    asks_for_libraries_ = false;
    std::string_view libraries;
    if (stopped_ || reply.is_error() || !data::CheckDumpFooter(reply.string, &libraries).ok())
      return;
    std::string request;
    resp::AppendRequest(&request, {"FUNCTION", "RESTORE", reply.string, "FLUSH"});
    for (const FeedPtr& feed : streams) {
      feed->libraries_revision = revision;
      if (feed->over || feed->libraries == libraries) continue;
      feed->libraries = libraries;
      Stream(feed.get(), request);
    }
    done();
  });
}

int64_t ReplicaFeeds::CountHolding(Marks* marks) {
  int64_t holding = 0;
  for (const FeedPtr& feed : std::vector<FeedPtr>(feeds_)) {
    if (feed->phase != Phase::kStream || ClientOf(*feed) == nullptr) continue;
    if (!marks->contains(feed->history)) {
      if (feed->log.bytes() > 0) continue;  // a part of a transaction waits for the others
      marks->emplace(feed->history, AskToAcknowledge(feed.get()));
    }
    holding += feed->held >= marks->at(feed->history) ? 1 : 0;
  }
  return holding;
}

uint64_t ReplicaFeeds::AskToAcknowledge(Feed* feed) {
  // It answers with what it had before the question.
  constexpr std::string_view kQuestion = "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n";
  if (!feed->asked.has_value() || *feed->asked + kQuestion.size() != feed->offset) {
    feed->asked = feed->offset;
    Stream(feed, kQuestion);
  }
  return *feed->asked;
}

void ReplicaFeeds::OnReplaced() {
  DropAll("a partition was split or merged, or came from another node");
}

void ReplicaFeeds::DropAll(std::string_view why) {
  for (const FeedPtr& feed : std::vector<FeedPtr>(feeds_)) Drop(feed, why);
}

void ReplicaFeeds::DropSnapshots() {
  for (const FeedPtr& feed : std::vector<FeedPtr>(feeds_)) {
    if (feed->phase < Phase::kStream) Drop(feed, "this node gets its data from another one");
  }
}

void ReplicaFeeds::Drop(const FeedPtr& feed, std::string_view why) {
  if (std::exchange(feed->over, true)) return;
  engine::Client* client = ClientOf(*feed);
  if (client != nullptr && !why.empty()) {
    LogWarning("replica {}: closed: {}", client->address, why);
    client->Close(why);
  }
  std::erase(feeds_, feed);
  // The views of the store go where they were used.
  if (feed->source != nullptr) {
    CHECK(thread_->TryPost([source = feed->source] { source->writer.reset(); }));
  }
  if (feeds_.empty()) {
    has_replicas_ = false;
    Listen(false, [] {});
    timer_.Stop();
  }
}

void ReplicaFeeds::Tick() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  const int64_t ping_ms = core_->config().repl_ping_replica_period * 1000;
  engine_->host().Borrow(*core_, engine_->map().partition_ids());
  const auto may_lack_libraries = [this](const FeedPtr& feed) {
    return feed->phase >= Phase::kStream &&
           feed->libraries_revision < engine_->counters().functions_revision.load();
  };
  if (std::ranges::any_of(feeds_, may_lack_libraries)) PassLibraries([] {});
  size_t left = 0;
  for (const FeedPtr& feed : std::vector<FeedPtr>(feeds_)) {
    const engine::Client* client = ClientOf(*feed);
    if (client == nullptr) {
      if (feed->phase == Phase::kStream) feed->left_ms = now_ms;
      const bool may_come_back = feed->phase == Phase::kStream || feed->phase == Phase::kLeft;
      if (may_come_back) feed->phase = Phase::kLeft;
      if (!may_come_back || now_ms - feed->left_ms > kLeftMs || ++left > kMostLeft) {
        Drop(feed, "it is gone");
      }
    } else if (feed->phase != Phase::kPreparing &&
               now_ms - std::max(client->last_interaction_ms, feed->opened_ms) > kMostSilentMs) {
      Drop(feed, "it has neither read nor said anything for a minute");
    } else if (feed->phase == Phase::kPreparing) {
      Send(feed.get(), "\n");  // it is still at work
    } else if (feed->phase == Phase::kStream && now_ms - feed->sent_ms >= ping_ms && !IsCutOff()) {
      Stream(feed.get(), "*1\r\n$4\r\nPING\r\n");
    }
  }
}

}  // namespace holdfast::redis
