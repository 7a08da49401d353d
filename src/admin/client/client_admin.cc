// CLIENT LIST and KILL, which concern the clients of all nodes, and PAUSE, UNPAUSE and UNBLOCK, for
// those of all cores.
#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "admin/all_nodes.h"
#include "admin/client/client_list.h"
#include "admin/deferred.h"
#include "admin/rows.h"
#include "base/numbers.h"
#include "dispatch/dispatcher.h"

namespace holdfast::commands {
namespace {

using engine::Client;
using engine::Core;
using engine::SessionContext;

// Clients' lines by id: of each node the oldest connection comes first.
using LinesById = std::map<uint64_t, std::string>;

// The id at the beginning of a line.
uint64_t IdOf(std::string_view line) {
  constexpr std::string_view kBefore = "id=";
  uint64_t id = 0;
  (void)ParseUint64(line.substr(kBefore.size(), line.find(' ') - kBefore.size()), &id);
  return id;
}

bool ParseType(SessionContext& ctx, std::string_view name, std::optional<ClientType>* type) {
  *type = ParseClientType(name);
  if (*type) return true;
  ctx.Error("ERR Unknown client type '" + std::string(name) + "'");
  return false;
}

bool IsFilterName(std::string_view word) {
  for (const std::string_view name : {"id", "type", "addr", "laddr", "user", "skipme", "maxage"}) {
    if (EqualsIgnoreCase(word, name)) return true;
  }
  return false;
}

// What CLIENT LIST and CLIENT KILL are given: pairs of a name and a value, behind ID any number.
class FilterParser {
 public:
  FilterParser(SessionContext& ctx, bool is_kill, ClientFilter* filter)
      : ctx_(ctx), is_kill_(is_kill), skip_me_(is_kill), filter_(*filter) {}

  // `ids` gets those of the ID option in the order in which they were given. False, with the error
  // replied, when the arguments are wrong.
  bool Parse(std::vector<uint64_t>* ids) {
    for (size_t i = 2; i < ctx_.args.size();) {
      if (i + 1 == ctx_.args.size()) {
        ctx_.Error(engine::kSyntaxError);
        return false;
      }
      const bool is_id = EqualsIgnoreCase(ctx_.args[i], "id");
      if (is_id ? !ParseIds(&i, ids) : !ParsePair(ctx_.args[i], ctx_.args[i + 1])) return false;
      if (!is_id) i += 2;
    }
    if (skip_me_) filter_.except = ctx_.client.id;
    return true;
  }

 private:
  // Reads ids behind ID at args[*i], up to the name of the next filter.
  bool ParseIds(size_t* i, std::vector<uint64_t>* ids) {
    ids->clear();
    for (++*i; *i < ctx_.args.size(); ++*i) {
      int64_t id;
      const bool is_number = ParseInt64(ctx_.args[*i], &id);
      if (!is_number && !ids->empty() && (is_kill_ || IsFilterName(ctx_.args[*i]))) break;
      if (!is_number || (is_kill_ && id < 1)) {
        ctx_.Error(is_kill_ ? "ERR client-id should be greater than 0" : "ERR Invalid client ID");
        return false;
      }
      ids->push_back(static_cast<uint64_t>(id));
    }
    filter_.ids = {ids->begin(), ids->end()};
    return true;
  }

  bool ParsePair(std::string_view name, std::string_view value) {
    if (EqualsIgnoreCase(name, "type")) return ParseType(ctx_, value, &filter_.type);
    if (EqualsIgnoreCase(name, "maxage")) return ParseAge(value);
    if (EqualsIgnoreCase(name, "addr")) {
      filter_.address = value;
      return true;
    }
    if (EqualsIgnoreCase(name, "laddr")) {
      filter_.local_address = value;
      return true;
    }
    if (EqualsIgnoreCase(name, "user")) {
      filter_.user = value;
      if (ctx_.core.access().users().Find(value) != nullptr) return true;
      ctx_.Error("ERR No such user '" + std::string(value) + "'");
      return false;
    }
    if (EqualsIgnoreCase(name, "skipme") &&
        (EqualsIgnoreCase(value, "yes") || EqualsIgnoreCase(value, "no"))) {
      skip_me_ = EqualsIgnoreCase(value, "yes");
      return true;
    }
    ctx_.Error(engine::kSyntaxError);
    return false;
  }

