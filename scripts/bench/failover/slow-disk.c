// `slow-disk SOURCE MOUNTPOINT`: a FUSE pass-through whose syncs take a chosen time. Each line of
// input sets that time in milliseconds. The kernel turns an O_DSYNC write into a write and a sync.
// LD_PRELOAD would not affect etcd, because Go makes its system calls without the C library.

#define _GNU_SOURCE
#define FUSE_USE_VERSION 31
#include <dirent.h>
#include <errno.h>
#include <fuse3/fuse.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

typedef struct fuse_file_info *File;
typedef const char *Path;

static _Atomic unsigned sync_ms;

// SOURCE is the working directory.
static Path relative(Path path) { return path[1] ? path + 1 : "."; }
static int check(long result) { return result < 0 ? -errno : result; }

static int on_sync(Path path, int data_only, File file) { return check(usleep(1000 * sync_ms)); }

static int on_create(Path path, mode_t mode, File file) {
  int fd = open(relative(path), file->flags & ~O_DIRECT, mode);
  if (fd < 0) return -errno;
  file->fh = fd;
  return 0;
}

static int on_readdir(Path path, void *list, fuse_fill_dir_t add, off_t offset, File file,
                      enum fuse_readdir_flags flags) {
  DIR *dir = fdopendir(openat(file->fh, ".", O_RDONLY));
  if (!dir) return -errno;
  for (struct dirent *entry = readdir(dir); entry; entry = readdir(dir)) {
    struct stat info = {.st_ino = entry->d_ino, .st_mode = DTTOIF(entry->d_type)};
    add(list, entry->d_name, &info, 0, 0);
  }
  return check(closedir(dir));
}

static int on_read(Path path, char *data, size_t size, off_t offset, File file) {
  return check(pread(file->fh, data, size, offset));
}
static int on_write(Path path, const char *data, size_t size, off_t offset, File file) {
  return check(pwrite(file->fh, data, size, offset));
}
static int on_fallocate(Path path, int mode, off_t offset, off_t size, File file) {
  return check(fallocate(file->fh, mode, offset, size));
}
static int on_getattr(Path path, struct stat *info, File file) {
  return check(file ? fstat(file->fh, info) : lstat(relative(path), info));
}
static int on_truncate(Path path, off_t size, File file) {
  return check(file ? ftruncate(file->fh, size) : truncate(relative(path), size));
}
static int on_chmod(Path path, mode_t mode, File file) {
  return check(file ? fchmod(file->fh, mode) : chmod(relative(path), mode));
}
static int on_rename(Path from, Path to, unsigned flags) {
  return check(renameat2(AT_FDCWD, relative(from), AT_FDCWD, relative(to), flags));
}
static int on_open(Path path, File file) { return on_create(path, 0, file); }
static int on_release(Path path, File file) { return check(close(file->fh)); }
static int on_mkdir(Path path, mode_t mode) { return check(mkdir(relative(path), mode)); }
static int on_rmdir(Path path) { return check(rmdir(relative(path))); }
static int on_unlink(Path path) { return check(unlink(relative(path))); }
static int on_link(Path from, Path to) { return check(link(relative(from), relative(to))); }
static int on_statfs(Path path, struct statvfs *info) { return check(statvfs(".", info)); }

static void *read_sync_times(void *unused) {
  for (unsigned ms; scanf("%u", &ms) == 1;) sync_ms = ms;
  exit(0);
}

static void *on_init(struct fuse_conn_info *connection, struct fuse_config *config) {
  config->use_ino = config->nullpath_ok = config->hard_remove = config->kernel_cache = 1;
  pthread_t reader;
  pthread_create(&reader, NULL, read_sync_times, NULL);
  puts("ready");
  fflush(stdout);
  return NULL;
}

static const struct fuse_operations operations = {
  .init = on_init, .fsync = on_sync, .fsyncdir = on_sync, .create = on_create, .open = on_open,
  .opendir = on_open, .readdir = on_readdir, .release = on_release, .releasedir = on_release,
  .read = on_read, .write = on_write, .fallocate = on_fallocate, .getattr = on_getattr,
  .truncate = on_truncate, .chmod = on_chmod, .mkdir = on_mkdir, .rmdir = on_rmdir,
  .unlink = on_unlink, .link = on_link, .rename = on_rename, .statfs = on_statfs,
};

int main(int argc, char **argv) {
  struct fuse_args args = FUSE_ARGS_INIT(1, argv);
  struct fuse *fuse = fuse_new(&args, &operations, sizeof operations, NULL);
  if (argc != 3 || !fuse || fuse_mount(fuse, argv[2]) || chdir(argv[1])) {
    perror("slow-disk SOURCE MOUNTPOINT");
    return 1;
  }
  return fuse_loop_mt(fuse, 0);
}
