// A stream in a DUMP payload, as Redis writes it. All numbers are RDB lengths (dump.h) but times,
// which are u64 LE, in milliseconds; an id is two of them, or 16 bytes as in a record (raw id).
//
//   nodes { string of a raw id, string of a listpack } …
//   entries, last id, first id*, largest deleted id*, entries ever added*
//   groups { name, last delivered id, reads* (2^64 - 1: unknown),
//            pending { raw id, time delivered, deliveries } …,
//            consumers { name, time seen, time active**, pending { raw id } … } …,
//            pending that nobody has**** { raw id } … } …
//   requests that may come again***: seconds, entries,
//            producers { name, requests { string, id } … } …, added, duplicates
//
// * not in Redis 5 and 6 (type 15); ** from Redis 7.2 on (type 21), -1: never; *** from 8.6 on
// (type 26); **** from 8.8 on (type 27). Time active isn't kept: older nodes of a cluster couldn't
// read it. *** isn't written, since only hashes of its names are kept. What nobody has becomes
// pending for a consumer without a name, whom others can take it from. A node's listpack:
//
//   entries, deleted entries, fields, field …, 0
//   then for each entry, also for a deleted one: flags (1: deleted, 2: has the node's fields),
//   distance of ms, distance of sequence number, either value … or fields, field, value …, and the
//   number of elements of all this
//
// The payload's field for *** (dump.h) has the values of records (data/store/stream_record.h): the
// settings as an RDB string, and then each request's hashes(32) and raw id.
//
// Any thread.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <string>

#include "base/bytes.h"
#include "data/objects/stream_object.h"
#include "rdb/dump.h"
#include "rdb/dump_types.h"

namespace holdfast::data {

// In the form of Redis 7.0. `step` is called for each entry.
void AppendStream(const StreamObject& stream, absl::FunctionRef<void()> step, std::string* out);
// `type` is one of the streams'. False when the bytes make no stream; `dumped` is undefined then.
[[nodiscard]] bool ReadStream(ByteReader* in, DumpType type, DumpedValue* dumped);

// The value of kRequestsField.
std::string DumpStreamRequests(const StreamRequests& requests, absl::FunctionRef<void()> step);
// Adds them to a stream that was read. False as above.
[[nodiscard]] bool ReadStreamRequests(std::string_view field, DumpedValue* dumped);

}  // namespace holdfast::data
