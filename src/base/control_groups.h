// The limits that a container or a service manager has given this process, by control groups of
// version 1 or 2. Each question reads some small files of the kernel. Any thread.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

class ControlGroups {
 public:
  // Those of this process.
  ControlGroups();
  // `own_groups`: the text of /proc/self/cgroup. `root`: where the groups are mounted.
  ControlGroups(std::string own_groups, std::string root);

  // Processors, rounded up; 0: no limit.
  uint32_t ProcessorQuota() const;
  // Bytes; 0: no limit.
  uint64_t MemoryLimit() const;

 private:
  // Reads the limit of the group in this folder; 0: it has none.
  using ReadLimit = absl::FunctionRef<uint64_t(const std::string& folder, bool is_first_version)>;

  // The least limit of the process's groups, and of those that they are in.
  uint64_t LeastLimit(std::string_view controller, ReadLimit read) const;

  std::string own_groups_;
  std::string root_;
};

}  // namespace holdfast
