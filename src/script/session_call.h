// Commands that need a connection, such as INFO or PUBSUB, called by a script. Loop thread of the
// partition's core only.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "partition/context.h"
#include "request/command.h"
#include "resp/writer.h"

namespace holdfast::script {

class ScriptCalls;

// What a row's `in_script` gets, which runs in place of the session handler. The arity fits.
struct SessionCall {
  ScriptCalls& script;
  engine::ExecContext& context;  // the script's
  const engine::Command& command;
  engine::Args args;
  resp::Writer& reply;
  bool is_refused = false;  // set instead of a reply: scripts may not make this request
};

// Runs a session command as a client that exists for this call only, and appends its reply. Some
// ask other cores or nodes: the script is suspended until they have answered. Statistics count the
// command. Not empty: the script has to end with this error. REQUIRES: `context` is a script's;
// scripts may call the command.
std::string_view RunForScript(engine::ExecContext& context, const engine::Command& command,
                              engine::Args args, uint32_t db, int protocol, std::string* reply);

// WAIT and WAITAOF (`of_log`), which don't wait in a script: they tell how many nodes have
// everything that was written before. None has what is written in a database in memory.
void ReplyCopiesToScript(SessionCall& call, bool of_log);

}  // namespace holdfast::script
