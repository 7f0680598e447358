import type { Bytes } from "../base/bytes.ts";

/**
 * A key of a request and what the command does to it, by the flags of Redis's key specifications.
 */
export interface FoundKey {
  readonly key: Bytes;
  readonly flags: readonly string[];
}

// The flags of key specifications, for the usual ways in which a command uses a key.
export const READS = ["RO", "access"];
export const OVERWRITES = ["OW", "update"];
export const CHANGES = ["RW", "update"];
export const READS_AND_WRITES = ["RW", "access", "update"];
export const READS_AND_DELETES = ["RW", "access", "delete"];

/** The keys of a command that reads one key and may store its result at another. */
export function sourceAndTarget(source: Bytes, target: Bytes | undefined): readonly FoundKey[] {
  const read = { key: source, flags: READS };
  return target === undefined ? [read] : [read, { key: target, flags: OVERWRITES }];
}
