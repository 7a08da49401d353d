// What the server has to know about a command beyond the flags that COMMAND reports. Code outside a
// command's own file asks the row (Command::has), and never compares its name.
//
// A container passes its traits on to all its subcommands. tests/unit/commands/properties_test.cc
// lists the rows of each trait.
#pragma once

#include <cstdint>

namespace holdfast::engine {

// A set of bits. The type is its own, so that a trait can't be given where a flag is expected.
enum class Trait : uint64_t {
  // ---- Transactions

  // It runs at once inside MULTI, instead of being queued.
  kRunsInsideMulti = uint64_t{1} << 0,
  // The commands after it are queued (MULTI).
  kBeginsMulti = uint64_t{1} << 1,
  // It stands for the queued commands, and ends the transaction even if it is refused (EXEC).
  kRunsQueued = uint64_t{1} << 2,
  // A session command that asks the partitions of its keys for their revisions (WATCH).
  kWatchesKeys = uint64_t{1} << 3,

  // ---- Connections

  // A subscriber may send it in RESP2, where it can't tell a message from a reply.
  kRunsWhileSubscribed = uint64_t{1} << 4,
  // CLIENT PAUSE doesn't hold it, so that CLIENT UNPAUSE gets through.
  kIgnoresPause = uint64_t{1} << 5,
  // It doesn't count as the next command, which CLIENT CACHING is about.
  kKeepsCaching = uint64_t{1} << 6,
  // It changes or uses the connection's sets of fields (dispatch/field_names.h).
  kUsesFieldSets = uint64_t{1} << 7,
  // It may leave something in its connection, which the HTTP port then doesn't use again. That is
  // also assumed of the category kAclConnection, except with kOnlyEchoes.
  kChangesConnection = uint64_t{1} << 8,
  // It answers from its arguments and changes nothing.
  kOnlyEchoes = uint64_t{1} << 9,
  // As the first command of a connection it is a health check, which isn't throttled.
  kChecksHealth = uint64_t{1} << 10,
  // The client has asked for the end of its connection, and may still read its replies.
  kEndsConnection = uint64_t{1} << 11,
  // A session command that neither sees nor changes anything that other clients or the connection's
  // earlier requests do. So it needn't wait for those (dispatch/turn.h). kOnlyEchoes implies it.
  kKeepsToItself = uint64_t{1} << 12,
  // Its client can't move to another core afterwards, so it may do that first.
  kTiesToCore = uint64_t{1} << 13,

  // ---- The cluster

  // Where it runs on the meta partition or on a numbered one, it needs a cluster. It concerns the
  // records or the group there, and no keys unless it needs every partition.
  kAboutCluster = uint64_t{1} << 14,
  // It counts the copies of what was written before, so it needs real logs and overtakes nothing.
  kCountsCopies = uint64_t{1} << 15,
  // It hands a partition to another leader, which the node itself does during a pause too.
  kMovesLeader = uint64_t{1} << 16,
  // It makes partitions move. The client's node has to know of that by the reply, or it would say
  // that no move is left.
  kStartsMoves = uint64_t{1} << 17,
  // It adds or removes a member. The audit log has that even if no client has asked for it.
  kChangesMembers = uint64_t{1} << 18,
  // A node that was removed runs it, since it has an error of its own that Redis understands.
  kRunsWhenRemoved = uint64_t{1} << 19,
  // A node that was removed closes the connection without a reply. Libraries go to the next
  // Sentinel when one is silent, but not all do after an error.
  kSilentWhenRemoved = uint64_t{1} << 20,

  // ---- Several partitions

  // It takes long, so each partition runs it by itself even if one node leads them all.
  kRunsApart = uint64_t{1} << 21,
  // A distributed transaction has to copy little more for it than its reply has.
  kNeedsLittle = uint64_t{1} << 22,
  // It takes what blocked clients wait for, although its key doesn't shrink (XREADGROUP).
  kTakesInPlace = uint64_t{1} << 23,
  // It may close revisions of histories, of which a prepared transaction may have drawn one.
  kClosesRevisions = uint64_t{1} << 24,
  // It does nothing else, and only for the history whose prefix is args[3].
  kOnlyClosesRevisions = uint64_t{1} << 25,

  // ---- Keys, locks and sessions

  // It tells how a key is kept or was used. So it needs no items of a list, and a copy of the key
  // can't answer it.
  kDescribesKey = uint64_t{1} << 26,
  // It counts as an access even for clients with CLIENT NO-TOUCH, since it has no other purpose.
  kAlwaysTouches = uint64_t{1} << 27,
  // It acquires locks, and may have to ask for the session of their holder.
  kTakesLocks = uint64_t{1} << 28,
  // It concerns a session. The keys that it doesn't name are those of the session, which a
  // distributed transaction can find. Any role of etcd allows it, since a lease is a session.
  kAboutSession = uint64_t{1} << 29,
  // It only keeps a session alive, so it runs beside a long command.
  kKeepsSession = uint64_t{1} << 30,
  // It only keeps leases of etcd alive, so it doesn't wait behind other requests.
  kKeepsLeases = uint64_t{1} << 31,
  // Sent again after it was done, it answers 0 (MayComeFromFirst).
  kZeroWhenRepeated = uint64_t{1} << 32,

  // ---- Members of sorted sets, which may be leased jobs (request/room_claim.h)

  // A guard that fails unless the set has the member args[2].
  kGuardsJob = uint64_t{1} << 33,
  // It gives its last argument a score. With five arguments or fewer, it names no other member.
  kRescoresJob = uint64_t{1} << 34,
  // It removes the member args[2].
  kRemovesJob = uint64_t{1} << 35,

  // ---- Debugging and documentation

  // Tests can lift its kNoscript (Scripting::allow_debug). Scripts then get only its in_script.
  kDebugs = uint64_t{1} << 36,
  // Its last argument is a floating-point number, although the name is that of an integer.
  kEndsWithFloat = uint64_t{1} << 37,
  // It answers the help text of its container.
  kShowsHelp = uint64_t{1} << 38,
};

using enum Trait;

constexpr Trait operator|(Trait one, Trait other) {
  return static_cast<Trait>(static_cast<uint64_t>(one) | static_cast<uint64_t>(other));
}

}  // namespace holdfast::engine
