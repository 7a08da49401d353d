#include "dispatch/session_context.h"

#include <algorithm>

#include "base/numbers.h"
#include "config/config.h"
#include "dispatch/gather.h"
#include "partition/context.h"

namespace holdfast::engine {

void SessionContext::ErrorArity() {
  reply.Error("ERR wrong number of arguments for '" + FullName(command) + "' command");
}

void SessionContext::ErrorUnknownSubcommand() {
  const std::string_view container = command.parent.empty() ? command.name : command.parent;
  reply.Error("ERR unknown subcommand or wrong number of arguments for '" +
              std::string(args.size() > 1 ? args[1].substr(0, 128) : "") + "'. Try " +
              ToUpper(container) + " HELP.");
}

bool SessionContext::ParseInt(size_t i, int64_t* value, std::string_view error) {
  if (i < args.size() && ParseInt64(args[i], value)) return true;
  Error(error);
  return false;
}

bool SessionContext::ReplyTooLong(size_t begin) {
  const uint64_t limit = std::min(ExecContext::kMaxRepeatedBytes, core.config().MostReplyBytes());
  if (reply.out()->size() - begin <= limit) return false;
  reply.out()->resize(begin);
  reply.out()->shrink_to_fit();
  Error(kReplyTooLong);
  return true;
}

ReplyAddress SessionContext::Defer() {
  const ReplyAddress address = DeferReplyOnly();
  client.HoldUntilReply(address.slot);
  return address;
}

ReplyAddress SessionContext::DeferReplyOnly() {
  return {core.number(), client.id, ReserveReply(&client)};
}

}  // namespace holdfast::engine
