#include "engine/store/caught_up.h"

#include <utility>
#include <vector>

#include "base/fields.h"
#include "base/hash.h"

namespace holdfast::engine {
namespace {

using CaughtUpPairs = std::vector<std::pair<uint32_t, int64_t>>;

std::string EncodeCaughtUp(const CaughtUpPairs& times) {
  std::string bytes(1, '\1');
  AppendFields(&bytes, times);
  AppendFixed64(&bytes, Hash64(bytes));
  return bytes;
}

}  // namespace

Result<std::map<uint32_t, int64_t>> ReadCaughtUp(storage::FileSystem* fs,
                                                 const std::string& directory) {
  const std::string path = directory + "/" + std::string(kCaughtUpFile);
  const Result<bool> exists = fs->Exists(path);
  if (!exists.ok()) return exists.status();
  if (!exists.value()) return std::map<uint32_t, int64_t>();
  const Result<std::string> bytes = storage::ReadFile(fs, path, uint64_t{1} << 20);
  if (!bytes.ok()) return bytes.status();
  ByteReader in(bytes.value());
  uint8_t format;
  CaughtUpPairs times;
  if (!in.ReadByte(&format) || !ReadFields(&in, &times) || EncodeCaughtUp(times) != bytes.value()) {
    return Status::Corruption(path + " is damaged; it holds no keys, and may be deleted");
  }
  return std::map<uint32_t, int64_t>(times.begin(), times.end());
}

Status WriteCaughtUp(storage::FileSystem* fs, const std::string& directory,
                     const std::map<uint32_t, int64_t>& times) {
  const std::string path = directory + "/" + std::string(kCaughtUpFile);
  if (!times.empty()) {
    return storage::WriteFileAtomically(fs, path, EncodeCaughtUp({times.begin(), times.end()}));
  }
  const Result<bool> exists = fs->Exists(path);
  return exists.ok() && exists.value() ? fs->Remove(path) : exists.status();
}

}  // namespace holdfast::engine
