#include "partition/memory/arrived_keys.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "partition/memory/key_use.h"
#include "partition/partition.h"

namespace holdfast::engine {

Arrival ArrivedKeys::Receive(std::string_view bytes) {
  const bool is_probe = bytes.empty();
  const bool is_late = partition_->leadership().leads();
  if (is_probe || is_late) return Arrival::kTaken;
  std::optional<Parcel> parcel = DecodeParcel(bytes);
  if (!parcel.has_value()) {
    LogDropped("their message is malformed");
    return Arrival::kTaken;
  }
  received_ms_ = host_->clock().MonotonicMs();
  if (!parcel->is_last()) return PutAside(*parcel);
  last_ = std::move(parcel);
  return Arrival::kTaken;
}

Arrival ArrivedKeys::PutAside(const Parcel& parcel) {
  // It has come late, by an earlier link.
  if (aside_ != nullptr && parcel.place < next_) return Arrival::kTaken;
  if (parcel.place != next_) DropAside();
  const bool is_after_gap = aside_ == nullptr && parcel.place.number > 0;
  if (aside_ == nullptr) aside_ = partition_->NewKeyspace();
  next_ = parcel.place.Next();
  bool has_room = true;
  const Status status = Unpack(
      parcel, aside_.get(), [this](uint32_t physical) { return DatabaseAside(physical); },
      [&] {
        has_room = has_room && MakeRoom(parcel.may_evict);
        return has_room;
      });
  if (!status.ok()) {
    LogDropped(status.message());
    DropAside();
  }
  if (is_after_gap) return Arrival::kAfterGap;
  return has_room ? Arrival::kTaken : Arrival::kNoRoom;
}

// This node's log may lag, so its own map doesn't tell which databases the leader has.
data::Database* ArrivedKeys::DatabaseAside(uint32_t physical) {
  if (physical >= data::kOwnDatabase) return nullptr;
  data::Database* const known = aside_->Physical(physical);
  if (known != nullptr && known->in_memory) return known;
  data::DatabaseMap map = aside_->map();
  const uint32_t db = known != nullptr ? aside_->LogicalOf(physical)
                                       : static_cast<uint32_t>(std::countr_one(map.in_memory));
  if (db == data::kLogicalDatabases) return nullptr;
  map.physical[db] = physical;
  map.in_memory |= 1u << db;
  aside_->SetDatabases(std::move(map), /*revision=*/0);
  return aside_->Logical(db);
}

// No durable key is evicted for these. So unless keys in memory can be, a little room stays free.
bool ArrivedKeys::MakeRoom(bool may_evict) {
  const uint64_t limit = host_->config().maxmemory_bytes;
  if (limit == 0 || host_->UsedMemory() + host_->parcel_sizes().usual <= limit) return true;
  Eviction& eviction = partition_->eviction();
  return may_evict && eviction.NextRank() == EvictionRank::kMemory && eviction.EnsureMemory();
}

Status ArrivedKeys::Unpack(const Parcel& parcel, data::Keyspace* keyspace,
                           absl::FunctionRef<data::Database*(uint32_t)> database_of,
                           absl::FunctionRef<bool()> has_room) {
  if (parcel.keys.empty()) return Status::Ok();
  const Config& config = host_->config();
  const int64_t now_ns = host_->clock().MonotonicNs();
  const bool is_lfu = IsLfu(config.PolicyOf(EvictionRank::kMemory));
  size_t values = 0;
  return data::ForEachEffect(parcel.keys, [&](data::Effect effect) {
    const bool is_value = effect.kind != data::EffectKind::kDelete;
    if (is_value) ++values;
    const data::HashedKey key = keyspace->Hash(effect.key);
    if (!partition_->Owns(key.slot)) return Status::Corruption("a key doesn't belong here");
    data::Database* const database = database_of(effect.database);
    if (database == nullptr) return Status::Ok();
    keyspace->Erase(database, key);
    if (!is_value || !has_room()) return Status::Ok();
    effect.hash = key.hash;
    max_revision_ = std::max(max_revision_, effect.meta.revision);
    data::Object* const object = keyspace->Apply(effect, nullptr);
    if (values <= parcel.uses.size()) {
      const auto sent_ns = static_cast<int64_t>(parcel.sent_ns);
      object->accessed = UseByOwnClock(parcel.uses[values - 1], sent_ns, now_ns, is_lfu, config);
    } else {
      object->accessed = is_lfu ? LfuAccess(kLfuInitial, now_ns) : LruClockAt(now_ns);
    }
    return Status::Ok();
  });
}

void ArrivedKeys::Adopt() {
  CHECK(partition_->leadership().leads());
  const std::optional<Parcel> last = std::exchange(last_, {});
  if (!last.has_value()) return DropAside();
  // Behind its first entry, this leader may have ended a change of members.
  if (partition_->replica()->group().term_start_index() != last->index + 1) {
    LogDropped("the log has changed since they were copied");
    return DropAside();
  }
  data::Keyspace& keyspace = partition_->keyspace();
  if (aside_ != nullptr && last->place == next_) {
    keyspace.TakeDatabasesInMemory(aside_.get());
  } else if (last->place.number > 0) {
    LogDropped("a parcel is missing, and only the last one is kept");
  }
  DropAside();
  const auto database_of = [&keyspace](uint32_t physical) {
    data::Database* const database = keyspace.Physical(physical);
    return database != nullptr && database->in_memory ? database : nullptr;
  };
  const Status status = Unpack(*last, &keyspace, database_of, [] { return true; });
  if (!status.ok()) {
    LogDropped(status.message());
    return keyspace.EmptyDatabasesInMemory();
  }
  partition_->revisions_->Observe(max_revision_);
  partition_->participant().unlogged().insert(last->intents.begin(), last->intents.end());
}

void ArrivedKeys::Tick(int64_t now_ms) {
  if (aside_ == nullptr && !last_.has_value()) return;
  // Eviction would take these in the place of the leader's own keys in memory.
  CHECK_MSG(!partition_->leadership().leads(), "a leader still has keys aside");
  if (now_ms - received_ms_ <= Handover::PatienceMs(host_->config()) * 2) return;
  last_.reset();
  DropAside();
}

void ArrivedKeys::DropAside() {
  if (aside_ == nullptr) return;
  aside_->EmptyDatabasesInMemory();  // frees them on another thread
  aside_.reset();
}

void ArrivedKeys::LogDropped(std::string_view reason) const {
  LogWarning("{}: the last leader's keys in memory are dropped: {}", partition_->Name(), reason);
}

}  // namespace holdfast::engine
