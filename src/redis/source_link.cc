#include "redis/source_link.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/numbers.h"
#include "resp/request_writer.h"

namespace holdfast::redis {
namespace {

constexpr uint64_t kConnectMs = 5000;
constexpr size_t kLongestLine = size_t{64} << 10;

// Whether INFO and CLUSTER INFO say that other primaries have keys, too. Any node of a Holdfast
// sends all keys.
bool IsShard(std::string_view about) {
  return about.contains("\ncluster_size:") && !about.contains("\ncluster_size:1\r") &&
         about.contains("\nredis_version:") && !about.contains("\nholdfast_version:");
}

// The words of a line, of which there are `count`.
bool Split(std::string_view line, size_t count, std::vector<std::string_view>* words) {
  while (!line.empty()) {
    const size_t end = std::min(line.find(' '), line.size());
    words->push_back(line.substr(0, end));
    line.remove_prefix(std::min(end + 1, line.size()));
  }
  return words->size() == count;
}

}  // namespace

SourceLink::SourceLink(net::EventLoop* loop, Options options, Handler* handler)
    : loop_(loop),
      options_(std::move(options)),
      handler_(handler),
      name_(options_.login.address),
      connector_(loop, name_, kConnectMs,
                 [this](Result<net::Socket> socket) { Begin(std::move(socket)); }),
      heard_ms_(SystemClock()->MonotonicMs()) {}

void SourceLink::Begin(Result<net::Socket> socket) {
  if (!socket.ok()) return Lose(socket.status());
  connection_ = std::make_unique<net::Connection>(loop_, std::move(socket).value(), this,
                                                  std::move(options_.tls));
  const std::string login = LoginRequest(options_.login);
  connection_->Write(login);
  if (!login.empty()) ++login_replies_;
  Send({"PING"});
  Send({"REPLCONF", "listening-port", std::to_string(options_.own_port)});
  login_replies_ += 2;
  if (!options_.own_host.empty()) {
    Send({"REPLCONF", "ip-address", options_.own_host});
    ++login_replies_;
  }
  Send({"REPLCONF", "capa", "eof", "capa", "psync2", "capa", "holdfast"});
  // Valkey sends fields that expire only to those of its kind that know them.
  Send({"REPLCONF", "version", "9.0.0"});
  login_replies_ += 2;
  if (!options_.history.empty()) return;
  Send({"INFO", "server"});
  Send({"CLUSTER", "INFO"});
  questions_ = 2;
  login_replies_ += questions_;
}

void SourceLink::Send(std::initializer_list<std::string_view> words) {
  std::string request;
  resp::AppendRequest(&request, words);
  connection_->WriteOwned(std::move(request));
}

void SourceLink::OnData(std::string_view bytes) {
  heard_ms_ = SystemClock()->MonotonicMs();
  if (taken_ > 0) input_.erase(0, std::exchange(taken_, 0));
  input_.append(bytes);
  if (phase_ != Phase::kData) ReadHead();
  if (!lost_ && phase_ == Phase::kData && !input().empty()) handler_->OnInput();
}

void SourceLink::OnClosed(net::CloseReason reason) {
  Lose(Status::IoError(name_ + ": " +
                       (reason == net::CloseReason::kPeer ? "it has closed the connection"
                                                          : connection_->CloseText())));
}

void SourceLink::Lose(Status why) {
  if (std::exchange(lost_, true)) return;
  handler_->OnLost(why);
}

bool SourceLink::TakeLine(std::string* line) {
  const std::string_view rest = input();
  const size_t end = rest.find('\n');
  if (end == std::string_view::npos) return false;
  *line = rest.substr(0, end);
  if (line->ends_with('\r')) line->pop_back();
  Take(end + 1);
  return true;
}

void SourceLink::ReadHead() {
  std::string line;
  while (!lost_ && phase_ != Phase::kData && TakeBulk() && TakeLine(&line)) {
    // Empty lines only say that it is still at work.
    if (line.empty()) continue;
    switch (phase_) {
      case Phase::kLogin:
        TakeLoginReply(line);
        break;
      case Phase::kAsked:
        TakeAnswer(line);
        break;
      case Phase::kSnapshotHead:
        TakeSnapshotHead(line);
        break;
      case Phase::kData:
        break;
    }
  }
  if (phase_ != Phase::kData && input().size() > kLongestLine) {
    Lose(Status::IoError(name_ + " doesn't answer as a Redis does"));
  }
}

void SourceLink::TakeLoginReply(const std::string& line) {
  const bool is_question = login_replies_ <= questions_;
  uint64_t bytes;
  if (is_question && line[0] == '$' && ParseUint64(line.substr(1), &bytes)) {
    bulk_bytes_ = std::min<uint64_t>(bytes, 2 * kLongestLine) + 2;
    return;
  }
  // An old Redis doesn't know all of REPLCONF, and needn't.
  const bool may_fail = line.starts_with("-ERR") && line.find("REPLCONF") != std::string::npos;
  if (line[0] == '-' && !may_fail && !is_question) {
    return Lose(Status::IoError(name_ + " answers: " + line.substr(1)));
  }
  EndLoginReply();
}

bool SourceLink::TakeBulk() {
  if (bulk_bytes_ == 0) return true;
  if (input().size() < bulk_bytes_) return false;
  about_.append(input().substr(0, bulk_bytes_));
  Take(std::exchange(bulk_bytes_, 0));
  EndLoginReply();
  return !lost_;
}

void SourceLink::EndLoginReply() {
  if (--login_replies_ > 0) return;
  if (IsShard(about_)) {
    return Lose(Status::IoError(name_ + " has only a part of a Redis Cluster's keys: send "
                                        "REPLICAOF NO ONE and use holdfast --copy"));
  }
  phase_ = Phase::kAsked;
  if (options_.history.empty()) {
    Send({"PSYNC", "?", "-1"});
  } else if (options_.hands_over) {
    Send({"PSYNC", options_.history, std::to_string(options_.offset + 1), "FAILOVER"});
  } else {
    Send({"PSYNC", options_.history, std::to_string(options_.offset + 1)});
  }
}

void SourceLink::TakeAnswer(const std::string& line) {
  std::vector<std::string_view> words;
  if (line.starts_with("+FULLRESYNC ") && Split(line, 3, &words) &&
      ParseUint64(words[2], &offset_)) {
    history_ = words[1];
    phase_ = Phase::kSnapshotHead;
  } else if (line.starts_with("+CONTINUE") && !options_.history.empty()) {
    // Since Redis 4.0 it says which history it goes on with.
    (void)Split(line, 2, &words);
    phase_ = Phase::kData;
    handler_->OnResume(words.size() == 2 ? std::string(words[1]) : options_.history);
  } else if (options_.hands_over && line.starts_with("-ERR PSYNC FAILOVER")) {
    lost_ = true;
    // Valkey says primary.
    const bool is_master = line.find("sent to a ") != std::string::npos;
    handler_->OnRefused(name_ + " answers: " + line.substr(1), is_master);
  } else {
    std::string why = name_ + " answers to PSYNC: " + line.substr(line[0] == '-' ? 1 : 0);
    // As hosted services do.
    if (line.starts_with("-ERR unknown command") || line.starts_with("-NOPERM")) {
      why += ". `holdfast --copy` needs no PSYNC";
    }
    Lose(Status::IoError(why));
  }
}

void SourceLink::TakeSnapshotHead(const std::string& line) {
  uint64_t bytes = 0;
  const bool is_marked = line.starts_with("$EOF:") && line.size() == 5 + kMark;
  if (is_marked) mark_ = line.substr(5);
  if (!is_marked && (line[0] != '$' || !ParseUint64(line.substr(1), &bytes))) {
    return Lose(Status::IoError(name_ + " sends no snapshot: " + line));
  }
  phase_ = Phase::kData;
  handler_->OnCopy(history_, offset_, bytes);
}

void SourceLink::Take(size_t bytes) {
  taken_ += bytes;
  // Moved in memory only when the next bytes come, and when much was taken.
  if (taken_ == input_.size()) {
    input_.clear();
    taken_ = 0;
  }
}

Result<bool> SourceLink::EndSnapshot() {
  if (mark_.empty()) return true;
  if (input().size() < kMark) return false;
  if (!input().starts_with(mark_)) {
    return Status::Corruption(name_ + ": the snapshot doesn't end where it should");
  }
  Take(kMark);
  return true;
}

void SourceLink::Pause(bool on) {
  if (on) {
    connection_->PauseReading();
  } else {
    connection_->ResumeReading();
  }
}

void SourceLink::Acknowledge(uint64_t offset) { Send({"REPLCONF", "ACK", std::to_string(offset)}); }

void SourceLink::SayAlive() {
  if (connection_ != nullptr) connection_->Write("\n");
}

int64_t SourceLink::SilentMs() const { return SystemClock()->MonotonicMs() - heard_ms_; }

}  // namespace holdfast::redis
