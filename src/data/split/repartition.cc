#include "data/split/repartition.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/fields.h"
#include "data/effect.h"

namespace holdfast::data {
namespace {

constexpr std::string_view kSealWord = "ends";

std::string NameInSlot(uint16_t slot, std::string_view word) {
  std::string name;
  AppendFixed16BE(&name, slot);
  return name.append(word);
}

bool FollowEachOther(const std::vector<Share>& shares) {
  for (size_t i = 0; i < shares.size(); ++i) {
    if (shares[i].first > shares[i].last || shares[i].last >= kSlots) return false;
    if (i > 0 && shares[i].first != shares[i - 1].last + 1) return false;
  }
  return !shares.empty();
}

}  // namespace

bool Repartition::HasParent(uint32_t group) const {
  return std::ranges::find(parents, group, &Share::id) != parents.end();
}

bool Repartition::IsSound() const {
  return parents.size() + children.size() <= 3 && FollowEachOther(parents) &&
         FollowEachOther(children) && parents.front().first == children.front().first &&
         parents.back().last == children.back().last;
}

std::string SealName(uint16_t first_slot) { return NameInSlot(first_slot, kSealWord); }

bool IsSealName(std::string_view name) {
  return name.size() == sizeof(uint16_t) + kSealWord.size() && name.ends_with(kSealWord);
}

std::string DeclinedName(uint16_t first_slot) { return NameInSlot(first_slot, "declines"); }

std::string EncodeSeal(const SealRecord& seal) {
  std::string value(1, static_cast<char>(kRecordFormat));
  AppendFields(&value, seal);
  return value;
}

std::optional<SealRecord> DecodeSeal(std::string_view value) {
  ByteReader in(value);
  uint8_t format;
  SealRecord seal;
  if (!in.ReadByte(&format) || format != kRecordFormat || !ReadFields(&in, &seal) || !in.empty() ||
      !seal.repartition.IsSound() || seal.receipts_ms.size() != seal.repartition.parents.size()) {
    return std::nullopt;
  }
  return seal;
}

std::optional<SealRecord> SealIn(std::string_view payload) {
  std::optional<SealRecord> seal;
  if (payload.find(kSealWord) == std::string_view::npos) return seal;
  // Whoever applies the entry finds what is damaged.
  (void)ForEachEffect(payload, [&seal](const Effect& effect) {
    if (effect.database == kOwnDatabase && IsSealName(effect.key)) seal = DecodeSeal(effect.value);
    return Status::Ok();
  });
  return seal;
}

}  // namespace holdfast::data
