// A client's connection: bytes in, requests to the dispatcher, replies out. Loop thread of its core
// only. Owned by the SessionList of that core, which destroys it after OnClosed.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "dispatch/dispatcher.h"
#include "engine/client/client.h"
#include "engine/core.h"
#include "http/link.h"
#include "net/connection.h"
#include "resp/request_parser.h"
#include "server/throttle.h"

namespace holdfast::server {

class CorePacker;
class SessionList;
struct ClientMove;
struct MovedSession;

class Session final : public engine::Client, public net::ConnectionHandler {
 public:
  // `tls`: encrypts the connection; null for plain text.
  Session(engine::Core* core, uint64_t id, net::Socket socket, std::unique_ptr<net::TlsStream> tls,
          SessionList* list);
  ~Session() override;

  // ---- engine::Client
  void Flush() override;
  void Close(std::string_view why) override;
  void Resume() override;
  size_t input_bytes() const override { return input_.size() - consumed_; }
  size_t input_free_bytes() const override {
    // An unused string has some room of its own.
    return input_.capacity() <= std::string().capacity() ? 0 : input_.capacity() - input_bytes();
  }
  size_t output_bytes() const override { return replies.bytes() + connection_.pending_bytes(); }

  bool MoveToFirstCore() override;
  bool MoveBeforeTying() override;

  // ---- net::ConnectionHandler
  void OnData(std::string_view bytes) override;
  std::span<char> OnReadBuffer() override;
  void OnDrained() override;
  bool OnInputEnded() override;
  void OnEncrypted() override;
  void OnClosed(net::CloseReason reason) override;

  // The memory that the client holds, without unused room in buffers. Else a client that only
  // announces a large bulk could have others evicted.
  size_t held_bytes() const { return memory_bytes() - input_free_bytes(); }
  bool has_closed_its_side() const override { return input_ended_; }
  // False for one that is `closing`, but still delivers its last replies.
  bool is_closed() const { return closing && connection_.closed(); }
  // The connection is an end of http::Link: the client is the program at the HTTP port.
  void StandFor(const http::Login& login);
  // Its turn has come; with `may_run` for the request that waited, else to ask again.
  void EndThrottle(bool may_run);
  // Once a second or so: idle timeout and soft output limit.
  void Check(int64_t now_ms);
  // The node is about to end: lets the client go at a moment when nothing is on its way, as far as
  // that can be seen. That is behind a reply, or when no request has come for a while. To be called
  // again and again; clients that leave no such moment stay.
  void LetGo(int64_t now_ms);
  // Closes an idle client, or one that waits; others when their replies are out.
  void CloseForShutdown();

  // ---- Other cores; session_move.cc.
  bool IsFreeToMove() const { return !IsTied() && !closing && !move_.has_value(); }
  // Goes on at that core, if it comes to rest soon. REQUIRES: IsFreeToMove.
  void MoveForLoad(uint32_t to) { PlanMove(to, MoveFor::kLoad); }
  void CountAsTied(SessionList* list);  // null: it isn't
  // Goes on as the client that it was on another core.
  void Continue(MovedSession moved);

 private:
  // With the last two, its next request waits for the move.
  enum class MoveFor : uint8_t { kLoad, kTying, kFirstCore };
  struct Move {
    uint32_t to;
    MoveFor reason;
  };

  // Whether its core keeps something for it for as long as the client likes.
  bool IsTied() const;
  // Whether it keeps nothing, apart from replies.
  bool HasNothingAtCore() const;
  void PlanMove(uint32_t to, MoveFor reason);
  // Part of Check: forgets a move for the load, and counts the client as it is.
  void CheckMove();
  bool IsReadyToMove();
  // True: another core has the client, and this is destroyed. REQUIRES: replies.empty().
  [[nodiscard]] bool TryMove();

