// The policy for automatic splits, merges and moves to another core (docs/scaling.md#by-itself).
// Each node decides for the partitions that it leads, by its measurements of the last period. A
// plain value, without threads or I/O.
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
  uint32_t id = 0;  // the group's id
  uint32_t number = 0;
  SlotRange slots = {};
  uint32_t core = 0;
  bool leads = false;
  uint64_t bytes = 0;
  uint64_t ns = 0;  // the total time of its commands on this node
  engine::Heat heat = {};
  // The slot at which a split would give both children a good share of the bytes. 0: none was
  // looked for, or there is none, since a few keys or slots have nearly all bytes.
  uint16_t halving_slot = 0;
  bool was_moved = false;  // see Plans::MovedMs
};

struct NodeFigures {
  int64_t at_ms = 0;  // monotonic
  uint32_t cores = 1;
  std::vector<PartitionFigures> partitions;  // all, in the order of their slots
  size_t least_partitions = 1;               // no merge goes below this number
  size_t nodes = 1;
  uint64_t max_bytes = 0;  // the option partition-max-bytes
};

// The partition's size in memory, or its store's size if that is larger and some values are cold.
// On the partition's core.
uint64_t BytesOf(engine::Partition& partition);
// Measures the partition, and ends the period of its key sample. On the partition's core.
PartitionFigures MeasurePartition(engine::Partition& partition, uint64_t max_bytes);

class ShapePolicy {
 public:
  struct Wish {
    enum class Kind : uint8_t {
      kSplit,
      kMerge,  // with the next partition
      kOtherCore,
      kTell,  // no change would help: warn the users
    };
    Kind kind = Kind::kTell;
    uint32_t number = 0;
    uint16_t slot = 0;
    std::string why;
  };

  // In periods.
  static constexpr uint64_t kBusyPeriods = 2;   // also the age at which a partition may be split
  static constexpr uint64_t kRestPeriods = 60;  // and that at which it may move to another core
  static constexpr uint64_t kIdlePeriods = 360;

  std::optional<Wish> EndPeriod(const NodeFigures& now);
  // The partition's share of a core's time in the last period, in millionths.
  uint32_t LoadOf(uint32_t id) const;

 private:
  struct Known {
    uint64_t since = 0;  // the period in which it was made; 0: it was there at the start
    uint64_t idle_since = 0;
    uint64_t ns = 0;
    uint32_t load = 0;
    std::optional<uint16_t> told_slot = {};
  };
  struct Core {
    uint64_t load = 0;  // the sum of its partitions' loads
    bool is_busy = false;
  };

  void Note(const NodeFigures& now);
  bool HasRested(uint32_t id, uint64_t periods) const;
  std::optional<Wish> Relieve(const NodeFigures& now, uint32_t core);
  std::optional<Wish> FindMerge(const NodeFigures& now) const;

  uint64_t period_ = 0;
  int64_t at_ms_ = 0;
  std::map<uint32_t, Known> known_;  // by id
  std::vector<Core> cores_;
};

}  // namespace holdfast::cluster
