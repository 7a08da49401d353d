// The rows of the commands about a connection, a node or the cluster, by the file that has them and
// their handlers (request/row.h).
//
// A session handler touches no key, and runs on the loop thread of the connection's own core. It
// writes one reply, or defers it; see dispatch/session_context.h. The others are as in
// types/rows.h.
#pragma once

#include <string_view>

#include "request/row.h"

namespace holdfast::commands {

// For Row::NotOverHttp, where the HTTP port has nothing like the command.
inline constexpr std::string_view kUseRedisPort = "a program on the Redis port can run it";

Rows AclRows();             // acl.cc
Rows BackupRows();          // backup.cc
Rows ClientRows();          // client/client.cc
Rows ClientAdminRows();     // client/client_admin.cc
Rows ClientTrackingRows();  // client/client_tracking.cc
Rows ConnectionRows();      // client/connection.cc
Rows HimportRows();         // client/himport.cc
Rows ClusterRows();         // cluster/cluster.cc
Rows ClusterPlaceRows();    // cluster/cluster_places.cc
Rows ClusterShapeRows();    // cluster/cluster_shape.cc
Rows ClusterSlotRows();     // cluster/cluster_slots.cc
Rows ClusterUserRows();     // cluster/cluster_users.cc
Rows ClusterCheckRows();    // cluster/cluster_check.cc
Rows ClusterStatsRows();    // cluster/cluster_stats.cc
Rows MayStopRows();         // cluster/may_stop.cc
Rows ReadyRows();           // cluster/ready.cc
Rows ReplicaofRows();       // cluster/replicaof.cc
Rows ReplicationRows();     // cluster/replication.cc
Rows ReadonlyRows();        // cluster/replication.cc
Rows SentinelRows();        // cluster/sentinel.cc
Rows CommandRows();         // command/command.cc
Rows CommandDocRows();      // command/command_docs.cc
Rows ConfigRows();          // config.cc
Rows DebugRows();           // debug.cc
Rows FunctionRows();        // functions.cc
Rows GetrevRows();          // histories.cc
Rows HistoryReaderRows();   // histories.cc
Rows HotKeyRows();          // info/hot_keys.cc
Rows InfoCommandRows();     // info/info.cc
Rows LatencyRows();         // info/latency.cc
Rows MemoryRows();          // info/memory.cc
Rows SlowlogRows();         // info/slowlog.cc
Rows MonitorRows();         // monitor.cc
Rows PfselftestRows();      // pfselftest.cc
Rows PubsubRows();          // pubsub.cc
Rows SaveRows();            // save.cc
Rows ScriptingRows();       // scripting.cc
Rows FcallRows();           // scripting.cc
Rows ServerRows();          // server.cc
Rows TransactionRows();     // transactions.cc

// The handler of every HelpRow.
void ContainerHelp(engine::SessionContext& ctx);

}  // namespace holdfast::commands