  // Whether the client has stopped waiting for the bytes that have just been read, while this node
  // stood still. Many libraries send those requests again on a new connection.
  bool HasGivenUp() const;
  // Takes requests from `input` until none is whole or the client has to wait; returns how many
  // bytes were used.
  size_t Process(std::string_view input);
  void ProcessBuffered();
  // These two take the next request, and the first one perhaps more. None is taken if it isn't
  // whole, or has to wait.
  engine::Taken TakeAhead(engine::LookAhead* ahead, std::string_view input,
                          const resp::ParserLimits& limits);
  engine::Taken ParseAndTake(std::string_view input, const resp::ParserLimits& limits);
  // False: the request has to wait, or the client is closed.
  bool MayTake(engine::Args args);
  // Notes how the dispatch of one request of so many bytes has ended.
  engine::Taken NoteDispatched(engine::Dispatched dispatched, size_t bytes);
  // Dispatches the large request that parser_ has found in input_, in front of `behind`. If it is
  // large because of one argument, its buffer may be kept by whoever stores that
  // (Core::large_argument), and input_ is what was behind it.
  engine::Dispatched DispatchLarge(std::string_view behind);
  // Nothing was asked that isn't answered, neither here nor in the kernel.
  bool IsQuiet() const;
  void Keep(std::string_view rest);
  // OnReadBuffer's offer has brought no bytes, as when a part of a TLS record came.
  void TakeOfferBack();
  // Reads nothing more from a client that has sent enough while this node holds it up, which ends
  // without the client. One that waits for keys, or has replies to read, may fill its buffer.
  void PaceInput();
  // Keeps Client::lags_in_reading up to date.
  void PaceOperations();
  void MakeRoom(size_t bytes);
  // False, and the client is closed, when so many bytes of requests are more than it may have
  // waiting.
  bool CheckQueryBuffer(size_t bytes);
  // `more`: bytes that are about to be added. False when the client was closed.
  bool CheckOutputLimit(size_t more = 0);
  // Bytes of replies that the client hasn't read, and of those that are on their way here.
  size_t OutputAhead() const {
    return output_bytes() + replies.pending_requests() * late_reply_bytes;
  }
  // Whether what it has sent to other cores is enough for now: it keeps those busy, or its replies
  // may take more of maxmemory-clients than is one client's share.
  bool HasSentEnough() const;
  // Whether another reply may be made. A client that has got much in this turn goes on in the next
  // one. A client that doesn't read its replies is served no further: its requests stay in its
  // input. False also when the client was closed because of its memory, or that of all clients.
  bool MayReply();
  // Whether the request has to wait because its user has taken too much (server/throttle.h). Then
  // nothing more is read until EndThrottle.
  bool MustWaitForShare(engine::Args args);
  // Counts bytes to and from the client for its user.
  void CountForUser(size_t bytes) const;
  // Goes on with a client that MayReply held.
  void ResumeWhenRead();
  // Keeps the account of what this core's clients hold.
  void NoteMemory();
  void Note(size_t bytes);
  void ProtocolError();
  // For as long as others like, so that a client which has closed its side must count as gone.
  bool WaitsForOthers() const;
  // Ends that wait without a reply, and closes behind the replies to earlier requests.
  void LeaveWithoutWaiting();
  // Whether the client, which is to be closed, stays an ordinary one until it has read its replies.
  bool MayReadToEnd() const;
  bool MayProcess() const {
    return !is_held() && !stalled_ && !unread_ && !throttled_ && !closing && !close_after_reply;
  }

