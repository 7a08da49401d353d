// PING, ECHO, HELLO, AUTH, SELECT, QUIT and RESET.
#include <string>

#include "admin/client/client_name.h"
#include "admin/modules.h"
#include "admin/rows.h"
#include "base/numbers.h"
#include "config/redact.h"
#include "dispatch/dispatcher.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"
#include "engine/version.h"
#include "partition/partition.h"
#include "request/errors.h"
#include "script/call.h"
#include "script/session_call.h"

namespace holdfast::commands {
namespace {

using engine::Client;
using engine::SessionContext;

constexpr std::string_view kInvalidName =
    "ERR Client names cannot contain spaces, newlines or special characters.";

struct HelloOptions {
  int64_t protocol = 0;  // 0: not given
  bool has_auth = false;
  std::string_view user;
  std::string_view password;
  bool has_name = false;
  std::string_view name;
};

// False, with the error replied, when the arguments are wrong. Nothing is changed yet.
bool ParseHello(SessionContext& ctx, HelloOptions* options) {
  if (ctx.args.size() < 2) return true;
  if (!ctx.ParseInt(1, &options->protocol,
                    "ERR Protocol version is not an integer or out of range")) {
    return false;
  }
  if (options->protocol != 2 && options->protocol != 3) {
    ctx.Error("NOPROTO unsupported protocol version");
    return false;
  }
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    const size_t more = ctx.args.size() - i - 1;
    if (EqualsIgnoreCase(ctx.args[i], "AUTH") && more >= 2) {
      options->has_auth = true;
      options->user = ctx.args[i + 1];
      options->password = ctx.args[i + 2];
      i += 2;
    } else if (EqualsIgnoreCase(ctx.args[i], "SETNAME") && more >= 1) {
      options->has_name = true;
      options->name = ctx.args[++i];
      if (!IsPlainName(options->name)) {
        ctx.Error(kInvalidName);
        return false;
      }
    } else {
      ctx.Error("ERR Syntax error in HELLO option '" + std::string(ctx.args[i]) + "'");
      return false;
    }
  }
  return true;
}

void Ping(SessionContext& ctx) {
  if (ctx.args.size() > 2) {
    ctx.ErrorArity();
  } else if (ctx.client.subscribed() && ctx.client.protocol == 2) {
    // In the form of a message, since a client that has subscribed expects nothing else.
    ctx.reply.Array(2);
    ctx.reply.Bulk("pong");
    ctx.reply.Bulk(ctx.args.size() == 2 ? ctx.args[1] : std::string_view());
  } else if (ctx.args.size() == 2) {
    ctx.reply.Bulk(ctx.args[1]);
  } else {
    ctx.reply.Simple("PONG");
  }
}

void PingInScript(script::SessionCall& call) {
  if (call.args.size() > 2) {
    call.reply.Error("ERR wrong number of arguments for 'ping' command");
  } else if (call.args.size() == 2) {
    call.reply.Bulk(call.args[1]);
  } else {
    call.reply.Simple("PONG");
  }
}

void Echo(SessionContext& ctx) { ctx.reply.Bulk(ctx.args[1]); }

void EchoInScript(script::SessionCall& call) { call.reply.Bulk(call.args[1]); }

void Hello(SessionContext& ctx) {
  HelloOptions options;
  if (!ParseHello(ctx, &options)) return;
  Client& client = ctx.client;
  if (options.has_auth) {
    if (!ctx.core.access().Authenticate(&client, options.user, options.password, ctx.args[0])) {
      ctx.Error(engine::kWrongPass);
      return;
    }
  }
  if (ctx.core.access().MustAuthenticate(client)) {
    ctx.Error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
        "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the "
        "RESP protocol version at the same time");
    return;
  }
  if (options.has_name) client.name = options.name;
  if (options.protocol != 0) client.protocol = static_cast<int>(options.protocol);
  // The answer comes in the protocol that was just chosen.
  resp::Writer reply(ctx.reply.out(), client.protocol);
  const std::string& zone = ctx.core.config().zone;
  reply.Map(zone.empty() ? 7 : 8);
  reply.Bulk("server");
  reply.Bulk("redis");
  reply.Bulk("version");
  reply.Bulk(engine::kRedisVersion);
  reply.Bulk("proto");
  reply.Integer(client.protocol);
  reply.Bulk("id");
  reply.Integer(static_cast<int64_t>(client.id));
  reply.Bulk("mode");
  reply.Bulk("standalone");
  reply.Bulk("role");
  reply.Bulk(client.core->redirect_after_removal ? "replica" : "master");
  reply.Bulk("modules");
  WriteModules(reply);
  if (zone.empty()) return;
  reply.Bulk("availability_zone");
  reply.Bulk(zone);
}

void Auth(SessionContext& ctx) {
  if (ctx.args.size() > 3) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  const bool with_user = ctx.args.size() == 3;
  if (!with_user && ctx.core.access().users().default_user()->nopass()) {
    ctx.Error(
        "ERR AUTH <password> called without any password configured for the default user. Are you "
        "sure your configuration is correct?");
    return;
  }
  if (!ctx.core.access().Authenticate(&ctx.client, with_user ? ctx.args[1] : "default",
                                      ctx.args.back(), ctx.args[0])) {
    ctx.Error(engine::kWrongPass);
    return;
  }
  ctx.reply.Ok();
}

