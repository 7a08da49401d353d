// CLIENT subcommands about the connection itself. Those about other clients are in client_admin.cc.
#include <string>

#include "admin/client/client_list.h"
#include "admin/client/client_name.h"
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
    "    Enable/disable tracking of the keys for next command in OPTIN/OPTOUT modes.",
    "GETREDIR",
    "    Return the client ID we are redirecting to when tracking is enabled.",
    "GETNAME",
    "    Return the name of the current connection.",
    "ID",
    "    Return the ID of the current connection.",
    "INFO",
    "    Return information about the current client connection.",
    "KILL <ip:port>",
    "    Kill connection made from <ip:port>.",
    "KILL <option> <value> [<option> <value> [...]]",
    "    Kill connections. Options are:",
    "    * ADDR (<ip:port>|<unixsocket>:0)",
    "      Kill connections made from the specified address",
    "    * LADDR (<ip:port>|<unixsocket>:0)",
    "      Kill connections made to specified local address",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      Kill connections by type.",
    "    * USER <username>",
    "      Kill connections authenticated by <username>.",
    "    * SKIPME (YES|NO)",
    "      Skip killing current connection (default: yes).",
    "    * ID <client-id> [<client-id> ...]",
    "      Kill connections by client ids.",
    "    * MAXAGE <maxage>",
    "      Kill connections older than the specified age, in seconds.",
    "LIST [options ...]",
    "    Return information about client connections. Options:",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "      Return clients of specified type.",
    "    * ID, ADDR, LADDR, USER, SKIPME, MAXAGE",
    "      As for KILL; SKIPME is NO by default.",
    "UNPAUSE",
    "    Stop the current client pause, resuming traffic.",
    "PAUSE <timeout> [WRITE|ALL]",
    "    Suspend all, or just write, clients for <timeout> milliseconds.",
    "REPLY (ON|OFF|SKIP)",
    "    Control the replies sent to the current connection.",
    "SETNAME <name>",
    "    Assign the name <name> to the current connection.",
    "UNBLOCK <clientid> [TIMEOUT|ERROR]",
    "    Unblock the specified blocked client.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
    "         [OPTIN] [OPTOUT] [NOLOOP]",
    "    Control server assisted client side caching.",
    "TRACKINGINFO",
    "    Report tracking status for the current connection.",
    "NO-EVICT (ON|OFF)",
    "    Protect current client connection from eviction.",
    "SETINFO <option> <value>",
    "    Set client meta attr. Options are:",
    "    * LIB-NAME: the client lib name.",
    "    * LIB-VER: the client lib version.",
    "NO-TOUCH (ON|OFF)",
    "    Will not touch LRU/LFU stats when this mode is on.",
};

constexpr Row kClientRows[] = {
    Container("client", "2.4.0", "A container for client connection commands", kClientHelp),
    HelpRow("client|help", "5.0.0"),
    Row("client|id", ClientId, 2, kNoscript | kLoading | kStale, "5.0.0", "",
        "Returns the client ID for the current connection", "O(1)"),
    Row("client|getname", ClientGetname, 2, kNoscript | kLoading | kStale, "2.6.9", "",
        "Get the current connection name", "O(1)"),
    Row("client|setname", ClientSetname, 3, kNoscript | kLoading | kStale, "2.6.9",
        "connection-name", "Set the current connection name", "O(1)"),
    Row("client|setinfo", ClientSetinfo, 4, kNoscript | kLoading | kStale, "7.2.0",
        "<LIB-NAME libname | LIB-VER libver>",
        "Sets information specific to the client or connection.", "O(1)")
        .Tips("request_policy:all_nodes response_policy:all_succeeded"),
    Row("client|info", ClientInfo, 2, kNoscript | kLoading | kStale, "6.2.0", "",
        "Returns information about the current client connection.", "O(1)")
        .Tips("nondeterministic_output"),
    Row("client|reply", ClientReply, 3, kNoscript | kLoading | kStale, "3.2.0", "<ON | OFF | SKIP>",
        "Instruct the server whether to reply to commands", "O(1)"),
    Row("client|no-evict", ClientNoEvict, 3, kAdmin | kNoscript | kLoading | kStale, "7.0.0",
        "<ON | OFF>", "Set client eviction mode for the current connection", "O(1)"),
    Row("client|no-touch", ClientNoTouch, 3, kNoscript | kLoading | kStale, "7.2.0", "<ON | OFF>",
        "Controls whether commands sent by the client affect the LRU/LFU of accessed keys.",
        "O(1)"),
};

}  // namespace

Rows ClientRows() { return kClientRows; }

}  // namespace holdfast::commands
