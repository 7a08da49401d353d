// The keys in memory that a leader sends to this node, which is to replace it
// (partition/memory/handover.h).
//
// They lie in a keyspace of their own, which no request sees. It counts for maxmemory, and its keys
// are evicted like others in memory. It always holds an unbroken run of one copy's parcels: after a
// gap it begins anew. The last parcel waits as it is, since its intents need their keys.
//
// A part of its partition, on that one's thread.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "base/status.h"
#include "data/keyspace.h"
#include "partition/memory/parcel.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class ArrivedKeys {
 public:
  ArrivedKeys(Partition* partition, PartitionHost* host) : partition_(partition), host_(host) {}

  // Takes an encoded parcel.
  [[nodiscard]] Arrival Receive(std::string_view bytes);
  // Called when the partition begins to lead.
  void Adopt();
  // Frees what has come in vain.
  void Tick(int64_t now_ms);

  // The node is stopping: it gets no more parcels, so that their sender stays the leader.
  void Close() { is_closed_ = true; }
  bool is_closed() const { return is_closed_; }
  // Whether a transfer to this node may be on its way.
  bool has_last_parcel() const { return last_.has_value(); }

  // Null without such keys.
  data::Keyspace* keyspace() const { return aside_.get(); }
  uint64_t MemoryBytes() const { return aside_ == nullptr ? 0 : aside_->MemoryBytes(); }

 private:
  Arrival PutAside(const Parcel& parcel);
  // The database of aside_ with this physical number; null when it can have no further one.
  data::Database* DatabaseAside(uint32_t physical);
  bool MakeRoom(bool may_evict);
  // Applies the parcel's effects to `keyspace`. `database_of` returns null for keys that are to be
  // skipped. Where `has_room` says no, a key is deleted instead of replaced.
  Status Unpack(const Parcel& parcel, data::Keyspace* keyspace,
                absl::FunctionRef<data::Database*(uint32_t physical)> database_of,
                absl::FunctionRef<bool()> has_room);
  void DropAside();
  void LogDropped(std::string_view reason) const;

  Partition* const partition_;
  PartitionHost* const host_;
  std::unique_ptr<data::Keyspace> aside_;
  Parcel::Place next_;         // of the parcel that continues aside_
  uint64_t max_revision_ = 0;  // of all keys that were unpacked
  std::optional<Parcel> last_;
  int64_t received_ms_ = 0;  // monotonic
  bool is_closed_ = false;
};

}  // namespace holdfast::engine
