// Preloaded into a node, this puts faults between it and the operating system. Without variables it
// does nothing.
//
//   SHIM_CLOCK     a file of 8 bytes: the wall clock is so many seconds ahead. It may change at any time
//   SHIM_CONNECT   a file with "17002=25012,17003=25013": a connection to a loopback port goes to
//                           another one, so that each pair of nodes can have a proxy of its own. It is
//                           read at each connection, and may be replaced
//   SHIM_DIR       the files below it are those that the following is about
//   SHIM_FAIL      "sync:N", "write:N" or "rename:N": the Nth such call, and all behind it, fail with EIO
//   SHIM_DISK      a file that holds a number: the files are alone on a disk of so many bytes. It may
//                           change at any time, as when others fill the disk
//   SHIM_HANG      a directory: who moves something there waits for ever, as on a network file system
//                           whose server is gone
//   SHIM_STALL     a file's name. While it exists, no fsync or fdatasync comes back; with
//                           SHIM_DIR, none of those files
//   SHIM_LOSE      a file's name. When it appears, everything written since the file's last
//                           fsync or fdatasync is undone, as a power cut may do, and the process is
//                           killed. Names (created, renamed, removed files) stay as they are
//   SHIM_LOG       a file that gets a line for each injected fault
//
// Undoing needs what was there before each write, which is kept until the next sync. All calls on these
// files take one lock; that they are slower does no harm.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

// What a write replaced: `length` bytes at `offset`, of a file that was `size` long.
struct undo {
  struct undo* older;
  off_t size;
  off_t offset;
  size_t length;
  char bytes[];
};

struct file {
  struct file* next;
  dev_t device;
  ino_t inode;
  int fd;  // of its own, for reading and writing
  struct undo* newest;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct file* files;
static char directory[PATH_MAX];
static const char* stall_file;
static const char* lose_file;
static const char* disk_file;
static long long used;  // bytes of the disk, or more
static long fail_sync_at, fail_write_at, fail_rename_at;  // 0: never
static long syncs, writes, renames;

static int (*real_connect)(int, const struct sockaddr*, socklen_t);
static int (*real_fsync)(int);
static int (*real_fdatasync)(int);
static ssize_t (*real_write)(int, const void*, size_t);
static ssize_t (*real_writev)(int, const struct iovec*, int);
static ssize_t (*real_pwrite)(int, const void*, size_t, off_t);
static ssize_t (*real_pwritev)(int, const struct iovec*, int, off_t);
static int (*real_ftruncate)(int, off_t);
static int (*real_fallocate)(int, int, off_t, off_t);
static int (*real_statvfs)(const char*, struct statvfs*);
static int (*real_rename)(const char*, const char*);

static void note(const char* text) {
  const char* name = getenv("SHIM_LOG");
  if (name == NULL) return;
  const int fd = (int)syscall(SYS_openat, AT_FDCWD, name, O_WRONLY | O_CREAT | O_APPEND, 0644);
  if (fd < 0) return;
  syscall(SYS_write, fd, text, strlen(text));
  syscall(SYS_close, fd);
}

static int is_watched(int fd) {
  if (directory[0] == 0) return 0;
  const int may_fail = fail_sync_at != 0 || fail_write_at != 0;
  if (lose_file == NULL && disk_file == NULL && stall_file == NULL && !may_fail) return 0;
  char link[64], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const ssize_t length = readlink(link, path, sizeof path - 1);
  if (length <= 0) return 0;
  path[length] = 0;
  const size_t prefix = strlen(directory);
  return strncmp(path, directory, prefix) == 0 && path[prefix] == '/';
}

static struct file* file_of(int fd) {
  struct stat status;
  if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode)) return NULL;
  for (struct file* file = files; file != NULL; file = file->next) {
    if (file->device == status.st_dev && file->inode == status.st_ino) return file;
  }
  char link[64];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const int own = open(link, O_RDWR | O_CLOEXEC);
  struct file* file = calloc(1, sizeof *file);
  if (own < 0 || file == NULL) abort();
  *file = (struct file){files, status.st_dev, status.st_ino, own, NULL};
  return files = file;
}

