#include "data/objects/journal.h"

#include <map>
#include <string>
#include <utility>

#include "json/document/document.h"
#include "json/document/document_type.h"

// Last, because doctest's CHECK replaces the one of base/check.h.
#undef CHECK
#include <doctest/doctest.h>

namespace holdfast::json {
namespace {

// A document in memory, and the records that a store would have of it.
struct Stored {
  Document document;
  std::map<std::string, std::string> records;
  std::string head;
  size_t logged_bytes = 0;

  explicit Stored(std::string base) {
    data::JournalChange change(kDocumentType, nullptr);
    change.Replace(std::move(base));
    Commit(std::move(change));
  }
  void Apply(const Edit& edit) {
    data::JournalChange change(kDocumentType, &document);
    change.Add(edit.Encode());
    Commit(std::move(change));
  }
  void Commit(data::JournalChange change) {
    const size_t bytes = change.Preview([](size_t) {})->Base().size();
    const auto elements = std::move(change).Finish(bytes, [](size_t) {});
    const auto apply = [this](const data::ElementChange& one) {
      if (one.is_delete) {
        REQUIRE(document.Delete(one.element));
        records.erase(std::string(one.element));
      } else {
        document.Put(one.element, records[std::string(one.element)] = one.value, {});
      }
      return Status::Ok();
    };
    REQUIRE(data::ForEachChange(elements.changes.bytes(), apply).ok());
    logged_bytes += elements.changes.bytes().size();
    document.SetHead(head = elements.head);
    REQUIRE(document.Head() == head);
  }
  // Empty when loading would fail.
  std::string Load() const {
    Document loaded;
    loaded.SetHead(head);
    for (const auto& [element, value] : records) loaded.Put(element, value, {});
    return loaded.Head() == head ? loaded.Base() : "";
  }
};

std::string Padded() { return R"({"n":0,"pad":")" + std::string(10'000, 'x') + "\"}"; }

TEST_CASE("a journal stays within twice the size of its value") {
  Stored stored(Padded());
  for (int i = 0; i < 1000; ++i) {
    stored.Apply({Edit::Kind::kSet, "\"n\"", std::to_string(i)});
    REQUIRE(stored.records.size() <= 10'000 / 64);
    REQUIRE(stored.Load() == stored.document.Base());
  }
  CHECK(stored.logged_bytes < 1000 * 120);
  stored.Apply({Edit::Kind::kSet, "\"pad\"", Quote(std::string(1000, 'y'))});
  CHECK(stored.records.size() == 1);
  CHECK(stored.document.MemoryBytes() < 1500);
}

TEST_CASE("a journal with a missing or damaged record doesn't load") {
  Stored stored(Padded());
  for (const char* text : {"1", "2"}) stored.Apply({Edit::Kind::kSet, "\"n\"", text});
  const auto whole = stored.records;
  REQUIRE(whole.size() == 3);
  for (const auto& record : whole) {
    stored.records = whole;
    stored.records[record.first].resize(3);
    CHECK(stored.Load().empty());
    stored.records.erase(record.first);
    CHECK(stored.Load().empty());
  }
}

TEST_CASE("stored edits keep their meaning") {
  using std::string_view_literals::operator""sv;
  Document document;
  REQUIRE(document.SetBase(R"({"a":[1,2,3],"b":"x"})"));
  REQUIRE(document.ApplyEdit("s\3\"c\"\1{}"sv));
  REQUIRE(document.ApplyEdit("i\10\"a\"\0\0\0\0\3\2[],5"sv));
  REQUIRE(document.ApplyEdit("r\10\"a\"\0\0\0\0\0\2"sv));
  REQUIRE(document.ApplyEdit("a\3\"b\"\1\"y\""sv));
  CHECK(document.Base() == R"({"a":[3,[],5],"b":"xy","c":{}})");
}

}  // namespace
}  // namespace holdfast::json
