#include "cluster/meta/meta_table.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/hash.h"
#include "data/effect.h"
#include "data/keyspace.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::cluster {
namespace {

SharedBytes MetaPayload(const std::vector<MetaChange>& changes) {
  std::string payload;
  data::AppendPayloadHeader(&payload);
  for (const MetaChange& change : changes) {
    data::Effect effect;
    effect.kind = change.is_deleted ? data::EffectKind::kDelete : data::EffectKind::kPut;
    effect.slot = KeySlot(change.key);
    effect.key = change.key;
    effect.value = change.value;
    effect.meta.version = change.is_created ? 1 : 2;
    effect.meta.revision = change.revision;
    effect.meta.created = change.is_created ? change.revision : 1;
    data::AppendEffect(&payload, effect);
  }
  return std::make_shared<const std::string>(std::move(payload));
}

// A table of the keys "t/…" that writes down its callbacks.
class RecordingTable final : public MetaTable {
 public:
  void Commit(uint64_t index, const std::vector<MetaChange>& changes) {
    OnCommitted({.position = {0, index, 0}, .payload = MetaPayload(changes)});
  }
  std::string TakeCalls() { return std::exchange(calls_, {}); }
  using MetaTable::read_index;

 private:
  bool Covers(std::string_view key) const override { return key.starts_with("t/"); }
  void OnReset(const data::Keyspace&) override { calls_ += "reset, "; }
  void OnChange(const MetaChange& change) override {
    calls_ += change.is_deleted ? "delete " : change.is_created ? "create " : "put ";
    calls_.append(change.key).append("=").append(change.value);
    calls_ += " at " + std::to_string(change.revision) + ", ";
  }
  void OnRead(const Batch& batch) override {
    calls_ += batch.is_keyspace ? "keyspace" : "entry";
    calls_ += (batch.has_changes ? " with changes to " : " to ") + std::to_string(batch.revision);
  }

  std::string calls_;
};

TEST_CASE("a meta table gets its own changes, and the revision of every entry") {
  RecordingTable table;
  table.Commit(1, {{"t/a", "1", 5, false, true}, {"t/a", "2", 6}, {"other", "3", 7}});
  CHECK(table.TakeCalls() == "create t/a=1 at 5, put t/a=2 at 6, entry with changes to 7");
  table.Commit(2, {{"other", "", 8, true}});
  CHECK(table.TakeCalls() == "entry to 8");
  table.Commit(3, {{"t/a", "", 9, true}});
  CHECK(table.TakeCalls() == "delete t/a= at 9, entry with changes to 9");
}

TEST_CASE("an entry that was read ahead of the disk is read once") {
  RecordingTable table;
  raft::Entry entry;
  entry.index = 4;
  entry.kind = raft::EntryKind::kData;
  entry.payload = MetaPayload({{"t/a", "1", 5}});
  table.ReadAhead(entry);
  CHECK(table.TakeCalls() == "put t/a=1 at 5, entry with changes to 5");
  entry.index = 5;
  entry.kind = raft::EntryKind::kConfiguration;
  table.ReadAhead(entry);
  CHECK(table.read_index() == 5);
  table.Commit(4, {{"t/a", "1", 5}});
  CHECK(table.TakeCalls().empty());
  table.Commit(6, {{"t/a", "2", 6}});
  CHECK(table.TakeCalls() == "put t/a=2 at 6, entry with changes to 6");
}

TEST_CASE("a keyspace replaces a meta table, and the entries after it are read again") {
  const ManualClock clock(0);
  data::Keyspace::Options options;
  options.clock = &clock;
  data::Keyspace keyspace(options);
  const SharedBytes payload =
      MetaPayload({{"t/a", "1", 5, false, true}, {"x", "2", 6, false, true}});
  REQUIRE(keyspace.ApplyPayload(*payload).ok());
  CHECK(HasMetaRecord(keyspace, "x"));
  CHECK_FALSE(HasMetaRecord(keyspace, "t/b"));
  RecordingTable table;
  table.Commit(9, {{"t/b", "3", 7}});
  table.TakeCalls();
  table.OnReplaced(keyspace);
  CHECK(table.TakeCalls() == "reset, put t/a=1 at 5, keyspace with changes to 6");
  table.Commit(9, {{"t/b", "3", 7}});
  CHECK(table.TakeCalls() == "put t/b=3 at 7, entry with changes to 7");

  int visits = 0;
  const auto fail = [&visits](const MetaChange&) {
    return Status::Corruption(std::to_string(++visits));
  };
  CHECK(ForEachMetaRecord(keyspace, fail).code() == Code::kCorruption);
  CHECK(ForEachMetaChange(*payload, fail).code() == Code::kCorruption);
  CHECK(visits == 2);
}

}  // namespace
}  // namespace holdfast::cluster