static int add_size(const char* path, const struct stat* status, int type, struct FTW* place) {
  (void)path, (void)place;
  if (type == FTW_F) used += status->st_size;
  return 0;
}

static void count_used(void) {
  used = 0;
  nftw(directory, add_size, 16, FTW_PHYS);
}

static long long disk_size(void) {
  char text[32] = "";
  const int fd = open(disk_file, O_RDONLY | O_CLOEXEC);
  if (fd < 0 || read(fd, text, sizeof text - 1) <= 0) abort();
  close(fd);
  return atoll(text);
}

// Whether the disk has no room for the file to reach `end`; else it is taken.
static int is_full(int fd, off_t end) {
  struct stat status;
  if (disk_file == NULL || fstat(fd, &status) != 0 || end <= status.st_size) return 0;
  const long long more = end - status.st_size, size = disk_size();
  if (used + more > size) count_used();
  if (used + more > size) {
    errno = ENOSPC;
    return 1;
  }
  used += more;
  return 0;
}

// Before a change of `length` bytes at `offset`; -1 stands for the descriptor's position.
static void remember(int fd, off_t offset, size_t length) {
  if (lose_file == NULL) return;
  struct file* file = file_of(fd);
  if (file == NULL) return;
  struct stat status;
  if (fstat(file->fd, &status) != 0) abort();
  if (offset < 0) {
    const int flags = fcntl(fd, F_GETFL);
    offset = flags & O_APPEND ? status.st_size : lseek(fd, 0, SEEK_CUR);
  }
  size_t there = 0;
  if (offset < status.st_size) there = (size_t)(status.st_size - offset);
  if (there > length) there = length;
  struct undo* undo = malloc(sizeof *undo + there);
  if (undo == NULL) abort();
  *undo = (struct undo){file->newest, status.st_size, offset, there};
  if (there > 0 && pread(file->fd, undo->bytes, there, offset) != (ssize_t)there) abort();
  file->newest = undo;
}

static void forget(int fd) {
  struct file* file = lose_file == NULL ? NULL : file_of(fd);
  while (file != NULL && file->newest != NULL) {
    struct undo* undo = file->newest;
    file->newest = undo->older;
    free(undo);
  }
}

static void lose_everything_unsynced(void) {
  char text[100];
  long undone = 0;
  for (struct file* file = files; file != NULL; file = file->next) {
    for (struct undo* undo = file->newest; undo != NULL; undo = undo->older, ++undone) {
      if (undo->length > 0) real_pwrite(file->fd, undo->bytes, undo->length, undo->offset);
      real_ftruncate(file->fd, undo->size);
    }
  }
  snprintf(text, sizeof text, "%ld unsynced writes lost\n", undone);
  note(text);
}

// Waits for the control file; holds the lock to the end, so nothing is written behind the loss.
static void* watch(void* unused) {
  while (access(lose_file, F_OK) != 0) usleep(2000);
  pthread_mutex_lock(&lock);
  lose_everything_unsynced();
  kill(getpid(), SIGKILL);
  return unused;
}

