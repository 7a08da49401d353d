// The way in which a request runs. ChooseWay is the only place that decides it, for commands, EXEC,
// WATCH and the node's own calls. It is a pure function of facts, which way_facts.h gathers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "engine/client/open_requests.h"
#include "request/command.h"

namespace holdfast::engine {

// Of the ways that are open to a request, it takes the first. Those with a star may fail when they
// are tried, since only an effect shows whether they work: a lock, or a partition's admission.
enum class Way : uint8_t {
  kSession,   // on the client's core, without a partition
  kOwnSteps,  // * as the command's own Command::send has it

  // ---- On several partitions.
  kCopies,          // * a read of this node's copies, which it doesn't lead
  kMultiPartition,  // on all of them together, as an Operation
  kEachPartition,   // on each by itself; the replies are merged

  // ---- On one partition.
  kTogether,      // * as one of the next two, sharing their work with the rest of its pipeline
  kHere,          // * at once, on this core
  kLockedCore,    // * at once, under the core lock of another core of this node
  kFollowerRead,  // * a read of this node's copy, which it doesn't lead
  kRouted,        // as an Operation, which keeps the order of requests while leaders change
};

struct RequestFacts {
  const Command* command = nullptr;  // null: what MULTI has queued, or the keys of WATCH
  // It is a session command, a read of the past, or an EXEC that has neither keys nor data
  // commands.
  bool needs_no_partition = false;
  // The caller names the partition, and the command's route and own steps don't count.
  bool is_pinned = false;
  size_t key_partitions = 0;  // the number of Destination::of_keys
  bool any_key = false;       // see Destination
  bool has_once = false;
  bool is_simple = false;          // it comes by DispatchSimple
  bool needs_stream_ends = false;  // it has to ask for the ids of `$` first (stream_ends.h)
  bool needs_own_thread = false;   // only the thread of the partition's core may run it

  // ---- Its connection.
  bool has_permit = false;  // this node's copy is current for the request (copy_reads.h)
  Turn turn = Turn::kNow;
  size_t open_replies = 0;      // the number of earlier requests whose replies are to come
  size_t pending_requests = 0;  // of those, the ones that may not have run yet

  bool has_several_partitions() const { return any_key || key_partitions > 1; }
};

struct NodeFacts {
  bool in_cluster = false;
  bool reads_locally = false;  // the option `reads: local`

  // ---- The request's partition, or the first of several.
  bool is_meta = false;
  bool is_replaced = false;  // a split or merge has given its slots to others
  bool is_on_this_core = false;
  bool leads = false;
  bool has_copy = false;
  bool has_busy_lane = false;  // this core's router has earlier requests for it

  // ---- Only for a request with several partitions, or whose partition is replaced.
  bool leads_all_alike = false;  // it leads them all, and all partitions have the same voters
  bool follows_all = false;      // it has a copy of each that a key names, and leads none of these
};

// `failed`: the way that the request has tried last, in vain. The result is a later one.
Way ChooseWay(const RequestFacts& request, const NodeFacts& node, std::optional<Way> failed = {});

}  // namespace holdfast::engine
