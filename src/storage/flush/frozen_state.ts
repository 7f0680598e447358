import type { CachedKey } from "../keys/cached_key.ts";
import type { Keyspace } from "../keys/keyspace.ts";
import type { OwnerPurge } from "../keys/ledger.ts";
import type { AppliedState } from "../redis_operations.ts";
import type { StoredDatabase } from "./tables.ts";
import type { KeyType } from "../types.ts";
import type { CollectionChanges } from "../collections/unwritten_rows.ts";

/** The state as of one applied index. One transaction writes it. */
export interface FrozenState {
  readonly applied: Readonly<AppliedState>;
  readonly version: number;
  /** The rows of `database`, by database number. */
  readonly databases: readonly StoredDatabase[];
  /** The dirty records of each database. */
  readonly parts: readonly FrozenPart[];
  readonly elements: readonly FrozenElements[];
  /** Slots of flushed databases, whose rows are to be deleted from this state on. */
  readonly purges: readonly number[];
  readonly ownerPurges: readonly OwnerPurge[];
}

export interface FrozenPart {
  readonly keyspace: Keyspace;
  readonly records: readonly CachedKey[];
}

/** The changed elements of one collection. */
export interface FrozenElements extends CollectionChanges {
  readonly type: KeyType;
  readonly owner: number;
  readonly collection: FrozenCollection;
}

/** A collection whose changes are being written. */
export interface FrozenCollection {
  /** The present owner of its rows; another one, or 0, if its key has gone meanwhile. */
  readonly owner: number;
  readonly keyspace: { readonly isDead: boolean } | undefined;
  /** Called when the changes are durable. */
  settled(): void;
}

/** Whether a key still has this collection. */
export function isThere({ collection, owner }: FrozenElements): boolean {
  return collection.owner === owner && collection.keyspace?.isDead === false;
}
