// Usage: traffic PORT KEYS RATE SECONDS. Sends three reads for each write, at random moments with
// this mean rate, without waiting for replies. Prints a line for each request: "r" or "w", and the
// microseconds from when it was due until its reply. It is in C, which has no pauses of its own.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <math.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define POOL 32
#define VALUE_BYTES 330

typedef struct {
  double due_s, took_s;
  char kind;
  long next;  // The following request of its connection.
} Request;

// Replies have one line, and values a second one. No value contains a line break.
typedef struct {
  long oldest, newest, open;
  int in_line, in_value;
  char first, second;
} Connection;

static Request *requests;
static Connection pool[POOL];
static struct pollfd polled[POOL];
static long sent, answered;

static double seconds() {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec + now.tv_nsec * 1e-9;
}

// The key of rank n is used with a probability in proportion to 1 / n.
static long zipf(long keys) { return pow(keys + 1, drand48()) - 1; }

// Writes a request in the inline form, and returns its kind.
static char compose(char *line, long keys) {
  double dice = drand48();
  long key = zipf(keys), user = zipf(keys / 10);
  if (dice < 0.70) sprintf(line, "GET cache:%ld", key);
  else if (dice < 0.75) sprintf(line, "HGET session:%ld cart", user);
  else if (dice < 0.90) sprintf(line, "SET cache:%ld %0*ld EX 3600", key, VALUE_BYTES, sent);
  else if (dice < 0.93) sprintf(line, "SET lock:%ld 1 EX 10", sent);
  else if (dice < 0.96) sprintf(line, "HSET session:%ld cart %0100ld", user, sent);
  else if (dice < 0.98) sprintf(line, "INCR visits:%ld", user);
  else if (dice < 0.99) sprintf(line, "RPUSH queue %0*ld", VALUE_BYTES, sent);
  else sprintf(line, "LPOP queue");
  return dice < 0.75 ? 'r' : 'w';
}

static void send_one(double due_s, long keys) {
  char line[2 * VALUE_BYTES], body[3 * VALUE_BYTES], message[4 * VALUE_BYTES];
  requests[sent] = (Request){.due_s = due_s, .kind = compose(line, keys)};
  int words = 0, length = 0, at = 0;
  for (char *word = strtok(line, " "); word != nullptr; word = strtok(nullptr, " "), words++)
    length += sprintf(body + length, "$%zu\r\n%s\r\n", strlen(word), word);
  length = sprintf(message, "*%d\r\n%s", words, body);
  for (int other = 1; other < POOL; other++)
    if (pool[other].open < pool[at].open) at = other;
  if (write(polled[at].fd, message, length) != length) err(1, "write");
  if (pool[at].open++ == 0) pool[at].oldest = sent;
  else requests[pool[at].newest].next = sent;
  pool[at].newest = sent++;
}

static void take_byte(Connection *c, char byte, double now_s) {
  if (c->in_line == 0) c->first = byte;
  if (c->in_line++ == 1) c->second = byte;
  if (byte != '\n') return;
  c->in_line = 0;
  if (!c->in_value && c->first == '-') errx(1, "the server has answered with an error");
  c->in_value = !c->in_value && c->first == '$' && c->second != '-';
  if (c->in_value) return;
  Request *request = &requests[c->oldest];
  request->took_s = now_s - request->due_s;
  c->oldest = request->next;
  c->open--;
  answered++;
}

static void receive(double until_s) {
  static char bytes[1 << 16];
  double wait_s = fmax(0, until_s - seconds());
  struct timespec timeout = {wait_s, (wait_s - floor(wait_s)) * 1e9};
  ppoll(polled, POOL, &timeout, nullptr);
  for (int at = 0; at < POOL; at++) {
    if (polled[at].revents == 0) continue;
    long count = read(polled[at].fd, bytes, sizeof bytes);
    if (count <= 0) errx(1, "the server has closed a connection");
    double now_s = seconds();
    for (long i = 0; i < count; i++) take_byte(&pool[at], bytes[i], now_s);
  }
}

int main(int argc, char **argv) {
  if (argc != 5) errx(2, "usage: traffic PORT KEYS RATE SECONDS");
  struct sockaddr_in server = {AF_INET, htons(atoi(argv[1])), {inet_addr("127.0.0.1")}};
  long keys = atol(argv[2]), rate = atol(argv[3]), count = rate * atol(argv[4]);
  requests = calloc(count, sizeof *requests);
  prctl(PR_SET_TIMERSLACK, 1);
  srand48(getpid());
  for (int at = 0, on = 1; at < POOL; at++) {
    polled[at] = (struct pollfd){socket(AF_INET, SOCK_STREAM, 0), POLLIN};
    if (connect(polled[at].fd, (struct sockaddr *)&server, sizeof server) != 0) err(1, "connect");
    setsockopt(polled[at].fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  }
  for (double due_s = seconds(); sent < count; due_s -= log(1 - drand48()) / rate) {
    do receive(due_s);
    while (seconds() < due_s);
    send_one(due_s, keys);
  }
  while (answered < sent) receive(seconds() + 1);
  for (long at = 0; at < count; at++)
    printf("%c %.0f\n", requests[at].kind, requests[at].took_s * 1e6);
}
