#include "server/server.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_split.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <future>
#include <thread>
#include <utility>

#include "admin/all_nodes.h"
#include "admin/history.h"
#include "admin/save.h"
#include "base/control_groups.h"
#include "base/log.h"
#include "base/rng.h"
#include "cluster/members/bootstrap.h"
#include "cluster/members/left_out.h"
#include "cluster/members/marks.h"
#include "cluster/meta/reading.h"
#include "commands/table.h"
#include "config/audit.h"
#include "config/memory_budget.h"
#include "engine/version.h"
#include "http/ask.h"
#include "net/address.h"
#include "net/socket_file.h"
#include "script/library.h"
#include "server/certificates.h"
#include "server/config_check.h"
#include "server/import/first_start.h"
#include "server/restart.h"
#include "server/service_manager.h"

namespace holdfast::server {
namespace {

constexpr int64_t kHandOverMs = 2000;
constexpr uint64_t kHandOverTickMs = 10;
constexpr int64_t kLetGoMs = 1000;

// How the names of the options begin that say when keys are evicted, and which.
constexpr std::string_view kEvictionOptions[] = {"maxmemory", "memory-databases", "cache-"};

constexpr uint64_t kAwaitTickMs = 20;
constexpr uint64_t kSecondMs = 1000;
// After so many times shutdown-timeout the process ends, whatever it waits for.
constexpr int64_t kMostTimeouts = 3;

cluster::Cluster::ScriptEvents ScriptEventsOf(script::Sharing* sharing) {
  return {.on_link_up = [sharing] { sharing->OnLinkUp(); },
          .on_item = [sharing](transport::PeerLink& link,
                               std::string_view bytes) { return sharing->OnItem(link, bytes); }};
}

// The kernel kills a process that passes the limit of its container or service.
void WarnOfMemoryLimit(const engine::Core& core) {
  if (core.config().maxmemory_bytes != 0) return;
  const uint64_t limit = ControlGroups().MemoryLimit();
  if (limit == 0) return;
  const uint64_t fits = engine::MaxmemoryWithin(limit, core.engine().in_cluster());
  LogWarning(
      "this process may use {}mb of memory, and is killed above that, but maxmemory is 0. Set "
      "maxmemory to {}mb, so that it refuses writes or evicts keys in time",
      limit >> 20, std::max<uint64_t>(fits >> 20, 1));
}

// A disk that hangs keeps threads that nothing can end. What was acknowledged is in the log.
void EndAnywayAfter(std::chrono::seconds patience) {
  std::thread([patience] {
    std::promise<void>().get_future().wait_for(patience);
    LogWarning("the disk of the data directory doesn't answer: the process ends without it");
    FlushLog();
    ::_exit(1);
  }).detach();
}

}  // namespace

Server::Server(LoadedConfig loaded, std::vector<std::string> arguments)
    : loaded_(std::move(loaded)), arguments_(std::move(arguments)) {}

Server::~Server() {
  BeforeFatalExit(nullptr);
  // Only after a start that failed: Run leaves nothing to stop.
  if (!sides_.empty()) StopEngine();
  DestroyEngine();
}

Status Server::Start() {
  const engine::Config& config = loaded_.config;
  SetLogFormat(config.log_format);
  engine::HideUserDataFromLog(config.hide_user_data_from_log);
  RETURN_IF_ERROR(OpenLog(config.log_level, config.log_file));
  for (const std::string& remark : loaded_.remarks) LogWarning("{}", remark);
  RETURN_IF_ERROR(CheckTogether(config));
  RETURN_IF_ERROR(CheckMarks(config));
  RETURN_IF_ERROR(TryDoors(config));
  signals_.emplace_back(&loop_, SIGHUP, [this] { Reload(); });
  Result<std::shared_ptr<const net::TlsContext>> certificates = ReadCertificates(config);
  if (!certificates.ok()) return certificates.status();
  tls_.Set(std::move(certificates).value());
  cluster::UserMap own_users;
  RETURN_IF_ERROR(cluster::ReadOwnUsers(commands::Table(), config, &own_users));
  RETURN_IF_ERROR(cluster::CheckRequirepass(config, own_users));
  RETURN_IF_ERROR(BindCluster(config));
  RETURN_IF_ERROR(OpenSite(config));
  LogNotice("holdfast {} starts, pid {}", engine::kVersion, getpid());
#ifdef HOLDFAST_QUICK
  LogWarning(
      "this server was built without optimization (QUICK=yes): it is several times slower, and "
      "unfit for measurements and production; a plain `make` builds the usual one");
#endif
  RETURN_IF_ERROR(ImportAtFirstStart(config));
  Result<std::unique_ptr<engine::Engine>> engine =
      engine::Engine::Open(config, &commands::Table(), &services_,
                           [this](const storage::Identity& identity, bool has_data) {
                             return EnterCluster(identity, has_data);
                           });
  if (!engine.ok()) return engine.status();
  engine_ = std::move(engine).value();
  scripting_ = std::make_unique<script::Scripting>(engine_.get());
  services_.scripting = scripting_.get();
  Result<std::vector<BoundDoor>> doors = Bind(config, false);
  if (!doors.ok()) return doors.status();
  if (const Status written = WritePidFile(); !written.ok()) {
    LogWarning("{}: there is none, as in Redis", written.message());
  }
  if (engine_->in_cluster()) {
    if (!cluster_binding_.has_value()) {
      return Status::InvalidArgument("this node belongs to a cluster: cluster-port is needed");
    }
    RETURN_IF_ERROR(cluster::UnmarkAsFounder(config.dir));
    RETURN_IF_ERROR(cluster::CheckOldClusterIsLost(
        config.dir, cluster::Cluster::CredentialsOf(config, engine_->identity(), &tls_)));
    RETURN_IF_ERROR(ListenForNodes());
    cluster_ =
        std::make_unique<cluster::Cluster>(engine_.get(), config, &tls_, commands::SubscribersOn);
    services_.cluster = cluster_.get();
    cluster_->Listen(std::move(cluster_socket_));
  }
  MakeServices(std::move(own_users));
  const uint32_t stored_in_memory = engine_->DatabasesInMemory();
  engine_->Start();
  sides_.resize(engine_->cores());
  OnEveryCore([](engine::Core& core, CoreSide& side) {
    side.sessions = std::make_unique<SessionList>(&core);
    if (core.config().etcd_port != 0) side.etcd = std::make_unique<etcd::Port>(&core);
  });
  StartPacker();
  RETURN_IF_ERROR(CheckLoadedDatabases(stored_in_memory));
  RETURN_IF_ERROR(LearnUsers());
  RETURN_IF_ERROR(AwaitFounders());
  RETURN_IF_ERROR(AskForMemoryDatabases());
  return AdmitClients(std::move(doors).value());
}

void Server::StartPacker() {
  std::vector<SessionList*> lists;
  for (const CoreSide& side : sides_) lists.push_back(side.sessions.get());
  OnEveryCore([&lists](engine::Core& core, CoreSide& side) {
    if (core.number() == 0) side.packer = std::make_unique<CorePacker>(&core, lists);
  });
  for (SessionList* const list : lists) list->SetPacker(sides_[0].packer.get());
}

Status Server::AdmitClients(std::vector<BoundDoor> doors) {
  const engine::Config& config = loaded_.config;
  // Up to here these signals end the process at once. Once clients are served, it ends cleanly.
  for (const int signo : {SIGTERM, SIGINT}) {
    signals_.emplace_back(&loop_, signo, [this] { RequestShutdown(); });
  }
  for (BoundDoor& door : doors) {
    RETURN_IF_ERROR(door.binding.Listen(static_cast<int>(config.tcp_backlog)));
  }
  std::vector<Door> open;
  for (const BoundDoor& door : doors) open.push_back(door.door);
  ASSIGN_OR_RETURN(net::Socket socket_file, ListenOnSocketFile(config));
  // First, so that HTTP says LOADING to nobody whose PING was answered. The doors listen already.
  if (site_ != nullptr) site_->Open(engine_.get());
  OpenDoors(std::move(doors));
  OpenSocketFile(config, std::move(socket_file));
  TellOfDoors(config, open);
  engine_->core(0).PostFromAnyThread([this] { WarnOfMemoryLimit(engine_->core(0)); });
  engine_->core(0).PostFromAnyThread([this] { repairer_->AllowRestart(); });
  TellServiceManager("READY=1\nSTATUS=Serves clients");
  return Status::Ok();
}

void Server::MakeServices(cluster::UserMap own_users) {
  if (cluster_ != nullptr) {
    cluster_->script_events = ScriptEventsOf(scripting_->sharing());
    BeforeFatalExit([this] {
      if (PrepareRestart()) LogWarning("{}", Restart(arguments_).message());
    });
  }
  users_ = std::make_unique<cluster::Users>(engine_.get(), std::move(own_users),
                                            cluster_ == nullptr ? nullptr : &cluster_->settings());
  services_.users = users_.get();
  own_files_ = std::make_unique<cluster::OwnFiles>(engine_.get(), loaded_.config, users_.get(),
                                                   cluster_.get());
  services_.own_files = own_files_.get();
  named_ = std::make_unique<cluster::Named>(engine_.get(), loaded_.config, cluster_.get());
  engine_->counters().functions_in_log =
      cluster::UnappliedRevision(engine_->meta(), script::kLibraryPrefix);
  engine_->counters().maxmemory_in_log =
      engine_->meta().replica()->group().is_damaged() ||
      std::ranges::any_of(kEvictionOptions, [this](std::string_view prefix) {
        return cluster::UnappliedRevision(engine_->meta(), cluster::SettingKey(prefix)) != 0;
      });
  reshaper_ = std::make_unique<cluster::Reshaper>(engine_.get(), cluster_.get());
  services_.reshaper = reshaper_.get();
  repairer_ = std::make_unique<cluster::Repairer>(engine_.get(), cluster_.get(), [this] {
    jobs_.PostFromAnyThread([this] {
      Goal serves = Goal::kServe;
      if (CanRestart() && goal_.compare_exchange_strong(serves, Goal::kRestart)) loop_.Stop();
    });
  });
  services_.repairer = repairer_.get();
  history::Readers::Make(engine_.get(), &history_readers_);
  services_.history_readers = &history_readers_;
  follower_ = std::make_unique<redis::SourceFollower>(engine_.get(), &tls_);
  replica_feeds_ = std::make_unique<redis::ReplicaFeeds>(engine_.get(), &tls_);
  services_.replica_feeds = replica_feeds_.get();
  snapshot_file_ = std::make_unique<redis::SnapshotFile>(engine_.get());
  services_.snapshot_file = snapshot_file_.get();
  backups_ = std::make_unique<backup::Backups>(engine_.get());
  services_.backups = backups_.get();
  log_archive_ = std::make_unique<backup::LogArchive>(engine_.get());
  services_.log_archive = log_archive_.get();
  engine::Core* first = &engine_->core(0);
  first->PostFromAnyThread([this, first] {
    commands::WatchSavePoints(first);
    commands::WatchLoad(first);
    log_archive_->Start();
  });
}

void Server::RequestShutdown() {
  if (goal_.exchange(Goal::kStop) == Goal::kServe) loop_.Stop();
}

bool Server::CanRestart() const {
  const Status status = CheckRestart(arguments_, loaded_.file);
  if (!status.ok())
    LogWarning("this node needs a restart for a repair, and can't do that by itself: {}",
               status.message());
  return status.ok();
}

bool Server::PrepareRestart() {
  const Result<bool> has_marked = engine_->damage().MarkAll();
  if (!has_marked.ok()) {
    LogWarning("{}: replace this node's disk", has_marked.status().message());
  } else if (goal_ == Goal::kStop || (goal_ == Goal::kServe && !has_marked.value()) ||
             !CanRestart()) {
    return false;
  } else if (!engine_->damage().MayRestart()) {
    LogWarning("this node ends, since its stores are damaged again and again: replace its disk");
  } else {
    LogWarning("this node restarts to replace its damaged stores");
    return true;
  }
  return false;
}

void Server::LoadCertificates(const engine::Config& config, CertificatesRead done) {
  jobs_.PostFromAnyThread([this, config, done = std::move(done)]() mutable {
    engine_->core(0).PostFromAnyThread(
        [done = std::move(done), read = ReadCertificates(config)]() mutable {
          done(std::move(read));
        });
  });
}

Status Server::RewriteConfig(const engine::Config& present, absl::AnyInvocable<void()> done) {
  engine::Config config = present;
  // What is in force follows from the data directory. The file keeps what it says.
  config.partitions = loaded_.config.partitions;
  config.durability = loaded_.config.durability;
  // The next start would be refused, or bring the old password back.
  cluster::UserMap users;
  if (cluster::ReadOwnUsers(commands::Table(), config, &users).ok()) {
    if (const Status fits = cluster::CheckRequirepass(config, users); !fits.ok()) {
      return Status(fits.code(), fits.message() + ". ACL SAVE puts it into an aclfile");
    }
  }
  RETURN_IF_ERROR(RewriteFile(loaded_.file, config));
  // Flags and variables will still win over the file.
  const Result<LoadedConfig> next = LoadConfigAgain(arguments_);
  own_files_->NoteOptions(next.ok() ? next.value().config : config, std::move(done));
  return Status::Ok();
}

void Server::Reload() {
  if (const Status opened = ReopenLog(); !opened.ok()) {
    LogWarning("SIGHUP: the log stays as it is: {}", opened.message());
  }
  RenewCertificates(RenewalCause::kSignal);
}

void Server::RenewCertificates(RenewalCause cause) {
  engine_->core(0).PostFromAnyThread([this, cause] {
    const engine::Config& config = engine_->core(0).config();
    if (!config.UsesTls()) return;
    LoadCertificates(config, [this, cause, before = config](auto certificates) {
      if (!engine::SameTlsOptions(before, engine_->core(0).config())) {
        return RenewCertificates(cause);  // what was read may be out of date
      }
      const bool is_signal = cause == RenewalCause::kSignal;
      Status status = certificates.status();
      if (status.ok() && !is_signal) status = CheckSuccessor(*tls_.Get(), *certificates.value());
      const std::string_view why = is_signal ? "SIGHUP" : "files have changed";
      if (status.ok()) {
        tls_.Set(std::move(certificates).value());
        LogNotice("{}: certificates were read anew", why);
      } else {
        LogWarning("{}: certificates stay as they were: {}", why, status.message());
      }
    });
  });
}

Status Server::BindCluster(const engine::Config& config) {
  if (config.cluster_port == 0) return Status::Ok();
  Result<net::PortBinding> bound =
      net::PortBinding::Bind(config.bind.front(), static_cast<uint16_t>(config.cluster_port), 1);
  if (!bound.ok()) return bound.status();
  cluster_binding_ = std::move(bound).value();
  return Status::Ok();
}

Status Server::OpenSite(const engine::Config& config) {
  if (config.http_port == 0) return Status::Ok();
  std::vector<net::Socket> sockets;
  for (const std::string& host : config.http_bind) {
    Result<net::PortBinding> bound =
        net::PortBinding::Bind(host, static_cast<uint16_t>(config.http_port), 1);
    RETURN_IF_ERROR(bound.status());
    RETURN_IF_ERROR(bound.value().Listen(static_cast<int>(config.tcp_backlog)));
    sockets.push_back(bound.value().Take());
    LogNotice("http-port: {}://{}", config.http_tls ? "https" : "http",
              net::LocalAddress(sockets.back().fd()));
  }
  http::RestOptions options;
  options.timeout_ms = config.http_timeout_s * 1000;
  options.max_body_bytes = config.http_max_body_bytes;
  options.hosts = absl::StrSplit(absl::AsciiStrToLower(config.http_hosts), ' ', absl::SkipEmpty());
  site_ = std::make_unique<http::Site>(
      std::move(sockets), config.http_tls ? &tls_ : nullptr,
      [this](const http::Login& login) { return ConnectLink(login); }, std::move(options));
  return Status::Ok();
}

Result<net::Socket> Server::ConnectLink(const http::Login& login) {
  // Longer than any loop is busy.
  constexpr int64_t kConnectMs = 10'000;
  int ends[2];
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) != 0) {
    return Status::FromErrno("ERR no connection for HTTP", errno);
  }
  net::Socket own(ends[0]);
  const uint32_t core = next_link_++ % engine_->cores();
  const std::optional<Status> accepted = http::AskEngine<Status>(
      *engine_, kConnectMs,
      [this, login, end = net::Socket(ends[1])](engine::Core& there,
                                                const std::function<void(Status)>& answer) mutable {
        answer(sides_[there.number()].sessions->AcceptLink(std::move(end), login));
      },
      core);
  if (!accepted.has_value()) return Status::IoError("TRYAGAIN the server is too busy to log in");
  RETURN_IF_ERROR(*accepted);
  return own;
}

