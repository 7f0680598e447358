import type { Bytes } from "../../../base/bytes.ts";
import { PrefixIndex } from "../../../base/prefix_index.ts";
import { scopedName } from "../../../storage/databases.ts";
import type { Session } from "../../clients/session.ts";

/** A prefix of a client, and the keys that begin with it. */
export interface PrefixMatch<Key> {
  readonly session: Session;
  readonly keys: readonly Key[];
  readonly rank: number;
}

/** The prefixes of CLIENT TRACKING BCAST, as scoped names. */
export class TrackedPrefixes {
  /** The clients of each prefix. Their ranks rise in the order in which they were added. */
  readonly #clients = new Map<Bytes, Map<Session, number>>();
  readonly #index = new PrefixIndex<Bytes>();
  #lastRank = 0;

  /** The number of different prefixes. */
  get size(): number {
    return this.#clients.size;
  }

  add(session: Session, name: Bytes): void {
    const prefix = scopedName(session.tenantId, name);
    const clients = this.#clients.getOrInsertComputed(prefix, () => new Map());
    if (!clients.has(session)) clients.set(session, ++this.#lastRank);
    this.#index.add(prefix, prefix);
  }

  delete(session: Session, name: Bytes): void {
    const prefix = scopedName(session.tenantId, name);
    const clients = this.#clients.get(prefix);
    if (!clients?.delete(session) || clients.size > 0) return;
    this.#clients.delete(prefix);
    this.#index.delete(prefix, prefix);
  }

  /** The prefixes that match any of these keys, in the order in which clients added them. */
  match<Key extends { readonly scoped: Bytes }>(keys: readonly Key[]): PrefixMatch<Key>[] {
    const byPrefix = new Map<Bytes, Key[]>();
    for (const key of keys) {
      for (const prefix of this.#index.find(key.scoped)) {
        const prefixKeys = byPrefix.get(prefix);
        if (prefixKeys === undefined) byPrefix.set(prefix, [key]);
        else prefixKeys.push(key);
      }
    }
    const matches: PrefixMatch<Key>[] = [];
    for (const [prefix, keys] of byPrefix) {
      for (const [session, rank] of this.#clients.get(prefix)!) {
        matches.push({ session, keys, rank });
      }
    }
    return matches.sort((a, b) => a.rank - b.rank);
  }
}
