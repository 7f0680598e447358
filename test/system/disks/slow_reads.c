// A library for LD_PRELOAD, on x86-64, that makes reads and fsyncs as slow as on a cloud volume.
//   SYNC_US  is added to each fsync.
//   READ_US  is added to each read that the file cache does not serve.
//   STALLS   adds it to all reads. While the file $STALL exists, reads of state.db on other threads
//            than the first do not end, and each adds a byte to that file.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <ucontext.h>
#include <unistd.h>

enum { PAGE_BYTES = 4096 };

int fsync(int fd) {
  usleep(SYNC_US);
  return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  usleep(SYNC_US);
  return syscall(SYS_fdatasync, fd);
}

static void stall(int fd) {
  char link[32], path[4096] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (readlink(link, path, sizeof path - 1) < 0 || strstr(path, "/state.db") == NULL) return;
  int file = gettid() == getpid() ? -1 : open(getenv("STALL"), O_WRONLY | O_APPEND);
  if (file < 0 || write(file, "x", 1) < 0) return;
  close(file);
  while (access(getenv("STALL"), F_OK) == 0) usleep(2000);
}

ssize_t pread64(int fd, void *to, size_t size, off64_t at) {
  struct iovec part = {to, size};
  if (STALLS) {
    if (size != PAGE_BYTES) return preadv(fd, &part, 1, at);
    stall(fd);
  } else {
    ssize_t cached = preadv2(fd, &part, 1, at, RWF_NOWAIT);
    if (cached == (ssize_t)size || cached == 0) return cached;
  }
  usleep(READ_US);
  return preadv(fd, &part, 1, at);
}

ssize_t pread(int fd, void *to, size_t size, off_t at) { return pread64(fd, to, size, at); }

// Bun's own reads do not call the C library, so their system call is turned into a signal.
static void trapped(int signal, siginfo_t *info, void *context) {
  greg_t *r = ((ucontext_t *)context)->uc_mcontext.gregs;
  int before = errno;
  ssize_t bytes = pread64(r[REG_RDI], (void *)r[REG_RSI], r[REG_RDX], r[REG_R10]);
  r[REG_RAX] = bytes < 0 ? -errno : bytes;
  errno = before;
}

int sigaction(int signal, const struct sigaction *action, struct sigaction *old) {
  int (*next)(int, const struct sigaction *, struct sigaction *) = dlsym(RTLD_NEXT, "sigaction");
  int isOther = signal == SIGSYS && action != NULL && action->sa_sigaction != trapped;
  return next(signal, isOther ? NULL : action, old);
}

__attribute__((constructor)) static void trap(void) {
  struct sock_filter filter[] = {
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
    BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_pread64, 0, 3),
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[2])),
    BPF_JUMP(BPF_JMP | BPF_JEQ, PAGE_BYTES, 0, 1),
    BPF_STMT(BPF_RET, SECCOMP_RET_TRAP),
    BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
  };
  sigaction(SIGSYS, &(struct sigaction){.sa_sigaction = trapped, .sa_flags = SA_SIGINFO}, NULL);
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
  if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0) return;
  perror("slow_reads.c: seccomp");
  _exit(1);
}