Status Server::ListenForNodes() {
  if (cluster_socket_) return Status::Ok();
  RETURN_IF_ERROR(cluster_binding_->Listen(static_cast<int>(loaded_.config.tcp_backlog)));
  cluster_socket_ = cluster_binding_->Take();
  return Status::Ok();
}

Result<std::optional<engine::ClusterEntry>> Server::EnterCluster(const storage::Identity& identity,
                                                                 bool has_data) {
  // Long enough for a cluster that is being started as a whole.
  constexpr uint64_t kJoinTimeoutMs = 60'000;
  const engine::Config& config = loaded_.config;
  ASSIGN_OR_RETURN(const bool is_founder, cluster::IsMarkedAsFounder(config.dir));
  const bool may_found = is_founder || !config.cluster_nodes.empty();
  if (!may_found && config.join.empty()) return std::optional<engine::ClusterEntry>();
  if (!may_found && has_data) {
    return Status::InvalidArgument(
        "data directory " + config.dir +
        " holds data of its own, or a log that isn't archived yet: join with an empty one");
  }
  cluster::BootstrapOptions options;
  options.nodes = config.cluster_nodes;
  options.nodes.insert(options.nodes.end(), config.join.begin(), config.join.end());
  options.listen_ms = static_cast<uint64_t>(config.bootstrap_wait_ms);
  if (may_found) {
    options.claim = has_data ? cluster::Claim::kHasData : cluster::Claim::kFound;
  } else {
    options.timeout_ms = kJoinTimeoutMs;
  }
  RETURN_IF_ERROR(ListenForNodes());
  TellThatOthersAreMissing();
  Result<engine::ClusterEntry> entry =
      cluster::EnterCluster(options, cluster::Cluster::CredentialsOf(config, identity, &tls_),
                            cluster_socket_.Duplicate());
  if (!entry.ok()) {
    if (entry.status().code() != Code::kDuplicate) return entry.status();
    return Status::InvalidArgument(entry.status().message() + ": give this node an empty one");
  }
  if (config.cluster_nodes.size() > 1) {
    // The founder knows that all nodes are there. Who joins may have come to a smaller cluster.
    entry.value().founders = entry.value().joins ? 2 : config.cluster_nodes.size() / 2 + 1;
  }
  if (!entry.value().joins) LogNotice("this node founds a new cluster");
  return std::optional(entry.value());
}

