import { pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import { SINCE } from "../../state_versions.ts";
import type { RedisOperations } from "../redis_operations.ts";
import type { Gaps } from "./key_pages.ts";
import type { Keyspace } from "./keyspace.ts";

/** The number of keys in the page from which a random key is chosen. */
const KEYS_PER_PAGE = 64;
/** Examining this many ids is as much work as listing one key. */
const IDS_PER_KEY = 16;
/** The maximum number of draws. A draw is repeated if it finds a key that this shard hides. */
const ATTEMPTS = 8;

/** Picks a key of a database by `random`, the same on every node. */
export function randomKeyOf(
  ops: RedisOperations,
  db: number,
  random: number,
  keyspace: Keyspace,
): Bytes | undefined {
  const { version } = ops.applied;
  const { lastId } = keyspace.created;
  const size = ops.size(db);
  if (version < SINCE.randomKeyByPosition) return legacyRandomKey(ops, db, random, lastId);
  if (version >= SINCE.sparseIds && size > KEYS_PER_PAGE) {
    const prng = new Prng(random * 2 ** 32);
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const { id, examinedKeys } = randomId(keyspace, () => prng.next());
      ops.work.countListedKeys(db, Math.ceil(examinedKeys / IDS_PER_KEY), size);
      const [found] = ops.page(db, { before: id + 1, count: 1, gapsMax: Infinity }).found;
      if (found !== undefined) return found.key;
    }
  }
  return keyOfPage(ops, db, random, lastId);
}

/**
 * All keys are equally likely if they fit on one page. Otherwise the key is chosen from the page
 * before a random id, so keys next to a gap of deleted ids are more likely.
 */
function keyOfPage(
  ops: RedisOperations,
  db: number,
  random: number,
  lastId: number,
): Bytes | undefined {
  const page = { count: KEYS_PER_PAGE, gapsMax: Infinity };
  const isSmall = ops.size(db) <= KEYS_PER_PAGE;
  // The integer part of `scaled` picks the page, and its fraction picks a key of the page. The
  // `+ 2` is because ids count from 1 and `before` is exclusive.
  let scaled = isSmall ? lastId + random : random * lastId;
  let { found, next } = ops.page(db, { ...page, before: Math.floor(scaled) + 2 });
  // Even a few long names may not fit on one page.
  if (isSmall && next !== 0 && ops.applied.version >= SINCE.groupsByBytes) {
    scaled = random * lastId;
    ({ found } = ops.page(db, { ...page, before: Math.floor(scaled) + 2 }));
  }
  // A page may have only hidden keys.
  for (let before = Infinity; found.length === 0 && before !== 0 && ops.size(db) > 0;) {
    ({ found, next: before } = ops.page(db, { ...page, before }));
  }
  return found[Math.floor((scaled % 1) * found.length)]?.key;
}

/**
 * RANDOMKEY of the first release. Its result depends on what the node has flushed. Keys have the
 * same probability if all fit on one page. Otherwise the key is from a page that starts at a random
 * id, which takes O(log n). Keys after a gap of deleted ones are more likely then.
 */
function legacyRandomKey(
  ops: RedisOperations,
  db: number,
  random: number,
  lastId: number,
): Bytes | undefined {
  if (ops.size(db) === 0) return undefined;
  const scaled = random * lastId;
  let cursor = ops.size(db) <= KEYS_PER_PAGE ? 0 : Math.floor(scaled);
  const fraction = cursor === 0 ? random : scaled - cursor;
  const found: Bytes[] = [];
  do {
    const page = ops.scan(db, cursor, KEYS_PER_PAGE);
    pushAll(found, page.keys);
    cursor = page.cursor;
  } while (found.length === 0 || (ops.size(db) <= KEYS_PER_PAGE && cursor !== 0));
  return found[Math.floor(fraction * found.length)];
}

/** The maximum number of draws. Each miss shrinks a gap by a factor of e on average. */
const DRAWS = 24;
/** If all draws miss, a key is chosen among this many keys below the last miss. */
const NEIGHBORS = 4096;

interface DrawnId {
  readonly id: number;
  /** How many keys were examined to find it. */
  readonly examinedKeys: number;
}

/**
 * The id of a random key, the same on every node. The keyspace must not be empty. `gaps`: as in
 * `KeyPages.ids`.
 *
 * This is rejection sampling: it draws ids until one is in use, which gives each key the same
 * probability. A miss excludes the unused ids down to the next key from later draws. If the ids are
 * so sparse that all draws miss, it chooses among the keys below the last miss, wrapping around
 * from the oldest key to the newest.
 */
export function randomId(
  { pages, keys, created }: Keyspace,
  random: () => number,
  gaps?: Gaps,
): DrawnId {
  const randomBelow = (count: number) => Math.floor(random() * count);
  const ranges = [{ from: 1, count: created.lastId }];
  let candidateCount = created.lastId;
  let lastMissedId = 0;
  for (let draw = 1; draw <= DRAWS; draw++) {
    let at = 0;
    let offset = randomBelow(candidateCount);
    while (offset >= ranges[at].count) offset -= ranges[at++].count;
    const { from, count } = ranges[at];
    const id = from + offset;
    const [nextUsedId = from - 1] = pages.ids({ before: id + 1, from, count: 1 }, gaps);
    if (nextUsedId === id) return { id, examinedKeys: draw };
    ranges[at].count = nextUsedId + 1 - from;
    ranges.push({ from: id + 1, count: count - offset - 1 });
    candidateCount -= id - nextUsedId;
    lastMissedId = id;
  }
  const examinedKeys = 1 + randomBelow(Math.min(keys, NEIGHBORS));
  let ids = pages.ids({ before: lastMissedId, from: 1, count: examinedKeys }, gaps);
  if (ids.length < examinedKeys) {
    ids = pages.ids({ before: Infinity, from: 1, count: examinedKeys - ids.length }, gaps);
  }
  return { id: ids[ids.length - 1], examinedKeys };
}
