// Counters of one core, for INFO. Each core counts on its own; readers add them up.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::engine {

// How long the calls of one command took: a histogram with power-of-two buckets in nanoseconds,
// each split into 16, so that percentiles are right within about 6 %.
class LatencyHistogram {
 public:
  void Add(uint64_t ns);
  void Merge(const LatencyHistogram& other);
  // Those that were added since `before` was copied from this one.
  LatencyHistogram Since(const LatencyHistogram& before) const;
  uint64_t count() const { return count_; }
  // The value below which `percentile` (0..100) of the calls lie, in nanoseconds.
  uint64_t Percentile(double percentile) const;
  // Calls of at most `ns` nanoseconds.
  uint64_t CountUpTo(uint64_t ns) const;

 private:
  static constexpr size_t kBuckets = 64 * 16;
  static size_t BucketOf(uint64_t ns);
  static uint64_t UpperBound(size_t bucket);

  uint64_t count_ = 0;
  std::vector<uint32_t> buckets_;  // allocated by the first call
};

struct CommandStats {
  uint64_t calls = 0;
  uint64_t ns = 0;
  uint64_t rejected = 0;  // refused before it ran: arity, OOM, …
  uint64_t failed = 0;    // ran and answered an error
  LatencyHistogram latency;
};

// What one partition had to do since the node started.
struct PartitionLoad {
  uint64_t commands = 0;
  uint64_t ns = 0;             // what they took
  uint64_t reply_bytes = 0;    // of their replies
  uint64_t written_bytes = 0;  // of the entries that this node has proposed
  uint64_t transactions = 0;
  uint64_t transactions_aborted = 0;  // because of a key that was watched
  uint64_t transactions_spread = 0;   // over several partitions
  uint64_t transactions_void = 0;     // of these, given up since a partition has lost its leader
  uint64_t scripts_undone = 0;        // they gave way to others, and ran again
  uint64_t internal_errors = 0;       // commands that have met a CHECK, and were taken back
  uint64_t waits_for_others = 0;  // how often committed entries had to wait for other partitions
  uint64_t waits_for_holds = 0;   // how often a request had to wait for a distributed transaction
  uint64_t far_stuck = 0;         // those that were prepared for so long that requests were refused
  uint64_t failed_proposals = 0;  // leadership was lost before they were committed
};

// What became of a forwarded write whose reply was lost (engine/route/verdicts.h).
enum class LostWrite : uint8_t {
  kAnswered,    // the log had its reply
  kNotApplied,  // the log has shown that it changed nothing
  // ---- The reasons for which the log couldn't give either answer.
  kReplyNotLogged,
  kNotClosed,
  kLogHasGap,
  kInMemory,
  kUnnamed,
  kCount,
};

struct CoreStats {
  std::vector<CommandStats> commands;                   // by Command::id
  std::map<std::string, uint64_t, std::less<>> errors;  // replies by error prefix

  uint64_t resets = 0;  // how often Reset was called
  uint64_t connections_received = 0;
  uint64_t connections_rejected = 0;
  uint64_t tls_connections = 0;         // whose handshake succeeded
  uint64_t tls_handshake_failures = 0;  // whose handshake failed
  uint64_t commands_processed = 0;
  uint64_t input_bytes = 0;
  uint64_t output_bytes = 0;
  uint64_t keyspace_hits = 0;
  uint64_t keyspace_misses = 0;
  uint64_t expired_keys = 0;
  uint64_t expired_elements = 0;
  uint64_t history_closings = 0;  // entries that close revisions ahead
  uint64_t history_gone = 0;      // readers that were told GONE
  uint64_t evicted_keys = 0;
  uint64_t evicted_clients = 0;
  uint64_t throttled = 0;             // how often a client had to wait because of its user's limits
  uint64_t values_dropped = 0;        // from memory, by resident-memory
  uint64_t values_loaded = 0;         // back from the store
  uint64_t effects = 0;               // modifications since the start
  uint64_t effects_at_save = 0;       // of these, how many the last SAVE or BGSAVE has covered
  uint64_t bundled_requests = 0;      // see dispatch/bundles.h
  uint64_t moved_clients = 0;         // that have come from another core
  uint64_t simple_requests = 0;       // see Way::kTogether
  uint64_t requests_without_log = 0;  // reads, and others that have added nothing to it
  uint64_t reads = 0;                 // read system calls
  uint64_t writes = 0;                // write system calls
  uint64_t query_buffer_limit_disconnections = 0;
  uint64_t output_buffer_limit_disconnections = 0;
  uint64_t unexpected_errors = 0;
  // What access control has refused, whether by itself or in a script.
  uint64_t acl_denied_logins = 0;
  uint64_t acl_denied_commands = 0;
  uint64_t acl_denied_keys = 0;
  uint64_t acl_denied_channels = 0;
  uint64_t acl_denied_databases = 0;
  uint64_t acl_denied_certificates = 0;
  uint64_t forwarded_sent = 0;      // requests to other nodes
  uint64_t forwarded_received = 0;  // requests of other nodes
  uint64_t forwarded_refused = 0;   // own requests that came back, to be sent elsewhere
  uint64_t forwarded_in_doubt = 0;  // own writes whose answer was lost
  std::array<uint64_t, static_cast<size_t>(LostWrite::kCount)> lost_writes = {};  // by verdict
  uint64_t far_transactions = 0;         // that this core has run to their end
  uint64_t far_transactions_shared = 0;  // of those: together with other requests
  uint64_t far_transactions_undone = 0;  // they came to nothing, and ran again
  uint64_t publications_sent = 0;        // own messages for the other nodes
  uint64_t publications_received = 0;    // other nodes' messages
  // Messages for a node that was gone or behind, for each such node; messages for other cores when
  // too much was on its way; events that were not even queued.
  uint64_t publications_dropped = 0;
  uint64_t follower_reads = 0;       // answered here although another node leads
  uint64_t reads_without_round = 0;  // of other nodes, which were a majority with this one
  uint64_t shared_read_rounds = 0;   // see partition/reply/shared_rounds.h
  uint64_t commits_for_others = 0;   // see Core::CommitForOthers
  uint64_t forwarded_waiting = 0;    // own requests that are held or not answered, at present
  uint64_t command_ns = 0;           // what all commands took
  uint64_t turns = 0;                // of the loop
  uint64_t turn_ns = 0;              // what they took, without the waits between them
  uint64_t max_turn_ns = 0;          // longest turn of the loop since CONFIG RESETSTAT

  // Counts an error reply by the word it begins with; at most 128 different words are kept.
  void CountError(std::string_view text);
  uint64_t OomReplies() const;
  void CountLostWrite(LostWrite verdict) { ++lost_writes[static_cast<size_t>(verdict)]; }
  void Merge(const CoreStats& other);
  // CONFIG RESETSTAT.
  void Reset();
};

}  // namespace holdfast::engine