Status Server::AwaitFounders() {
  const uint64_t founders = engine_->founders();
  if (cluster_ == nullptr) return Status::Ok();
  if (founders > 0) {
    TellThatOthersAreMissing();
    LogNotice("clients have to wait until {} nodes of the new cluster have a vote", founders);
  }
  net::Timer timer(&loop_);
  // Nodes that were given up for lost may be a majority among themselves.
  constexpr int64_t kTryNodesMs = 1000;
  const int64_t tried_ms = SystemClock()->MonotonicMs() + kTryNodesMs;
  timer.Start(0, kAwaitTickMs, [&] {
    bool waits = false;
    OnEveryCore([&](engine::Core& core, CoreSide&) {
      if (core.number() == 0) {
        // Without the others' scripts, its first clients would get NOSCRIPT.
        const bool has_heard = cluster_->HasTriedAllNodes() && scripting_->sharing()->HasCaughtUp();
        waits |= !has_heard && core.clock().MonotonicMs() < tried_ms;
      }
      const cluster::View& view = cluster_->view(core);
      // Until the founder has set the version, this node would serve as if there were old ones.
      const bool lacks_version = view.nodes.size() < 2 && view.stored_version == 0;
      waits |= lacks_version || view.members() < founders;
    });
    if (!waits) loop_.Stop();
  });
  loop_.Run();
  return engine_->FoundersVote();
}

