import { readFileSync } from "node:fs";
import { type Bytes, fromUint8Array } from "../../src/base/bytes.ts";
import { asUtf8 } from "../../src/base/decode_text.ts";
import { messageOf } from "../../src/base/errors.ts";
import { ErrorReply, type Reply, Status } from "../../src/resp/reply.ts";
import { UsageError } from "../usage_error.ts";
import { quoteBytes } from "./format_reply.ts";
import type { RespClient } from "./resp_client.ts";
import type { CliSession } from "./session.ts";

/** Writes all keys that match a pattern, one per line, in the order of SCAN. */
export function scanKeys(session: CliSession, pattern: Bytes, count: number): Promise<boolean> {
  return scanPages(session, { pattern, count }, (keys) => {
    for (const key of keys) session.show(key);
  });
}

/** Passes each page of SCAN to `onPage`, which may return an error. False after any error. */
function scanPages(
  session: CliSession,
  { pattern, count }: { readonly pattern: Bytes; readonly count: number },
  onPage: (keys: readonly Bytes[], client: RespClient) => Promise<Reply | undefined> | undefined,
): Promise<boolean> {
  return session.readAllShards(async (client) => {
    let cursor: Bytes = "0";
    do {
      const page = await client.call("SCAN", cursor, "MATCH", pattern, "COUNT", `${count}`);
      const isPage = Array.isArray(page) && typeof page[0] === "string";
      const error = isPage ? await onPage(page[1], client) : page;
      if (error !== undefined) {
        session.show(error);
        return false;
      }
      [cursor] = page as Bytes[];
    } while (cursor !== "0");
    return true;
  });
}

/** Returns the `EVAL` command for a script file. A comma separates keys from arguments. */
export function evalCommand(path: string, args: readonly Bytes[]): Bytes[] {
  let script: Bytes;
  try {
    script = fromUint8Array(asUtf8(readFileSync(path)));
  } catch (error) {
    throw new UsageError(`--eval: cannot read ${path}: ${messageOf(error)}`);
  }
  const comma = args.indexOf(",");
  const keys = comma < 0 ? args : args.slice(0, comma);
  return ["EVAL", script, String(keys.length), ...keys, ...args.slice(keys.length + 1)];
}

/** For each type, the command that returns a key's size, and the unit. */
const SIZE_COMMANDS: ReadonlyMap<string, readonly [command: string, unit: string]> = new Map([
  ["string", ["STRLEN", "bytes"]],
  ["list", ["LLEN", "items"]],
  ["set", ["SCARD", "members"]],
  ["hash", ["HLEN", "fields"]],
  ["zset", ["ZCARD", "members"]],
  ["stream", ["XLEN", "entries"]],
]);

interface TypeSummary {
  keys: number;
  total: number;
  biggest?: { readonly key: Bytes; readonly size: number };
}

interface BigKeysOptions {
  readonly pattern: Bytes;
  readonly count: number;
  /** Measures all types with MEMORY USAGE. Types without a length are always measured so. */
  readonly isByMemory: boolean;
}

/** `--bigkeys` and `--memkeys`: scans all keys, and writes the largest one of each type. */
export async function bigKeys(session: CliSession, options: BigKeysOptions): Promise<boolean> {
  const sizeCommandOf = (type: string) => options.isByMemory ? undefined : SIZE_COMMANDS.get(type);
  const unitOf = (type: string) => sizeCommandOf(type)?.[1] ?? "bytes";
  const summaries = new Map<string, TypeSummary>(
    [...SIZE_COMMANDS.keys()].map((type) => [type, { keys: 0, total: 0 }]),
  );
  let keyCount = 0;
  let nameBytes = 0;
  const isComplete = await scanPages(session, options, async (keys, client) => {
    const typeReplies = await client.callAll(keys.map((key) => ["TYPE", key]));
    const types = typeReplies.map((reply) => reply instanceof Status ? reply.text : "none");
    const sizes = await client.callAll(keys.map((key, i) => {
      const command = sizeCommandOf(types[i])?.[0];
      return command === undefined ? ["MEMORY", "USAGE", key] : [command, key];
    }));
    const denial = [...typeReplies, ...sizes].find((reply) =>
      reply instanceof ErrorReply && !reply.text.startsWith("WRONGTYPE")
    );
    if (denial !== undefined) return denial;
    for (const [i, key] of keys.entries()) {
      const size = sizes[i];
      // The key was deleted or replaced meanwhile.
      if (types[i] === "none" || typeof size !== "number") continue;
      const summary = summaries.getOrInsert(types[i], { keys: 0, total: 0 });
      summary.keys++;
      summary.total += size;
      if (size > (summary.biggest?.size ?? -1)) summary.biggest = { key, size };
      keyCount++;
      nameBytes += key.length;
    }
  });
  if (!isComplete) return false;

  const mean = (total: number, count: number) => (count === 0 ? 0 : total / count).toFixed(2);
  session.write([
    "-------- summary -------",
    "",
    `Sampled ${keyCount} keys in the keyspace!`,
    `Total key length in bytes is ${nameBytes} (avg len ${mean(nameBytes, keyCount)})`,
    "",
    ...[...summaries].flatMap(([type, { biggest }]) =>
      biggest === undefined ? [] : `Biggest ${type.padStart(6)} found ` +
        `${quoteBytes(biggest.key)} has ${biggest.size} ${unitOf(type)}`
    ),
    "",
    ...[...summaries].map(([type, { keys, total }]) =>
      `${keys} ${type}s with ${total} ${unitOf(type)} ` +
      `(${mean(100 * keys, keyCount).padStart(5, "0")}% of keys, avg size ${mean(total, keys)})`
    ),
    "",
  ].join("\n"));
  return true;
}
