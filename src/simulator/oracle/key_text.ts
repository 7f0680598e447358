import type { Bytes } from "../../base/bytes.ts";
import { moduleType } from "../../commands/module_types.ts";
import type { KeyRecord, RedisOperations } from "../../storage/redis_operations.ts";

/** The whole content of a key of any type, in the order of storage; "" if there is no key. */
export function keyText(ops: RedisOperations, db: number, key: Bytes): string {
  const record = ops.findWithoutUse(db, key);
  if (record === undefined) return "";
  const { type, value, expireAtMs, version, size } = record;
  return [type, version, expireAtMs, size, value, elementsText(ops, db, key, record)].join("\n");
}

function elementsText(ops: RedisOperations, db: number, key: Bytes, { type }: KeyRecord): string {
  switch (type) {
    case "list":
      return JSON.stringify([...ops.collection(db, key, "list")!.values(0)]);
    case "set":
      return JSON.stringify([...ops.collection(db, key, "set")!.members()]);
    case "hash":
      return JSON.stringify(
        [...ops.collection(db, key, "hash")!.entries()]
          .map(([name, { value, expireAtMs }]) => [name, value, String(expireAtMs)]),
      );
    case "zset":
      return JSON.stringify(
        [...ops.collection(db, key, "zset")!.range(0, Infinity)]
          .map(({ name, score }) => [name, String(score)]),
      );
    case "stream": {
      const stream = ops.collection(db, key, "stream")!;
      const { first, last } = stream;
      // Include the cached first and last entries, which must match the stream.
      return JSON.stringify([stream.contents(), first, last], canonicalJson);
    }
    case "string":
      return "";
  }
  const module = moduleType(type);
  return [...module.write(module.dump(ops.collection(db, key, type)!))].join("");
}

/** Writes 64-bit numbers as text, and properties sorted by name. */
function canonicalJson(_key: string, value: unknown): unknown {
  if (typeof value === "bigint") return String(value);
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort());
}
