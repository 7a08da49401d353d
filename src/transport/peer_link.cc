#include "transport/peer_link.h"

#include <errno.h>

#include <algorithm>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "transport/message_codec.h"

namespace holdfast::transport {
namespace {

// What the other end may send in one piece before the handshake is over.
constexpr size_t kMaxHandshakeBytes = 16 * 1024;
// How much is logged of an error text that the other end sends before it is authenticated.
constexpr size_t kMaxReasonBytes = 300;

// So many in one turn, so that others get theirs.
constexpr size_t kPiecesPerTurn = 16;

// Streams share lanes, since a peer takes a limited number of them.
constexpr uint64_t kStreamLanes = 1024;

// The lanes of pieces.h. `which`: the partition of a raft message, or a stream.
uint64_t LaneOf(ItemKind kind, uint64_t which) { return which << 8 | static_cast<uint8_t>(kind); }

bool IsOfClient(ItemKind kind) { return kind == ItemKind::kRequest || kind == ItemKind::kCancel; }

// Whether nothing of the kind may overtake another item of it. Raft messages judge for themselves.
bool KeepsOrder(ItemKind kind) {
  return IsOfClient(kind) || kind == ItemKind::kPublish || kind == ItemKind::kSnapshot;
}

// Makes a text that the other end sent fit for a line of the log.
std::string Printable(std::string_view text) {
  std::string out(text.substr(0, kMaxReasonBytes));
  std::replace_if(
      out.begin(), out.end(),
      [](char c) { return static_cast<unsigned char>(c) < ' ' || c == '\x7f'; }, ' ');
  return out;
}

Status RefusedByPeer(std::string_view error) {
  if (error.starts_with(kCopiedError)) {
    return Status::Duplicate(Printable(error.substr(kCopiedError.size())));
  }
  // Nodes give their reasons behind "ERR ". Where clients connect, the command isn't known, or a
  // password is wanted first (NOAUTH, DENIED).
  if (error.starts_with("ERR unknown command") || !error.starts_with("ERR ")) {
    return Status::Unsupported("that is a client port; give the cluster-port");
  }
  error.remove_prefix(4);
  return Status::Unsupported("refused by the peer: " + Printable(error));
}

}  // namespace

LinkCounters& LinkCounters::operator+=(const LinkCounters& other) {
  bytes_sent += other.bytes_sent;
  bytes_received += other.bytes_received;
  frames_sent += other.frames_sent;
  frames_received += other.frames_received;
  items_sent += other.items_sent;
  items_received += other.items_received;
  items_dropped += other.items_dropped;
  return *this;
}

// Lives as long as the link or a call of OnData, whichever is longer: the handler may destroy the
// link while the reader shows items to it.
class PeerLink::Io : public net::ConnectionHandler, public std::enable_shared_from_this<Io> {
 public:
  explicit Io(PeerLink* link) : link_(link) {}

  void OnData(std::string_view bytes) override {
    const std::shared_ptr<Io> kept = shared_from_this();
    link_->OnData(bytes);
  }
  void OnEncrypted() override { link_->OnEncrypted(); }
  void OnDrained() override { link_->WritePieces(); }
  void OnClosed(net::CloseReason reason) override {
    link_->Close(reason == net::CloseReason::kError && connection_->close_error() == EPROTO
                     ? Status::Unsupported(connection_->CloseText())
                     : Status::IoError(connection_->CloseText()));
  }

  void Open(net::EventLoop* loop, net::Socket socket, std::unique_ptr<net::TlsStream> tls) {
    connection_ = std::make_unique<net::Connection>(loop, std::move(socket), this, std::move(tls));
    // So that small items overtake large ones. Without it they only take longer.
    (void)connection_->SetUnsentLimit(2 * PieceSender::kPieceBytes);
  }
  void StartTls(std::unique_ptr<net::TlsStream> tls) { connection_->StartTls(std::move(tls)); }
  // Nothing is called afterwards.
  void Close() { connection_.reset(); }
  void LinkDestroyed() {
    Close();
    link_ = nullptr;
  }
  bool link_destroyed() const { return link_ == nullptr; }

  void Write(std::string_view bytes) { connection_->Write(bytes); }
  void WriteV(std::span<const std::string_view> parts) { connection_->WriteV(parts); }
  size_t pending_bytes() const { return connection_ == nullptr ? 0 : connection_->pending_bytes(); }
  const std::string& peer_address() const { return connection_->peer_address(); }
  int64_t MsSinceAck() const { return connection_->MsSinceAck(); }
  CommandReader& reader() { return reader_; }

