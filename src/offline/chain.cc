#include "offline/chain.h"

#include <algorithm>
#include <utility>

namespace holdfast::offline {
namespace {

// The backup that `later` goes on from.
Result<backup::Reader> OpenBase(storage::FileSystem* fs, const backup::Reader& later) {
  backup::Manifest::Base base = *later.manifest().base;
  // Shells add a slash to what they complete.
  while (base.path.size() > 1 && base.path.ends_with('/')) base.path.pop_back();
  const std::string name = base.path.substr(base.path.rfind('/') + 1);
  const std::string beside = storage::DirectoryOf(later.directory()) + "/" + name;
  for (const std::string& directory : {beside, base.path}) {
    Result<backup::Reader> found = backup::Reader::Open(fs, directory);
    if (found.status().code() == Code::kNotFound) continue;
    RETURN_IF_ERROR(found.status());
    if (found.value().manifest().id() == base.id) return found;
  }
  return Status::NotFound(later.directory() + " goes on from the backup " + base.path +
                          ", which is neither there nor in " + beside);
}

}  // namespace

Result<Chain> OpenChain(storage::FileSystem* fs, const std::string& directory) {
  Result<backup::Reader> opened = backup::Reader::Open(fs, directory);
  RETURN_IF_ERROR(opened.status());
  Chain chain{std::move(opened).value(), {}, {}};
  chain.last = chain.whole.manifest();
  std::vector<uint64_t> nodes = chain.last.nodes;
  while (chain.whole.manifest().base.has_value()) {
    chain.logs.insert(chain.logs.begin(), chain.whole.log_path());
    Result<backup::Reader> base = OpenBase(fs, chain.whole);
    RETURN_IF_ERROR(base.status());
    chain.whole = std::move(base).value();
    const std::vector<uint64_t>& more = chain.whole.manifest().nodes;
    nodes.insert(nodes.end(), more.begin(), more.end());
  }
  chain.whole.set_nodes(std::move(nodes));
  return chain;
}

}  // namespace holdfast::offline
