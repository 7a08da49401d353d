#include "base/control_groups.h"

#include <filesystem>
#include <fstream>
#include <string>

#include <doctest/doctest.h>

#include "base/processors.h"

namespace holdfast {
namespace {

// Control groups in a folder of their own.
class Groups {
 public:
  Groups() : root_(std::filesystem::temp_directory_path() / "holdfast-groups") {
    std::filesystem::remove_all(root_);
  }
  ~Groups() { std::filesystem::remove_all(root_); }
  void Write(const std::string& file, const std::string& text) const {
    const std::filesystem::path path = root_ / file;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text << '\n';
  }
  std::string root() const { return root_; }

 private:
  const std::filesystem::path root_;
};

TEST_CASE("a container's quota of processors is rounded up") {
  const Groups groups;
  CHECK(ControlGroups("0::/\n", groups.root()).ProcessorQuota() == 0);
  groups.Write("cpu.max", "max 100000");
  CHECK(ControlGroups("0::/\n", groups.root()).ProcessorQuota() == 0);
  groups.Write("cpu.max", "250000 100000");
  CHECK(ControlGroups("0::/\n", groups.root()).ProcessorQuota() == 3);
  groups.Write("cpu.max", "20000 100000");
  CHECK(ControlGroups("0::/\n", groups.root()).ProcessorQuota() == 1);
}

TEST_CASE("the smallest quota of the groups around counts") {
  const Groups groups;
  groups.Write("pods/one/cpu.max", "800000 100000");
  groups.Write("pods/cpu.max", "400000 100000");
  groups.Write("cpu.max", "max 100000");
  CHECK(ControlGroups("0::/pods/one\n", groups.root()).ProcessorQuota() == 4);
}

TEST_CASE("control groups of the first version have quotas, too") {
  const Groups groups;
  const std::string own = "12:memory:/docker/1f\n4:cpu,cpuacct:/docker/1f\n0::/docker/1f\n";
  groups.Write("cpu/cpu.cfs_quota_us", "-1");
  groups.Write("cpu/cpu.cfs_period_us", "100000");
  CHECK(ControlGroups(own, groups.root()).ProcessorQuota() == 0);
  // In the container its own group is the root, whatever its path is outside.
  groups.Write("cpu/cpu.cfs_quota_us", "200000");
  CHECK(ControlGroups(own, groups.root()).ProcessorQuota() == 2);
}

TEST_CASE("the smallest limit of memory counts, in either version") {
  const Groups groups;
  const ControlGroups second("0::/pods/one\n", groups.root());
  groups.Write("pods/one/memory.max", "max");
  CHECK(second.MemoryLimit() == 0);
  groups.Write("pods/memory.max", "8589934592");
  CHECK(second.MemoryLimit() == uint64_t{8} << 30);
  groups.Write("pods/one/memory.max", "268435456");
  CHECK(second.MemoryLimit() == uint64_t{256} << 20);
  const ControlGroups first("12:memory:/docker/1f\n4:cpu,cpuacct:/docker/1f\n", groups.root());
  groups.Write("memory/memory.limit_in_bytes", "9223372036854771712");
  CHECK(first.MemoryLimit() == 0);
  groups.Write("memory/memory.limit_in_bytes", "134217728");
  CHECK(first.MemoryLimit() == uint64_t{128} << 20);
}

TEST_CASE("whatever the groups say, there is a processor") {
  CHECK(ControlGroups("", "/none").ProcessorQuota() == 0);
  CHECK(ControlGroups("nonsense\n0\n0:\n::\n", "/none").ProcessorQuota() == 0);
  CHECK(UsableProcessors() >= 1);
}

}  // namespace
}  // namespace holdfast
