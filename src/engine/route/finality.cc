#include "engine/route/finality.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "engine/route/forwarding.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

struct AwaitedGates {
  const uint32_t home;
  const bool is_write;
  size_t missing;  // on the home core only, as all below
  absl::AnyInvocable<void(const Passage&)> then;
  std::string_view lost = {};
  bool some_open = false;
  bool some_undone = false;

  Passage Result() const {
    if (!lost.empty() || !some_undone) return {lost};
    CHECK_MSG(!is_write || !some_open, "a transaction is final in only some of its partitions");
    return {kTryAgain, /*is_undone=*/true};
  }
};

class OneOfGates final : public GateWaiter {
 public:
  // `counts`: it stands for the request in INFO.
  OneOfGates(RouteHost* there, std::shared_ptr<AwaitedGates> all, bool counts)
      : there_(there), all_(std::move(all)), counts_(counts) {}

  void OnGateOpen() override {
    Tell([](AwaitedGates* all) { all->some_open = true; });
  }
  void OnGateUndone() override {
    Tell([](AwaitedGates* all) { all->some_undone = true; });
  }
  void OnGateLost(bool proposed) override {
    Tell([proposed](AwaitedGates* all) { all->lost = LostReply(all->is_write, proposed); });
  }
  bool IsOfWrite() const override { return counts_ && all_->is_write; }
  bool NeedsOwner() const override { return false; }

 private:
  void Tell(auto note) {
    const uint32_t home = all_->home;
    there_->Post(home, [all = std::move(all_), note] {
      note(all.get());
      if (--all->missing == 0) all->then(all->Result());
    });
  }

  RouteHost* const there_;  // of the partition
  std::shared_ptr<AwaitedGates> all_;
  const bool counts_;
};

}  // namespace

// A transaction that writes is final everywhere when it is in one partition. A client that listens
// to changes has to hear of all of them before the one that wrote does. One that writes in memory
// only has rounds instead of entries, and a round tells of its own partition only. Which
// databases are in memory is asked of any partition, so all have to tell of a change first.
std::vector<PartitionGate> GatesOf(const Forwarding& here, const ExecResult& result) {
  const auto has_round = [](const PartitionGate& one) { return one.gate.round != 0; };
  const auto moves_database = [](const PartitionGate& one) {
    return one.partition->keyspace().map().in_memory != one.partition->databases_in_memory();
  };
  std::vector<PartitionGate> gates = result.ClosedGates();
  if (!result.is_write || gates.size() < 2 || std::ranges::any_of(gates, has_round) ||
      here.TellsChanges() || std::ranges::any_of(gates, moves_database)) {
    return gates;
  }
  const auto own = std::ranges::find_if(
      gates, [&here](const PartitionGate& one) { return one.partition->host() == &here.core(); });
  if (own != gates.end()) gates.front() = *own;
  gates.resize(1);
  return gates;
}

void WhenGatesOpen(Forwarding& here, uint32_t home, const std::vector<PartitionGate>& gates,
                   bool is_write, absl::AnyInvocable<void(const Passage&)> then) {
  if (gates.empty())
    return here.host().Post(home, [then = std::move(then)]() mutable { then({}); });
  const auto all =
      std::make_shared<AwaitedGates>(AwaitedGates{home, is_write, gates.size(), std::move(then)});
  for (const PartitionGate& one : gates) {
    RouteHost& there = here.host().ForwardingOf(*one.partition).host();
    const bool is_first = &one == &gates.front();
    one.partition->WaitAt(one.gate, std::make_unique<OneOfGates>(&there, all, is_first));
  }
}

}  // namespace holdfast::engine