constexpr std::string_view kDatabaseOutOfRange =
    "ERR value is out of range, value must between -2147483648 and 2147483647";

void Select(SessionContext& ctx) {
  int64_t db;
  if (!ctx.ParseInt(1, &db)) return;
  if (db < INT32_MIN || db > INT32_MAX) {
    ctx.Error(kDatabaseOutOfRange);
    return;
  }
  if (const auto why = ctx.core.WhyNoDatabase(db); !why.empty()) return ctx.Error(why);
  ctx.client.db = static_cast<uint32_t>(db);
  ctx.reply.Ok();
}

void SelectInScript(script::SessionCall& call) {
  int64_t db;
  if (!ParseInt64(call.args[1], &db)) return call.reply.Error(engine::kNotInteger);
  if (db < INT32_MIN || db > INT32_MAX) return call.reply.Error(kDatabaseOutOfRange);
  const std::string_view why = call.context.partition().host()->WhyNoDatabase(db);
  if (!why.empty()) return call.reply.Error(why);
  call.script.Select(static_cast<uint32_t>(db));
  call.reply.Ok();
}

void Quit(SessionContext& ctx) {
  ctx.client.close_after_reply = true;
  ctx.reply.Ok();
}

// Puts the connection back into the state of a new one.
void Reset(SessionContext& ctx) {
  Client& client = ctx.client;
  // Its feed would go on, without a user whose rights could end it.
  if (client.is_fed()) return ctx.Error("ERR can only reset normal client connections");
  engine::ResetTransaction(&client);
  engine::UnwatchAll(&client);
  ctx.core.pubsub().UnsubscribeAll(&client);
  ctx.core.tracking().Disable(&client);
  if (client.monitor) {
    client.monitor = false;
    ctx.core.engine().counters().monitors.fetch_sub(1);
  }
  client.db = 0;
  client.protocol = 2;
  client.name.clear();
  client.no_evict = false;
  client.no_touch = false;
  client.readonly = false;
  client.asked_masters = false;
  client.asked_slots = false;
  client.reply_mode = engine::ReplyMode::kOn;
  client.field_sets.reset();
  client.history.reset();
  ctx.core.access().Admit(&client);
  ctx.reply.Simple("RESET");
}

// HELLO version AUTH user password.
bool IsHelloSecret(const engine::Command&, engine::Args args, size_t i) {
  for (size_t back = 1; back <= 2 && i > back; ++back) {
    if (i - back >= 2 && EqualsIgnoreCase(args[i - back], "AUTH")) return true;
  }
  return false;
}

// For clients of the HTTP port.
constexpr std::string_view kUseToken = "the token says who asks";
constexpr std::string_view kNothingIsLeft = "requests leave nothing behind";

constexpr Row kConnectionRows[] = {
    Row("ping", Ping, -1, kFast, "1.0.0", "[message]", "Answers PONG, or with its argument", "O(1)")
        .Tips("request_policy:all_shards response_policy:all_succeeded")
        .Traits(kRunsWhileSubscribed | kChecksHealth | kOnlyEchoes)
        .InScript(PingInScript),
    Row("echo", Echo, 2, kLoading | kStale | kFast, "1.0.0", "message", "Answers with its argument",
        "O(1)")
        .InScript(EchoInScript)
        .Traits(kOnlyEchoes),
    Row("hello", Hello, -1, kNoscript | kLoading | kStale | kFast | kNoAuth | kAllowBusy, "6.0.0",
        "[protover [AUTH username password] [SETNAME clientname]]",
        "Chooses RESP2 or RESP3, can log in, and describes the server", "O(1)")
        .Secrets(IsHelloSecret)
        .NotOverHttp(kUseToken),
    Row("auth", Auth, -2, kNoscript | kLoading | kStale | kFast | kNoAuth | kAllowBusy, "1.0.0",
        "[username] password", "Logs this connection in", "O(N) for N passwords of the user")
        .Secrets(engine::IsAnyArgument)
        .NotOverHttp(kUseToken),
    Row("select", Select, 2, kLoading | kStale | kFast, "1.0.0", "index",
        "Chooses the database that this connection works in", "O(1)")
        .Databases(DatabaseUse::kSelects, EachNamesDatabase)
        .InScript(SelectInScript)
        .Traits(kKeepsToItself),
    Row("quit", Quit, -1, kNoscript | kLoading | kStale | kFast | kNoAuth | kAllowBusy, "1.0.0", "",
        "Answers OK and hangs up", "O(1)")
        .Traits(kKeepsToItself | kRunsInsideMulti | kRunsWhileSubscribed | kEndsConnection)
        .NotOverHttp(kNothingIsLeft),
    Row("reset", Reset, 1, kNoscript | kLoading | kStale | kFast | kNoAuth | kAllowBusy, "6.2.0",
        "", "Puts this connection back into the state of a new one", "O(1)")
        .Traits(kRunsInsideMulti | kRunsWhileSubscribed)
        .NotOverHttp(kNothingIsLeft),
};

}  // namespace

Rows ConnectionRows() { return kConnectionRows; }

}  // namespace holdfast::commands
