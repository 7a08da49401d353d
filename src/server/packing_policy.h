// Decides which clients move to another core. A thread that is seldom idle finds many requests in
// each turn, and pays for one wake-up and one entry where eight threads would pay for eight. So
// clients stay on the first cores:
//
//     a core is full, and a processor idles     some of its clients go to the first core with room
//     a core's load fits into an earlier one    all its clients go there
//
// A value without threads or I/O.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace holdfast::server {

struct CoreUse {
  uint32_t percent = 0;  // of the period that its thread has run
  size_t clients = 0;    // that could move
};

struct ClientMove {
  static constexpr uint32_t kAll = 100;

  uint32_t from = 0;
  uint32_t to = 0;
  uint32_t percent = 0;  // of the clients
  // Only the clients that have sent requests in the period count.
  bool takes_busy_ones = false;
  bool operator==(const ClientMove&) const = default;
};

class PackingPolicy {
 public:
  // In percent of a processor.
  static constexpr uint32_t kFull = 85;
  static constexpr uint32_t kRoom = 60;
  static constexpr uint32_t kSpare = 50;
  static constexpr uint32_t kCalmPeriods = 5;

  // `idle_percent`: the time in which the machine's processors had nothing to run.
  std::vector<ClientMove> EndPeriod(std::vector<CoreUse> cores, uint32_t idle_percent);
  // Instead of that, with the option spread-clients.
  static std::vector<ClientMove> Spread(const std::vector<CoreUse>& cores);

 private:
  std::vector<uint32_t> calm_periods_;  // by core: for so many its load would have fit elsewhere
};

}  // namespace holdfast::server
