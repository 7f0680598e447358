import type { Bytes } from "../../base/bytes.ts";

/** A member of a sorted set with its score. */
export interface ScoredMember {
  readonly name: Bytes;
  readonly score: number;
}

/** Compares two members of a sorted set: by score, then by bytes. */
export function compareScored(a: ScoredMember, b: ScoredMember): number {
  if (a.score !== b.score) return a.score < b.score ? -1 : 1;
  if (a.name === b.name) return 0;
  return a.name < b.name ? -1 : 1;
}
