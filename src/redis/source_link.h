// A connection to the Redis that is followed, on which this server plays a replica: logs in, asks
// for what it lacks, and gets a snapshot, if it needs one, and the stream of commands.
//
//   ▶ AUTH user password            ▶ REPLCONF listening-port …   ▶ PSYNC history offset
//   ◀ +FULLRESYNC history offset    ◀ $bytes, or $EOF:mark        ◀ snapshot [mark]   ◀ stream
//   ◀ +CONTINUE history                                                               ◀ stream
//   ▶ REPLCONF ACK offset
//
// Before the first copy it also asks INFO and CLUSTER INFO: a shard of a Redis Cluster isn't
// followed.
//
// Loop thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "net/connection.h"
#include "net/connector.h"
#include "net/event_loop.h"
#include "net/tls.h"
#include "redis/server_client.h"

namespace holdfast::redis {

class SourceLink final : public net::ConnectionHandler {
 public:
  struct Options {
    ServerLogin login;
    std::unique_ptr<net::TlsStream> tls;  // null: plain text
    // Where this server is to be found, for the Redis's list of replicas. No host: where the
    // connection comes from.
    std::string own_host;
    uint16_t own_port = 0;
    // What there is already; no history: nothing.
    std::string history;
    uint64_t offset = 0;
    // It is a replica of this server, and takes over with what is asked for.
    bool hands_over = false;
  };
  // Told from the loop, never inside a call.
  class Handler {
   public:
    virtual ~Handler() = default;
    // A snapshot follows, of so many bytes; 0: that isn't known.
    virtual void OnCopy(const std::string& history, uint64_t offset, uint64_t bytes) = 0;
    // The stream goes on behind the given offset.
    virtual void OnResume(const std::string& history) = 0;
    // There is more input().
    virtual void OnInput() = 0;
    // It doesn't take over: it is no replica of this server any more, or `is_master` already. Last
    // call.
    virtual void OnRefused(const std::string& why, bool is_master) = 0;
    // Last call.
    virtual void OnLost(const Status& why) = 0;
  };

  SourceLink(net::EventLoop* loop, Options options, Handler* handler);

  // What has arrived of the snapshot or stream, and wasn't taken yet.
  std::string_view input() const { return std::string_view(input_).substr(taken_); }
  void Take(size_t bytes);
  // The snapshot has ended here. Waits for the mark behind it: false while it isn't there.
  [[nodiscard]] Result<bool> EndSnapshot();

  // Nothing is told any more.
  void End() { lost_ = true; }
  // While paused, no more is read than has arrived.
  void Pause(bool on);
  void Acknowledge(uint64_t offset);
  // Says that this end lives, while it loads the snapshot.
  void SayAlive();
  // Since the last byte came; milliseconds.
  int64_t SilentMs() const;

 private:
  enum class Phase : uint8_t { kLogin, kAsked, kSnapshotHead, kData };
  static constexpr size_t kMark = 40;

  void Begin(Result<net::Socket> socket);
  void OnData(std::string_view bytes) override;
  void OnClosed(net::CloseReason reason) override;
  // Takes one line. False when it isn't whole.
  bool TakeLine(std::string* line);
  // Handles what comes before the snapshot or stream, as far as it has arrived.
  void ReadHead();
  void TakeLoginReply(const std::string& line);
  // Takes what has come of a bulk reply. False when it isn't whole.
  bool TakeBulk();
  void EndLoginReply();
  void TakeAnswer(const std::string& line);
  void TakeSnapshotHead(const std::string& line);
  void Send(std::initializer_list<std::string_view> words);
  void Lose(Status why);

  net::EventLoop* const loop_;
  Options options_;
  Handler* const handler_;
  const std::string name_;
  net::Connector connector_;
  std::unique_ptr<net::Connection> connection_;
  Phase phase_ = Phase::kLogin;
  int login_replies_ = 0;  // still to come
  int questions_ = 0;      // the last of them, which may be refused
  size_t bulk_bytes_ = 0;  // that come next, with their line end
  std::string about_;      // the answers to those questions
  std::string history_;
  uint64_t offset_ = 0;
  std::string mark_;  // behind the snapshot; empty: it has a length
  std::string input_;
  size_t taken_ = 0;
  int64_t heard_ms_;
  bool lost_ = false;
};

}  // namespace holdfast::redis
