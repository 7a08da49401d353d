// The rows of the commands on keys, by the file that has them and their handlers (request/row.h).
//
// A handler runs on the loop thread of the core that owns the partition of the keys. It writes
// exactly one reply, or blocks; see partition/context.h.
#pragma once

#include "request/row.h"

namespace holdfast::commands {

Rows HashFieldRows();         // hash/hash_fields.cc
Rows HashRows();              // hash/hashes.cc
Rows BlessRows();             // key/bless.cc
Rows DatabaseRows();          // key/databases.cc
Rows DumpRestoreRows();       // key/dump_restore.cc
Rows ExpiryRows();            // key/expiry.cc
Rows HistoryRows();           // key/histories.cc
Rows KeyRows();               // key/keys.cc
Rows ObjectRows();            // key/object.cc
Rows SortRows();              // key/sort.cc
Rows ListMoveRows();          // list_moves.cc
Rows ListRows();              // lists.cc
Rows LockRows();              // lock/locks.cc
Rows SequenceRows();          // lock/sequences.cc
Rows SessionRows();           // lock/sessions.cc
Rows SetMemberRows();         // set_members.cc
Rows SetRows();               // sets.cc
Rows StreamGroupRows();       // stream/stream_groups.cc
Rows StreamInfoRows();        // stream/stream_info.cc
Rows StreamNackRows();        // stream/stream_nack.cc
Rows StreamReadRows();        // stream/stream_reads.cc
Rows StreamReferenceRows();   // stream/stream_references.cc
Rows StreamRequestRows();     // stream/stream_requests.cc
Rows StreamRows();            // stream/streams.cc
Rows BitfieldRows();          // string/bitfield.cc
Rows BitopRows();             // string/bitops.cc
Rows CasRows();               // string/cas.cc
Rows HyperloglogRows();       // string/hyperloglog.cc
Rows IncrexRows();            // string/increx.cc
Rows LcsRows();               // string/lcs.cc
Rows StringRows();            // string/strings.cc
Rows GeoRows();               // zset/geo.cc
Rows SortedSetAlgebraRows();  // zset/sorted_set_algebra.cc
Rows SortedSetMoveRows();     // zset/sorted_set_moves.cc
Rows SortedSetPopRows();      // zset/sorted_set_pops.cc
Rows SortedSetRangeRows();    // zset/sorted_set_ranges.cc
Rows SortedSetRows();         // zset/sorted_sets.cc

// Handlers of commands that also run on the connection's core, so that their rows are in admin.
void DebugObject(engine::ExecContext& ctx);
void Getrev(engine::ExecContext& ctx);
void Range(engine::ExecContext& ctx);
void Revision(engine::ExecContext& ctx);

}  // namespace holdfast::commands
