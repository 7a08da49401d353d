// Inline elements, runs and singles (data/store/record.h), beside a model and beside a store that
// has only singles.
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "data/objects/list_object.h"
#include "data/store/collect.h"
#include "data/store/digest.h"
#include "data/store/element_walk.h"
#include "data/store/stream_record.h"
#include "storage/fs/sim_file_system.h"

// Last, because of doctest.
#include "stores.h"

namespace holdfast::data {
namespace {

// Writes a log of a few collections, which grow to thousands of elements, as commands would.
class CollectionLog {
 public:
  explicit CollectionLog(uint64_t seed) : rng(seed), most_changes_(seed % 3 == 0 ? 12 : 600) {}

  void AddEntry() {
    std::string payload;
    AppendPayloadHeader(&payload);
    for (uint64_t n = 1 + rng.Below(3); n > 0; --n) AddEffect(&payload);
    entries.push_back(std::make_shared<const std::string>(std::move(payload)));
    states.push_back(state_);
  }

  // The entries above `from`, up to `to`.
  PersistJob Job(uint64_t from, uint64_t to) const {
    PersistJob job;
    for (uint64_t index = from + 1; index <= to; ++index) {
      job.payloads.push_back(entries[index - 1]);
      job.positions.push_back({index, 1});
    }
    job.applied_index = to;
    job.applied_term = 1;
    return job;
  }

  Rng rng;
  std::vector<SharedBytes> entries;
  std::vector<State> states = {{}};  // after each entry

 private:
  static std::string HeadOf(const Seen& seen) {
    const uint64_t size = seen.elements.size();
    if (seen.meta.type == ObjectType::kHash) return seen.Head();
    if (seen.meta.type == ObjectType::kList) return EncodeCount(size);
    return EncodeStreamHead({size, StreamId::Max(), {}, /*entries_added=*/size});
  }

  void AddEffect(std::string* payload) {
    const std::string key = "{a}" + std::to_string(rng.Below(6));
    Effect effect = PutOf(key, "", ++revision_);
    const auto [at, is_new] = state_.try_emplace({0, key});
    Seen& seen = at->second;
    constexpr ObjectType kTypes[] = {ObjectType::kHash, ObjectType::kList, ObjectType::kStream};
    effect.meta.type = kTypes[rng.Below(3)];
    if (!is_new) {
      effect.meta = seen.meta;
      effect.meta.revision = revision_;
      ++effect.meta.version;
    }
    ElementChanges changes;
    const auto source = state_.find({0, "{a}" + std::to_string(rng.Below(6))});
    std::string source_key;
    if (is_new && source != state_.end() && source != at) {
      seen = source->second;
      effect.kind = EffectKind::kCopy;
      effect.meta.type = seen.meta.type;
      effect.source = source_key = RecordKey(source->first.second);
      effect.generation = seen.meta.created;
    } else if (!is_new && rng.Chance(1, 12)) {
      effect.kind = EffectKind::kRemove;
      effect.has_expiries = !seen.expiries.empty();
    } else if (!is_new && rng.Chance(1, 12)) {
      effect.kind = EffectKind::kMeta;
      effect.meta.expire_at_ms = static_cast<int64_t>(revision_);
    } else {
      effect.kind = EffectKind::kElements;
      seen.meta = effect.meta;
      Change(&seen, &changes);
      effect.changes = changes.bytes();
    }
    seen.meta = effect.meta;
    const std::string head = HeadOf(seen);
    effect.value = head;
    AppendEffect(payload, effect);
    if (effect.kind == EffectKind::kRemove) state_.erase(at);
  }

  void Change(Seen* seen, ElementChanges* changes) {
    auto& elements = seen->elements;
    const uint64_t count = 1 + rng.Below(1 + rng.Below(1 + rng.Below(most_changes_)));
    const uint64_t kind = elements.size() > 1 ? rng.Below(7) : 0;
    if (kind == 6 && seen->meta.type != ObjectType::kHash) return Trim(seen, changes);
    const bool is_back = rng.Chance(1, 2);
    for (uint64_t i = 0; i < count; ++i) {
      if (kind < 3) {
        Put(NewName(*seen, is_back), seen, changes);
        continue;
      }
      const auto any =
          std::next(elements.begin(), static_cast<int64_t>(rng.Below(elements.size())));
      const auto end = is_back ? std::prev(elements.end()) : elements.begin();
      const std::string name = (kind == 5 ? end : any)->first;
      if (kind == 3 || elements.size() == 1) {
        Put(name, seen, changes);
      } else if (kind == 6) {
        changes->SetExpiry(name, seen->expiries[name] = static_cast<int64_t>(revision_));
      } else {
        if (seen->expiries.erase(name) > 0) changes->SetExpiry(name, 0);
        changes->Delete(name);
        elements.erase(name);
      }
    }
  }

