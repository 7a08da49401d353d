#include "base/processors.h"

#include <sched.h>

#include <algorithm>
#include <ctime>
#include <fstream>
#include <string>
#include <thread>

#include "base/control_groups.h"

namespace holdfast {
namespace {

// What taskset, a cpuset or systemd's CPUAffinity= leave to the process; 0 when the kernel doesn't
// tell. One cpu_set_t is too small for a kernel that provides for over 1,024 processors.
uint32_t ProcessorsInAffinity() {
  cpu_set_t sets[8];
  if (sched_getaffinity(0, sizeof(sets), sets) != 0) return 0;
  return static_cast<uint32_t>(CPU_COUNT_S(sizeof(sets), sets));
}

}  // namespace

int64_t ThreadCpuNs() {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return int64_t{now.tv_sec} * 1'000'000'000 + now.tv_nsec;
}

uint64_t RunnableNs(int thread_id) {
  std::ifstream in("/proc/self/task/" + std::to_string(thread_id) + "/schedstat");
  uint64_t ran_ns = 0;
  uint64_t waited_ns = 0;
  return in >> ran_ns >> waited_ns ? ran_ns + waited_ns : 0;
}

uint32_t UsableProcessors() {
  uint32_t usable = std::max(1u, std::thread::hardware_concurrency());
  for (const uint32_t limit : {ProcessorsInAffinity(), ControlGroups().ProcessorQuota()}) {
    if (limit != 0) usable = std::min(usable, limit);
  }
  return usable;
}

}  // namespace holdfast
