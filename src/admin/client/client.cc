// CLIENT subcommands about the connection itself. Those about other clients are in client_admin.cc.
#include <string>

#include "admin/client/client_list.h"
#include "admin/client/client_name.h"
#include "admin/client/library_habits.h"
#include "admin/rows.h"
#include "base/numbers.h"
#include "dispatch/session_context.h"

namespace holdfast::commands {
namespace {

using engine::SessionContext;

// Sets `value` by ON or OFF in args[2] and replies.
void Switch(SessionContext& ctx, bool* value) {
  const bool on = EqualsIgnoreCase(ctx.args[2], "on");
  if (!on && !EqualsIgnoreCase(ctx.args[2], "off")) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  *value = on;
  ctx.reply.Ok();
}

void ClientId(SessionContext& ctx) { ctx.reply.Integer(static_cast<int64_t>(ctx.client.id)); }

void ClientGetname(SessionContext& ctx) {
  if (ctx.client.name.empty()) {
    ctx.reply.Null();
  } else {
    ctx.reply.Bulk(ctx.client.name);
  }
}

void ClientSetname(SessionContext& ctx) {
  if (!IsPlainName(ctx.args[2])) {
    ctx.Error("ERR Client names cannot contain spaces, newlines or special characters.");
    return;
  }
  ctx.client.name = ctx.args[2];
  ctx.reply.Ok();
}

void ClientSetinfo(SessionContext& ctx) {
  std::string* field;
  if (EqualsIgnoreCase(ctx.args[2], "lib-name")) {
    field = &ctx.client.lib_name;
  } else if (EqualsIgnoreCase(ctx.args[2], "lib-ver")) {
    field = &ctx.client.lib_version;
  } else {
    ctx.Error("ERR Unrecognized option '" + std::string(ctx.args[2]) + "'");
    return;
  }
  if (!IsPlainName(ctx.args[3])) {
    ctx.Error("ERR " + ToLower(ctx.args[2]) +
              " cannot contain spaces, newlines or special characters.");
    return;
  }
  *field = ctx.args[3];
  ctx.client.library = LibraryNamed(ctx.client.lib_name);
  ctx.reply.Ok();
}

void ClientInfo(SessionContext& ctx) {
  std::string line;
  AppendClientLine(ctx.client, RequestBytes(ctx.args), ctx.core.clock().MonotonicMs(), &line);
  ctx.reply.Verbatim("txt", line);
}

void ClientReply(SessionContext& ctx) {
  engine::Client& client = ctx.client;
  const bool is_off = EqualsIgnoreCase(ctx.args[2], "off");
  if (EqualsIgnoreCase(ctx.args[2], "on")) {
    client.reply_mode = engine::ReplyMode::kOn;
    ctx.reply.Ok();
  } else if (!is_off && !EqualsIgnoreCase(ctx.args[2], "skip")) {
    ctx.Error(engine::kSyntaxError);
  } else if (ctx.in_transaction && client.reply_mode == engine::ReplyMode::kOn) {
    // The reply to EXEC would lack elements.
    ctx.Error("ERR Command not allowed inside a transaction");
  } else if (is_off) {
    client.reply_mode = engine::ReplyMode::kOff;
  } else if (client.reply_mode != engine::ReplyMode::kOff) {
    // Covers this request, which has no reply, and the next one.
    client.reply_mode = engine::ReplyMode::kSkipNext;
  }
}

void ClientNoEvict(SessionContext& ctx) { Switch(ctx, &ctx.client.no_evict); }

void ClientNoTouch(SessionContext& ctx) { Switch(ctx, &ctx.client.no_touch); }

constexpr std::string_view kClientHelp[] = {
    "CACHING (YES|NO)",
    "    Opt the keys of the next command in (under OPTIN) or out (under OPTOUT) of tracking.",
    "GETREDIR",
    "    Tell which connection gets this one's invalidations.",
    "GETNAME",
    "    Tell what SETNAME has called this connection.",
    "ID",
    "    Tell the number that identifies this connection.",
    "INFO",
    "    Describe this connection, as a line of LIST.",
    "KILL <ip:port>",
    "    Close the connection that comes from this address.",
    "KILL <option> <value> [<option> <value> [...]]",
    "    Close the connections, at all nodes, that fit all of these filters:",
    "    * ADDR <ip:port>",
    "      It comes from this address.",
    "    * LADDR <ip:port>",
    "      It has arrived at this address of the server.",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      It is of this kind.",
    "    * USER <username>",
    "      It is logged in as this user.",
    "    * SKIPME (YES|NO)",
    "      With YES, the default, it isn't the connection that asks.",
    "    * ID <client-id> [<client-id> ...]",
    "      It has one of these ids.",
    "    * MAXAGE <maxage>",
    "      It has been open for at least so many seconds.",
    "LIST [options ...]",
    "    Describe the connections of all nodes, one in a line. The filters are those of KILL,",
    "    but SKIPME is NO by default.",
    "UNPAUSE",
    "    End a PAUSE early.",
    "PAUSE <timeout> [WRITE|ALL]",
    "    Hold back this node's requests, or only its writes, for so many milliseconds.",
    "REPLY (ON|OFF|SKIP)",
    "    Turn replies to this connection on or off, or skip the next one.",
    "SETNAME <name>",
    "    Label this connection for LIST and the slow log.",
    "UNBLOCK <clientid> [TIMEOUT|ERROR]",
    "    End the wait of another connection of this node, as a timeout (default) or an error.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
    "         [OPTIN] [OPTOUT] [NOLOOP]",
    "    Turn invalidations for the client's own cache on or off.",
    "TRACKINGINFO",
    "    Tell how tracking is set up for this connection.",
    "NO-EVICT (ON|OFF)",
    "    Exempt this connection from being closed for maxmemory-clients.",
    "SETINFO <option> <value>",
    "    Note the name (LIB-NAME) or version (LIB-VER) of this connection's library, for LIST.",
    "NO-TOUCH (ON|OFF)",
    "    Keep this connection's commands, apart from TOUCH, from marking keys as used.",
};

constexpr Row kClientRows[] = {
    Container("client", "2.4.0", "Shows and controls connections", kClientHelp)
        .Traits(kKeepsCaching | kIgnoresPause | kChangesConnection),
    HelpRow("client|help", "5.0.0"),
    Row("client|id", ClientId, 2, kNoscript | kLoading | kStale, "5.0.0", "",
        "Tells the number that identifies this connection", "O(1)"),
    Row("client|getname", ClientGetname, 2, kNoscript | kLoading | kStale, "2.6.9", "",
        "Tells what CLIENT SETNAME has called this connection", "O(1)"),
    Row("client|setname", ClientSetname, 3, kNoscript | kLoading | kStale, "2.6.9",
        "connection-name", "Labels this connection for CLIENT LIST and the slow log", "O(1)")
        .Traits(kKeepsToItself),
    Row("client|setinfo", ClientSetinfo, 4, kNoscript | kLoading | kStale, "7.2.0",
        "<LIB-NAME libname | LIB-VER libver>",
        "Notes the name or version of this connection's library", "O(1)")
        .Tips("request_policy:all_nodes response_policy:all_succeeded")
        .Traits(kKeepsToItself),
    Row("client|info", ClientInfo, 2, kNoscript | kLoading | kStale, "6.2.0", "",
        "Describes this connection, as a line of CLIENT LIST", "O(1)")
        .Tips("nondeterministic_output"),
    Row("client|reply", ClientReply, 3, kNoscript | kLoading | kStale, "3.2.0", "<ON | OFF | SKIP>",
        "Turns replies to this connection on or off, or skips one", "O(1)")
        .NotOverHttp("each command has an answer")
        .Traits(kKeepsToItself),
    Row("client|no-evict", ClientNoEvict, 3, kAdmin | kNoscript | kLoading | kStale, "7.0.0",
        "<ON | OFF>", "Exempts this connection from being closed for maxmemory-clients", "O(1)"),
    Row("client|no-touch", ClientNoTouch, 3, kNoscript | kLoading | kStale, "7.2.0", "<ON | OFF>",
        "Keeps this connection's commands from marking keys as used", "O(1)"),
};

}  // namespace

Rows ClientRows() { return kClientRows; }

}  // namespace holdfast::commands
