// What a partition knows of the client that sent a request: the place of the reply, and the
// client's settings and rights.
#pragma once

#include <bit>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <tuple>

#include "data/effect.h"
#include "request/named_attempt.h"
#include "resp/writer.h"

namespace holdfast::engine {

struct MomentStep;
struct Once;
struct Sender;

// The place of a reply on any core of this node.
struct ReplyAddress {
  uint32_t core = 0;
  uint64_t client = 0;
  uint64_t slot = 0;
  bool operator==(const ReplyAddress&) const = default;
};

// Replies that have shared a slot can get one each (ReplyQueue::Split): it has their position, from
// 1 on, in its upper bits.
inline constexpr int kSlotPartBits = 16;
inline uint64_t SlotOfPart(uint64_t slot, uint64_t part) {
  return part << (64 - kSlotPartBits) | slot;
}
inline bool IsEarlierSlot(uint64_t a, uint64_t b) {
  return std::rotl(a, kSlotPartBits) < std::rotl(b, kSlotPartBits);
}

// The mark of a blocking write that went through a router (engine/route/router.h): the effects that
// serve it name it as their author, so that the log tells whether it was served
// (partition/wait/served_requests.h). `node`: Engine::author_node, which is odd; marks have the
// even number below. A client's marks repeat after a million replies. They have the lower 44 bits
// of its id, in which a node's clients differ (Engine::BeginClientIds).
inline data::Author MarkOf(uint64_t node, const ReplyAddress& place) {
  return {node - 1, place.client << 20 | (place.slot & 0xfffff)};
}
inline bool IsMark(const data::Author& author) { return author.node != 0 && author.node % 2 == 0; }
inline bool IsMarkOfClient(const data::Author& author, uint64_t node, uint64_t client) {
  return author.node == node - 1 && author.client >> 20 == client << 20 >> 20;
}

// A key that WATCH watches, and the revision that it had then.
struct WatchedKey {
  uint32_t db;
  std::string key;
  uint32_t partition;
  uint64_t revision;
  static auto Fields(auto& self) {
    return std::tie(self.db, self.key, self.partition, self.revision);
  }
};

// The place of a change in a partition's log. Two places can be compared only if this node has led
// the partition from one to the other: what a leader proposed and then lost may have been replaced.
struct ChangePosition {
  uint64_t period = 0;  // Partition::ready_period; 0: unknown
  uint64_t entry = 0;
  uint32_t change = 0;  // how many are before it in the entry

  bool IsBefore(const ChangePosition& other) const {
    if (period == 0 || period != other.period) return false;
    return entry < other.entry || (entry == other.entry && change < other.change);
  }
};

// The client libraries that expect the replies of Valkey Search (search/commands/habits.h).
enum class LibraryKind : uint8_t {
  kOther,
  kValkey,  // valkey-py, valkey-go and the like
  kGlide,   // Valkey GLIDE, in any language
};

// Whether a client still waits for its reply.
enum class Presence : uint8_t {
  kThere,
  kDoubtful,  // it has closed its side of the connection, and most such clients have closed both
  kGone,
};

// What a data command may know of the client that sent it.
struct Caller {
  int protocol = 2;
  LibraryKind library = LibraryKind::kOther;
  bool no_touch = false;        // CLIENT NO-TOUCH: reads don't count as accesses
  bool no_evict = false;        // CLIENT NO-EVICT
  bool in_transaction = false;  // inside EXEC: blocking commands don't block
  bool in_script = false;       // inside a script, which is inside a transaction as well
  bool from_source = false;     // done before by the Redis that the partition follows
  bool retry = false;           // a blocked request that is tried again
  bool has_waited = false;      // for keys, at another leader or in a partition that is sealed
  bool guards_asked = false;    // inside EXEC, which has asked all its guards (kGuard) already
  bool has_spare_room = false;  // inside EXEC, which was admitted with RoomClaim::kSpare
  bool unconfirmed = false;     // reads need no round, as with `reads: local` or on one node
  // The transaction stands for separate requests, of which only the first ones may run
  // (dispatch/bundles.h).
  bool is_bundle = false;
  bool on_copy = false;      // a follower tries a script, and leaves it to the leader if in doubt
  uint64_t waits_index = 0;  // WAIT that is run again: the entry whose copies it waited for
  int64_t waited_ms = 0;     // how long a blocking command has waited elsewhere already
  // A function waits until this node has the libraries as of this revision of the meta partition,
  // which the client's own node had. 0: this is the client's node.
  uint64_t functions_revision = 0;
  // The user whose rules let the request in, and the revision of the meta partition that they had.
  // It is judged again if they change while it waits. No name: everything is allowed.
  uint64_t acl_revision = 0;
  std::string_view acl_user;
  bool acl_allowed_all = false;  // as of that revision
  int64_t now_ms = 0;            // in a script: when it began, as ExecContext::now_ms; 0: now
  bool error_counted = false;    // the reply's error is in the statistics already
  // The client of this core that is told when a key that it reads changes (tracking.h); 0: none.
  uint64_t reader = 0;
  bool asks_reads = false;  // see PeerRequest
  // The author of the command's effects: a client that doesn't want to be told of its own changes,
  // or the mark of a blocking request (MarkOf).
  data::Author author;
  // The client's, for the slow log and ACL LOG; valid while the command runs.
  std::string_view address;
  std::string_view name;
  uint64_t client = 0;       // its id, when it is connected to this node; 0: to another one
  uint64_t link = 0;         // otherwise the link to its node, as PeerServer names it
  uint64_t request_id = 0;   // with a link: that of the request on it
  uint32_t client_core = 0;  // the core of that client or link
  // The client may send the request again (request/once.h); valid while the command runs.
  const Once* once = nullptr;
  const MomentStep* moment = nullptr;  // valid while the command runs; null: it simply runs
  NamedAttempt attempt;                // of a request that another node has sent
  // For a script from there without such a name: these of its PeerRequest, by which it is known to
  // be given up if it starts over. Valid while the command runs.
  const std::shared_ptr<const Sender>* sender = nullptr;
  uint64_t losses = 0;

  // It has been let in: no lack of room ends it, nor a key that has got another type.
  bool waits_already() const { return retry || has_waited; }
  // What the command writes its reply in.
  int reply_protocol() const { return once == nullptr ? protocol : resp::kAnyProtocol; }
};

}  // namespace holdfast::engine
