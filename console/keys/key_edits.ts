import { KEY_VERSION } from "../../src/listeners/console/api_types.ts";
import type { Bytes } from "../bytes.ts";
import type { Argv } from "../server.ts";
import { type Edit, is } from "./edit.ts";
import { restoring } from "./key_copy.ts";

/** A key as the page shows it. */
export interface Seen {
  readonly key: Bytes;
  readonly type: string;
  /** Changes with each write to the key. */
  readonly version: number;
  /** As PEXPIRETIME returns it; -1 if the user may not read it. */
  readonly expireAtMs: number;
}

/** An edit of the whole key. After a conflict, the user may apply it to the current value. */
function ofWholeKey(
  { key, type, version }: Seen,
  action: string,
  edit: Pick<Edit, "done" | "writes" | "undo"> & Partial<Edit>,
): Edit {
  const always = [is(["TYPE", key], type), ...edit.conditions ?? []];
  const anyway = { ...edit, key, action, conditions: always };
  const text = "If the key changes all the time, you can apply the change to its present value.";
  return {
    ...anyway,
    conditions: [...always, is([KEY_VERSION, key], version)],
    fallback: { label: `${action} anyway`, text, edit: anyway },
  };
}

export function deletion(seen: Seen): Edit {
  const { key, type } = seen;
  const undo = restoring(key, type);
  return ofWholeKey(seen, "Delete", { done: "Deleted", writes: [["UNLINK", key]], undo });
}

export function renaming(seen: Seen, to: Bytes, onUndone: () => void): Edit {
  const { key } = seen;
  return ofWholeKey(seen, "Rename", {
    done: "Renamed",
    conditions: [is(["EXISTS", to], 0)],
    conflict: "A client has changed the key since this page read it, or has taken the new name.",
    writes: [["RENAMENX", key, to]],
    undo: {
      guards: [[KEY_VERSION, to]],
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
      guards: [[KEY_VERSION, key]],
      writes: ({ expiry }) => expiry.length > 0 ? expiry : [["PERSIST", key]],
    },
  });
}

/** An earlier value of a key. */
export interface Earlier {
  readonly payload: Bytes;
  /** The expiry that the restored key gets, in Unix milliseconds; -1 for none. */
  readonly expireAtMs: number;
}

/** Replaces the value by an earlier one. */
export function reverting(seen: Seen, { payload, expireAtMs }: Earlier): Edit {
  const { key, type } = seen;
  const expiry = expireAtMs > 0 ? [["PEXPIREAT", key, `${expireAtMs}`]] : [];
  return ofWholeKey(seen, "Restore", {
    done: "Restored",
    conditions: [is(["PEXPIRETIME", key], seen.expireAtMs)],
    writes: [["RESTORE", key, "0", payload, "REPLACE"], ...expiry],
    survival: ["EXISTS", key],
    undo: restoring(key, type),
  });
}

/** For each type, the write that creates a key. */
const CREATIONS: Readonly<Record<string, (key: Bytes, value: Bytes, field: Bytes) => Argv>> = {
  string: (key, value) => ["SET", key, value],
  list: (key, value) => ["RPUSH", key, value],
  set: (key, value) => ["SADD", key, value],
  hash: (key, value, field) => ["HSET", key, field, value],
  zset: (key, value) => ["ZADD", key, "0", value],
  stream: (key, value, field) => ["XADD", key, "*", field, value],
  json: (key, value) => ["JSON.SET", key, "$", value],
};
export const NEW_TYPES = Object.keys(CREATIONS);

/** The first value of a hash or a stream is given as `field=value`. */
export function creation(key: Bytes, type: string, first: Bytes): Edit {
  const at = type === "hash" || type === "stream" ? first.indexOf("=") : -1;
  const field = at < 0 ? "value" : first.slice(0, at);
  const write = CREATIONS[type](key, first.slice(at + 1), field);
  return {
    key,
    done: "Created",
    conditions: [is(["EXISTS", key], 0)],
    conflict: "A key of this name exists.",
    draft: first,
    writes: [write],
    undo: { guards: [[KEY_VERSION, key]], writes: () => [["UNLINK", key]] },
  };
}
