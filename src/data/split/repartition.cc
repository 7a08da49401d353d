#include "data/split/repartition.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/fields.h"
#include "data/effect.h"

namespace holdfast::data {
namespace {

constexpr std::string_view kEndWord = "ends";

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

bool Succession::HasAncestor(uint32_t group) const {
  return std::ranges::find(ancestors, group, &Share::id) != ancestors.end();
}

bool Succession::IsSound() const {
  return ancestors.size() + heirs.size() <= 3 && FollowEachOther(ancestors) &&
         FollowEachOther(heirs) && ancestors.front().first == heirs.front().first &&
         ancestors.back().last == heirs.back().last;
}

std::string EndName(uint16_t first_slot) { return NameInSlot(first_slot, kEndWord); }

bool IsEndName(std::string_view name) {
  return name.size() == sizeof(uint16_t) + kEndWord.size() && name.ends_with(kEndWord);
}

std::string DeclinedName(uint16_t first_slot) { return NameInSlot(first_slot, "declines"); }

std::string EncodeEnd(const End& end) {
  std::string value(1, static_cast<char>(kRecordFormat));
  AppendFields(&value, end);
  return value;
}

std::optional<End> DecodeEnd(std::string_view value) {
  ByteReader in(value);
  uint8_t format;
  End end;
  if (!in.ReadByte(&format) || format != kRecordFormat || !ReadFields(&in, &end) || !in.empty() ||
      !end.succession.IsSound() || end.receipts_ms.size() != end.succession.ancestors.size()) {
    return std::nullopt;
  }
  return end;
}

std::optional<End> EndIn(std::string_view payload) {
  std::optional<End> end;
  if (payload.find(kEndWord) == std::string_view::npos) return end;
  // Whoever applies the entry finds what is damaged.
  (void)ForEachEffect(payload, [&end](const Effect& effect) {
    if (effect.database == kOwnDatabase && IsEndName(effect.key)) end = DecodeEnd(effect.value);
    return Status::Ok();
  });
  return end;
}

}  // namespace holdfast::data
