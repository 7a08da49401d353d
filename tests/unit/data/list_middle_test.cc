// Lists on their way through the store: middles that leave memory, and items that never get there.
#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "data/objects/list_object.h"

// Last, because of doctest.
#include "stores.h"

namespace holdfast::data {
namespace {

// One list as a follower has it, beside a model.
struct StoredQueue {
  StoredQueue() { Start(); }

  void Start() {
    Keyspace::Options options;
    options.clock = &clock;
    keyspace = std::make_unique<Keyspace>(options);
    REQUIRE(LoadKeyspace(&store, keyspace.get(), nullptr).ok());
  }
  // An empty value deletes the item.
  void Change(int64_t position, const std::string& value) {
    if (model.empty()) created = revision + 1;
    ElementChanges changes;
    if (value.empty()) {
      changes.Delete(ListObject::EncodePosition(position));
      model.erase(position);
    } else {
      changes.Put(ListObject::EncodePosition(position), model[position] = value);
    }
    Emit(changes);
  }
  void TrimEnd(bool is_back, int64_t count) {
    const auto first = is_back ? std::prev(model.end(), count) : model.begin();
    const auto end = std::next(first, count);
    ElementChanges changes;
    changes.Trim(is_back, ListObject::EncodePosition(first->first),
                 ListObject::EncodePosition(std::prev(end)->first), count);
    model.erase(first, end);
    Emit(changes);
  }
  void Emit(const ElementChanges& changes) {
    Effect effect = PutOf("q", "", ++revision);
    const std::string head = EncodeCount(model.size());
    effect.kind = model.empty() ? EffectKind::kRemove : EffectKind::kElements;
    effect.meta.type = ObjectType::kList;
    effect.meta.created = created;
    effect.meta.version = static_cast<uint32_t>(revision - created + 1);
    effect.value = head;
    effect.changes = changes.bytes();
    AppendJob(&job, JobOf(revision, {effect}));
    REQUIRE(keyspace->ApplyPayload(*job.payloads.back()).ok());
  }
  // Returns the number of changes of element and garbage records.
  int64_t Flush() {
    job.may_use_format_6 = uses_format_6;
    REQUIRE(PersistEntries(&store, std::exchange(job, {}), false, nullptr).ok());
    stored = revision;
    return std::ranges::count_if(store.last_batch, [](const auto& one) { return one.first < "h"; });
  }
  Object* object() const { return keyspace->Logical(0)->table.Find(keyspace->Hash("q")); }
  ListObject* list() const { return ListOf(*object()); }
  void Trim() const {
    keyspace->ChangeMiddle(keyspace->Logical(0), object(),
                           [this] { list()->MakeRuns().DropMiddle(stored, 2, 1); });
  }
  Status Load(uint64_t ends) {
    if (list()->HasEnds(ends)) return Status::Ok();
    ListRead read = list()->runs()->MissingEnds(ends);
    read.generation = created;
    std::vector<StoredRecord> records;
    RETURN_IF_ERROR(ReadRecords(&store, {RecordKey("q")}, {}, &records, read));
    RETURN_IF_ERROR(records[0].status);
    keyspace->ChangeMiddle(keyspace->Logical(0), object(), [&] {
      auto& items = static_cast<ListObject&>(*records[0].collection);
      list()->runs()->FillMiddle(std::move(items.MakeRuns()));
    });
    return Status::Ok();
  }
  void CheckEnd(auto expected, bool backwards, uint64_t items) const {
    list()->Walk(backwards ? model.size() - 1 : 0, backwards, [&](const ListObject::Item& item) {
      REQUIRE((item.position == expected->first && item.value == expected->second));
      ++expected;
      return --items > 0;
    });
  }

