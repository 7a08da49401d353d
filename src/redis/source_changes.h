// CLUSTER SOURCE: how what comes from the Redis that is followed gets into the log. It runs on the
// partition, as any command does, and each request changes the record of data/source_record.h in
// the same entry as the databases:
//
//   FOLLOW host port                     REPLICAOF
//   LEAVE                                REPLICAOF NO ONE
//   COPY link history offset bytes       a snapshot begins, of so many bytes: all databases are
//                                        emptied
//   LOAD link bytes requests             a part of it, as requests; how much was read
//   LOADED link                          it is whole
//   RESUME link history                  the stream goes on where it was left
//   TAKE link offset requests            a part of the stream, which begins at this offset
//   DOWN link text                       the connection is gone, and why
//   HANDOVER history offset              PSYNC history offset FAILOVER
//   SETTLED taken                        whether the Redis has given up its office (1) or not (0)
//   GIVE link host port                  FAILOVER: this Redis is to take over. The number is new
//   GIVING link                          repeated as long as somebody sees to that
//   GIVEN link history offset            it has everything, up to there
//   KEEP link history                    it doesn't take over, and clients may write here again. It
//                                        counts as long as nobody has told the Redis: the history
//                                        is empty before GIVEN
//
// COPY and RESUME name the last link that the record knows, and begin the next one. All others are
// refused unless they come by the last one: whoever else still reads from the Redis stops.
#pragma once

#include <string_view>

#include "request/row.h"

namespace holdfast::redis {

// What the error begins with when LOAD or TAKE has something that can't be done here. Only a new
// snapshot can help then. Such a TAKE has changed nothing.
inline constexpr std::string_view kFault = "CANTFOLLOW ";
inline constexpr std::string_view kNoSource = "ERR this server follows no other";

// The rows of CLUSTER SOURCE and CLUSTER FOLLOWING.
commands::Rows SourceChangeRows();

}  // namespace holdfast::redis
