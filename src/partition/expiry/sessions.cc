#include "partition/expiry/sessions.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "partition/partition.h"
#include "partition/txn/local_txn.h"
#include "partition/txn/workspace.h"

namespace holdfast::engine {
namespace {

// Sessions that one Tick asks for. The next Tick goes on.
constexpr size_t kMaxAskedPerTick = 1000;

}  // namespace

bool Sessions::Judges(const data::SessionId& session) const {
  return partition_->slots().Has(session.Slots(founded_));
}

const data::Object* Sessions::Find(const data::SessionId& session) const {
  return partition_->keyspace().Session(session.created(), session.Slots(founded_));
}

void Sessions::EndKeysOf(const data::SessionId& session, int64_t now_ms) {
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    data::Database* database = partition_->keyspace().Logical(db);
    for (data::Object* object : database->sessions.KeysOf(session)) {
      if (partition_->latches().PutsOffEnd(*database, object->key())) {
        gone_.insert(session);
      } else {
        expirer_->EmitExpiry(db, database, object, now_ms);
      }
    }
  }
}

void Sessions::EndSession(const data::SessionId& session, int64_t now_ms) {
  EndKeysOf(session, now_ms);
  host_->SessionEnded(session);
}

size_t Sessions::CountOfSession(const data::SessionId& session) const {
  size_t count = 0;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    count += partition_->keyspace().Logical(db)->sessions.CountOf(session);
  }
  return count;
}

bool Sessions::IsInHistories(const data::SessionId& session) const {
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database* const database = partition_->keyspace().Logical(db);
    if (database->histories.empty()) continue;
    for (const data::Object* object : database->sessions.KeysOf(session)) {
      if (object->in_history()) return true;
    }
  }
  return false;
}

void Sessions::EndOrphans(std::span<Partition* const> owners, int64_t now_ms) {
  const auto has_gone = [owners](const data::SessionId& session) {
    return std::any_of(owners.begin(), owners.end(), [&session](Partition* owner) {
      return owner->sessions().Judges(session) && owner->sessions().Find(session) == nullptr;
    });
  };
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    for (const data::SessionId& session : partition_->keyspace().Logical(db)->sessions.Sessions()) {
      if (has_gone(session)) EndKeysOf(session, now_ms);
    }
  }
}

void Sessions::NoteKeyOf(const data::SessionId& session) {
  if (!Judges(session)) {
    sessions_elsewhere_.Note(session, 0, host_->clock().MonotonicMs());
  } else if (Find(session) == nullptr) {
    EndKeysOf(session, host_->NowMs());
  }
}

int64_t Sessions::SessionEndMs(const data::SessionId& session) const {
  // A workspace judges all sessions, and has few.
  const data::Object* const object = Judges(session) ? Find(session) : nullptr;
  if (object == nullptr) return sessions_elsewhere_.EndOf(session);
  return std::as_const(partition_->keyspace()).leases().DeadlineOf(object);
}

void Sessions::FindSessionsElsewhere() {
  sessions_elsewhere_.Clear();
  gone_.clear();
  const int64_t now_ms = host_->clock().MonotonicMs();
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    for (const data::SessionId& session : partition_->keyspace().Logical(db)->sessions.Sessions()) {
      if (!Judges(session)) sessions_elsewhere_.Note(session, 0, now_ms);
    }
  }
}

void Sessions::EndLeftKeys() {
  for (const data::SessionId& session : std::exchange(gone_, {})) {
    // The request that deleted it may have been taken back.
    if (!Judges(session) || Find(session) == nullptr) EndKeysOf(session, host_->NowMs());
  }
}

void Sessions::MindSessionsElsewhere() {
  EndLeftKeys();
  for (const data::SessionId& session : sessions_elsewhere_.TakeEnded()) {
    EndKeysOf(session, host_->NowMs());
  }
  for (const data::SessionId& session : sessions_elsewhere_.TakeAnswered()) {
    for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
      for (const data::Object* object :
           partition_->keyspace().Logical(db)->sessions.KeysOf(session)) {
        partition_->waits().Wake(db, object->key());
      }
    }
  }
  AskForSessions();
}

void Sessions::AskForSessions() {
  const int64_t now_ms = host_->clock().MonotonicMs();
  std::vector<data::SessionId> wanted;
  for (const data::SessionId& session : sessions_elsewhere_.TakeDue(now_ms, kMaxAskedPerTick)) {
    // What a suspended request has deleted may come back.
    if (CountOfSession(session) == 0 && !partition_->runs().suspended()) {
      sessions_elsewhere_.Forget(session);
    } else {
      wanted.push_back(session);
    }
  }
  if (!wanted.empty()) host_->AskSessions(partition_, std::move(wanted));
}

