#include "data/objects/set_object.h"

#include "base/bytes.h"
#include "base/check.h"
#include "base/numbers.h"

namespace holdfast::data {
namespace {

class IntegerText {
 public:
  explicit IntegerText(int64_t value) : size_(FormatInt64(value, bytes_)) {}
  std::string_view view() const { return {bytes_, size_}; }

 private:
  char bytes_[20];
  size_t size_;
};

static_assert(sizeof(SetObject) == sizeof(Collection) + sizeof(IntegerArray) + sizeof(void*));

}  // namespace

size_t SetObject::MemoryBytes() const {
  size_t bytes = sizeof *this + integers_.MemoryBytes();
  bytes +=
      table() != nullptr ? sizeof(Table) + table()->MemoryBytes() : form_.packed().MemoryBytes();
  if (expiries() != nullptr) bytes += expiries()->MemoryBytes();
  return bytes;
}

std::pair<size_t, size_t> SetObject::FindPacked(std::string_view member) const {
  const std::string_view bytes = form_.packed().bytes();
  for (ByteReader in(bytes); !in.empty();) {
    const size_t begin = bytes.size() - in.rest().size();
    std::string_view name;
    CHECK(in.ReadLengthPrefixed(&name));
    if (IsSameName(name, member)) return {begin, bytes.size() - in.rest().size()};
  }
  return {bytes.size(), bytes.size()};
}

void SetObject::PutPacked(std::string_view member) {
  const auto [begin, end] = FindPacked(member);
  std::string entry;
  AppendLengthPrefixed(&entry, member);
  form_.packed().Replace(begin, end, entry);
}

void SetObject::Put(std::string_view member, std::string_view value,
                    const CollectionOptions& options) {
  CHECK(value.empty());
  const EncodingLimits& limits = options.Limits();
  if (int64_t integer = 0; is_array_ && ParseInt64(member, &integer)) {
    if (integers_.Contains(integer)) return;
    if (integers_.size() < limits.set_integers.load(std::memory_order_relaxed)) {
      integers_.Insert(integer);
      return;
    }
    was_large_ = true;
  }
  const uint64_t most = limits.set_entries.load(std::memory_order_relaxed);
  was_large_ = was_large_ || size() > most || (size() == most && !Contains(member)) ||
               member.size() > limits.set_bytes.load(std::memory_order_relaxed);
  if (was_large_ && table() == nullptr) BecomeTable(options.hash_seed);
  if (table() != nullptr) {
    table()->Put(member, {});
    return;
  }
  if (std::exchange(is_array_, false)) {
    for (size_t i = 0; i < integers_.size(); ++i) PutPacked(IntegerText(integers_[i]).view());
    integers_.Clear();
  }
  PutPacked(member);
}

void SetObject::BecomeTable(uint64_t hash_seed) {
  auto all = std::make_unique<Table>(hash_seed);
  Scan(0, SIZE_MAX, [&all](std::string_view member) { all->Put(member, {}); });
  form_.Extend(std::move(all));
  integers_.Clear();
  is_array_ = false;
}

void SetObject::SetExpiry(std::string_view member, int64_t at_ms,
                          const CollectionOptions& options) {
  if (table() == nullptr) {
    if (at_ms == 0) return;
    was_large_ = is_array_ && size() > options.Limits().set_entries.load(std::memory_order_relaxed);
    BecomeTable(options.hash_seed);
  }
  SetExpiryIn(&table()->expiries, options.hash_seed, member, at_ms);
}

bool SetObject::Delete(std::string_view member) {
  if (table() != nullptr) return table()->Delete(member);
  if (int64_t integer; is_array_) return ParseInt64(member, &integer) && integers_.Erase(integer);
  const auto [begin, end] = FindPacked(member);
  form_.packed().Replace(begin, end, {});
  return begin != end;
}

bool SetObject::Contains(std::string_view member) const {
  if (table() != nullptr) return table()->Find(member) != nullptr;
  if (int64_t integer; is_array_)
    return ParseInt64(member, &integer) && integers_.Contains(integer);
  const auto [begin, end] = FindPacked(member);
  return begin != end;
}

void SetObject::ForEach(
    const std::function<void(std::string_view member, std::string_view value)>& visit) const {
  // SIZE_MAX: all in one go.
  Scan(0, SIZE_MAX, [&visit](std::string_view member) { visit(member, {}); });
}

uint64_t SetObject::Scan(uint64_t cursor, size_t count,
                         absl::FunctionRef<void(std::string_view member)> visit) const {
  if (table() != nullptr) {
    return table()->Scan(cursor, count, [visit](const Element& element) { visit(element.key()); });
  }
  for (size_t i = 0; i < integers_.size(); ++i) visit(IntegerText(integers_[i]).view());
  std::string_view member;
  for (ByteReader in(form_.packed().bytes()); in.ReadLengthPrefixed(&member);) visit(member);
  return 0;
}

std::string SetObject::Random(Rng* rng) const {
  CHECK(size() > 0);
  if (table() != nullptr) return std::string(table()->Random(rng).key());
  const uint64_t index = rng->Below(size());
  if (is_array_) return std::string(IntegerText(integers_[index]).view());
  ByteReader in(form_.packed().bytes());
  std::string_view member;
  for (uint64_t i = 0; i <= index; ++i) CHECK(in.ReadLengthPrefixed(&member));
  return std::string(member);
}

}  // namespace holdfast::data
