#include "http/change_stream.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <iterator>
#include <string_view>

#include "base/numbers.h"
#include "http/answer.h"
#include "http/json_commands.h"
#include "request/history_request.h"

namespace holdfast::http {
namespace {

// After so long without changes the leaders are asked, so that a node that is cut off says so, and
// the reader gets a comment or a newer cursor.
constexpr int64_t kSilentMs = 5000;
constexpr size_t kLargePages = 4;
// Pages are made about so large. Up to there they need no room in the budget.
constexpr size_t kUsualPageBytes = size_t{256} << 10;
constexpr size_t kMostPageChanges = 1024;
// Where a change has its revision.
constexpr size_t kRevisionAt = 3;

int StatusOfRefusal(std::string_view error) {
  if (error == engine::kNoHistory) return 404;
  const std::string_view word = error.substr(0, error.find(' '));
  if (word == "WRONGPASS") return 401;
  if (word == "NOPERM") return 403;
  if (word == "GONE") return 410;
  return word == "ERR" ? 400 : 503;
}

// Its data is what the routes of commands answer to a CHANGES that finds just these.
void AppendChangeEvent(int64_t cursor, std::vector<resp::Reply> changes, bool base64,
                       std::string* out) {
  resp::Reply reply;
  reply.type = resp::ReplyType::kArray;
  reply.elements.resize(2);
  reply.elements[0].type = resp::ReplyType::kInteger;
  reply.elements[0].integer = cursor;
  reply.elements[1].type = resp::ReplyType::kArray;
  reply.elements[1].elements = std::move(changes);
  out->append("id: ").append(std::to_string(cursor)).append("\ndata: ");
  AppendReply(reply, base64, out);
  out->append("\n\n");
}

// One event for each transaction: readers drop an event that a broken connection has cut, so they
// never have half of one. `page`: a reply of CHANGES.
std::string EventsOfPage(resp::Reply page, int64_t after, bool base64) {
  std::string events;
  std::vector<resp::Reply>& changes = page.elements[1].elements;
  for (auto begin = changes.begin(); begin != changes.end();) {
    after = begin->elements[kRevisionAt].integer;
    const auto end = std::find_if(begin, changes.end(), [after](const resp::Reply& change) {
      return change.elements[kRevisionAt].integer != after;
    });
    AppendChangeEvent(after, {std::make_move_iterator(begin), std::make_move_iterator(end)}, base64,
                      &events);
    begin = end;
  }
  // Changes of other names have moved it.
  const int64_t cursor = page.elements[0].integer;
  if (cursor > after) AppendChangeEvent(cursor, {}, base64, &events);
  return events;
}

}  // namespace

Status ChangesWish::Take(const std::string& name, const std::string& value) {
  if (name == "after") {
    uint64_t revision = 0;
    if (!ParseUint64(value, &revision) || revision > INT64_MAX) {
      return Status::InvalidArgument("ERR after and Last-Event-ID have to be revisions");
    }
    after = revision;
  } else if (name == "db") {
    db = value;
  } else if (name == "from" || name == "to") {
    options.insert(options.end(), {absl::AsciiStrToUpper(name), value});
  } else if ((name == "prev" || name == "novalues") && (value.empty() || value == "1")) {
    options.push_back(absl::AsciiStrToUpper(name));
  } else {
    return Status::InvalidArgument(
        "ERR /changes takes after=revision, from=name, to=name, db=number, prev and novalues");
  }
  return Status::Ok();
}

ChangeStreamLimits::ChangeStreamLimits(size_t most_streams, int64_t answer_ms,
                                       size_t transaction_bytes)
    : timeout_ms(answer_ms),
      page_bytes(engine::kFullChangesBytes + transaction_bytes),
      streams(most_streams),
      bytes(kLargePages * page_bytes) {}

Status ChangeStream::Ask(std::vector<std::string> command, resp::Reply* reply, size_t* bytes) {
  std::vector<std::vector<std::string>> commands;
  // Each time, since the link may be a new one.
  if (wish_.db.has_value()) commands.push_back({"SELECT", *wish_.db});
  commands.push_back(std::move(command));
  std::string error;
  const Status run =
      link_->Run(commands, {kSilentMs + limits_->timeout_ms, limits_->page_bytes, true}, stream_,
                 [&](resp::Reply next, std::string_view raw) {
                   if (next.is_error() && error.empty()) error = next.string;
                   *reply = std::move(next);
                   *bytes = raw.size();
                   return true;
                 });
  // Behind the wait: what was written after his password has changed isn't for him.
  RETURN_IF_ERROR(renew_(&link_));
  if (run.code() == Code::kNoSpace) {
    return Status::NoSpace(
        "ERR a transaction is larger than http-max-body: ask with novalues, or on the Redis port");
  }
  if (!run.ok()) return Status::IoError("TRYAGAIN " + run.message());
  return error.empty() ? Status::Ok() : Status::InvalidArgument(error);
}

Status ChangeStream::ReadPage(bool blocks) {
  const auto after = static_cast<int64_t>(*wish_.after);
  std::vector<std::string> command = {"CHANGES", wish_.prefix, "AFTER", std::to_string(after)};
  command.insert(command.end(), {"LIMIT", std::to_string(limit_)});
  if (blocks) command.insert(command.end(), {"BLOCK", std::to_string(kSilentMs)});
  command.insert(command.end(), wish_.options.begin(), wish_.options.end());
  resp::Reply page;
  size_t bytes = 0;
  RETURN_IF_ERROR(Ask(std::move(command), &page, &bytes));
  const auto cursor = static_cast<uint64_t>(page.elements[0].integer);
  const bool is_full = page.elements[1].elements.size() >= limit_;
  const std::string events = EventsOfPage(std::move(page), after, wish_.base64);
  bytes += events.size();  // the link keeps the reply until the next one
  if (bytes > kUsualPageBytes && !held_.emplace(&limits_->bytes).Grow(bytes)) {
    // The next page begins at the same place.
    if (std::exchange(limit_, 1) > 1) return Status::Ok();
    return Status::NoSpace("TRYAGAIN too many large changes wait for their readers on this port");
  }
  if (bytes > kUsualPageBytes) {
    limit_ = std::max<size_t>(limit_ * kUsualPageBytes / bytes, 1);
  } else if (is_full && 2 * bytes <= kUsualPageBytes) {
    limit_ = std::min(2 * limit_, kMostPageChanges);
  }
  unsent_ += events;
  wish_.after = cursor;
  return Status::Ok();
}

Status ChangeStream::ReadFirstPage() {
  if (!place_.Grow(1)) {
    return Status::NoSpace("TRYAGAIN this port has too many streams of changes: ask another node");
  }
  if (!wish_.after.has_value()) {
    resp::Reply newest;
    size_t bytes = 0;
    RETURN_IF_ERROR(Ask({"REVISION", wish_.prefix}, &newest, &bytes));
    wish_.after = static_cast<uint64_t>(newest.integer);
  }
  // So the reader has a place to come back to from the first moment.
  AppendChangeEvent(static_cast<int64_t>(*wish_.after), {}, wish_.base64, &unsent_);
  return ReadPage(/*blocks=*/false);
}

bool ChangeStream::Begin(Response* response) {
  const Status read = ReadFirstPage();
  if (!read.ok()) AnswerError(StatusOfRefusal(read.message()), read.message(), response);
  return read.ok();
}

void ChangeStream::Send(Events* events) {
  for (bool is_last = false;;) {
    if (unsent_.empty()) unsent_ = ":\n\n";
    events->Write(unsent_);
    std::string().swap(unsent_);
    held_.reset();
    if (is_last || stream_->fault() != Stream::Fault::kNone) return;
    const Status read = ReadPage(/*blocks=*/true);
    is_last = !read.ok();
    if (is_last) unsent_ = "event: error\ndata: " + ErrorBody(read.message()) + "\n\n";
  }
}

}  // namespace holdfast::http
