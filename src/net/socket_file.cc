#include "net/socket_file.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "net/address.h"

namespace holdfast::net {
namespace {

Socket NewUnixSocket() {
  return Socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
}

}  // namespace

Result<Socket> ListenOnFile(const std::string& path, uint32_t mode, int backlog) {
  const Result<Address> address = ParseSocketPath(path);
  RETURN_IF_ERROR(address.status());
  RemoveUnusedSocket(path);
  Socket socket = NewUnixSocket();
  if (!socket) return Status::FromErrno("socket", errno);
  if (::bind(socket.fd(), address.value().get(), address.value().size) != 0) {
    if (errno != EADDRINUSE) return Status::FromErrno(path + " can't be made", errno);
    return Status::IoError(
        path + " is taken by another process or file: remove that, or choose another path");
  }
  // In this order, so that no client connects under another mode.
  if ((mode != 0 && ::chmod(path.c_str(), mode) != 0) || ::listen(socket.fd(), backlog) != 0) {
    return Status::FromErrno("listen on " + path, errno);
  }
  return socket;
}

void RemoveUnusedSocket(const std::string& path) {
  const Result<Address> address = ParseSocketPath(path);
  struct stat found {};
  if (!address.ok() || ::lstat(path.c_str(), &found) != 0 || !S_ISSOCK(found.st_mode)) return;
  const Socket probe = NewUnixSocket();
  if (::connect(probe.fd(), address.value().get(), address.value().size) != 0 &&
      errno == ECONNREFUSED) {
    ::unlink(path.c_str());
  }
}

}  // namespace holdfast::net
