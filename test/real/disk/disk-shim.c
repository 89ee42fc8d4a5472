/*
 * Intercepts the disk calls of a process (LD_PRELOAD): injects failures into writes and syncs, and
 * records what was synced, so that a test can discard the rest, as a power cut would. See
 * disk-shim.ts.
 *
 * DISK_SHIM names a directory. Its optional file `rule` has one line, `<write|sync> <errno> <part
 * of the path>`; for a write the errno may be HANG. `journal` gets a line `synced <inode> <bytes>`
 * for each successful sync, and `failed <write|sync> <path>` for each injected failure. A write to
 * a file opened with O_DSYNC counts as both: if the sync fails, nothing is written; if it succeeds,
 * it is recorded when the file has grown. DISK_SHIM_SYNC_MS delays every sync by that time.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define FILES_MAX 4096
/* Instead of an errno: the call never returns. */
#define HANG 9999

static struct { ino_t inode; off_t bytes; } synced[FILES_MAX];
static size_t synced_count = 0;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void note(const char *line) {
  const char *directory = getenv("DISK_SHIM");
  char path[4096];
  snprintf(path, sizeof path, "%s/journal", directory);
  int fd = open(path, O_WRONLY | O_CREAT | O_APPEND, 0644);
  if (fd < 0) return;
  syscall(SYS_write, fd, line, strlen(line));
  close(fd);
}

/* The error with which a call on this file is to fail; 0: none. */
static int ruled(const char *call, int fd, char *path, size_t size) {
  const char *directory = getenv("DISK_SHIM");
  if (directory == NULL) return 0;
  char name[4096], text[1024], wanted[16], part[512];
  int error = 0;
  snprintf(name, sizeof name, "%s/rule", directory);
  int rule = open(name, O_RDONLY | O_CLOEXEC);
  if (rule < 0) return 0;
  ssize_t bytes = read(rule, text, sizeof text - 1);
  close(rule);
  if (bytes <= 0) return 0;
  text[bytes] = 0;
  if (sscanf(text, "%15s %d %511s", wanted, &error, part) != 3 || strcmp(wanted, call) != 0) return 0;
  snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(name, path, size - 1);
  if (length <= 0) return 0;
  path[length] = 0;
  return path[0] == '/' && strstr(path, part) != NULL ? error : 0;
}

static void note_failed(const char *call, const char *path) {
  char line[4352];
  snprintf(line, sizeof line, "failed %s %s\n", call, path);
  note(line);
}

static off_t bytes_synced(ino_t inode) {
  for (size_t at = 0; at < synced_count; at += 1)
    if (synced[at].inode == inode) return synced[at].bytes;
  return 0;
}

static void remember(ino_t inode, off_t bytes) {
  size_t at = 0;
  while (at < synced_count && synced[at].inode != inode) at += 1;
  if (at == FILES_MAX) at = 0;
  synced[at].inode = inode;
  synced[at].bytes = bytes;
  if (at == synced_count) synced_count += 1;
}

static void note_synced(const struct stat *file) {
  char line[128];
  snprintf(line, sizeof line, "synced %lu %ld\n", (unsigned long)file->st_ino, (long)file->st_size);
  note(line);
}

static void delay_sync(void) {
  const char *ms = getenv("DISK_SHIM_SYNC_MS");
  if (ms != NULL) poll(NULL, 0, atoi(ms));
}

static int sync_by(const char *name, int fd) {
  int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
  struct stat before;
  char path[4096];
  int isFile = getenv("DISK_SHIM") != NULL && fstat(fd, &before) == 0 && S_ISREG(before.st_mode);
  int error = isFile ? ruled("sync", fd, path, sizeof path) : 0;
  if (error != 0) {
    /* The kernel drops pages that it failed to write: they count as clean. */
    pthread_mutex_lock(&lock);
    off_t kept = bytes_synced(before.st_ino);
    pthread_mutex_unlock(&lock);
    if (kept < before.st_size && ftruncate(fd, kept) != 0) abort();
    note_failed("sync", path);
    errno = error;
    return -1;
  }
  delay_sync();
  int result = real(fd);
  if (isFile && result == 0) {
    pthread_mutex_lock(&lock);
    remember(before.st_ino, before.st_size);
    pthread_mutex_unlock(&lock);
    note_synced(&before);
  }
  return result;
}

int fsync(int fd) { return sync_by("fsync", fd); }
int fdatasync(int fd) { return sync_by("fdatasync", fd); }

static int is_synced_by_writes(int fd) {
  int flags = fcntl(fd, F_GETFL);
  return flags != -1 && (flags & O_DSYNC) != 0;
}

/* Whether a write is to fail; errno says with what. */
static int fails(int fd) {
  char path[4096];
  const char *call = "write";
  int error = ruled(call, fd, path, sizeof path);
  if (error == 0 && is_synced_by_writes(fd)) error = ruled(call = "sync", fd, path, sizeof path);
  if (error == 0) return 0;
  note_failed(call, path);
  while (error == HANG) pause();
  errno = error;
  return 1;
}

static ssize_t written(int fd, ssize_t result) {
  struct stat after;
  if (result < 0 || getenv("DISK_SHIM") == NULL || !is_synced_by_writes(fd) || fstat(fd, &after) != 0) return result;
  delay_sync();
  pthread_mutex_lock(&lock);
  int has_grown = bytes_synced(after.st_ino) != after.st_size;
  if (has_grown) remember(after.st_ino, after.st_size);
  pthread_mutex_unlock(&lock);
  if (has_grown) note_synced(&after);
  return result;
}

ssize_t write(int fd, const void *data, size_t bytes) {
  return fails(fd) ? -1 : written(fd, syscall(SYS_write, fd, data, bytes));
}

ssize_t pwrite(int fd, const void *data, size_t bytes, off_t at) {
  return fails(fd) ? -1 : written(fd, syscall(SYS_pwrite64, fd, data, bytes, at));
}

ssize_t pwrite64(int fd, const void *data, size_t bytes, off_t at) {
  return fails(fd) ? -1 : written(fd, syscall(SYS_pwrite64, fd, data, bytes, at));
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
  return fails(fd) ? -1 : written(fd, syscall(SYS_writev, fd, parts, count));
}

ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t at) {
  ssize_t (*real)(int, const struct iovec *, int, off_t) =
      (ssize_t (*)(int, const struct iovec *, int, off_t))dlsym(RTLD_NEXT, "pwritev");
  return fails(fd) ? -1 : written(fd, real(fd, parts, count, at));
}

ssize_t pwritev64(int fd, const struct iovec *parts, int count, off_t at) {
  return pwritev(fd, parts, count, at);
}