  void Trim(Seen* seen, ElementChanges* changes) {
    auto& elements = seen->elements;
    const auto count = static_cast<int64_t>(1 + rng.Below(elements.size() - 1));
    const bool is_back = seen->meta.type == ObjectType::kList && rng.Chance(1, 2);
    const auto first = is_back ? std::prev(elements.end(), count) : elements.begin();
    const auto end = std::next(first, count);
    changes->Trim(is_back, first->first, std::prev(end)->first, count);
    elements.erase(first, end);
  }

  std::string NewName(const Seen& seen, bool is_back) {
    if (seen.meta.type == ObjectType::kHash) return "field:" + std::to_string(rng.Below(3000));
    if (seen.meta.type == ObjectType::kStream) {
      return EncodeStreamElement({StreamKind::kEntry, {++last_id_, 0}});
    }
    if (seen.elements.empty()) return ListObject::EncodePosition(0);
    const std::string& end = is_back ? seen.elements.rbegin()->first : seen.elements.begin()->first;
    int64_t position;
    REQUIRE(ListObject::DecodePosition(end, &position));
    return ListObject::EncodePosition(position + (is_back ? 1 : -1) * ListObject::kGap);
  }

  void Put(const std::string& name, Seen* seen, ElementChanges* changes) {
    const std::string text =
        std::to_string(rng.Below(1000)) + std::string(rng.Below(rng.Chance(1, 50) ? 900 : 40), 'v');
    std::string& value = seen->elements[name] = text;
    if (seen->meta.type == ObjectType::kStream) AppendStreamField(&(value = ""), "f", text);
    changes->Put(name, value);
  }

