#include "script/session_call.h"

#include <algorithm>

#include "base/numbers.h"
#include "config/config.h"
#include "dispatch/gather.h"
#include "engine/client/client.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/partition.h"
#include "partition/wait/counted_copies.h"
#include "request/errors.h"
#include "script/call.h"

namespace holdfast::script {
namespace {

// A script can't wait, but its reply does: until all entries so far are at a majority.
uint64_t CopiesAtReply(engine::ExecContext& context) {
  engine::Partition& partition = context.partition();
  context.DependsOnAll();
  const size_t voters = partition.replica()->group().membership().voters.size();
  return std::max<uint64_t>(partition.waits().CopiesOf(context.LastIndex()),
                            engine::CountedVoters(*partition.host(), voters / 2));
}

class ScriptClient final : public engine::Client {
 public:
  explicit ScriptClient(engine::Core* the_core)
      : Client(the_core, the_core->engine().NextClientId()) {
    authenticated = true;
    unrestricted = false;  // it stands for any user, whose rights the script has checked
    core->AddInternalClient(this);
  }
  ~ScriptClient() override { core->RemoveClient(this); }

  // The whole reply, once it is there.
  bool TakeReply(std::string* out) {
    Flush();
    if (!replies.empty()) return false;
    out->append(bytes_);
    return true;
  }

  void Flush() override {
    while (const SharedBytes value = replies.TakeReady(&bytes_)) {
      bytes_.append(*value).append("\r\n");
    }
  }
  void Close(std::string_view) override {}
  void Resume() override {}
  size_t input_bytes() const override { return 0; }
  size_t output_bytes() const override { return replies.bytes() + bytes_.size(); }

 private:
  std::string bytes_;
};

}  // namespace

std::string_view RunForScript(engine::ExecContext& context, const engine::Command& command,
                              engine::Args args, uint32_t db, int protocol, std::string* reply) {
  // Clients aren't under the core lock. A script that was suspended goes on in the core's own
  // thread.
  engine::CoreState& core = *context.partition().host()->core();
  while (core.locked_by_other()) {
    const std::string_view end = context.partition().runs().Await();
    if (!end.empty()) return end;
  }
  ScriptClient client(&core.own());
  client.address = context.caller.address;
  client.name = context.caller.name;
  client.db = db;
  client.protocol = protocol;
  engine::RunSession(&client, command, args, /*in_transaction=*/true);
  while (!client.TakeReply(reply)) {
    const std::string_view end = context.partition().runs().Await();
    if (!end.empty()) return end;
  }
  return {};
}

void ReplyCopiesToScript(SessionCall& call, bool of_log) {
  const engine::Args args = call.args;
  resp::Writer& writer = call.reply;
  const size_t last = args.size() - 1;
  int64_t numbers[2] = {};
  for (size_t i = 1; i < last; ++i) {
    if (!ParseInt64(args[i], &numbers[i - 1])) return writer.Error(engine::kNotInteger);
  }
  if (of_log && (numbers[0] < 0 || numbers[0] > 1)) {
    return writer.Error("ERR value is out of range, value must between 0 and 1");
  }
  if (of_log && numbers[1] < 0) return writer.Error("ERR value is out of range, must be positive");
  int64_t timeout_ms;
  if (!ParseInt64(args[last], &timeout_ms)) {
    return writer.Error("ERR timeout is not an integer or out of range");
  }
  if (timeout_ms < 0) return writer.Error("ERR timeout is negative");
  const uint32_t in_memory = call.context.partition().keyspace().map().in_memory;
  const bool is_logged = (call.script.AwaitedDatabases() & in_memory) == 0;
  const auto copies = static_cast<int64_t>(is_logged ? CopiesAtReply(call.context) : 0);
  if (!of_log) return writer.Integer(copies);
  const bool on_disk = is_logged && call.context.config().durability == engine::Durability::kFsync;
  writer.Array(2);
  writer.Integer(on_disk ? 1 : 0);
  writer.Integer(on_disk ? copies : 0);
}

}  // namespace holdfast::script
