#include "server/config_check.h"

#include <fcntl.h>
#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "cluster/members/marks.h"
#include "cluster/meta/reading.h"
#include "cluster/meta/users.h"
#include "commands/table.h"
#include "config/config_forms.h"
#include "net/address.h"
#include "net/listener.h"
#include "server/certificates.h"
#include "server/import/first_start.h"
#include "server/stored_databases.h"
#include "storage/identity.h"

namespace holdfast::server {
namespace {

namespace fs = std::filesystem;

Status Contradiction(std::string why) { return Status::InvalidArgument(std::move(why)); }

// Whether two of the ports are the same.
Status CheckPorts(const engine::Config& config) {
  const std::pair<const char*, int64_t> ports[] = {{"port", config.port},
                                                   {"tls-port", config.tls_port},
                                                   {"cluster-port", config.cluster_port},
                                                   {"http-port", config.http_port},
                                                   {"etcd-port", config.etcd_port}};
  for (size_t i = 0; i < std::size(ports); ++i) {
    for (size_t j = 0; j < i; ++j) {
      if (ports[i].second == 0 || ports[i].second != ports[j].second) continue;
      return Contradiction(std::string(ports[j].first) + " and " + ports[i].first + " are both " +
                           std::to_string(ports[i].second) + ": each needs a port of its own");
    }
  }
  return Status::Ok();
}

// Whether a file or directory could be made at `path`, or is there already.
Status CheckPlace(const std::string& option, const std::string& path, bool is_directory) {
  if (path.empty()) return Status::Ok();
  std::error_code error;
  const fs::file_status found = fs::status(path, error);
  if (fs::exists(found)) {
    if (fs::is_directory(found) == is_directory) return Status::Ok();
    return Contradiction(option + ": " + path +
                         (is_directory ? " is no directory" : " is a directory"));
  }
  fs::path above = fs::absolute(path, error).lexically_normal();
  if (!above.has_filename()) above = above.parent_path();  // "data/"
  above = above.parent_path();
  // What this user can't see may be there for the one who runs the server.
  if (fs::is_directory(above, error) || (error && error != std::errc::no_such_file_or_directory &&
                                         error != std::errc::not_a_directory)) {
    return Status::Ok();
  }
  return Contradiction(option + ": " + path + " can't be made: there is no directory " +
                       above.string());
}

Status CheckSocket(const engine::Config& config, Faults* faults) {
  const std::string& path = config.unixsocket;
  if (path.empty()) return Status::Ok();
  const Status status = net::ParseSocketPath(path).status();
  if (!status.ok()) return Contradiction("unixsocket: " + status.message());
  std::error_code error;
  if (const fs::file_status found = fs::symlink_status(path, error); fs::exists(found)) {
    if (fs::is_socket(found)) return Status::Ok();
    return Contradiction("unixsocket: " + path + " is there, and is no socket");
  }
  const fs::path above = fs::absolute(path, error).lexically_normal().parent_path();
  if (above / "" == (fs::absolute(config.dir, error) / "").lexically_normal()) return Status::Ok();
  const Status place = CheckPlace("unixsocket", path, /*is_directory=*/false);
  // A service manager makes its directories there only while the service runs.
  if (place.ok() || !above.string().starts_with("/run/")) return place;
  faults->Remark(place.message());
  return Status::Ok();
}

// Whether the options fit the databases in `dir`.
void CheckStoredDatabases(const engine::Config& config, Faults* faults) {
  constexpr int kAttempts = 5;
  std::error_code error;
  if (!fs::exists(fs::path(config.dir) / "identity", error) && !error) return;
  Result<StoredDatabases> stored = ReadStoredDatabases(config.dir);
  for (int i = 1; i < kAttempts && !stored.ok(); ++i) stored = ReadStoredDatabases(config.dir);
  if (!stored.ok()) {
    return faults->Remark("the databases in " + config.dir +
                          " aren't checked: " + stored.status().message());
  }
  (void)faults->Note(CheckDatabases(config, stored.value()));
  const uint32_t on_disk =
      config.MemoryDatabases() & stored.value().with_keys & ~stored.value().in_memory;
  if (on_disk == 0) return;
  (void)faults->Note(HasKeysOnDisk(static_cast<uint32_t>(std::countr_zero(on_disk))));
}

Status CheckDisabledCommands(const engine::Config& config) {
  const engine::CommandTable& table = commands::Table();
  for (const std::string& name : config.disabled_commands) {
    engine::AclSelector::Commands unused;
    if (!engine::AddCommand(table, name, &unused)) {
      return Contradiction("disabled-commands: there is no command '" + name + "'");
    }
    const engine::Command* const command = table.Find(name);
    if (command != nullptr && (command->flags & (engine::kNoAuth | engine::kPrefix)) != 0) {
      return Contradiction("'" + name + "' can't be disabled, since every client may send it: " +
                           "take it out of disabled-commands and rename-command");
    }
  }
  return Status::Ok();
}

// Whether this machine has the addresses; any port will do.
Status CheckAddress(const engine::Config& config, const std::string& host) {
  if (config.MayLack(host)) return Status::Ok();
  const Status status = net::PortBinding::Bind(host, 0, 1).status();
  if (status.ok()) return status;
  return Contradiction("bind: " + host + " is no address of this machine (" + status.message() +
                       ")");
}

// While it lives, root may do with files only what the owner of a directory may: the server's user.
class OwnersView {
 public:
  explicit OwnersView(const std::string& directory) {
    struct stat found;
    if (geteuid() != 0 || stat(directory.c_str(), &found) != 0 || found.st_uid == 0) return;
    groups_.resize(static_cast<size_t>(std::max(getgroups(0, nullptr), 0)));
    if (getgroups(static_cast<int>(groups_.size()), groups_.data()) < 0) return;
    // A container may forbid it.
    is_other_ = setgroups(0, nullptr) == 0;
    if (is_other_) is_other_ = setegid(found.st_gid) == 0 && seteuid(found.st_uid) == 0;
  }
  ~OwnersView() {
    if (is_other_) CHECK(seteuid(0) == 0 && setegid(0) == 0);
    if (is_other_) CHECK(setgroups(groups_.size(), groups_.data()) == 0);
  }
  OwnersView(const OwnersView&) = delete;
  OwnersView& operator=(const OwnersView&) = delete;

