// A library for LD_PRELOAD that makes each fsync DELAY_US longer, as on a cloud volume.
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

int fsync(int fd) {
  usleep(DELAY_US);
  return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  usleep(DELAY_US);
  return syscall(SYS_fdatasync, fd);
}
