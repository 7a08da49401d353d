#include "partition/txn/workspace.h"

#include <algorithm>

#include "base/check.h"
#include "data/objects/lock_holders.h"
#include "partition/partition.h"
#include "partition/run_request.h"

namespace holdfast::engine {
namespace {

// The most keys that one run may miss. A script that wants more needs colocated leaders.
constexpr size_t kMostMisses = 100'000;
// After this time no further job starts before the core has done other work.
constexpr int64_t kJobSliceMs = 5;
constexpr size_t kMostSharedReplyBytes = size_t{8} << 20;

}  // namespace

bool MayRunDistributed(const Command& command) {
  if (command.has(kPubsub)) return command.data != nullptr;  // PUBLISH in a transaction
  return command.runs_on_keys() && !command.names_prefix() && !command.has(kDescribesKey) &&
         (!command.needs_every_partition || command.has(kAboutSession));
}

Workspace::Workspace(const TxnSetting& setting, std::span<const Grant> grants, std::span<Job> jobs)
    : node_(setting.node), map_(setting.map), began_ms_(node_->clock().MonotonicMs()), jobs_(jobs) {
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
  SetDatabases(grants, options.keyspace.get());
  partition_ = std::make_unique<Partition>(std::move(options));
  partition_->leadership_.Elect(1);
  partition_->leadership_.Lead(began_ms_);
  size_t count = 0;
  for (const Grant& grant : grants) count += grant.keys->size();
  copies_.reserve(count);
  for (const auto& [names, parts, answer] : grants) {
    setting.revisions->Observe(answer->ticket.second);
    lacks_memory_ |= answer->lacks_memory;
    lacks_disk_ |= answer->lacks_disk;
    lacks_receipts_ |= answer->lacks_receipts;
    needs_one_node_ |= names->size() != answer->values.size();
    for (size_t i = 0; i < names->size() && !needs_one_node_; ++i) {
      needs_one_node_ = !Add((*names)[i], (*parts)[i], answer->values[i]);
    }
    Receipts& receipts = partition_->receipts();
    if (const Once* const once = jobs[0].caller.once; once != nullptr && !answer->receipt.empty()) {
      receipts.Put(once->Name(), kKeepOnceMs, answer->receipt, {});
    }
    if (!answer->more.has_value()) continue;
    for (const auto& [name, value] : answer->more->receipts) {
      receipts.Put(name, kKeepOnceMs, value, {});
    }
  }
  partition_->batch_.Clear();
  if (jobs[0].caller.waits_already()) lacks_memory_ = lacks_disk_ = lacks_receipts_ = false;
  // So that an earlier job's write counts as a modification.
  for (const Job& job : jobs) {
    for (const WatchedKey& key : job.request->watched) {
      if (!job.is_modified) partition_->watches_.Watch(key.db, key.key, key.revision);
    }
  }
}

Workspace::~Workspace() = default;

void Workspace::SetDatabases(std::span<const Grant> grants, data::Keyspace* keyspace) {
  data::DatabaseMap map = keyspace->map();
  for (const Grant& one : grants) {
    if (const auto& more = one.answer->more) map.in_memory |= more->in_memory;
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
  if (map.histories.empty() && map.in_memory == 0) return;
  keyspace->SetDatabases(std::move(map), /*revision=*/0);
}

bool Workspace::Add(const TxnKey& key, const std::optional<KeyPart>& part, const TxnValue& value) {
  Copy& copy = copies_[Name(key.db, key.name)];
  copy.value = &value;
  if (value.waiters > 0 && jobs_.size() > 1) awaited_.push_back({{key.db, key.name}});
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
  if (value.waiters > 0 && jobs_.size() > 1) awaited_.back().size = SizeOf({key.db, key.name});
  const data::Collection* const collection = value.is_cold ? nullptr : object->collection();
  if (uint64_t size = 0; part.has_value() && collection != nullptr &&
                         data::DecodeCount(head, &size) && size > collection->size()) {
    copy.part = &*part;
    copy.created = meta.created;
    copy.absent = size - collection->size();
    has_partial_copies_ = true;
  }
  for (const auto& [token, left_ms] : value.left_ms) {
    keyspace.SetLeaseEnd(object, token, began_ms_ + left_ms);
    if (meta.expire_at_ms >= 0) continue;
    partition_->sessions().elsewhere().Note(data::SessionId::Of(meta), began_ms_ + left_ms,
                                            began_ms_);
  }
  return true;
}

const data::Object* Workspace::Find(const Name& name) const {
  const data::Keyspace& keyspace = partition_->keyspace();
  return keyspace.Logical(name.first)->table.Find(keyspace.Hash(name.second));
}

uint64_t Workspace::SizeOf(const Name& name) const {
  const data::Object* const object = Find(name);
  const bool has_size = object != nullptr && !object->cold() && object->collection() != nullptr;
  // A stream gets shorter by trimming, which takes nothing from its readers.
  return has_size && object->type() != data::ObjectType::kStream ? object->collection()->size() : 0;
}

uint64_t Workspace::AbsentOf(const Name& name, uint64_t created) const {
  const auto it = has_partial_copies_ ? copies_.find(name) : copies_.end();
  return it != copies_.end() && it->second.created == created ? it->second.absent : 0;
}

// ---- For the coordinator

void Workspace::Continue() {
  const int64_t until_ms = clock().MonotonicMs() + kJobSliceMs;
  LongRuns& runs = partition_->runs();
  if (runs.suspended()) runs.Continue();
  while (!is_over() && !is_stopped() && !runs.suspended()) {
    StartJob();
    if (clock().MonotonicMs() >= until_ms) break;
  }
  // It may wait for a value, or loop for want of a key.
  is_stopped_ |= runs.suspended() && !misses_.empty();
}

void Workspace::StartJob() {
  const Job& job = jobs_[current_];
  requests_.clear();
  for (const PeerCommand& one : job.request->commands) {
    requests_.push_back({one.command, one.args.args(), one.db});
  }
  // A key that isn't watched here counts as modified.
  const std::vector<WatchedKey> unwatched(job.is_modified ? 1 : 0);
  std::vector<std::string> replies;
  const ExecResult result =
      job.request->IsCommand()
          ? partition_->Execute(requests_[0], job.caller, {}, &replies.emplace_back())
          : partition_->ExecuteTransaction(requests_, job.caller,
                                           job.is_modified ? unwatched : job.request->watched,
                                           &replies);
  if (!result.suspended) return EndJob(result, std::move(replies));
  partition_->runs().WhenOver([this](const ExecResult& late, std::vector<std::string> own) {
    // What a request has changed before it failed can only be dropped with the workspace.
    is_stopped_ |= !late.refusal.empty() && jobs_.size() > 1;
    EndJob(late, std::move(own));
  });
}

void Workspace::EndJob(const ExecResult& result, std::vector<std::string> replies) {
  for (const std::string& reply : replies) reply_bytes_ += reply.size();
  is_stopped_ |= OvertakesWaiters() || (jobs_.size() > 1 && reply_bytes_ > kMostSharedReplyBytes);
  if (is_stopped()) return;
  Job& job = jobs_[current_++];
  job.is_counted |= misses_.empty() && !blocked_.has_value();
  job.reply = OutcomeOf(result, std::move(replies));
  partition_->ProposeBatch();
  const size_t changes = payloads_.size() + renewals_.size();
  job.has_changes = changes != std::exchange(changes_before_, changes);
  job.publishes = messages_.size() != std::exchange(messages_before_, messages_.size());
}

bool Workspace::OvertakesWaiters() {
  for (Awaited& key : awaited_) {
    const uint64_t before = std::exchange(key.size, SizeOf(key.name));
    if (key.has_grown && key.size < before) return true;
    key.has_grown |= key.size > before;
  }
  return false;
}

void Workspace::AnswerTimedOut() {
  Job& job = jobs_[0];
  resp::Writer writer(&job.reply.replies[0], job.caller.reply_protocol());
  WriteInVain(blocked_->wait.in_vain, &writer);
  blocked_.reset();
  node_->CommandDone(requests_[0], job.caller, 0, {});
  if (job.caller.once == nullptr) return;
  Outcome outcome;
  outcome.saw_keys = true;
  partition_->receipts().KeepReplies(job.caller, job.reply.replies, &outcome);
  partition_->ProposeBatch();
}

Workspace::Changes Workspace::TakeChanges() {
  const auto may_be_primary = [request = jobs_[0].request](uint32_t partition) {
    return request->origin == 0 || request->partition == partition;
  };
  Changes changes;
  std::map<uint32_t, data::Author> authors;
  const std::function<Status(const data::Effect&)> take = [&](data::Effect effect) {
    if (effect.database == data::kReceiptsDatabase && jobs_.size() == 1 &&
        may_be_primary(map_->OfSlot(effect.slot).id)) {
      changes.receipt = effect.value;
      return Status::Ok();
    }
    // Each participant has its own physical numbers.
    if (effect.database < data::kOwnDatabase)
      effect.database = partition_->keyspace().LogicalOf(effect.database);
    std::string head;
    if (effect.kind == data::EffectKind::kElements) {
      if (const uint64_t absent = AbsentOf({effect.database, effect.key}, effect.meta.created)) {
        uint64_t size = 0;
        CHECK(data::DecodeCount(effect.value, &size));
        effect.value = head = data::EncodeCount(size + absent);
      }
    }
    const uint32_t id = map_->OfSlot(effect.slot).id;
    data::AppendWithAuthor(&changes.write_sets[id].effects, effect, &authors[id]);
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
  changes.messages = std::move(messages_);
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

Workspace::Miss& Workspace::AddMiss(const Name& name) {
  if (const auto it = copies_.find(name); it != copies_.end() && it->second.miss != nullptr) {
    return *it->second.miss;
  }
  Miss& miss = misses_.emplace_back(Miss{{name.first, std::string(name.second)}});
  copies_[Name(name.first, miss.key.name)].miss = &miss;
  return miss;
}

void Workspace::NoteLookup(const Request& request, std::string_view name, bool may_be_cold) {
  needs_one_node_ |= misses_.size() >= kMostMisses;
  if (needs_one_node_) return;
  const Name key(request.db, name);
  const auto it = copies_.find(key);
  Copy* const copy = it == copies_.end() || it->second.value == nullptr ? nullptr : &it->second;
  // See OvertakesWaiters.
  is_stopped_ |= copy != nullptr && copy->value->waiters > 0 && current_ > 0 &&
                 request.command->has(kTakesInPlace);
  if (copy != nullptr && copy->part == nullptr) return;
  if (!request.command->NeedsValues(request.args) || (copy == nullptr && may_be_cold)) {
    if (copy == nullptr) AddMiss(key);
    return;
  }
  const std::optional<KeyPart> used = PartUsedBy(*request.command, request.args);
  if (copy != nullptr && used.has_value()) {
    if (std::exchange(copy->last_command, commands_) != commands_) copy->ends_used += used->ends;
    const auto is_copied = [copy](const std::string& element) {
      return std::ranges::binary_search(copy->part->elements, element);
    };
    if (copy->ends_used <= copy->part->ends && std::ranges::all_of(used->elements, is_copied)) {
      return NotePartialUse(it->first, *used);
    }
  }
  // A loop of pops stops at the end of the copy, so a run doesn't show how many it wants.
  constexpr uint64_t kEndsGrowth = 8;
  const bool has_run_dry =
      copy != nullptr && used.has_value() && copy->ends_used > copy->part->ends && used->ends == 1;
  Miss& miss = AddMiss(key);
  miss.key.needs_value = true;
  AddToPart(has_run_dry ? KeyPart{.ends = kEndsGrowth} : used, &miss.part);
}

void Workspace::NotePartialUse(const Name& name, const KeyPart& used) {
  const data::Object* const object = Find(name);
  const data::Database& database = *partition_->keyspace().Logical(name.first);
  if (object == nullptr || partition_->expirer().IsExpired(database, object, NowMs())) return;
  const uint64_t size = SizeOf(name);
  least_sizes_.emplace_back(name, size - std::min(size, used.ends + used.elements.size()));
}

// If a row's ElementUse understates what its command takes, the rest of the collection would be
// deleted with the copy's last element.
void Workspace::CheckPartialUses() {
  for (const auto& [name, least] : least_sizes_) {
    if (SizeOf(name) >= least) continue;
    Miss& miss = AddMiss(name);
    miss.key.needs_value = true;
    miss.part.reset();
  }
  least_sizes_.clear();
}

uint64_t Workspace::AbsentElements(uint32_t db, std::string_view name) const {
  const data::Object* const object = has_partial_copies_ ? Find({db, name}) : nullptr;
  return object == nullptr ? 0 : AbsentOf({db, name}, object->created());
}

const TxnValue& Workspace::Facts(uint32_t db, std::string_view name) const {
  static const TxnValue nothing;
  const auto it = copies_.find(Name(db, name));
  return it == copies_.end() || it->second.value == nullptr ? nothing : *it->second.value;
}

std::string_view Workspace::WhyNot(const Command& command) {
  const bool may_run = command.route == Route::kSession
                           ? !command.has(kCountsCopies)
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

// ---- PartitionHost

bool Workspace::Counts() const {
  return misses_.empty() && !is_stopped() && !jobs_[current_].is_counted;
}

void Workspace::CommandDone(const Request& request, const Caller& caller, int64_t ns,
                            std::string_view reply) {
  ++commands_;
  CheckPartialUses();
  if (Counts()) node_->CommandDone(request, caller, ns, reply);
}

void Workspace::CommandRejected(const Command& command, std::string_view error) {
  if (Counts()) node_->CommandRejected(command, error);
}

void Workspace::LoadValues(Partition*, ValueRequest request) {
  for (const ColdValue& value : request.values) {
    uint16_t slot;
    uint32_t db;
    std::string_view name;
    CHECK(data::ParseMetaKey(value.record_key, &slot, &db, &name));
    AddMiss({db, name}).key.needs_value = true;
  }
}

}  // namespace holdfast::engine
