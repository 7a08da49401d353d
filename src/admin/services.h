// What a node has besides its engine, for the commands about it. The server owns these parts, hands
// each what it needs of the others, and enters them here before the cores run.
#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "admin/function_changes.h"
#include "admin/info/load_history.h"
#include "base/status.h"
#include "config/config.h"
#include "engine/engine.h"
#include "engine/engine_host.h"
#include "net/tls.h"

namespace holdfast::backup {
class Backups;
class LogArchive;
}  // namespace holdfast::backup
namespace holdfast::cluster {
class Cluster;
class OwnFiles;
class Repairer;
class Reshaper;
class Users;
}  // namespace holdfast::cluster
namespace holdfast::history {
class Readers;
}
namespace holdfast::redis {
class ReplicaFeeds;
class SnapshotFile;
}  // namespace holdfast::redis
namespace holdfast::script {
class Scripting;
}

namespace holdfast::commands {

// What only the process can do.
class Process {
 public:
  virtual ~Process() = default;
  // Any thread.
  virtual void RequestShutdown() = 0;
  // Listens on config's addresses and ports instead of the present ones. On that core.
  virtual Status ChangeListeners(engine::Core& core, const engine::Config& config) = 0;
  // Reads the certificates that `config` names, on a thread that may block, and hands what came of
  // it to `done` on core 0. Null: nothing is encrypted.
  using CertificatesRead = absl::AnyInvocable<void(Result<std::shared_ptr<const net::TlsContext>>)>;
  virtual void LoadCertificates(const engine::Config& config, CertificatesRead done) = 0;
  // What new connections of the tls-port and of other nodes are encrypted with. Any thread.
  virtual net::TlsSlot& tls() = 0;
  // An absolute path; empty without one. Any thread.
  virtual const std::string& config_file() const = 0;
  // CONFIG REWRITE. Unless it fails, `done` is called on core 0 once the next start knows that the
  // file wasn't edited. REQUIRES: there is a file.
  virtual Status RewriteConfig(const engine::Config& config, absl::AnyInvocable<void()> done) = 0;
};

// Of SAVE and BGSAVE. Any thread.
struct SaveState {
  std::atomic<bool> saving{false};        // one is under way
  std::atomic<uint64_t> saves{0};         // finished ones
  std::atomic<int64_t> save_begin_ms{0};  // of the one under way or the last one; monotonic
  std::atomic<int64_t> last_save_took_ms{-1};
  std::atomic<int64_t> last_file_s{0};   // Unix time of the last snapshot file
  std::atomic<bool> file_failed{false};  // the last one wasn't written
};

class Services final : public engine::EngineHost {
 public:
  explicit Services(Process* the_process) : process(*the_process) {}

  Process& process;
  script::Scripting* scripting = nullptr;
  cluster::Cluster* cluster = nullptr;  // null when the node is alone
  cluster::Reshaper* reshaper = nullptr;
  cluster::Repairer* repairer = nullptr;
  cluster::Users* users = nullptr;
  cluster::OwnFiles* own_files = nullptr;
  const std::vector<std::unique_ptr<history::Readers>>* history_readers = nullptr;  // by core
  redis::ReplicaFeeds* replica_feeds = nullptr;
  redis::SnapshotFile* snapshot_file = nullptr;
  backup::Backups* backups = nullptr;
  backup::LogArchive* log_archive = nullptr;
  SaveState save;
  FunctionChanges function_changes;
  LoadHistory load_history;  // filled by admin/history.h

  // See cluster::Rebalancer; false when the node is alone.
  bool IsRebalancing(const engine::Core& core) const;

  // ---- engine::EngineHost
  void TakeSharedOption(std::string_view name, const engine::StoredGroups& stored, size_t meta,
                        engine::Config* config) override;
  void OnReshaped(engine::Core& core) override;
  engine::Colocation ColocateLeaders(engine::Core& core, const std::vector<uint32_t>& partitions,
                                     bool required) override;
  void RunOwnCommand(engine::Core& core, uint32_t db, std::vector<std::string> args) override;
  bool Borrow(engine::Core& core, const std::vector<uint32_t>& partitions) override;
  void OnStoresWanted(engine::Core& core, uint32_t partition) override;
  void OnBackupItem(uint64_t from, std::string_view bytes) override;
  void OnCheckItem(uint64_t from, std::string_view bytes) override;
  bool AskCutDeputy(const cluster::PositionQuery& query,
                    std::function<void(std::vector<cluster::CutPosition>)> done) override;
  std::string Describe(const engine::Client& client) override;
};

// REQUIRES: the engine was opened with them, as each is that runs the table of commands.
inline Services& ServicesOf(const engine::Engine& engine) {
  return static_cast<Services&>(engine.host());
}
inline Services& ServicesOf(const engine::CoreState& core) { return ServicesOf(core.engine()); }

}  // namespace holdfast::commands
