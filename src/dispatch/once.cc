// ONCE: what stands in front of a command is taken off, and the command runs under a name. The
// partition knows by that whether it ran before (partition/reply/receipts.h).
#include <string>
#include <vector>

#include "dispatch/dispatcher.h"
#include "dispatch/gather.h"
#include "engine/client/client_request.h"
#include "engine/core.h"
#include "request/errors.h"
#include "request/once.h"

namespace holdfast::engine {
namespace {

constexpr std::string_view kOnceAlone =
    "ERR ONCE without a command comes right behind MULTI; otherwise the command follows: ONCE id "
    "[PX milliseconds] command [arg ...]";
constexpr std::string_view kOnceInMulti =
    "ERR in a transaction ONCE stands alone, as the first command behind MULTI, and covers all";

// Why ONCE can't be taken as it stands; empty when it can.
std::string WhyNotOnce(const Client& client, const Command& once, Args args, OncePrefix* prefix) {
  if (!client.unrestricted && client.core->access().MustAuthenticate(client)) {
    return "NOAUTH Authentication required.";
  }
  if (!ArityFits(once, args.size())) {
    return "ERR wrong number of arguments for 'once' command";
  }
  if (const std::string_view error = ParseOnce(args, prefix); !error.empty()) {
    return std::string(error);
  }
  const bool alone = args.size() == prefix->arguments;
  if (client.in_multi && !alone) return std::string(kOnceInMulti);
  if (alone && (!client.in_multi || !client.queued.empty())) return std::string(kOnceAlone);
  return {};
}

}  // namespace

Dispatched DispatchOnce(Client* client, const Command& once, Args args) {
  const auto refuse = [client](const Command& command, std::string_view error) {
    Reject(client, &command, error);
    AfterRequest(client, &command);
    return Dispatched::kDone;
  };
  OncePrefix prefix;
  if (const std::string error = WhyNotOnce(*client, once, args, &prefix); !error.empty()) {
    return refuse(once, error);
  }
  if (args.size() == prefix.arguments) return DispatchTo(client, once, args);
  args = args.subspan(prefix.arguments);
  const Command* command = Resolve(client, args);
  if (command == nullptr) {
    AfterRequest(client, nullptr);
    return Dispatched::kDone;
  }
  if (!ArityFits(*command, args.size())) return DispatchTo(client, *command, args);
  if (!MayRunOnce(*command)) return refuse(*command, kOnceOnKeys);
  std::vector<int>& keys = client->key_positions;
  keys.clear();
  // Arguments that make no sense are for the handler to refuse.
  if (!FindKeys(*command, args, &keys)) return DispatchTo(client, *command, args);
  if (keys.empty()) return refuse(*command, kOnceOnKeys);
  // What only reads may run any number of times.
  if (!command->may_write()) return DispatchTo(client, *command, args);
  OnceNamer namer(prefix, UserOfOnce(*client));
  namer.Add({command, args, client->db}, keys);
  Once name;
  if (namer.Finish(&name)) client->once = &name;
  const Dispatched dispatched = DispatchTo(client, *command, args);
  client->once = nullptr;
  return dispatched;
}

}  // namespace holdfast::engine