  const uint64_t most_changes_;
  State state_;
  uint64_t revision_ = 0;
  uint64_t last_id_ = 0;
};

Digest WholeDigest(std::shared_ptr<storage::Store> store) {
  return DigestReader(std::move(store)).Read([](uint64_t) { return Status::Ok(); }).value();
}

// Each collection by itself, from both ends and from within.
void CheckWalks(storage::Store* store, const State& state, Rng* rng) {
  for (const auto& [key, seen] : state) {
    std::vector<StoredRecord> read;
    REQUIRE(ReadRecords(store, {RecordKey(key.second)}, {}, &read).ok());
    REQUIRE((read[0].status.ok() && read[0].collection->records() == seen.elements.size()));
    std::string record;
    REQUIRE(store->Get(RecordKey(key.second), &record).ok());
    std::string prefix;
    AppendElementPrefix(&prefix, KeySlot(key.second), 0, seen.meta.created);
    const auto records = store->NewIterator();
    ElementWalk walk(records.get(), prefix, FormsOf(record));
    const auto rest = [&walk] {
      std::map<std::string, std::string> found;
      for (; walk.Valid(); walk.Next()) REQUIRE(found.emplace(walk.name(), walk.value()).second);
      return found;
    };
    const auto& all = seen.elements;
    const auto any = std::next(all.begin(), static_cast<int64_t>(rng->Below(all.size())));
    walk.Seek(any->first);
    REQUIRE(std::ranges::equal(rest(), std::ranges::subrange(any, all.end())));
    walk.SeekBackwards(any->first + '\0');
    REQUIRE(std::ranges::equal(rest(), std::ranges::subrange(all.begin(), std::next(any))));
  }
}

// By the first byte of their keys; 'i' for meta records with inline elements.
std::map<char, size_t> CountKinds(storage::Store* store) {
  std::map<char, size_t> kinds;
  for (const auto& [key, record] : ReadAll(store)) {
    ++kinds[key[0] == 'm' && !FormsOf(record).has_records() ? 'i' : key[0]];
  }
  return kinds;
}

void CollectAllGarbage(storage::Store* store, size_t step) {
  GarbageCollector collector;
  while (!collector.Step(store, step).value()) {
  }
}

TEST_CASE("collections keep their elements in all forms, through folds, copies and crashes") {
  std::map<char, size_t> seen_kinds;
  for (uint64_t seed = 1; seed <= 24; ++seed) {
    CAPTURE(seed);
    CollectionLog log(seed);
    Rng* const rng = &log.rng;
    for (int i = 0; i < 120; ++i) log.AddEntry();
    const auto store = std::make_shared<WatchedStore>();
    uint64_t stored = 0;
    while (stored < log.entries.size()) {
      const uint64_t to = std::min(stored + 1 + rng->Below(20), log.entries.size());
      PersistJob job = log.Job(stored, to);
      job.may_use_format_6 = !rng->Chance(1, 8);
      if (rng->Chance(1, 4)) job.batch_bytes = 20'000;
      if (rng->Chance(1, 2)) REQUIRE(FoldEntries(store.get(), &job).ok());
      REQUIRE(PersistEntries(store.get(), job, rng->Chance(1, 3), nullptr).ok());
      REQUIRE(Contents(std::from_range, store->last_batch).size() == store->last_batch.size());
      if (rng->Chance(1, 3)) CollectAllGarbage(store.get(), 1 + rng->Below(50));
      if (rng->Chance(1, 3)) store->CrashAndReopen(rng);
      stored = ReadApplied(store.get()).value().index;
      DatabaseMap map;
      REQUIRE(Reload(store.get(), &map) == log.states[stored]);
      CheckWalks(store.get(), log.states[stored], rng);
      for (const auto& [kind, count] : CountKinds(store.get())) seen_kinds[kind] += count;
    }
    const auto of_singles = std::make_shared<WatchedStore>();
    REQUIRE(PersistEntries(of_singles.get(), log.Job(0, stored), false, nullptr).ok());
    REQUIRE(WholeDigest(store) == WholeDigest(of_singles));
    REQUIRE(CountKinds(of_singles.get())['r'] + CountKinds(of_singles.get())['i'] == 0);

    std::vector<Effect> removals;
    for (const auto& [key, seen] : log.states[stored]) {
      Effect& removal = removals.emplace_back(DeleteOf(key.second, 1'000'000));
      removal.kind = EffectKind::kRemove;
      removal.meta.created = seen.meta.created;
      removal.has_expiries = !seen.expiries.empty();
    }
    PersistJob last = JobOf(stored + 1, removals);
    last.may_use_format_6 = seed % 2 == 0;
    REQUIRE(PersistEntries(store.get(), last, false, nullptr).ok());
    CollectAllGarbage(store.get(), 7);
    REQUIRE(CountKinds(store.get()) == std::map<char, size_t>{{'s', 2}});
  }
  for (const char kind : std::string_view("eirx")) CHECK(seen_kinds[kind] > 50);
}

TEST_CASE("runs in value files are changed, trimmed and moved like any others") {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    CAPTURE(seed);
    CollectionLog log(3 * seed + 1);
    storage::SimFileSystem fs;
    storage::LevelStoreOptions options;
    options.value_files = {
        .head_bytes = HeadBytesOfRecord, .bytes_before_begin = 0, .file_bytes = 50'000};
    const auto factory = storage::NewLevelStoreFactory(&fs, options);
    factory->AllowValueFiles();
    const auto store = factory->Open("/s").value();
    int with_bodies = 0;
    for (uint64_t stored = 0; stored < 120; stored += 4) {
      for (int i = 0; i < 4; ++i) log.AddEntry();
      PersistJob job = log.Job(stored, stored + 4);
      job.may_use_format_6 = true;
      job.table_bytes = seed % 2;
      REQUIRE(PersistEntries(store.get(), job, false, nullptr).ok());
      CollectAllGarbage(store.get(), 1000);
      REQUIRE(store->Tidy({.bytes = 1'000'000}).ok());
      DatabaseMap map;
      REQUIRE(Reload(store.get(), &map) == log.states.back());
      const auto heads = store->NewHeadIterator();
      for (heads->Seek("r"); heads->Valid() && heads->key() < "s"; heads->Next()) {
        with_bodies += heads->value().size() == 10;
      }
    }
    CHECK(with_bodies > 0);
  }
}

// One collection, whose elements have the names of positions.
struct CostedCollection {
  explicit CostedCollection(ObjectType its_type) : type(its_type) {}

