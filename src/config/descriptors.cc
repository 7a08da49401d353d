#include "config/descriptors.h"

#include <sys/resource.h>

#include <algorithm>
#include <string>

#include "base/check.h"
#include "base/log.h"
#include "config/config.h"

namespace holdfast::engine {
namespace {

// Generous estimates of what each core's loop and threads hold open, and the rest of the process.
constexpr int64_t kPerCore = 16;
constexpr int64_t kForProcess = 128;
// LevelDB's lock, log and manifest.
constexpr int64_t kPerStore = 3;
// Links to other nodes, and connections to the cluster port that aren't authenticated yet
// (transport/peer_listener.h).
constexpr int64_t kForPeers = 128;

// A program's socket, and both ends of its link to a core (http/link.h).
constexpr int64_t kPerHttp = 3;

int64_t OwnDescriptors(const Config& config) {
  const int64_t cores = config.CoreCount();
  return kForProcess + kPerCore * cores + kPerStore * static_cast<int64_t>(MostStores(config)) +
         static_cast<int64_t>(TableDescriptors()) +
         (config.http_port != 0 ? kPerHttp * static_cast<int64_t>(HttpConnections()) : 0) +
         (config.cluster_port != 0 ? kForPeers : 0);
}

}  // namespace

int64_t DescriptorLimit() {
  static const int64_t known = [] {
    rlimit limit{};
    CHECK(getrlimit(RLIMIT_NOFILE, &limit) == 0);
    const rlimit raised{limit.rlim_max, limit.rlim_max};
    if (limit.rlim_cur < limit.rlim_max && setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
    return static_cast<int64_t>(std::min<rlim_t>(limit.rlim_cur, INT32_MAX));
  }();
  return known;
}

size_t TableDescriptors() {
  return static_cast<size_t>(std::clamp<int64_t>(DescriptorLimit() / 8, 16, 1000));
}

size_t MostStores(const Config& config) {
  const int64_t spare = std::min<int64_t>(DescriptorLimit() / 48, 1024);
  constexpr int64_t kMostForCores = 16;
  const int64_t partitions =
      config.partitions != 0 ? config.partitions : std::min(config.CoreCount(), kMostForCores);
  return static_cast<size_t>(partitions + 1 + spare);  // and the meta group's
}

size_t HttpConnections() {
  return static_cast<size_t>(std::clamp<int64_t>(DescriptorLimit() / 16, 16, 512));
}

int64_t ClientsThatFit(const Config& config) {
  return std::min(config.maxclients, DescriptorLimit() - OwnDescriptors(config));
}

Status MakeRoomForClients(Config* config) {
  const int64_t fit = ClientsThatFit(*config);
  if (fit < 1) {
    return Status::InvalidArgument("the limit of open files (ulimit -n) is " +
                                   std::to_string(DescriptorLimit()) +
                                   ", which leaves no room for clients: raise it above " +
                                   std::to_string(OwnDescriptors(*config)) + ", or lower cores");
  }
  if (fit < config->maxclients) {
    LogWarning("maxclients is {} instead of {}: the limit of open files (ulimit -n) allows no more",
               fit, config->maxclients);
    config->maxclients = fit;
  }
  return Status::Ok();
}

}  // namespace holdfast::engine
