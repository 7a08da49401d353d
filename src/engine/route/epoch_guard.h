// Keeps requests that other nodes and cores send to a partition in their order while its leadership
// changes (router.h).
#pragma once

#include <cstdint>
#include <map>
#include <memory>

namespace holdfast::engine {

// On the leader's side: which requests of an epoch may run. Loop thread of the partition's core.
class EpochGuard {
 public:
  EpochGuard();
  ~EpochGuard();
  // A source is a core of this node, or a Sender whatever link it uses.
  //
  // Whether a request of `source` to the partition may run. `term`: the number of the leadership in
  // which it came (Partition::ready_period); 0: the partition doesn't lead. An epoch belongs to the
  // leadership in which its first request came.
  bool Admit(uint64_t source, uint32_t partition, uint64_t epoch, uint64_t term);
  // An admitted request waits in the partition's queue while the result lives. The source's next
  // epoch must not begin meanwhile: the request would be refused, and later ones would run.
  std::shared_ptr<char> NoteHeld(uint64_t source, uint32_t partition);
  bool HasHeld(uint64_t source, uint32_t partition) const;
  // The source won't send any more.
  void Forget(uint64_t source);
  // Nor will any for this partition.
  void ForgetPartition(uint32_t partition);

 private:
  struct Bound {
    uint64_t epoch = 0;
    uint64_t term = 0;
    std::shared_ptr<char> held = nullptr;
  };
  std::map<uint64_t, std::map<uint32_t, Bound>> sources_;
};

}  // namespace holdfast::engine
