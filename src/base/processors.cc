#include "base/processors.h"

#include <pthread.h>
#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <fstream>
#include <string>
#include <thread>

#include "base/check.h"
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

int64_t ThreadCpuNs() { return ThreadClock().CpuNs(); }

ThreadClock ThreadClock::OfThisThread() {
  ThreadClock clock;
  CHECK(pthread_getcpuclockid(pthread_self(), &clock.id_) == 0);
  return clock;
}

int64_t ThreadClock::CpuNs() const {
  timespec now{};
  clock_gettime(id_, &now);
  return int64_t{now.tv_sec} * 1'000'000'000 + now.tv_nsec;
}

int64_t IdleProcessorsNs() {
  std::ifstream in("/proc/stat");
  std::string skipped;
  int64_t idle_ticks = 0;
  int64_t disk_wait_ticks = 0;
  in >> skipped >> skipped >> skipped >> skipped >> idle_ticks >> disk_wait_ticks;
  return (idle_ticks + disk_wait_ticks) * (1'000'000'000 / sysconf(_SC_CLK_TCK));
}

uint32_t UsableProcessors() {
  uint32_t usable = std::max(1u, std::thread::hardware_concurrency());
  for (const uint32_t limit : {ProcessorsInAffinity(), ControlGroups().ProcessorQuota()}) {
    if (limit != 0) usable = std::min(usable, limit);
  }
  return usable;
}

}  // namespace holdfast
