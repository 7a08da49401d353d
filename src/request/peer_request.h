// A client's request on its way to the core or node that leads its partition, and what comes back.
// Between nodes they are the items kRequest, kReply, kCancel and kNotice of a link
// (transport/frame.h):
//
//   request: [u8 8: a bundle, which 0.5.0 doesn't know],
//            [u8 5: NO-EVICT], [u8 6: LibraryKind::kValkey, or 7: LibraryKind::kGlide],
//            u8 version (1; or 3, and varint the sender's losses, not 0; or 4, and varint those
//            losses, u64 the origin, not 0, varint unanswered * 2 + asks_notes, and with unanswered
//            attempts varint to_earlier, not 0),
//            varint id, partition, epoch, u8 type (+ 128: it has waited,
//            + 64: a limit for ONCE follows, + 32: the user could do everything, + 16: a term
//            follows),
//            u8 flags (1: NO-TOUCH, 2: RESP3, 4: a revision of the function libraries follows,
//            8: an author follows, 16: a user follows, 32: tell what scripts read,
//            64: a leader that vanished may have served it, 128: a name for ONCE follows),
//            [varint the term, not 0], [varint that revision, not 0],
//            [varint the author's node, not 0, varint client, not 0],
//            [the user's name, not empty, varint revision of the rules that hold for it],
//            [16 bytes name, u64 digest, varint milliseconds to keep the reply, not 0],
//            [varint milliseconds until the limit, varint the limit as a time of day], varint
//            milliseconds waited, address, name, varint count, then for each command: varint db,
//            varint argc, its arguments, varint count, then for each watched key: varint db, key,
//            varint revision; [kDistributed: the message (txn_message.h)],
//            [kCommand: the fields of a MomentStep (base/fields.h)]
//   series:  u8 2, then requests as byte strings. It is an item kRequest, too: requests of one
//            connection, each of which gets a reply (engine/route/delegations.h)
//   reply:   u8 version (1), varint id, u8 outcome, u8 flags (1: executed, 2: refused,
//            4: the script has read nothing, when that was asked, 8: to be acknowledged, 16: idle,
//            32: undeclared keys follow, 64: wide; 0.5.0 knows neither), error,
//            varint count, replies, varint count, varint revisions, [varint count, keys in order]
//   cancel:  u8 version (1), varint id, varint partition, u8 mode
//   notice:  u8 version (1), u8 type, varint id, varint losses; or instead of these two the
//            fields of a Recall or a NotesAnswer (base/fields.h)
//
// Byte strings have a varint length in front. Every value has exactly one encoding.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "request/caller.h"
#include "request/command.h"
#include "request/moment_step.h"
#include "request/once.h"
#include "request/owned_args.h"

namespace holdfast::engine {

struct ScriptReads;
struct Sender;
struct TxnMessage;

// The numbers are sent to peers; never renumber.
enum class PeerRequestType : uint8_t {
  kCommand = 1,      // one command
  kTransaction = 2,  // the commands of EXEC as a unit, unless a watched key was modified
  kWatch = 3,        // the keys' revisions
  kUnwatch = 4,      // the keys are watched no more
  // kCommand and kTransaction over several partitions, all led by the receiver.
  kMultiPartitionCommand = 5,
  kMultiPartitionExec = 6,
  kDistributed = 7,  // a step of a distributed transaction. Its one reply is a TxnAnswer
  // For a follower, which is about to lead. The one argument of its one command is for
  // ArrivedKeys::Receive.
  kHandover = 8,
};

struct PeerCommand {
  const Command* command = nullptr;  // not sent: the receiver looks it up by name
  uint32_t db = 0;
  OwnedArgs args;
};

struct PeerRequest {
  // Set in the ids of a series, which are otherwise drawn with those of the router.
  static constexpr uint64_t kSeriesBit = uint64_t{1} << 62;

