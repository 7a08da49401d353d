// Error texts that several commands share, word for word as Redis words them.
#pragma once

#include <string_view>

namespace holdfast::engine {

inline constexpr std::string_view kWrongType =
    "WRONGTYPE Operation against a key holding the wrong kind of value";
inline constexpr std::string_view kSyntaxError = "ERR syntax error";
inline constexpr std::string_view kNotInteger = "ERR value is not an integer or out of range";
inline constexpr std::string_view kNotFloat = "ERR value is not a valid float";
inline constexpr std::string_view kNoSuchKey = "ERR no such key";
inline constexpr std::string_view kOutOfRange = "ERR index out of range";
inline constexpr std::string_view kOutOfMemory =
    "OOM command not allowed when used memory > 'maxmemory'.";
inline constexpr std::string_view kReplyTooLong =
    "ERR the reply would be longer than client-output-buffer-limit, or this server, allows";
inline constexpr std::string_view kInternalError =
    "ERR internal error: this command met a fault of the server, and has changed nothing. The "
    "server's log says which; please report it";
inline constexpr std::string_view kFarAboveMaxmemory =
    "OOM the request would take twice as much memory as 'maxmemory' allows, and has changed "
    "nothing: do it in several steps";
inline constexpr std::string_view kQueueAboveMaxmemory =
    "OOM the queued commands of this transaction take more memory than 'maxmemory': send them in "
    "several transactions";
inline constexpr std::string_view kTooManyChanges =
    "ERR the request would change more at once than request-changes-limit allows, and has changed "
    "nothing: do it in several steps";
inline constexpr std::string_view kCrossSlot =
    "CROSSSLOT Keys in request don't hash to the same slot";
inline constexpr std::string_view kDiskFull =
    "MISCONF Errors writing to disk are near: free space is below disk-reserve-bytes, so writes "
    "are refused until there is more";
// Only request/retry_state.cc gives these two answers.
inline constexpr std::string_view kInDoubt =
    "INDOUBT the write was proposed but its outcome is not known";
inline constexpr std::string_view kInDoubtButApplied =
    "INDOUBT the write was applied, but its reply was lost with the leader or the link to it; "
    "don't repeat it";
inline constexpr std::string_view kTryAgain =
    "TRYAGAIN the partition has no leader yet; nothing was applied";
inline constexpr std::string_view kReshaped =
    "TRYAGAIN the partition has just been split or merged; nothing was applied";
inline constexpr std::string_view kOvertaken =
    "TRYAGAIN the leader was lost with this request, and a later one of the connection may be "
    "done; nothing of this one was applied";
inline constexpr std::string_view kLeadersLost =
    "TRYAGAIN two leaders were lost, or the links to them, while they had this request, which may "
    "be the cause: see their logs before repeating it; nothing was applied";
// For what needs a version that not all members read yet (PartitionHost::AllRead).
inline constexpr std::string_view kOldNodes =
    "ERR a node of the cluster runs an older version, which can't read this: upgrade all nodes "
    "first";
inline constexpr std::string_view kReadOnlyReplica =
    "READONLY You can't write against a read only replica.";
inline constexpr std::string_view kLoadingData = "LOADING Redis is loading the dataset in memory";
inline constexpr std::string_view kNoCluster = "ERR This instance has cluster support disabled";
inline constexpr std::string_view kClusterDown =
    "CLUSTERDOWN the partition had no leader within cluster-retry-timeout; nothing was applied";
// Code doesn't compare errors with this text, except in PeerReply::IsGivenBack.
inline constexpr std::string_view kNotColocated =
    "TRYAGAIN the partitions of the request have no common leader yet; nothing was applied";
inline constexpr std::string_view kTooMuchToBorrow =
    "ERR this needs one node with a copy of all its partitions, and borrow-max-bytes or "
    "maxmemory leave no room for that: raise these options";
inline constexpr std::string_view kGathering =
    "TRYAGAIN this needs one node that leads all its partitions, and they are still being copied "
    "there; nothing was applied";
inline constexpr std::string_view kPartitionsBusy =
    "TRYAGAIN the request's partitions have leaders, but were busy or changing for all of "
    "cluster-retry-timeout; nothing was applied";
inline constexpr std::string_view kLatchedTooLong =
    "TRYAGAIN a key is held by a transaction over several nodes, whose deciding partition doesn't "
    "answer; nothing was applied";
inline constexpr std::string_view kTooLargeToForward =
    "ERR the request or its reply is too large to be forwarded to another node";
inline constexpr std::string_view kReplyTooLargeToForward =
    "ERR the request may have run, but its reply is too large to be forwarded to another node: "
    "ask for less at a time";
inline constexpr std::string_view kBusy =
    "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";
inline constexpr std::string_view kBusyFunction =
    "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.";
inline constexpr std::string_view kUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK";
inline constexpr std::string_view kUnblockedByReplicaof =
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)";
inline constexpr std::string_view kFenced = "FENCED a higher fencing token has written this key";
inline constexpr std::string_view kLockLost =
    "LOCKLOST nobody holds the lock with this token any more";
inline constexpr std::string_view kOnceMismatch =
    "ONCEMISMATCH another command on these keys had this id: give each request one of its own";
inline constexpr std::string_view kOnceOnKeys =
    "ERR ONCE is for commands that name the keys that they change or read; send this one without "
    "it";
inline constexpr std::string_view kNotInMemory =
    "ERR this database is in memory only, and a failover empties it: locks, sessions, sequences, "
    "FENCE and ONCE need one on disk. SELECT another one, or send FLUSHDB DISK";
inline constexpr std::string_view kSessionUnknown =
    "TRYAGAIN the partition of the lock's session didn't say in time how long that lasts; nothing "
    "was applied";
inline constexpr std::string_view kOnceFull =
    "ONCEFULL the replies that are kept for ONCE take all of once-max-memory; nothing was done. "
    "Raise that option, or have replies kept for less time with PX";
inline constexpr std::string_view kOnceAgain =
    "UNBLOCKED this request came again (ONCE), and waits in the place of this one";
inline constexpr std::string_view kWrongPass =
    "WRONGPASS invalid username-password pair or user is disabled.";
inline constexpr std::string_view kNoPasswordForHttp =
    "ERR this user has no password, and over HTTP everybody has to show one: give it one, or make "
    "another user by ACL SETUSER";
inline constexpr std::string_view kNotOwner = "NOTOWNER the lock is held by another owner";

// Whether an error that takes the place of a reply says that this attempt has done nothing.
inline bool SaysUndone(std::string_view error) {
  return error.starts_with("TRYAGAIN ") || error.starts_with("BUSY ") ||
         error.starts_with("CLUSTERDOWN ") || error.starts_with("NOPERM ");
}

inline bool SaysInDoubt(std::string_view error) { return error.starts_with("INDOUBT "); }

}  // namespace holdfast::engine
