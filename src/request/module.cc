#include "request/module.h"

#include <utility>

#include "base/check.h"

namespace holdfast::engine {
namespace {

std::vector<Module>& AllModules() {
  static std::vector<Module> modules;
  return modules;
}

}  // namespace

void SetModules(std::vector<Module> modules) {
  CHECK(AllModules().empty());
  uint32_t bit = kAclFirstModule;
  for (Module& one : modules) {
    CHECK_MSG(bit != 0, "more modules than ACL categories");
    one.acl = std::exchange(bit, bit << 1);
    if (one.type != nullptr) data::AddValueType(one.type);
  }
  AllModules() = std::move(modules);
}

std::span<const Module> Modules() { return AllModules(); }

}  // namespace holdfast::engine
