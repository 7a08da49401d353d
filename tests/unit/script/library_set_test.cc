// The libraries that a node knows, from the records of the meta group, and where a leader looks for
// a function whose name is taken.
#include "script/libraries.h"

#include <algorithm>
#include <atomic>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/hash.h"
#include "base/numbers.h"
#include "base/rng.h"
#include "data/effect.h"
#include "data/keyspace.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::script {
namespace {

// Functions by library. The names of functions are in lower case here.
using FunctionsByLibrary = std::map<std::string, std::set<std::string>>;

// One change of one library; without functions it is deleted.
struct LibraryChange {
  std::string library;
  std::set<std::string> functions;
  uint64_t revision = 0;
};

Library Make(const LibraryChange& change, bool upper_case) {
  Library library;
  library.name = change.library;
  library.code = "#!lua name=" + change.library + "\n-- " + std::to_string(change.revision);
  for (std::string name : change.functions) {
    if (upper_case) name[0] = 'F';
    library.functions.push_back({name, std::nullopt, 0});
  }
  return library;
}

void Make(const LibraryChange& change, FunctionsByLibrary* loaded) {
  if (change.functions.empty()) {
    loaded->erase(change.library);
  } else {
    (*loaded)[change.library] = change.functions;
  }
}

std::string PayloadOf(const std::vector<LibraryChange>& changes) {
  std::string payload;
  data::AppendPayloadHeader(&payload);
  for (const LibraryChange& change : changes) {
    const std::string key = LibraryKey(change.library);
    const std::string value = EncodeLibrary(Make(change, change.revision % 2 == 0));
    data::Effect effect;
    effect.kind = change.functions.empty() ? data::EffectKind::kDelete : data::EffectKind::kPut;
    effect.slot = KeySlot(key);
    effect.key = key;
    effect.value = value;
    effect.meta.version = 1;
    effect.meta.revision = effect.meta.created = change.revision;
    data::AppendEffect(&payload, effect);
  }
  return payload;
}

std::string HolderOf(const FunctionsByLibrary& loaded, const std::string& function) {
  for (const auto& [library, functions] : loaded) {
    if (functions.contains(function)) return library;
  }
  return {};
}

struct KnownLibraries {
  std::atomic<uint64_t> revision{0};
  int told = 0;
  Libraries libraries{&revision, [this] { ++told; }};
  uint64_t index = 0;

  void Commit(const std::vector<LibraryChange>& changes) {
    libraries.OnCommitted({.position = {0, ++index, 0},
                           .payload = std::make_shared<const std::string>(PayloadOf(changes))});
  }

  void RequireEqual(const FunctionsByLibrary& committed,
                    const std::vector<std::string>& functions) {
    const auto set = libraries.Present();
    size_t count = 0;
    for (const auto& [name, all] : committed) {
      const auto* library = set->libraries.Find(name);
      REQUIRE(library != nullptr);
      REQUIRE((*library)->functions.size() == all.size());
      REQUIRE(set->Has(**library));
      count += all.size();
    }
    REQUIRE(libraries.count() == committed.size());
    REQUIRE(libraries.functions() == count);
    for (const std::string& function : functions) {
      const std::string holder = HolderOf(committed, function);
      const LibrarySet::Found* found = set->Find(function);
      REQUIRE((found == nullptr) == holder.empty());
      if (found == nullptr) continue;
      REQUIRE(found->library->name == holder);
      REQUIRE(ToLower(found->library->functions[found->function].name) == function);
    }
  }
};

// Leaders load, replace and delete at random, give functions from library to library, and lose what
// isn't committed; entries hold one change or several.
TEST_CASE("what is committed is known, and whoever has a function is found") {
  Rng rng(1);
  std::vector<std::string> functions;
  for (int i = 0; i < 12; ++i) functions.push_back("f" + std::to_string(i));
  for (int world = 0; world < 30; ++world) {
    KnownLibraries known;
    FunctionsByLibrary committed;
    FunctionsByLibrary present;  // with what isn't committed
    std::deque<std::vector<LibraryChange>> entries;
    uint64_t revision = 0;
    for (int step = 0; step < 400; ++step) {
      if (!entries.empty() && rng.Chance(1, 2)) {
        known.Commit(entries.front());
        for (const LibraryChange& change : entries.front()) Make(change, &committed);
        REQUIRE(known.revision == entries.front().back().revision);
        entries.pop_front();
        known.RequireEqual(committed, functions);
      } else if (rng.Chance(1, 40)) {
        // Another node leads, whose clock may be behind, and then this one again.
        entries.clear();
        present = committed;
        if (rng.Chance(1, 2)) revision = known.revision;
      } else {
        std::vector<LibraryChange> entry;
        for (uint64_t n = 1 + rng.Below(3); n > 0; --n) {
          LibraryChange change{"l" + std::to_string(rng.Below(8)), {}, ++revision};
          present.erase(change.library);
          for (uint64_t m = rng.Below(4); m > 0; --m) {
            const std::string& function = functions[rng.Below(functions.size())];
            if (HolderOf(present, function).empty()) change.functions.insert(function);
          }
          Make(change, &present);
          if (!change.functions.empty()) {
            known.libraries.NotePut(Make(change, rng.Chance(1, 2)), change.revision);
          }
          entry.push_back(std::move(change));
        }
        entries.push_back(std::move(entry));
      }
      for (const std::string& function : functions) {
        const std::vector<std::string> names = known.libraries.MayHave(function);
        REQUIRE(names.size() <= 2);
        const std::string holder = HolderOf(present, function);
        const bool is_found = std::find(names.begin(), names.end(), holder) != names.end();
        REQUIRE((holder.empty() || is_found));
      }
    }
  }
}

TEST_CASE("a state that replaces all others") {
  const ManualClock clock(0);
  data::Keyspace::Options options;
  options.clock = &clock;
  data::Keyspace keyspace(options);
  const std::vector<LibraryChange> changes = {{"a", {"f0", "f1"}, 5}, {"b", {"f2"}, 6}};
  REQUIRE(keyspace.ApplyPayload(PayloadOf(changes)).ok());
  KnownLibraries known;
  known.Commit({{"a", {"f2"}, 1}, {"c", {"f3"}, 2}});
  const auto before = known.libraries.Present();
  const uint64_t generation = known.libraries.generation();
  known.libraries.OnReplaced(keyspace);
  const std::vector<std::string> functions = {"f0", "f1", "f2", "f3"};
  known.RequireEqual({{"a", {"f0", "f1"}}, {"b", {"f2"}}}, functions);
  CHECK(known.revision == 6);
  CHECK(known.told == 2);
  CHECK(known.libraries.generation() != generation);
  // Whoever has the former set goes on with it.
  REQUIRE(before->Find("F2") != nullptr);
  CHECK(before->Find("F2")->library->name == "a");
}

}  // namespace
}  // namespace holdfast::script
