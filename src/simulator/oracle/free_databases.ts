import type { Bytes } from "../../base/bytes.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { FREE_KEYS } from "../workload/free_databases.ts";
import { keyText } from "./key_text.ts";

/** Databases that get arbitrary commands: no reference follows them, but the nodes are compared. */
export const FREE_DBS: readonly number[] = [2, 3];

/** The text of a key from an entry on; undefined: it was not checked. */
interface Seen {
  readonly at: number;
  text: string | undefined;
}

/** This name stands for the order of all keys in the free databases. */
const ORDER = "order";
const NAMES = FREE_DBS.flatMap((db) => FREE_KEYS.map((key) => `${db}/${key}`));

/**
 * The keys of the free databases. All nodes must have the same of a key as of one entry, however
 * they got it, until the next entry that changes it.
 */
export class FreeOracle {
  readonly #versions = new Map<string, Seen[]>();
  readonly #violate: (invariant: string, detail: string) => void;
  /** Whether to check a node that has just applied an entry. */
  isSampled: () => boolean = () => true;

  constructor(violate: (invariant: string, detail: string) => void) {
    this.#violate = violate;
  }

  /** A node has just applied an entry. */
  applied(id: number, index: number, storage: NodeStorage): void {
    const [entry] = storage.metadata.changes.read(index - 1);
    if (entry?.index !== index) return;
    const names = new Set<string>();
    for (const { kind, db, key } of entry.changes) {
      if (!FREE_DBS.includes(db)) continue;
      names.add(ORDER);
      if (kind !== "flush" && kind !== "swap") names.add(`${db}/${key}`);
      else for (const name of NAMES) names.add(name);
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
    let versions = this.#versions.get(name);
    if (versions === undefined) this.#versions.set(name, versions = []);
    const last = versions.findLast(({ at }) => at <= index);
    if (last?.at === index) return last;
    const seen = { at: index, text: undefined };
    versions.push(seen);
    return seen;
  }

  #compare(id: number, index: number, { ops }: NodeStorage, name: string, seen: Seen): void {
    const text = name === ORDER
      ? FREE_DBS.map((db) => [...ops.keys(db)].join()).join(" ")
      : keyText(ops, Number(name[0]), name.slice(2) as Bytes);
    seen.text ??= text;
    if (seen.text === text) return;
    const detail = `node ${id} at ${index} has another ${name} than there was at ${seen.at}: ` +
      `${text.slice(0, 300)}, not ${seen.text.slice(0, 300)}`;
    this.#violate("nodes have the same free databases", detail);
  }
}