Status Server::WritePidFile() const {
  const std::string& path = loaded_.config.pidfile;
  if (path.empty()) return Status::Ok();
  std::FILE* file = std::fopen(path.c_str(), "w");
  if (file == nullptr) return Status::FromErrno("pidfile " + path, errno);
  std::fprintf(file, "%d\n", getpid());
  if (std::fclose(file) != 0) return Status::FromErrno("pidfile " + path, errno);
  return Status::Ok();
}

void Server::OnEveryCore(const std::function<void(engine::Core&, CoreSide&)>& work) {
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    std::promise<void> done;
    engine_->core(i).PostFromAnyThread([this, i, &work, &done] {
      work(engine_->core(i), sides_[i]);
      done.set_value();
    });
    done.get_future().wait();
  }
}

// Hands leadership to other nodes before this one stops serving, so that no request waits for an
// election. Gives up a while after keys in memory were last being copied: the others then elect
// leaders by their timeouts.
void Server::HandOver() {
  using Leaving = cluster::Cluster::Leaving;
  if (cluster_ == nullptr) return;
  const int64_t begin_ms = SystemClock()->MonotonicMs();
  int64_t give_up_ms = begin_ms + kHandOverMs;
  net::Timer timer(&loop_);
  timer.Start(0, kHandOverTickMs, [&] {
    const int64_t now_ms = SystemClock()->MonotonicMs();
    Leaving leaving = Leaving::kDone;
    OnEveryCore([&](engine::Core& core, CoreSide&) {
      const int64_t copy_until_ms = begin_ms + core.config().handover_timeout_s * 1000;
      const Leaving here = cluster_->HandOver(core, copy_until_ms);
      if (here == Leaving::kCopies && now_ms < copy_until_ms) give_up_ms = now_ms + kHandOverMs;
      leaving = std::max(leaving, here);
    });
    if (leaving == Leaving::kDone || now_ms >= give_up_ms) loop_.Stop();
  });
  loop_.Run();
}

