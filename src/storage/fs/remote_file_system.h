// A directory of another process, used through requests and replies that the caller carries there
// and back. Both sides are of the same release. The served file system has to be an overlay that
// nobody else uses, so there are no syncs and no locks, and a write can't fail.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::storage {

// Brings a request to FileServer::Serve, and returns its result. One call at a time.
using AskFileServer = std::function<Result<std::string>(std::string request)>;

// `root` stands for the served directory, and begins all paths. Must outlive its files.
std::unique_ptr<FileSystem> NewRemoteFileSystem(std::string root, AskFileServer ask);

// Serves what is in the directory `root`, and nothing else. One thread.
class FileServer {
 public:
  FileServer(FileSystem* fs, std::string root) : fs_(fs), root_(std::move(root)) {}
  Result<std::string> Serve(std::string_view bytes);

 private:
  FileSystem* const fs_;
  const std::string root_;
  uint64_t opened_ = 0;
  std::map<uint64_t, std::unique_ptr<RandomAccessFile>> readers_;
  std::map<uint64_t, std::unique_ptr<WritableFile>> writers_;
};

}  // namespace holdfast::storage
