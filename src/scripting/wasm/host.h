/* What this module and its host, engine.ts, ask of each other. */
#ifndef HOST_H
#define HOST_H

#include <stddef.h>
#include <stdint.h>

struct lua_State;

#define IMPORT(name) __attribute__((import_module("host"), import_name(#name))) extern
#define EXPORT(name) __attribute__((export_name(#name)))

/* Calls f(L, ud); comes back when it returns, or when raise() was called within. */
IMPORT(attempt) void host_attempt(void (*f)(struct lua_State *, void *), struct lua_State *L,
                                  void *ud);
IMPORT(raise) _Noreturn void host_raise(void);
/* Runs a command; its reply, in the shapes of RESP2 or RESP3, is in the exchange buffer then. */
IMPORT(call) void host_call(const void *arguments, int count, int protocol);
/* 1: may be run; 0: may not; -1: there is no such command; -2: wrong arity. */
IMPORT(may_call) int host_may_call(const void *arguments, int count);
IMPORT(log) void host_log(int level, const char *text, int length);
/* Writes the 40 hexadecimal digits of the SHA-1. */
IMPORT(sha1) void host_sha1(const char *text, int length, char *digits);
/* Whether the heap may have this size. It is asked at every 64 KiB, and may never come back. */
IMPORT(may_grow) int host_may_grow(size_t bytes);
/* The machine has no memory left: it never comes back. */
IMPORT(no_memory) _Noreturn void host_no_memory(void);
/* Tells the host that the script goes on, so that it can send heartbeats. */
IMPORT(working) void host_working(void);
/* What math.random begins with. */
IMPORT(seed) int32_t host_seed(void);

/* memory.c */
/* Units of work that are left: about one per instruction of Lua. */
extern int64_t budget;
/* Takes so many, and raises an error when there were not as many. */
void spend(struct lua_State *L, size_t units);
/* Spends units that count only if set_budget() enabled them; the next check sees them. */
extern int counts_more;
#define MORE(units) (budget -= counts_more ? (int64_t)(units) : 0)
/* The same for conversions of values, which count if set_budget() was given 2. */
#define CONVERTS(units) (budget -= counts_more > 1 ? (int64_t)(units) : 0)
/* It also checks the budget, since one call may convert any number of values. */
#define CONVERTS_IN(L, units) (counts_more > 1 ? spend(L, units) : (void)0)
/* The C library converts a number to or from text in a time that grows with its exponent. */
static inline size_t exponent_units(double n) {
  union {
    double number;
    uint64_t bits;
  } as = {n};
  int exponent = (int)(as.bits >> 52 & 0x7ff) - 1023;
  return n == 0 || exponent == 1024 ? 0 : exponent < 0 ? -exponent : exponent;
}
#define WRITTEN_UNITS(n) (80 + exponent_units(n))
#define PARSED_UNITS(n, length) (4 * (size_t)(length) + 3 * exponent_units(n) / 2)
/* Beyond this below zero nothing is allocated any more. */
#define BUDGET_GRACE (1 << 20)
/* The buffer through which values go in and out. */
extern char *exchange;
char *exchange_room(size_t bytes);
extern size_t exchange_used;

/* main.c: whether `long` and `size_t` behave as with 64 bits. This module has 32. */
extern int is_wide;
#define SIZE_BYTES (is_wide ? 8 : 4)
#define AS_SIZE(n) (is_wide ? (uint64_t)(n) : (uint64_t)(size_t)(n))
/* A number as a size on x86-64, or SIZE_MAX where that exceeds every string. */
static inline size_t wide_size(double n) {
  return n >= 0x1p64 ? 0 : n > -1 && n < 0x1p32 ? (size_t)n : SIZE_MAX;
}

/* redis_api.c: marks the table on the top of the stack as an array, if the script asked for it. */
void mark_array(struct lua_State *L);
int is_marked_array(struct lua_State *L);

/* Depth of the pattern that is being matched: see build.sh. */
extern int match_depth;
#define MATCH_DEPTH_MAX 200
/* memory.c: whether cjson and cmsgpack may descend to this depth. A limit of 0 is none. */
extern int nesting_max;
#define MAY_NEST(depth) ((depth) <= nesting_max || nesting_max == 0)

#endif
