import type { Collection } from "./collection.ts";
import type { ChangedRows } from "./element_changes.ts";

/** A collection in memory is copied in SQL only if at most one element in so many has changed. */
const ELEMENTS_PER_CHANGE = 4;

/**
 * The rows in SQL that a new collection has from another one. The next flush copies them within
 * SQL, before it writes any changed element. Until then, the other collection's rows are read.
 */
export interface CopiedRows {
  /** The owner of the rows to copy, and the number of their table among those of the type. */
  readonly from: number;
  readonly table: number;
  /** The index of the entry that made the copy. The first committed state with it has the rows. */
  readonly since: number;
  /** The most rows that there are to copy. */
  readonly rowsMax: number;
  /** Whether a flush has taken the copy. */
  isTaken: boolean;
  /** Whether this connection's open transaction has copied the rows. */
  isWritten: boolean;
}

/** Runs queries with the owner that has a collection's rows. All see the same committed state. */
export type ReadRows = <T>(read: (owner: number) => T) => T;

/**
 * The rows of one table that a copy of `source` can share; undefined if it must read them. `copied`
 * and `overlays` are what the source itself has from another one, and its unwritten changes.
 */
export function rowsToShare(
  source: Collection,
  table: number,
  copied: CopiedRows | undefined,
  overlays: readonly (ChangedRows | undefined)[],
): CopiedRows | undefined {
  const { elementCount, host: { entry, copiedAbove } } = source;
  if (entry === 0 || elementCount <= copiedAbove || copied?.isTaken) return undefined;
  if (!source.hasRows && copied === undefined) return undefined;
  let changes = 0;
  for (const rows of overlays) changes += rows?.size ?? 0;
  if (changes * ELEMENTS_PER_CHANGE > elementCount && !source.isSparse) return undefined;
  const from = copied?.from ?? source.owner;
  const rowsMax = elementCount + changes;
  return { from, table, since: entry, rowsMax, isTaken: false, isWritten: false };
}
