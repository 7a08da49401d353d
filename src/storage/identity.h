// A node's data directory: the node's identity, and how often it was started.
//
// `<dir>/identity`, little-endian:
//
//     u64 magic "HFIDENT\0" | u32 format version | u32 partitions | u64 node id | u64 cluster id
//     | u64 hash seed | u64 boot | [shape] | u64 XXH3 of everything before
//
// With a shape it has format 2, so that 0.2.0 refuses the directory.
//
// `<dir>/lock` is locked while a process uses the directory. While a server does, it says which
// file it is: a copy says that of another one, and its neighbours are of different moments. The
// identity is replaced atomically (temporary file, sync, rename, directory sync) at every start,
// because the boot number must never be used twice: WAL segments are named by it.
//
// `<dir>/importing`, empty, is there while somebody else's data is written into it. One that a
// crash has left has only a part of them, and is refused.
//
// `<dir>/recovery` has the changes of a recovery until they are applied (offline/draft.h), and the
// directory is refused meanwhile. Up to 0.3.0 a recovery changed the groups one by one, under the
// mark `<dir>/recovering`. A directory with that mark holds groups of both clusters, and is
// refused.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::storage {

inline constexpr const char* kLockFile = "/lock";
inline constexpr const char* kImportingFile = "/importing";
inline constexpr const char* kStagingDirectory = "/recovery";

// The disk carries the node's id, so that a node with a wiped disk comes back as a new node
// (docs/pitfalls.md P14).
struct Identity {
  uint64_t node_id = 0;     // random, never 0, never reused
  uint64_t cluster_id = 0;  // 0 until the node has joined or founded a cluster
  uint64_t hash_seed = 0;   // seeds the hash tables; the same on all nodes of a cluster
  uint64_t boot = 0;        // how often the node was started, 1 the first time
  uint32_t partitions = 0;  // that the directory was created with
  std::string shape = {};   // what has become of them (request/shape.h); empty: nothing
};

// The exclusive use of a data directory, until destroyed. One thread.
class DataDirectory {
 public:
  ~DataDirectory();
  DataDirectory(DataDirectory&&) noexcept;
  DataDirectory& operator=(DataDirectory&&) noexcept;

  const Identity& identity() const { return identity_; }
  const std::string& path() const { return path_; }
  // How many nodes of a new cluster have to vote before this one may serve clients; 0: it may. Kept
  // in `<dir>/founding`, so that a restart changes nothing about it.
  uint64_t founders() const { return founders_; }
  Status SetFounders(uint64_t count);
  // A server has used it before, if only for a moment: there is a log.
  bool used() const { return used_; }
  std::string wal_path() const { return path_ + "/wal"; }
  // Where segments wait for log-archive-dir.
  std::string outbox_path() const { return wal_path() + "/outbox"; }
  // `<dir>/partitions/<nnnn>`.
  std::string partition_path(uint32_t partition) const;
  // `<dir>/meta`: the store of the meta group.
  std::string meta_path() const { return path_ + "/meta"; }

  // Stores the cluster's id durably, and with it what is the same on all of its nodes.
  // kInvalidArgument when another id is stored already: a node belongs to one cluster for good.
  // REQUIRES: cluster_id != 0; nothing is stored yet that depends on another number of partitions
  // or another hash seed.
  Status JoinCluster(uint64_t cluster_id, uint32_t partitions, uint64_t hash_seed);
  // Durable at return.
  Status SetShape(std::string shape);
  // A server changes what is in the directory from now on, until this is destroyed.
  // InvalidArgument: it is a copy that was made while another one did, or after that had died.
  Status BeginUse();
  // Writes `<dir>/copied`: the node runs elsewhere, and this directory is a copy. It is refused
  // from then on, so that it never takes the node's place while that restarts.
  Status MarkCopied(const std::string& why);

  // Keeps the directory from being used until the import is over, also after a crash. Both are
  // durable at return.
  Status BeginImport();
  Status EndImport();

  // The node leaves its cluster, if it has one, for a new one. Not atomic: for an offline::Draft.
  Status ChangeCluster(uint64_t cluster_id, uint64_t hash_seed, std::string shape);

 private:
  friend Result<DataDirectory> OpenDataDirectory(FileSystem* fs, const std::string& directory,
                                                 uint32_t partitions_wanted,
                                                 uint32_t new_partitions);
  DataDirectory();

  FileSystem* fs_ = nullptr;
  std::string path_;
  std::unique_ptr<FileLock> lock_;
  class Use;
  std::unique_ptr<Use> use_;  // ends before the lock does
  Identity identity_;
  uint64_t founders_ = 0;
  bool used_ = false;
};

// Opens `directory`, creating it (one level) with a new identity on first use, locks it, and counts
// this start durably. `partitions_wanted` 0: as stored, and `new_partitions` in a new directory. A
// node that belongs to a cluster has as many partitions as the cluster, whatever is wanted.
//  - kInvalidArgument: another process uses the directory; another number of partitions is stored;
//    there is data but no identity file; it is marked as a copy.
//  - kUnsupported: written by a newer Holdfast. kCorruption: the identity file is damaged.
// `fs` must outlive the result.
Result<DataDirectory> OpenDataDirectory(FileSystem* fs, const std::string& directory,
                                        uint32_t partitions_wanted, uint32_t new_partitions = 1);

// The refusal of such a directory.
Status InterruptedRecovery(const std::string& directory);

// The file's bytes and back; public for tests.
std::string EncodeIdentity(const Identity& identity);
Result<Identity> DecodeIdentity(std::string_view bytes);

}  // namespace holdfast::storage
