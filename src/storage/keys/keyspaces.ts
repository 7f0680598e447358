import type { Bytes } from "../../base/bytes.ts";
import { type KeyName, NO_EXPIRY } from "../redis_operations.ts";
import type { KeyPages } from "./key_pages.ts";
import type { Keyspace } from "./keyspace.ts";

const KEYS_PER_PAGE = 256;

/* Functions over all databases. The index of a keyspace is its database number. */

/** The earliest expiry of any key or element, or NO_EXPIRY. */
export function nextExpiryMsOf(keyspaces: readonly Keyspace[]): number {
  let next = NO_EXPIRY;
  for (const keyspace of keyspaces) {
    if (keyspace.due > 0) next = Math.min(next, keyspace.nextExpiryMs());
  }
  return next;
}

/** Up to `limit` keys due by `timeMs`: the earliest first, then by database and creation. */
export function expiredOf(
  keyspaces: readonly Keyspace[],
  timeMs: number,
  limit: number,
): readonly KeyName[] {
  const due: { db: number; key: Bytes; id: number; dueAtMs: number }[] = [];
  for (let db = 0; db < keyspaces.length; db++) {
    for (const { key, id, dueAtMs } of keyspaces[db].expired(timeMs, limit)) {
      due.push({ db, key, id, dueAtMs });
    }
  }
  due.sort((a, b) => a.dueAtMs - b.dueAtMs || a.db - b.db || a.id - b.id);
  return due.slice(0, limit).map(({ db, key }) => ({ db, key }));
}

/** The keys of one database, in stored order. */
export function* namesIn(pages: KeyPages): Iterable<Bytes> {
  let cursor = 0;
  do {
    const page = pages.up(cursor, KEYS_PER_PAGE);
    yield* page.keys;
    cursor = page.cursor;
  } while (cursor !== 0);
}