  ManualClock clock{1'700'000'000'000};
  WatchedStore store;
  std::unique_ptr<Keyspace> keyspace;
  std::map<int64_t, std::string> model;
  PersistJob job;
  bool uses_format_6 = false;
  uint64_t revision = 0;
  uint64_t created = 0;
  uint64_t stored = 0;
};

TEST_CASE("the middle of a list leaves memory and comes back, whatever changes") {
  constexpr int64_t kGap = ListObject::kGap;
  int with_middle = 0;
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    StoredQueue queue;
    queue.uses_format_6 = seed % 3 != 0;
    const auto value = [&] {
      return std::to_string(rng.Next()) + std::string(rng.Below(seed * 200), 'v');
    };
    for (int64_t i = 0; i < 100; ++i) queue.Change(i * kGap, value());
    // Only after a change in the middle does a load need a flush.
    bool is_middle_stored = true;
    for (int step = 0; step < 600 && queue.model.size() > 1; ++step) {
      const int64_t first = queue.model.begin()->first;
      const int64_t last = queue.model.rbegin()->first;
      const int64_t any =
          std::next(queue.model.begin(), static_cast<int64_t>(rng.Below(queue.model.size())))
              ->first;
      const int64_t positions[] = {first,        last,        any,
                                   first - kGap, last + kGap, any + static_cast<int64_t>(seed % 2)};
      const uint64_t kind = rng.Below(6);
      const ListMiddle* const middle = queue.list()->middle();
      with_middle += middle != nullptr;
      is_middle_stored &= middle == nullptr || !middle->Has(positions[kind]);
      queue.Change(positions[kind], kind < 3 ? "" : value());
      if (rng.Chance(1, 10)) queue.Flush();
      if (rng.Chance(1, 4)) queue.Trim();
      REQUIRE(queue.list()->size() == queue.model.size());
      REQUIRE(queue.keyspace->has_cold() == (queue.list()->middle() != nullptr));
      if (!rng.Chance(1, 1 + seed / 2)) continue;
      if (!std::exchange(is_middle_stored, true)) queue.Flush();
      const uint64_t ends = rng.Chance(1, 3) ? kAllItems : 1 + rng.Below(20);
      REQUIRE(queue.Load(ends).ok());
      queue.CheckEnd(queue.model.begin(), false, ends);
      queue.CheckEnd(queue.model.rbegin(), true, ends);
      if (ends == kAllItems) REQUIRE(queue.keyspace->ColdBytes() == 0);
    }
  }
  CHECK(with_middle > 3000);
}

TEST_CASE("a follower's middle is trimmed, in part or whole, and read from runs or inline items") {
  constexpr int64_t kGap = ListObject::kGap;
  int with_middle = 0;
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    StoredQueue queue;
    queue.uses_format_6 = true;
    const int64_t step = seed % 4 == 0 ? kGap / 2 : kGap;
    const int64_t stored_items = seed % 2 == 0 ? 800 : 128;
    for (int64_t i = 0; i < stored_items; ++i) queue.Change(i * step, std::to_string(i));
    queue.Flush();
    for (int64_t i = 1; i < 130; ++i) queue.Change(-i * kGap, "front");
    for (int64_t i = 0; i < 130; ++i) queue.Change((stored_items + i) * kGap, "back");
    queue.Trim();
    with_middle += queue.list()->middle() != nullptr;
    for (int trims = seed % 3; trims > 0 && queue.model.size() > 1; --trims) {
      queue.TrimEnd(rng.Chance(1, 2), static_cast<int64_t>(1 + rng.Below(queue.model.size() - 1)));
      queue.Change(queue.model.begin()->first - kGap, "again");
      REQUIRE(queue.list()->size() == queue.model.size());
    }
    if (seed % 3 != 0) queue.Flush();
    REQUIRE(queue.Load(1 + rng.Below(300)).ok());
    REQUIRE(queue.Load(kAllItems).ok());
    queue.CheckEnd(queue.model.begin(), false, kAllItems);
    REQUIRE(queue.keyspace->ColdBytes() == 0);
  }
  CHECK(with_middle >= 100);
}

TEST_CASE("a middle follows the pops of a leader, and a missing item is corruption") {
  StoredQueue queue;
  for (int64_t i = 0; i < 1000; ++i) queue.Change(i * ListObject::kGap, "job");
  queue.Flush();
  queue.Trim();
  for (int64_t i = 0; i < 500; ++i) queue.Change(i * ListObject::kGap, "");
  CHECK(queue.list()->middle()->first == 500 * ListObject::kGap);
  queue.Flush();
  storage::StoreBatch damage;
  damage.Delete(ReadAll(&queue.store).begin()->first);
  REQUIRE(queue.store.Write(damage, false).ok());
  CHECK(queue.Load(kAllItems).code() == Code::kCorruption);
}

TEST_CASE("items that are pushed and popped between two flushes don't reach the store") {
  StoredQueue queue;
  for (int i = 0; i < 200; ++i) queue.Change(0, i % 2 == 0 ? "job" : "");
  CHECK(queue.Flush() == 0);
  queue.Change(0, "stays");
  queue.Change(1, "is overwritten");
  CHECK(queue.Flush() == 2);
  queue.Change(2, "stays");
  for (int i = 10; i < 200; ++i) queue.Change(i / 2, i % 2 == 0 ? "job" : "");
  queue.Change(1, "and deleted");
  queue.Change(1, "");
  CHECK(queue.Flush() == 2);
  queue.Start();
  queue.CheckEnd(queue.model.begin(), false, kAllItems);
}

}  // namespace
}  // namespace holdfast::data
