// The process: configuration, engine, listeners, signals. Main thread, except where cores accept.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/services.h"
#include "backup/backups.h"
#include "backup/log_archive.h"
#include "base/status.h"
#include "cluster/cluster.h"
#include "cluster/meta/named.h"
#include "cluster/meta/own_files.h"
#include "cluster/meta/users.h"
#include "cluster/repair/repairer.h"
#include "cluster/split/reshaper.h"
#include "engine/engine.h"
#include "etcd/port.h"
#include "history/readers.h"
#include "http/site.h"
#include "net/event_loop.h"
#include "net/listener.h"
#include "net/mailbox.h"
#include "net/tls.h"
#include "redis/replica_feed.h"
#include "redis/snapshot_file.h"
#include "redis/source_follower.h"
#include "script/scripting.h"
#include "server/config_loader.h"
#include "server/core_packer.h"
#include "server/session.h"

namespace holdfast::server {

class Server final : private commands::Process {
 public:
  // `arguments`: of the process, for a restart.
  Server(LoadedConfig loaded, std::vector<std::string> arguments);
  ~Server() override;

  // Binds, loads, listens. One clear line on failure.
  Status Start();
  // Serves until a signal or SHUTDOWN; returns the exit code.
  int Run();

 private:
  // An address that clients connect to.
  struct Door {
    std::string host;
    uint16_t port = 0;  // 0: `host` is the path of the Unix socket
    bool tls = false;
    bool is_etcd = false;
    bool operator==(const Door&) const = default;
  };
  // A door with one socket for each core that accepts.
  struct BoundDoor {
    Door door;
    net::PortBinding binding;
  };
  // The clients' side of one core.
  struct CoreSide {
    std::unique_ptr<SessionList> sessions;
    std::unique_ptr<CorePacker> packer;  // of core 0
    std::unique_ptr<etcd::Port> etcd;    // null without an etcd-port
    std::vector<std::pair<Door, std::unique_ptr<net::Listener>>> listeners;
  };

  // Gives a connection that core 0 has accepted to the core that is to serve it. Core 0's thread.
  void Assign(net::Socket socket, const net::TlsSlot* tls);
  // So many of the first cores accept at the door. Clients of Redis all come by one, so that their
  // ids rise in the order in which they have connected.
  uint32_t CoresAt(const Door& door) const;
  // The addresses of `config` with its ports.
  static std::vector<Door> DoorsOf(const engine::Config& config);
  // Binds the doors of `config` that aren't open yet, and listens on them if `listen` is set.
  Result<std::vector<BoundDoor>> Bind(const engine::Config& config, bool listen) const;
  // Finds a port that is taken, before anything is loaded.
  Status TryDoors(const engine::Config& config) const;
  // Has the cores accept at these doors. Only while no client can change them.
  void OpenDoors(std::vector<BoundDoor> doors);
  // Makes the Unix socket, if there is to be one, and has core 0 accept there.
  static Result<net::Socket> ListenOnSocketFile(const engine::Config& config);
  void OpenSocketFile(const engine::Config& config, net::Socket socket);
  void StartPacker();
  // The last step of the start.
  Status AdmitClients(std::vector<BoundDoor> doors);
  // Says in the log which doors of `config` are open, and which are left out.
  static void TellOfDoors(const engine::Config& config, const std::vector<Door>& open);
  // Has a core accept on a door's socket.
  void OpenDoor(uint32_t core, const Door& door, net::Socket socket);
  // Runs `work` on every core's loop and waits for all.
  void OnEveryCore(const std::function<void(engine::Core&, CoreSide&)>& work);
  void HandOver();
  void LeaveSentinelSeat();
  // Closes connections at moments when clients wait for nothing.
  void LetGo();
  // Stops the services, and then the cores. False when a client was left without an answer.
  bool StopEngine();
  // Destroys the services and the engine, as far as they were made. The cores must not run.
  void DestroyEngine();
  // ---- server_stored.cc
  // Refuses options that don't fit the databases. `stored_in_memory`: those that were in memory
  // before the cores began to run.
  Status CheckLoadedDatabases(uint32_t stored_in_memory);
  // Waits until the users of the cluster are known here, and have the edits of this node's files.
  // A node that is neither new nor has such edits waits only for a while.
  Status LearnUsers();
  // Waits until memory-databases is in force; in a cluster only for a while.
  Status AskForMemoryDatabases();
  // Ends a server whose start has turned out to be wrong after it went on. Any thread.
  void RefuseLate(const Status& why);

