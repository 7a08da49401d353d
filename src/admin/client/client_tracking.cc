// CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO: for clients that keep a cache
// (engine/notify/tracking.h).
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/client/client_list.h"
#include "admin/deferred.h"
#include "admin/rows.h"
#include "base/numbers.h"
#include "engine/notify/tracking.h"

namespace holdfast::commands {
namespace {

using engine::Client;
using engine::SessionContext;
using engine::TrackingOptions;

// False: the error was replied.
bool ParseTracking(SessionContext& ctx, TrackingOptions* options) {
  for (size_t i = 3; i < ctx.args.size(); ++i) {
    const std::string_view name = ctx.args[i];
    const bool more = i + 1 < ctx.args.size();
    if (EqualsIgnoreCase(name, "redirect") && more) {
      if (options->redirect != 0) {
        ctx.Error("ERR A client can only redirect to a single other client");
        return false;
      }
      int64_t id;
      if (!ctx.ParseInt(++i, &id)) return false;
      if (id <= 0) {
        ctx.Error("ERR The client ID you want redirect to does not exist");
        return false;
      }
      options->redirect = static_cast<uint64_t>(id);
    } else if (EqualsIgnoreCase(name, "bcast")) {
      options->broadcast = true;
    } else if (EqualsIgnoreCase(name, "optin")) {
      options->opt_in = true;
    } else if (EqualsIgnoreCase(name, "optout")) {
      options->opt_out = true;
    } else if (EqualsIgnoreCase(name, "noloop")) {
      options->no_loop = true;
    } else if (EqualsIgnoreCase(name, "prefix") && more) {
      options->prefixes.emplace_back(ctx.args[++i]);
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  return true;
}

// The place of the first new prefix that overlaps with another one, new or present; SIZE_MAX
// without one. Takes no longer than sorting them.
size_t FirstOverlap(const std::vector<std::string>& prefixes,
                    const std::vector<std::string>& present) {
  using Placed = std::pair<std::string_view, size_t>;
  std::vector<Placed> all;
  all.reserve(present.size() + prefixes.size());
  for (const std::string& prefix : present) all.emplace_back(prefix, SIZE_MAX);
  for (size_t i = 0; i < prefixes.size(); ++i) all.emplace_back(prefixes[i], i);
  std::sort(all.begin(), all.end());
  size_t first = SIZE_MAX;
  std::vector<Placed> within;  // those that the next one begins with, the longest last
  for (const Placed& next : all) {
    while (!within.empty() && !next.first.starts_with(within.back().first)) within.pop_back();
    if (!within.empty()) first = std::min({first, next.second, within.back().second});
    within.push_back(next);
  }
  return first;
}

// The error when new prefixes don't go with those that the client has, else empty.
std::string CheckPrefixes(const std::vector<std::string>& prefixes,
                          const std::vector<std::string>& present) {
  const size_t at = FirstOverlap(prefixes, present);
  if (at == SIZE_MAX) return {};
  const auto overlaps = [&prefix = prefixes[at]](const std::string& other) {
    return prefix.starts_with(other) || other.starts_with(prefix);
  };
  const auto old = std::find_if(present.begin(), present.end(), overlaps);
  const bool is_old = old != present.end();
  const std::string& other =
      is_old ? *old
             : *std::find_if(prefixes.begin() + static_cast<std::ptrdiff_t>(at) + 1, prefixes.end(),
                             overlaps);
  return "ERR Prefix '" + prefixes[at] + "' overlaps with " +
         (is_old ? "an existing" : "another provided") + " prefix '" + other +
         "'. Prefixes for a single client must not overlap.";
}

// The error when the options don't go with those that the client has, else empty.
std::string CheckOptions(const Client& client, const TrackingOptions& options) {
  if (!options.broadcast && !options.prefixes.empty()) {
    return "ERR PREFIX option requires BCAST mode to be enabled";
  }
  const TrackingOptions none;
  const TrackingOptions& before = client.tracking == nullptr ? none : client.tracking->options;
  if (client.tracking != nullptr && before.broadcast != options.broadcast) {
    return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and "
           "then re-enabling it with a different mode.";
  }
  if (options.broadcast && (options.opt_in || options.opt_out)) {
    return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  }
  if (options.opt_in && options.opt_out) {
    return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  }
  if ((options.opt_in && before.opt_out) || (options.opt_out && before.opt_in)) {
    return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and "
           "then re-enabling it with a different mode.";
  }
  return options.broadcast ? CheckPrefixes(options.prefixes, before.prefixes) : std::string();
}

// The partitions that another node leads: their changes come to this node some time after they were
// made.
std::vector<uint32_t> FollowedPartitions(const engine::Engine& engine) {
  std::vector<uint32_t> partitions;
  for (const uint32_t p : engine.map().partition_ids()) {
    if (!engine.Leads(p)) partitions.push_back(p);
  }
  return partitions;
}

void Enable(const std::shared_ptr<Deferred>& deferred, TrackingOptions options) {
  if (Client* client = deferred->client()) {
    deferred->home().tracking().Enable(client, std::move(options));
  }
  deferred->FinishOk();
}

// The client must not be told of earlier changes, so this node has to know all of those first.
void EnableBehindChanges(const std::shared_ptr<Deferred>& deferred, TrackingOptions options) {
  engine::Core& home = deferred->home();
  const std::vector<uint32_t> followed = FollowedPartitions(home.engine());
  if (followed.empty()) return Enable(deferred, std::move(options));
  struct State {
    TrackingOptions options;
    size_t missing;
  };
  auto state = std::make_shared<State>(State{std::move(options), followed.size()});
  for (const uint32_t partition : followed) {
    home.CatchUp(partition, [deferred, state] {
      if (--state->missing == 0) Enable(deferred, std::move(state->options));
    });
  }
}

// Asks all cores for the client that is to get the messages.
void EnableRedirected(const std::shared_ptr<Deferred>& deferred, TrackingOptions options) {
  engine::Core& home = deferred->home();
  const uint64_t target = options.redirect;
  home.engine().Gather<bool>(
      home,
      [target](engine::Core& core) {
        const auto found = core.clients().find(target);
        if (found == core.clients().end()) return false;
        found->second->gets_redirects = true;
        return true;
      },
      [deferred, options = std::move(options)](std::vector<bool> found) mutable {
        const auto it = std::find(found.begin(), found.end(), true);
        if (it == found.end()) {
          deferred->FinishError("ERR The client ID you want redirect to does not exist");
          return;
        }
        options.redirect_core = static_cast<uint32_t>(it - found.begin());
        EnableBehindChanges(deferred, std::move(options));
      });
}

void ClientTracking(SessionContext& ctx) {
  TrackingOptions options;
  if (!ParseTracking(ctx, &options)) return;
  if (EqualsIgnoreCase(ctx.args[2], "off")) {
    ctx.core.tracking().Disable(&ctx.client);
    ctx.reply.Ok();
    return;
  }
  if (!EqualsIgnoreCase(ctx.args[2], "on")) return ctx.Error(engine::kSyntaxError);
  const std::string wrong = CheckOptions(ctx.client, options);
  if (!wrong.empty()) return ctx.Error(wrong);
  if (options.redirect != 0) return EnableRedirected(Deferred::Make(ctx), std::move(options));
  if (!FollowedPartitions(ctx.core.engine()).empty()) {
    return EnableBehindChanges(Deferred::Make(ctx), std::move(options));
  }
  ctx.core.tracking().Enable(&ctx.client, std::move(options));
  ctx.reply.Ok();
}

void ClientCaching(SessionContext& ctx) {
  if (ctx.client.tracking == nullptr) {
    return ctx.Error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  }
  const TrackingOptions& options = ctx.client.tracking->options;
  const bool yes = EqualsIgnoreCase(ctx.args[2], "yes");
  if (!yes && !EqualsIgnoreCase(ctx.args[2], "no")) return ctx.Error(engine::kSyntaxError);
  if (yes && !options.opt_in) {
    return ctx.Error(
        "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  }
  if (!yes && !options.opt_out) {
    return ctx.Error(
        "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  }
  ctx.client.tracking->caching = true;
  ctx.reply.Ok();
}

void ClientGetredir(SessionContext& ctx) { ctx.reply.Integer(RedirectOf(ctx.client)); }

void ClientTrackinginfo(SessionContext& ctx) {
  const engine::ClientTracking* tracking = ctx.client.tracking.get();
  std::vector<std::string_view> flags;
  if (tracking == nullptr) {
    flags.emplace_back("off");
  } else {
    const TrackingOptions& options = tracking->options;
    flags.emplace_back("on");
    if (options.broadcast) flags.emplace_back("bcast");
    if (options.opt_in) {
      flags.emplace_back("optin");
      if (tracking->caching) flags.emplace_back("caching-yes");
    }
    if (options.opt_out) {
      flags.emplace_back("optout");
      if (tracking->caching) flags.emplace_back("caching-no");
    }
    if (options.no_loop) flags.emplace_back("noloop");
    if (tracking->broken_redirect) flags.emplace_back("broken_redirect");
  }
  ctx.reply.Map(3);
  ctx.reply.Bulk("flags");
  ctx.reply.Set(flags.size());
  for (const std::string_view flag : flags) ctx.reply.Bulk(flag);
  ctx.reply.Bulk("redirect");
  ctx.reply.Integer(RedirectOf(ctx.client));
  ctx.reply.Bulk("prefixes");
  const std::vector<std::string> none;
  const std::vector<std::string>& prefixes =
      tracking == nullptr ? none : tracking->options.prefixes;
  ctx.reply.Array(prefixes.size());
  for (const std::string& prefix : prefixes) ctx.reply.Bulk(prefix);
}

constexpr Row kClientTrackingRows[] = {
    Row("client|tracking", ClientTracking, -3, kNoscript | kLoading | kStale | kNoMulti, "6.0.0",
        "<ON | OFF> [REDIRECT client-id] [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] "
        "[OPTOUT] [NOLOOP]",
        "Turns invalidations for a client's own cache on or off", "O(1); O(N*N) with N prefixes")
        .Traits(kTiesToCore),
    Row("client|caching", ClientCaching, 3, kNoscript | kLoading | kStale | kNoMulti, "6.0.0",
        "<YES | NO>", "Opts the keys of the next command in or out of tracking", "O(1)")
        .Traits(kKeepsToItself),
    Row("client|getredir", ClientGetredir, 2, kNoscript | kLoading | kStale, "6.0.0", "",
        "Tells which connection gets this one's invalidations", "O(1)"),
    Row("client|trackinginfo", ClientTrackinginfo, 2, kNoscript | kLoading | kStale, "6.2.0", "",
        "Tells how tracking is set up for this connection", "O(N) for N prefixes"),
};

}  // namespace

Rows ClientTrackingRows() { return kClientTrackingRows; }

}  // namespace holdfast::commands
