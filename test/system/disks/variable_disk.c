// A library for LD_PRELOAD: slow_reads.c, with delays that change while the process runs.
// The file $DISK_DELAYS has two 32-bit integers: the milliseconds of an uncached read, and of an
// fsync. They apply to the paths that begin with $DISK_PATH. Lowering one ends the waits in progress.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { READ_DELAY, SYNC_DELAY, POLL_MS = 20 };

static volatile int *delays_ms;
static const char *disk_path;

[[gnu::constructor]] static void map_delays() {
  int file = open(getenv("DISK_DELAYS"), O_RDONLY);
  disk_path = strdup(getenv("DISK_PATH"));
  delays_ms = mmap(nullptr, 2 * sizeof(int), PROT_READ, MAP_SHARED, file, 0);
  close(file);
  if (delays_ms != MAP_FAILED) return;
  perror("variable_disk.c: mmap");
  _exit(1);
}

static void delay(int fd, int kind) {
  if (delays_ms == nullptr || delays_ms[kind] == 0) return;
  char link[32], path[4096] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (readlink(link, path, sizeof path - 1) < 0 || strstr(path, disk_path) != path) return;
  // With read-ahead, a few hundred slow reads would bring a whole file back into the cache.
  if (kind == READ_DELAY) posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
  for (int waited_ms = 0, left_ms; (left_ms = delays_ms[kind] - waited_ms) > 0; waited_ms += POLL_MS) {
    usleep(1000 * (left_ms < POLL_MS ? left_ms : POLL_MS));
  }
}

#define STALLS 0
#define READ_US READ_DELAY
#define SYNC_US SYNC_DELAY
#define usleep(kind) delay(fd, kind)
#include "slow_reads.c"
