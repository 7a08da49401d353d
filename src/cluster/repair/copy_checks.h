// Compares the copies of a partition at one entry: for CLUSTER CHECK, and once in each
// scrub-interval at the meta group's leader. Any node may coordinate, and no leader takes part.
//
//   coordinator                     each member
//   kAsk, without an entry ───────▶ holds its store (Persister::HoldStores)
//                          ◀─────── kWorking, with the last entry that it has applied
//   kAsk, the highest of these ───▶ writes its store up to there, and reads a view of it
//                          ◀─────── kWorking …, then kDone with the digest (data/store/digest.h)
//   kVerdict ─────────────────────▶ all nodes, for their metrics
//
// Questions are repeated at each tick. Either side gives up when the other falls silent. An item
// kCheck has the fields of a Message (base/fields.h).
//
// Loop thread of core 0, unless a function says otherwise.
#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <vector>

#include "cluster/repair/scrubber.h"
#include "data/store/digest.h"
#include "engine/engine.h"

namespace holdfast::cluster {

class Cluster;

// The outcome for one partition.
struct CheckedCopies {
  enum class Verdict : uint8_t { kEqual, kDifferent, kIncomplete, kLast = kIncomplete };
  struct Copy {
    data::Digest digest;
    std::string failure;  // why there is no digest
  };
  Verdict verdict = Verdict::kIncomplete;
  uint64_t index = 0;
  std::map<raft::NodeId, Copy> copies;
  std::vector<SlotRange> differences;
};

class CopyChecks {
 public:
  // `cluster`: null when the node is alone.
  CopyChecks(engine::Core* first, const Cluster* cluster);
  ~CopyChecks();

  // `done` runs later.
  void Check(uint32_t partition, bool is_slow, absl::AnyInvocable<void(CheckedCopies)> done);
  void OnItem(raft::NodeId from, std::string_view bytes);
  void Tick();

  // ---- Any thread.
  // Partitions whose copies have differed, and haven't been found equal since.
  uint64_t differing() const { return differing_; }
  // The Unix time since which all copies of all partitions were compared; 0: not since the start.
  int64_t all_since_s() const { return all_since_s_; }

 private:
  using Verdict = CheckedCopies::Verdict;
  struct Message {
    enum class Kind : uint8_t { kAsk, kWorking, kDone, kVerdict, kLast = kVerdict };
    Kind kind = Kind::kAsk;
    uint64_t check = 0;
    uint32_t partition = 0;
    bool is_slow = false;
    data::AppliedState at = {};
    CheckedCopies::Copy copy = {};
    Verdict verdict = Verdict::kIncomplete;
    static auto Fields(auto& self) {
      return std::tie(self.kind, self.check, self.partition, self.is_slow, self.at.index,
                      self.at.term, self.copy.digest, self.copy.failure, self.verdict);
    }
  };
  // A check at its coordinator.
  struct Round {
    struct Member {
      Message answer;
      int64_t heard_ms = 0;
    };
    Message question;
    std::map<raft::NodeId, Member> members;
    absl::AnyInvocable<void(CheckedCopies)> done;
  };
  // A check at a member.
  struct Job;
  // What this node has heard of a partition's checks.
  struct Known {
    ScrubSchedule schedule;
    int64_t whole_s = 0;
    bool differs = false;
  };

  int64_t NowMs() const { return core_->clock().MonotonicMs(); }
  void Send(raft::NodeId to, const Message& message);
  void Take(raft::NodeId from, Message message);
  // ---- The coordinator.
  void Ask(Round* round);
  void Advance(uint64_t check);
  void Finish(Round round);
  void TakeVerdict(const Message& message);
  void KeepSchedule();
  // ---- A member: copy_checks_member.cc.
  void Answer(raft::NodeId to, const Message& question);
  void Hold(const std::shared_ptr<Job>& job);
  void Read(const std::shared_ptr<Job>& job, std::shared_ptr<data::DigestReader> reader);
  void End(Job* job, CheckedCopies::Copy copy);
  void TickJobs();

  engine::Core* const core_;
  const Cluster* const cluster_;
  const raft::NodeId self_;
  std::map<uint64_t, Round> rounds_;               // by check
  std::map<uint64_t, std::shared_ptr<Job>> jobs_;  // the same
  std::map<uint32_t, Known> known_;                // by partition
  uint32_t last_scheduled_ = 0;
  std::atomic<uint64_t> differing_{0};
  std::atomic<int64_t> all_since_s_{0};
  // For checks at full speed, and slow ones. They are made on demand, and destroyed first.
  std::unique_ptr<storage::IoThread> threads_[2];
};

}  // namespace holdfast::cluster
