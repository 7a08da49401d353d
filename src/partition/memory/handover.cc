#include "partition/memory/handover.h"

#include "base/fields.h"
#include "base/log.h"
#include "base/protocol.h"
#include "partition/partition.h"
#include "partition/txn/copies.h"

namespace holdfast::engine {
namespace {

void LogDropped(const Partition& partition, std::string_view reason) {
  LogWarning("{}: the last leader's keys in memory are dropped: {}", partition.Name(), reason);
}

}  // namespace

// ---- The leader

size_t Handover::Bytes() const {
  size_t bytes = 0;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database& database = *partition_->keyspace().Logical(db);
    if (database.in_memory && database.table.size() > 0) bytes += database.MemoryBytes();
  }
  for (const auto& [id, intent] : partition_->participant().unlogged())
    bytes += intent.effects.size();
  return bytes;
}

bool Handover::IsWanted() const {
  return partition_->leadership().state() == Leadership::State::kLeads &&
         !partition_->is_sealed() && host_->AllRead(kProtocolWithHandover) && Bytes() > 0;
}

bool Handover::MayTransfer() {
  const raft::Group& group = partition_->replica()->group();
  if (!group.transfer_waits()) return true;
  std::string_view why_not = "the next leader hasn't confirmed them in time";
  if (const raft::NodeId to = group.standing().transferring_to; to != sent_to_) {
    if (!IsWanted()) return true;
    why_not = Send(to);
    if (why_not.empty()) return false;
  } else {
    if (awaited_ == nullptr) return true;
    // From the next turn, since other partitions may have copied their keys in the same one. The
    // transfer is given up after an election timeout, and matters more than the keys.
    const int64_t now_ms = host_->clock().MonotonicMs();
    if (awaited_until_ms_ == 0)
      awaited_until_ms_ = now_ms + host_->config().election_timeout_ms / 2;
    // A target that answers not even an empty message would depose this leader when it wakes up.
    if (now_ms < awaited_until_ms_ || awaited_probe_ != nullptr) return false;
  }
  LogWarning("{}: leadership moves without the keys in memory: {}", partition_->Name(), why_not);
  return true;
}

std::string_view Handover::Send(raft::NodeId to) {
  // Only such a script keeps Partition::BeforeOwnEntry from logging those writes.
  if ((partition_->runs().runs_alone() && partition_->has_open_changes()) ||
      partition_->notes().has_unlogged_writes()) {
    return "a script is in the middle of its changes";
  }
  std::optional<std::string> keys = Bytes() <= kMostBytes ? CopyKeys() : std::nullopt;
  if (!keys.has_value()) return "they take more than 8 MB";
  const auto& intents = partition_->participant().unlogged();
  std::string bytes;
  AppendFields(&bytes, Parcel{partition_->replica()->last_index(),
                              std::move(*keys),
                              {intents.begin(), intents.end()}});
  sent_to_ = to;
  awaited_until_ms_ = 0;
  Ask({}, &awaited_probe_);
  Ask(bytes, &awaited_);
  return {};
}

void Handover::Ask(std::string_view bytes, std::shared_ptr<char>* awaited) {
  *awaited = std::make_shared<char>();
  host_->HandOver(partition_->id(), sent_to_, bytes,
                  [this, awaited, lives = std::weak_ptr(*awaited)] {
                    if (lives.expired()) return;
                    *awaited = nullptr;
                    host_->NeedsTurnEnd(partition_);
                  });
}

std::optional<std::string> Handover::CopyKeys() const {
  constexpr size_t kLeastElementBytes = 8;  // a packed one takes much less in memory
  bool is_too_large = false;
  std::string payload;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database& database = *partition_->keyspace().Logical(db);
    if (!database.in_memory) continue;
    const auto copy = [&](const data::Object* object) {
      const data::Collection* const collection = object->collection();
      const uint64_t records = collection == nullptr ? 0 : collection->records();
      is_too_large |= payload.size() + records * kLeastElementBytes > kMostBytes;
      if (is_too_large) return;
      if (payload.empty()) data::AppendPayloadHeader(&payload);
      data::Effect effect;
      effect.slot = KeySlot(object->key());
      effect.database = database.physical;
      effect.key = object->key();
      effect.meta = data::Keyspace::MetaOf(database, object);
      std::string head;
      std::string elements;
      if (collection != nullptr) {
        effect.kind = data::EffectKind::kElements;
        effect.value = head = collection->Head();
        effect.changes = elements = CopyElements(*collection);
      } else {
        effect.value = object->value();
      }
      data::AppendEffect(&payload, effect);
    };
    uint64_t cursor = 0;
    do {
      cursor = database.table.Scan(cursor, database.table.size() + 1, copy);
    } while (cursor != 0);
  }
  if (is_too_large || payload.size() > kMostBytes) return std::nullopt;
  return payload;
}

// Every reply about a key waits for the new entry.
void Handover::Revoke() {
  Forget();
  partition_->PlaceEmptyBatch();
  partition_->AddTimeMark(partition_->revisions_->NextAt(host_->NowMs()));
  partition_->all_touched_ = partition_->open_index_;
  // Also beside a suspended script, which had no changes, and hasn't run since.
  partition_->ProposeNow();
}

// ---- The target

void Handover::Receive(std::string_view bytes) {
  if (bytes.empty()) return;  // the probe
  ByteReader in(bytes);
  Parcel parcel;
  if (!ReadFields(&in, &parcel) || !in.empty())
    return LogDropped(*partition_, "their message is malformed");
  received_ = std::move(parcel);
  received_ms_ = host_->clock().MonotonicMs();
}

void Handover::Adopt() {
  const std::optional<Parcel> parcel = std::exchange(received_, {});
  if (!parcel.has_value()) return;
  if (partition_->replica()->last_index() != parcel->index + 1) {
    return LogDropped(*partition_, "the log has changed since they were copied");
  }
  data::Keyspace& keyspace = partition_->keyspace();
  const int64_t now_ns = host_->clock().MonotonicNs();
  const auto add = [&](data::Effect effect) {
    const data::Database* const database = keyspace.Physical(effect.database);
    const data::HashedKey key = keyspace.Hash(effect.key);
    if (database == nullptr || !database->in_memory || !partition_->Owns(key.slot) ||
        database->table.Find(key) != nullptr) {
      return Status::Corruption("a key doesn't belong here");
    }
    effect.hash = key.hash;
    partition_->revisions_->Observe(effect.meta.revision);
    partition_->NoteUse(keyspace.LogicalOf(effect.database), keyspace.Apply(effect, nullptr),
                        /*is_new=*/true, now_ns);
    return Status::Ok();
  };
  const Status status =
      parcel->keys.empty() ? Status::Ok() : data::ForEachEffect(parcel->keys, add);
  if (status.ok()) {
    return partition_->participant().unlogged().insert(parcel->intents.begin(),
                                                       parcel->intents.end());
  }
  LogDropped(*partition_, status.message());
  keyspace.EmptyDatabasesInMemory();
}

void Handover::Tick(int64_t now_ms) {
  if (received_.has_value() && now_ms - received_ms_ > 10 * host_->config().election_timeout_ms) {
    received_.reset();
  }
}

}  // namespace holdfast::engine
