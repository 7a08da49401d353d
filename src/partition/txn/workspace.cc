#include "partition/txn/workspace.h"

#include <algorithm>

#include "base/check.h"
#include "data/objects/lock_holders.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// The most keys that one run may miss. A script that wants more needs colocated leaders.
constexpr size_t kMostMisses = 100'000;

}  // namespace

bool MayRunDistributed(const Command& command) {
  // These tell how a key is kept, and how it was used.
  const bool looks_inside =
      command.parent == "object" || command.parent == "memory" || command.parent == "debug";
  return (command.route == Route::kKeys || command.route == Route::kMultiPartition) &&
         !command.names_prefix() && !looks_inside &&
         (!command.needs_every_partition || command.parent == "session");
}

Workspace::Workspace(const TxnSetting& setting, std::span<const Grant> grants,
                     std::string_view once)
    : node_(setting.node), map_(setting.map), began_ms_(node_->clock().MonotonicMs()) {
  PartitionOptions options;
  options.founded = map_->founded();
  options.host = options.workspace = this;
  options.revisions = setting.revisions;
  options.seed = setting.revisions->NextAt(node_->NowMs());
  data::Keyspace::Options keys;
  keys.hash_seed = setting.collections.hash_seed;
  keys.limits = setting.collections.limits;
  keys.clock = &node_->clock();
  options.keyspace = std::make_unique<data::Keyspace>(std::move(keys));
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    options.keyspace->Logical(db)->table.IgnoreSlots();
  }
  options.keyspace->receipts()->table.IgnoreSlots();
  AddHistories(grants, options.keyspace.get());
  partition_ = std::make_unique<Partition>(std::move(options));
  partition_->leadership_.Elect(1);
  partition_->leadership_.Lead(began_ms_);
  for (const auto& [names, answer] : grants) {
    setting.revisions->Observe(answer->ticket.second);
    is_modified_ |= answer->is_modified;
    lacks_memory_ |= answer->lacks_memory;
    lacks_disk_ |= answer->lacks_disk;
    lacks_receipts_ |= answer->lacks_receipts;
    needs_one_node_ |= names->size() != answer->values.size();
    for (size_t i = 0; i < names->size() && !needs_one_node_; ++i) {
      needs_one_node_ = !Add((*names)[i], answer->values[i]);
    }
    if (answer->receipt.empty()) continue;
    partition_->receipts().Put(once, kKeepOnceMs, answer->receipt, {});
    partition_->batch_.Clear();
  }
}

Workspace::~Workspace() = default;

void Workspace::AddHistories(std::span<const Grant> grants, data::Keyspace* keyspace) {
  data::DatabaseMap map = keyspace->map();
  for (const Grant& one : grants) {
    for (const TxnHistory& known : one.answer->histories) {
      if (map.histories.Of(known.db, known.prefix) != nullptr) continue;
      map.histories.all.push_back({.id = map.next++,
                                   .db = known.db,
                                   .prefix = known.prefix,
                                   .is_numbered = data::HasHashTag(known.prefix),
                                   .keep_ms = known.keep_ms,
                                   .begin = known.newest});
    }
  }
  if (map.histories.empty()) return;
  keyspace->SetDatabases(std::move(map), /*revision=*/0);
}

bool Workspace::Add(const TxnKey& key, const TxnValue& value) {
  facts_[{key.db, key.name}] = &value;
  if (value.record.empty()) return true;
  data::Keyspace& keyspace = partition_->keyspace();
  data::Database* const database = keyspace.Logical(key.db);
  const data::HashedKey hashed = keyspace.Hash(key.name);
  data::Meta meta;
  std::string_view head;
  if (!data::ParseMeta(value.record, &meta, &head).ok()) return false;
  if (value.is_cold) {
    keyspace.AddCold(database, hashed, meta);
  } else {
    data::Effect effect;
    effect.kind = data::HasElements(meta.type) ? data::EffectKind::kElements : effect.kind;
    effect.slot = hashed.slot;
    effect.database = database->physical;
    effect.key = key.name;
    effect.hash = hashed.hash;
    effect.meta = meta;
    effect.value = head;
    effect.changes = value.elements;
    keyspace.Apply(effect, nullptr);
  }
  data::Object* const object = database->table.Find(hashed);
  for (const auto& [token, left_ms] : value.left_ms) {
    keyspace.SetLeaseEnd(object, token, began_ms_ + left_ms);
    if (meta.expire_at_ms >= 0) continue;
    partition_->sessions().elsewhere().Note(data::SessionId::Of(meta), began_ms_ + left_ms,
                                            began_ms_);
  }
  return true;
}

// ---- For the coordinator

void Workspace::Start(const std::vector<Request>& requests, const Caller& caller,
                      bool in_transaction) {
  if (needs_one_node_) return;
  if (caller.waits_already()) lacks_memory_ = lacks_disk_ = lacks_receipts_ = false;
  ExecResult result;
  if (in_transaction) {
    // A key that isn't watched here counts as modified.
    const std::vector<WatchedKey> watched(is_modified_ ? 1 : 0);
    result = partition_->ExecuteTransaction(requests, caller, watched, &replies_);
  } else {
    result = partition_->Execute(requests[0], caller, {}, &replies_.emplace_back());
  }
  if (!result.suspended) {
    result_ = std::move(result);
    return;
  }
  partition_->runs().WhenOver([this](const ExecResult& late, std::vector<std::string> replies) {
    result_ = late;
    replies_ = std::move(replies);
  });
}