// Sends Sentinel clients to the next master. The keeper limits the time that this takes.
void Server::LeaveSentinelSeat() {
  if (cluster_ == nullptr) return;
  net::Timer timer(&loop_);
  timer.Start(0, kHandOverTickMs, [&] {
    bool has_left = false;
    OnEveryCore([&](engine::Core& core, CoreSide&) {
      if (core.number() == 0) has_left = cluster_->seat_keeper().Leave(cluster_->view(core));
    });
    if (has_left) loop_.Stop();
  });
  loop_.Run();
}

// Requests go to the new leaders meanwhile. Gives up after a while: some clients never pause.
void Server::LetGo() {
  int64_t ticks_left = kLetGoMs / static_cast<int64_t>(kHandOverTickMs);
  net::Timer timer(&loop_);
  timer.Start(0, kHandOverTickMs, [&] {
    size_t left = 0;
    OnEveryCore([&](engine::Core&, CoreSide& side) {
      side.listeners.clear();
      left += side.sessions->LetGo() + (side.etcd == nullptr ? 0 : side.etcd->End());
    });
    if (left == 0 || --ticks_left <= 0) loop_.Stop();
  });
  loop_.Run();
}

bool Server::StopEngine() {
  int64_t timeout_s = 0;
  OnEveryCore([this, &timeout_s](engine::Core& core, CoreSide& side) {
    side.listeners.clear();
    side.sessions->CloseAll();
    if (core.number() == 0) {
      timeout_s = core.config().shutdown_timeout_s;  // CONFIG SET may have changed it
      follower_->Stop();
      replica_feeds_->Stop();
      snapshot_file_->Stop();
      backups_->Stop();
      log_archive_->Stop();
      reshaper_->Stop();
      users_->Stop();
      named_->Stop();
    }
    if (cluster_ != nullptr) cluster_->Stop(core);
  });
  site_.reset();  // while loops still give its last answers
  EndAnywayAfter(std::chrono::seconds(kMostTimeouts * std::max<int64_t>(timeout_s, 1)));
  const engine::Engine::Ended ended = engine_->Shutdown(timeout_s * 1000);
  if (ended.unanswered > 0) {
    LogWarning("shutdown timeout: {} clients had requests in flight that were not answered",
               ended.unanswered);
  } else if (!ended.flushed) {
    LogNotice("shutdown timeout: everything is in the log, but not yet in the stores");
  }
  return ended.unanswered == 0;
}

