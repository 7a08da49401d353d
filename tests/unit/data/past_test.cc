// The records and readers of the past beside a plain list of writes.
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <vector>

#include "base/clock.h"
#include "base/rng.h"
#include "data/history/past_reads.h"
#include "data/history/past_record.h"
#include "data/history/past_removal.h"
#include "data/keyspace.h"
#include "data/store/persist.h"
#include "storage/store/mem_store.h"

// Last, because its CHECK replaces that of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::data {
namespace {

constexpr uint32_t kPastId = kDefaultDatabases;
// Revision, name, and the value or "-".
using PastWrite = std::tuple<uint64_t, std::string, std::string>;
using PastKeys = std::map<std::string, std::pair<uint64_t, std::string>>;

// One partition with one history, whose entries are final at once and stored later.
class PastRig {
 public:
  explicit PastRig(uint64_t seed) : rng(seed), store(disk_.Open("s").value()) {
    map.next = kPastId + 1;
    map.histories.all.push_back({kPastId, 0, "{a}", true, 1000});
    CommitMap();
    Restart();
  }

  // Some transactions in one entry. Now and then one is larger than a time block.
  void Write() {
    std::string payload;
    AppendPayloadHeader(&payload);
    for (uint64_t transactions = 1 + rng.Below(3); transactions > 0; --transactions) {
      ++last;
      const bool is_large = rng.Chance(1, 40);
      for (uint64_t n = is_large ? 600 : 1 + rng.Below(3); n > 0; --n) {
        std::string name = "{a}" + (is_large ? std::to_string(rng.Below(900)) : std::string());
        for (uint64_t size = rng.Below(3); size > 0; --size) name += "\0\1\xff"[rng.Below(3)];
        AppendChange(name, &payload);
      }
    }
    Commit(std::move(payload));
  }

  void Trim(uint64_t revision) {
    HistoryMarks marks;
    marks.begins[kPastId] = begin = revision;
    const std::string name = MarksName(0);
    const std::string value = marks.Encode();
    Effect effect;
    effect.database = kOwnDatabase;
    effect.key = name;
    effect.value = value;
    effect.meta.version = 1;
    CommitOne(effect);
  }

  void CommitMap() {
    std::string encoded;
    AppendDatabaseMap(&encoded, map);
    Effect effect;
    effect.kind = EffectKind::kDatabases;
    effect.value = encoded;
    CommitOne(effect);
  }

  void Flush() {
    job_.applied_index = index_;
    REQUIRE(PersistEntries(store.get(), std::exchange(job_, {}), true, nullptr).ok());
    (void)recent.Stored(index_);
  }

  void Restart() {
    Flush();
    Keyspace::Options options;
    options.clock = &clock_;
    Keyspace keyspace(options);
    REQUIRE(LoadKeyspace(store.get(), &keyspace, nullptr).ok());
    CHECK(keyspace.Logical(0)->HistoryOf("{a}")->names.size() == KeysAt(last).size());
    CHECK_FALSE(keyspace.has_source());
    recent.Reset(keyspace);
  }

  PastKeys KeysAt(uint64_t revision) const {
    PastKeys keys;
    for (const auto& [at, name, value] : writes) {
      if (at > revision) break;
      keys[name] = {at, value};
      if (value == "-") keys.erase(name);
    }
    return keys;
  }

  size_t Count(char kind) const {
    size_t count = 0;
    const auto note = [&count](std::string_view, std::string_view) { return ++count > 0; };
    REQUIRE(store->Scan(HistoryPrefix(kind, 0), HistoryPrefix(kind, UINT32_MAX), note).ok());
    return count;
  }

  PastSource source() const { return {&recent, kPastId, store.get()}; }

 private:
  void AppendChange(const std::string& name, std::string* payload) {
    const auto known = revisions_.find(name);
    const bool deletes = known != revisions_.end() && rng.Chance(1, 3);
    const std::string value = deletes ? "-" : std::to_string(rng.Next());
    Effect effect;
    effect.kind = deletes ? EffectKind::kDelete : EffectKind::kPut;
    effect.slot = KeySlot(name);
    effect.key = name;
    effect.value = value;
    effect.meta.in_history = true;
    effect.meta.version = 1;
    effect.meta.revision = effect.meta.created = last;
    effect.history = {kPastId, true, false, static_cast<int64_t>(last * 10),
                      known == revisions_.end() ? 0 : known->second};
    AppendEffect(payload, effect);
    revisions_[name] = last;
    if (deletes) revisions_.erase(name);
    for (auto it = writes.rbegin(); it != writes.rend() && std::get<0>(*it) == last; ++it) {
      if (std::get<1>(*it) != name) continue;
      std::get<2>(*it) = value;
      return;
    }
    writes.emplace_back(last, name, value);
  }

