import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import { DataContext } from "../../commands/data_context.ts";
import { globMatches } from "../../commands/glob.ts";
import { valueOf } from "../../commands/keys/dump.ts";
import { type LazyValue, lazyValueOf } from "../../commands/keys/rebuild.ts";
import { WHOLE_VALUE_SHARE } from "../../commands/memory_limit.ts";
import type { RdbKey } from "../../commands/rdb/file_reader.ts";
import { versionOf, writeValue } from "../../commands/rdb/write.ts";
import { resolve } from "../../commands/table.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import {
  databaseNumber,
  DEFAULT_TENANT,
  isInternal,
  type TenantId,
} from "../../storage/databases.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";

/** The number of keys that one page examines. */
const PAGE_KEYS = 1000;

/** A larger value is never sent whole. */
const WHOLE_BYTES_MAX = 32 * 2 ** 20;

/** A key of restored data, without its value. */
export interface SavedName {
  readonly db: number;
  readonly key: Bytes;
  readonly type: RdbKey["type"];
  /** Unix time in milliseconds; undefined if the key never expires. */
  readonly expireAtMs: number | undefined;
}

/** A key that is restored in parts. Its value is read as they are sent. */
export interface LargeKey extends Omit<RdbKey, "kind" | "content" | "version"> {
  readonly kind: "large key";
  readonly value: LazyValue;
}

/** Finds keys in restored data. Only the names of one page are in memory at a time. */
export class SavedKeys {
  readonly #context: DataContext;

  constructor({ ops, metadata }: NodeStorage) {
    this.#context = new DataContext(ops, new Prng(0), metadata);
    this.#context.beginEntry(ops.applied);
  }

  /**
   * Yields a tenant's keys that match a pattern, in pages that may be empty. `database` is a
   * database number as in SELECT, not an id.
   */
  *pages(
    pattern: Bytes,
    database?: number,
    tenant: TenantId = DEFAULT_TENANT,
  ): Generator<readonly SavedName[]> {
    for (const db of this.#context.ops.databases(tenant)) {
      if (database !== undefined && databaseNumber(db) !== database) continue;
      let before = Infinity;
      do {
        // A page holds no values, because they could exceed the memory.
        const { next, found } = this.#context.ops.page(db, {
          before,
          count: PAGE_KEYS,
          gapsMax: Infinity,
        });
        yield found.filter((each) =>
          globMatches(pattern, each.key) && this.#context.isListed(db, each)
        ).map(({ key, type, expireAtMs }) => ({
          db,
          key,
          type,
          expireAtMs: expireAtMs === NO_EXPIRY
            ? undefined
            : Math.ceil(this.#context.wallTimeOf(expireAtMs)),
        }));
        before = next;
      } while (before !== 0);
    }
  }

  /**
   * Whether a key should be restored in parts of `partBytes`, which is WHOLE_VALUE_SHARE of the
   * memory limit of a command. A list, set, sorted set or hash is split if it exceeds one part. The
   * other types, which Redis replicas do not receive in parts, are sent whole up to the full limit.
   */
  isLarge({ db, key, type }: SavedName, partBytes: number): boolean {
    const record = this.#context.findInDatabase(db, key)!;
    const bytes = record.long?.length ?? record.dataBytes ?? 0;
    const share = /^(list|set|zset|hash)$/.test(type) ? 1 : WHOLE_VALUE_SHARE;
    return bytes > Math.min(partBytes / share, WHOLE_BYTES_MAX);
  }

  /** The key with its value, as RESTORE takes it. */
  read(name: SavedName): RdbKey {
    const described = this.#selectAndDescribe(name);
    const value = valueOf(this.#context, name.key, this.#context.find(name.key)!);
    return { kind: "key", ...described, content: writeValue(value), version: versionOf(value) };
  }

  readLarge(name: SavedName): LargeKey {
    const described = this.#selectAndDescribe(name);
    const value = lazyValueOf(this.#context, name.key, this.#context.find(name.key)!);
    return { kind: "large key", ...described, value };
  }

  /** Describes a key, and selects the key's database as a side effect. */
  #selectAndDescribe({ db, key, type }: SavedName): Omit<LargeKey, "kind" | "value"> {
    const timeMs = Number(this.runRead(db, ["PEXPIRETIME", key]));
    return { db: databaseNumber(db), key, type, expireAtMs: timeMs > 0 ? timeMs : undefined };
  }

  /** As TYPE returns it. */
  typeOf(db: number, key: Bytes): string {
    return this.#context.findInDatabase(db, key)?.type ?? "none";
  }

  /** Runs a command that reads. */
  runRead(db: number, argv: readonly Bytes[]): Reply {
    const command = resolve(argv);
    assert(!(command instanceof ErrorReply) && command.path === "read", "a command that reads");
    this.#context.db = db;
    return command.run(this.#context, argv);
  }
}

/** The keys of restored data that match a pattern, with their values. */
export function* savedKeys(
  storage: NodeStorage,
  pattern: Bytes,
  database?: number,
  tenant?: TenantId,
  partBytes = Infinity,
): Generator<RdbKey | LargeKey> {
  const saved = new SavedKeys(storage);
  for (const page of saved.pages(pattern, database, tenant)) {
    for (const name of page) {
      yield saved.isLarge(name, partBytes) ? saved.readLarge(name) : saved.read(name);
    }
  }
}

/** The number of keys of all tenants. */
export function countKeys({ ops }: NodeStorage): number {
  return ops.databases().reduce((sum, db) => sum + (isInternal(db) ? 0 : ops.size(db)), 0);
}
