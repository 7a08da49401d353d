// What clients ask of histories, and the form of what they get: for the leader, which answers what
// is there now (types/key/ranges.cc), and for the client's own node, which answers the rest
// (history/readers.h). Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "data/history/change.h"
#include "data/history/history.h"
#include "request/command.h"
#include "resp/writer.h"

namespace holdfast::engine {

inline constexpr std::string_view kNoHistory = "ERR history is not kept for this key";
inline constexpr std::string_view kHistoryNotReady =
    "ERR the history is still taking in the keys that were there: wait for the answer to HISTORY "
    "KEEP, or send it again";
inline constexpr std::string_view kNoPast =
    "ERR this history keeps only the order of names: give HISTORY KEEP a time";
inline constexpr std::string_view kPastInTransaction =
    "ERR REV and ASOF can't be used in MULTI or a script: read before, and guard with IFREV";
inline constexpr std::string_view kFutureRevision = "ERR the revision is in the future";
inline constexpr std::string_view kValueTooLargeForHistory =
    "ERR a value in a history has at most 2 MB";
std::string OnlyStringsIn(std::string_view prefix);

// A reply of CHANGES ends with the transaction that brings it to so many bytes, or earlier when
// the client may not have twice as many waiting.
inline constexpr size_t kFullChangesBytes = size_t{16} << 20;

// A time that is no further ahead is waited for: the client's clock may be ahead of the node's.
inline constexpr int64_t kMostTimeAheadMs = 1000;

// REV or ASOF.
struct PastMoment {
  bool is_time = false;
  uint64_t number = 0;  // a revision, or milliseconds since 1970
};

struct RangeRequest {
  data::NameRange names;
  bool reverse = false;
  uint64_t limit = UINT64_MAX;
  bool with_values = true;
  bool with_session = false;
  bool only_count = false;
  std::optional<PastMoment> moment;
};

struct ChangesRequest {
  // Where it begins: AFTER a revision, AFTER NOW, AFTER BEGINNING, SINCE a time.
  enum class Start : uint8_t { kRevision, kNow, kBeginning, kTime };

  data::NameRange names;
  Start start = Start::kRevision;
  uint64_t after = 0;    // of kRevision
  int64_t since_ms = 0;  // of kTime; since 1970
  uint64_t limit = UINT64_MAX;
  std::optional<int64_t> block_ms;  // 0: for ever
  bool with_previous = false;
  bool with_values = true;
  bool with_session = false;
  bool with_time = false;
};

// These return an error, or an empty text. REQUIRES: the arity fits.
std::string_view ParseGetrev(Args args, std::optional<PastMoment>* moment);
std::string_view ParseRange(Args args, RangeRequest* request);
// `args`: from the prefix on. `is_feed`: without LIMIT and BLOCK.
std::string_view ParseChanges(Args args, bool is_feed, ChangesRequest* request);

// One key of a RANGE.
void WriteKey(resp::Writer& writer, const RangeRequest& request, const data::Change& key);
// One change of CHANGES or a feed.
void WriteChange(resp::Writer& writer, const ChangesRequest& request, const data::Change& change,
                 const data::Change* previous);

}  // namespace holdfast::engine