__attribute__((constructor)) static void start(void) {
  real_connect = dlsym(RTLD_NEXT, "connect");
  real_fsync = dlsym(RTLD_NEXT, "fsync");
  real_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
  real_write = dlsym(RTLD_NEXT, "write");
  real_writev = dlsym(RTLD_NEXT, "writev");
  real_pwrite = dlsym(RTLD_NEXT, "pwrite");
  real_pwritev = dlsym(RTLD_NEXT, "pwritev");
  real_ftruncate = dlsym(RTLD_NEXT, "ftruncate");
  real_fallocate = dlsym(RTLD_NEXT, "fallocate");
  real_statvfs = dlsym(RTLD_NEXT, "statvfs");
  real_rename = dlsym(RTLD_NEXT, "rename");
  const char* name = getenv("SHIM_DIR");
  if (name != NULL && realpath(name, directory) == NULL) directory[0] = 0;
  const char* fail = getenv("SHIM_FAIL");
  if (fail != NULL && strncmp(fail, "sync:", 5) == 0) fail_sync_at = strtol(fail + 5, NULL, 10);
  if (fail != NULL && strncmp(fail, "write:", 6) == 0) fail_write_at = strtol(fail + 6, NULL, 10);
  if (fail != NULL && strncmp(fail, "rename:", 7) == 0) fail_rename_at = strtol(fail + 7, NULL, 10);
  lose_file = getenv("SHIM_LOSE");
  disk_file = getenv("SHIM_DISK");
  stall_file = getenv("SHIM_STALL");
  if (disk_file != NULL) count_used();
  pthread_t thread;
  if (lose_file != NULL && directory[0] != 0) pthread_create(&thread, NULL, watch, NULL);
}

static int fails(long* count, long at, const char* what) {
  if (at == 0 || ++*count < at) return 0;
  if (*count == at) note(what);
  errno = EIO;
  return 1;
}

static int sync_file(int fd, int (*real)(int)) {
  const int stalls = stall_file != NULL && (directory[0] == 0 || is_watched(fd));
  while (stalls && access(stall_file, F_OK) == 0) usleep(1000);
  if (!is_watched(fd)) return real(fd);
  pthread_mutex_lock(&lock);
  int result = -1;
  if (!fails(&syncs, fail_sync_at, "a sync failed with EIO\n")) {
    result = real(fd);
    if (result == 0) forget(fd);
  }
  pthread_mutex_unlock(&lock);
  return result;
}

int fsync(int fd) { return sync_file(fd, real_fsync); }
int fdatasync(int fd) { return sync_file(fd, real_fdatasync); }

static size_t total(const struct iovec* parts, int count) {
  size_t bytes = 0;
  for (int i = 0; i < count; ++i) bytes += parts[i].iov_len;
  return bytes;
}

#define WRAPPED(offset, length, call)                                       \
  if (!is_watched(fd)) return call;                                         \
  pthread_mutex_lock(&lock);                                                \
  ssize_t result = -1;                                                      \
  if (!fails(&writes, fail_write_at, "a write failed with EIO\n") &&        \
      !is_full(fd, (offset < 0 ? lseek(fd, 0, SEEK_CUR) : offset) + (off_t)(length))) { \
    remember(fd, offset, length);                                           \
    result = call;                                                          \
  }                                                                         \
  pthread_mutex_unlock(&lock);                                              \
  return result

ssize_t write(int fd, const void* data, size_t bytes) {
  WRAPPED(-1, bytes, real_write(fd, data, bytes));
}
ssize_t writev(int fd, const struct iovec* parts, int count) {
  WRAPPED(-1, total(parts, count), real_writev(fd, parts, count));
}
ssize_t pwrite(int fd, const void* data, size_t bytes, off_t offset) {
  WRAPPED(offset, bytes, real_pwrite(fd, data, bytes, offset));
}
ssize_t pwrite64(int fd, const void* data, size_t bytes, off_t offset) {
  WRAPPED(offset, bytes, real_pwrite(fd, data, bytes, offset));
}
ssize_t pwritev(int fd, const struct iovec* parts, int count, off_t offset) {
  WRAPPED(offset, total(parts, count), real_pwritev(fd, parts, count, offset));
}
ssize_t pwritev64(int fd, const struct iovec* parts, int count, off_t offset) {
  WRAPPED(offset, total(parts, count), real_pwritev(fd, parts, count, offset));
}

