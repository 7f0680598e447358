import type { Bytes } from "../../base/bytes.ts";

// Endless conversations whose replies are known to the byte, if each command runs once and in order.

/** Requests that are sent together, and their replies in RESP2 and RESP3. */
export type Exchange = readonly [requests: readonly (readonly Bytes[])[], replies: Bytes];
export type Conversation = Generator<Exchange, never>;

const bulk = (value: number | Bytes): Bytes => `$${`${value}`.length}\r\n${value}\r\n`;
const OK = "+OK\r\n";
const QUEUED = "+QUEUED\r\n";

/** Counts with single commands, pipelines, transactions and scripts. `key` must be new. */
export function* counting(key: Bytes): Conversation {
  const incr = ["INCR", key];
  const get = ["GET", key];
  const other = `${key}:other`;
  for (let n = 0;;) {
    yield [[incr], `:${++n}\r\n`];
    yield [
      [get, incr, get, ["PING"], incr, incr, get],
      `${bulk(n)}:${++n}\r\n${bulk(n)}+PONG\r\n:${++n}\r\n:${++n}\r\n${bulk(n)}`,
    ];
    yield [
      [["MULTI"], get, incr, get, ["EXEC"], incr],
      `${OK}${QUEUED.repeat(3)}*3\r\n${bulk(n)}:${++n}\r\n${bulk(n)}:${++n}\r\n`,
    ];
    yield [[["EVAL", "return redis.call('incr', KEYS[1])", "1", key]], `:${++n}\r\n`];
    yield [[["MULTI"], incr], OK + QUEUED];
    yield [[["PING"], ["EXEC"]], `${QUEUED}*2\r\n:${++n}\r\n+PONG\r\n`];
    yield [[["DEL", other], ["SET", other, "lock", "NX"], ["DEL", other]], `:0\r\n${OK}:1\r\n`];
    // KEYS does not go to the log with the write, which carries its reply instead.
    yield [[["KEYS", other], ["SET", other, "1"], ["DEL", other]], `*0\r\n${OK}:1\r\n`];
    yield [[["RPUSH", other, `${n}`], ["LPOP", other], ["LLEN", other]], `:1\r\n${bulk(n)}:0\r\n`];
  }
}

/**
 * Runs optimistic transactions on an existing and a missing key. Each must fail if, and only if, a
 * key has changed since its WATCH. `key` must be new.
 */
export function* watching(key: Bytes): Conversation {
  const missing = `${key}:missing`;
  const watch = ["WATCH", key, missing];
  const transaction = [["MULTI"], ["INCR", key], ["EXEC"]];
  const failed = `${OK}${QUEUED}*-1\r\n`;
  for (let n = 0;;) {
    yield [[["SET", missing, "1"], ["DEL", missing], watch], `${OK}:1\r\n${OK}`];
    yield [transaction, `${OK}${QUEUED}*1\r\n:${++n}\r\n`];
    yield [[watch, ["SET", missing, "1"], ["DEL", missing]], `${OK}${OK}:1\r\n`];
    yield [transaction, failed];
    yield [[watch, ["INCR", key]], `${OK}:${++n}\r\n`];
    yield [transaction, failed];
  }
}

/** Writes and reads a value of some kilobytes. */
export function* copying(key: Bytes): Conversation {
  for (let n = 0;; n++) {
    const value = `${key} ${n} `.repeat(500).slice(0, 1000);
    yield [
      [["SET", key, value], ["MGET", ...Array(10).fill(key)]],
      `${OK}*10\r\n${bulk(value).repeat(10)}`,
    ];
  }
}

/** Pushes the jobs 1, 2, 3 and so on. */
export function* producing(key: Bytes): Conversation {
  const script = "redis.call('lpush', KEYS[1], ARGV[1]) return 1";
  for (let job = 1;; job++) yield [[["EVAL", script, "1", key, `${job}`]], ":1\r\n"];
}

/** Waits for each job of `producing`, in order. */
export function* consuming(key: Bytes): Conversation {
  for (let job = 1;; job++) yield [[["BRPOP", key, "0"]], `*2\r\n${bulk(key)}${bulk(job)}`];
}
