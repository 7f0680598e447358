import type { Bytes } from "../../src/base/bytes.ts";
import { ErrorReply, Status } from "../../src/resp/reply.ts";
import { quoteBytes } from "./format_reply.ts";
import type { CliSession } from "./session.ts";
import { scanPages } from "./bulk.ts";

/** For each type, the command that returns a key's size, and the unit. */
const SIZES: ReadonlyMap<string, readonly [command: string, unit: string]> = new Map([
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

export interface BigKeysOptions {
  readonly pattern: Bytes;
  readonly count: number;
  /** Measures all types with MEMORY USAGE. Types without a length are always measured so. */
  readonly isByMemory: boolean;
}

/** `--bigkeys` and `--memkeys`: scans all keys, and writes the largest one of each type. */
export async function bigKeys(session: CliSession, options: BigKeysOptions): Promise<boolean> {
  const sizeOf = (type: string) => options.isByMemory ? undefined : SIZES.get(type);
  const unitOf = (type: string) => sizeOf(type)?.[1] ?? "bytes";
  const summaries = new Map<string, TypeSummary>(
    [...SIZES.keys()].map((type) => [type, { keys: 0, total: 0 }]),
  );
  let keyCount = 0;
  let nameBytes = 0;
  const isComplete = await scanPages(session, options, async (keys, client) => {
    const typeReplies = await client.callAll(keys.map((key) => ["TYPE", key]));
    const types = typeReplies.map((reply) => reply instanceof Status ? reply.text : "none");
    const sizes = await client.callAll(keys.map((key, i) => {
      const size = sizeOf(types[i]);
      return size === undefined ? ["MEMORY", "USAGE", key] : [size[0], key];
    }));
    const denial = [...typeReplies, ...sizes].find((reply) =>
      reply instanceof ErrorReply && !reply.text.startsWith("WRONGTYPE")
    );
    if (denial !== undefined) return denial;
    for (const [i, key] of keys.entries()) {
      const size = sizes[i];
      // The key was deleted or replaced meanwhile.
      if (types[i] === "none" || typeof size !== "number") continue;
      const summary = summaries.get(types[i]) ?? { keys: 0, total: 0 };
      summaries.set(types[i], summary);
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
