#include "base/control_groups.h"

#include <algorithm>
#include <cmath>
#include <fstream>
#include <iterator>
#include <sstream>
#include <utility>

namespace holdfast {
namespace {

std::string ReadSmallFile(const std::string& path) {
  std::ifstream in(path);
  return {std::istreambuf_iterator<char>(in), {}};
}

// "50000 100000": microseconds of each period; "max 100000" or "-1 100000": all of them.
uint64_t ReadProcessorQuota(const std::string& folder, bool is_first_version) {
  std::istringstream in(is_first_version ? ReadSmallFile(folder + "/cpu.cfs_quota_us") + " " +
                                               ReadSmallFile(folder + "/cpu.cfs_period_us")
                                         : ReadSmallFile(folder + "/cpu.max"));
  double quota;
  double period;
  if (!(in >> quota >> period) || quota <= 0 || period <= 0) return 0;
  return static_cast<uint64_t>(std::ceil(std::min(quota / period, 1e6)));
}

// No limit is "max", or in the first version a number near 2^63.
uint64_t ReadMemoryLimit(const std::string& folder, bool is_first_version) {
  constexpr uint64_t kUnlimitedFrom = uint64_t{1} << 60;
  std::ifstream in(folder + (is_first_version ? "/memory.limit_in_bytes" : "/memory.max"));
  uint64_t bytes;
  return in >> bytes && bytes < kUnlimitedFrom ? bytes : 0;
}

}  // namespace

ControlGroups::ControlGroups()
    : ControlGroups(ReadSmallFile("/proc/self/cgroup"), "/sys/fs/cgroup") {}

ControlGroups::ControlGroups(std::string own_groups, std::string root)
    : own_groups_(std::move(own_groups)), root_(std::move(root)) {}

uint32_t ControlGroups::ProcessorQuota() const {
  return static_cast<uint32_t>(LeastLimit("cpu", ReadProcessorQuota));
}

uint64_t ControlGroups::MemoryLimit() const { return LeastLimit("memory", ReadMemoryLimit); }

uint64_t ControlGroups::LeastLimit(std::string_view controller, ReadLimit read) const {
  const std::string name(controller);
  uint64_t least = 0;
  std::istringstream lines(own_groups_);
  // "0::/a/b" of version 2, "4:cpu,cpuacct:/a/b" of version 1.
  for (std::string line; std::getline(lines, line);) {
    const size_t first = line.find(':');
    const size_t second = first == std::string::npos ? first : line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = "," + line.substr(first + 1, second - first - 1) + ",";
    const bool is_first_version = controllers != ",,";
    if (is_first_version && controllers.find("," + name + ",") == std::string::npos) continue;
    const std::string mount = is_first_version ? root_ + "/" + name : root_;
    // In a container the groups begin at its own, and the path may be one that only the machine
    // knows.
    std::string group = line.substr(second + 1);
    while (true) {
      const uint64_t limit = read(mount + group, is_first_version);
      if (limit != 0 && (least == 0 || limit < least)) least = limit;
      const size_t slash = group.rfind('/');
      if (slash == std::string::npos) break;
      group.resize(slash);
    }
  }
  return least;
}

}  // namespace holdfast