// ---- For the handlers

data::SessionId ExecContext::SessionIdOf(const Key& session) const {
  return OwnerOf(session)->sessions().IdOf(*session.object);
}

std::vector<Key> ExecContext::KeysOfSession(const Key& session) {
  const data::SessionId id = SessionIdOf(session);
  const std::vector<Partition*> all = partitions();
  std::vector<Key> keys;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const auto begin = static_cast<std::ptrdiff_t>(keys.size());
    for (Partition* partition : all) {
      data::Database* database = partition->keyspace_->Logical(db);
      for (data::Object* object : database->sessions.KeysOf(id)) {
        keys.push_back({partition->keyspace_->Hash(object->key()), db, database, object});
      }
    }
    std::sort(keys.begin() + begin, keys.end(),
              [](const Key& a, const Key& b) { return a.hashed.key < b.hashed.key; });
  }
  for (Partition* partition : all) {
    if (local_txn_ != nullptr) GoTo(partition);
    DependsOnAll();
  }
  return keys;
}

size_t ExecContext::CountOfSession(const Key& session) const {
  const data::SessionId id = SessionIdOf(session);
  size_t most = 0;
  for (Partition* partition : partitions()) {
    most = std::max(most, partition->sessions().CountOfSession(id));
  }
  return most;
}

bool ExecContext::MustAskSession(const Key& key) {
  if (key.object->heap_position != data::kInSession) return false;
  Partition* const owner = OwnerOf(key);
  const data::SessionId session = key.database->sessions.SessionOf(key.object);
  // A workspace can ask nobody, and what it was told of the session may be too short by now.
  if (owner->workspace_ != nullptr) owner->workspace_->NeedOneNode();
  if (owner->sessions().Judges(session)) return false;
  if (caller.in_transaction) return AwaitSession(owner, session);
  if (!caller.retry) owner->sessions().elsewhere().Await(session);
  owner->host_->NeedsTurnEnd(owner);
  return owner->sessions().elsewhere().IsAwaited(session);
}

bool ExecContext::AwaitSession(Partition* owner, const data::SessionId& session) {
  // The request keeps its partitions meanwhile, and the one that it waits for may wait for it.
  constexpr int64_t kMostWaitMs = 250;
  const Clock& clock = owner->host_->clock();
  SessionsElsewhere& elsewhere = owner->sessions().elsewhere();
  for (Partition* const partition : partitions()) {
    if (!partition->sessions().Judges(session)) continue;
    elsewhere.Note(session, partition->sessions().SessionEndMs(session), clock.MonotonicMs());
    return false;
  }
  if (!runs().inside()) {
    if (!may_postpone_) throw Failure{kSessionUnknown};
    postponed_ = true;
    return true;
  }
  elsewhere.Await(session);
  owner->host_->TickSoon();
  const int64_t until_ms = clock.MonotonicMs() + kMostWaitMs;
  while (elsewhere.IsAwaited(session)) {
    if (clock.MonotonicMs() >= until_ms) throw Failure{kSessionUnknown};
    if (!runs().Await().empty()) throw Lost{};
  }
  return false;
}

int64_t ExecContext::SessionLeftMs(uint64_t created, const SlotRange& slots) {
  data::Keyspace& keyspace = *partition_->keyspace_;
  int64_t left_ms = -1;
  if (data::Object* const object = keyspace.Session(created, slots)) {
    data::Database* const database = keyspace.DatabaseOfLease(object);
    const Key key{keyspace.Hash(object->key()), keyspace.LogicalOf(database->physical), database,
                  object};
    if (StillThere(key)) left_ms = LeaseRemainingMs(key);
  }
  // That it is gone may be told once the deletion is committed.
  DependsOnAll();
  return left_ms;
}

void ExecContext::NoteSession(const data::SessionId& session) {
  if (partition_->sessions().Judges(session)) return;
  int64_t end_ms = 0;
  if (local_txn_ != nullptr) {
    for (Partition* partition : local_txn_->partitions()) {
      end_ms = std::max(end_ms, partition->sessions().SessionEndMs(session));
    }
  }
  partition_->sessions().elsewhere().Note(session, end_ms,
                                          partition_->host_->clock().MonotonicMs());
}

void ExecContext::EndKeysElsewhere(const Partition* owner, const data::SessionId& session) {
  for (Partition* const partition : local_txn_->partitions()) {
    if (partition == owner || partition->sessions().CountOfSession(session) == 0) continue;
    GoTo(partition);
    partition->sessions().EndKeysOf(session, now_ms_);
    gate_index_ = partition->open_index_;
  }
}

}  // namespace holdfast::engine
