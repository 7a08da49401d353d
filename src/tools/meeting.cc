#include "tools/meeting.h"

#include <algorithm>
#include <cstdio>
#include <future>
#include <list>
#include <memory>
#include <optional>
#include <thread>
#include <utility>

#include "base/fields.h"
#include "base/rng.h"
#include "cluster/cluster.h"
#include "engine/version.h"
#include "net/listener.h"
#include "net/mailbox.h"
#include "server/certificates.h"
#include "server/config_check.h"
#include "storage/fs/remote_file_system.h"
#include "transport/peer_listener.h"

namespace holdfast::server {
namespace {

constexpr uint64_t kMeetingTickMs = 100;
// Another node may have terabytes to scrub or restore first.
constexpr uint64_t kMostArrivalMs = uint64_t{24} * 3600 * 1000;
// A node says nothing while it stages its files.
constexpr uint64_t kMostSilenceMs = 15 * 60 * 1000;
constexpr size_t kMostMeetingLinks = 256;
constexpr size_t kMostSaidBytes = size_t{1} << 20;  // in one message
// In place of Hello::data_format, so that tools and servers refuse each other.
constexpr uint32_t kMeetingFormat = 1000;

// A guest begins with kArrive. After that it answers each message of the chair with kAnswer.
struct MeetingMessage {
  enum class Kind : uint8_t { kArrive, kAnswer, kFiles, kStage, kApply, kSay, kEnd, kLast = kEnd };
  Kind kind = Kind::kAnswer;
  std::string bytes = {};
  uint64_t number = 0;  // kStage: the cluster's id. kAnswer, kEnd: a Code, and `bytes` its message
  std::optional<offline::Draft::Facts> facts = {};
  static auto Fields(auto& self) {
    return std::tie(self.kind, self.bytes, self.number, self.facts);
  }

  static MeetingMessage Of(Kind kind, const Status& status) {
    return {kind, status.message(), static_cast<uint64_t>(status.code())};
  }
  Status status() const {
    const auto code = static_cast<Code>(number);
    return code == Code::kOk ? Status::Ok() : Status(code, bytes);
  }
};

Result<net::Socket> ListenAsChair(const engine::Config& config) {
  Result<net::PortBinding> bound =
      net::PortBinding::Bind(config.bind.front(), static_cast<uint16_t>(config.cluster_port), 1);
  RETURN_IF_ERROR(bound.status());
  RETURN_IF_ERROR(bound.value().Listen(static_cast<int>(config.tcp_backlog)));
  return bound.value().Take();
}

// What the chair and the guests have in common.
class Attendee : public transport::PeerHandler {
 public:
  using enum MeetingMessage::Kind;

  Attendee(const transport::Credentials& credentials, std::string terms, offline::Draft* own)
      : credentials_(credentials), terms_(std::move(terms)), own_(own), ticker_(&loop_) {
    options_.silence_ms = kMostSilenceMs;
    ticker_.Start(0, kMeetingTickMs, [this] { Tick(); });
  }

  void OnClock(transport::PeerLink&, uint64_t) final {}
  void OnItem(transport::PeerLink& link, transport::ItemKind, std::string_view bytes) final {
    MeetingMessage message;
    ByteReader in(bytes);
    if (!ReadFields(&in, &message)) return link.Close(Status::Corruption("a malformed message"));
    OnMessage(link, std::move(message));
  }

 protected:
  virtual void OnMessage(transport::PeerLink& link, MeetingMessage message) = 0;
  virtual void Tick() = 0;

  static void Send(transport::PeerLink& link, const MeetingMessage& message) {
    std::string bytes;
    AppendFields(&bytes, message);
    link.Send(transport::ItemKind::kMeeting, bytes);
    link.Flush();
  }

  // Once in a tick.
  void WaitFor(const std::string& nodes) {
    waited_ms_ += kMeetingTickMs;
    if (waited_ms_ >= kMostArrivalMs) Finish(Status::IoError("gave up waiting for " + nodes));
    if (waited_ms_ < 1000 || std::exchange(awaited_, nodes) == nodes) return;
    std::fprintf(stderr, "holdfast: waiting for the same command at %s\n", nodes.c_str());
  }

  void Finish(Status outcome) {
    if (!outcome_.has_value()) outcome_ = std::move(outcome);
    loop_.Stop();
  }

  const transport::Credentials credentials_;
  const std::string terms_;
  offline::Draft* const own_;
  transport::PeerLinkOptions options_;
  net::EventLoop loop_;
  std::optional<Status> outcome_;

 private:
  net::Timer ticker_;
  uint64_t waited_ms_ = 0;
  std::string awaited_;
};

class MeetingGuest final : public Attendee {
 public:
  using Attendee::Attendee;

  Status Run(const std::string& chair) {
    chair_ = chair;
    loop_.Run();
    return *outcome_;
  }

