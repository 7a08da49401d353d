// The session handlers of commands on histories, which find their core's readers.
#include "admin/server_handlers.h"
#include "admin/services.h"
#include "history/readers.h"
#include "history/requests.h"
#include "request/history_request.h"

namespace holdfast::commands {
namespace {

history::Readers* ReadersOf(const engine::SessionContext& ctx) {
  return (*ServicesOf(ctx.core).history_readers)[ctx.core.number()].get();
}

}  // namespace

void HistoryKeep(engine::SessionContext& ctx) { ReadersOf(ctx)->keepings().Keep(ctx); }
void Changes(engine::SessionContext& ctx) { history::Changes(ReadersOf(ctx), ctx); }
void FeedStart(engine::SessionContext& ctx) { history::FeedStart(ReadersOf(ctx), ctx); }
void FeedStop(engine::SessionContext& ctx) { history::FeedStop(ctx); }
void PastGetrev(engine::SessionContext& ctx) { history::PastGetrev(ReadersOf(ctx), ctx); }
void PastRange(engine::SessionContext& ctx) { history::PastRange(ReadersOf(ctx), ctx); }
void RevisionBehindFeeds(engine::SessionContext& ctx) {
  history::RevisionBehindFeeds(ReadersOf(ctx), ctx);
}

bool AlwaysReadsPast(const engine::Client&, engine::Args) { return true; }
bool GetrevReadsPast(const engine::Client&, engine::Args args) { return args.size() > 2; }
bool RangeReadsPast(const engine::Client&, engine::Args args) {
  engine::RangeRequest request;
  return args.size() > 3 && engine::ParseRange(args, &request).empty() &&
         request.moment.has_value();
}
bool RevisionReadsPast(const engine::Client& client, engine::Args) { return client.has_feeds(); }

}  // namespace holdfast::commands
