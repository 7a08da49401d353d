// The handlers of commands that run on a partition but are about scripts, libraries or the cluster,
// by the file that defines them. Otherwise as the handlers of types/handlers.h.
#pragma once

#include <cstdint>
#include <string_view>

namespace holdfast::engine {
class ExecContext;
}  // namespace holdfast::engine

namespace holdfast::commands {

// backup.cc
void ClusterMoment(engine::ExecContext& ctx);

// admin/cluster/cluster.cc
void ClusterAddnode(engine::ExecContext& ctx);
void ClusterRemovenode(engine::ExecContext& ctx);
void ClusterSetnode(engine::ExecContext& ctx);
void ClusterSetoption(engine::ExecContext& ctx);
void ClusterSetpartition(engine::ExecContext& ctx);
void ClusterSetmove(engine::ExecContext& ctx);
void ClusterSetshape(engine::ExecContext& ctx);
void ClusterEnd(engine::ExecContext& ctx);
void ClusterChanged(engine::ExecContext& ctx);
void ClusterSetversion(engine::ExecContext& ctx);
void ClusterTransfer(engine::ExecContext& ctx);

// admin/cluster/cluster_places.cc
void ClusterEvict(engine::ExecContext& ctx);
void ClusterSetplace(engine::ExecContext& ctx);

// admin/cluster/cluster_users.cc
void ClusterSetusers(engine::ExecContext& ctx);
// For those handlers. Returns the revision of the change; 0: the user has no record.
uint64_t DeleteUser(engine::ExecContext& ctx, std::string_view name);

// admin/cluster/ready.cc
void ClusterHasleader(engine::ExecContext& ctx);

// admin/cluster/replication.cc
void ClusterWait(engine::ExecContext& ctx);

// scripting.cc
void Eval(engine::ExecContext& ctx);
void EvalRo(engine::ExecContext& ctx);
void Evalsha(engine::ExecContext& ctx);
void EvalshaRo(engine::ExecContext& ctx);
void ScriptKill(engine::ExecContext& ctx);
void Fcall(engine::ExecContext& ctx);
void FcallRo(engine::ExecContext& ctx);
void FunctionDump(engine::ExecContext& ctx);
void FunctionKill(engine::ExecContext& ctx);
void FunctionList(engine::ExecContext& ctx);
// These change libraries, on the meta partition. They answer [revision, reply]; see
// script::Scripting::Change.
void ApplyFunctionDelete(engine::ExecContext& ctx);
void ApplyFunctionFlush(engine::ExecContext& ctx);
void ApplyFunctionLoad(engine::ExecContext& ctx);
void ApplyFunctionRestore(engine::ExecContext& ctx);

}  // namespace holdfast::commands