  void CommitOne(const Effect& effect) {
    std::string payload;
    AppendPayloadHeader(&payload);
    AppendEffect(&payload, effect);
    Commit(std::move(payload));
  }

  void Commit(std::string payload) {
    job_.payloads.emplace_back(std::make_shared<const std::string>(std::move(payload)));
    CHECK(recent.Take(++index_, job_.payloads.back()));
  }

  storage::MemStoreDisk disk_;
  ManualClock clock_{1};
  PersistJob job_;
  uint64_t index_ = 0;
  std::map<std::string, uint64_t> revisions_;

 public:
  Rng rng;
  const std::unique_ptr<storage::Store> store;
  DatabaseMap map = DatabaseMap::Initial();
  RecentChanges recent;
  PastRemover remover{SlotRange()};
  std::vector<PastWrite> writes;
  uint64_t last = 0;
  uint64_t begin = 0;
};

void CheckPastKeys(PastRig& rig, uint64_t revision) {
  const bool reverse = rig.rng.Chance(1, 2);
  const NameRange names =
      NameRange::OfPrefix(rig.rng.Chance(1, 2) ? "{a}" : std::string("{a}\0", 4));
  std::vector<PastWrite> expected;
  for (const auto& [name, key] : rig.KeysAt(revision)) {
    if (names.Has(name)) expected.emplace_back(key.first, name, key.second);
  }
  if (reverse) std::ranges::reverse(expected);
  std::vector<PastWrite> seen;
  const PastSource source = rig.source();
  const PastOutcome outcome =
      ReadKeys({&source, 1}, names, revision, reverse, [&](const Change& key) {
        seen.emplace_back(key.revision, key.name, key.value);
        return true;
      }).value();
  CHECK(outcome == (revision < rig.begin ? PastOutcome::kGone : PastOutcome::kRead));
  if (outcome == PastOutcome::kRead) CHECK(seen == expected);
}

void CheckPastChanges(PastRig& rig, uint64_t after) {
  std::vector<PastWrite> expected;
  for (const PastWrite& write : rig.writes) {
    if (std::get<0>(write) > after) expected.push_back(write);
  }
  std::vector<PastWrite> seen;
  PastKeys keys = rig.KeysAt(after);
  bool previous_is_right = true;
  const auto take = [&](const Change& change, const Change* previous) {
    const auto it = keys.find(std::string(change.name));
    previous_is_right &= it == keys.end()
                             ? previous == nullptr
                             : previous != nullptr && previous->value == it->second.second;
    seen.emplace_back(change.revision, change.name, change.is_set() ? change.value : "-");
    keys[std::string(change.name)] = {change.revision, std::string(change.value)};
    if (!change.is_set()) keys.erase(std::string(change.name));
  };
  const PastSource source = rig.source();
  for (ChangesWanted wanted{after, rig.last, true, true, 1 + rig.rng.Below(50)};
       wanted.after < rig.last;) {
    const ChangesPage page =
        ReadChanges({&source, 1}, NameRange::OfPrefix(""), wanted, take).value();
    REQUIRE(page.outcome == (after < rig.begin ? PastOutcome::kGone : PastOutcome::kRead));
    if (after < rig.begin) return;
    REQUIRE(page.cursor > wanted.after);
    wanted.after = page.cursor;
  }
  CHECK(seen == expected);
  CHECK(previous_is_right);
}

// A reader that may pass the beginning gets all changes or none, and never a part of them.
void CheckPassingBegin(PastRig& rig, uint64_t after) {
  std::vector<std::pair<uint64_t, std::string>> expected;
  for (const auto& [revision, name, value] : rig.writes) {
    if (revision > after) expected.emplace_back(revision, name);
  }
  std::vector<std::pair<uint64_t, std::string>> seen;
  const auto take = [&seen](uint64_t revision, std::string_view name) {
    seen.emplace_back(revision, name);
  };
  const PastSource source = rig.source();
  const bool is_lost = after < rig.begin && after < rig.recent.After(kPastId, after, 1).stored;
  for (ChangesWanted wanted{
           .after = after, .until = rig.last, .most_seen = 50, .passes_begin = true};
       wanted.after < rig.last;) {
    const ChangesPage page = ReadChangedNames({&source, 1}, wanted, take).value();
    REQUIRE(page.outcome == (is_lost ? PastOutcome::kGone : PastOutcome::kRead));
    if (is_lost) return;
    wanted.after = page.cursor;
  }
  CHECK(seen == expected);
}

TEST_CASE("the past is what the writes made it, while they are stored, removed and read") {
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    CAPTURE(seed);
    PastRig rig(seed);
    for (int step = 0; step < 150; ++step) {
      rig.Write();
      if (rig.rng.Chance(1, 5)) rig.Flush();
      if (rig.rng.Chance(1, 20)) rig.Restart();
      if (rig.rng.Chance(1, 15)) rig.Trim(rig.begin + rig.rng.Below(rig.last - rig.begin + 1));
      if (rig.rng.Chance(1, 3))
        REQUIRE(rig.remover.Step(rig.store.get(), 1 + rig.rng.Below(300)).ok());
      if (!rig.rng.Chance(1, 4)) continue;
      const uint64_t lowest = rig.begin - std::min<uint64_t>(rig.begin, 2);
      const uint64_t revision = lowest + rig.rng.Below(rig.last - lowest + 1);
      CheckPastKeys(rig, revision);
      CheckPastChanges(rig, revision);
      CheckPassingBegin(rig, revision);
      const auto ms = static_cast<int64_t>(revision * 10 + rig.rng.Below(10));
      const std::optional<uint64_t> number =
          NumberAt(rig.source(), rig.map.histories.all[0], ms).value();
      CHECK((revision < rig.begin ? number.value_or(0) < rig.begin : number == revision));
      const PastSource source = rig.source();
      const std::optional<uint64_t> cursor =
          CursorAt({&source, 1}, rig.map.histories.all[0], ms + 1, rig.last).value();
      CHECK((cursor == revision || (revision < rig.begin && !cursor.has_value())));
    }
  }
}

