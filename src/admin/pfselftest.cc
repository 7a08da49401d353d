// PFSELFTEST, which touches no key.
#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include "admin/rows.h"
#include "base/numbers.h"
#include "data/objects/hyperloglog.h"
#include "dispatch/session_context.h"

namespace holdfast::commands {
namespace {

// Adds numbers to a sparse and to a dense HyperLogLog: both have to hold the same registers, and
// estimates have to be within four times the standard error.
void Pfselftest(engine::SessionContext& ctx) {
  constexpr uint64_t kElements = uint64_t{1} << 15;
  constexpr double kStandardError = 0.0081;  // 1.04 / sqrt(16384)
  constexpr size_t kNoLimit = 2 * data::kHllRegisters;
  std::string sparse = data::EncodeHll(data::HllRegisters{}, /*may_be_sparse=*/true, kNoLimit, 0);
  std::string dense = data::EncodeHll(data::HllRegisters{}, /*may_be_sparse=*/false, 0, 0);
  std::vector<data::HllUpdate> updates;
  for (uint64_t element = 1; element <= kElements; ++element) {
    updates.push_back(data::HllUpdateOf(std::to_string(element)));
    if (data::DenseHllRegister(dense, updates.back().index) < updates.back().rank) {
      const data::HllPatch patch = data::PatchDenseHll(dense, updates.back());
      dense.replace(patch.offset, patch.bytes.size(), patch.bytes);
    }
    const bool is_power_of_two = (element & (element - 1)) == 0;
    if (!is_power_of_two) continue;
    bool changed;
    data::HllRegisters of_sparse{};
    data::HllRegisters of_dense{};
    if (!data::IsSparseHll(sparse) || !data::AddToSparseHll(updates, kNoLimit, &sparse, &changed) ||
        !data::MergeHll(sparse, &of_sparse) || !data::MergeHll(dense, &of_dense) ||
        of_sparse != of_dense) {
      ctx.Error("ERR TESTFAILED registers differ after " + std::to_string(element) + " elements");
      return;
    }
    updates.clear();
    const auto exact = static_cast<double>(element);
    const auto estimate = static_cast<double>(data::EstimateHll(of_dense));
    if (std::abs(estimate - exact) > std::max(1.0, 4 * kStandardError * exact)) {
      ctx.Error("ERR TESTFAILED " + std::to_string(element) + " elements are estimated as " +
                FormatDouble(estimate));
      return;
    }
  }
  ctx.reply.Ok();
}

constexpr Row kPfselftestRows[] = {
    Row("pfselftest", Pfselftest, 1, kAdmin, "2.8.9", "",
        "Checks this server's HyperLogLog code against known counts", "O(1), but slow"),
};

}  // namespace

Rows PfselftestRows() { return kPfselftestRows; }

}  // namespace holdfast::commands