  uint64_t id = 0;  // increases on a link
  uint32_t partition = 0;
  uint32_t client_core = 0;  // see Caller; not sent
  // A sender's requests to the partition with the same epoch run under one leadership, in order:
  // once one was refused, all behind it are refused, too.
  uint64_t epoch = 0;
  // For a write: the term that the sender knew. A leader of a later term refuses it, since a
  // repetition or a later write may have run while this one was on its way. 0: any leader takes it.
  uint64_t term = 0;
  // How often the sender had given up requests to this node (engine/route/senders.h).
  uint64_t losses = 0;
  // Not 0: the request is a named attempt; see attempt().
  uint64_t origin = 0;
  std::shared_ptr<const Sender> sender;  // not sent: set by the receiver; null: this node
  PeerRequestType type = PeerRequestType::kCommand;
  bool no_touch = false;
  bool asks_reads = false;  // the reply tells what its scripts have read
  // kCommand: a leader that vanished had the request, and may have served it. `author` is its mark
  // then (MarkOf).
  bool in_doubt = false;
  bool has_waited = false;  // see Caller
  // With an origin: see NamedAttempt. The earlier attempt's number is this one's less `to_earlier`.
  bool asks_notes = false;
  uint16_t unanswered = 0;
  uint32_t to_earlier = 0;
  int protocol = 2;
  int64_t waited_ms = 0;            // a blocking command: how long it has waited elsewhere already
  uint64_t functions_revision = 0;  // see Caller
  data::Author author;              // see Caller
  uint64_t acl_revision = 0;        // see Caller
  std::string acl_user;
  bool acl_allowed_all = false;
  bool no_evict = false;      // see Caller
  bool is_bundle = false;     // see Caller
  bool is_confirmed = false;  // not sent: its sender stands in for a read round
  // See Caller.
  LibraryKind library = LibraryKind::kOther;
  // The client may send the request again.
  std::optional<Once> once;
  // Once::provable_until_ms between nodes, which share no monotonic clock. The earlier of the two
  // counts: `left_ms` misses the time on the way, and the receiver's wall clock may be behind.
  struct OnceLimit {
    uint64_t left_ms = 0;
    uint64_t wall_ms = 0;
  };
  std::optional<OnceLimit> once_limit;
  std::string address;  // of the client, for the slow log
  std::string name;
  uint64_t client = 0;  // see Caller; these two don't leave the node
  uint64_t link = 0;
  std::vector<PeerCommand> commands;      // kCommand: exactly one
  std::vector<WatchedKey> watched;        // of one partition: that of the request
  std::shared_ptr<const TxnMessage> txn;  // for kDistributed
  std::optional<MomentStep> moment;       // only for a kCommand that reads

  uint64_t number() const { return id & ~kSeriesBit; }
  NamedAttempt attempt() const {
    return {origin, number(), term, partition, asks_notes, unanswered, number() - to_earlier};
  }
  // Whether the effects in its partitions' logs are all that it does, so that a log can tell
  // whether it has run. REQUIRES: its commands have their rows.
  bool ActsOnlyInLogs() const;
  // Whether all its commands are sent to these databases, a bit for each; and whether one of them
  // may come to one. REQUIRES: its commands have their rows.
  bool IsFor(uint32_t databases) const;
  bool MayReach(uint32_t databases) const;
  bool IsOutdatedIn(uint64_t present_term) const { return term != 0 && term < present_term; }
  bool IsCommand() const {
    return type == PeerRequestType::kCommand || type == PeerRequestType::kMultiPartitionCommand;
  }
  bool IsMultiPartition() const {
    return type == PeerRequestType::kMultiPartitionCommand ||
           type == PeerRequestType::kMultiPartitionExec;
  }