// What is cut off is remembered like something overwritten.
int ftruncate(int fd, off_t bytes) {
  if (!is_watched(fd)) return real_ftruncate(fd, bytes);
  pthread_mutex_lock(&lock);
  remember(fd, bytes, SSIZE_MAX);
  const int result = real_ftruncate(fd, bytes);
  pthread_mutex_unlock(&lock);
  return result;
}
int ftruncate64(int fd, off_t bytes) { return ftruncate(fd, bytes); }

int fallocate(int fd, int mode, off_t offset, off_t bytes) {
  if (!is_watched(fd)) return real_fallocate(fd, mode, offset, bytes);
  pthread_mutex_lock(&lock);
  const int result = is_full(fd, offset + bytes) ? -1 : real_fallocate(fd, mode, offset, bytes);
  pthread_mutex_unlock(&lock);
  return result;
}
int fallocate64(int fd, int mode, off_t offset, off_t bytes) { return fallocate(fd, mode, offset, bytes); }

int statvfs(const char* path, struct statvfs* status) {
  char real[PATH_MAX];
  const int result = real_statvfs(path, status);
  if (result != 0 || disk_file == NULL || realpath(path, real) == NULL) return result;
  if (strncmp(real, directory, strlen(directory)) != 0) return result;
  pthread_mutex_lock(&lock);
  count_used();
  const long long rest = disk_size() - used;
  pthread_mutex_unlock(&lock);
  status->f_bavail = status->f_bfree = rest > 0 ? (fsblkcnt_t)rest / status->f_frsize : 0;
  return result;
}
int statvfs64(const char* path, struct statvfs64* status) { return statvfs(path, (struct statvfs*)status); }

static const volatile int64_t* seconds_ahead;
static int (*real_clock_gettime)(clockid_t, struct timespec*);

__attribute__((constructor)) static void map_clock(void) {
  real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
  const char* name = getenv("SHIM_CLOCK");
  if (name != NULL) seconds_ahead = mmap(NULL, 8, PROT_READ, MAP_SHARED, open(name, O_RDONLY), 0);
}

int clock_gettime(clockid_t clock, struct timespec* time) {
  // AddressSanitizer asks for the time inside malloc, before any constructor has run. dlsym would call malloc again.
  if (real_clock_gettime == NULL) return (int)syscall(SYS_clock_gettime, clock, time);
  const int result = real_clock_gettime(clock, time);
  if (seconds_ahead != NULL && clock == CLOCK_REALTIME) time->tv_sec += *seconds_ahead;
  return result;
}

int rename(const char* from, const char* to) {
  const char* name = getenv("SHIM_HANG");
  while (name != NULL && strncmp(to, name, strlen(name)) == 0) pause();
  return fails(&renames, fail_rename_at, "a rename failed with EIO\n") ? -1 : real_rename(from, to);
}

static in_port_t proxy_of(in_port_t port) {
  const char* name = getenv("SHIM_CONNECT");
  const int fd = name == NULL ? -1 : open(name, O_RDONLY | O_CLOEXEC);
  if (fd < 0) return port;
  char map[4096];
  const ssize_t bytes = read(fd, map, sizeof map - 1);
  close(fd);
  map[bytes < 0 ? 0 : bytes] = 0;
  for (const char* at = map; at != NULL && *at != 0; at = strchr(at, ',') ? strchr(at, ',') + 1 : NULL) {
    char* end;
    const long from = strtol(at, &end, 10);
    if (*end == '=' && from == port) return (in_port_t)strtol(end + 1, NULL, 10);
  }
  return port;
}

int connect(int fd, const struct sockaddr* address, socklen_t length) {
  if (address->sa_family == AF_INET && length >= sizeof(struct sockaddr_in)) {
    struct sockaddr_in changed = *(const struct sockaddr_in*)address;
    if ((ntohl(changed.sin_addr.s_addr) >> 24) == 127) {
      changed.sin_port = htons(proxy_of(ntohs(changed.sin_port)));
      return real_connect(fd, (const struct sockaddr*)&changed, sizeof changed);
    }
  }
  return real_connect(fd, address, length);
}
