// Redis commands over HTTP, in the format of @upstash/redis (docs/http.md).
//
//   POST / | /pipeline | /multi-exec          ──▶ Admit (who asks?) ──▶ body ──▶ Answer
//   GET | POST /set/key/value?EX=100          ──▶ the same
//   POST /subscribe/… | /psubscribe/…         ──▶ Admit ──▶ Subscribe: events until somebody leaves
//   GET /changes/…                            ──▶ Admit ──▶ FollowChanges: the same
//   GET | HEAD | PUT | DELETE /kv/key         ──▶ Admit ──▶ AnswerKey
//
// Except at /kv, PUT is the same as POST.
//
// A connection keeps its Link from one request to the next, as long as these come with the same
// token and leave nothing behind, such as a chosen database.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "http/budget.h"
#include "http/change_stream.h"
#include "http/link.h"
#include "http/request.h"
#include "http/response.h"
#include "http/stream.h"

namespace holdfast::engine {
class CommandTable;
class Engine;
}  // namespace holdfast::engine

namespace holdfast::http {

struct RestOptions {
  int64_t timeout_ms = 0;  // for a request to arrive, and then for its commands
  size_t max_body_bytes = 0;
  std::vector<std::string> hosts;  // names under which browsers may come
};

// Any thread, each with a connection of its own.
class Rest {
 public:
  // `connect` is called between Open and Close only.
  Rest(Connect connect, RestOptions options);

  // The node serves clients from now on.
  void Open(const engine::Engine* engine);
  // It is about to end: nobody is let in any more.
  void Close() { engine_ = nullptr; }

  // Whether POST to this path has commands in its body, or wants events.
  static bool TakesCommands(std::string_view path);
  static bool TakesEvents(std::string_view path);
  // Whether it asks for a stream of changes.
  static bool WantsChanges(const Request& request);
  // Whether the address itself has a command.
  bool IsCommand(const Request& request) const;
  // Finds out who asks, before the body is read. False: he is refused, and `response` says why.
  bool Admit(const Request& request, Stream* stream, Response* response) const;
  // REQUIRES: Admit has let this request in.
  void Answer(const Request& request, std::string_view body, Stream* stream,
              Response* response) const;
  void AnswerKey(const Request& request, std::string_view body, Stream* stream,
                 Response* response) const;
  void Subscribe(const Request& request, Stream* stream, Response* response) const;
  void FollowChanges(const Request& request, Stream* stream, Response* response) const;
  // The connection of this thread is over.
  static void Leave();

  const RestOptions& options() const { return options_; }
  Budget* budget() const { return &budget_; }

 private:
  // Whether a browser that comes from a web page of another site has sent it: the text of the
  // refusal, or nothing.
  std::string WhyForeign(const Request& request) const;
  // See ChangeStream::Renew.
  Status Renew(std::unique_ptr<Link>* link) const;

  const Connect connect_;
  const RestOptions options_;
  mutable Budget budget_;
  mutable ChangeStreamLimits change_limits_;
  std::atomic<const engine::Engine*> engine_{nullptr};  // null: nobody is let in
  // Set by Open. It stays after Close, for the requests that were let in before.
  std::atomic<const engine::CommandTable*> table_{nullptr};
};

}  // namespace holdfast::http
