#include <algorithm>

#include "admin/info/info_rows.h"
#include "admin/info/info_sections.h"
#include "admin/services.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/numbers.h"

namespace holdfast::commands {
std::string HumanBytes(uint64_t bytes) {
  if (bytes < 1024) return std::to_string(bytes) + "B";
  constexpr std::string_view kUnits = "KMGTP";
  double value = static_cast<double>(bytes) / 1024;
  size_t unit = 0;
  while (value >= 1024 && unit + 1 < kUnits.size()) {
    value /= 1024;
    ++unit;
  }
  return fmt::format("{:.2f}{}", value, kUnits[unit]);
}

std::string RunId(const engine::Engine& engine) {
  const storage::Identity& identity = engine.identity();
  std::string id = fmt::format("{:016x}{:016x}", identity.node_id, identity.boot);
  id += fmt::format("{:08x}", static_cast<uint32_t>(Hash64(id, 0)));
  return id;
}

int64_t LastSaveSeconds(engine::Core& core) {
  const engine::Engine& engine = core.engine();
  return std::max(ServicesOf(engine).save.last_file_s.load(), engine.start_s());
}

std::string Shown(const InfoValue& value) {
  struct Show {
    std::string operator()(int64_t number) const { return std::to_string(number); }
    std::string operator()(uint64_t number) const { return std::to_string(number); }
    std::string operator()(Decimal number) const {
      return fmt::format("{:.{}f}", number.value, number.digits);
    }
    std::string operator()(const std::string& text) const { return text; }
    std::string operator()(const Lines& lines) const { return lines.text; }
  };
  return std::visit(Show(), value);
}

std::string Join(std::span<const PartitionRow> rows, const PartitionReport& partition) {
  std::string text;
  for (const PartitionRow& row : rows) {
    if (row.field.empty()) continue;
    if (!text.empty()) text += ',';
    text.append(row.field).append("=").append(Shown(row.get(partition)));
  }
  return text;
}

std::string ShortPercentile(double percentile) {
  std::string text = fmt::format("{:f}", percentile);
  text.erase(text.find_last_not_of('0') + 1);
  if (text.back() == '.') text.pop_back();
  return text;
}

}  // namespace holdfast::commands
