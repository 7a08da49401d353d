#include "http/key_request.h"

#include <utility>

#include "base/numbers.h"
#include "http/answer.h"
#include "net/url.h"

namespace holdfast::http {
namespace {

constexpr std::string_view kNoSuchKey = "ERR there is no such key";
constexpr std::string_view kPreconditionFails =
    "CHANGED the key isn't as If-Match or If-None-Match requires: read it again";
// Of a write whose precondition allows several revisions, while others write the key.
constexpr int kMostKeyAttempts = 100;
// Bytes that a reply has besides the value.
constexpr size_t kAroundValue = 128;

int StatusOfKeyError(std::string_view error) {
  constexpr std::pair<std::string_view, int> kStatuses[] = {{"ERR", 400},       {"NOPERM", 403},
                                                            {"WRONGTYPE", 409}, {"INDOUBT", 504},
                                                            {"OOM", 507},       {"MISCONF", 507}};
  for (const auto& [code, status] : kStatuses) {
    if (error.starts_with(code)) return status;
  }
  return 503;
}

}  // namespace

KeyRequest::KeyRequest(const Request& request, Link* link, Link::Limits limits, Budget* budget,
                       Stream* stream, Response* response)
    : request_(request),
      link_(link),
      limits_{limits.ms, limits.most_bytes + kAroundValue},
      claim_(budget),
      stream_(stream),
      response_(response),
      key_(request.path.substr(kPath.size())) {}

Status KeyRequest::Parse() {
  if (key_.empty()) return Status::InvalidArgument("ERR the key is missing: write /kv/KEY");
  const bool puts = request_.method == "PUT";
  if (puts && !request_.Header("Content-Range").empty()) {
    return Status::InvalidArgument("ERR PUT takes the whole value: leave out Content-Range");
  }
  for (const auto& [name, value] : net::QueryParameters(request_.target)) {
    const bool may_expire = puts && expiry_.empty();
    if (name == "db" && !database_.has_value()) {
      database_ = value;
    } else if (may_expire && (name == "ex" || name == "px" || name == "exat" || name == "pxat")) {
      expiry_ = {name, value};
    } else if (may_expire && name == "keepttl" && value.empty()) {
      expiry_ = {name};
    } else {
      return Status::InvalidArgument(
          "ERR unexpected parameter '" + name +
          "': there are db, and for PUT one of ex, px, exat, pxat and keepttl");
    }
  }
  Result<Preconditions> conditions = Preconditions::Of(request_);
  if (conditions.ok()) conditions_ = conditions.value();
  return conditions.status();
}

bool KeyRequest::Answer(std::string_view body) {
  if (const Status parsed = Parse(); !parsed.ok()) {
    AnswerError(400, parsed.message(), response_);
    return true;
  }
  // By itself: after a SELECT that fails, a command would run in database 0.
  if (database_.has_value() && !Run({"SELECT", *database_}, {}, /*writes=*/false)) return false;
  if (request_.method == "GET" || request_.method == "HEAD") {
    Get();
  } else if (!conditions_.empty()) {
    WriteConditionally(body);
  } else {
    request_.method == "PUT" ? Put(body) : Delete();
  }
  return !is_link_broken_ && !database_.has_value();
}

void KeyRequest::Get() {
  if (!Run({"GETREV", key_}, {"PTTL", key_}, /*writes=*/false)) return;
  std::vector<resp::Reply>& found = replies_[0].elements;
  if (found.empty()) return AnswerError(404, kNoSuchKey, response_);
  const int64_t revision = found[1].integer;
  if (!conditions_.PassesIfMatch(revision)) return AnswerError(412, kPreconditionFails, response_);
  SetRevision(revision);
  if (replies_[1].type == resp::ReplyType::kInteger && replies_[1].integer >= 0) {
    response_->AddHeader("Holdfast-TTL-Ms", std::to_string(replies_[1].integer));
  }
  if (!conditions_.Passes(revision)) {
    response_->status = 304;
    return;
  }
  // As a page it would have the console's origin, and could read its token.
  response_->AddHeader("Content-Disposition", "attachment");
  response_->AddHeader("Content-Security-Policy", "default-src 'none'; sandbox");
  response_->SetBody(std::move(found[0].string), "application/octet-stream");
}

void KeyRequest::Put(std::string_view body) {
  if (!Run(WithExpiry({"SET", key_}, body), {"GETREV", key_}, /*writes=*/true)) return;
  response_->status = 204;
  // Another client may have written since. The revision of that value must not get to this one.
  const std::vector<resp::Reply>& found = replies_[1].elements;
  if (found.empty() || found[0].string != body) return;
  SetRevision(found[1].integer);
  if (found[2].integer == 1) response_->status = 201;
}

void KeyRequest::Delete() {
  if (!Run({"DEL", key_}, {}, /*writes=*/true)) return;
  if (replies_[0].integer == 0) return AnswerError(404, kNoSuchKey, response_);
  response_->status = 204;
}

void KeyRequest::WriteConditionally(std::string_view body) {
  const bool puts = request_.method == "PUT";
  std::optional<int64_t> revision = conditions_.OnlyRevision();
  if (!revision.has_value() || (!puts && *revision == 0)) revision = AskForRevision();
  for (int attempt = 0; revision.has_value(); ++attempt) {
    if (!puts && *revision == 0) return AnswerError(404, kNoSuchKey, response_);
    if (!conditions_.Passes(*revision)) return AnswerError(412, kPreconditionFails, response_);
    if (attempt == kMostKeyAttempts)
      return AnswerError(503, "TRYAGAIN the key changes all the time; nothing was applied",
                         response_);
    const std::string expected = std::to_string(*revision);
    if (!Run(puts ? WithExpiry({"CASREV", key_, expected}, body)
                  : Words{"DELEX", key_, "IFREV", expected},
             {}, /*writes=*/true))
      return;
    const resp::Reply& reply = replies_[0];
    if ((puts ? reply.elements[0] : reply).integer == 1) {
      response_->status = *revision == 0 ? 201 : 204;
      if (puts) SetRevision(reply.elements[1].integer);
      return;
    }
    revision = puts ? reply.elements[1].integer : AskForRevision();
  }
}

std::optional<int64_t> KeyRequest::AskForRevision() {
  if (!Run({"OBJECT", "REVISION", key_}, {}, /*writes=*/false)) return std::nullopt;
  return replies_[0].type == resp::ReplyType::kInteger ? replies_[0].integer : 0;
}

bool KeyRequest::Run(Words first, Words second, bool writes) {
  std::vector<Words> commands;
  commands.push_back(std::move(first));
  if (!second.empty()) commands.push_back(std::move(second));
  replies_.clear();
  const Status run =
      link_->Run(commands, limits_, stream_, [this](resp::Reply reply, std::string_view raw) {
        // The outcome of a write is never too large.
        if (raw.size() > kAroundValue && !reply.is_error() &&
            (raw.size() > limits_.most_bytes || !claim_.Grow(raw.size())))
          return false;
        replies_.push_back(std::move(reply));
        return true;
      });
  is_link_broken_ = !run.ok();
  if (!replies_.empty()) {
    replies_.resize(commands.size());
    if (!replies_[0].is_error()) return true;
    AnswerError(StatusOfKeyError(replies_[0].string), replies_[0].string, response_);
  } else if (writes) {
    AnswerError(504, "INDOUBT " + run.message() + ": it may have been done", response_);
  } else if (run.code() == Code::kNoSpace) {
    AnswerError(500,
                "ERR the value is larger than http-max-body, or too many large ones are under way",
                response_);
  } else {
    AnswerError(503, "TRYAGAIN " + run.message(), response_);
  }
  return false;
}

KeyRequest::Words KeyRequest::WithExpiry(Words command, std::string_view value) const {
  command.emplace_back(value);
  command.insert(command.end(), expiry_.begin(), expiry_.end());
  return command;
}

void KeyRequest::SetRevision(int64_t revision) {
  if (revision == 0) return;  // the key has expired at once
  response_->AddHeader("ETag", '"' + std::to_string(revision) + '"');
}

}  // namespace holdfast::http
