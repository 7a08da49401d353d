#include "engine/notify/tracking.h"

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "resp/reply_parser.h"
#include "resp/writer.h"

namespace holdfast::engine {
namespace {

// The channel on which RESP2 clients are told of other clients' keys (REDIRECT).
constexpr std::string_view kInvalidateChannel = "__redis__:invalidate";
// Keys that are pushed out at each tick, and for each item that comes in.
constexpr size_t kShrinkPerTick = 1000;
constexpr size_t kShrinkPerItem = 2;
// The same for the items that a sweep looks at. It has to be faster than clients add them.
constexpr size_t kSweptPerTick = 10'000;
constexpr size_t kSweptPerItem = 2;
// The tables may take this part of maxmemory, and these bytes in any case.
constexpr uint64_t kTrackedPart = 4;
constexpr uint64_t kLeastTrackedBytes = uint64_t{4} << 20;
// What a key of the table takes besides its name and its readers, roughly.
constexpr size_t kEntryOverhead = 112;
// Keys of tables that were emptied are freed at these rates; a hundred takes 20 us or so.
constexpr size_t kFreedPerTick = 5000;
constexpr size_t kFreedPerTurn = 200;
// What a change on its way takes besides its key, roughly.
constexpr size_t kChangeOverhead = 64;
// What a prefix takes besides its bytes, roughly.
constexpr size_t kPrefixOverhead = 160;

// `keys` null: all keys.
void WriteKeys(const std::vector<std::string_view>* keys, resp::Writer* writer) {
  if (keys == nullptr) {
    writer->Null();
    return;
  }
  writer->Array(keys->size());
  for (const std::string_view key : *keys) writer->Bulk(key);
}

std::string InvalidatePush(const std::vector<std::string_view>* keys) {
  std::string bytes;
  resp::Writer writer(&bytes, 3);
  writer.Push(2);
  writer.Bulk("invalidate");
  WriteKeys(keys, &writer);
  return bytes;
}

std::string InvalidateMessage(const std::vector<std::string_view>* keys) {
  std::string bytes;
  resp::Writer writer(&bytes, 2);
  writer.Push(3);
  writer.Bulk("message");
  writer.Bulk(kInvalidateChannel);
  WriteKeys(keys, &writer);
  return bytes;
}

// Whether messages come in front of a reply that the client may keep in its cache.
bool IsToldBeforeItsRead(const Client& client) {
  return client.waits_for_keys() && client.last_command->has(kReadonly) && client.protocol == 3 &&
         client.tracking != nullptr && client.tracking->options.redirect == 0;
}

// These pushes leave in front of a read's reply. That may be older than they are, or the table may
// have forgotten its keys. So what they say of these keys is said again behind it.
void RepeatBehindRead(Client* client, std::string_view pushes) {
  const Args args = client->key_wait.args();
  const absl::flat_hash_set<std::string_view> named(args.begin(), args.end());
  std::string& behind = client->tracking->behind_wait;
  resp::ReplyParser parser(resp::ReplyLimits::OfOwn());
  for (; !pushes.empty(); pushes.remove_prefix(parser.consumed())) {
    CHECK(parser.Next(pushes) == resp::ParseOutcome::kRequest);
    const resp::Reply& keys = parser.reply().elements.back();
    if (keys.is_null()) behind = InvalidatePush(nullptr);
    for (const resp::Reply& key : keys.elements) {
      if (!named.contains(key.string)) continue;
      const std::vector<std::string_view> one{key.string};
      const std::string push = InvalidatePush(&one);
      if (behind.find(push) == std::string::npos) behind += push;
    }
  }
}

// Any pattern lets a client ask whether the key is there, and keep that answer.
bool MayKnowOf(const Client& client, std::string_view key) {
  if (client.unrestricted || client.user == nullptr) return true;
  return std::ranges::any_of(client.user->selectors(), [key](const AclSelector& one) {
    return one.AllowsKey(key, /*access=*/0);
  });
}

}  // namespace

Tracking::Tracking(Core* core)
    : core_(core),
      interest_(std::make_unique<std::array<std::atomic<uint32_t>, kInterestBuckets>>()) {}

Tracking::~Tracking() = default;

// ---- Clients

void Tracking::Enable(Client* client, TrackingOptions options) {
  if (client->tracking == nullptr) {
    client->tracking = std::make_unique<ClientTracking>();
    clients_.emplace(client->id, client);
    if (options.broadcast) broadcasting_.fetch_add(1);
    // Before anything is read: partitions look at it when they commit.
    core_->engine().counters().tracking_clients.fetch_add(1);
  }
  ClientTracking& tracking = *client->tracking;
  tracking.broken_redirect = false;
  tracking.caching = false;
  std::vector<std::string> prefixes = std::move(tracking.options.prefixes);
  if (options.broadcast && options.prefixes.empty()) options.prefixes.emplace_back();
  absl::flat_hash_set<std::string> present(prefixes.begin(), prefixes.end());
  for (std::string& prefix : options.prefixes) {
    if (!present.insert(prefix).second) continue;
    prefixes_[prefix].push_back(client);
    tracking.prefix_bytes += 2 * prefix.size() + kPrefixOverhead;
    prefixes.push_back(std::move(prefix));
  }
  std::sort(prefixes.begin(), prefixes.end());
  options.prefixes = std::move(prefixes);
  tracking.options = std::move(options);
}

void Tracking::Disable(Client* client) {
  if (client->tracking == nullptr) return;
  const std::unique_ptr<ClientTracking> tracking = std::move(client->tracking);
  for (const std::string& prefix : tracking->options.prefixes) {
    const auto it = prefixes_.find(prefix);
    std::erase(it->second, client);
    if (it->second.empty()) prefixes_.erase(it);
  }
  if (tracking->options.broadcast) broadcasting_.fetch_sub(1);
  needs_sweep_ |= !tracking->options.broadcast;
  CHECK(clients_.erase(client->id) == 1);
  core_->engine().counters().tracking_clients.fetch_sub(1);
}

bool Tracking::Remembers(const Client& client) {
  if (client.tracking == nullptr || client.tracking->options.broadcast) return false;
  if (client.tracking->options.opt_in) return client.tracking->caching;
  return !client.tracking->options.opt_out || !client.tracking->caching;
}

void Tracking::Remember(Client* client, const Command& command, Args args,
                        const ChangePosition& seen) {
  // Only reads count, and scripts, which may read all keys that they declare.
  if (!command.has(kReadonly) && (command.acl & kAclScripting) == 0) return;
  std::vector<int> positions;
  if (command.names_prefix() || !FindKeys(command, args, &positions)) return;
  for (const int i : positions) Add(args[static_cast<size_t>(i)], {client->id, seen});
}

void Tracking::RememberScript(const ReplyAddress& place, const Command& command, Args args) {
  std::vector<int> positions;
  if (!FindKeys(command, args, &positions)) return;
  for (const int i : positions) {
    // Places begin with 0.
    Add(args[static_cast<size_t>(i)],
        {.client = place.client, .seen = {}, .script = place.slot + 1});
  }
}

void Tracking::ScriptAnswered(const ReplyAddress& place, const Command& command, Args args,
                              bool read_nothing) {
  std::vector<int> positions;
  if (!FindKeys(command, args, &positions)) return;
  for (const int i : positions) {
    const std::string_view key = args[static_cast<size_t>(i)];
    Reader* reader = FindReader(key, place.client);
    if (reader == nullptr || reader->script != place.slot + 1) continue;
    reader->script = 0;
    const bool has_read = reader->certain || !read_nothing;
    if (has_read && !reader->changed) continue;
    if (has_read) {
      const KeyList changed{key};
      const auto client = clients_.find(place.client);
      if (client != clients_.end() && !client->second->tracking->options.broadcast) {
        Tell(client->second, &changed);
      }
    }
    RemoveReader(key, place.client);
  }
}

void Tracking::TakeScriptReads(uint64_t id, const ScriptReads* reads, int64_t left_ns) {
  const auto found = clients_.find(id);
  if (found == clients_.end() || found->second->tracking->options.broadcast) return;
  Client* const client = found->second;
  if (reads == nullptr || !reads->is_complete) {
    client->tracking->flushed_at = UINT64_MAX;  // an earlier flush may be in front of this reply
    return Tell(client, nullptr);
  }
  Engine& engine = core_->engine();
  KeyList changed;
  for (const std::string& key : reads->keys) {
    // First, so that a change either finds the reader or is found here.
    Add(key, {.client = id, .seen = {}});
    // A script may select any database.
    bool may_be_stale = engine.DatabasesInMemory() != 0;
    for (uint32_t i = 0; i < engine.cores(); ++i) {
      may_be_stale |= engine.core(i).tracking().MayHaveTold(key, left_ns);
    }
    if (may_be_stale) changed.push_back(key);
  }
  if (!changed.empty()) Tell(client, &changed);
}

std::vector<std::string> Tracking::KeysWithoutLog(const Client& client, const Command& command,
                                                  Args args) const {
  std::vector<std::string> keys;
  const uint32_t in_memory = core_->engine().DatabasesInMemory();
  const bool remembers = Remembers(client);
  if (!remembers && !client.tracking->options.broadcast) return keys;
  bool may_be_there = (in_memory >> client.db & 1) != 0;
  std::vector<int> positions;
  const auto add = [&](const Command& one, Args its_args) {
    may_be_there |= one.selects() && in_memory != 0;
    // A script may select any database.
    const bool is_script = (one.acl & kAclScripting) != 0;
    const bool lacks_log = is_script ? in_memory != 0 : may_be_there && one.has(kReadonly);
    // Commands that wait for the changes of a history, which no transaction may have, tell no
    // state.
    const bool tells_state = one.has(kReadonly) && !one.has(kNoMulti);
    if (one.names_prefix() ? !(remembers && tells_state) : !lacks_log) return;
    positions.clear();
    if (!FindKeys(one, its_args, &positions)) return;
    for (const int i : positions) keys.emplace_back(its_args[static_cast<size_t>(i)]);
  };
  if (!command.has(kRunsQueued)) {
    add(command, args);
  } else {
    for (const QueuedCommand& queued : client.queued) add(*queued.command, queued.args.args());
  }
  return keys;
}

void Tracking::TellChanged(Client* client, const std::vector<std::string>& keys) {
  if (client->tracking == nullptr) return;
  const KeyList names(keys.begin(), keys.end());
  if (!client->waits_for_keys() || client->protocol != 3 ||
      client->tracking->options.redirect != 0) {
    return Tell(client, &names);
  }
  // Tell would put it in front of the reply that the client waits for, and nothing would follow.
  // Nor is it queued now: all later messages would wait behind it.
  client->tracking->behind_wait = InvalidatePush(&names);
}

// ---- The table

Tracking::Readers::iterator Tracking::LowerBound(Readers* readers, uint64_t client) {
  return std::lower_bound(readers->begin(), readers->end(), client,
                          [](const Reader& reader, uint64_t id) { return reader.client < id; });
}

std::atomic<uint32_t>& Tracking::Interest(std::string_view key) {
  return (*interest_)[Hash64(key) % kInterestBuckets];
}

bool Tracking::MayWant(std::string_view key) const {
  // Sequentially consistent, as the writes: a commit after a read began finds the reader here.
  return broadcasting_.load() > 0 || (*interest_)[Hash64(key) % kInterestBuckets].load() > 0;
}

bool Tracking::MayHaveTold(std::string_view key, int64_t since_ns) const {
  return all_changed_ns_.load() >= since_ns ||
         changed_ns_[Hash64(key) % kChangeBuckets].load() >= since_ns;
}

Tracking::Reader* Tracking::FindReader(std::string_view key, uint64_t client) {
  const auto found = table_.find(key);
  if (found == table_.end()) return nullptr;
  auto& readers = found->second->readers;
  const auto it = LowerBound(&readers, client);
  return it != readers.end() && it->client == client ? &*it : nullptr;
}

void Tracking::Add(std::string_view key, const Reader& reader) {
  const auto found = table_.find(key);
  if (found != table_.end()) {
    auto& readers = found->second->readers;
    const auto it = LowerBound(&readers, reader.client);
    if (it != readers.end() && it->client == reader.client) {
      // The earlier read may be older, so its entry stays. But it may have stood behind changes
      // that were taken back since.
      if (reader.seen.period == 0 || reader.seen.IsBefore(it->seen)) it->seen = reader.seen;
      it->certain |= reader.script == 0 || reader.script != it->script;
      return;
    }
    readers.insert(it, reader);
    ++items_;
    ++added_;
    return;
  }
  auto added = std::make_unique<Entry>();
  added->key = key;
  added->place = entries_.size();
  added->readers.push_back(reader);
  const std::string_view name = added->key;
  table_.emplace(name, added.get());
  entries_.push_back(std::move(added));
  ++items_;
  name_bytes_ += name.size();
  Interest(name).fetch_add(1);
  core_->engine().counters().tracked_keys.fetch_add(1, std::memory_order_relaxed);
  ++added_;
}

void Tracking::RemoveReader(std::string_view key, uint64_t client) {
  Entry* entry = table_.find(key)->second;
  entry->readers.erase(LowerBound(&entry->readers, client));
  --items_;
  if (entry->readers.empty()) Erase(entry);
}

void Tracking::Erase(Entry* entry) {
  Interest(entry->key).fetch_sub(1);
  core_->engine().counters().tracked_keys.fetch_sub(1, std::memory_order_relaxed);
  items_ -= entry->readers.size();
  name_bytes_ -= entry->key.size();
  table_.erase(entry->key);
  const size_t place = entry->place;
  entries_.back()->place = place;
  std::swap(entries_[place], entries_.back());
  entries_.pop_back();
}

void Tracking::Clear() {
  core_->engine().counters().tracked_keys.fetch_sub(static_cast<int64_t>(entries_.size()),
                                                    std::memory_order_relaxed);
  for (std::atomic<uint32_t>& bucket : *interest_) bucket.store(0);
  table_ = {};
  items_ = 0;
  name_bytes_ = 0;
  if (!entries_.empty()) dead_.push_back(std::exchange(entries_, {}));
}

void Tracking::FreeSome(size_t keys) {
  while (!dead_.empty() && keys > 0) {
    std::vector<std::unique_ptr<Entry>>& last = dead_.back();
    const size_t some = std::min(keys, last.size());
    last.resize(last.size() - some);
    keys -= some;
    if (last.empty()) dead_.pop_back();
  }
}

void Tracking::CountBytes() {
  const size_t bytes = entries_.size() * kEntryOverhead + name_bytes_ + items_ * sizeof(Reader);
  if (bytes == counted_bytes_) return;
  core_->engine().counters().tracked_bytes.fetch_add(bytes - counted_bytes_,
                                                     std::memory_order_relaxed);
  counted_bytes_ = bytes;
}

bool Tracking::IsFull() const {
  const Config& config = core_->config();
  const NodeCounters& counters = core_->engine().counters();
  const int64_t most_keys = config.tracking_table_max_keys;
  const int64_t keys = counters.tracked_keys.load(std::memory_order_relaxed);
  if (most_keys > 0 && keys > most_keys) return true;
  if (config.maxmemory_bytes == 0) return false;
  const uint64_t most_bytes = std::max(config.maxmemory_bytes / kTrackedPart, kLeastTrackedBytes);
  return counters.tracked_bytes.load(std::memory_order_relaxed) > most_bytes;
}

void Tracking::Shrink(size_t effort) {
  CountBytes();
  while (!entries_.empty() && effort > 0 && IsFull()) {
    --effort;
    random_ = random_ * 6364136223846793005 + 1442695040888963407;
    const std::string key = entries_[(random_ >> 32) % entries_.size()]->key;
    TakeForReaders({key, {}, {}});
    if (const auto it = table_.find(key); it != table_.end()) Erase(it->second);
    CountBytes();
  }
}

// It goes backwards, since Erase moves the last entry forwards: no entry can escape it that way.
void Tracking::Sweep(size_t effort) {
  if (unswept_ == 0 && needs_sweep_) {
    needs_sweep_ = false;
    unswept_ = entries_.size();
  }
  unswept_ = std::min(unswept_, entries_.size());
  const auto is_gone = [this](const Reader& reader) { return !clients_.contains(reader.client); };
  while (unswept_ > 0 && effort > 0) {
    --unswept_;
    Entry* const entry = entries_[unswept_].get();
    Readers& readers = entry->readers;
    const size_t before = readers.size();
    effort -= std::min(effort, before);
    readers.erase(std::remove_if(readers.begin(), readers.end(), is_gone), readers.end());
    items_ -= before - readers.size();
    if (readers.empty()) {
      Erase(entry);
    } else if (readers.size() < readers.capacity() / 2) {
      readers.shrink_to_fit();
    }
  }
}

void Tracking::Tick() {
  Sweep(kSweptPerTick);
  Shrink(kShrinkPerTick);
  FreeSome(kFreedPerTick);
}

// ---- Changes

// Whether there is nothing to do. When no client tracks any more, the table may still have keys
// until they are swept out.
bool Tracking::IsIdle() const {
  return core_->engine().counters().tracking_clients.load() == 0 &&
         core_->engine().counters().tracked_keys.load() == 0;
}

void Tracking::OnCommitted(const Committed& entry) {
  if (IsIdle()) return;
  const auto queue = [this, &entry](const data::Effect& effect, uint32_t number) {
    Queue(effect.key, {entry.position.period, entry.position.entry, number}, effect.author);
  };
  ForEachChangedKey(*entry.payload, queue) ? Distribute() : EverythingChanged();
}

void Tracking::Hear(const ChangedSince& changed) {
  if (IsIdle()) return;
  for (const ChangedSince::Key& key : changed.keys) {
    Queue(key.name, {0, changed.index, 0}, {key.author_node, key.author_client});
  }
  changed.everything ? EverythingChanged() : Distribute();
}

void Tracking::Queue(std::string_view key, const ChangePosition& position,
                     const data::Author& author) {
  Engine& engine = core_->engine();
  changed_ns_[Hash64(key) % kChangeBuckets].store(core_->clock().MonotonicNs());
  queued_.resize(engine.cores());
  for (uint32_t i = 0; i < engine.cores(); ++i) {
    if (queued_[i].everything || !engine.core(i).tracking().MayWant(key)) continue;
    if (i != core_->number() && in_flight_bytes_ > kMaxInFlightBytes) {
      queued_[i] = {};
      queued_[i].everything = true;
      continue;
    }
    queued_[i].keys.push_back({std::string(key), position, author});
    queued_[i].bytes += key.size() + kChangeOverhead;
  }
}

void Tracking::EverythingChanged() {
  if (IsIdle()) return;
  all_changed_ns_.store(core_->clock().MonotonicNs());
  queued_.resize(core_->engine().cores());
  for (Changes& changes : queued_) changes.everything = true;
  Distribute();
}

void Tracking::Distribute() {
  Engine* engine = &core_->engine();
  for (uint32_t i = 0; i < queued_.size(); ++i) {
    if (!queued_[i].everything && queued_[i].keys.empty()) continue;
    Changes changes = std::exchange(queued_[i], {});
    if (i == core_->number()) {
      Take(changes);
      continue;
    }
    const size_t bytes = changes.bytes;
    in_flight_bytes_ += bytes;
    core_->Post(i, [engine, i, home = core_->number(), bytes, changes = std::move(changes)] {
      engine->core(i).tracking().Take(changes);
      engine->core(i).Post(
          home, [engine, home, bytes] { engine->core(home).tracking().in_flight_bytes_ -= bytes; });
    });
    // Before the writer's reply goes to any core; see Session::OnData.
    core_->SendNow(i);
  }
}

bool Tracking::IsOwn(const Client& client, const data::Author& author) const {
  if (!client.tracking->options.no_loop) return false;
  const uint64_t node = core_->engine().author_node();
  return author == data::Author{node, client.id} || IsMarkOfClient(author, node, client.id);
}

void Tracking::Take(const Changes& changes) {
  if (changes.everything) {
    Clear();
    for (const auto& [id, client] : clients_) Tell(client, nullptr);
  }
  for (const Change& change : changes.keys) TakeForReaders(change);
  if (!prefixes_.empty()) TakeForPrefixes(changes.keys);
}

void Tracking::TakeForPrefixes(const std::vector<Change>& changes) {
  // In the order of their keys, the changes of a prefix lie together.
  const auto key_of = [](const Change* change) { return std::string_view(change->key); };
  std::vector<const Change*> sorted;
  sorted.reserve(changes.size());
  for (const Change& change : changes) sorted.push_back(&change);
  std::ranges::sort(sorted, {}, key_of);
  for (const auto& [prefix, clients] : prefixes_) {
    const auto first = std::ranges::lower_bound(sorted, std::string_view(prefix), {}, key_of);
    for (Client* client : clients) {
      KeyList keys;
      for (auto it = first; it != sorted.end() && (*it)->key.starts_with(prefix); ++it) {
        const Change& change = **it;
        if (!keys.empty() && keys.back() == change.key) continue;
        if (IsOwn(*client, change.author) || !MayKnowOf(*client, change.key)) continue;
        keys.push_back(change.key);
      }
      if (!keys.empty()) Tell(client, &keys);
    }
  }
}

void Tracking::TakeForReaders(const Change& change) {
  const auto found = table_.find(change.key);
  if (found == table_.end()) return;
  Entry* entry = found->second;
  const KeyList key{change.key};
  const bool pushed_out = change.position.entry == 0;
  const auto told = [this, &change, &key, pushed_out](Reader& reader) {
    const auto it = clients_.find(reader.client);
    if (it == clients_.end() || it->second->tracking->options.broadcast) return true;
    Client* client = it->second;
    if (change.position.IsBefore(reader.seen) || IsOwn(*client, change.author)) return false;
    if (reader.script != 0 && !pushed_out) {
      reader.changed = true;
      return false;
    }
    Tell(client, &key);
    // A blocked client is told before the reply that it waits for, which may be older: it stays.
    return !client->waits_for_keys();
  };
  const size_t before = entry->readers.size();
  const auto end = std::remove_if(entry->readers.begin(), entry->readers.end(), told);
  entry->readers.erase(end, entry->readers.end());
  items_ -= before - entry->readers.size();
  if (entry->readers.empty()) Erase(entry);
}

// ---- Telling

void Tracking::Push(Client* client, std::string_view bytes) {
  if (!client->is_held()) {
    core_->pubsub().Push(client, bytes);
    return;
  }
  std::string& late = late_[client->id];
  if (late.size() + bytes.size() <= kMaxLateBytes) {
    late.append(bytes);
  } else {
    late = client->protocol == 3 ? InvalidatePush(nullptr) : InvalidateMessage(nullptr);
  }
}

void Tracking::PushLate(Client* client) {
  const auto late = late_.extract(client->id);
  if (!late.empty()) Push(client, late.mapped());
}

void Tracking::TurnEnd() {
  // Not as keys are added, when replies are being written.
  if (added_ > 0) {
    const size_t added = std::exchange(added_, 0);
    Sweep(kSweptPerItem * added);
    Shrink(kShrinkPerItem * added);
  }
  if (!dead_.empty()) FreeSome(kFreedPerTurn);
  for (auto it = late_.begin(); it != late_.end();) {
    Client* client = core_->FindClient(it->first);
    if (client != nullptr && client->is_held() &&
        (client->wait() == nullptr || client->wait()->reply_is_late)) {
      ++it;
      continue;
    }
    if (client != nullptr && IsToldBeforeItsRead(*client)) RepeatBehindRead(client, it->second);
    if (client != nullptr) core_->pubsub().Push(client, it->second);
    it = late_.erase(it);
  }
}

void Tracking::Tell(Client* client, const KeyList* keys) {
  ClientTracking& tracking = *client->tracking;
  if (keys == nullptr && !tracking.options.broadcast) {
    // A second time says nothing new, when it has asked for nothing meanwhile.
    if (tracking.flushed_at == client->commands) return;
    tracking.flushed_at = client->commands;
  }
  const TrackingOptions& options = tracking.options;
  if (options.redirect == 0) {
    // In RESP2 there is no way to tell a connection that doesn't listen.
    if (client->protocol == 3) Push(client, InvalidatePush(keys));
    return;
  }
  Engine* engine = &core_->engine();
  const uint32_t there = options.redirect_core;
  std::string resp2 = InvalidateMessage(keys);
  std::string resp3 = InvalidatePush(keys);
  if (there == core_->number()) {
    TellRedirected(options.redirect, there, client->id, resp2, resp3);
    return;
  }
  core_->Post(there, [engine, there, home = core_->number(), target = options.redirect,
                      from = client->id, resp2 = std::move(resp2), resp3 = std::move(resp3)] {
    engine->core(there).tracking().TellRedirected(target, home, from, resp2, resp3);
  });
}

void Tracking::TellRedirected(uint64_t target, uint32_t from_core, uint64_t from,
                              std::string_view resp2, std::string_view resp3) {
  if (Client* client = core_->FindClient(target); client != nullptr && !client->closing) {
    if (client->protocol == 3) {
      Push(client, resp3);
    } else if (client->subscribed()) {
      Push(client, resp2);
    }
    return;
  }
  Engine* engine = &core_->engine();
  const auto broken = [engine, from_core, from] {
    Client* client = engine->core(from_core).FindClient(from);
    if (client != nullptr) engine->core(from_core).tracking().RedirectIsBroken(client);
  };
  if (from_core == core_->number()) {
    broken();
  } else {
    core_->Post(from_core, broken);
  }
}

void Tracking::RedirectIsBroken(Client* client) {
  if (client->tracking == nullptr || client->tracking->options.redirect == 0) return;
  client->tracking->broken_redirect = true;
  if (client->protocol != 3) return;
  std::string bytes;
  resp::Writer writer(&bytes, 3);
  writer.Push(2);
  writer.Bulk("tracking-redir-broken");
  writer.Integer(static_cast<int64_t>(client->tracking->options.redirect));
  Push(client, bytes);
}

}  // namespace holdfast::engine
