#include "data/objects/list_object.h"

#include <algorithm>
#include <array>
#include <bit>
#include <memory>
#include <vector>

#include "base/bytes.h"
#include "base/check.h"

namespace holdfast::data {
namespace {

constexpr uint64_t kSignBit = uint64_t{1} << 63;
// Each use of a short list looks at all its items, and each change may copy them.
constexpr size_t kMostShortItems = 32;
constexpr size_t kMostShortBytes = 1024;

// The positions of pushed items become small numbers: the low bits, which are zero there, go to the
// top, and the sign to the bottom.
constexpr int kGapBits = std::countr_zero(uint64_t{ListObject::kGap});
uint64_t PackPosition(int64_t position) {
  const auto low = static_cast<uint64_t>(position) % ListObject::kGap;
  const int64_t gaps = position >> kGapBits;
  return low << (64 - kGapBits) | static_cast<uint64_t>(gaps < 0 ? ~gaps * 2 + 1 : gaps * 2);
}

int64_t UnpackPosition(uint64_t packed) {
  const uint64_t half = packed << kGapBits >> (kGapBits + 1);
  const uint64_t gaps = packed % 2 == 1 ? ~half : half;
  return static_cast<int64_t>(gaps << kGapBits | packed >> (64 - kGapBits));
}

// REQUIRES: these bytes are a position.
int64_t PositionOf(std::string_view element) {
  int64_t position;
  CHECK(ListObject::DecodePosition(element, &position));
  return position;
}

}  // namespace

std::string ListObject::EncodePosition(int64_t position) {
  std::string element;
  // Negative numbers sort below the others.
  AppendFixed64BE(&element, static_cast<uint64_t>(position) ^ kSignBit);
  return element;
}

bool ListObject::DecodePosition(std::string_view element, int64_t* position) {
  if (element.size() != sizeof(uint64_t)) return false;
  *position = static_cast<int64_t>(LoadFixed64BE(&element.front()) ^ kSignBit);
  return true;
}

size_t ListObject::MemoryBytes() const {
  return sizeof *this + (runs() ? runs()->MemoryBytes() : form_.packed().MemoryBytes());
}

void ListObject::SetHead(std::string_view head) {
  if (middle() == nullptr) return;
  uint64_t count;
  CHECK(DecodeCount(head, &count));
  runs()->SetSize(count);
}

ListObject::Packed ListObject::ReadPacked(std::string_view bytes, size_t begin) {
  ByteReader in(bytes.substr(begin));
  uint64_t position;
  std::string_view value;
  CHECK(in.ReadVarint(&position) && in.ReadLengthPrefixed(&value));
  return {begin, bytes.size() - in.rest().size(), {UnpackPosition(position), value}};
}

ListObject::Packed ListObject::FindPacked(int64_t position) const {
  const std::string_view bytes = form_.packed().bytes();
  size_t begin = 0;
  while (begin < bytes.size()) {
    const Packed packed = ReadPacked(bytes, begin);
    if (packed.item.position == position) return packed;
    if (packed.item.position > position) break;
    begin = packed.end;
  }
  return {begin, begin, {}};
}

ListRuns& ListObject::MakeRuns() {
  if (runs() != nullptr) return *runs();
  auto all = std::make_unique<ListRuns>();
  Walk(0, /*backwards=*/false, [&all](const Item& item) {
    all->Put(item);
    return true;
  });
  form_.Extend(std::move(all));
  return *runs();
}

void ListObject::Put(std::string_view element, std::string_view value,
                     const CollectionOptions& /*options*/) {
  const int64_t position = PositionOf(element);
  if (runs() != nullptr || size() == kMostShortItems ||
      form_.packed().bytes().size() + value.size() > kMostShortBytes) {
    return MakeRuns().Put({position, value});
  }
  char entry[2 * kMostVarintBytes + kMostShortBytes];
  char* const value_at = PutVarint(PutVarint(entry, PackPosition(position)), value.size());
  const Packed old = FindPacked(position);
  form_.packed().Replace(old.begin, old.end, {entry, std::ranges::copy(value, value_at).out});
}

bool ListObject::Delete(std::string_view element) {
  int64_t position;
  if (!DecodePosition(element, &position)) return false;
  if (runs() != nullptr) return runs()->Delete(position);
  const Packed old = FindPacked(position);
  if (old.begin == old.end) return false;
  form_.packed().Replace(old.begin, old.end, {});
  return true;
}

void ListObject::Trim(std::string_view first, std::string_view last) {
  MakeRuns().Trim(PositionOf(first), PositionOf(last));
}

std::optional<std::string_view> ListObject::Find(std::string_view element) const {
  int64_t position;
  if (!DecodePosition(element, &position)) return std::nullopt;
  if (runs() != nullptr) return runs()->Find(position);
  const Packed packed = FindPacked(position);
  return packed.begin == packed.end ? std::nullopt : std::optional(packed.item.value);
}

void ListObject::ForEach(
    const std::function<void(std::string_view element, std::string_view value)>& visit) const {
  Walk(0, false, [&visit](const Item& item) {
    visit(EncodePosition(item.position), item.value);
    return true;
  });
}

ListObject::Item ListObject::At(uint64_t index) const {
  CHECK(index < size() && HasEnds(1));
  Item found;
  const bool is_last_of_runs = runs() != nullptr && index + 1 == size();
  Walk(index, /*backwards=*/is_last_of_runs, [&found](const Item& item) {
    found = item;
    return false;
  });
  return found;
}

void ListObject::Walk(uint64_t index, bool backwards,
                      absl::FunctionRef<bool(const Item& item)> visit) const {
  if (runs() != nullptr) return runs()->Walk(index, backwards, visit);
  if (index >= size()) return;
  const std::string_view bytes = form_.packed().bytes();
  std::array<size_t, kMostShortItems> begins;
  begins[0] = 0;
  for (size_t i = 0; i < index; ++i) begins[i + 1] = ReadPacked(bytes, begins[i]).end;
  Packed packed = ReadPacked(bytes, begins[index]);
  while (visit(packed.item) && (backwards ? index > 0 : packed.end < bytes.size())) {
    packed = ReadPacked(bytes, backwards ? begins[--index] : packed.end);
  }
}

void ListObject::Insert(uint64_t index, std::string_view value, ElementChanges* changes) const {
  const int64_t before = At(index - 1).position;
  const int64_t after = At(index).position;
  const int64_t middle = before + (after - before) / 2;
  if (middle != before) return changes->Put(EncodePosition(middle), value);
  // The items of a range are spread evenly in it. A range twice as large may have only half as many
  // items more, so it has room for longer, and ten thousand items that come at one place move about
  // ten others each (M. Bender et al., "Two simplified algorithms for maintaining order in a list",
  // 2002).
  constexpr double kMoreItems = 1.5;
  double most = 1;
  int64_t first = 0;
  int64_t length = 1;
  uint64_t begin = index;  // the items in the range
  uint64_t end = index;
  do {
    CHECK(length <= INT64_MAX / 4);
    length *= 2;
    most *= kMoreItems;
    first = after & -length;
    Walk(end, false, [&](const Item& item) {
      if (item.position - first >= length) return false;
      ++end;
      return true;
    });
    Walk(begin - 1, true, [&](const Item& item) {
      if (item.position < first) return false;
      --begin;
      return true;
    });
  } while (static_cast<double>(end - begin + 1) > most);
  std::vector<std::string_view> values;
  Walk(begin, false, [&](const Item& item) {
    changes->Delete(EncodePosition(item.position));
    values.push_back(item.value);
    return values.size() < end - begin;
  });
  values.insert(values.begin() + static_cast<ptrdiff_t>(index - begin), value);
  const int64_t step = length / static_cast<int64_t>(values.size());
  int64_t position = first + step / 2;
  for (const std::string_view each : values) {
    changes->Put(EncodePosition(position), each);
    position += step;
  }
}

}  // namespace holdfast::data
