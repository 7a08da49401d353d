// Preloaded into a server, refuses O_DIRECT as some file systems do: at the call whose name is in
// the variable REFUSED_CALL.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static int refuses(const char* call, long flags) {
  if ((flags & O_DIRECT) == 0 || strcmp(call, getenv("REFUSED_CALL")) != 0) return 0;
  errno = EINVAL;
  return 1;
}

int fcntl(int fd, int command, ...) {
  va_list rest;
  va_start(rest, command);
  const long argument = va_arg(rest, long);
  va_end(rest);
  if (command == F_SETFL && refuses("fcntl", argument)) return -1;
  return (int)syscall(SYS_fcntl, fd, command, argument);
}

ssize_t pread(int fd, void* into, size_t bytes, off_t offset) {
  return refuses("pread", fcntl(fd, F_GETFL)) ? -1 : syscall(SYS_pread64, fd, into, bytes, offset);
}

ssize_t pwritev(int fd, const struct iovec* parts, int count, off_t offset) {
  return refuses("pwritev", fcntl(fd, F_GETFL)) ? -1 : syscall(SYS_pwritev, fd, parts, count, offset, 0);
}
