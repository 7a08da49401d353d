// The file of a Unix socket that this process listens on. Any one thread at a time.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "net/socket.h"

namespace holdfast::net {

// Makes the file, and returns a socket for a Listener. It replaces a socket that an ended process
// has left, but no other file. `mode` 0: as the umask says.
Result<Socket> ListenOnFile(const std::string& path, uint32_t mode, int backlog);

// Removes the file, if it is a socket on which no process listens.
void RemoveUnusedSocket(const std::string& path);

}  // namespace holdfast::net
