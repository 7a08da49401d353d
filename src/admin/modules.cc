#include "admin/modules.h"

#include <absl/strings/str_cat.h>

#include "request/module.h"

namespace holdfast::commands {
namespace {

InfoValue ModuleLines(const InfoContext& /*info*/) {
  Lines lines;
  for (const engine::Module& one : engine::Modules()) {
    absl::StrAppend(&lines.text, "module:name=", std::string(one.name),
                    ",ver=", engine::kModuleVersion,
                    ",api=1,filters=0,usedby=[],using=[],options=[]\r\n");
  }
  return lines;
}

constexpr InfoRow kModulesInfo[] = {{"", ModuleLines}};

}  // namespace

void WriteModules(resp::Writer& reply) {
  reply.Array(engine::Modules().size());
  for (const engine::Module& one : engine::Modules()) {
    reply.Map(4);
    reply.Bulk("name");
    reply.Bulk(one.name);
    reply.Bulk("ver");
    reply.Integer(engine::kModuleVersion);
    reply.Bulk("path");
    reply.Bulk("");
    reply.Bulk("args");
    reply.Array(0);
  }
}

std::span<const InfoRow> ModulesInfo() { return kModulesInfo; }

}  // namespace holdfast::commands
