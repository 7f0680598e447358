import type { NodeStorage } from "../../server/node_storage.ts";
import type { EntryChanges } from "../../storage/metadata/changes.ts";
import { Expiries } from "./expiries.ts";
import type { Reference } from "./reference.ts";
import { CHANCE_KEY } from "../workload/commands.ts";
import { findForeignChange, findRemovedTenantWithData } from "./tenants.ts";
import type { Violate } from "../violation.ts";

/**
 * Checks the parts of the state that are not keys, the counts of keys, and the change feed. At a
 * given entry they must be the same on all nodes, even after a restart or a snapshot.
 */
export class MetadataOracle {
  readonly expiries: Expiries;
  /** By index: what the first node to apply the entry had. */
  readonly #metadataTexts: string[] = [];
  readonly #changeTexts = new Map<number, string>();
  readonly #violate: Violate;
  readonly #reference: Reference;

  constructor(reference: Reference, violate: Violate) {
    this.#reference = reference;
    this.#violate = violate;
    this.expiries = new Expiries(reference, violate);
  }

  /** A node has just applied an entry. */
  checkApplied(id: number, index: number, storage: NodeStorage): void {
    this.#compareMetadata(id, index, storage);
    const { metadata } = storage;
    const [entry] = metadata.changes.read(index - 1);
    const changes = entry?.index === index ? entry.changes : [];
    this.compareChanges(id, { index, changes });
    this.expiries.onApplied(index, reportedBy(changes));
    if (entry?.index !== index) return;
    const { senders, putBacks } = this.#reference;
    const foreign = findForeignChange(
      entry.changes,
      senders.get(index) ?? new Set(),
      putBacks.has(index),
    );
    if (foreign !== undefined && metadata.tenants.size > 0) {
      const detail = `node ${id} at ${index}: ${JSON.stringify(foreign)}`;
      this.#violate("a command changes only its own tenant", detail);
    }
    const text = JSON.stringify(entry.changes);
    const known = this.#changeTexts.get(index);
    if (known === undefined) this.#changeTexts.set(index, text);
    else if (known !== text) this.#violate("the same changes", `node ${id} has others at ${index}`);
  }

  /** Checks a node as it was found at a start, or at the end. */
  checkAll(id: number, storage: NodeStorage): void {
    const { metadata, ops } = storage;
    const { index } = ops.applied;
    this.#compareMetadata(id, index, storage);
    const expected = [...this.#changeTexts.keys()]
      .filter((at) => at > metadata.changes.trimmedIndex && at <= index).sort((a, b) => a - b);
    const found: number[] = [];
    for (let after = metadata.changes.trimmedIndex;;) {
      const entries = metadata.changes.read(after);
      if (entries.length === 0) break;
      for (const { index, changes } of entries) {
        found.push(index);
        if (this.#changeTexts.get(index) === JSON.stringify(changes)) continue;
        this.#violate("the same changes", `node ${id} has others at ${index}`);
      }
      after = entries[entries.length - 1].index;
    }
    if (found.join() === expected.join()) return;
    this.#violate("no change is missing", `node ${id} has those of ${found}, not ${expected}`);
  }

  /** The changes that a node reports for an entry must be those that the reference has seen. */
  compareChanges(id: number, { index, changes }: Pick<EntryChanges, "index" | "changes">): void {
    const reported = reportedBy(changes);
    // A modelled database has one digit.
    const mayHaveChanged = this.#reference.changedBy(index);
    for (const key of mayHaveChanged) {
      if (reported.has(key) || reported.has(Number(key[0]))) continue;
      if (!this.#reference.isChangedBy(key, index)) continue;
      if (this.#reference.hasExpired(key, index)) continue;
      this.#violate(
        "the change feed lists exactly the changed keys",
        `node ${id} at ${index}: not ${key}`,
      );
    }
    for (const { kind, db, key } of changes) {
      const isModelled = db < 2 && key !== CHANCE_KEY && kind !== "flush";
      if (!isModelled || mayHaveChanged.has(`${db}/${key}`)) continue;
      if (this.#reference.hasExpired(`${db}/${key}`, index)) continue;
      this.#violate(
        "the change feed lists exactly the changed keys",
        `node ${id} at ${index}: ${db}/${key} has not`,
      );
    }
  }

  #compareMetadata(id: number, index: number, storage: NodeStorage): void {
    const removed = findRemovedTenantWithData(storage);
    if (removed !== undefined) {
      this.#violate("a removed tenant has no data", `node ${id} at ${index}: tenant ${removed}`);
    }
    const text = metadataText(storage);
    const known = this.#metadataTexts[index];
    if (known === undefined) this.#metadataTexts[index] = text;
    else if (known !== text) {
      this.#violate(
        "nodes have the same metadata",
        `node ${id} at ${index}: ${text}, not ${known}`,
      );
    }
  }
}

/** The changed keys as "db/key". The number of a database stands for its flush. */
function reportedBy(changes: EntryChanges["changes"]): Set<string | number> {
  return new Set(changes.map(({ kind, db, key }) => kind === "flush" ? db : `${db}/${key}`));
}

/** The smaller parts as text. Rows are sorted, because their row numbers may differ by node. */
function metadataText({ metadata, ops }: NodeStorage): string {
  const { users, settings, scripts, libraries, waiters, idempotency, pieces } = metadata;
  return JSON.stringify({
    keys: ops.databases().filter((db) => ops.size(db) > 0)
      .map((db) => [db, ops.size(db), ops.sizeWithExpiry(db)]),
    tenants: [...metadata.tenants.all].sort((a, b) => a.id - b.id),
    nextExpiryMs: ops.nextExpiryMs(),
    users: [...users.names].sort().map((name) => [name, users.find(name)]),
    settings: [...settings.names].sort().map((name) => [name, settings.find(name)]),
    scripts: scripts.rows.map(([, data, tenant]) => [data, tenant, scripts.usage(tenant)]),
    libraries: libraries.rows.map(([, data, tenant]) => `${tenant} ${data}`).sort(),
    waiters: waiters.rows.map(([, data]) => data),
    held: metadata.held.table.rows.map(([, data]) => data),
    remembered: idempotency.size,
    proxySessions: [...metadata.proxySessions.all].map((each) =>
      [each.id, each.attempt, each.tail, each.last, each.usedMs, each.pops.length].join()
    ).sort(),
    pieces: [...pieces.nodes].sort((a, b) => a - b),
  });
}
