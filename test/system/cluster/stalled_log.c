// A library for LD_PRELOAD. While the file "stall" is beside a log's files, their fsync does not
// end, and the file "stalled" says that one has begun.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static void stall(int fd) {
  char link[32], path[4096] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (readlink(link, path, sizeof path - 16) < 0) return;
  char *name = strrchr(path, '/');
  if (name == nullptr || strncmp(name, "/log", 4) != 0) return;
  strcpy(name, "/stall");
  if (access(path, F_OK) != 0) return;
  strcpy(name, "/stalled");
  close(open(path, O_CREAT | O_WRONLY, 0600));
  strcpy(name, "/stall");
  while (access(path, F_OK) == 0) usleep(2000);
}

int fsync(int fd) {
  stall(fd);
  return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  stall(fd);
  return syscall(SYS_fdatasync, fd);
}