  SessionList* const list_;
  net::Connection connection_;
  bool encrypting_;  // the TLS handshake isn't over
  resp::RequestParser parser_;
  // Bytes of requests that are not complete, or have to wait; [consumed_, …) is live.
  std::string input_;
  size_t consumed_ = 0;
  bool gave_input_ = false;  // DispatchLarge has given the buffer away
  bool offered_ = false;  // OnReadBuffer has grown input_: only bytes before offer_begin_ are there
  size_t offer_begin_ = 0;
  bool stalled_ = false;            // the engine is overloaded or paused: Resume will come
  bool unread_ = false;             // the client has to read first: see MayReply
  bool throttled_ = false;          // EndThrottle will come
  bool input_ended_ = false;        // the client has closed its side; see OnInputEnded
  bool may_run_ = false;            // the next request, whatever its user has taken
  bool shuts_down_ = false;         // CloseForShutdown was called
  bool has_moved_ = false;          // it still counts for maxclients
  std::optional<Move> move_;        // once its replies are out
  SessionList* tied_at_ = nullptr;  // the list that counts it as tied
  // The input that had arrived when it asked for Client::copy_permit, which holds only for that.
  size_t permitted_bytes_ = 0;
  bool processing_ = false;
  size_t checked_bytes_ = 0;  // OutputAhead() when MayReply last checked the limits
  std::string out_;
  int64_t soft_limit_since_ms_ = 0;
  int64_t let_go_since_ms_ = 0;   // 0: LetGo wasn't called
  size_t seen_output_bytes_ = 0;  // at the last Check
  size_t noted_bytes_ = 0;        // this client's part of Core::client_bytes
};

// The sessions of one core.
class SessionList {
 public:
  explicit SessionList(engine::Core* core);
  ~SessionList();
  // REQUIRES: before the first client comes.
  void SetPacker(const CorePacker* packer) { packer_ = packer; }
  const CorePacker& packer() const { return *packer_; }
  // Clients that it has, or will get. Any thread.
  size_t expected() const { return expected_.load(std::memory_order_relaxed); }
  // Those of them that can't move any more, and the others; roughly. Any thread.
  size_t tied() const { return static_cast<size_t>(tied_.load(std::memory_order_relaxed)); }
  size_t untied() const {
    const size_t all = expected();
    return all - std::min(all, tied());
  }
  void CountTied(int more) { tied_.fetch_add(more, std::memory_order_relaxed); }
  // A connection is on its way to Accept. Any thread.
  void Expect() { expected_.fetch_add(1, std::memory_order_relaxed); }
  // A connection was accepted, which was expected; `tls`: at the tls-port, null otherwise.
  void Accept(uint64_t id, net::Socket socket, const net::TlsSlot* tls);
  // A client of another core comes here.
  void TakeOver(MovedSession moved);
  // Has some of its clients go on at another core.
  void Give(const ClientMove& move);
  // As Accept, for a program at the HTTP port. InvalidArgument: it may not log in.
  Status AcceptLink(net::Socket socket, const http::Login& login);
  // A connection of the tls-port ended before its handshake did.
  void HandshakeFailed(const std::string& address, const std::string& why);
  // A connection was closed because it speaks HTTP.
  void HttpRefused(const std::string& address);
  // Destroys a session whose connection has ended.
  void Remove(Session* session);
  // Session::LetGo for all; returns how many are left.
  size_t LetGo();
  // No session takes further requests.
  void CloseAll();
  // maxmemory-clients: closes this core's largest clients until those of all cores together are
  // below the limit.
  void EvictClients();
  // Whether the loop has stood still for about kStallMs or more, until a moment ago.
  bool HasStalled(int64_t now_ms) const {
    return now_ms - checked_ms_ >= kStallMs || now_ms < stall_counts_until_ms_;
  }
  static constexpr int64_t kStallMs = 1500;
  Throttle& throttle() { return throttle_; }

 private:
  // Whether the client may stay.
  bool Admit(const net::Socket& socket, bool encrypted);
  void CheckAll();

  engine::Core* const core_;
  const CorePacker* packer_ = nullptr;
  std::atomic<size_t> expected_{0};
  std::atomic<int> tied_{0};
  absl::flat_hash_map<uint64_t, std::unique_ptr<Session>> sessions_;
  Throttle throttle_;
  bool closed_ = false;         // CloseAll was called
  bool none_to_evict_ = false;  // as of the last check
  int64_t checked_ms_;          // monotonic, as is the next one
  int64_t stall_counts_until_ms_ = 0;
  net::Timer check_;
};

}  // namespace holdfast::server