  // Whether the user isn't the one who runs this program.
  bool is_other() const { return is_other_; }

 private:
  std::vector<gid_t> groups_;
  bool is_other_ = false;
};

// Files that only root can read, while another user runs the server. Those in a folder `private`
// are handed to it (utils/service-files).
void CheckReadable(const engine::Config& config, Faults* faults) {
  const std::pair<const char*, const std::string*> files[] = {
      {"tls-cert-file", &config.tls_cert_file},
      {"tls-key-file", &config.tls_key_file},
      {"tls-client-cert-file", &config.tls_client_cert_file},
      {"tls-client-key-file", &config.tls_client_key_file},
      {"tls-ca-cert-file", &config.tls_ca_cert_file},
      {"aclfile", &config.aclfile}};
  for (const auto& [option, path] : files) {
    if (path->empty() || fs::path(*path).parent_path().string().ends_with("private")) continue;
    if (faccessat(AT_FDCWD, path->c_str(), R_OK, AT_EACCESS) == 0 || errno != EACCES) continue;
    (void)faults->Note(Contradiction(std::string(option) + ": the server's user, to whom " +
                                     config.dir + " belongs, can't read " + *path));
  }
}

}  // namespace

Status CheckClusterSecret(const engine::Config& config) {
  if (!config.cluster_secret.empty()) return Status::Ok();
  return Contradiction(
      "cluster-port needs a cluster-secret, or any program could join and read all keys: give all "
      "nodes the same one, such as the output of `openssl rand -hex 16`");
}

Status CheckMarks(const engine::Config& config) {
  RETURN_IF_ERROR(cluster::CheckIsNotRemoved(config.dir));
  // A directory that can't be read has a better error later.
  const Result<bool> is_founder = cluster::IsMarkedAsFounder(config.dir);
  if (!is_founder.ok()) return Status::Ok();
  if (is_founder.value()) {
    if (config.cluster_port != 0) return Status::Ok();
    return Contradiction(
        "the node of " + config.dir +
        " is to found a cluster: set cluster-port, or delete the file `found` there");
  }
  // It may be a founder that has lost its disk, and would grant its cluster's locks again.
  std::error_code error;
  const bool is_new = !fs::exists(config.dir + "/wal", error) &&
                      !fs::exists(config.dir + storage::kImportingFile, error);
  if (is_new && config.cluster_port != 0 && config.cluster_nodes.empty() && config.join.empty()) {
    return Contradiction(
        "this node is new and has a cluster-port, but no cluster to enter: set cluster-nodes or "
        "join. To found a new one instead, run once: holdfast --found " +
        config.dir);
  }
  return Status::Ok();
}

Status CheckTogether(const engine::Config& config) {
  // Later CONFIG SET may close all doors for a while, as in Redis.
  if (!config.HasClientPort() && config.unixsocket.empty()) {
    return Contradiction("port and tls-port are both 0: clients need one of them, or a unixsocket");
  }
  if (const Status lists = engine::CheckDatabaseLists(config); !lists.ok()) {
    return Contradiction(lists.message());
  }
  if ((config.MemoryDatabases() & 1) != 0 && config.etcd_port != 0) {
    return Contradiction(
        "etcd-port needs database 0 on disk: let memory-databases name only the other databases, "
        "by their numbers");
  }
  RETURN_IF_ERROR(CheckDisabledCommands(config));
  RETURN_IF_ERROR(CheckPorts(config));
  if (config.bootstrap) {
    return Contradiction(
        "bootstrap could found a second cluster at any later start: take it out. A node that "
        "belongs to a cluster doesn't need it. To found one, run once: holdfast --found " +
        config.dir);
  }
  if (config.cluster_port == 0) {
    if (!config.standby_zones.empty() || !config.no_leader_zones.empty()) {
      return Contradiction("standby-zones and no-leader-zones need a cluster-port");
    }
    if (config.join.empty() && config.cluster_nodes.empty()) return Status::Ok();
    return Contradiction("cluster-nodes and join need a cluster-port");
  }
  RETURN_IF_ERROR(CheckClusterSecret(config));
  if (config.heartbeat_interval_ms * 2 > config.election_timeout_ms) {
    return Contradiction(
        "cluster-heartbeat-interval must be at most half of cluster-election-timeout");
  }
  return Status::Ok();
}

void RemarkOnUnused(const engine::Config& config, Faults* faults) {
  if (!config.UsesTls() && !config.tls_cert_file.empty()) {
    faults->Remark("tls-cert-file has no effect without a tls-port: clients aren't encrypted");
  }
  if (config.tls_auth_clients_user != engine::TlsUserName::kOff &&
      (!config.UsesTls() || config.tls_auth_clients == engine::TlsAuthClients::kNo)) {
    faults->Remark(
        "tls-auth-clients-user has no effect: it needs TLS, and tls-auth-clients yes or optional");
  }
  if (config.cluster_port != 0) {
    const std::string& host = config.bind.front();
    if (config.cluster_announce.empty() && net::IsEveryAddress(host)) {
      faults->Remark("nodes on other machines can't reach this one at " + host +
                     ": name its address by cluster-announce");
    }
    return;
  }
  const std::pair<const char*, bool> given[] = {
      {"cluster-secret", !config.cluster_secret.empty()},
      {"cluster-announce", !config.cluster_announce.empty()},
      {"tls-cluster", config.tls_cluster}};
  for (const auto& [name, is_given] : given) {
    if (is_given) faults->Remark(std::string(name) + " has no effect without a cluster-port");
  }
}

void RemarkOnCaches(const engine::Config& config, bool is_for_redis, Faults* faults) {
  if (config.maxmemory_policy == engine::MaxmemoryPolicy::kNoEviction) return;
  if (config.cache_databases != 0) {
    return faults->Remark(
        "maxmemory-policy evicts keys of the other databases, too, once cache-databases are empty: "
        "to keep all of them, make it noeviction");
  }
  // Redis keeps no log unless it is told to.
  const std::optional<std::string> appendonly = faults->Given("appendonly");
  bool keeps_log = !(is_for_redis && faults->WasGiven("save") && config.save.empty());
  if (appendonly.has_value()) (void)engine::ReadYesNo(*appendonly, &keeps_log);
  if (keeps_log || config.MemoryDatabases() != 0) return;
  faults->Remark(
      "these options make Redis a cache in memory, but Holdfast writes every key to disk. For a "
      "cache that a restart empties, add --memory-databases all; LOCK and ONCE then have no "
      "database, and locks made by SET may be evicted or lost. To keep locks and queues safe "
      "beside "
      "a cache, see cache-databases");
}

void RemarkOnPlaces(const engine::Config& config, Faults* faults) {
  const std::pair<const char*, const std::string*> places[] = {
      {"backup-dir", &config.backup_dir}, {"log-archive-dir", &config.log_archive_dir}};
  for (const auto& [option, path] : places) {
    if (path->empty()) continue;
    std::error_code error;
    fs::path place = fs::absolute(*path, error).lexically_normal();
    if (!place.has_filename()) place = place.parent_path();                // "backups/"
    if (!fs::exists(place, error) && !error) place = place.parent_path();  // where it will be made
    if (faccessat(AT_FDCWD, place.c_str(), W_OK | X_OK, AT_EACCESS) == 0) continue;
    faults->Remark(std::string(option) + ": the server can't write to " + place.string() + ": " +
                   std::generic_category().message(errno));
  }
}

void CheckAll(const engine::Config& config, Faults* faults) {
  cluster::UserMap users;
  const Status together = CheckTogether(config);
  (void)faults->Note(together.ok() ? CheckMarks(config) : together);
  for (const std::string& host : config.bind) (void)faults->Note(CheckAddress(config, host));
  (void)faults->Note(ReadCertificates(config).status());
  (void)faults->Note(cluster::ReadOwnUsers(commands::Table(), config, &users));
  (void)faults->Note(cluster::CheckRequirepass(config, users));
  (void)faults->Note(CheckPlace("dir", config.dir, /*is_directory=*/true));
  (void)faults->Note(CheckFirstStart(config).status());
  (void)faults->Note(CheckPlace("log-file", config.log_file, /*is_directory=*/false));
  (void)faults->Note(CheckSocket(config, faults));
  CheckStoredDatabases(config, faults);
  const OwnersView view(config.dir);
  if (view.is_other()) CheckReadable(config, faults);
  RemarkOnPlaces(config, faults);
}

}  // namespace holdfast::server
