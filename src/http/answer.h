// Answers to commands that came by HTTP, made reply by reply, so that a large one is held once; and
// errors.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "http/budget.h"
#include "http/response.h"
#include "resp/reply_parser.h"

namespace holdfast::http {

enum class AnswerFormat : uint8_t { kText, kBase64, kResp };

class Answer {
 public:
  // `several`: an array of replies; else one, which decides the status. `exec`: the replies are
  // those of MULTI, some commands and EXEC. At most `most_bytes`, out of `budget`.
  Answer(bool several, bool exec, AnswerFormat format, size_t most_bytes, Budget* budget)
      : several_(several), exec_(exec), format_(format), most_bytes_(most_bytes), claim_(budget) {}

  // The next reply of `count`; see Link::Take.
  [[nodiscard]] bool Take(resp::Reply reply, std::string_view raw, size_t count);
  // Puts it into the response. REQUIRES: all replies were taken.
  void Finish(Response* response);

 private:
  // Of EXEC, whose outcome is the answer.
  void TakeOutcome(resp::Reply outcome, std::string_view raw);
  void Add(const resp::Reply& reply, std::string_view raw);
  void Fail(const std::string& error, std::string_view raw);

  const bool several_;
  const bool exec_;
  const AnswerFormat format_;
  const size_t most_bytes_;
  Claim claim_;
  size_t claimed_ = 0;
  size_t taken_ = 0;         // replies
  std::string first_error_;  // of a transaction's commands
  std::string text_;
  int status_ = 200;
};

inline constexpr std::string_view kTooLarge = "ERR the request is too large";

// An error as programs expect it: {"error": "ERR …"}.
void AnswerError(int status, std::string_view text, Response* response);

// The status for an error: whether the commands may have been done decides what programs do next.
int StatusOfError(std::string_view error);

}  // namespace holdfast::http
