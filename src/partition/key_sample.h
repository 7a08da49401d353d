// Where a partition's requests go, by a sample of them: for splits, and for those who look for a
// hot key. A part of its partition, on that one's thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "base/rng.h"
#include "request/command.h"

namespace holdfast::engine {

struct Heat {
  uint32_t sampled = 0;      // requests with keys
  uint16_t middle_slot = 0;  // it and those behind it had about half of them
  uint16_t hot_slot = 0;
  std::string hot_key;  // its beginning, if it is long; empty: none stands out
  // In percent of the requests.
  uint32_t of_hot_slot = 0;
  uint32_t of_hot_key = 0;  // at least
  uint32_t over_slots = 0;  // they had keys of several slots
};

class KeySample {
 public:
  void Count(const Request& request, Rng* rng) {
    if (--skipped_ == 0) Note(request, rng);
  }
  void EndPeriod() { heat_ = Take(); }
  // Of the last period.
  const Heat& heat() const { return heat_; }

 private:
  static constexpr uint32_t kEvery = 32;  // on average: a pipeline may have a pattern
  static constexpr size_t kSlotsKept = 1024;
  static constexpr size_t kKeyBytes = 128;

  // Misra and Gries, 1982: a key with more than a 17th of the requests is among them.
  struct Candidate {
    std::string name;
    uint32_t count = 0;
    uint32_t seen = 0;  // since it became one
  };

  void Note(const Request& request, Rng* rng);
  void NoteKey(std::string_view name);
  Heat Take();

  Heat heat_;
  uint32_t skipped_ = 1;
  uint32_t sampled_ = 0;
  uint32_t over_slots_ = 0;
  std::vector<uint16_t> slots_;
  std::array<Candidate, 16> candidates_;
  std::vector<int> positions_;
};

}  // namespace holdfast::engine
