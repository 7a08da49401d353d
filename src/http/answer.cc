#include "http/answer.h"

#include <utility>

#include "http/json_commands.h"

namespace holdfast::http {

void AnswerError(int status, std::string_view text, Response* response) {
  response->status = status;
  response->SetBody(ErrorBody(text), "application/json");
}

int StatusOfError(std::string_view error) { return error.starts_with("INDOUBT") ? 504 : 400; }

void Answer::Add(const resp::Reply& reply, std::string_view raw) {
  if (format_ == AnswerFormat::kResp) {
    text_ += raw;
    return;
  }
  if (several_) text_ += text_.empty() ? "[" : ",";
  AppendReply(reply, format_ == AnswerFormat::kBase64, &text_);
}

void Answer::Fail(const std::string& error, std::string_view raw) {
  status_ = StatusOfError(error);
  text_ = format_ == AnswerFormat::kResp ? std::string(raw) : ErrorBody(error);
}

void Answer::TakeOutcome(resp::Reply outcome, std::string_view raw) {
  if (outcome.is_error()) {
    if (!first_error_.empty()) {
      outcome.string = "EXECABORT Transaction discarded because of: " + first_error_;
    }
    return Fail(outcome.string, raw);
  }
  if (format_ == AnswerFormat::kResp) {
    text_ = raw;
    return;
  }
  for (const resp::Reply& reply : outcome.elements) Add(reply, {});
  text_ += "]";
}

bool Answer::Take(resp::Reply reply, std::string_view raw, size_t count) {
  const bool is_last = ++taken_ == count;
  if (exec_ && !is_last) {
    if (reply.is_error() && first_error_.empty()) first_error_ = std::move(reply.string);
    return true;
  }
  if (exec_) {
    TakeOutcome(std::move(reply), raw);
  } else if (!several_ && reply.is_error()) {
    Fail(reply.string, raw);
  } else {
    Add(reply, raw);
    if (is_last && several_ && format_ != AnswerFormat::kResp) text_ += "]";
  }
  const size_t more = text_.size() - std::min(text_.size(), claimed_);
  claimed_ += more;
  return text_.size() <= most_bytes_ && claim_.Grow(more);
}

void Answer::Finish(Response* response) {
  response->status = status_;
  response->SetBody(std::move(text_), format_ == AnswerFormat::kResp ? "application/octet-stream"
                                                                     : "application/json");
}

}  // namespace holdfast::http
