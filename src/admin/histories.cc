// The session handlers of commands on histories, which find their core's readers.
#include "admin/rows.h"
#include "admin/services.h"
#include "history/readers.h"
#include "history/requests.h"
#include "request/history_request.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

history::Readers* ReadersOf(const engine::SessionContext& ctx) {
  return (*ServicesOf(ctx.core).history_readers)[ctx.core.number()].get();
}

void HistoryKeep(engine::SessionContext& ctx) { ReadersOf(ctx)->keepings().Keep(ctx); }
void Changes(engine::SessionContext& ctx) { history::Changes(ReadersOf(ctx), ctx); }
void FeedStart(engine::SessionContext& ctx) { history::FeedStart(ReadersOf(ctx), ctx); }
void FeedStop(engine::SessionContext& ctx) { history::FeedStop(ctx); }
void PastGetrev(engine::SessionContext& ctx) { history::PastGetrev(ReadersOf(ctx), ctx); }
void PastRange(engine::SessionContext& ctx) { history::PastRange(ReadersOf(ctx), ctx); }
void RevisionBehindFeeds(engine::SessionContext& ctx) {
  history::RevisionBehindFeeds(ReadersOf(ctx), ctx);
}

// See engine::ReadsPastHandler.
bool AlwaysReadsPast(const engine::Client&, engine::Args) { return true; }
bool GetrevReadsPast(const engine::Client&, engine::Args args) { return args.size() > 2; }
bool RangeReadsPast(const engine::Client&, engine::Args args) {
  engine::RangeRequest request;
  return args.size() > 3 && engine::ParseRange(args, &request).empty() &&
         request.moment.has_value();
}
bool RevisionReadsPast(const engine::Client& client, engine::Args) { return client.has_feeds(); }

constexpr std::string_view kHistoryHelp[] = {
    "DROP <prefix>",
    "    Forget the order and the past of these keys. The keys stay.",
    "KEEP <prefix> <milliseconds> [BYTES <bytes>]",
    "    Keep the order of the keys with this prefix, and their past for so long.",
    "LIST",
    "    Describe the histories of this database: prefix, milliseconds, bytes, first revision,",
    "    keys, and bytes that the past takes.",
    "TRIM <prefix> <revision>",
    "    Forget what was before this revision.",
};

constexpr uint32_t kByItself = kNoscript | kNoMulti;
constexpr engine::KeySpec PrefixAt(int at) { return KeyAt(at, kKeyRo | kKeyAccess | kKeyPrefix); }
constexpr std::string_view kFeedHelp[] = {
    "START <id> <prefix> (AFTER (<revision>|NOW|BEGINNING)|SINCE <unix-time-milliseconds>)",
    "      [FROM <name>] [TO <name>] [PREV] [NOVALUES] [WITHSESSION] [WITHTIME]",
    "    Push each change from there on to the connection, which has to speak RESP3.",
    "STOP <id>",
    "    End a feed of this connection.",
};

constexpr Row kHistoryReaderRows[] = {
    Container("history", "0.3.0",
              "Manages histories: the order and the past of the keys with a prefix", kHistoryHelp)
        .Flags(kAsksLeaders)
        .Traits(kClosesRevisions),
    HelpRow("history|help", "0.3.0"),
    Row("history|keep", HistoryKeep, -4, kAdmin | kByItself, "0.3.0",
        "prefix milliseconds [BYTES bytes]",
        "Keeps the order and the past of the keys with a prefix",
        "O(N) for N keys in the database, if the history is new"),
    Row("changes", Changes, -4, kReadonly | kBlocking | kByItself | kAsksLeaders, PrefixAt(1),
        "0.3.0",
        "prefix <AFTER <revision | NOW | BEGINNING> | SINCE unix-time-milliseconds> [FROM name] "
        "[TO name] [LIMIT count] [BLOCK milliseconds] [PREV] [NOVALUES] [WITHSESSION] [WITHTIME]",
        "Reads a history's changes after a revision, and can wait for the next",
        "O(N) for N changes")
        .ReadsPast(AlwaysReadsPast)
        .Acl(kAclRead | kAclString),
    Container("feed", "0.3.0", "Pushes the changes of histories to this connection", kFeedHelp)
        .Flags(kAsksLeaders)
        .NotOverHttp("GET /changes/<prefix>?after=<revision>, or send CHANGES with BLOCK"),
    HelpRow("feed|help", "0.3.0"),
    Row("feed|start", FeedStart, -6, kReadonly | kByItself, PrefixAt(3), "0.3.0",
        "id prefix <AFTER <revision | NOW | BEGINNING> | SINCE unix-time-milliseconds> [FROM name] "
        "[TO name] [PREV] [NOVALUES] [WITHSESSION] [WITHTIME]",
        "Has the changes of a history pushed to this connection", "O(1)")
        .ReadsPast(AlwaysReadsPast)
        .Acl(kAclRead | kAclString),
    Row("feed|stop", FeedStop, 3, kByItself | kFast, "0.3.0", "id", "Ends a feed", "O(1)")
        .Acl(kAclRead | kAclString),
    Row("range", Range, -2, kReadonly | kAsksLeaders, PrefixAt(1), "0.3.0",
        "prefix [FROM name] [TO name] [REVERSE] [LIMIT count] [NOVALUES | COUNT] [WITHSESSION] "
        "[REV revision | ASOF unix-time-milliseconds]",
        "Reads a history's keys in the order of their names, as they are or were",
        "O(log N + M) for M of N keys")
        .ReadsPast(RangeReadsPast, PastRange)
        .Values(ValueUse::kNever)
        .Acl(kAclString),
    Row("revision", Revision, -1, kReadonly | kFast | kAsksLeaders, PrefixAt(1), "0.3.0",
        "[prefix]", "Tells the newest revision of a history", "O(1)")
        .ReadsPast(RevisionReadsPast, RevisionBehindFeeds)
        .Values(ValueUse::kNever)
        .Acl(kAclString),
};

constexpr Row kGetrevRows[] = {
    Row("getrev", Getrev, -2, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "0.1.0",
        "key [REV revision | ASOF unix-time-milliseconds]",
        "Reads a string with its revision and version, as it is or was", "O(1)")
        .ReadsPast(GetrevReadsPast, PastGetrev),
};

}  // namespace

Rows HistoryReaderRows() { return kHistoryReaderRows; }
Rows GetrevRows() { return kGetrevRows; }

}  // namespace holdfast::commands
