// Simulated clients that send pipelines to any node, and never repeat a request: whatever is
// retried, the nodes retry. Each request is plain, a transaction (after WATCH or not), a script or
// a blocking command, with ONCE or without. Each write leaves a unique element in a list, so the
// lists tell at the end how often each request ran, and in which order.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "clients.h"

namespace holdfast::sim {

class Pipelines {
 public:
  static constexpr uint64_t kAddress = UINT64_MAX - 1;  // the client in the addresses of replies

  struct Options {
    uint32_t ranges = 1;
    bool spreads = false;           // a request may have keys of several ranges
    bool brief_receipts = false;    // receipts may end while a request is retried
    bool runs_distributed = false;  // any request may be coordinated by another node
    bool has_notes = false;
  };
  Pipelines(Clients::Host* host, const Options& options, uint64_t seed, Report* report);

  void Start() { Next(); }
  void Stop() { stopped_ = true; }
  void OnReply(const engine::ReplyAddress& address, const std::string& bytes);
  // Reads all lists, and returns whether it has them. `leaders`: by range. REQUIRES: no request is
  // under way.
  bool ReadEverything(const std::vector<raft::NodeId>& leaders);
  void Check();

 private:
  enum class Kind : uint8_t { kPlain, kTransaction, kWatched, kScript, kBlocking, kCount };
  struct Asked {
    Request request;
    size_t first = 0;  // the position of its connection's first request
    uint64_t start_us = 0;
    uint64_t end_us = 0;
    linear::Outcome outcome = linear::Outcome::kInDoubt;  // also without a reply
    resp::Reply reply = {};
    bool was_overtaken = false;  // it wasn't final when a later write was answered
  };

  // ---- pipelines.cc
  void Next();
  void Send(raft::NodeId node, const std::vector<Request>& requests);
  // Reads the lists that the requests append to, the last one first, at some node.
  void Observe(const std::vector<Request>& requests);
  void AddRequests(std::vector<Request>* requests);
  // A key in the connection's range, or in any where requests may spread.
  std::string AnyKey(const std::string& name);
  std::string Unique() { return "e" + std::to_string(++elements_) + "."; }
  void AddStep(Request* request, const std::string& list, bool appends);
  Request OnLists(uint64_t steps);
  Request OnQueues();

  // ---- pipelines_check.cc
  void CheckOrder(const Asked& earlier, const Asked& later);
  void NoteOvertaken(size_t later);
  void CheckOrderOfDoubt(const Asked& earlier, const Asked& later);
  void CheckWatch(size_t at);
  void CheckQueues();
  void Violation(const std::string& what, const Asked& asked);

  Clients::Host* const host_;
  const Options options_;
  Rng rng_;
  Report* const report_;
  std::vector<Kind> kinds_;  // those of this seed, some of them several times
  uint64_t once_percent_;
  uint64_t think_us_;
  uint32_t range_ = 0;  // of the connection that is being drawn
  uint64_t elements_ = 0;
  bool stopped_ = false;
  std::vector<Asked> asked_;  // by slot
  size_t first_last_read_ = SIZE_MAX;
  // All lists, with their elements at the end.
  std::map<std::string, std::optional<std::vector<std::string>>> lists_;
};

}  // namespace holdfast::sim
