#include "cluster/meta/meta_table.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/numbers.h"
#include "data/effect.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"

namespace holdfast::cluster {
namespace {

constexpr size_t kMostMetaChanges = 1024;  // of one table, under way at this node
constexpr uint64_t kMetaWaitCheckMs = 50;

}  // namespace

Status ForEachMetaChange(std::string_view payload, VisitMetaChange visit) {
  return data::ForEachEffect(payload, [visit](const data::Effect& effect) {
    const bool is_deleted = effect.kind == data::EffectKind::kDelete;
    if (!is_deleted && effect.kind != data::EffectKind::kPut) return Status::Ok();
    return visit({effect.key, effect.value, effect.meta.revision, is_deleted,
                  !is_deleted && effect.meta.created == effect.meta.revision});
  });
}

Status ForEachMetaRecord(const data::Keyspace& keyspace, VisitMetaChange visit) {
  Status status;
  uint64_t cursor = 0;
  do {
    cursor = keyspace.Logical(0)->table.Scan(cursor, 1000, [&](data::Object* object) {
      if (status.ok()) status = visit({object->key(), object->value(), object->revision()});
    });
  } while (cursor != 0 && status.ok());
  return status;
}

bool HasMetaRecord(const data::Keyspace& keyspace, std::string_view key) {
  return keyspace.Logical(0)->table.Find(keyspace.Hash(key)) != nullptr;
}

// ---- Reading

void MetaTable::Follow(engine::Partition& meta) {
  meta.Listen(this);
  is_starting_ = true;
  OnReplaced(meta.keyspace());
  is_starting_ = false;
}

void MetaTable::ReadAhead(const raft::Entry& entry) {
  if (entry.kind == raft::EntryKind::kData) ReadEntry(entry.index, *entry.payload);
  read_index_ = std::max(read_index_, entry.index);
}

void MetaTable::OnCommitted(const engine::Committed& entry) {
  ReadEntry(entry.position.entry, *entry.payload);
}

void MetaTable::ReadEntry(uint64_t index, std::string_view payload) {
  if (index <= read_index_) return;
  read_index_ = index;
  Batch batch;
  const Status status = ForEachMetaChange(payload, [&](const MetaChange& change) {
    if (!Covers(change.key)) return Status::Ok();
    batch.has_changes = true;
    OnChange(change);
    return Status::Ok();
  });
  if (!status.ok()) Fatal(status.message());
  batch.revision = data::RevisionOf(payload).value();
  OnRead(batch);
}

void MetaTable::OnReplaced(const data::Keyspace& keyspace) {
  read_index_ = 0;
  OnReset(keyspace);
  (void)ForEachMetaRecord(keyspace, [this](const MetaChange& record) {
    if (Covers(record.key)) OnChange(record);
    return Status::Ok();
  });
  OnRead({.revision = keyspace.max_revision(), .has_changes = true, .is_keyspace = true});
}

// ---- Changing

WritableMetaTable::WritableMetaTable(engine::Engine* engine, std::string subcommand,
                                     int64_t wait_ms)
    : engine_(engine),
      core_(&engine->core(0)),
      subcommand_(std::move(subcommand)),
      command_(engine->commands().FindSubcommand(*engine->commands().Find("cluster"),
                                                 ToLower(subcommand_))),
      wait_ms_(wait_ms),
      self_(std::make_unique<engine::InternalClient>(core_)) {
  CHECK(command_ != nullptr);
}

WritableMetaTable::~WritableMetaTable() = default;

bool WritableMetaTable::is_full() const {
  return waits_.size() + self_->pending() >= kMostMetaChanges;
}

// An internal call, since CLIENT PAUSE would hold up a client's request.
void WritableMetaTable::CallLeader(std::vector<std::string> args,
                                   absl::AnyInvocable<void(const resp::Reply&)> done) {
  args.insert(args.begin(), {"CLUSTER", subcommand_});
  self_->CallOn(engine_->map().meta().id, *command_, std::move(args), std::move(done));
}

void WritableMetaTable::ChangeAndWait(std::vector<std::string> args, Changed done) {
  CallLeader(std::move(args), [this, done = std::move(done)](const resp::Reply& reply) mutable {
    if (reply.is_error()) return done(reply, false);
    const auto revision =
        static_cast<uint64_t>((reply.elements.empty() ? reply : reply.elements[0]).integer);
    Await(revision, [this, revision, reply, done = std::move(done)]() mutable {
      done(reply, applied_ >= revision);
    });
  });
}

void WritableMetaTable::Distribute(uint64_t revision,
                                   const std::function<void(engine::Core&)>& apply) {
  if (is_starting()) {
    for (uint32_t i = 0; i < engine_->cores(); ++i) apply(engine_->core(i));
    applied_ = revision;
    return;
  }
  apply(*core_);
  engine_->Gather<char>(
      *core_,
      [apply](engine::Core& core) {
        // Core 0 has this change, or a newer one, already.
        if (core.number() != 0) apply(core);
        return '\0';
      },
      [this, revision](const std::vector<char>&) { NoteApplied(revision); });
}

void WritableMetaTable::NoteApplied(uint64_t revision) {
  applied_ = std::max(applied_, revision);
  OnApplied(revision);
  EndWaits();
}

void WritableMetaTable::Await(uint64_t revision, absl::AnyInvocable<void()> done) {
  waits_.push_back({revision, core_->clock().MonotonicMs() + wait_ms_, std::move(done)});
  EndWaits();
}

void WritableMetaTable::EndWaits() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  std::vector<Wait> over;
  for (Wait& wait : std::exchange(waits_, {})) {
    const bool is_over = stopped_ || wait.until_ms <= now_ms || HasArrived(wait.revision);
    (is_over ? over : waits_).push_back(std::move(wait));
  }
  // After the loop, since a callback may begin another wait.
  for (Wait& wait : over) wait.done();
  if (waits_.empty() || std::exchange(has_check_, true)) return;
  core_->RunAfter(kMetaWaitCheckMs, [this] {
    has_check_ = false;
    EndWaits();
  });
}

void WritableMetaTable::Stop() {
  stopped_ = true;
  EndWaits();
}

}  // namespace holdfast::cluster
