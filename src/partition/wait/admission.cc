#include "partition/wait/admission.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "partition/partition.h"

namespace holdfast::engine {

bool MayWrite(std::span<const Request> requests) {
  return std::any_of(requests.begin(), requests.end(),
                     [](const Request& request) { return request.command->may_write(); });
}

Admission Partition::Admit(const Origin& origin, std::span<const Request> requests,
                           bool passes_script) const {
  Admission admission =
      AdmitInOrder(origin, requests, passes_script ? Company::kScript : Company::kLongCommand);
  if (!has_latches() || !admission.runs()) return admission;
  admission.behind = latches_.ObstacleOf(requests, origin.has_all);
  // Don't queue behind a stuck transaction: Execute answers TRYAGAIN instead.
  if (admission.behind.has_value() && !latches_.IsStuck(admission.behind->id)) {
    admission.verdict = Admission::Verdict::kWithValues;
    admission.origin = origin.Name();
  }
  return admission;
}

Admission Partition::AdmitInOrder(const Origin& origin, std::span<const Request> requests,
                                  Company company) const {
  using Verdict = Admission::Verdict;
  const bool passes_script = company == Company::kScript;
  // A request that waits for values has to run before its client's later ones. So these line up
  // behind it, also while a script keeps it from running.
  const bool behind_values = !values_.loads().empty() && values_.loads().Waits(origin.Name());
  const bool may_have_to_wait = !runs_.idle() && !passes_script && !behind_values;
  // What a client has among the loads is earlier than what it has in the line. Two rules keep that
  // so: no request leaves the loads for the line, and none passes the line to get to the loads.
  const auto after_run = [&](std::string name) -> Admission {
    if (!values_.loads().Runs(origin)) return {Verdict::kAfterRun, std::move(name)};
    return {.verdict = Verdict::kAfterRun, .origin = origin.Name(), .keeps_place = true};
  };
  if (may_have_to_wait) {
    std::optional<std::string> name = runs_.WaitsInLine(origin);
    if (name.has_value()) return after_run(std::move(*name));
  }
  if (behind_values && !passes_script && !runs_.line().empty()) return after_run(origin.Name());
  if (!ready()) {
    // An earlier request that waits for its turn is refused first.
    return behind_values ? Admission{Verdict::kWithValues, origin.Name()}
                         : Admission{Verdict::kRefuse};
  }
  if (may_have_to_wait && (company == Company::kNone ? runs_.suspended() && !runs_.runs_alone()
                                                     : !runs_.MayRunBeside(origin, requests))) {
    return after_run(origin.Name());
  }
  Admission admission;
  // Clients of this core wait in their sessions (CoreState::Overloaded); here wait those of other
  // cores and nodes. The meta group's few writes may be what helps.
  if (!behind_values && !passes_script && !is_meta_ && host_->StoreIsBehind() &&
      MayWrite(requests)) {
    return {.verdict = Verdict::kWithValues, .origin = origin.Name(), .for_store = true};
  }
  if (keyspace_->has_cold()) {
    for (const Request& request : requests) values_.AddMissing(request, &admission.missing);
  }
  if (!behind_values && !passes_script && admission.missing.empty()) {
    for (const Request& request : requests) {
      if (keyspace_->Logical(request.db)->element_expiries.empty()) continue;
      values_.AddExpiring(request, &admission.missing);
    }
    admission.for_expiry = !admission.missing.empty();
  }
  // Behind an earlier request it is too soon to line up: it asks again when its turn has come.
  if (!behind_values && admission.missing.empty() && requests.size() == 1) {
    admission.copied_bytes = values_.CopyWithoutRoom(requests[0]);
  }
  if (behind_values || !admission.missing.empty() || admission.copied_bytes != 0) {
    admission.verdict = Verdict::kWithValues;
    admission.origin = origin.Name();
  }
  return admission;
}

void Partition::Hold(Admission admission, HeldRequest request) {
  CHECK(admission.waits());
  if (admission.behind.has_value()) {
    return latches_.Wait(*admission.behind, std::move(admission.origin), std::move(request));
  }
  if (admission.verdict == Admission::Verdict::kWithValues) {
    return values_.Hold(std::move(admission), std::move(request));
  }
  if (admission.keeps_place) request = values_.HoldForTurn(admission.origin, std::move(request));
  runs_.line().Add(std::move(request), std::move(admission.origin));
}

}  // namespace holdfast::engine
