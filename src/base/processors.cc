#include "base/processors.h"

#include <sched.h>

#include <algorithm>
#include <ctime>
#include <fstream>
#include <iterator>
#include <sstream>
#include <thread>

namespace holdfast {
namespace {

std::string ReadSmallFile(const std::string& path) {
  std::ifstream in(path);
  return {std::istreambuf_iterator<char>(in), {}};
}

// The smaller limit, where 0 is none.
uint32_t Smaller(uint32_t a, uint32_t b) { return a == 0 || b == 0 ? a + b : std::min(a, b); }

// "50000 100000": microseconds of each period; "max 100000" or "-1 100000": all of them.
uint32_t ParseQuota(const std::string& text) {
  std::istringstream in(text);
  double quota;
  double period;
  if (!(in >> quota >> period) || quota <= 0 || period <= 0) return 0;
  const double processors = std::min(quota / period, 1e6);
  const auto whole = static_cast<uint32_t>(processors);
  return whole + (processors > whole ? 1 : 0);
}

// The limits of a group and of those that it is in. In a container they begin at the container's
// own group, and the path may be one that only the machine knows.
uint32_t QuotaOf(std::string group, const std::string& root, bool is_first_version) {
  uint32_t least = 0;
  while (true) {
    const std::string folder = root + group;
    const std::string text = is_first_version ? ReadSmallFile(folder + "/cpu.cfs_quota_us") + " " +
                                                    ReadSmallFile(folder + "/cpu.cfs_period_us")
                                              : ReadSmallFile(folder + "/cpu.max");
    least = Smaller(least, ParseQuota(text));
    const size_t slash = group.rfind('/');
    if (slash == std::string::npos) return least;
    group.resize(slash);
  }
}

// What taskset, a cpuset or systemd's CPUAffinity= leave to the process; 0 when the kernel doesn't
// tell. One cpu_set_t is too small for a kernel that provides for over 1,024 processors.
uint32_t ProcessorsInAffinity() {
  cpu_set_t sets[8];
  if (sched_getaffinity(0, sizeof(sets), sets) != 0) return 0;
  return static_cast<uint32_t>(CPU_COUNT_S(sizeof(sets), sets));
}

}  // namespace

uint32_t ProcessorQuota(std::string_view own_groups, const std::string& root) {
  uint32_t least = 0;
  std::istringstream lines{std::string(own_groups)};
  // "0::/a/b" of version 2, "4:cpu,cpuacct:/a/b" of version 1.
  for (std::string line; std::getline(lines, line);) {
    const size_t first = line.find(':');
    const size_t second = first == std::string::npos ? first : line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = "," + line.substr(first + 1, second - first - 1) + ",";
    const std::string group = line.substr(second + 1);
    if (controllers == ",,") {
      least = Smaller(least, QuotaOf(group, root, /*is_first_version=*/false));
    } else if (controllers.find(",cpu,") != std::string::npos) {
      least = Smaller(least, QuotaOf(group, root + "/cpu", /*is_first_version=*/true));
    }
  }
  return least;
}

int64_t ThreadCpuNs() {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return int64_t{now.tv_sec} * 1'000'000'000 + now.tv_nsec;
}

uint64_t RunnableNs(int thread_id) {
  std::istringstream in(
      ReadSmallFile("/proc/self/task/" + std::to_string(thread_id) + "/schedstat"));
  uint64_t ran_ns = 0;
  uint64_t waited_ns = 0;
  return in >> ran_ns >> waited_ns ? ran_ns + waited_ns : 0;
}

uint32_t UsableProcessors() {
  const uint32_t online = std::max(1u, std::thread::hardware_concurrency());
  const uint32_t there = Smaller(online, ProcessorsInAffinity());
  return Smaller(there, ProcessorQuota(ReadSmallFile("/proc/self/cgroup"), "/sys/fs/cgroup"));
}

}  // namespace holdfast
