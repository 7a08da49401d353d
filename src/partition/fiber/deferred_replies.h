// Replies that are written after their command has run (ExecContext::Defer).
//
// The command has taken a snapshot, and has its gates. To its partitions it is over, so that it
// holds up no request, unlike one that is suspended (long_runs.h). Its job then writes the reply in
// short slices (slices.h), each under the core locks of those partitions. It is given up when its
// client, or the link to the client's node, is gone. While its client may be gone, a search
// gets few slices.
//
// A part of the partition that ran the command, on that one's thread.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "partition/context.h"
#include "partition/exec_result.h"
#include "partition/fiber/long_runs.h"
#include "partition/fiber/slices.h"

namespace holdfast::engine {

class DeferredReplies {
 public:
  // Counts a command whose reply is written, with the time that it took.
  using Account =
      absl::AnyInvocable<void(const Request&, const Caller&, int64_t ns, std::string_view reply)>;

  DeferredReplies(Partition* partition, Account account);
  ~DeferredReplies();

  // ---- These three follow each other for a request.
  void Add(const ExecContext& context, DeferredJob job, int64_t deadline_ms);
  // Keeps the request's result, and returns one that says "suspended".
  ExecResult Suspend(ExecResult result);
  // See LongRuns::WhenOver. False: the last request wasn't deferred, and `done` is untouched.
  bool WhenOver(LongRuns::OnOver& done);

 private:
  struct Reply;

  void Schedule();
  void Continue();
  // Has each reply marked with the Presence of its client, ten times a second.
  void AskPresences();
  // The position of the reply that gets the next slice. REQUIRES: there is a reply.
  size_t TakeTurn();
  // Whether the reply at this position is over.
  bool RunSlice(size_t at);
  // Whether it has to give its stack and memory up, since too many older searches have theirs.
  bool MustStartOver(size_t at) const;

  Partition* const partition_;
  Account account_;
  std::vector<std::unique_ptr<Reply>> replies_;
  SliceOrder order_;
  uint64_t turns_ = 0;
  int64_t asked_ms_ = 0;      // when AskPresences asked last
  int64_t scheduled_ns_ = 0;  // when the next slice became due
  bool is_scheduled_ = false;
};

}  // namespace holdfast::engine
