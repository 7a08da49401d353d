#include "partition/admission.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// What requests are held by until the store has caught up (partition/value_loads.h). No record has
// this name.
constexpr std::string_view kRoomInStore = "room";

bool MayWrite(std::span<const Request> requests) {
  return std::any_of(requests.begin(), requests.end(),
                     [](const Request& request) { return request.command->may_write(); });
}

}  // namespace

Admission Partition::Admit(const Origin& origin, std::span<const Request> requests,
                           bool passes_script) const {
  using Verdict = Admission::Verdict;
  // A request that waits for values has to run before its client's later ones. So these line up
  // behind it, also while a script keeps it from running.
  const bool behind_values = !loads_.empty() && loads_.Waits(origin.Name());
  const bool may_have_to_wait = !passes_script && !behind_values;
  if (may_have_to_wait) {
    std::optional<std::string> name = runs_.WaitsInLine(origin);
    if (name.has_value()) return {Verdict::kAfterRun, std::move(*name)};
  }
  if (!ready()) return {Verdict::kRefuse};
  if (may_have_to_wait && !runs_.MayRunBeside(origin, requests)) {
    return {Verdict::kAfterRun, origin.Name()};
  }
  Admission admission;
  // Clients of this core wait in their sessions (Core::Overloaded); here wait those of other cores
  // and nodes. The meta group's few writes may be what helps.
  if (!behind_values && !passes_script && evictable_ && host_->StoreIsBehind() &&
      MayWrite(requests)) {
    return {.verdict = Verdict::kWithValues, .origin = origin.Name(), .for_store = true};
  }
  if (keyspace_->has_cold()) {
    for (const Request& request : requests) AddMissing(request, &admission.missing);
  }
  // Behind an earlier request it is too soon to line up: it asks again when its turn has come.
  if (!behind_values && admission.missing.empty() && requests.size() == 1) {
    admission.copied_bytes = CopyWithoutRoom(requests[0]);
  }
  if (behind_values || !admission.missing.empty() || admission.copied_bytes != 0) {
    admission.verdict = Verdict::kWithValues;
    admission.origin = origin.Name();
  }
  return admission;
}

void Partition::Hold(Admission admission, HeldRequest request) {
  CHECK(admission.waits());
  if (admission.verdict == Admission::Verdict::kAfterRun) {
    return runs_.line().Add(std::move(request), std::move(admission.origin));
  }
  std::vector<ColdValue> fresh;
  if (admission.for_store) admission.missing = {{std::string(kRoomInStore), 0, 0}};
  const bool for_room = admission.copied_bytes != 0;
  if (for_room) admission.missing = {{copies_.Join(admission.copied_bytes), 0, 0}};
  loads_.Hold(std::move(admission.origin), std::move(request), std::move(admission.missing),
              &fresh);
  if (for_room) {
    FlushForCopies();
  } else if (!admission.for_store) {
    RequestValues(std::move(fresh));
  }
}

void Partition::StoreCaughtUp() {
  if (!loads_.IsLoading(std::string(kRoomInStore))) return;
  loads_.Loaded(std::string(kRoomInStore));
  loads_.Run();
}

}  // namespace holdfast::engine