  // Makes a command or transaction one over several partitions.
  void Widen() {
    type = IsCommand() ? PeerRequestType::kMultiPartitionCommand
                       : PeerRequestType::kMultiPartitionExec;
  }
  // Sets `once_limit`, before the request is sent. `now_ms`: monotonic.
  void SetOnceLimit(int64_t now_ms, absl::FunctionRef<int64_t()> wall_ms);
  // Memory held, roughly.
  size_t MemoryBytes() const;
  // The client as a command sees it; valid as long as the request.
  Caller MakeCaller() const;
  // The inverse of MakeCaller. REQUIRES: the request has no caller yet.
  void SetCaller(const Caller& caller);
};

enum class PeerOutcome : uint8_t {
  kDone = 1,       // answered, perhaps with an error
  kNotLeader = 2,  // not executed, and no request of its epoch behind it was or will be
  // To be sent again: nothing was modified, but the reply can't be confirmed; or what was, isn't
  // known to be committed, and the request is safe to repeat (PeerRequest::once).
  kLostRead = 3,
  // No answer yet: the write waits until its sender has the connection's earlier replies, and
  // acknowledges this one.
  kHeld = 4,
  kUndone = 5,  // it has run, and the log lacks it (partition/reply/former_term.h). Never sent
};

struct PeerReply {
  uint64_t id = 0;
  PeerOutcome outcome = PeerOutcome::kDone;
  // False: a watched key was modified, or a request that is given back has only waited for keys.
  bool executed = true;
  bool refused = false;       // kTransaction: `error` says why EXEC was aborted before it began
  bool read_nothing = false;  // for PeerRequest::asks_reads; false: it may have read
  // The same: the keys that they haven't declared. Null: these aren't known.
  std::shared_ptr<const ScriptReads> reads;
  // The sender of the request answers with a notice kReceived.
  bool asks_ack = false;
  bool is_idle = false;  // the request is a named attempt, has changed nothing, and has no note
  bool is_wide = false;  // one of its scripts has come to keys of other partitions before
  std::optional<uint32_t> owed_at;  // not sent: the core whose OwedReplies have it
  int64_t took_ns = 0;              // not sent: what a command has taken on this node
  bool too_long = false;  // not sent: the reply was given up, and the client is to be closed
  bool leaders_are_apart = false;  // not sent: a search is refused, since several nodes lead
  std::string error;  // instead of everything below when not empty; without '-' and CRLF
  std::vector<std::string> replies;  // as RESP; one for each command that has run
  std::vector<uint64_t> revisions;   // kWatch: one for each key

  static PeerReply Error(std::string_view text);
  // A reply to one command, from its RESP bytes.
  static PeerReply Bytes(std::string bytes);
  // The reply that gives a request back to its router.
  static PeerReply Back(PeerOutcome outcome);
  // The reply that gives a multi-partition request, or one of a series, back to the operation that
  // has sent it. Nothing has run. Between nodes this is a refusal with the text kNotColocated.
  static PeerReply GivenBack();
  bool IsGivenBack() const;
  size_t ReplyBytes() const;  // of `replies`
  // The reply of a command, as RESP.
  std::string TakeBytes();
};

enum class PeerCancelMode : uint8_t {
  kGone = 1,     // the client is gone: no reply
  kTimeout = 2,  // CLIENT UNBLOCK … TIMEOUT; for a search, Presence::kDoubtful
  kError = 3,    // CLIENT UNBLOCK … ERROR
  kRenew = 4,    // a request that waits for keys is given back, and comes again at once
};

struct PeerCancel {
  uint64_t id = 0;
  uint32_t partition = 0;
  PeerCancelMode mode = PeerCancelMode::kGone;
};

struct PeerNotice {
  // The numbers are sent to peers; never renumber.
  enum class Type : uint8_t {
    kReceived = 1,  // the reply to request `id` has arrived (PeerReply::asks_ack)
    kEnding = 2,    // the node is about to close the link (engine/route/farewells.h)
    kQuiet = 3,     // the answer: no request is outstanding on the link, and none will follow
    kRecall = 4,
    kNotes = 5,  // the answer to a recall that asks
  };
  Type type = Type::kReceived;
  uint64_t id = 0;
  uint64_t losses = 0;  // with kReceived: as in a request, since that one may have been given up
  Recall recall = {};
  NotesAnswer notes = {};
};

// The clients' addresses and names are cut to this length.
inline constexpr size_t kMaxPeerNameBytes = 256;

std::string EncodePeerRequest(const PeerRequest& request);
std::string EncodePeerReply(const PeerReply& reply);
std::string EncodePeerCancel(const PeerCancel& cancel);
std::string EncodePeerNotice(const PeerNotice& notice);

// The opposite, from all of `bytes`. Corruption for anything that Encode… doesn't write,
// Unsupported for another version; the result is then undefined.
Status DecodePeerRequest(std::string_view bytes, PeerRequest* request);
Status DecodePeerReply(std::string_view bytes, PeerReply* reply);
Status DecodePeerCancel(std::string_view bytes, PeerCancel* cancel);
Status DecodePeerNotice(std::string_view bytes, PeerNotice* notice);

// `series` is empty at first. REQUIRES: the requests run commands, and name the same partition
// unless they are named attempts.
void AppendToSeries(std::string* series, const PeerRequest& request);
bool IsSeries(std::string_view bytes);
// REQUIRES: IsSeries.
Status DecodeSeries(std::string_view bytes, std::vector<PeerRequest>* requests);

}  // namespace holdfast::engine
