#include "etcd/rights.h"

#include <algorithm>

#include "engine/engine.h"
#include "etcd/connection.h"
#include "etcd/roles.h"

namespace holdfast::etcd {
namespace {

template <typename Request>
bool AllowsReading(const Call& call, const Request& request) {
  const data::NameRange names = NamesOf(call.prefix(), request);
  return Allows(call, request.range_end().empty() ? "get" : "range", &names, engine::kMayRead);
}

}  // namespace

bool Allows(const Call& call, std::string_view command, const data::NameRange* names,
            uint8_t access) {
  if (call.user()->unrestricted()) return true;
  const engine::CommandTable& table = call.core().engine().commands();
  const size_t bar = command.find('|');
  std::vector<std::string_view> args = {command.substr(0, bar)};
  const engine::Command* row = table.Find(args[0]);
  if (bar != std::string_view::npos) {
    row = table.FindSubcommand(*row, args.emplace_back(command.substr(bar + 1)));
  }
  if (call.user()->selectors().front().IsDisabled(*row)) return false;
  const auto allows = [&](const engine::AclSelector& selector) {
    if (!CheckCommand(selector, {row, args, 0}).allowed()) return false;
    if (names == nullptr) return true;
    return names->to == names->from + '\0' ? selector.AllowsKey(names->from, access)
                                           : selector.AllowsPrefix(CommonPrefix(*names), access);
  };
  if (std::ranges::any_of(call.user()->selectors(), allows)) return true;
  if (names == nullptr) return row->has(engine::kAboutSession) && !RolesOf(*call.user()).empty();
  return RolesAllow(call.core().access().users(), *call.user(), call.prefix(), *names, access);
}

bool Allows(const Call& call, const pb::RangeRequest& request) {
  return call.user()->unrestricted() || AllowsReading(call, request);
}

bool Allows(const Call& call, const pb::PutRequest& request) {
  if (call.user()->unrestricted()) return true;
  const data::NameRange names = NamesOf(call.prefix(), request.key(), "");
  return Allows(call, "set", &names, engine::kMayWrite) &&
         (!request.prev_kv() || Allows(call, "get", &names, engine::kMayRead));
}

bool Allows(const Call& call, const pb::DeleteRequest& request) {
  if (call.user()->unrestricted()) return true;
  const data::NameRange names = NamesOf(call.prefix(), request);
  return Allows(call, "del", &names, engine::kMayWrite) &&
         (!request.prev_kv() || AllowsReading(call, request));
}

bool Allows(const Call& call, const pb::TxnRequest& request) {
  if (call.user()->unrestricted()) return true;
  const auto allows = [&call](const pb::Operation& operation) {
    if (operation.has_request_range()) return Allows(call, operation.request_range());
    if (operation.has_request_put()) return Allows(call, operation.request_put());
    if (operation.has_request_txn()) return Allows(call, operation.request_txn());
    return Allows(call, operation.request_delete_range());
  };
  const auto allows_compare = [&call](const pb::Compare& one) { return AllowsReading(call, one); };
  return std::ranges::all_of(request.compare(), allows_compare) &&
         std::ranges::all_of(request.success(), allows) &&
         std::ranges::all_of(request.failure(), allows);
}

void Deny(Call& call) {
  call.core().access().LogRefusal(call.connection(), call.user()->name(), call.path());
  call.Finish(kDenied);
}

}  // namespace holdfast::etcd
