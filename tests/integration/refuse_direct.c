// Preloaded into a server, refuses O_DIRECT as some file systems do.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

int fcntl(int fd, int command, ...) {
  va_list rest;
  va_start(rest, command);
  const long argument = va_arg(rest, long);
  va_end(rest);
  if (command != F_SETFL || (argument & O_DIRECT) == 0) return (int)syscall(SYS_fcntl, fd, command, argument);
  errno = EINVAL;
  return -1;
}
