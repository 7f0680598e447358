import type { NodeStorage } from "../../server/node_storage.ts";
import { databaseId, databaseNumber, DEFAULT_TENANT, tenantOf } from "../../storage/databases.ts";
import { FREE_KEYS } from "../workload/free_databases.ts";
import { keyText } from "./key_text.ts";
import type { Violate } from "../violation.ts";
import { getOrCreate } from "./maps.ts";

/**
 * The _free_ databases get arbitrary commands. The reference does not model them, so the nodes are
 * only compared with each other.
 */
export const FREE_DBS: readonly number[] = [2, 3];

/** The text of a key from an entry on; undefined: it was not checked. */
interface KeyVersion {
  readonly at: number;
  text: string | undefined;
}

/** Whether a database is free. All databases of tenants other than the default one are. */
export function isFree(db: number): boolean {
  return FREE_DBS.includes(db) || tenantOf(db) !== DEFAULT_TENANT;
}

/** This name stands for the order of all keys of a database. */
const KEY_ORDER = "order";

/**
 * Checks the keys of the free databases. At a given entry, all nodes must have the same content for
 * a key, whether they got it from the log, a restart or a snapshot.
 */
export class FreeOracle {
  /** By name, which is "db/key": the versions, oldest first. */
  readonly #versions = new Map<string, KeyVersion[]>();
  readonly #violate: Violate;
  /** Whether to check a node that has just applied an entry. */
  isSampled: () => boolean = () => true;

  constructor(violate: Violate) {
    this.#violate = violate;
  }

  /** A node has just applied an entry. */
  checkApplied(id: number, index: number, storage: NodeStorage): void {
    const [entry] = storage.metadata.changes.read(index - 1);
    if (entry?.index !== index) return;
    const names = new Set<string>();
    for (const { kind, db, key } of entry.changes) {
      if (!isFree(db)) continue;
      const isWholeDb = kind === "flush" || kind === "swap";
      const dbs = isWholeDb ? FREE_DBS.map((number) => databaseId(tenantOf(db), number)) : [db];
      const keys = isWholeDb ? FREE_KEYS : [key];
      for (const each of dbs.filter((id) => FREE_DBS.includes(databaseNumber(id)))) {
        for (const name of [KEY_ORDER, ...keys]) names.add(`${each}/${name}`);
      }
    }
    const isChecked = names.size > 0 && this.isSampled();
    for (const name of names) {
      const version = this.#ensureVersion(name, index);
      if (isChecked) this.#compare(id, index, storage, name, version);
    }
  }

  /** Checks a node as it was found at a start, while it runs, or at the end. */
  checkAllKeys(id: number, storage: NodeStorage): void {
    const { index } = storage.ops.applied;
    for (const [name, versions] of this.#versions) {
      const version = versions.findLast(({ at }) => at <= index);
      if (version !== undefined) this.#compare(id, index, storage, name, version);
    }
  }

  #ensureVersion(name: string, index: number): KeyVersion {
    const versions = getOrCreate(this.#versions, name, () => []);
    const last = versions.findLast(({ at }) => at <= index);
    if (last?.at === index) return last;
    const version = { at: index, text: undefined };
    versions.push(version);
    return version;
  }

  #compare(id: number, index: number, storage: NodeStorage, name: string, known: KeyVersion): void {
    const { ops, metadata } = storage;
    const db = parseInt(name);
    const key = name.slice(name.indexOf("/") + 1);
    const tenant = tenantOf(db);
    // The change feed does not list the keys of a removed tenant.
    if (tenant !== DEFAULT_TENANT && metadata.tenants.withId(tenant) === undefined) return;
    if (key !== KEY_ORDER && !FREE_KEYS.includes(key)) return;
    const text = key === KEY_ORDER ? [...ops.keys(db)].join() : keyText(ops, db, key);
    known.text ??= text;
    if (known.text === text) return;
    const detail = `node ${id} at ${index} has another ${name} than there was at ${known.at}: ` +
      `${text.slice(0, 300)}, not ${known.text.slice(0, 300)}`;
    this.#violate("nodes have the same free databases", detail);
  }
}