void Workspace::Continue() { partition_->runs().Continue(); }

void Workspace::AnswerTimedOut(const Caller& caller) {
  resp::Writer writer(&replies_[0], caller.reply_protocol());
  WriteInVain(blocked_->wait.in_vain, &writer);
  blocked_.reset();
  Outcome outcome;
  outcome.saw_keys = true;
  if (caller.once != nullptr) partition_->receipts().KeepReplies(caller, replies_, &outcome);
}

Workspace::Changes Workspace::TakeChanges() {
  Changes changes;
  partition_->ProposeBatch();
  std::map<uint32_t, data::Author> authors;
  const auto take = [&](const data::Effect& effect) {
    if (effect.database == data::kReceiptsDatabase) {
      changes.receipt = effect.value;
      return Status::Ok();
    }
    const uint32_t id = map_->OfSlot(effect.slot).id;
    std::string& payload = changes.write_sets[id].effects;
    if (payload.empty()) data::AppendPayloadHeader(&payload);
    if (effect.author != std::exchange(authors[id], effect.author)) {
      data::AppendAuthor(&payload, effect.author);
    }
    data::AppendEffect(&payload, effect);
    changes.has_histories |= effect.history.id != 0;
    return Status::Ok();
  };
  for (const SharedBytes& payload : payloads_) CHECK(data::ForEachEffect(*payload, take).ok());
  AddRenewals(&changes);
  for (KeyEvent& event : events_) {
    std::vector<data::WriteSet::Event>& all = changes.write_sets[map_->OfKey(event.key).id].events;
    all.push_back(
        {event.db, std::string(event.name), std::move(event.key), std::move(event.elements)});
  }
  changes.announcements = std::move(partition_->announcements_);
  std::vector<GateQueue::Item> waiting;
  partition_->gates_.TakeAll(&waiting);
  for (GateQueue::Item& item : waiting) changes.announcements.push_back(std::move(item.waiter));
  return changes;
}

// What is left to them now, whatever has happened since they were renewed.
void Workspace::AddRenewals(Changes* changes) const {
  data::Keyspace& keyspace = partition_->keyspace();
  for (data::WriteSet::Renewal renewal : renewals_) {
    const data::Object* const object =
        keyspace.Logical(renewal.db)->table.Find(keyspace.Hash(renewal.key));
    if (object == nullptr || !data::HasLease(object->type())) continue;
    if (object->heap_position == data::kInSession) continue;
    const data::LockHolders* const holders = data::HoldersOf(object);
    if (holders != nullptr && holders->OfToken(renewal.token).token == 0) continue;
    const int64_t end_ms =
        holders != nullptr ? holders->EndOf(renewal.token) : keyspace.leases()->DeadlineOf(object);
    renewal.left_ms = end_ms - began_ms_;
    const uint32_t id = map_->OfKey(renewal.key).id;
    changes->write_sets[id].renewals.push_back(std::move(renewal));
  }
}

// ---- For the scratch partition

void Workspace::NoteLookup(uint32_t db, std::string_view name, bool needs_value) {
  if (misses_.size() >= kMostMisses) {
    needs_one_node_ = true;
  } else if (facts_.try_emplace({db, std::string(name)}, nullptr).second) {
    misses_.push_back({db, std::string(name), needs_value});
  }
}

const TxnValue& Workspace::Facts(uint32_t db, std::string_view name) const {
  static const TxnValue nothing;
  const auto it = facts_.find(Name(db, name));
  return it == facts_.end() || it->second == nullptr ? nothing : *it->second;
}

std::string_view Workspace::WhyNot(const Command& command) {
  // WAIT asks for the copies of a log.
  const bool may_run = command.route == Route::kSession
                           ? command.name != "wait" && command.name != "waitaof"
                           : MayRunDistributed(command) && !command.needs_every_partition;
  if (may_run) return {};
  needs_one_node_ = true;
  partition_->runs().EndScript(kNotColocated);
  return kNotColocated;
}

void Workspace::NoteRenewal(uint32_t db, std::string_view name, uint64_t token) {
  renewals_.push_back({db, std::string(name), token, 0});
}

void Workspace::Block(uint32_t db, std::vector<std::string> keys, Wait wait) {
  Blocked& blocked = blocked_.emplace(Blocked());
  for (const Wait::Due& due : std::exchange(wait.due, {})) {
    blocked.due.emplace_back(due.key, due.at_ms);
  }
  blocked.db = db;
  blocked.keys = std::move(keys);
  blocked.wait = std::move(wait);
}

// ---- PartitionHost. A run that has missed a key doesn't count.

void Workspace::CommandDone(const Request& request, const Caller& caller, int64_t ns,
                            std::string_view reply) {
  if (misses_.empty() && !needs_one_node_) node_->CommandDone(request, caller, ns, reply);
}

void Workspace::CommandRejected(const Command& command, std::string_view error) {
  if (misses_.empty() && !needs_one_node_) node_->CommandRejected(command, error);
}

void Workspace::LoadValues(Partition*, ValueRequest request) {
  for (const ColdValue& value : request.values) {
    uint16_t slot;
    uint32_t db;
    std::string_view name;
    CHECK(data::ParseMetaKey(value.record_key, &slot, &db, &name));
    misses_.push_back({db, std::string(name), /*needs_value=*/true});
  }
}

}  // namespace holdfast::engine
