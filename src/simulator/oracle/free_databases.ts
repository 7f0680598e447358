import type { NodeStorage } from "../../server/node_storage.ts";
import { databaseId, databaseNumber, DEFAULT_TENANT, tenantOf } from "../../storage/databases.ts";
import { FREE_KEYS } from "../workload/free_databases.ts";
import { keyText } from "./key_text.ts";
import type { Violate } from "../violation.ts";
import { valueOf } from "./maps.ts";

/**
 * The _free_ databases get arbitrary commands. The reference does not model them, so the nodes are
 * only compared with each other.
 */
export const FREE_DBS: readonly number[] = [2, 3];

/** The text of a key from an entry on; undefined: it was not checked. */
interface Seen {
  readonly at: number;
  text: string | undefined;
}

/** Whether a database is free. All databases of tenants other than the default one are. */
export function isFree(db: number): boolean {
  return FREE_DBS.includes(db) || tenantOf(db) !== DEFAULT_TENANT;
}

/** This name stands for the order of all keys of a database. */
const ORDER = "order";

/**
 * Checks the keys of the free databases. At a given entry, all nodes must have the same content for
 * a key, whether they got it from the log, a restart or a snapshot.
 */
export class FreeOracle {
  readonly #versions = new Map<string, Seen[]>();
  readonly #violate: Violate;
  /** Whether to check a node that has just applied an entry. */
  isSampled: () => boolean = () => true;

  constructor(violate: Violate) {
    this.#violate = violate;
  }

  /** A node has just applied an entry. */
  applied(id: number, index: number, storage: NodeStorage): void {
    const [entry] = storage.metadata.changes.read(index - 1);
    if (entry?.index !== index) return;
    const names = new Set<string>();
    for (const { kind, db, key } of entry.changes) {
      if (!isFree(db)) continue;
      const isWhole = kind === "flush" || kind === "swap";
      const dbs = isWhole ? FREE_DBS.map((number) => databaseId(tenantOf(db), number)) : [db];
      for (const each of dbs.filter((id) => FREE_DBS.includes(databaseNumber(id)))) {
        for (const name of [ORDER, ...isWhole ? FREE_KEYS : [key]]) names.add(`${each}/${name}`);
      }
    }
    const isChecked = names.size > 0 && this.isSampled();
    for (const name of names) {
      const seen = this.#seenAt(name, index);
      if (isChecked) this.#compare(id, index, storage, name, seen);
    }
  }

  /** Checks a node as it was found at a start, while it runs, or at the end. */
  found(id: number, storage: NodeStorage): void {
    const { index } = storage.ops.applied;
    for (const [name, versions] of this.#versions) {
      const seen = versions.findLast(({ at }) => at <= index);
      if (seen !== undefined) this.#compare(id, index, storage, name, seen);
    }
  }

  #seenAt(name: string, index: number): Seen {
    const versions = valueOf(this.#versions, name, () => []);
    const last = versions.findLast(({ at }) => at <= index);
    if (last?.at === index) return last;
    const seen = { at: index, text: undefined };
    versions.push(seen);
    return seen;
  }

  #compare(id: number, index: number, storage: NodeStorage, name: string, seen: Seen): void {
    const { ops, metadata } = storage;
    const db = parseInt(name);
    const key = name.slice(name.indexOf("/") + 1);
    const tenant = tenantOf(db);
    // The change feed does not list the keys of a removed tenant.
    if (tenant !== DEFAULT_TENANT && metadata.tenants.withId(tenant) === undefined) return;
    if (key !== ORDER && !FREE_KEYS.includes(key)) return;
    const text = key === ORDER ? [...ops.keys(db)].join() : keyText(ops, db, key);
    seen.text ??= text;
    if (seen.text === text) return;
    const detail = `node ${id} at ${index} has another ${name} than there was at ${seen.at}: ` +
      `${text.slice(0, 300)}, not ${seen.text.slice(0, 300)}`;
    this.#violate("nodes have the same free databases", detail);
  }
}
