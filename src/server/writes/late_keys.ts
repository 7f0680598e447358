import type { Bytes } from "../../base/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import type { HashOperations } from "../../storage/collections/types.ts";
import { isInternal } from "../../storage/databases.ts";
import { NO_EXPIRY, type RedisOperations } from "../../storage/redis_operations.ts";
import { dueMs, type WallOffsets } from "../../storage/wall_offsets.ts";
import type { Writes } from "./writes.ts";
import { byteLimitAt } from "../../storage/groups.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";

/** `RETIME_NAME, database, key …`: recomputes absolute expiries by the current wall clock. */
export const RETIME_NAME = "\0retime";

/** The command RETIME_NAME in the state machine. */
export const RETIME: DataCommand = {
  name: "retime",
  arity: -3,
  path: "write",
  refusedOnReplica: false,
  run(context, [, db, ...keys]) {
    let bytesLeft = byteLimitAt(context.version, context.memoryBytes / 2);
    for (const key of keys) {
      bytesLeft -= retime(context, Number(db), key, bytesLeft);
      // Replicas get nothing, because the wall-clock time of the expiries has not changed.
      context.tenantEffects?.of(Number(db))?.replace(Number(db), key, []);
    }
    return keys.length;
  },
};

/**
 * Recomputes the expiries of a key and of its hash fields. Returns the size of the rewritten
 * fields. Fields beyond `bytesMax` keep their position in the expiry order.
 */
function retime(context: DataContext, db: number, key: Bytes, bytesMax: number): number {
  const { ops } = context;
  const record = ops.findWithoutUse(db, key);
  if (record === undefined) return 0;
  const expireAtMs = context.rebaseExpiry(record.expireAtMs);
  if (expireAtMs !== record.expireAtMs) ops.setExpiry(db, key, expireAtMs);
  if (record.type !== "hash") return 0;
  const hash = ops.edit(db, key, "hash");
  if (!hasExpiringFields(hash)) return 0;
  const changes: [name: Bytes, value: Bytes, atMs: number][] = [];
  let bytes = 0;
  for (const [name, field] of hash.entries()) {
    if (bytes >= bytesMax) break;
    const atMs = context.rebaseExpiry(field.expireAtMs);
    if (atMs === field.expireAtMs) continue;
    changes.push([name, field.value, atMs]);
    bytes += ITEM_BYTES + name.length + field.value.length;
  }
  for (const change of changes) hash.set(...change);
  return bytes;
}

export interface LateKeysOptions {
  readonly ops: RedisOperations;
  readonly writes: Writes;
  readonly clock: Clock;
  /** Asks for another turn of the loop, in which `propose` is called. */
  readonly schedule: () => void;
}

/** A new leader still scans for late keys for this long after the wall clock jumped forward. */
const SCAN_WINDOW_MS = 24 * 3_600_000;
/** How long one call of `propose` may scan. */
const STEP_MS = 1;
/** The number of keys to request in one step of the scan. */
const KEYS_PER_PAGE = 100;
/** The limit for the total length of the keys in one RETIME_NAME command. */
const BYTES_PER_ENTRY = 64 * 1024;

/**
 * Handles a forward jump of the wall clock, on the leader. A key with an absolute expiry (such as
 * EXAT) is then _late_: clients stop seeing it on time, but it keeps its old position in the expiry
 * order, so it would be deleted too late. The leader therefore scans the keys incrementally, and
 * proposes RETIME_NAME for the late ones.
 */
export class LateKeys {
  readonly #options: LateKeysOptions;
  #isLeader = false;
  /** The log time of the last forward jump for which the scan has finished. */
  #scannedJumpMs = 0;
  /** The log time of the forward jump for which the current scan was started. */
  #scanningJumpMs = 0;
  /** The databases that are left to check, the current one last. */
  #databases: number[] = [];
  #cursor = 0;
  #timer: Timer | undefined;

  constructor(options: LateKeysOptions) {
    this.#options = options;
  }

  /** This node's role has changed. */
  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
  }

  /** Checks some keys if the clock was put forward, and proposes new expiries for late ones. */
  propose(): void {
    const { ops, clock, schedule } = this.#options;
    const { wall: { forwardAtMs }, logTimeMs } = ops.applied;
    if (forwardAtMs === this.#scannedJumpMs || !this.#isLeader || this.#timer !== undefined) return;
    if (forwardAtMs !== this.#scanningJumpMs) {
      this.#databases = ops.databases().filter((db) => !isInternal(db)).reverse();
      this.#cursor = 0;
    }
    this.#scanningJumpMs = forwardAtMs;
    if (this.#databases.length === 0 || logTimeMs - forwardAtMs > SCAN_WINDOW_MS) {
      this.#scannedJumpMs = forwardAtMs;
      return;
    }
    const endMs = clock.monotonicMs() + STEP_MS;
    while (this.#databases.length > 0 && clock.monotonicMs() < endMs) {
      if (!this.#scanPage()) break;
    }
    this.#timer = clock.after(PROMPT_CHECK_MS, () => {
      this.#timer = undefined;
      schedule();
    });
  }

  /**
   * Scans one page of keys, and proposes RETIME_NAME for the late ones. Returns false if a
   * proposal was refused. The same page is then scanned again.
   */
  #scanPage(): boolean {
    const { ops, writes } = this.#options;
    const db = this.#databases.at(-1)!;
    const page = ops.size(db) + ops.sizeWithExpiry(db) === 0
      ? { cursor: 0, keys: [] }
      : ops.scan(db, this.#cursor, KEYS_PER_PAGE);
    const late = page.keys.filter((key) => key.length <= BYTES_PER_ENTRY && isLate(ops, db, key));
    while (late.length > 0) {
      const fitting = firstKeysWithin(late, BYTES_PER_ENTRY);
      if (!writes.proposeOwn([RETIME_NAME, String(db), ...fitting])) return false;
      late.splice(0, fitting.length);
    }
    this.#cursor = page.cursor;
    if (page.cursor === 0) this.#databases.pop();
    return true;
  }
}

/** The first keys whose names together have at most `bytesMax`. */
function firstKeysWithin(keys: readonly Bytes[], bytesMax: number): Bytes[] {
  const first: Bytes[] = [];
  let bytes = 0;
  for (const key of keys) {
    bytes += key.length;
    if (bytes > bytesMax) break;
    first.push(key);
  }
  return first;
}

/** Whether a key, or a field of a hash, is due before its position in the expiry order. */
function isLate(ops: RedisOperations, db: number, key: Bytes): boolean {
  const record = ops.findWithoutUse(db, key);
  if (record === undefined) return false;
  const { wall } = ops.applied;
  if (isDueEarlier(wall, record.expireAtMs)) return true;
  if (record.type !== "hash") return false;
  const hash = ops.collection(db, key, "hash");
  if (hash === undefined || !hasExpiringFields(hash)) return false;
  for (const [, { expireAtMs }] of hash.entries()) if (isDueEarlier(wall, expireAtMs)) return true;
  return false;
}

function hasExpiringFields(hash: HashOperations): boolean {
  return hash.expired(/* timeMs */ Infinity, /* limit */ 1).length > 0;
}

function isDueEarlier(wall: WallOffsets, expireAtMs: number): boolean {
  return expireAtMs !== NO_EXPIRY && dueMs(wall, expireAtMs) < Math.floor(expireAtMs);
}