  void OnUp(transport::PeerLink& link) override {
    has_arrived_ = true;
    Send(link, {kArrive, terms_, 0, own_->facts});
  }
  void OnDown(transport::PeerLink&, const Status& why) override {
    why_down_ = why.message();
    link_.reset();
    if (has_arrived_) Finish(Status::IoError("lost " + chair_ + " (" + why_down_ + ")"));
  }

 private:
  void Tick() override {
    if (link_ == nullptr) {
      link_ = std::make_unique<transport::PeerLink>(&loop_, 1, chair_, raft::kNoNode, &credentials_,
                                                    &options_, this);
    }
    link_->Tick(kMeetingTickMs);
    if (!has_begun_) WaitFor(has_arrived_ ? "the other nodes" : chair_ + " (" + why_down_ + ")");
  }

  void OnMessage(transport::PeerLink& link, MeetingMessage message) override {
    has_begun_ = true;
    Status status;
    if (message.kind == kFiles) {
      Result<std::string> reply = files_.Serve(message.bytes);
      if (reply.ok()) return Send(link, {kAnswer, std::move(reply).value()});
      status = reply.status();
    }
    if (message.kind == kStage) status = own_->Stage(message.number);
    if (message.kind == kApply) status = own_->Apply();
    if (message.kind == kSay) status = SayHere(message.bytes);
    if (message.kind == kEnd) Finish(message.status());
    Send(link, MeetingMessage::Of(kAnswer, status));
  }

  storage::FileServer files_{own_->files(), own_->facts.path};
  std::string chair_;
  std::unique_ptr<transport::PeerLink> link_;
  std::string why_down_ = "no answer yet";
  bool has_arrived_ = false;
  bool has_begun_ = false;
};

// The loop serves the links, while the agenda has a thread of its own.
class MeetingChair final : public Attendee {
 public:
  MeetingChair(const transport::Credentials& credentials, std::string terms, offline::Draft* own,
               const std::vector<std::string>& addresses, Agenda agenda)
      : Attendee(credentials, std::move(terms), own), addresses_(addresses), agenda_(agenda) {}

  Status Run(net::Socket socket) {
    const transport::PeerListener listener(
        &loop_, std::move(socket), credentials_, {}, [this](transport::AcceptedPeer peer) {
          if (links_.size() < kMostMeetingLinks)
            links_.emplace_back(&loop_, 1, std::move(peer), &options_, this);
        });
    loop_.Run();
    if (worker_.joinable()) worker_.join();
    return *outcome_;
  }

  void OnUp(transport::PeerLink&) override {}
  void OnDown(transport::PeerLink& link, const Status&) override {
    const auto guest = std::ranges::find(guests_, &link, &RemoteDraft::link);
    if (guest != guests_.end()) {
      guest->link = nullptr;
      guest->FailQuestions();
      if (!worker_.joinable()) guests_.erase(guest);
    }
    links_.remove_if([&link](const transport::PeerLink& one) { return &one == &link; });
  }

 private:
  struct RemoteDraft final : offline::Draft {
    RemoteDraft(Facts told, transport::PeerLink* its_link, net::Mailbox* of_chair)
        : link(its_link), mailbox(of_chair) {
      facts = std::move(told);
      facts.path = facts.cluster_address + ':' + facts.path;
      remote = storage::NewRemoteFileSystem(
          facts.path, [this](std::string request) { return Ask({kFiles, std::move(request)}); });
    }
    storage::FileSystem* files() override { return remote.get(); }
    Status Stage(uint64_t cluster_id) override { return Ask({kStage, {}, cluster_id}).status(); }
    Status Apply() override { return Ask({kApply}).status(); }

    // Any thread but the loop's.
    Result<std::string> Ask(MeetingMessage message) {
      std::promise<MeetingMessage> promise;
      std::future<MeetingMessage> future = promise.get_future();
      mailbox->PostFromAnyThread([&, promise = std::move(promise)]() mutable {
        asked.push_back(std::move(promise));
        link != nullptr ? Send(*link, message) : FailQuestions();
      });
      MeetingMessage answer = future.get();
      if (answer.status().ok()) return std::move(answer.bytes);
      return Status(answer.status().code(), facts.cluster_address + ": " + answer.bytes);
    }
    void FailQuestions() {
      for (auto& one : std::exchange(asked, {}))
        one.set_value(MeetingMessage::Of(kAnswer, Status::IoError("the connection is lost")));
    }

    transport::PeerLink* link;                      // the loop's; null once it is down
    std::list<std::promise<MeetingMessage>> asked;  // the loop's
    net::Mailbox* const mailbox;
    std::unique_ptr<storage::FileSystem> remote;
  };

  RemoteDraft* GuestAt(const std::string& address) {
    for (RemoteDraft& guest : guests_) {
      if (guest.facts.cluster_address == address) return &guest;
    }
    return nullptr;
  }

