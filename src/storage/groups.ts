import type { Bytes } from "../base/bytes.ts";
import { SINCE } from "../state_versions.ts";

/*
 * Clients choose the length of names, so whatever takes a number of them has a limit in bytes too.
 * The name that reaches the limit is the last one of its group, so no group is empty. Replies and
 * effects of logged commands depend on these numbers: a change needs a new version.
 */

/** The limit for one read of state.db, and for the keys or fields that one entry expires. */
export const GROUP_BYTES: number = 1024 * 1024;
/** The limit for a page of SCAN and its relatives. */
export const SCAN_BYTES: number = 4 * GROUP_BYTES;
/** For names up to this length, a limit of their number is enough. */
export const SHORT_NAME_BYTES = 1024;
/** Longer strings count as memory in commands that otherwise count only their number. */
export const UNCOUNTED_BYTES = 256;

interface Named {
  readonly key: Bytes;
}

/** One of these limits, in a version of the state machine. */
export function limitAt(version: number, bytes: number): number {
  return version < SINCE.groupsByBytes ? Infinity : bytes;
}

export function nameBytes(group: readonly Named[]): number {
  let bytes = 0;
  for (let at = 0; at < group.length; at++) bytes += group[at].key.length;
  return bytes;
}

/** Whether a group has reached `count` or GROUP_BYTES, so that more may follow. */
export function isFull(group: readonly Named[], count: number): boolean {
  return group.length >= count || nameBytes(group) >= GROUP_BYTES;
}

/** The first items, up to the one with which they reach `bytesMax`. */
export function firstGroup<T>(
  items: Iterable<T>,
  sizeOf: (item: T) => number,
  bytesMax: number = GROUP_BYTES,
): T[] {
  const group: T[] = [];
  for (const item of items) {
    group.push(item);
    if ((bytesMax -= sizeOf(item)) <= 0) break;
  }
  return group;
}
