// GET /changes/<prefix>: the changes of a history as server-sent events (docs/http.md).
//
//   Begin: CHANGES ──▶ status ──▶ Send: a page's events ──▶ CHANGES … BLOCK ──┐
//                                   ▲─────────────────────────────────────────┘
//
// The next page is asked for when the last one is sent. So a slow reader holds one page here, and
// nothing in the engine.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "http/budget.h"
#include "http/link.h"
#include "http/response.h"
#include "http/stream.h"

namespace holdfast::http {

struct ChangesWish {
  std::string prefix;
  std::optional<uint64_t> after;     // nothing: from now on
  std::optional<std::string> db;     // for SELECT
  std::vector<std::string> options;  // for CHANGES
  bool base64 = false;

  // Takes a parameter of the address. The error is the whole text for the program.
  Status Take(const std::string& name, const std::string& value);
};

// What all streams of a port share. Commands have a budget of their own, so that slow readers take
// nothing from them. Any thread.
struct ChangeStreamLimits {
  ChangeStreamLimits(size_t most_streams, int64_t answer_ms, size_t transaction_bytes);

  const int64_t timeout_ms;
  const size_t page_bytes;  // of one reply
  Budget streams;
  Budget bytes;
};

// The thread of its connection only.
class ChangeStream {
 public:
  // Says whether the link's user may go on, and may put a new link in its place. The error is the
  // whole text for the program.
  using Renew = std::function<Status(std::unique_ptr<Link>* link)>;

  ChangeStream(ChangesWish wish, std::unique_ptr<Link> link, Renew renew, Stream* stream,
               ChangeStreamLimits* limits)
      : wish_(std::move(wish)),
        link_(std::move(link)),
        renew_(std::move(renew)),
        stream_(stream),
        limits_(limits),
        place_(&limits->streams) {}

  // Reads the first page. False: there is no stream, and `response` says why.
  [[nodiscard]] bool Begin(Response* response);
  // Sends events until the reader leaves, or an error is the last one. REQUIRES: Begin was true.
  void Send(Events* events);

 private:
  // Errors of these three are whole texts for the program.
  Status Ask(std::vector<std::string> command, resp::Reply* reply, size_t* bytes);
  // Appends the events behind the cursor to unsent_, and moves the cursor.
  Status ReadPage(bool blocks);
  Status ReadFirstPage();

  ChangesWish wish_;  // `after` is the cursor
  std::unique_ptr<Link> link_;
  const Renew renew_;
  Stream* const stream_;
  ChangeStreamLimits* const limits_;
  Claim place_;                // among the streams
  std::optional<Claim> held_;  // for unsent_
  std::string unsent_;
  size_t limit_ = 16;  // changes of the next page
};

}  // namespace holdfast::http
