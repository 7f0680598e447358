import type { Bytes } from "../base/bytes.ts";
import { SINCE } from "../state_versions.ts";

/**
 * Clients choose the length of names, so every operation that reads a group of names limits its
 * bytes as well as its count. The name that reaches the limit is included in the group, so no group
 * is empty. The replies and effects of logged commands depend on these numbers, so changing one
 * requires a new state machine version.
 */

/**
 * The byte limit for one read of state.db, and for the names of the keys or fields that one log
 * entry expires.
 */
export const GROUP_BYTES: number = 1024 * 1024;
/** The byte limit for the names in one page of SCAN and its relatives. */
export const SCAN_BYTES: number = 4 * GROUP_BYTES;
/** For names up to this length, limiting the count is enough. */
export const SHORT_NAME_BYTES = 1024;
/** Longer strings are charged as memory even in commands that otherwise only count strings. */
export const UNCOUNTED_BYTES = 256;

interface HasKey {
  readonly key: Bytes;
}

/** Returns the limit `bytes`, or Infinity in state machine versions without these limits. */
export function byteLimitAt(version: number, bytes: number): number {
  return version < SINCE.groupsByBytes ? Infinity : bytes;
}

export function nameBytes(group: readonly HasKey[]): number {
  let bytes = 0;
  for (let at = 0; at < group.length; at++) bytes += group[at].key.length;
  return bytes;
}

/** Whether a group has reached `count` or GROUP_BYTES, so that more may follow. */
export function isGroupFull(group: readonly HasKey[], count: number): boolean {
  return group.length >= count || nameBytes(group) >= GROUP_BYTES;
}

/** The first items, up to and including the item at which their sizes reach `bytesMax`. */
export function firstGroup<T>(
  items: Iterable<T>,
  sizeOf: (item: T) => number,
  bytesMax: number = GROUP_BYTES,
): T[] {
  const group: T[] = [];
  for (const item of items) {
    group.push(item);
    bytesMax -= sizeOf(item);
    if (bytesMax <= 0) break;
  }
  return group;
}
