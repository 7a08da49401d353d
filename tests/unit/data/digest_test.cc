#include "data/store/digest.h"

#include <set>

// Last, because of doctest.
#include "stores.h"

namespace holdfast::data {
namespace {

Digest DigestOf(std::shared_ptr<storage::Store> store) {
  return DigestReader(std::move(store)).Read([](uint64_t) { return Status::Ok(); }).value();
}

TEST_CASE("a digest depends neither on pieces nor on garbage") {
  const std::string old(2000, 'a');
  const std::string value(1000, 'b');
  std::set<Digest> digests;
  for (const size_t piece_bytes : {0U, 10U, 77U}) {
    const auto store = std::make_shared<WatchedStore>();
    for (PersistJob job : {JobOf(1, {PutOf("k", old, 5)}), JobOf(2, {PutOf("k", value, 6)})}) {
      job.piece_bytes = piece_bytes;
      REQUIRE(PersistEntries(store.get(), job, true, nullptr).ok());
    }
    digests.insert(DigestOf(store));
  }
  CHECK(digests.size() == 1);
}

TEST_CASE("a digest covers names, values, meta data and the elements of live collections") {
  const auto store = std::make_shared<WatchedStore>();
  std::set<Digest> seen;
  const auto changes = [&](const std::string& key, const std::string& value) {
    storage::StoreBatch batch;
    batch.Put(key, value);
    REQUIRE(store->Write(batch, false).ok());
    return seen.insert(DigestOf(store)).second;
  };
  Meta meta = PutOf("k", "", 5).meta;
  const auto record = [&meta](const std::string& value) {
    std::string bytes;
    AppendMeta(&bytes, meta);
    return bytes + value;
  };
  CHECK(changes(RecordKey("k"), record("a")));
  CHECK(changes(RecordKey("k"), record("b")));
  CHECK(changes(RecordKey("k", 1), record("b")));
  CHECK(!changes(RecordKey("k", 99), record("of a flushed database")));
  meta.expire_at_ms = 4711;
  CHECK(changes(RecordKey("k"), record("b")));
  meta.type = ObjectType::kList;
  CHECK(changes(RecordKey("k"), record("")));
  for (const uint64_t generation : {4U, 5U, 6U}) {
    std::string prefix;
    AppendElementPrefix(&prefix, KeySlot("k"), 0, generation);
    CHECK(changes(prefix + "x", "1") == (generation == meta.created));
    CHECK(changes(prefix + "x", "2") == (generation == meta.created));
  }
}

}  // namespace
}  // namespace holdfast::data
