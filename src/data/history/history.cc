#include "data/history/history.h"

#include <algorithm>

#include "base/hash.h"
#include "data/store/record.h"

namespace holdfast::data {
namespace {

constexpr std::string_view kMarksWord = "marks";

template <typename Number>
bool ReadNumberBelow(ByteReader* in, uint64_t end, Number* number) {
  uint64_t value;
  if (!in->ReadVarint(&value) || value >= end) return false;
  *number = static_cast<Number>(value);
  return true;
}

bool ReadHistory(ByteReader* in, History* history) {
  std::string_view prefix;
  if (!ReadNumberBelow(in, kOwnDatabase, &history->id) ||
      !ReadNumberBelow(in, kLogicalDatabases, &history->db) || !in->ReadLengthPrefixed(&prefix)) {
    return false;
  }
  history->prefix = prefix;
  history->is_numbered = HasHashTag(prefix);
  return in->ReadVarint(&history->keep_ms) && in->ReadVarint(&history->keep_bytes) &&
         in->ReadVarint(&history->begin) && ReadNumberBelow(in, INT64_MAX, &history->begin_ms) &&
         in->ReadVarint(&history->opened);
}

}  // namespace

bool HasHashTag(std::string_view prefix) { return HashTag(prefix).size() != prefix.size(); }

const History* HistoryTable::Of(uint32_t db, std::string_view name) const {
  const auto it =
      std::ranges::find_if(all, [&](const History& one) { return one.Covers(db, name); });
  return it == all.end() ? nullptr : &*it;
}

bool HistoryTable::HasAnyIn(uint32_t db) const {
  return std::ranges::any_of(all, [db](const History& one) { return one.db == db; });
}

void AppendHistoryTable(std::string* out, const HistoryTable& table) {
  AppendVarint(out, table.all.size());
  for (const History& history : table.all) {
    AppendVarint(out, history.id);
    AppendVarint(out, history.db);
    AppendLengthPrefixed(out, history.prefix);
    for (const uint64_t number : {history.keep_ms, history.keep_bytes, history.begin,
                                  static_cast<uint64_t>(history.begin_ms), history.opened}) {
      AppendVarint(out, number);
    }
  }
  AppendVarint(out, table.used_numbers.size());
  for (const auto& [slot, number] : table.used_numbers) {
    AppendVarint(out, slot);
    AppendVarint(out, number);
  }
}

bool ReadHistoryTable(ByteReader* in, HistoryTable* table) {
  size_t count;
  if (!ReadNumberBelow(in, kMaxHistories + 1, &count)) return false;
  for (; count > 0; --count) {
    History history;
    if (!ReadHistory(in, &history) || history.id < kDefaultDatabases) return false;
    const auto collides = [&history](const History& other) {
      return other.id == history.id || other.Covers(history.db, history.prefix) ||
             history.Covers(other.db, other.prefix);
    };
    if (std::ranges::any_of(table->all, collides)) return false;
    table->all.push_back(std::move(history));
  }
  if (!ReadNumberBelow(in, kSlots + 1, &count)) return false;
  for (; count > 0; --count) {
    uint16_t slot;
    if (!ReadNumberBelow(in, kSlots, &slot) ||
        table->used_numbers.lower_bound(slot) != table->used_numbers.end() ||
        !in->ReadVarint(&table->used_numbers[slot])) {
      return false;
    }
  }
  return true;
}

uint64_t HistoryMarks::BeginOf(const History& history) const {
  const auto it = begins.find(history.id);
  return std::max(history.begin, it == begins.end() ? 0 : it->second);
}

std::string HistoryMarks::Encode() const {
  std::string out(1, static_cast<char>(kRecordFormat));
  AppendVarint(&out, until);
  AppendVarint(&out, begins.size());
  for (const auto& [id, begin] : begins) {
    AppendVarint(&out, id);
    AppendVarint(&out, begin);
  }
  return out;
}

bool HistoryMarks::Decode(std::string_view bytes) {
  ByteReader in(bytes);
  uint8_t format;
  size_t count;
  if (!in.ReadByte(&format) || format != kRecordFormat || !in.ReadVarint(&until) ||
      !ReadNumberBelow(&in, kMaxHistories + 1, &count)) {
    return false;
  }
  begins.clear();
  for (; count > 0; --count) {
    uint32_t id;
    if (!ReadNumberBelow(&in, kOwnDatabase, &id) || !in.ReadVarint(&begins[id])) return false;
  }
  return in.empty();
}

std::string MarksName(uint16_t first_slot) {
  std::string name;
  AppendFixed16BE(&name, first_slot);
  return name.append(kMarksWord);
}

bool IsMarksName(std::string_view name) {
  return name.size() == sizeof(uint16_t) + kMarksWord.size() && name.ends_with(kMarksWord);
}

NameRange NameRange::OfPrefix(std::string_view prefix) {
  NameRange range{std::string(prefix), std::string(prefix)};
  std::string& to = *range.to;
  while (to.ends_with('\xff')) to.pop_back();
  if (to.empty()) {
    range.to.reset();
  } else {
    to.back() = static_cast<char>(static_cast<uint8_t>(to.back()) + 1);
  }
  return range;
}

NameRange NameRange::OfName(std::string_view name) {
  return {std::string(name), std::string(name) + '\0'};
}

}  // namespace holdfast::data
