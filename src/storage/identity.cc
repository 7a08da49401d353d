#include "storage/identity.h"

#include <cstdio>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "base/numbers.h"
#include "base/rng.h"

namespace holdfast::storage {
namespace {

constexpr uint64_t kMagic = 0x00544e4544494648;  // "HFIDENT\0"
constexpr uint32_t kFormatVersion = 2;
constexpr uint32_t kFormatWithoutShape = 1;
constexpr size_t kEncodedBytes = 8 + 4 + 4 + 4 * 8 + 8;
constexpr const char* kRecoveringFile = "/recovering";
constexpr const char* kCopiedFile = "/copied";
constexpr const char* kFoundingFile = "/founding";
constexpr std::string_view kInUse = "in use: file of ";

uint64_t RandomId() {
  uint64_t id;
  do {
    id = RandomSeed();
  } while (id == 0);
  return id;
}

// A directory that holds a log or stores but no identity has lost it: giving it a new one would let
// old data appear under a new name.
Result<bool> HasData(FileSystem* fs, const std::string& directory) {
  for (const char* name : {"/wal", "/partitions"}) {
    auto exists = fs->Exists(directory + name);
    if (!exists.ok() || exists.value()) return exists;
  }
  return false;
}

Result<Identity> NewIdentity(FileSystem* fs, const std::string& directory, uint32_t partitions) {
  auto has_data = HasData(fs, directory);
  if (!has_data.ok()) return has_data.status();
  if (has_data.value()) {
    return Status::InvalidArgument("data directory " + directory +
                                   " has data but no identity file; restore it from a backup or "
                                   "use an empty directory");
  }
  Identity identity;
  identity.node_id = RandomId();
  identity.hash_seed = RandomSeed();
  identity.partitions = partitions;
  return identity;
}

// 0 without the file, or if it is empty.
Result<uint64_t> ReadNumberFile(FileSystem* fs, const std::string& path) {
  const auto exists = fs->Exists(path);
  if (!exists.ok()) return exists.status();
  if (!exists.value()) return uint64_t{0};
  const Result<std::string> text = ReadFile(fs, path, 64);
  if (!text.ok()) return text.status();
  if (text.value().empty()) return uint64_t{0};
  uint64_t number;
  if (!ParseUint64(std::string_view(text.value()).substr(0, text.value().find('\n')), &number)) {
    return Status::Corruption(path + ": not a number");
  }
  return number;
}

// Whether `<dir>/lock` speaks of another file than itself.
Result<bool> IsCopyInUse(FileSystem* fs, const std::string& path, uint64_t born_ns) {
  const Result<std::string> text = ReadFile(fs, path, 4096);
  RETURN_IF_ERROR(text.status());
  if (!text.value().starts_with(kInUse)) return false;
  uint64_t told_ns;
  const std::string_view number = std::string_view(text.value()).substr(kInUse.size());
  return ParseUint64(number.substr(0, number.find('\n')), &told_ns) && told_ns != born_ns;
}

}  // namespace

std::string EncodeIdentity(const Identity& identity) {
  std::string bytes;
  AppendFixed64(&bytes, kMagic);
  AppendFixed32(&bytes, identity.shape.empty() ? kFormatWithoutShape : kFormatVersion);
  AppendFixed32(&bytes, identity.partitions);
  AppendFixed64(&bytes, identity.node_id);
  AppendFixed64(&bytes, identity.cluster_id);
  AppendFixed64(&bytes, identity.hash_seed);
  AppendFixed64(&bytes, identity.boot);
  bytes.append(identity.shape);
  AppendFixed64(&bytes, Hash64(bytes));
  return bytes;
}

Result<Identity> DecodeIdentity(std::string_view bytes) {
  ByteReader reader(bytes);
  uint64_t magic;
  uint32_t version;
  if (!reader.ReadFixed64(&magic) || !reader.ReadFixed32(&version) || magic != kMagic) {
    return Status::Corruption("not an identity file of Holdfast");
  }
  // Only the magic and the version keep their place in newer formats.
  if (version > kFormatVersion) {
    return Status::Unsupported("written by a newer Holdfast (format " + std::to_string(version) +
                               ", this one knows up to " + std::to_string(kFormatVersion) + ")");
  }
  Identity identity;
  const bool complete =
      reader.ReadFixed32(&identity.partitions) && reader.ReadFixed64(&identity.node_id) &&
      reader.ReadFixed64(&identity.cluster_id) && reader.ReadFixed64(&identity.hash_seed) &&
      reader.ReadFixed64(&identity.boot) && bytes.size() >= kEncodedBytes;
  if (!complete || (version == kFormatWithoutShape && bytes.size() != kEncodedBytes)) {
    return Status::Corruption("has " + std::to_string(bytes.size()) + " bytes instead of " +
                              std::to_string(kEncodedBytes));
  }
  identity.shape = reader.rest().substr(0, bytes.size() - kEncodedBytes);
  const size_t end = bytes.size() - sizeof(uint64_t);
  if (LoadFixed64(bytes.data() + end) != Hash64(bytes.substr(0, end))) {
    return Status::Corruption("the checksum does not match");
  }
  if (version == 0 || identity.node_id == 0 || identity.boot == 0 || identity.partitions == 0) {
    return Status::Corruption("holds impossible values");
  }
  return identity;
}

// What `<dir>/lock` says.
class DataDirectory::Use {
 public:
  Use(FileSystem* fs, std::string path) : fs_(fs), path_(std::move(path)) {}
  // If it can't be emptied, a copy is refused although it is a good one, and told what to do.
  ~Use() { (void)fs_->Truncate(path_, 0); }