void Server::DestroyEngine() {
  // The loops have ended: what lives on them goes before they do.
  sides_.clear();
  history_readers_.clear();
  log_archive_.reset();
  backups_.reset();
  snapshot_file_.reset();
  replica_feeds_.reset();
  follower_.reset();
  reshaper_.reset();
  repairer_.reset();
  named_.reset();
  own_files_.reset();
  users_.reset();
  cluster_.reset();
  scripting_.reset();
  engine_.reset();
}

int Server::Run() {
  net::Timer log_timer(&loop_);
  log_timer.Start(kSecondMs, kSecondMs, [] { TickLog(); });
  CertificateWatch watch;
  net::Timer watch_timer(&loop_);
  watch_timer.Start(kSecondMs, kSecondMs, [this, &watch] {
    const std::shared_ptr<const net::TlsContext> in_use = tls_.Get();
    if (in_use != nullptr && watch.IsReloadDue(*in_use))
      RenewCertificates(RenewalCause::kChangedFiles);
  });
  if (!is_refused_) loop_.Run();
  watch_timer.Stop();
  // The next signal ends the process at once, but for SIGHUP, which is the first in the list:
  // whoever moves logs away doesn't mean to end anything.
  while (signals_.size() > 1) signals_.pop_back();
  const bool repairs = goal_ == Goal::kRestart || repairer_->AwaitsRestart();
  LogNotice("shutting down");
  TellServiceManager(goal_ == Goal::kRestart ? "STATUS=Restarts for a repair" : "STOPPING=1");
  if (site_ != nullptr) site_->Leave();
  HandOver();
  LeaveSentinelSeat();
  LetGo();
  const bool answered_all = StopEngine();
  BeforeFatalExit(nullptr);
  const bool restarts = repairs && PrepareRestart();
  DestroyEngine();
  net::RemoveUnusedSocket(loaded_.config.unixsocket);
  if (restarts) LogWarning("{}", Restart(arguments_).message());
  if (!loaded_.config.pidfile.empty()) ::unlink(loaded_.config.pidfile.c_str());
  LogNotice("bye");
  FlushLog();
  return answered_all && goal_ == Goal::kStop && !is_refused_ ? 0 : 1;
}

}  // namespace holdfast::server