  // These return how many records the batch has changed, besides those of the system.
  int64_t Write(EffectKind kind, const ElementChanges& changes = {}) {
    Effect effect = PutOf("k", "", ++revision);
    const std::string head = EncodeCount(size);
    effect.kind = kind;
    effect.meta = {.type = type, .version = static_cast<uint32_t>(revision)};
    effect.meta.revision = revision;
    effect.meta.created = 1;
    effect.value = head;
    effect.changes = changes.bytes();
    PersistJob job = JobOf(revision, {effect});
    job.may_use_format_6 = true;
    REQUIRE(PersistEntries(&store, job, false, &stats).ok());
    return std::ranges::count_if(store.last_batch, [](const auto& one) { return one.first < "s"; });
  }
  int64_t Put(int64_t first, int64_t end) {
    ElementChanges changes;
    for (int64_t i = first; i < end; ++i)
      changes.Put(ListObject::EncodePosition(i), "twenty bytes of text");
    size = std::max<uint64_t>(size, end);
    return Write(EffectKind::kElements, changes);
  }

  const ObjectType type;
  WatchedStore store;
  PersistStats stats;
  uint64_t revision = 0;
  uint64_t size = 0;
};

TEST_CASE("a small collection is one record, and leaves no garbage") {
  CostedCollection hash(ObjectType::kHash);
  CHECK(hash.Put(0, 10) == 1);
  CHECK(hash.Put(5, 20) == 1);
  CHECK(hash.Write(EffectKind::kRemove) == 1);
  CHECK(hash.stats.removed == 0);
}

TEST_CASE("a large hash is written in runs, and a change of one field is a single") {
  CostedCollection hash(ObjectType::kHash);
  CHECK(hash.Put(0, 10'000) < 200);
  CHECK(!FormsOf(ReadAll(&hash.store).at(RecordKey("k"))).has_singles);
  CHECK(hash.Put(5000, 5001) == 2);
  CHECK(FormsOf(ReadAll(&hash.store).at(RecordKey("k"))).has_singles);
}

TEST_CASE(
    "a trim changes a record for each run, and garbage in runs isn't looked for among singles") {
  CostedCollection list(ObjectType::kList);
  CHECK(list.Put(0, 10'000) < 100);
  ElementChanges changes;
  changes.Trim(false, ListObject::EncodePosition(0), ListObject::EncodePosition(4999), 5000);
  list.size = 5000;
  CHECK(list.Write(EffectKind::kElements, changes) < 50);
  CHECK(list.Write(EffectKind::kRemove) == 2);
  CHECK(ReadAll(&list.store).lower_bound("g")->second == "\x01rn");
}

TEST_CASE("the first batch of format 6 marks the store, which still opens") {
  CostedCollection hash(ObjectType::kHash);
  REQUIRE(CheckOrWriteIdentity(&hash.store, 7, 3).ok());
  hash.Put(0, 1);
  CHECK(ReadAll(&hash.store).at(std::string(kIdentityRecord))[0] == 6);
  CHECK(CheckOrWriteIdentity(&hash.store, 7, 3).ok());
}

TEST_CASE("a damaged run is corruption, for a start and for a write") {
  CostedCollection list(ObjectType::kList);
  list.Put(0, 1000);
  storage::StoreBatch damage;
  const auto [key, run] = *ReadAll(&list.store).lower_bound("r");
  damage.Put(key, run.substr(0, run.size() - 1));
  REQUIRE(list.store.Write(damage, false).ok());
  ManualClock clock(1'700'000'000'000);
  Keyspace::Options options;
  options.clock = &clock;
  Keyspace keyspace(options);
  CHECK(LoadKeyspace(&list.store, &keyspace, nullptr).code() == Code::kCorruption);
  ElementChanges changes;
  changes.Delete(ListObject::EncodePosition(0));
  Effect pop = PutOf("k", "", 2);
  const std::string head = EncodeCount(999);
  pop.kind = EffectKind::kElements;
  pop.meta.type = ObjectType::kList;
  pop.meta.created = 1;
  pop.value = head;
  pop.changes = changes.bytes();
  CHECK(PersistEntries(&list.store, JobOf(2, {pop}), false, nullptr).code() == Code::kCorruption);
}

}  // namespace
}  // namespace holdfast::data