 private:
  FileSystem* const fs_;
  const std::string path_;
};

DataDirectory::DataDirectory() = default;
DataDirectory::~DataDirectory() = default;
DataDirectory::DataDirectory(DataDirectory&&) noexcept = default;
DataDirectory& DataDirectory::operator=(DataDirectory&&) noexcept = default;

Status DataDirectory::BeginUse() {
  const std::string path = path_ + kLockFile;
  const Result<uint64_t> born_ns = fs_->BornNs(path);
  RETURN_IF_ERROR(born_ns.status());
  if (born_ns.value() == 0) return Status::Ok();
  const Result<bool> is_copy = IsCopyInUse(fs_, path, born_ns.value());
  RETURN_IF_ERROR(is_copy.status());
  if (is_copy.value()) {
    return Status::InvalidArgument(
        "data directory " + path_ +
        " was copied while a node used it, or after that had died: its files may be of different "
        "moments. holdfast --backup makes copies of nodes that run. If none ran meanwhile, "
        "delete " +
        path + " and start again");
  }
  use_ = std::make_unique<Use>(fs_, path);
  Result<std::unique_ptr<WritableFile>> file =
      fs_->OpenForWriting(path, FileSystem::OpenMode::kTruncate);
  RETURN_IF_ERROR(file.status());
  const std::string text = std::string(kInUse) + std::to_string(born_ns.value()) + "\n";
  RETURN_IF_ERROR(file.value()->Append(text));
  RETURN_IF_ERROR(file.value()->Sync());
  return file.value()->Close();
}

std::string DataDirectory::partition_path(uint32_t partition) const {
  char name[32];
  std::snprintf(name, sizeof name, "/partitions/%04u", partition);
  return path_ + name;
}

Status DataDirectory::JoinCluster(uint64_t cluster_id, uint32_t partitions, uint64_t hash_seed) {
  CHECK(cluster_id != 0 && partitions != 0);
  if (identity_.cluster_id == cluster_id) return Status::Ok();
  if (identity_.cluster_id != 0) {
    return Status::InvalidArgument("this node belongs to another cluster");
  }
  Identity changed = identity_;
  changed.cluster_id = cluster_id;
  changed.partitions = partitions;
  changed.hash_seed = hash_seed;
  RETURN_IF_ERROR(WriteFileAtomically(fs_, path_ + "/identity", EncodeIdentity(changed)));
  identity_ = changed;
  return Status::Ok();
}

Status DataDirectory::SetShape(std::string shape) {
  Identity changed = identity_;
  changed.shape = std::move(shape);
  RETURN_IF_ERROR(WriteFileAtomically(fs_, path_ + "/identity", EncodeIdentity(changed)));
  identity_.shape = std::move(changed.shape);
  return Status::Ok();
}

Status DataDirectory::SetFounders(uint64_t count) {
  const std::string path = path_ + kFoundingFile;
  if (count > 0) {
    RETURN_IF_ERROR(WriteFileAtomically(fs_, path, std::to_string(count) + "\n"));
  } else if (founders_ > 0) {
    RETURN_IF_ERROR(fs_->Remove(path));
    RETURN_IF_ERROR(fs_->SyncDirectory(path_));
  }
  founders_ = count;
  return Status::Ok();
}

Status DataDirectory::MarkCopied(const std::string& why) {
  return WriteFileAtomically(fs_, path_ + kCopiedFile, why + "\n");
}

Status DataDirectory::BeginImport() { return WriteFileAtomically(fs_, path_ + kImportingFile, ""); }

Status DataDirectory::EndImport() {
  // An empty log: the directory counts as used from now on.
  RETURN_IF_ERROR(fs_->CreateDirectory(wal_path()));
  RETURN_IF_ERROR(fs_->Remove(path_ + kImportingFile));
  return fs_->SyncDirectory(path_);
}

Status DataDirectory::ChangeCluster(uint64_t cluster_id, uint64_t hash_seed, std::string shape) {
  identity_.cluster_id = cluster_id;
  identity_.hash_seed = hash_seed;
  RETURN_IF_ERROR(SetShape(std::move(shape)));
  return SetFounders(0);
}

Status InterruptedRecovery(const std::string& directory) {
  return Status::InvalidArgument(
      "the recovery of data directory " + directory +
      " was interrupted: run holdfast --recover again, with --yes and the same nodes");
}

namespace {

// There are marks of what makes a directory no node's.
Status CheckMayBeUsed(FileSystem* fs, const std::string& directory) {
  ASSIGN_OR_RETURN(const bool is_copied, fs->Exists(directory + kCopiedFile));
  if (is_copied) {
    return Status::InvalidArgument("data directory " + directory +
                                   " is a copy of one that another node uses, as its file `copied` "
                                   "says: delete it and start with an empty one");
  }
  ASSIGN_OR_RETURN(const bool is_importing, fs->Exists(directory + kImportingFile));
  if (is_importing) {
    return Status::InvalidArgument("the import into data directory " + directory +
                                   " was interrupted: delete the directory and import again");
  }
  ASSIGN_OR_RETURN(const bool is_recovering, fs->Exists(directory + kRecoveringFile));
  if (is_recovering) {
    return Status::InvalidArgument(
        "a release before 0.4.0 has left the recovery of data directory " + directory +
        " half done: finish it with --recover of 0.5.0");
  }
  ASSIGN_OR_RETURN(const bool is_staged, fs->Exists(directory + kStagingDirectory));
  return is_staged ? InterruptedRecovery(directory) : Status::Ok();
}

}  // namespace

Result<DataDirectory> OpenDataDirectory(FileSystem* fs, const std::string& directory,
                                        uint32_t partitions_wanted, uint32_t new_partitions) {
  RETURN_IF_ERROR(fs->CreateDirectory(directory));
  RETURN_IF_ERROR(fs->SyncDirectory(DirectoryOf(directory)));
  auto lock = fs->Lock(directory + kLockFile);
  if (!lock.ok()) {
    if (lock.status().code() != Code::kInvalidArgument) return lock.status();
    return Status::InvalidArgument("another process uses data directory " + directory);
  }

  RETURN_IF_ERROR(CheckMayBeUsed(fs, directory));
  const std::string path = directory + "/identity";
  auto exists = fs->Exists(path);
  if (!exists.ok()) return exists.status();
  Result<Identity> identity = Status::NotFound(path);
  if (exists.value()) {
    auto bytes = ReadFile(fs, path, 1 << 20);
    if (!bytes.ok()) return bytes.status();
    identity = DecodeIdentity(bytes.value());
    if (!identity.ok()) {
      return Status(identity.status().code(), path + ": " + identity.status().message());
    }
  } else {
    identity =
        NewIdentity(fs, directory, partitions_wanted != 0 ? partitions_wanted : new_partitions);
    if (!identity.ok()) return identity.status();
  }
  const uint32_t stored = identity.value().partitions;
  const bool alone = identity.value().cluster_id == 0;
  if (alone && partitions_wanted != 0 && partitions_wanted != stored) {
    return Status::InvalidArgument("data directory " + directory + " was created with " +
                                   std::to_string(stored) + " partitions, the configuration says " +
                                   std::to_string(partitions_wanted));
  }

  auto used = fs->Exists(directory + "/wal");
  if (!used.ok()) return used.status();
  const Result<uint64_t> founders = ReadNumberFile(fs, directory + kFoundingFile);
  if (!founders.ok()) return founders.status();
  ++identity.value().boot;
  RETURN_IF_ERROR(WriteFileAtomically(fs, path, EncodeIdentity(identity.value())));
  DataDirectory result;
  result.fs_ = fs;
  result.path_ = directory;
  result.lock_ = std::move(lock).value();
  result.identity_ = identity.value();
  result.used_ = used.value();
  result.founders_ = founders.value();
  return result;
}

}  // namespace holdfast::storage