  bool ParseAge(std::string_view value) {
    if (!ParseInt64(value, &filter_.min_age_s)) {
      ctx_.Error("ERR maxage is not an integer or out of range");
      return false;
    }
    if (filter_.min_age_s > 0) return true;
    ctx_.Error("ERR maxage should be greater than 0");
    return false;
  }

  SessionContext& ctx_;
  const bool is_kill_;
  bool skip_me_;
  ClientFilter& filter_;
};

void ClientList(SessionContext& ctx) {
  ClientQuery query;
  std::vector<uint64_t> ids;
  if (!FilterParser(ctx, /*is_kill=*/false, &query.filter).Parse(&ids)) return;
  query.asking = ctx.client.id;
  query.request_bytes = RequestBytes(ctx.args);
  ReplyFromAllNodes(ctx, {{}, query.Words(), {}, true, false}, /*whole=*/false,
                    [ids](const cluster::ClusterSubscribers& lines, resp::Writer& reply) {
                      LinesById all;
                      for (const auto& [line, times] : lines) all.emplace(IdOf(line), line);
                      std::string text;
                      if (ids.empty()) {
                        for (const auto& [id, line] : all) text += line;
                      }
                      for (const uint64_t id : ids) {
                        const auto line = all.find(id);
                        if (line != all.end()) text += line->second;
                      }
                      reply.Verbatim("txt", text);
                    });
}

void ClientKill(SessionContext& ctx) {
  ClientQuery query;
  query.kills = true;
  const bool old_form = ctx.args.size() == 3;
  std::vector<uint64_t> ids;
  if (old_form) {
    query.filter.address = ctx.args[2];
  } else if (!FilterParser(ctx, /*is_kill=*/true, &query.filter).Parse(&ids)) {
    return;
  }
  const uint64_t asking = query.asking = ctx.client.id;
  const bool asking_too = query.filter.Matches(ctx.client);
  Core* home = &ctx.core;
  ReplyFromAllNodes(ctx, {{}, query.Words(), {}, true, true}, /*whole=*/false,
                    [home, asking, asking_too, old_form](const cluster::ClusterSubscribers& closed,
                                                         resp::Writer& reply) {
                      const int64_t killed = closed.empty() ? 0 : closed.begin()->second;
                      if (!old_form) {
                        reply.Integer(killed);
                      } else if (killed == 0) {
                        reply.Error("ERR No such client");
                      } else {
                        reply.Ok();
                      }
                      Client* client = asking_too ? home->FindClient(asking) : nullptr;
                      if (client != nullptr) client->close_after_reply = true;
                    });
}

// Any node takes writes, so a pause has to hold the clients of all.
void OrderAtAllNodes(SessionContext& ctx, const PauseOrder& order) {
  ReplyFromAllNodes(ctx, {.names = order.Words(), .pattern = {}, .of_clients = true},
                    /*whole=*/true,
                    [](const cluster::ClusterSubscribers&, resp::Writer& reply) { reply.Ok(); });
}

void ClientPause(SessionContext& ctx) {
  bool only_writes = false;
  if (ctx.args.size() > 4) {
    ctx.ErrorUnknownSubcommand();
    return;
  }
  if (ctx.args.size() == 4) {
    only_writes = EqualsIgnoreCase(ctx.args[3], "write");
    if (!only_writes && !EqualsIgnoreCase(ctx.args[3], "all")) {
      ctx.Error("ERR CLIENT PAUSE mode must be WRITE or ALL");
      return;
    }
  }
  int64_t timeout_ms;
  if (!ctx.ParseInt(2, &timeout_ms, "ERR timeout is not an integer or out of range")) return;
  if (timeout_ms < 0) {
    ctx.Error("ERR timeout is negative");
    return;
  }
  const int64_t now_ms = ctx.core.clock().MonotonicMs();
  if (timeout_ms > INT64_MAX - now_ms) {
    ctx.Error("ERR timeout is out of range");
    return;
  }
  OrderAtAllNodes(ctx,
                  {only_writes ? PauseOrder::Kind::kWrites : PauseOrder::Kind::kAll, timeout_ms});
}

void ClientUnpause(SessionContext& ctx) { OrderAtAllNodes(ctx, {}); }

// On the core of the client that is to be unblocked.
void UnblockAt(Core* core, uint64_t id, engine::WaitEnd why, std::shared_ptr<Deferred> deferred) {
  const auto answer = [core, deferred = std::move(deferred)](bool found) {
    core->Post(deferred->home().number(), [deferred, found] {
      deferred->Finish([found](resp::Writer& reply) { reply.Integer(found ? 1 : 0); });
    });
  };
  Client* const client = core->FindClient(id);
  client == nullptr ? answer(false) : client->Unblock(why, answer);
}

void ClientUnblock(SessionContext& ctx) {
  bool with_error = false;
  if (ctx.args.size() > 4) {
    ctx.ErrorUnknownSubcommand();
    return;
  }
  if (ctx.args.size() == 4) {
    with_error = EqualsIgnoreCase(ctx.args[3], "error");
    if (!with_error && !EqualsIgnoreCase(ctx.args[3], "timeout")) {
      ctx.Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
      return;
    }
  }
  int64_t wanted;
  if (!ctx.ParseInt(2, &wanted)) return;
  const auto id = static_cast<uint64_t>(wanted);
  const engine::WaitEnd why = with_error ? engine::WaitEnd::kError : engine::WaitEnd::kTimeout;
  std::shared_ptr<Deferred> deferred = Deferred::Make(ctx);
  ctx.core.engine().Gather<Core*>(
      ctx.core, [id](Core& core) { return core.FindClient(id) == nullptr ? nullptr : &core; },
      [deferred, id, why](std::vector<Core*> cores) {
        std::erase(cores, nullptr);
        Core* const there = cores.empty() ? &deferred->home() : cores[0];
        deferred->home().Post(there->number(), [=] { UnblockAt(there, id, why, deferred); });
      });
}

constexpr Row kClientAdminRows[] = {
    Row("client|list", ClientList, -2, kAdmin | kNoscript | kLoading | kStale, "2.4.0",
        "[TYPE <NORMAL | MASTER | REPLICA | PUBSUB>] [ID client-id [client-id ...]] [USER "
        "username] [ADDR ip:port] [LADDR ip:port] [SKIPME yes/no] [MAXAGE maxage]",
        "Describes the connections that fit all filters, at all nodes", "O(N) for N connections")
        .Tips("nondeterministic_output"),
    Row("client|kill", ClientKill, -3, kAdmin | kNoscript | kLoading | kStale, "2.4.0",
        "<ip:port | [ID client-id [client-id ...]] [TYPE <NORMAL | MASTER | SLAVE | REPLICA | "
        "PUBSUB>] [USER username] [ADDR ip:port] [LADDR ip:port] [SKIPME yes/no] [MAXAGE maxage]>",
        "Closes the connections that fit all filters, at all nodes", "O(N) for N connections"),
    Row("client|pause", ClientPause, -3, kAdmin | kNoscript | kLoading | kStale, "2.9.50",
        "timeout [WRITE | ALL]",
        "Holds back the requests of all nodes' clients, or only their writes, for a while", "O(1)"),
    Row("client|unpause", ClientUnpause, 2, kAdmin | kNoscript | kLoading | kStale, "6.2.0", "",
        "Ends a CLIENT PAUSE early", "O(N) for N connections"),
    Row("client|unblock", ClientUnblock, -3, kAdmin | kNoscript | kLoading | kStale, "5.0.0",
        "client-id [TIMEOUT | ERROR]", "Ends another connection's wait, as a timeout or an error",
        "O(N) for N cores"),
};

}  // namespace

Rows ClientAdminRows() { return kClientAdminRows; }

}  // namespace holdfast::commands