TEST_CASE(
    "of a past that is given up only the present values stay, and of a dropped history nothing") {
  PastRig rig(1);
  for (int i = 0; i < 200; ++i) rig.Write();
  rig.Flush();
  // What is older than a second goes, and each transaction has taken 10 ms.
  const auto now_ms = static_cast<int64_t>(rig.last * 10);
  const PastFigures before = rig.remover.Measure(rig.store.get(), now_ms).value().at(0);
  CHECK(before.due_begin == rig.last - 100);
  CHECK(before.bytes > rig.writes.size() * 32);
  rig.Trim(rig.last);
  // Not before the store says so.
  while (!rig.remover.Step(rig.store.get(), 100).value()) continue;
  CHECK(rig.Count(kPastKind) == rig.writes.size());
  rig.Flush();
  while (!rig.remover.Step(rig.store.get(), 100).value()) continue;
  CHECK(rig.Count(kPastKind) == rig.KeysAt(rig.last).size());
  CHECK(rig.Count(kTimeKind) == 1);
  CHECK(rig.remover.Measure(rig.store.get(), now_ms).value().at(0).bytes == 0);
  rig.Restart();
  CHECK(rig.recent.LastOf(kPastId) == rig.last);
  rig.map.histories.all.clear();
  rig.CommitMap();
  rig.Flush();
  while (!rig.remover.Step(rig.store.get(), 100).value()) continue;
  CHECK(rig.Count(kPastKind) + rig.Count(kTimeKind) == 0);
  CHECK(rig.remover.clean_below() == rig.map.next);
}

TEST_CASE("a table of histories that can't be is refused") {
  DatabaseMap map = DatabaseMap::Initial();
  map.next = kPastId + 2;
  map.histories.all = {{kPastId, 3, "a:", false, 5, 6, 7, 8, 9}, {kPastId + 1, 3, "{b}", true}};
  map.histories.used_numbers[17] = 4;
  const auto parsed = [](const DatabaseMap& from, size_t cut = 0) {
    std::string bytes;
    AppendDatabaseMap(&bytes, from);
    DatabaseMap to;
    return ParseDatabaseMap(std::string_view(bytes).substr(0, bytes.size() - cut), &to).ok() &&
           to == from;
  };
  CHECK(parsed(map));
  for (size_t cut = 1; cut < 40; ++cut) CHECK_FALSE(parsed(map, cut));
  map.histories.all[1] = {kPastId + 1, 3, "a:b"};
  CHECK_FALSE(parsed(map));
  map.histories.all[1] = {kPastId, 4, "a:b"};
  CHECK_FALSE(parsed(map));
}

}  // namespace
}  // namespace holdfast::data
