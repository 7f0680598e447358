import type { Bytes } from "../../base/bytes.ts";
import { NO_SUCH_KEY, type Reply, Status } from "../../resp/reply.ts";
import { databaseNumber } from "../../storage/databases.ts";
import { TENANT_UNITS } from "../../storage/meters/work_meter.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { readCommand, SUBCOMMAND_KEY } from "../define.ts";
import { valueOf } from "../keys/dump.ts";
import { murmurHash64 } from "../hyperloglogs/murmur_hash.ts";
import { encodingOf } from "../keys/encoding.ts";
import { optionName } from "../parse.ts";
import type { DumpedValue } from "../rdb/value.ts";
import { writeValue } from "../rdb/write.ts";

/** The number of 32-bit words in a digest, which is shown as 40 hex digits, as in Redis. */
const DIGEST_WORDS = 5;

/** A digest that does not depend on the order of its parts. */
class Digest {
  readonly #words = new Uint32Array(DIGEST_WORDS);

  /** Adds a part to the digest. */
  add(part: Bytes): void {
    for (let i = 0; i < DIGEST_WORDS; i++) {
      const { high, low } = murmurHash64(part, i + 1);
      this.#words[i] ^= high ^ low;
    }
  }

  get text(): Bytes {
    return [...this.#words].map((word) => word.toString(16).padStart(8, "0")).join("");
  }
}

/** Returns a digest of a value, independent of its encoding and of the order of a set or hash. */
function digestOf({ ops, db }: DataContext, value: DumpedValue): Bytes {
  const digest = new Digest();
  digest.add(value.type);
  const add = (...parts: readonly (Bytes | number)[]) => {
    ops.work.spendOfTenant(db, TENANT_UNITS.digest);
    digest.add(parts.map((part) => `${String(part).length} ${part}`).join(""));
  };
  if (value.type === "string") add(value.value);
  else if (value.type === "list") value.items.forEach((item, at) => add(at, item));
  else if (value.type === "set") { for (const member of value.items) add(member); }
  else if (value.type === "zset") { for (const each of value.members) add(each.name, each.score); }
  else if (value.type === "hash") {
    for (const { name, value: text, expireAtMs } of value.fields) add(name, text, expireAtMs);
  } else add(writeValue(value));
  return digest.text;
}

/** DEBUG OBJECT key. Addresses and the LRU clock are 0, as Balsa has neither. */
function object(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.findSilently(argv[2]);
  if (record === undefined) return NO_SUCH_KEY;
  const length = writeValue(valueOf(context, argv[2], record)).length - 1;
  const encoding = encodingOf(context, argv[2], record);
  return new Status(
    `Value at:0x0 refcount:1 encoding:${encoding} serializedlength:${length} ` +
      `lru:0 lru_seconds_idle:${context.ops.idleSeconds(context.db, argv[2])}`,
  );
}

/** DEBUG DIGEST-VALUE [key …] */
function digestValue(context: DataContext, argv: readonly Bytes[]): Reply {
  return argv.slice(2).map((key) => {
    const record = context.findSilently(key);
    const digest = record === undefined
      ? "0".repeat(40)
      : digestOf(context, valueOf(context, key, record));
    return new Status(digest);
  });
}

/** DEBUG DIGEST: the digest of all keys in all databases. */
function digest(context: DataContext): Reply {
  const { db } = context;
  const all = new Digest();
  for (context.db of context.ops.databases(context.tenantId)) {
    for (const key of context.ops.keys(context.db)) {
      const record = context.findSilently(key);
      if (record === undefined) continue;
      const expiry = record.expireAtMs === NO_EXPIRY ? "" : "!!expire!!";
      const value = digestOf(context, valueOf(context, key, record));
      all.add(`${databaseNumber(context.db)} ${key.length} ${key}${value}${expiry}`);
    }
  }
  context.db = db;
  return new Status(all.text);
}

const ON_DATA: ReadonlyMap<string, DataCommand> = new Map([
  ["object", readCommand("debug", 3, object, { keys: SUBCOMMAND_KEY })],
  ["digest", readCommand("debug", 2, digest)],
  [
    "digest-value",
    readCommand("debug", -2, digestValue, { keys: { first: 2, last: -1, step: 1 } }),
  ],
]);

/** Returns the data command for the subcommands of DEBUG that read data; undefined for others. */
export function debugOnData(argv: readonly Bytes[]): DataCommand | undefined {
  const command = ON_DATA.get(optionName(argv[1]));
  if (command === undefined) return undefined;
  return command.arity > 0 && argv.length !== command.arity ? undefined : command;
}
