import type { Bytes } from "../bytes.ts";
import type { Argv } from "../server.ts";
import { type Condition, type Edit, type Inverse, is } from "./edit.ts";
import { moduleType } from "./key_types.ts";

/** A key as the page shows it. */
export interface Seen {
  readonly key: Bytes;
  readonly type: string;
  /** Its expiry, its length and the elements on the page. */
  readonly conditions: readonly Condition[];
  /** Whether Undo can bring the whole value back. */
  readonly isCopied: boolean;
}

/** An edit of the whole key. After a conflict, the user may apply it to the present value. */
function ofWholeKey(
  { key, type, conditions }: Seen,
  action: string,
  edit: Pick<Edit, "done" | "writes" | "undo"> & Partial<Edit>,
): Edit {
  const always = [is(["TYPE", key], type), ...edit.conditions ?? []];
  const anyway = { ...edit, key, conditions: always };
  const text = "If the key changes all the time, you can apply the change to its present value.";
  return {
    ...anyway,
    conditions: [...always, ...conditions],
    fallback: { label: `${action} anyway`, text, edit: anyway },
  };
}

/** The reads of what was seen, for a key of this name. */
function readsOf({ conditions }: Seen, key: Bytes): Argv[] {
  return conditions.map(({ read: [name, , ...more] }) => [name, key, ...more]);
}

/** Brings the whole value back. The payload of DUMP is only kept, and never compared. */
function restoring({ key, isCopied }: Seen, guards: readonly Argv[]): Inverse | undefined {
  if (!isCopied) return undefined;
  return {
    saves: [["DUMP", key]],
    guards,
    writes: ({ saved: [payload], expiry }) =>
      typeof payload === "string"
        ? [["RESTORE", key, "0", payload, "REPLACE"], ...expiry]
        : [["UNLINK", key]],
  };
}

export function deletion(seen: Seen): Edit {
  const writes = [["UNLINK", seen.key]];
  return ofWholeKey(seen, "Delete", { done: "Deleted", writes, undo: restoring(seen, []) });
}

export function renaming(seen: Seen, to: Bytes, onUndone: () => void): Edit {
  const { key } = seen;
  return ofWholeKey(seen, "Rename", {
    done: "Renamed",
    conditions: [is(["EXISTS", to], 0)],
    conflict: "A client has changed the key since this page read it, or has taken the new name.",
    writes: [["RENAMENX", key, to]],
    undo: {
      guards: [["TYPE", to], ...readsOf(seen, to)],
      writes: () => [["RENAMENX", to, key]],
      onUndone,
    },
  });
}

/** `seconds` is undefined for a key that does not expire. */
export function expiring(seen: Seen, seconds: number | undefined): Edit {
  const { key } = seen;
  return ofWholeKey(seen, "Set TTL", {
    done: seconds === undefined ? "Removed the TTL of" : "Set the TTL of",
    writes: [seconds === undefined ? ["PERSIST", key] : ["EXPIRE", key, `${seconds}`]],
    undo: {
      guards: readsOf(seen, key),
      writes: ({ expiry }) => expiry.length > 0 ? expiry : [["PERSIST", key]],
    },
  });
}

/** A read whose reply changes with the value of a small key. */
function wholeRead(key: Bytes, type: string): Argv | undefined {
  const reads: Readonly<Record<string, Argv>> = {
    "string": ["GETRANGE", key, "0", "-1"],
    "list": ["LRANGE", key, "0", "-1"],
    "zset": ["ZRANGE", key, "0", "-1", "WITHSCORES"],
    "stream": ["XRANGE", key, "-", "+"],
  };
  const module = moduleType(type);
  return module === undefined ? reads[type] : [module.summaryCommand, key];
}

/** Replaces the value by an earlier one. The key keeps its present TTL. */
export function reverting(seen: Seen, type: string, payload: Bytes, expireAtMs: number): Edit {
  const { key } = seen;
  const whole = wholeRead(key, type);
  const expiry = expireAtMs > 0 ? [["PEXPIREAT", key, `${expireAtMs}`]] : [];
  return {
    key,
    done: "Restored",
    conditions: [is(["TYPE", key], seen.type), ...seen.conditions],
    writes: [["RESTORE", key, "0", payload, "REPLACE"], ...expiry],
    // Hashes and sets have no read with a fixed order, so a later change could go unnoticed.
    undo: whole && restoring(seen, [["PEXPIRETIME", key], whole]),
  };
}

/** For each type, the write that creates a key and the reads that see all of it. */
const CREATIONS: Readonly<
  Record<string, (key: Bytes, value: Bytes, field: Bytes) => readonly [Argv, ...Argv[]]>
> = {
  string: (key, value) => [["SET", key, value], ["GETRANGE", key, "0", "-1"]],
  list: (key, value) => [["RPUSH", key, value], ["LRANGE", key, "0", "1"]],
  set: (key, value) => [["SADD", key, value], ["SCARD", key], ["SISMEMBER", key, value]],
  hash: (key, value, field) => [["HSET", key, field, value], ["HLEN", key], ["HGET", key, field]],
  zset: (key, value) => [["ZADD", key, "0", value], ["ZCARD", key], ["ZSCORE", key, value]],
  stream: (key, value, field) => [
    ["XADD", key, "*", field, value],
    ["XRANGE", key, "-", "+", "COUNT", "2"],
  ],
  json: (key, value) => [["JSON.SET", key, "$", value], ["JSON.GET", key]],
};
export const NEW_TYPES = Object.keys(CREATIONS);

/** The first value of a hash or a stream is given as `field=value`. */
export function creation(key: Bytes, type: string, first: Bytes): Edit {
  const at = type === "hash" || type === "stream" ? first.indexOf("=") : -1;
  const field = at < 0 ? "value" : first.slice(0, at);
  const [write, ...guards] = CREATIONS[type](key, first.slice(at + 1), field);
  return {
    key,
    done: "Created",
    conditions: [is(["EXISTS", key], 0)],
    conflict: "A key of this name exists.",
    draft: first,
    writes: [write],
    undo: { guards: [["PEXPIRETIME", key], ...guards], writes: () => [["UNLINK", key]] },
  };
}