  // ---- commands::Process
  void RequestShutdown() override;
  Status ChangeListeners(engine::Core& core, const engine::Config& config) override;
  void LoadCertificates(const engine::Config& config, CertificatesRead done) override;
  net::TlsSlot& tls() override { return tls_; }
  const std::string& config_file() const override { return loaded_.file; }
  Status RewriteConfig(const engine::Config& present, absl::AnyInvocable<void()> done) override;

  // Makes what lives on the cores besides clients. `own_users`: those of this node's files.
  void MakeServices(cluster::UserMap own_users);

  // Marks the damaged stores for the next start. True: the process is to restart for them now. Any
  // thread.
  bool PrepareRestart();
  // If not, it logs why.
  bool CanRestart() const;

  // SIGHUP: opens the log anew, and renews certificates.
  void Reload();
  // Reads the certificates that the present options name, and uses them from then on. Unless
  // a signal asks for it, valid ones aren't replaced by ones that are out of date.
  enum class RenewalCause : uint8_t { kSignal, kChangedFiles };
  void RenewCertificates(RenewalCause cause);
  Status WritePidFile() const;
  // Founds or joins a cluster, if the configuration says so; blocks while it asks other nodes.
  Result<std::optional<engine::ClusterEntry>> EnterCluster(const storage::Identity& identity,
                                                           bool has_data);
  // A node of a new cluster waits until others have a vote as well, so that nothing is acknowledged
  // that one lost disk takes away.
  Status AwaitFounders();
  // Takes the cluster port. Nothing when the node is to be alone.
  Status BindCluster(const engine::Config& config);
  // A client of one of the cores for a program at the HTTP port; see http::Connect.
  Result<net::Socket> ConnectLink(const http::Login& login);
  // Opens the HTTP port, if there is to be one.
  Status OpenSite(const engine::Config& config);
  // Lets other nodes connect, if they can't yet.
  Status ListenForNodes();

  LoadedConfig loaded_;
  const std::vector<std::string> arguments_;
  net::EventLoop loop_;  // of the main thread: signals, and work that may block
  net::Mailbox jobs_{&loop_};
  std::deque<net::SignalWatcher> signals_;  // signals that come during the start wait for Run
  net::TlsSlot tls_;
  commands::Services services_{this};
  enum class Goal : uint8_t { kServe, kRestart, kStop };
  std::atomic<Goal> goal_{Goal::kServe};
  std::atomic<bool> is_refused_{false};  // see RefuseLate
  std::unique_ptr<engine::Engine> engine_;
  std::unique_ptr<script::Scripting> scripting_;
  std::unique_ptr<cluster::Users> users_;
  std::unique_ptr<cluster::OwnFiles> own_files_;
  std::unique_ptr<cluster::Named> named_;
  std::unique_ptr<cluster::Reshaper> reshaper_;
  std::unique_ptr<cluster::Repairer> repairer_;
  std::unique_ptr<redis::SourceFollower> follower_;
  history::Readers::All history_readers_;
  std::unique_ptr<redis::ReplicaFeeds> replica_feeds_;
  std::unique_ptr<redis::SnapshotFile> snapshot_file_;
  std::unique_ptr<backup::Backups> backups_;
  std::unique_ptr<backup::LogArchive> log_archive_;
  std::unique_ptr<cluster::Cluster> cluster_;  // null when the node is alone
  std::unique_ptr<http::Site> site_;           // null without an http-port
  std::atomic<uint32_t> next_link_{0};         // the core that gets its next client
  std::optional<net::PortBinding> cluster_binding_;
  net::Socket cluster_socket_;  // listens
  std::vector<Door> doors_;     // the open ones; once cores run, for core 0 only
  std::vector<CoreSide> sides_;
  std::atomic<bool> stopping_{false};
};

}  // namespace holdfast::server
