// How many processors this process may use: those of the machine that it isn't kept away from, and
// no more than its container has been given.
#pragma once

#include <cstdint>
#include <ctime>

namespace holdfast {

// At least 1. Reads some small files of the kernel.
uint32_t UsableProcessors();

// The calling thread's CPU time so far. A system call.
int64_t ThreadCpuNs();

// The CPU time of one thread, for others to read.
class ThreadClock {
 public:
  static ThreadClock OfThisThread();
  // A system call. 0 when the thread has ended.
  int64_t CpuNs() const;

 private:
  clockid_t id_ = CLOCK_THREAD_CPUTIME_ID;
};

// For how long all processors of the machine together have had nothing to run; 0 when the kernel
// doesn't tell. Reads a file of it.
int64_t IdleProcessorsNs();

}  // namespace holdfast
