import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import { DataContext } from "../../commands/data_context.ts";
import { globMatches } from "../../commands/glob.ts";
import { valueOf } from "../../commands/keys/dump.ts";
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

/** A key of restored data, without its value. */
export interface SavedName {
  readonly db: number;
  readonly key: Bytes;
  readonly type: RdbKey["type"];
  /** Unix time in milliseconds; undefined if the key never expires. */
  readonly expireAtMs: number | undefined;
}

/**
 * Finds keys in restored data. It holds the names of one page at a time, however many there are.
 */
export class SavedKeys {
  readonly #context: DataContext;

  constructor({ ops, metadata }: NodeStorage) {
    this.#context = new DataContext(ops, new Prng(0), metadata);
    this.#context.beginEntry(ops.applied);
  }

  /** A tenant's keys that match a pattern, in pages that may be empty. `database` is a number. */
  *pages(
    pattern: Bytes,
    database?: number,
    tenant: TenantId = DEFAULT_TENANT,
  ): Generator<readonly SavedName[]> {
    for (const db of this.#context.ops.databases(tenant)) {
      if (database !== undefined && databaseNumber(db) !== database) continue;
      let before = Infinity;
      do {
        // A page has no values, which could be as large as all memory.
        const { next, found } = this.#context.ops.page(db, {
          before,
          count: PAGE_KEYS,
          gapsMax: Infinity,
        });
        yield found.filter(({ key, expireAtMs }) =>
          globMatches(pattern, key) && !this.#context.isPast(expireAtMs)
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

  /** The key with its value, as RESTORE takes it. */
  read({ db, key, type }: SavedName): RdbKey {
    const context = this.#context;
    context.db = db;
    const value = valueOf(context, key, context.find(key)!);
    const content = writeValue(value);
    const timeMs = Number(this.reply(db, ["PEXPIRETIME", key]));
    const expireAtMs = timeMs > 0 ? timeMs : undefined;
    return {
      kind: "key",
      db: databaseNumber(db),
      key,
      type,
      content,
      version: versionOf(value),
      expireAtMs,
    };
  }

  /** As TYPE returns it. */
  typeOf(db: number, key: Bytes): string {
    return this.#context.findInDatabase(db, key)?.type ?? "none";
  }

  /** Runs a command that reads. */
  reply(db: number, argv: readonly Bytes[]): Reply {
    const command = resolve(argv);
    assert(!(command instanceof ErrorReply) && command.path === "read", "a command that reads");
    this.#context.db = db;
    return command.run(this.#context, argv);
  }
}

/** The keys of restored data that match a pattern, as RESTORE takes them. */
export function* savedKeys(
  storage: NodeStorage,
  pattern: Bytes,
  database?: number,
  tenant?: TenantId,
): Generator<RdbKey> {
  const saved = new SavedKeys(storage);
  for (const page of saved.pages(pattern, database, tenant)) {
    for (const name of page) yield saved.read(name);
  }
}

/** The number of keys of all tenants. */
export function countKeys({ ops }: NodeStorage): number {
  return ops.databases().reduce((sum, db) => sum + (isInternal(db) ? 0 : ops.size(db)), 0);
}
