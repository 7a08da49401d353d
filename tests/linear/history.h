// Histories: what clients of a server asked, when, and what they got. The text format, one
// operation a line, fields separated by one blank:
//
//   MODEL KEY CLIENT START END OUTCOME OPERATION [ARGUMENT…] [= RESULT…]
//
// START and END are nanoseconds of one monotonic clock, END is `-` where nothing came back. OUTCOME
// is `ok`, `failed` (certainly not applied) or `doubt` (may take effect at any later time, or
// never); results are there for `ok` only. `~` is a missing value, F is 1 or 0. Values contain no
// blanks. Empty lines and lines that begin with `#` are skipped. The order of the lines means
// nothing.
//
//   register   write V          read = V            readrev = V REVISION    delete = F
//              cas EXPECTED V = F [REVISION]        casrev REVISION V = F [REVISION]
//              setnx V = F
//   counter    incr DELTA = N   read = N
//   lock       lock OWNER MS = TOKEN                unlock OWNER = F
//              extend OWNER MS = 1 TOKEN | 0 | notowner
//              info = OWNER TOKEN                   (`lock` and `info` may also be `= ~`)
//   append     append ELEMENT = BYTES               read = TEXT
//
// A transaction on lists is a line, too. It has no KEY but `*`, and steps instead of an operation:
// done in this order, and all at once. No two appends to a list are of the same element, which
// contains no comma.
//
//   lists * CLIENT START END OUTCOME STEP…
//
//   append LIST ELEMENT [= LENGTH]                  LENGTH: what the list has then
//   read LIST = ELEMENT,…                           `= ~`: an empty list
#pragma once

#include <cstdint>
#include <istream>
#include <limits>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast::linear {

enum class ModelKind { kRegister, kCounter, kLock, kAppend };
enum class Outcome { kOk, kFailed, kInDoubt };
enum class Kind {
  kWrite,
  kRead,
  kReadRevision,
  kCas,
  kCasRevision,
  kSetIfMissing,
  kDelete,
  kIncrement,
  kLock,
  kUnlock,
  kExtend,
  kInfo,
  kAppend,
};

inline constexpr int64_t kNever = std::numeric_limits<int64_t>::max();
inline constexpr std::string_view kMissing = "~";

// What operations and transactions have in common.
struct Call {
  std::string client;
  int64_t start = 0;
  int64_t end = kNever;  // in doubt: kNever
  Outcome outcome = Outcome::kOk;
};

struct Operation : Call {
  ModelKind model = ModelKind::kRegister;
  Kind kind = Kind::kRead;
  std::string key;

  // The request.
  std::string value;     // written or appended; the owner of a lock
  std::string expected;  // by `cas`
  int64_t number = 0;    // the delta, the revision compared with, the lease in milliseconds

  // The reply.
  std::string seen;             // value or owner that was read; kMissing for none
  int64_t flag = 0;             // applied or not; kNotOwner
  int64_t seen_number = kNone;  // counter, revision, token or length

  static constexpr int64_t kNone = -1;
  static constexpr int64_t kNotOwner = 2;
};

struct ListStep {
  enum class Kind { kAppend, kRead };
  Kind kind = Kind::kRead;
  std::string list;
  std::string elements;               // the one appended, or those read; kMissing for none
  int64_t length = Operation::kNone;  // behind an append, if the reply said so
};

struct Transaction : Call {
  std::vector<ListStep> steps;
  std::vector<uint32_t> after = {};  // the earlier ones of its pipeline, by their positions
};

struct History {
  std::vector<Operation> operations;
  std::vector<Transaction> transactions;
};

// One line of the format above; the message of a failure says what is wrong with it.
Result<Operation> ParseOperation(std::string_view line);
Result<Transaction> ParseTransaction(std::string_view line);

// The line that is read so.
std::string Format(const Operation& operation);
std::string Format(const Transaction& transaction);
std::string Format(const ListStep& step);

// Appends all lines of `in`; `name` is for the message of a failure.
Status ReadHistory(std::istream& in, const std::string& name, History* history);

}  // namespace holdfast::linear
