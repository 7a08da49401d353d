// A SCAN over several partitions. Each walks its own keys, and where one ends, the next one goes on
// until there are as many names as COUNT wants: a small database comes in one reply, as from one
// partition.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "request/command.h"

namespace holdfast::engine {

class ScanPages {
 public:
  // `args`: of the SCAN.
  explicit ScanPages(Args args);

  // Takes the reply of one partition. False when that is enough: there are as many names as are
  // wanted, the walk is over, or it is an error. Otherwise it may go on at cursor().
  [[nodiscard]] bool Add(std::string reply);
  uint64_t cursor() const { return cursor_; }
  // The names so far, and how many more are wanted.
  uint64_t count() const { return count_; }
  uint64_t missing() const { return wanted_ - std::min(wanted_, count_); }
  // REQUIRES: Add was called.
  std::string TakeReply();

 private:
  struct Page {
    std::string reply;
    size_t names;  // where they begin
  };

  uint64_t wanted_ = 10;
  uint64_t cursor_ = 0;
  uint64_t count_ = 0;
  std::vector<Page> pages_;
};

}  // namespace holdfast::engine
