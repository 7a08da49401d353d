#include "cluster/meta/named.h"

#include <utility>

#include "base/log.h"
#include "base/numbers.h"
#include "base/protocol.h"
#include "cluster/cluster.h"
#include "cluster/meta/view.h"
#include "dispatch/internal_client.h"
#include "request/errors.h"

namespace holdfast::cluster {
namespace {

constexpr int64_t kMaxNamedWaitMs = 1000;
constexpr uint64_t kNameAgainMs = 100;
constexpr uint64_t kSweepAgainMs = 500;

bool MayPassLater(const resp::Reply& reply) {
  return engine::SaysUndone(reply.string) || engine::SaysInDoubt(reply.string);
}

}  // namespace

std::string_view NamedBy(std::string_view key) {
  key = key.substr(0, key.rfind('/'));
  return key.substr(key.rfind('/') + 1);
}

uint32_t DatabaseNamedBy(std::string_view key) {
  uint64_t db = 0;
  if (!key.starts_with(kNamedDatabasePrefix) || !ParseUint64(NamedBy(key), &db)) return 0;
  return db < data::kLogicalDatabases ? 1u << db : 0;
}

engine::Task<Status> FlushDatabase(engine::Core& core, uint32_t db, std::string mode,
                                   std::string condition) {
  engine::InternalClient client(&core);
  client.db = db;
  const std::vector<std::string> request = {"FLUSHDB", std::move(mode), std::move(condition)};
  while (true) {
    const resp::Reply reply = co_await client.Ask(request);
    if (!reply.is_error()) co_return Status::Ok();
    if (!MayPassLater(reply)) co_return Status::InvalidArgument(reply.string);
    co_await engine::Sleep(core, kNameAgainMs);
  }
}

Named::Named(engine::Engine* engine, const engine::Config& config, const Cluster* cluster)
    : WritableMetaTable(engine, "SETNAMED", kMaxNamedWaitMs),
      cluster_(cluster),
      own_suffix_('/' + FormatId(engine->identity().node_id)) {
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if ((config.MemoryDatabases() >> db & 1) == 0) continue;
    own_keys_.insert(fmt::format("{}{}{}", kNamedDatabasePrefix, db, own_suffix_));
  }
  // A single node needs no record of these, and with one it wouldn't count as empty.
  if (cluster != nullptr) {
    for (const std::string& command : config.disabled_commands) {
      own_keys_.insert(fmt::format("{}{}{}", kNamedCommandPrefix, command, own_suffix_));
    }
  }
  Follow(engine->meta());
}

void Named::OnChange(const MetaChange& change) {
  if (change.is_deleted) {
    records_.erase(std::string(change.key));
  } else {
    records_[std::string(change.key)] = change.value == kIsNamed;
  }
}

uint32_t Named::DatabasesOfOption() const {
  uint32_t databases = 0;
  for (const auto& [key, is_named] : records_) databases |= DatabaseNamedBy(key);
  return databases;
}

bool Named::IsOfGoneNode(std::string_view key) const {
  if (key.ends_with(own_suffix_)) return false;
  raft::NodeId id = raft::kNoNode;
  if (cluster_ == nullptr || !ParseId(key.substr(key.rfind('/') + 1), &id)) return true;
  const NodeRecord* const node = cluster_->view(*core_).Find(id);
  return node == nullptr || node->state == NodeState::kRemoved;
}

engine::Task<Status> Named::Begin() {
  // Users may know of entries that this table has yet to read.
  const uint64_t committed = engine_->meta().replica()->group().commit_index();
  while (engine_->meta().applied_index() < committed) co_await engine::Sleep(*core_, kNameAgainMs);
  Status status;
  if (core_->AllRead(kProtocolWithSharedAccess)) {
    status = co_await Declare();
    if (status.ok()) status = co_await Sweep();
  }
  if (status.ok()) core_->Spawn(Keep());
  co_return status;
}

engine::Task<> Named::Keep() {
  Status status;
  while (status.ok()) {
    co_await engine::Sleep(*core_, kSweepAgainMs);
    if (!core_->AllRead(kProtocolWithSharedAccess)) continue;
    status = co_await Declare();
    if (status.ok() && engine_->meta().ready()) status = co_await Sweep();
  }
  LogWarning("{}", status.message());
}

engine::Task<Status> Named::Declare() {
  std::vector<std::string> pairs;
  for (const std::string& key : own_keys_) {
    const auto record = records_.find(key);
    if (record != records_.end() && record->second) continue;
    pairs.insert(pairs.end(), {key, std::string(kIsNamed)});
  }
  for (const auto& [key, is_named] : records_) {
    if (!is_named || !key.ends_with(own_suffix_) || own_keys_.contains(key)) continue;
    pairs.insert(pairs.end(), {key, std::string(kWasNamed)});
  }
  return Write(std::move(pairs));
}

engine::Task<Status> Named::Sweep() {
  std::vector<std::string> pairs;
  uint32_t named = 0;
  for (const auto& [key, is_named] : records_) {
    if (is_named && !IsOfGoneNode(key)) {
      named |= DatabaseNamedBy(key);
    } else {
      pairs.insert(pairs.end(), {key, ""});
    }
  }
  const uint32_t released = DatabasesOfOption() & ~named;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if ((released >> db & 1) == 0) continue;
    const Status status = co_await FlushDatabase(*core_, db, "DISK", "IFMEMORY");
    if (status.ok()) continue;
    co_return Status::InvalidArgument(
        fmt::format("database {} can't become durable: {}", db, status.message()));
  }
  co_return co_await Write(std::move(pairs));
}

engine::Task<std::pair<resp::Reply, bool>> Named::Change(const std::vector<std::string>& pairs) {
  return engine::Await<std::pair<resp::Reply, bool>>(*core_, [&](const auto& give) {
    ChangeAndWait(pairs, [give](const resp::Reply& reply, bool has) { give({reply, has}); });
  });
}

engine::Task<Status> Named::Write(std::vector<std::string> pairs) {
  while (!pairs.empty()) {
    const auto [reply, is_applied] = co_await Change(pairs);
    if (is_applied) break;
    if (reply.is_error() && !MayPassLater(reply)) {
      co_return Status::InvalidArgument("the configuration can't be applied: " + reply.string);
    }
    co_await engine::Sleep(*core_, kNameAgainMs);
  }
  co_return Status::Ok();
}

}  // namespace holdfast::cluster
