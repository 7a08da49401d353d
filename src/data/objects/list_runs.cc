#include "data/objects/list_runs.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "data/objects/tight.h"

namespace holdfast::data {
namespace {

// How far a position is behind another, which may be more than an int64_t holds.
uint64_t Distance(int64_t from, int64_t to) {
  return static_cast<uint64_t>(to) - static_cast<uint64_t>(from);
}

// How far an item that isn't a run's first is behind the one before it.
uint64_t PackedDistance(int64_t from, int64_t to) {
  const uint64_t distance = Distance(from, to);
  return distance == ListRuns::kGap ? 0 : distance;
}

}  // namespace

size_t ListRuns::MemoryBytes() const {
  // A tree keeps its nodes two thirds full or more.
  return sizeof *this + runs_.size() * sizeof(Runs::value_type) * 3 / 2 + run_bytes_;
}

// ---- In a run

[[gnu::always_inline]] inline ListRuns::Packed ListRuns::Read(const Run& run, size_t begin,
                                                              int64_t before) {
  ByteReader in(std::string_view(run.bytes).substr(begin));
  Packed packed;
  packed.begin = begin;
  packed.before = before;
  uint64_t distance;
  CHECK(in.ReadVarint(&distance));
  if (distance == 0 && begin > 0) distance = kGap;
  packed.length_at = run.bytes.size() - in.rest().size();
  CHECK(in.ReadLengthPrefixed(&packed.item.value));
  packed.end = run.bytes.size() - in.rest().size();
  packed.item.position = static_cast<int64_t>(static_cast<uint64_t>(before) + distance);
  return packed;
}

ListRuns::Packed ListRuns::ReadLast(const Run& run) {
  Packed packed = Read(run, run.last_begin, 0);
  if (packed.begin == 0) {
    packed.before = run.first;
  } else {
    const auto distance = static_cast<uint64_t>(packed.item.position);
    packed.before = static_cast<int64_t>(static_cast<uint64_t>(run.last) - distance);
  }
  packed.item.position = run.last;
  return packed;
}

// Items can only be read forwards, and each RPOP comes here.
size_t ListRuns::BeginBefore(const Run& run, size_t end) {
  const char* const bytes = run.bytes.data();
  for (size_t at = 0;;) {
    // As a rule both varints are single bytes.
    const uint16_t varints = LoadFixed16BE(bytes + at);
    const bool is_short = (varints & 0x8080) == 0;
    const size_t step = is_short ? 2 + (varints & 0xff) : Read(run, at, 0).end - at;
    // Over items of one size the processor runs ahead, without waiting for each length.
    do {
      if (at + step == end) return at;
      at += step;
    } while (is_short && LoadFixed16BE(bytes + at) == varints);
  }
}

ListRuns::Packed ListRuns::Seek(const Run& run, int64_t position) {
  if (position == run.last) return ReadLast(run);
  Packed packed;
  packed.before = run.first;
  if (position < run.last) {
    do {
      packed = Read(run, packed.end, packed.before);
      if (packed.item.position >= position) return packed;
      packed.before = packed.item.position;
    } while (true);
  }
  packed.begin = packed.end = run.bytes.size();
  packed.before = run.last;
  return packed;
}

void ListRuns::Splice(Run* run, const Packed& next, const Item& item) {
  const bool is_first = next.begin == 0;
  const bool is_last = next.begin == run->bytes.size();
  // The item's distance and length, and the new distance of the next one.
  char varints[3 * kMostVarintBytes];
  char* const own_end =
      PutVarint(PutVarint(varints, is_first ? 0 : PackedDistance(next.before, item.position)),
                item.value.size());
  char* const end =
      is_last ? own_end : PutVarint(own_end, PackedDistance(item.position, next.item.position));
  const size_t added = static_cast<size_t>(end - varints) + item.value.size();
  const size_t replaced = is_last ? 0 : next.length_at - next.begin;
  if (is_last) {
    run->last_begin = static_cast<uint32_t>(next.begin);
  } else {
    // The last item begins behind what is put in front of it.
    const size_t item_bytes = added - static_cast<size_t>(end - own_end);
    run->last_begin +=
        static_cast<uint32_t>(next.begin == run->last_begin ? item_bytes : added - replaced);
  }
  char* const value =
      std::copy(varints, own_end, SpliceTight(&run->bytes, next.begin, replaced, added));
  std::copy(own_end, end, std::copy(item.value.begin(), item.value.end(), value));
  if (is_first) run->first = item.position;
  if (is_last) run->last = item.position;
  ++run->count;
}

void ListRuns::Append(Run* run, const Item& item) {
  Packed end;
  end.begin = end.end = run->bytes.size();
  end.before = run->last;
  Splice(run, end, item);
}

void ListRuns::Overwrite(Run* run, const Packed& old, std::string_view value) {
  std::string bytes;
  AppendLengthPrefixed(&bytes, value);
  if (old.begin != run->last_begin) {
    run->last_begin += static_cast<uint32_t>(bytes.size() - (old.end - old.length_at));
  }
  ReplaceTight(&run->bytes, old.length_at, old.end - old.length_at, bytes);
}

void ListRuns::Erase(Run* run, const Packed& old) {
  std::string bytes;
  size_t end = old.end;
  if (old.end < run->bytes.size()) {
    const Packed next = Read(*run, old.end, old.item.position);
    if (old.begin == 0) {
      AppendVarint(&bytes, 0);
      run->first = next.item.position;
    } else {
      AppendVarint(&bytes, PackedDistance(old.before, next.item.position));
    }
    end = next.length_at;
    if (next.begin == run->last_begin) {
      run->last_begin = static_cast<uint32_t>(old.begin);
    } else {
      run->last_begin -= static_cast<uint32_t>(end - old.begin - bytes.size());
    }
  } else if (run->count > 1) {
    run->last_begin = static_cast<uint32_t>(BeginBefore(*run, old.begin));
    run->last = old.before;
  }
  ReplaceTight(&run->bytes, old.begin, end - old.begin, bytes);
  --run->count;
}

bool ListRuns::HasRoom(const Run& run, size_t value_bytes) {
  constexpr size_t kMostOfVarints = 20;
  return run.count < kRunItems && run.bytes.size() + value_bytes + kMostOfVarints <= kRunBytes;
}

bool ListRuns::IsRegular(const Run& run) {
  Packed packed;
  packed.item.position = run.first;
  while (packed.end < run.bytes.size()) {
    packed = Read(run, packed.end, packed.item.position);
    if (packed.item.position % kGap != 0) return false;
  }
  return true;
}

// ---- Among runs

ListRuns::Runs::const_iterator ListRuns::RunOf(int64_t position) const {
  // Pushes and pops need no search.
  if (position <= (*runs_.begin())->last) return runs_.begin();
  if (const auto last = std::prev(runs_.end()); position >= (*last)->first) return last;
  const auto after = runs_.upper_bound(position);
  return after == runs_.begin() ? after : std::prev(after);
}

void ListRuns::Count(int64_t position, int by) {
  size_ += by;
  if (gap_ != nullptr && position < gap_->middle.first) gap_->before += by;
}

void ListRuns::InsertRun(const Item& item) {
  auto run = std::make_unique<Run>();
  run->revision = revision_;
  // A long list of small items will fill it, and would copy it at each of some twenty size classes.
  constexpr size_t kManyRuns = 32;
  if (runs_.size() >= kManyRuns && size_ >= runs_.size() * kRunItems / 2 &&
      (item.position < FirstPosition() || item.position > LastPosition())) {
    run->bytes.reserve(SizeClass(std::min(kRunBytes, (item.value.size() + 2) * kRunItems + 1)) - 1);
  }
  Append(run.get(), item);
  run_bytes_ += run->MemoryBytes();
  runs_.insert(std::move(run));
}

void ListRuns::Put(const Item& item) {
  const std::string_view value = item.value;
  if (gap_ != nullptr && gap_->middle.Has(item.position)) {
    gap_->middle.is_regular &= item.position % kGap == 0;
    return;
  }
  auto at = runs_.empty() ? runs_.cend() : RunOf(item.position);
  if (at != runs_.cend() && IsAcross(**at, item.position)) ++at;
  if (at == runs_.cend() || IsAcross(**at, item.position)) {
    InsertRun(item);
    return Count(item.position, 1);
  }
  Run* run = at->get();
  run->revision = revision_;
  const Packed next = Seek(*run, item.position);
  const bool at_end = next.begin == run->bytes.size();
  if (!at_end && next.item.position == item.position) {
    run_bytes_ -= run->MemoryBytes();
    Overwrite(run, next, value);
    run_bytes_ += run->MemoryBytes();
  } else {
    Count(item.position, 1);
    // At an end of a full run another one takes it: runs of a list that only grows stay full, and a
    // queue moves nothing.
    if (!HasRoom(*run, value.size()) && (at_end || next.begin == 0)) {
      const auto next_run = std::next(at);
      if (!at_end || next_run == runs_.end() || IsAcross(**next_run, item.position) ||
          !HasRoom(**next_run, value.size())) {
        InsertRun(item);
        return;
      }
      run = next_run->get();
      run->revision = revision_;
      run_bytes_ -= run->MemoryBytes();
      Splice(run, Seek(*run, item.position), item);
      run_bytes_ += run->MemoryBytes();
      return;
    }
    run_bytes_ -= run->MemoryBytes();
    Splice(run, next, item);
    run_bytes_ += run->MemoryBytes();
  }
  if (run->count > kRunItems || (run->bytes.size() > kRunBytes && run->count > 1)) Split(run);
}

void ListRuns::Split(Run* run) {
  CHECK(run->count > 1);
  run_bytes_ -= run->MemoryBytes();
  // The first item stays, the last one goes.
  auto second = std::make_unique<Run>();
  Packed at = Read(*run, 0, run->first);
  uint32_t kept = 1;
  while (kept + 1 < run->count && at.end < run->bytes.size() / 2) {
    at = Read(*run, at.end, at.item.position);
    ++kept;
  }
  const size_t cut = at.end;
  const int64_t last = at.item.position;
  const Packed next = Read(*run, cut, last);
  second->first = next.item.position;
  second->revision = revision_;
  second->last = run->last;
  second->count = run->count - kept;
  AppendVarint(&second->bytes, 0);
  if (run->last_begin > next.begin) {
    const size_t moved_by = next.length_at - second->bytes.size();
    second->last_begin = static_cast<uint32_t>(run->last_begin - moved_by);
  }
  second->bytes.append(run->bytes, next.length_at);
  run->bytes.resize(cut);
  run->bytes.shrink_to_fit();
  run->last = last;
  run->last_begin = static_cast<uint32_t>(at.begin);
  run->count = kept;
  run_bytes_ += run->MemoryBytes() + second->MemoryBytes();
  runs_.insert(std::move(second));
}

void ListRuns::NoteGone(Runs::const_iterator next) {
  if (next != runs_.end()) (*next)->revision = revision_;
  if (next != runs_.begin()) (*std::prev(next))->revision = revision_;
}

void ListRuns::Trim(int64_t first, int64_t last) {
  auto at = runs_.empty() ? runs_.cend() : RunOf(first);
  if (at != runs_.cend() && (*at)->last < first) ++at;
  while (at != runs_.cend() && (*at)->first <= last) {
    Run& run = **at;
    Run rest;
    if (run.first < first || run.last > last) {
      rest.bytes.reserve(run.bytes.size());
      Packed packed;
      packed.item.position = run.first;
      while (packed.end < run.bytes.size()) {
        packed = Read(run, packed.end, packed.item.position);
        if (packed.item.position < first || packed.item.position > last) Append(&rest, packed.item);
      }
    }
    Count(run.first, static_cast<int>(rest.count) - static_cast<int>(run.count));
    run_bytes_ -= run.MemoryBytes();
    if (rest.count == 0) {
      at = runs_.erase(at);
      continue;
    }
    run = std::move(rest);
    run.revision = revision_;
    run_bytes_ += run.MemoryBytes();
    ++at;
  }
  NoteGone(at);
  if (gap_ != nullptr) NarrowMiddle(first, last);
}

bool ListRuns::Delete(int64_t position) {
  if (gap_ != nullptr && gap_->middle.Has(position)) {
    NarrowMiddle(position, position);
    return true;
  }
  if (runs_.empty()) return false;
  const auto at = RunOf(position);
  Run* run = at->get();
  const Packed old = Seek(*run, position);
  if (old.begin == run->bytes.size() || old.item.position != position) return false;
  run_bytes_ -= run->MemoryBytes();
  Erase(run, old);
  run->revision = revision_;
  Count(position, -1);
  if (run->count == 0) {
    NoteGone(runs_.erase(at));
    return true;
  }
  run_bytes_ += run->MemoryBytes();
  // Neighbours that have become small join, the one behind first.
  if (run->count > kRunItems / 2 || run->bytes.size() > kRunBytes / 2) return true;
  if (!TryJoin(at) && at != runs_.begin()) TryJoin(std::prev(at));
  return true;
}

bool ListRuns::TryJoin(Runs::const_iterator at) {
  Run* run = at->get();
  if (++at == runs_.end()) return false;
  const Run& next = **at;
  if (run->count + next.count > kRunItems / 2 || IsAcross(next, run->first)) return false;
  if (run->bytes.size() + next.bytes.size() > kRunBytes / 2) return false;
  run_bytes_ -= run->MemoryBytes() + next.MemoryBytes();
  const Packed first = Read(next, 0, next.first);
  const size_t seam = run->bytes.size();
  AppendVarint(&run->bytes, PackedDistance(run->last, next.first));
  run->last_begin = static_cast<uint32_t>(
      next.last_begin == 0 ? seam : run->bytes.size() + next.last_begin - first.length_at);
  run->bytes.append(next.bytes, first.length_at);
  run->revision = revision_;
  run->last = next.last;
  run->count += next.count;
  run_bytes_ += run->MemoryBytes();
  runs_.erase(at);
  return true;
}

std::optional<std::string_view> ListRuns::Find(int64_t position) const {
  if (runs_.empty()) return std::nullopt;
  const Run& run = **RunOf(position);
  const Packed packed = Seek(run, position);
  if (packed.begin == run.bytes.size() || packed.item.position != position) return std::nullopt;
  return packed.item.value;
}

void ListRuns::Walk(uint64_t index, bool backwards,
                    absl::FunctionRef<bool(const Item& item)> visit) const {
  if (index >= size()) return;
  if (gap_ != nullptr && index >= gap_->before) {
    CHECK(index >= gap_->before + gap_->middle.count);
    index -= gap_->middle.count;
  }
  // The run, and which of its items; from the nearer end.
  auto at = runs_.begin();
  if (index < size_ / 2) {
    for (; index >= (*at)->count; ++at) index -= (*at)->count;
  } else {
    uint64_t from_end = size_ - 1 - index;
    at = std::prev(runs_.end());
    for (; from_end >= (*at)->count; --at) from_end -= (*at)->count;
    index = (*at)->count - 1 - from_end;
  }
  absl::InlinedVector<Item, kRunItems> behind;  // of a run, when it is walked backwards
  while (true) {
    const Run& run = **at;
    Packed packed;
    packed.before = run.first;
    behind.clear();
    // Often only the last one is wanted.
    if (backwards && index + 1 == run.count && !visit(ReadLast(run).item)) return;
    for (uint32_t i = 0; i < run.count; ++i) {
      if (backwards && (i > index || i + 1 == run.count)) break;
      packed = Read(run, packed.end, packed.before);
      packed.before = packed.item.position;
      if (backwards) {
        behind.push_back(packed.item);
      } else if (i >= index && !visit(packed.item)) {
        return;
      }
    }
    for (size_t i = behind.size(); i > 0; --i) {
      if (!visit(behind[i - 1])) return;
    }
    if (backwards ? at == runs_.begin() : std::next(at) == runs_.end()) {
      CHECK(!IsAcross(run, backwards ? INT64_MIN : INT64_MAX));
      return;
    }
    backwards ? --at : ++at;
    CHECK(!IsAcross(run, (*at)->first));
    index = backwards ? (*at)->count - 1 : 0;
  }
}

}  // namespace holdfast::data
