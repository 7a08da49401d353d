// One call of a client of etcd, whether by gRPC or JSON: its messages in and out, who asks, and the
// commands that are run for it.
//
//     wire ──TakeHeader, Begin, TakeBody, EndBody──▶ Call ──message──▶ its Method ──Ask──▶ commands
//          ◀──────────── Wake, TakeOutput ─────────       ◀─Send, Finish─
//
// Its wire destroys it when it is over or the client gives it up, but never while a method runs.
// Callbacks of Ask end with it, so they may point to it; any other needs WhileAlive. Loop thread of
// its core only.
#pragma once

#include <absl/functional/any_invocable.h>
#include <etcd/etcd.pb.h>

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "dispatch/internal_client.h"
#include "etcd/errors.h"
#include "etcd/framing.h"
#include "etcd/methods.h"

namespace holdfast::etcd {

class Connection;
class Port;
class Room;

// What a method keeps for a call that lasts.
class Ongoing {
 public:
  virtual ~Ongoing() = default;
  // Once a second.
  virtual void Tick() {}
};

class Call : public std::enable_shared_from_this<Call> {
 public:
  using Replied = absl::AnyInvocable<void(const resp::Reply&)>;

  // `stream`: what the wire knows it by.
  Call(Connection* connection, int32_t stream);
  ~Call();
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  // ---- For the wire

  // `name`: in lower case. ":method" and ":path" are headers, too.
  void TakeHeader(std::string_view name, std::string_view value);
  void Begin();
  void TakeBody(std::string_view bytes);
  void EndBody();
  void Tick();

  int32_t stream() const { return stream_; }
  bool is_grpc() const { return is_grpc_; }
  bool is_finished() const { return is_finished_; }
  // That may be done by now, so nothing behind it may have it refused.
  bool HasOnlyRequest() const { return has_request_ && !method_->has_requests(); }
  // These are known at the first Wake.
  int http_status() const { return http_status_; }
  std::string_view content_type() const { return content_type_; }
  // REQUIRES: is_finished().
  Error outcome() const { return {code_, error_text_}; }
  // Whether it has sent one of several responses. In JSON each of those is a line.
  bool has_streamed() const { return has_streamed_; }
  std::string_view unsent() const { return std::string_view(output_).substr(sent_); }
  size_t unsent_bytes() const { return output_.size() - sent_; }
  // Valid until the next call.
  std::string_view TakeOutput(size_t most);

  // ---- For methods

  Connection& connection() const { return *connection_; }
  Port& port() const;
  const std::string& path() const { return path_; }
  // Whether the query has this parameter with this value; an empty `value` stands for any.
  bool HasParameter(std::string_view name, std::string_view value = {}) const;
  engine::Core& core() const { return *client_.core; }
  // Null in a method that is open to all.
  const engine::AclUserPtr& user() const { return user_; }
  // Of the user's keyspace.
  const std::string& prefix() const { return prefix_; }
  // Looks the user up anew. False: he can't log in so any more, and the call is finished.
  [[nodiscard]] bool StillLoggedIn();
  // Whether it may last for as long as its client likes.
  bool lasts() const { return method_ != nullptr && method_->lasts; }
  std::unique_ptr<Ongoing> ongoing;
  // From now on no error may say that nothing was done.
  bool has_written = false;
  // If set, it runs once in place of the call's end, when Ask finds the past compacted.
  absl::AnyInvocable<void()> when_compacted;

  // Runs a command on the keyspace, which is made first if need be. An error finishes the call,
  // unless `hears_errors`. Nothing follows once the call is finished.
  void Ask(std::vector<std::string> command, Replied done, bool hears_errors = false);
  // Has the audit log name the call's user and address for what it asks from now on.
  void NameCaller();
  // `task`, unless the call is finished or gone by then.
  template <typename Task>
  auto WhileAlive(Task task) {
    return [weak = weak_from_this(), task = std::move(task)](auto&&... args) mutable {
      const std::shared_ptr<Call> call = weak.lock();
      if (call != nullptr && !call->is_finished_) task(std::forward<decltype(args)>(args)...);
    };
  }
  // Runs `read` when it has a place there, which it keeps until its last answer has all but left,
  // or until LeaveRoom. REQUIRES: it has no other.
  void AwaitRoom(Room* room, absl::AnyInvocable<void()> read);
  void LeaveRoom();

  // `rest`: a response without its header.
  void Send(int64_t revision, std::string_view rest);
  void Send(int64_t revision, const google::protobuf::MessageLite& rest) {
    Send(revision, rest.SerializeAsString());
  }
  // Send and Finish.
  template <typename Rest>
  void Answer(int64_t revision, const Rest& rest) {
    Send(revision, rest);
    Finish();
  }
  // A whole message.
  void SendAsItIs(std::string_view message);
  void AnswerPage(int status, std::string_view content_type, std::string_view body);
  // Only the first time counts.
  void Finish(Error error = {});
  // Of a stream of requests: one of them is dealt with.
  void RequestDone();

 private:
  Error Admit();
  void TakeMessage(std::string message);
  // Hands requests to the method, as many as it may have.
  void Deliver();
  void Append(std::string_view bytes);
  // Tells the connection how much it holds.
  void NoteBytes();
  // Closes a client that keeps its place in the port's room by not reading.
  void CheckReading();

  Connection* const connection_;
  const int32_t stream_;
  engine::InternalClient client_;

  std::string path_;
  std::string query_;  // with its question mark
  std::string token_;
  bool is_post_ = false;
  bool is_grpc_ = false;
  bool is_from_browser_ = false;
  bool needs_leader_ = false;  // hasleader
  const Method* method_ = nullptr;
  engine::AclUserPtr user_;
  std::string prefix_;

  Unframer input_;
  std::deque<std::string> requests_;  // that wait for the method
  std::deque<size_t> at_work_;        // what those count for that the method has
  size_t request_bytes_ = 0;          // of both
  bool has_request_ = false;
  bool has_input_ended_ = false;
  bool delivers_ = false;
  Room* room_ = nullptr;  // where it has a place, or waits for one
  uint64_t ticket_ = 0;
  size_t ticked_bytes_ = 0;  // unsent at the last tick
  int stuck_ticks_ = 0;

  std::string output_;
  size_t sent_ = 0;  // of output_
  bool has_streamed_ = false;
  bool is_finished_ = false;
  int http_status_ = 200;
  std::string_view content_type_ = "application/json";
  Code code_ = Code::kOk;
  std::string error_text_;

  size_t noted_input_ = 0;
  size_t noted_output_ = 0;
};

}  // namespace holdfast::etcd
