// The commands on arrays in a document.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "json/commands/change.h"
#include "json/commands/rows.h"
#include "json/text/parse.h"

namespace holdfast::json {
namespace {

// A negative index counts from the end. The result may be outside of the array.
int64_t FromStart(int64_t index, size_t size) {
  return index < 0 ? index + static_cast<int64_t>(size) : index;
}

// The same, within 0 and `most`.
size_t Clamped(int64_t index, size_t size, size_t most) {
  return std::min(static_cast<size_t>(std::max<int64_t>(FromStart(index, size), 0)), most);
}

// Inserts the arguments from `first` on; without an index, at the end.
void InsertArguments(Call& call, size_t first, std::optional<int64_t> index) {
  const Path path = call.PathAt(2);
  const size_t count = call.args.size() - first;
  Parsed items;
  for (const std::string_view argument : call.args.subspan(first)) {
    const Parsed item = Parse(argument, &call.work);
    items.text.append(items.text.empty() ? "" : ",").append(item.text);
    items.levels = std::max(items.levels, item.levels);
    CheckDocumentBytes(items.text.size());
  }
  const auto insert = [&](Change& change, const Match& array) {
    const size_t size = array.value.size();
    const size_t at = index.has_value() ? static_cast<size_t>(FromStart(*index, size)) : size;
    if (at > size) throw Error{"index out of bounds"};
    CheckLevels(array.levels + 1 + items.levels);
    change.Insert(array, at, items.text, count);
  };
  ChangeEach(call, path, Kind::kArray, insert,
             [&](Value array) { call.ReplyCount(array.size() + count); });
}

void Arrappend(Call& call) { InsertArguments(call, 3, std::nullopt); }

void Arrinsert(Call& call) { InsertArguments(call, 4, call.IntegerAt(3)); }

void Arrpop(Call& call) {
  call.CheckMostArguments(4);
  const int64_t index = call.IntegerAt(3, -1);
  const auto pop = [&](Change& change, const Match& array) {
    const size_t size = array.value.size();
    if (size > 0) change.RemoveItems(array, Clamped(index, size, size - 1), 1);
  };
  ChangeEach(call, call.PathAt(2), Kind::kArray, pop, [&](Value array) {
    const size_t size = array.size();
    if (size == 0) return call.reply.Null();
    call.ReplyText(array.Child({.index = Clamped(index, size, size - 1)}).value());
  });
}

void Arrtrim(Call& call) {
  const int64_t start = call.IntegerAt(3);
  const int64_t stop = call.IntegerAt(4);
  // The first item that stays, and how many do.
  const auto kept = [&](size_t size) {
    const size_t first = Clamped(start, size, size);
    const size_t end = size == 0 ? 0 : Clamped(stop, size, size - 1) + 1;
    return std::pair(first, std::max(first, end) - first);
  };
  const auto trim = [&](Change& change, const Match& array) {
    const size_t size = array.value.size();
    const auto [first, count] = kept(size);
    if (count == 0 && size > 0) return change.Set(array, "[]");
    change.RemoveItems(array, first + count, size - first - count);
    change.RemoveItems(array, 0, first);
  };
  ChangeEach(call, call.PathAt(2), Kind::kArray, trim,
             [&](Value array) { call.ReplyCount(kept(array.size()).second); });
}

void Arrlen(ReadCall& call) {
  call.CheckMostArguments(3);
  call.ReadEach(call.PathAt(2), Kind::kArray,
                [&call](Value array) { call.ReplyCount(array.size()); });
}

void Arrindex(ReadCall& call) {
  call.CheckMostArguments(6);
  Document wanted;
  CHECK(wanted.SetBase(Parse(call.args[3], &call.work).text));
  const int64_t start = call.IntegerAt(4);
  const int64_t stop = call.IntegerAt(5);
  call.ReadEach(call.PathAt(2), Kind::kArray, [&](Value array) {
    const size_t size = array.size();
    const size_t end = stop == 0 ? size : Clamped(stop, size, size);
    int64_t found = -1;
    const auto look = [&](const Step& step, Value item) {
      call.work.Step();
      if (step.index >= end) return false;
      if (!AreEqual(item, wanted.root(), Numbers::kByText, &call.work)) return true;
      found = static_cast<int64_t>(step.index);
      return false;
    };
    array.ForEach(look, Clamped(start, size, size));
    call.reply.Integer(found);
  });
}

constexpr Row kArrayRows[] = {
    Row("json.arrappend", Handler<Arrappend>, -4, kWrite | kDenyOom, kChangesKey, "1.0.0",
        "key path value [value ...]", "Adds items at the end of arrays in a document",
        "That of JSON.SET"),
    Row("json.arrinsert", Handler<Arrinsert>, -5, kWrite | kDenyOom, kChangesKey, "1.0.0",
        "key path index value [value ...]", "Adds items before an index of arrays in a document",
        "That of JSON.SET"),
    Row("json.arrpop", Handler<Arrpop>, -2, kWrite, kChangesKey, "1.0.0", "key [path [index]]",
        "Takes an item out of arrays in a document, by default the last", "That of JSON.GET"),
    Row("json.arrtrim", Handler<Arrtrim>, 5, kWrite, kChangesKey, "1.0.0", "key path start stop",
        "Keeps only a range of arrays in a document",
        "O(V + N) for V values visited and N items removed"),
    Row("json.arrlen", Handler<Arrlen>, -2, kReadonly, kReadsKey, "1.0.0", "key [path]",
        "Counts the items of arrays in a document", "O(V) for V values visited"),
    Row("json.arrindex", Handler<Arrindex>, -4, kReadonly, kReadsKey, "1.0.0",
        "key path value [start [stop]]", "Finds a value in arrays of a document",
        "O(V + N) for V values visited and N items compared"),
};

}  // namespace

commands::Rows ArrayRows() { return kArrayRows; }

}  // namespace holdfast::json
