#include "http/health.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "etcd/port.h"
#include "http/ask.h"

namespace holdfast::http {
namespace {

using engine::Core;

// What one core says of itself.
struct Room {
  bool on_disk = false;
  bool in_memory = false;
  std::string etcd_prefix;  // of the usual keyspace; empty without an etcd-port
};

Room RoomOf(Core& core) {
  return {!core.DiskIsFull() && core.engine().writes_without_room() == 0, core.evictor().MayWrite(),
          core.config().etcd_port == 0 ? "" : etcd::PrefixOf(core.config(), "default")};
}

std::string Busy(int64_t ms) {
  return "one of them has been busy for " + std::to_string(ms) + " ms";
}

// Why the command isn't answered; empty: it is.
std::string WhyFails(engine::Engine& engine, int64_t ms, std::vector<std::string> command) {
  const std::optional<std::string> fault = AskEngine<std::string>(
      engine, ms,
      [command = std::move(command)](Core& first, const std::function<void(std::string)>& answer) {
        const auto asker = std::make_shared<engine::InternalClient>(&first);
        asker->Call(command, [&first, asker, answer](const resp::Reply& reply) {
          answer(reply.is_error() ? reply.string : std::string());
          // Not inside its own call.
          first.RunAfter(0, [asker] {});
        });
      });
  return fault.value_or("no answer in time");
}

}  // namespace

std::vector<HealthCheck> CheckLiveness(engine::Engine& engine, int64_t ms) {
  const bool all_turn =
      AskEngine<bool>(engine, ms, [](Core& first, const std::function<void(bool)>& answer) {
        first.engine().Gather<bool>(
            first, [](Core&) { return true; },
            [answer](const std::vector<bool>&) { answer(true); });
      }).has_value();
  return {{"cores", all_turn ? "" : Busy(ms)}};
}

std::vector<HealthCheck> CheckReadiness(engine::Engine& engine, int64_t ms) {
  const std::optional<std::vector<Room>> rooms = AskEngine<std::vector<Room>>(
      engine, ms, [](Core& first, const std::function<void(std::vector<Room>)>& answer) {
        first.engine().Gather<Room>(first, RoomOf,
                                    [answer](std::vector<Room> all) { answer(std::move(all)); });
      });
  std::vector<HealthCheck> checks = {{"cores", rooms.has_value() ? "" : Busy(ms)}};
  if (!rooms.has_value()) return checks;
  const auto have = [&rooms](bool Room::*room) {
    return std::all_of(rooms->begin(), rooms->end(), [room](const Room& one) { return one.*room; });
  };
  // What other health checks ask, too.
  checks.push_back({"leaders", WhyFails(engine, ms, {"cluster", "ready"})});
  checks.push_back({"disk", have(&Room::on_disk) ? "" : "writes are refused: it is nearly full"});
  checks.push_back(
      {"memory", have(&Room::in_memory) ? "" : "writes are refused: maxmemory is reached"});
  if (const std::string& prefix = rooms->front().etcd_prefix; !prefix.empty()) {
    const std::string fault = WhyFails(engine, ms, {"etcd", "txnread", prefix, ""});
    checks.push_back({"etcd", etcd::IsNotMade(fault) ? "" : fault});
  }
  return checks;
}

bool AllPassed(const std::vector<HealthCheck>& checks) {
  return std::all_of(checks.begin(), checks.end(),
                     [](const HealthCheck& check) { return check.fault.empty(); });
}

std::string Describe(const std::vector<HealthCheck>& checks) {
  std::string text;
  for (const HealthCheck& check : checks) {
    text += check.fault.empty() ? "[+]" : "[-]";
    text += check.name;
    text += check.fault.empty() ? " ok" : " failed: " + check.fault;
    text += '\n';
  }
  return text;
}

}  // namespace holdfast::http
