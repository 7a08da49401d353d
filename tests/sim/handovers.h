// A planned change of leader, with a database in memory that clients go on writing
// (World::CheckHandover). Must hold: a key is as it was last acknowledged, or missing; and when
// nothing was disturbed, none is missing.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "clients.h"
#include "mutants.h"
#include "partition/memory/parcel.h"

namespace holdfast::sim {

// Each key has one request under way at most, which reads it and then changes it.
class CacheClients {
 public:
  static constexpr uint64_t kAddress = UINT64_MAX - 3;  // the client in the addresses of replies

  // The keys are in the first of these `ranges`. With `spreads` some transactions also write to the
  // last one.
  CacheClients(Clients::Host* host, uint32_t ranges, bool spreads, uint64_t seed);

  void MakeDatabase(raft::NodeId node);
  // Writes each key once.
  void Fill(raft::NodeId node);
  // Changes random keys until Stop.
  void Write(raft::NodeId node);
  void Stop() { is_stopped_ = true; }
  void ReadAll(raft::NodeId node);
  bool idle() const { return unanswered_ == 0; }
  void OnReply(const engine::ReplyAddress& address, const std::string& bytes);

  bool had_error() const { return had_error_; }
  // Empty: none was seen.
  const std::string& stale_value() const { return stale_value_; }
  uint64_t keys_lost() const { return keys_lost_; }

 private:
  struct Key {
    std::string name;
    std::optional<std::string> value = {};  // as acknowledged
    Command change = {};                    // under way; empty: a read
    bool is_busy = false;                   // also for good, after an error
  };

  void Send(raft::NodeId node, size_t key, Command change);

  Clients::Host* const host_;
  Rng rng_;
  const bool spreads_;
  const std::string far_;
  std::vector<Key> keys_;  // by slot
  uint64_t values_ = 0;
  size_t unanswered_ = 0;
  bool is_stopped_ = false;
  bool had_error_ = false;
  std::string stale_value_;
  uint64_t keys_lost_ = 0;
};

// What becomes of the parcels that a node sends. The server's code has no switch for mutants.
class ParcelFaults {
 public:
  using Done = absl::AnyInvocable<void(engine::Arrival)>;
  struct Sending {
    std::string bytes;
    Done done;
  };

  ParcelFaults(Mutant mutant, uint64_t seed) : mutant_(mutant), rng_(seed) {}

  // From now on some are lost, although their sender gets an answer.
  void LoseSome() { loses_some_ = true; }
  // One overtakes the one before it, and their answers come in the order of sending.
  void SwapTwo() { until_swap_ = 3; }
  // What is sent in the place of this parcel.
  std::vector<Sending> Carry(std::string_view bytes, Done done);

 private:
  // Nullopt: it is lost.
  std::optional<std::string> Distort(std::string_view bytes);
  void DropRepeatedKeys(engine::Parcel* parcel);

  const Mutant mutant_;
  Rng rng_;
  int until_swap_ = 0;  // parcels; 0: none is swapped
  std::optional<Sending> overtaken_;
  bool loses_some_ = false;
  // Of the present copy.
  uint64_t lost_ = 0;
  std::set<std::string> sent_keys_;
};

}  // namespace holdfast::sim
