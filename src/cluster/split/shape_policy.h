// When a partition is split, merged or moved to another core (docs/scaling.md#by-itself). Each node
// decides for those that it leads, by what it has measured in the last period. A value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "partition/partition.h"

namespace holdfast::cluster {

struct PartitionFigures {
  uint32_t id = 0;  // of its group
  uint32_t number = 0;
  SlotRange slots = {};
  uint32_t core = 0;
  bool leads = false;
  uint64_t bytes = 0;
  uint64_t ns = 0;  // that its commands have taken here, ever
  engine::Heat heat = {};
  // With this slot and those behind it, a new partition would get a good part of the bytes. 0:
  // there is none, since a few keys or slots have nearly all; or it wasn't looked for.
  uint16_t halving_slot = 0;
  bool was_moved = false;  // see Plans::MovedMs
};

// Ever.
struct CoreTimes {
  uint64_t turn_ns = 0;      // at work, or waiting for its visitors
  uint64_t runnable_ns = 0;  // running, or waiting for a processor
};

struct NodeFigures {
  int64_t at_ms = 0;                         // monotonic
  std::vector<CoreTimes> cores;              // those that may get partitions
  std::vector<PartitionFigures> partitions;  // all, in the order of their slots
  size_t least_partitions = 1;               // merges end there
  size_t nodes = 1;
  uint64_t max_bytes = 0;  // the option partition-max-bytes
};

// In memory, or on the disk where values are only there. On its core.
uint64_t BytesOf(engine::Partition& partition);
// Ends its sample's period. On its core.
PartitionFigures MeasurePartition(engine::Partition& partition, uint64_t max_bytes);

class ShapePolicy {
 public:
  struct Wish {
    enum class Kind : uint8_t {
      kSplit,
      kMerge,  // with the one behind it
      kOtherCore,
      kTell,  // nothing helps: users should know
    };
    Kind kind = Kind::kTell;
    uint32_t number = 0;
    uint16_t slot = 0;
    std::string why;
  };

  // In periods.
  static constexpr uint64_t kBusyPeriods = 3;
  static constexpr uint64_t kRestPeriods = 60;
  static constexpr uint64_t kIdlePeriods = 360;

  std::optional<Wish> EndPeriod(const NodeFigures& now);
  // Of a core's time, in the last period; in millionths.
  uint32_t LoadOf(uint32_t id) const;

 private:
  struct Known {
    uint64_t rests_until = 0;  // a period
    uint64_t idle_since = 0;
    uint64_t ns = 0;
    uint32_t load = 0;
    std::optional<uint16_t> told_slot = {};
  };
  struct Core {
    CoreTimes times;
    uint64_t busy_periods = 0;
    uint64_t load = 0;  // of its partitions
  };

  void Note(const NodeFigures& now);
  std::optional<Wish> Relieve(const NodeFigures& now, uint32_t core);
  std::optional<Wish> FindMerge(const NodeFigures& now) const;

  uint64_t period_ = 0;
  int64_t at_ms_ = 0;
  std::map<uint32_t, Known> known_;  // by id
  std::vector<Core> cores_;
};

}  // namespace holdfast::cluster