  void OnMessage(transport::PeerLink& link, MeetingMessage message) override {
    const auto guest = std::ranges::find(guests_, &link, &RemoteDraft::link);
    if (guest != guests_.end() && !guest->asked.empty()) {
      guest->asked.front().set_value(std::move(message));
      return guest->asked.pop_front();
    }
    if (guest != guests_.end() || !message.facts.has_value()) return;
    const std::string& address = message.facts->cluster_address;
    if (message.bytes == terms_ && !worker_.joinable() && GuestAt(address) == nullptr) {
      guests_.emplace_back(*message.facts, &link, &mailbox_);
      return;
    }
    const std::string why = message.bytes == terms_
                                ? address + " takes part already: run one command at each node"
                                : address + " has '" + message.bytes + "', but " + addresses_[0] +
                                      " has '" + terms_ + "': give all nodes the same";
    std::fprintf(stderr, "holdfast: %s\n", why.c_str());
    Send(link, MeetingMessage::Of(kEnd, Status::InvalidArgument(why)));
  }

  void Tick() override {
    for (transport::PeerLink& link : links_) link.Tick(kMeetingTickMs);
    if (worker_.joinable()) return;
    std::vector<offline::Draft*> drafts = {own_};
    std::string absent;
    for (size_t i = 1; i < addresses_.size(); ++i) {
      if (drafts.emplace_back(GuestAt(addresses_[i])) == nullptr)
        absent += (absent.empty() ? "" : ", ") + addresses_[i];
    }
    if (!absent.empty()) return WaitFor(absent);
    worker_ = std::thread([this, drafts] { Work(drafts); });
  }

  void Work(offline::Drafts drafts) {
    const Status outcome = agenda_(drafts, [this](const std::string& text) {
      RETURN_IF_ERROR(SayHere(text));
      for (size_t at = 0; at < text.size(); at += kMostSaidBytes) {
        for (RemoteDraft& guest : guests_)
          RETURN_IF_ERROR(guest.Ask({kSay, text.substr(at, kMostSaidBytes)}).status());
      }
      return Status::Ok();
    });
    for (RemoteDraft& guest : guests_) (void)guest.Ask(MeetingMessage::Of(kEnd, outcome));
    mailbox_.PostFromAnyThread([this, outcome] { Finish(outcome); });
  }

  const std::vector<std::string>& addresses_;
  const Agenda agenda_;
  net::Mailbox mailbox_{&loop_};
  std::list<transport::PeerLink> links_;
  std::list<RemoteDraft> guests_;  // none comes or goes once the worker runs
  std::thread worker_;
};

}  // namespace

Status SayHere(const std::string& text) {
  if (std::fputs(text.c_str(), stdout) >= 0 && std::fflush(stdout) == 0) return Status::Ok();
  return Status::FromErrno("standard output", errno);
}

Result<size_t> PlaceInMeeting(const engine::Config& config, std::string_view flag,
                              const std::vector<std::string>& addresses) {
  const auto refuse = [flag](const std::string& why) {
    return Status::InvalidArgument(std::string(flag) + ' ' + why);
  };
  if (config.cluster_port == 0)
    return refuse("needs the node's cluster-port: name its configuration by --config");
  RETURN_IF_ERROR(CheckClusterSecret(config));
  for (const std::string& address : addresses) {
    if (address.find(':') == std::string::npos)
      return refuse("takes addresses with cluster ports, as in 10.0.0.1:16379, not " + address);
    if (std::ranges::count(addresses, address) > 1) return refuse("names " + address + " twice");
  }
  const std::string own = cluster::Cluster::ClusterAddress(config);
  const auto place = std::ranges::find(addresses, own);
  if (place == addresses.end()) {
    return refuse("has to name this node too, as " + own +
                  ". If others reach it at another address, set cluster-announce");
  }
  RETURN_IF_ERROR(ReadCertificates(config).status());
  if (const Status bound = ListenAsChair(config).status(); !bound.ok())
    return Status(bound.code(), bound.message() + ". If the node still runs, stop it");
  return static_cast<size_t>(place - addresses.begin());
}

Result<transport::Credentials> CredentialsOfTool(const engine::Config& config, net::TlsSlot* tls) {
  ASSIGN_OR_RETURN(auto certificates, ReadCertificates(config));
  tls->Set(std::move(certificates));
  return cluster::Cluster::CredentialsOf(config, {.node_id = RandomSeed() | 1}, tls);
}

Status Meet(const engine::Config& config, const std::vector<std::string>& addresses,
            const std::string& terms, offline::Draft* own, Agenda agenda) {
  net::TlsSlot tls;
  ASSIGN_OR_RETURN(transport::Credentials credentials, CredentialsOfTool(config, &tls));
  credentials.self.data_format = kMeetingFormat;
  own->facts.cluster_address = credentials.self.cluster_address;
  std::string all = "holdfast " + std::string(engine::kVersion) + ' ' + terms;
  for (const std::string& address : addresses) all += ' ' + address;
  if (own->facts.cluster_address != addresses[0])
    return MeetingGuest(credentials, all, own).Run(addresses[0]);
  Result<net::Socket> socket = ListenAsChair(config);
  RETURN_IF_ERROR(socket.status());
  return MeetingChair(credentials, all, own, addresses, agenda).Run(std::move(socket).value());
}

}  // namespace holdfast::server
