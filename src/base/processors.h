// How many processors this process may use: those of the machine that it isn't kept away from, and
// no more than its container has been given.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

// At least 1. Reads some small files of the kernel.
uint32_t UsableProcessors();

// The calling thread's CPU time so far. A system call.
int64_t ThreadCpuNs();

// For how long this thread of the process has run or waited for a processor, ever; 0 when the
// kernel doesn't tell. Reads a small file of it.
uint64_t RunnableNs(int thread_id);

// What control groups allow, rounded up; 0: no limit. `own_groups` is /proc/self/cgroup's text, and
// `root` where the groups are mounted (/sys/fs/cgroup), of version 1 or 2.
uint32_t ProcessorQuota(std::string_view own_groups, const std::string& root);

}  // namespace holdfast
