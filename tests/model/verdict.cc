// What has to be true when a run is over.
#include <algorithm>
#include <array>
#include <bit>
#include <string>
#include <vector>

#include "protocol.h"

namespace holdfast::model {
namespace {

std::vector<int> OperationsIn(List list) {
  std::vector<int> operations;
  for (int shift = 28; shift >= 0; shift -= 4) {
    const int digit = static_cast<int>(list >> shift & 0xf);
    if (digit != 0) operations.push_back(digit - 1);
  }
  return operations;
}

// Which operations have to be before which others.
class Order {
 public:
  void Add(int before, int after) { before_[after] |= Only(before); }

  // An operation that would have to be before itself; -1: there is an order.
  int FindCircle() {
    for (int middle = 0; middle < kMostOperations; ++middle) {
      for (Set& before : before_) {
        if (Has(before, middle)) before |= before_[middle];
      }
    }
    for (int i = 0; i < kMostOperations; ++i) {
      if (Has(before_[i], i)) return i;
    }
    return -1;
  }

 private:
  std::array<Set, kMostOperations> before_ = {};
};

}  // namespace

std::string Protocol::FindFault(const State& end) const {
  for (const auto find : {&Protocol::FindUnfinished, &Protocol::FindDifference,
                          &Protocol::FindBrokenPromise, &Protocol::FindCircle}) {
    if (std::string fault = (this->*find)(end); !fault.empty()) return fault;
  }
  return "";
}

// Every partition has a majority, so all logs end resolved, and only those wait in vain whose
// leader is gone.
std::string Protocol::FindUnfinished(const State& end) const {
  for (const Partition& partition : end.partitions) {
    if (partition.resolved < partition.log.length) return "a log is never resolved";
  }
  for (int i = 0; i < operations(); ++i) {
    const Operation& operation = end.operations[i];
    if (operation.ran != partitions_of_[i]) return std::string(request(i).name) + " never runs";
    bool is_leader_gone = false;
    for (int p = 0; p < kPartitions && !request(i).at_follower; ++p) {
      is_leader_gone |= Has(operation.ran, p) && operation.leaders[p] != end.partitions[p].log.term;
    }
    if (!operation.answered && !is_leader_gone) {
      return std::string(request(i).name) + " is never answered";
    }
  }
  return "";
}

// All replicas have the same state: those that went through the logs as they grew, one that does it
// only now, and the leader, whose memory ran ahead.
std::string Protocol::FindDifference(const State& end) const {
  State late = end;
  for (Partition& partition : late.partitions) {
    partition.resolved = 1;
    partition.aborted_term = 0;
    partition.skipped = 0;
  }
  Progress(&late);
  for (int p = 0; p < kPartitions; ++p) {
    if (end.partitions[p].skipped != late.partitions[p].skipped) {
      return "replicas don't agree about what is aborted";
    }
  }
  for (int key = 0; key < kKeys; ++key) {
    const Partition& partition = end.partitions[kPartitionOf[key]];
    if (Memory(partition, partition.log, key) != FinalValue(end, key)) {
      return "a leader remembers what isn't final";
    }
  }
  return "";
}

std::string Protocol::FindBrokenPromise(const State& end) const {
  for (int i = 0; i < operations(); ++i) {
    int entries = 0;
    for (int p = 0; p < kPartitions; ++p) entries += HasEntry(i, p);
    const int final_entries = CountFinal(end, i);
    const std::string name = request(i).name;
    if (final_entries != 0 && final_entries != entries) return name + " is half done";
    if (end.operations[i].answered && final_entries != entries) {
      return name + " was answered and is lost";
    }
  }
  return "";
}

// Strict serializability: one order explains the lists, what everybody saw, and who began after
// whose reply.
std::string Protocol::FindCircle(const State& end) const {
  Set done = 0;
  for (int i = 0; i < operations(); ++i) {
    if (end.operations[i].answered || CountFinal(end, i) > 0) done |= Only(i);
  }
  Order order;
  for (int i = 0; i < operations(); ++i) {
    for (int j = 0; j < operations(); ++j) {
      if (Has(done, i) && Has(done & end.operations[i].began_after, j)) order.Add(j, i);
    }
  }
  for (int key = 0; key < kKeys; ++key) {
    const std::vector<int> list = OperationsIn(FinalValue(end, key));
    for (size_t i = 1; i < list.size(); ++i) order.Add(list[i - 1], list[i]);
    for (int i = 0; i < operations(); ++i) {
      if (!Has(done, i) || !Has(request(i).reads | request(i).writes, key)) continue;
      const std::vector<int> seen = OperationsIn(end.operations[i].seen[key]);
      if (seen.size() > list.size() || !std::equal(seen.begin(), seen.end(), list.begin())) {
        return std::string(request(i).name) + " saw what never was";
      }
      if (!seen.empty()) order.Add(seen.back(), i);
      if (seen.size() < list.size() && list[seen.size()] != i) order.Add(i, list[seen.size()]);
    }
  }
  const int circle = order.FindCircle();
  if (circle < 0) return "";
  return std::string("no order explains what ") + request(circle).name + " saw";
}

List Protocol::FinalValue(const State& end, int key) const {
  const Partition& partition = end.partitions[kPartitionOf[key]];
  return Value(partition.log, partition.log.length, partition.skipped, key);
}

// Of its entries.
int Protocol::CountFinal(const State& end, int number) const {
  int count = 0;
  for (int p = 0; p < kPartitions; ++p) {
    count += HasEntry(number, p) && IsFinal(end.partitions[p], end.operations[number].places[p]);
  }
  return count;
}

}  // namespace holdfast::model
