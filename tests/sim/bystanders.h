// Simulated clients that know nothing of failovers: each stays at one node, and never repeats a
// request. They run through a single fault of a leader (World::CheckFailover), and must not notice
// it. Their pipelines mix writes, reads, transactions and scripts.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "clients.h"

namespace holdfast::sim {

class Bystanders {
 public:
  static constexpr uint64_t kAddress = UINT64_MAX - 2;  // the client in the addresses of replies

  // Their keys are in the first of these `ranges`. With `spreads` they also read and write the last
  // one.
  Bystanders(Clients::Host* host, uint32_t ranges, bool spreads, uint64_t seed);

  // Writes the long value that they read. Each node has to be prepared before it is connected to.
  void Prepare(raft::NodeId node);
  // Opens a connection, which sends its next requests when it has all replies.
  void Connect(raft::NodeId node);
  void Stop() { stopped_ = true; }
  bool idle() const { return unanswered_ == 0; }
  void OnReply(const engine::ReplyAddress& address, const std::string& bytes);
  // The first error that a client has got; empty: there was none.
  const std::string& first_error() const { return first_error_; }

  // Asks for the lists, and forgets the first error. REQUIRES: idle, and stopped.
  void ReadLists(raft::NodeId node);
  // What is wrong with them; empty: nothing. Requests with errors may have run if they
  // are in doubt. REQUIRES: idle again.
  std::string WhyNotExact() const;

  // Two steps of another test: a write, and when it is answered, reads that have to show it.
  void Append(raft::NodeId node);
  void ReadLengths(raft::NodeId node);
  // Whether one of those reads has missed the write. REQUIRES: idle.
  bool HasStaleRead() const;

 private:
  enum class Kind : uint8_t {
    kAppend,     // puts its element at the end of the list
    kLength,     // reads the list's length
    kMove,       // waits for an element of the queue, and moves it to a second list
    kUnchecked,  // any reply but an error will do
  };
  struct Asked {
    Kind kind = Kind::kUnchecked;
    Request request;
    std::string element = {};
    raft::NodeId next_at = raft::kNoNode;  // where its connection goes on, if it does
    size_t first = 0;                      // the first request of its pipeline
    size_t end = 0;                        // the one behind the last
    bool is_answered = false;
    resp::Reply reply = {};
  };

  static Asked Make(Kind kind, std::vector<Command> commands, std::string element = {});
  Asked Draw(bool is_alone);
  void Send(raft::NodeId node, std::vector<Asked> pipeline, bool goes_on);

  Clients::Host* const host_;
  Rng rng_;
  const std::string tag_;
  const std::string list_ = "list" + tag_;
  const std::string queue_ = "queue" + tag_;
  const std::string moved_ = "moved" + tag_;
  const std::string long_ = "long" + tag_;
  const std::string huge_ = "huge" + tag_;
  const std::string far_;     // empty: there is none
  std::vector<Asked> asked_;  // by slot
  uint64_t elements_ = 0;
  size_t unanswered_ = 0;
  bool stopped_ = false;
  std::string first_error_;
};

}  // namespace holdfast::sim
