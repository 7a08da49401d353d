// When elements of a hash or a set expire: what HEXPIRE, SEXPIRE and their kin have in common. An
// element whose time has come is never seen here: looking the key up has deleted it
// (partition/expiry/expirer_elements.cc). Loop thread of the core that owns the partition.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "partition/context.h"
#include "types/options.h"

namespace holdfast::commands {

// How commands name the elements of a type, and what clients hear of them.
struct TimedType {
  data::ObjectType type;
  // The first version of the cluster whose nodes all read their times (base/protocol.h).
  char letter;             // of the options FNX and FXX, or MNX and MXX
  std::string_view block;  // stands in front of their number
  // Errors: of a block that isn't there, has a number that is none, or another one.
  std::string_view no_block;
  std::string_view bad_number;
  std::string_view other_number;
  // Events.
  std::string_view deleted;
  std::string_view expires;
  std::string_view persists;
};
inline constexpr TimedType kTimedFields = {
    .type = data::ObjectType::kHash,
    .letter = 'F',
    .block = "FIELDS",
    .no_block = "ERR Mandatory argument FIELDS is missing or not at the right position",
    .bad_number = "ERR Number of fields must be a positive integer",
    .other_number = "ERR The `numfields` parameter must match the number of arguments",
    .deleted = "hdel",
    .expires = "hexpire",
    .persists = "hpersist"};
inline constexpr TimedType kTimedMembers = {
    .type = data::ObjectType::kSet,
    .letter = 'M',
    .block = "MEMBERS",
    .no_block = "ERR Mandatory argument MEMBERS is missing or not at the right position",
    .bad_number = "ERR Number of members must be a positive integer",
    .other_number = "ERR The `nummembers` parameter must match the number of arguments",
    .deleted = "srem",
    .expires = "sexpire",
    .persists = "spersist"};

// The block of elements whose first argument is args[at], up to the end. False, with the error
// replied, when it is something else. `bad_number`: the error of a count that is none.
[[nodiscard]] bool ParseElements(engine::ExecContext& ctx, size_t at, const TimedType& of,
                                 std::string_view bad_number, engine::Args* elements);

// The elements behind a count, args[*i + 1], with `stride` arguments each; *i becomes the last of
// them. False, with the error replied, when the count is none, or when there are fewer; `too_few`
// empty: the error of a wrong number of arguments.
[[nodiscard]] bool TakeElements(engine::ExecContext& ctx, size_t stride,
                                std::string_view bad_number, std::string_view too_few, size_t* i,
                                engine::Args* elements);

// The time that an argument means, in ms since 1970 UTC. False, with the error replied, when it
// can't be one.
[[nodiscard]] bool ParseElementTime(engine::ExecContext& ctx, size_t at, bool relative,
                                    bool seconds, int64_t* at_ms);
// EX, PX, EXAT and PXAT.
bool IsTimeOption(std::string_view word, bool* relative, bool* seconds);

// HEXPIRE's NX, XX, GT and LT; kAlways for any other word.
enum class ExpireWhen : uint8_t { kAlways, kNx, kXx, kGt, kLt };
ExpireWhen ExpireWhenOf(std::string_view word);

// Gives elements of the key a time, or deletes them when it has passed, and replies what became of
// each. REQUIRES: the key is of this type, or missing.
void ExpireElements(engine::ExecContext& ctx, const TimedType& of, engine::Key* key,
                    ExpireWhen when, int64_t at_ms, engine::Args elements);
// HTTL and STTL, with `absolute` HEXPIRETIME and SEXPIRETIME.
void ReplyElementTimes(engine::ExecContext& ctx, const TimedType& of, bool absolute, bool seconds);
// HPERSIST and SPERSIST.
void PersistElements(engine::ExecContext& ctx, const TimedType& of);

// The options of HSETEX and SADDEX.
struct SetexOptions {
  enum class MustBe : uint8_t { kAnything, kMissing, kThere };
  MustBe must_be = MustBe::kAnything;  // all of the elements
  bool keeps_times = false;
  bool has_time = false;
  int64_t at_ms = 0;  // with has_time
};
// Looks at args[*i].
Parsed TakeSetexOption(engine::ExecContext& ctx, const TimedType& of, size_t* i,
                       SetexOptions* options);
// Whether the elements, of which each `stride`-th argument is one, are there or missing as the
// options want it.
bool ElementsAreAsWanted(const SetexOptions& options, const engine::Key& key, engine::Args elements,
                         size_t stride = 1);

}  // namespace holdfast::commands
