// How many processors this process may use: those of the machine that it isn't kept away from, and
// no more than its container has been given.
#pragma once

#include <cstdint>

namespace holdfast {

// At least 1. Reads some small files of the kernel.
uint32_t UsableProcessors();

// The calling thread's CPU time so far. A system call.
int64_t ThreadCpuNs();

// For how long this thread of the process has run or waited for a processor, ever; 0 when the
// kernel doesn't tell. Reads a small file of it.
uint64_t RunnableNs(int thread_id);

}  // namespace holdfast
