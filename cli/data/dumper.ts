import { pushAll } from "../../src/base/arrays.ts";
import type { Bytes } from "../../src/base/bytes.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import type { RespClient } from "../client/resp_client.ts";
import { retryIfBusy } from "../client/retry.ts";

/** A key as RESTORE and RDB files take it. */
export interface DumpedKey {
  readonly db: number;
  readonly key: Bytes;
  readonly payload: Bytes;
  /** Unix time in milliseconds; undefined for none. */
  readonly expireAtMs: number | undefined;
}

/** The server refused a command that the export requires. */
export class RefusedError extends Error {
  override name = "RefusedError";
}

const SCAN_COUNT = "1000";
/** The target size of a batch of values, estimated from the previous batch. */
const BATCH_BYTES = 4 * 2 ** 20;
const BATCH_KEYS_MAX = 500;
const BATCH_KEYS_FIRST = 10;
const TRANSACTION_KEYS = 50;

/** Returns the number of keys in each non-empty database. Throws RefusedError. */
export async function keyCountsByDatabase(client: RespClient): Promise<Map<number, number>> {
  const info = textOrThrow(await retryIfBusy(client, [["INFO", "keyspace"]]), "INFO");
  const found = info.matchAll(/^db(\d+):keys=(\d+)/gm);
  return new Map(Array.from(found, ([, db, keys]) => [Number(db), Number(keys)]));
}

/** All libraries of functions in one payload. Throws RefusedError. */
export async function dumpFunctions(client: RespClient): Promise<Bytes> {
  return textOrThrow(await retryIfBusy(client, [["FUNCTION", "DUMP"]]), "FUNCTION DUMP");
}

/** Yields each key of a database once, in batches. Throws RefusedError. */
export async function* dumpDatabase(client: RespClient, db: number): AsyncGenerator<DumpedKey[]> {
  textOrThrow(await client.call("SELECT", String(db)), "SELECT");
  // SCAN may return a key twice, and Redis refuses to load such a file.
  const seenKeys = new Set<Bytes>();
  let keysPerBatch = BATCH_KEYS_FIRST;
  let cursor = "0";
  // The server works on one batch while the caller writes the one before.
  let pendingBatch = Promise.resolve<DumpedKey[]>([]);
  do {
    const page = await retryIfBusy(client, [["SCAN", cursor, "COUNT", SCAN_COUNT]]);
    if (!Array.isArray(page)) throw refusal("SCAN", page);
    cursor = page[0] as Bytes;
    const keys = (page[1] as Bytes[]).filter((key) => !seenKeys.has(key));
    for (const key of keys) seenKeys.add(key);
    for (let at = 0; at < keys.length;) {
      const nextBatch = dumpKeys(client, db, keys.slice(at, at + keysPerBatch));
      nextBatch.catch(() => {}); // It is awaited later.
      at += keysPerBatch;
      const dumped = await pendingBatch;
      pendingBatch = nextBatch;
      yield dumped;
      // The sum starts at 1, to avoid a division by zero.
      const bytes = dumped.reduce((sum, { payload }) => sum + payload.length, 1);
      const keysThatFit = Math.floor(BATCH_BYTES * dumped.length / bytes);
      if (dumped.length > 0) {
        keysPerBatch = Math.max(1, Math.min(keysThatFit, 2 * keysPerBatch, BATCH_KEYS_MAX));
      }
    }
  } while (cursor !== "0");
  yield await pendingBatch;
}

/**
 * Dumps those of the keys that exist. A transaction reads a value and its expiry atomically. Each
 * transaction has only a few keys, so that it does not delay other clients for long.
 */
async function dumpKeys(
  client: RespClient,
  db: number,
  keys: readonly Bytes[],
): Promise<DumpedKey[]> {
  const groups: (readonly Bytes[])[] = [];
  for (let at = 0; at < keys.length; at += TRANSACTION_KEYS) {
    groups.push(keys.slice(at, at + TRANSACTION_KEYS));
  }
  const transactions = groups.map((group) => [
    ["MULTI"],
    ...group.flatMap((key) => [["PEXPIRETIME", key], ["DUMP", key]]),
    ["EXEC"],
  ]);
  // A tenant's max-rate may never admit a whole group, so only single keys are retried.
  const replies = await Promise.all(
    transactions.map(async (requests, at) =>
      groups[at].length === 1
        ? await retryIfBusy(client, requests)
        : (await client.callAll(requests)).at(-1)
    ),
  );
  const dumped: DumpedKey[] = [];
  for (const [at, group] of groups.entries()) {
    const results = replies[at];
    const error = Array.isArray(results)
      ? results.find((result) => result instanceof ErrorReply)
      : results;
    if (error === undefined) {
      for (const [i, key] of group.entries()) {
        const [expireAtMs, payload] = (results as Reply[]).slice(2 * i, 2 * i + 2);
        if (payload !== null) dumped.push(keyOf(db, key, payload, expireAtMs));
      }
    } else if (group.length === 1) throw refusal("DUMP", error);
    else {
      // Together the values may be longer than the server's limit for replies.
      for (const key of group) pushAll(dumped, await dumpKeys(client, db, [key]));
    }
  }
  return dumped;
}

function keyOf(db: number, key: Bytes, payload: Reply, expireAtMs: Reply): DumpedKey {
  if (typeof expireAtMs !== "number") throw refusal("PEXPIRETIME", expireAtMs);
  const expiry = expireAtMs < 0 ? undefined : expireAtMs;
  return { db, key, payload: textOrThrow(payload, "DUMP"), expireAtMs: expiry };
}

function textOrThrow(reply: Reply, command: string): Bytes {
  if (typeof reply === "string") return reply;
  if (typeof reply === "object" && reply !== null && "text" in reply) {
    if (!(reply instanceof ErrorReply)) return String(reply.text);
  }
  throw refusal(command, reply);
}

function refusal(command: string, reply: Reply): RefusedError {
  const text = reply instanceof ErrorReply ? reply.text : "an unexpected reply";
  return new RefusedError(`the server refuses ${command}: ${text}`);
}
