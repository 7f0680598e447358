// Creates hosts, each a network namespace with a TUN device, and carries IPv4 packets between them.
// Usage: relay LINKS HOSTS. LINKS is a file of HOSTS x HOSTS `struct link`, shared with the parent.
// It prints the descriptors of the namespaces, and ends when its standard input closes.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum { HOSTS_MAX = 32, MTU = 1500, READS_PER_TURN = 64 };

// One direction. The relay writes only `sent_bytes`.
struct link { double delay_ms, bytes_per_ms, loss, queue_ms, sent_bytes; };
struct packet { struct packet *next; double due_ms; int size; unsigned char data[MTU]; };
// The packets on a link, and when it will have sent the last of them.
struct queue { struct packet *first, *last; double free_ms; };

static volatile struct link *links;
static struct queue queues[HOSTS_MAX * HOSTS_MAX];
static struct pollfd files[HOSTS_MAX + 1];
static int hosts;

static double now_ms() {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1e3 + time.tv_nsec / 1e6;
}

static void create_host(int host) {
  if (unshare(CLONE_NEWNET) < 0) err(1, "cannot create a network namespace");
  struct ifreq device = { .ifr_name = "wan", .ifr_flags = IFF_TUN | IFF_NO_PI };
  int tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (tun < 0 || ioctl(tun, TUNSETIFF, &device) < 0) err(1, "cannot create a TUN device");
  files[host] = (struct pollfd){ .fd = tun, .events = POLLIN };
  printf("%d ", open("/proc/self/ns/net", O_RDONLY));
}

// Returns 0 if the packet is dropped. The last byte of an address is its host's number plus one.
static int enqueue(int from, struct packet *packet) {
  int to = packet->data[19] - 1;
  if (packet->data[0] >> 4 != 4 || to < 0 || to >= hosts) return 0;
  volatile struct link *link = &links[from * hosts + to];
  struct queue *queue = &queues[from * hosts + to];
  double now = now_ms();
  link->sent_bytes += packet->size;
  if (queue->free_ms < now) queue->free_ms = now;
  if (drand48() < link->loss || queue->free_ms - now > link->queue_ms) return 0;
  queue->free_ms += packet->size / link->bytes_per_ms;
  packet->due_ms = queue->free_ms + link->delay_ms;
  packet->next = nullptr;
  if (queue->first) queue->last->next = packet;
  else queue->first = packet;
  queue->last = packet;
  return 1;
}

static void receive(int from) {
  for (int i = 0; i < READS_PER_TURN; i++) {
    struct packet *packet = malloc(sizeof *packet);
    if (!packet) err(1, "cannot queue a packet");
    int size = packet->size = read(files[from].fd, packet->data, MTU);
    if (size < 20 || !enqueue(from, packet)) free(packet);
    if (size < 0) return;
  }
}

// Delivers the packets that are due, and returns the time until the next one.
static double deliver() {
  double now = now_ms(), wait_ms = 999;
  for (int i = 0; i < hosts * hosts; i++) {
    struct packet *packet;
    while ((packet = queues[i].first) && packet->due_ms <= now) {
      if (write(files[i % hosts].fd, packet->data, packet->size) < 0) warn("lost a packet");
      queues[i].first = packet->next;
      free(packet);
    }
    if (packet && packet->due_ms - now < wait_ms) wait_ms = packet->due_ms - now;
  }
  return wait_ms;
}

int main(int count, char **words) {
  hosts = count == 3 ? atoi(words[2]) : 0;
  if (hosts < 1 || hosts > HOSTS_MAX) errx(2, "usage: relay LINKS HOSTS, up to %d", HOSTS_MAX);
  size_t size = sizeof(struct link) * hosts * hosts;
  links = mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, open(words[1], O_RDWR), 0);
  if (links == MAP_FAILED) err(1, "cannot map %s", words[1]);
  srand48(getpid());
  for (int host = 0; host < hosts; host++) create_host(host);
  puts("");
  fflush(stdout);
  files[hosts] = (struct pollfd){ .fd = STDIN_FILENO, .events = POLLIN };
  while (!files[hosts].revents) {
    ppoll(files, hosts + 1, &(struct timespec){ .tv_nsec = deliver() * 1e6 }, nullptr);
    for (int host = 0; host < hosts; host++) if (files[host].revents) receive(host);
  }
}