 private:
  PeerLink* link_;
  CommandReader reader_;
  std::unique_ptr<net::Connection> connection_;  // null before the peer answered and after Close
};

PeerLink::PeerLink(net::EventLoop* loop, uint64_t id, const std::string& address,
                   raft::NodeId expected, const Credentials* credentials,
                   const PeerLinkOptions* options, PeerHandler* handler)
    : loop_(loop),
      id_(id),
      dialed_(true),
      address_(address),
      expected_(expected),
      tls_(credentials->tls),
      options_(options),
      handler_(handler),
      state_(State::kConnecting),
      io_(std::make_shared<Io>(this)),
      handshake_(credentials),
      deadline_(loop),
      later_(loop, [this] { RunLater(); }),
      more_pieces_(loop, [this] { WritePieces(); }) {
  connector_ = std::make_unique<net::Connector>(
      loop, address, options->connect_timeout_ms,
      [this](Result<net::Socket> socket) { OnConnected(std::move(socket)); });
}

PeerLink::PeerLink(net::EventLoop* loop, uint64_t id, AcceptedPeer accepted,
                   const PeerLinkOptions* options, PeerHandler* handler)
    : loop_(loop),
      id_(id),
      dialed_(false),
      address_(net::PeerAddress(accepted.socket.fd())),
      options_(options),
      handler_(handler),
      state_(State::kAccepted),
      peer_(std::move(accepted.peer)),
      protocol_(AgreedProtocol(accepted.self, peer_)),
      io_(std::make_shared<Io>(this)),
      handshake_(nullptr),
      deadline_(loop),
      later_(loop, [this] { RunLater(); }),
      more_pieces_(loop, [this] { WritePieces(); }) {
  io_->Open(loop_, std::move(accepted.socket), std::move(accepted.tls));
  io_->Write("+OK\r\n");
  later_.Schedule();
}

PeerLink::~PeerLink() { io_->LinkDestroyed(); }

// ---- The way up

void PeerLink::OnConnected(Result<net::Socket> socket) {
  CHECK(state_ == State::kConnecting);
  if (!socket.ok()) return Close(socket.status());
  io_->Open(loop_, std::move(socket).value(), tls_ == nullptr ? nullptr : tls_->Get()->DialPeer());
  state_ = State::kHello;
  deadline_.Start(options_->handshake_timeout_ms, 0, [this] {
    Close(Status::IoError("no answer to the handshake in " +
                          std::to_string(options_->handshake_timeout_ms) + " ms"));
  });
  io_->Write(Command(kHelloCommand, handshake_.Start(expected_)).bytes());
}

bool PeerLink::OnHandshakeItem(const WireItem& item) {
  if (item.type == WireItem::Type::kError) {
    // Only who has proven to know the secret may say that a directory was copied.
    const Status why = RefusedByPeer(item.body);
    if (state_ == State::kHello) handshake_.OnRefusal(item.body);
    Close(state_ == State::kAuth ? why : Status::Unsupported(why.message()));
    return false;
  }
  if (state_ == State::kHello && item.type == WireItem::Type::kBulk) {
    const Result<std::string> mac = handshake_.OnAnswer(item.body);
    peer_ = handshake_.peer();
    if (!mac.ok()) {
      Close(mac.status());
      return false;
    }
    if (!handler_->Wants(*this, peer_)) {
      Close(Status::Unsupported("it is linked already"));
      return false;
    }
    mac_ = mac.value();
    if (handshake_.shared_key().empty()) {
      SendAuth();
    } else {
      state_ = State::kEncrypting;
      io_->StartTls(net::TlsContext::DialWithSharedKey(handshake_.shared_key()));
    }
    return true;
  }
  if (state_ == State::kAuth && item.type == WireItem::Type::kStatus && item.body == "OK") {
    return BecomeUp();
  }
  Close(Status::Corruption("what answers there is no Holdfast node"));
  return false;
}

void PeerLink::OnEncrypted() {
  if (state_ != State::kEncrypting) return;
  // These bytes came in clear, and would be taken for the start of an encrypted item.
  if (io_->reader().pending_bytes() > 0) {
    return Close(Status::Corruption("the peer goes on before its link is encrypted"));
  }
  SendAuth();
}

void PeerLink::SendAuth() {
  protocol_ = AgreedProtocol(handshake_.self(), peer_);
  state_ = State::kAuth;
  io_->Write(Command(kAuthCommand, mac_).bytes());
}

bool PeerLink::BecomeUp() {
  CHECK(state_ == State::kAuth || state_ == State::kAccepted);
  state_ = State::kUp;
  up_since_ms_ = SystemClock()->WallMs();
  deadline_.Stop();
  silent_ms_ = 0;
  idle_ms_ = 0;
  const std::shared_ptr<Io> io = io_;
  handler_->OnUp(*this);
  return !io->link_destroyed() && state_ == State::kUp;
}

// ---- Input

void PeerLink::OnData(std::string_view bytes) {
  silent_ms_ = 0;
  // Bytes may come before the turn in which an accepted link would call OnUp.
  if (state_ == State::kAccepted && !BecomeUp()) return;
  // Outlives this link during the call, see Io.
  Io* const io = io_.get();
  // Frames may come in one read with the end of the handshake, whose limit is not theirs.
  while (!bytes.empty()) {
    const bool is_up = state_ == State::kUp;
    const size_t max = is_up ? options_->max_frame_bytes : kMaxHandshakeBytes;
    const std::string_view piece = is_up ? bytes : bytes.substr(0, max);
    bytes.remove_prefix(piece.size());
    bool goes_on = true;
    const Status status = io->reader().Feed(
        piece, max, [&](const WireItem& item) { return goes_on = OnWireItem(item); });
    if (!status.ok() && !io->link_destroyed()) Close(status);
    if (!status.ok() || !goes_on) return;
  }
}

bool PeerLink::OnWireItem(const WireItem& item) {
  if (state_ != State::kUp) return OnHandshakeItem(item);
  if (item.type == WireItem::Type::kCommand && item.name == kFrameCommand) {
    return OnFrame(item.body);
  }
  Close(Status::Corruption("the peer sent something else than a frame"));
  return false;
}

bool PeerLink::OnFrame(std::string_view frame) {
  FrameHeader header;
  const Status status =
      frame.size() > options_->max_frame_bytes
          ? Status::NoSpace("frame: it has " + std::to_string(frame.size()) + " bytes")
          : CheckFrame(frame, &header);
  if (!status.ok()) {
    Close(status);
    return false;
  }
  ++counters_.frames_received;
  counters_.bytes_received += frame.size();
  counters_.items_received += header.items;
  Io* const io = io_.get();
  const auto alive = [&] { return !io->link_destroyed() && state_ == State::kUp; };
  if (header.clock != 0) {
    handler_->OnClock(*this, header.clock);
    if (!alive()) return false;
  }
  bool all = true;
  ForEachItem(frame, [&](ItemKind kind, std::string_view bytes) {
    if (kind != ItemKind::kPiece) {
      handler_->OnItem(*this, kind, bytes);
      return all = alive();
    }
    const Status taken =
        received_.Take(bytes, options_->max_frame_bytes, [this](ItemKind whole, std::string item) {
          handler_->OnLargeItem(*this, whole, std::move(item));
        });
    all = alive();
    if (all && !taken.ok()) {
      Close(taken);
      all = false;
    }
    return all;
  });
  return all;
}

// ---- Output

bool PeerLink::Admit(size_t size, size_t pending) {
  const size_t framed = FramedItemSize(size);
  if (state_ != State::kUp ||
      kFrameHeaderBytes + framed + kFrameTrailerBytes > options_->max_frame_bytes ||
      pending >= options_->max_pending_bytes) {
    ++counters_.items_dropped;
    return false;
  }
  ++counters_.items_sent;
  return true;
}

bool PeerLink::GoesInPieces(size_t size, bool in_order, uint64_t lane) const {
  return size > PieceSender::kPieceBytes || (in_order && pieces_.Waits(lane));
}

std::string* PeerLink::BeginItem(ItemKind kind, size_t size) {
  // What waits in pieces is overtaken.
  if (!Admit(size, pending_bytes() - pieces_.bytes())) return nullptr;
  if (unflushed() && writer_.size() + FramedItemSize(size) > options_->frame_bytes) WriteFrame();
  return writer_.Add(kind, size);
}

bool PeerLink::Send(ItemKind kind, std::string_view head, std::string_view body, uint64_t stream) {
  const size_t size = head.size() + body.size();
  const uint64_t lane =
      LaneOf(kind == ItemKind::kCancel ? ItemKind::kRequest : kind, stream % kStreamLanes);
  if (GoesInPieces(size, KeepsOrder(kind), lane)) {
    if (!Admit(size, IsOfClient(kind) ? 0 : pending_bytes())) return false;
    pieces_.Add(
        lane, kind,
        {std::make_shared<const std::string>(head), std::make_shared<const std::string>(body)});
    return true;
  }
  std::string* const out = BeginItem(kind, size);
  if (out == nullptr) return false;
  out->append(head).append(body);
  if (writer_.size() >= options_->frame_bytes) WriteFrame();
  return true;
}

bool PeerLink::StillSends(ItemKind kind) const { return pieces_.Waits(LaneOf(kind, 0)); }

bool PeerLink::SendMessage(uint32_t partition, const raft::Message& message) {
  const size_t size = EncodedMessageSize(partition, message);
  const uint64_t lane = LaneOf(ItemKind::kRaft, partition);
  const bool in_order = message.kind == raft::MessageKind::kAppend ||
                        (message.kind == raft::MessageKind::kHeartbeat && !message.urgent);
  if (GoesInPieces(size, in_order, lane)) {
    if (!Admit(size, pending_bytes())) return false;
    pieces_.Add(lane, ItemKind::kRaft, MessageParts(partition, message));
    return true;
  }
  std::string* const out = BeginItem(ItemKind::kRaft, size);
  if (out == nullptr) return false;
  AppendMessage(out, partition, message);
  if (writer_.size() >= options_->frame_bytes) WriteFrame();
  return true;
}

void PeerLink::Flush() {
  if (unflushed() && state_ == State::kUp) WriteFrame();
  if (!pieces_.empty()) WritePieces();
}

void PeerLink::WritePieces() {
  for (size_t i = 0; i < kPiecesPerTurn && state_ == State::kUp && !pieces_.empty(); ++i) {
    if (io_->pending_bytes() > 0) return;  // OnDrained
    pieces_.Next(&writer_);
    WriteFrame();
  }
  if (state_ == State::kUp && !pieces_.empty()) more_pieces_.Schedule();
}

void PeerLink::WriteFrame() {
  const std::string_view frame = writer_.Finish(options_->clock ? options_->clock() : 0);
  ++counters_.frames_sent;
  counters_.bytes_sent += frame.size();
  idle_ms_ = 0;
  // As a command of two words, without a copy of the frame.
  const std::string head = "*2\r\n$" + std::to_string(kFrameCommand.size()) + "\r\n" +
                           std::string(kFrameCommand) + "\r\n$" + std::to_string(frame.size()) +
                           "\r\n";
  const std::string_view parts[] = {head, frame, "\r\n"};
  io_->WriteV(parts);
}

size_t PeerLink::pending_bytes() const {
  return (unflushed() ? writer_.size() : 0) + io_->pending_bytes() + pieces_.bytes();
}

// ---- Life and death

bool PeerLink::PeerIsBusy() const {
  if (silent_ms_ >= options_->busy_ms || !PeerLives(static_cast<int64_t>(options_->silence_ms))) {
    return false;
  }
  // A peer that reads nothing is asked for room less and less often: the last pause may have been
  // as long as everything before it.
  const auto most_ms = static_cast<int64_t>(std::max(options_->silence_ms, silent_ms_ * 3 / 4));
  return io_->MsSinceAck() < most_ms;
}

void PeerLink::Tick(uint64_t ms) {
  if (state_ != State::kUp) return;
  silent_ms_ += ms;
  idle_ms_ += ms;
  if (silent_ms_ >= options_->silence_ms && !PeerIsBusy()) {
    Close(Status::IoError("nothing heard for " + std::to_string(silent_ms_) + " ms"));
  } else if (idle_ms_ >= options_->ping_ms && pending_bytes() == 0) {
    // Only while nothing waits to be sent: pending bytes show just as well that this node lives.
    WriteFrame();
  }
}

void PeerLink::Close(Status why) {
  CHECK(!why.ok());
  if (state_ == State::kDown) return;
  state_ = State::kDown;
  why_down_ = std::move(why);
  connector_.reset();
  io_->Close();
  deadline_.Stop();
  writer_.Reset();
  pieces_.Clear();
  later_.Schedule();
}

void PeerLink::RunLater() {
  if (state_ == State::kAccepted) {
    (void)BecomeUp();
  } else if (state_ == State::kDown) {
    const Status why = why_down_;
    handler_->OnDown(*this, why);  // may have destroyed this object
  }
}

}  // namespace holdfast::transport
