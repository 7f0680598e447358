import { ByteWriter } from "../../base/byte_writer.ts";
import type { Buffer, Bytes } from "../../base/bytes.ts";
import { readWord } from "../../base/fixed_integers.ts";
import { WIDE_DATABASE } from "../databases.ts";

/**
 * What happened to a key ("expired": its time to live ended) or to a whole database ("flush":
 * emptied, "swap": exchanged with another one).
 */
export type ChangeKind = "set" | "del" | "expired" | "flush" | "swap";

/**
 * Changes that leave a key's value as it is. "aside": a stream's consumer groups changed. "wake":
 * clients blocked on the key must check it again.
 */
export type SignalKind = "aside" | "wake";

export type TouchKind = ChangeKind | SignalKind;

export function isSignalOnly(kind: TouchKind): kind is SignalKind {
  return kind === "aside" || kind === "wake";
}

export interface Change {
  readonly kind: ChangeKind;
  readonly db: number;
  /** The command that made the change, in lower case. "" when no command did. */
  readonly command: Bytes;
  /** The key. For "swap" the id of the other database, for "flush" "". */
  readonly key: Bytes;
}

/** The changes of one log entry. */
export interface EntryChanges {
  /** The log index of the entry. */
  readonly index: number;
  /** The entry's log time, Unix milliseconds. */
  readonly timeMs: number;
  readonly changes: readonly Change[];
}

const KINDS: readonly ChangeKind[] = ["set", "del", "expired", "flush", "swap"];
/** A buffer for an entry's changes is reused for the next entry if it has at most this size. */
export const REUSED_BUFFER_BYTES: number = 64 * 1024;
/** The maximum encoded size of a change, besides its command name and key. */
const HEADER_BYTES_MAX = 11;
/** Up to this many changes of a command are deduplicated pairwise. More use a Set. */
const PAIRWISE_CHANGES_MAX = 16;
/** The estimated memory of a recorded change besides its key. */
const TOUCH_BYTES = 48;
/** When a command's recorded changes take this much memory, the superseded ones are dropped. */
const TOUCHED_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Collects the changes of one log entry, each key once per command. A change is stored as `kind u8,
 * db u8, command length u8, command, key length u32, key`; for the id see WIDE_DATABASE.
 */
export class ChangeRecorder {
  /** The changes of the running command are the first `#count` of these. */
  #kinds: ChangeKind[] = [];
  #dbs: number[] = [];
  #keys: Bytes[] = [];
  /** The number of calls of `touch` since the start. */
  touchCount = 0;
  #count = 0;
  /** The bytes that may still be recorded before `#dropSuperseded` runs. */
  #bytesLeft = TOUCHED_BYTES_MAX;
  /** A cheap hash of each key. Comparing numbers is several times as fast as comparing keys. */
  readonly #keyHashes = new Int32Array(PAIRWISE_CHANGES_MAX);
  readonly #data = new ByteWriter(REUSED_BUFFER_BYTES);
  /** Called for each change as it happens. Undefined when no listener is needed. */
  listener: ((kind: TouchKind, db: number, key: Bytes) => void) | undefined;
  /** Reports the allocations for changes that are recorded or read. */
  onAllocate: (bytes: number) => void = () => {};

  /** Records a change of the running command. Only `listener` can tell a signal from a "set". */
  touch(touchKind: TouchKind, db: number, key: Bytes): void {
    this.touchCount++;
    if (this.listener !== undefined) this.listener(touchKind, db, key);
    const kind = isSignalOnly(touchKind) ? "set" : touchKind;
    const last = this.#count - 1;
    const isSameKey = last >= 0 && this.#keys[last] === key && this.#dbs[last] === db;
    if (isSameKey && !affectsWholeDatabase(this.#kinds[last]) && !affectsWholeDatabase(kind)) {
      this.#kinds[last] = kind;
      return;
    }
    const at = this.#count++;
    this.#kinds[at] = kind;
    this.#dbs[at] = db;
    this.#keys[at] = key;
    this.#bytesLeft -= TOUCH_BYTES + key.length;
    if (this.#bytesLeft < 0) this.#dropSuperseded();
  }

  /**
   * Drops superseded changes, because a command may alternate between a few keys a million times,
   * each time with a new copy of the name.
   */
  #dropSuperseded(): void {
    const isLastChange = this.#findLastChanges();
    const isLast = (_: unknown, at: number) => isLastChange[at] === 1;
    this.#kinds = this.#kinds.filter(isLast);
    this.#dbs = this.#dbs.filter(isLast);
    this.#keys = this.#keys.filter(isLast);
    this.#count = this.#keys.length;
    // Allow more bytes for each change that stays, so that the passes over them are amortized.
    this.#bytesLeft = this.#keys.reduce(
      (sum, { length }) => sum + TOUCH_BYTES + length / 2,
      TOUCHED_BYTES_MAX,
    );
  }

  /**
   * Encodes the changes since the last call as changes of the command `name`. Only the last change
   * of each key is kept, and these stay in order.
   */
  endCommand(name: Bytes): void {
    const count = this.#count;
    if (count === 0) return;
    const isLastChange = count > PAIRWISE_CHANGES_MAX ? this.#findLastChanges() : undefined;
    if (count > 1 && isLastChange === undefined) {
      for (let at = 0; at < count; at++) this.#keyHashes[at] = cheapHashOf(this.#keys[at]);
    }
    const data = this.#data;
    let bytes = 0;
    for (let at = 0; at < count; at++) {
      if (isLastChange?.[at] !== 0) bytes += HEADER_BYTES_MAX + name.length + this.#keys[at].length;
    }
    if (bytes > REUSED_BUFFER_BYTES) {
      this.onAllocate(bytes);
      data.reserve(bytes);
    }
    for (let at = 0; at < count; at++) {
      const isSuperseded = isLastChange ? isLastChange[at] === 0 : this.#isSuperseded(at);
      if (isSuperseded) continue;
      data.uint8(KINDS.indexOf(this.#kinds[at]));
      const db = this.#dbs[at];
      data.uint8(Math.min(db, WIDE_DATABASE));
      if (db >= WIDE_DATABASE) data.uint32(db);
      data.uint8(name.length);
      data.bytes(name);
      data.lengthPrefixed(this.#keys[at]);
    }
    this.#reset();
  }

  /** Whether a later change of the command replaces this one. */
  #isSuperseded(at: number): boolean {
    for (let later = at + 1; later < this.#count; later++) {
      if (this.#keyHashes[later] !== this.#keyHashes[at]) continue;
      if (this.#keys[later] !== this.#keys[at]) continue;
      if (this.#subjectOf(later) === this.#subjectOf(at)) return true;
    }
    return false;
  }

  /** Returns a flag for each change: 1 unless a later change supersedes it. */
  #findLastChanges(): Uint8Array {
    const isLastChange = new Uint8Array(this.#count);
    const keysBySubject: Record<number, Set<Bytes>> = {};
    for (let at = this.#count - 1; at >= 0; at--) {
      const keys = keysBySubject[this.#subjectOf(at)] ??= new Set();
      const { size } = keys;
      keys.add(this.#keys[at]);
      isLastChange[at] = keys.size > size ? 1 : 0;
    }
    return isLastChange;
  }

  /** A number that identifies the database and the class of a change: key, flush or swap. */
  #subjectOf(at: number): number {
    const kind = this.#kinds[at];
    return this.#dbs[at] * KINDS.length + (affectsWholeDatabase(kind) ? KINDS.indexOf(kind) : 0);
  }

  #reset(): void {
    this.#count = 0;
    this.#bytesLeft = TOUCHED_BYTES_MAX;
    if (this.#keys.length <= PAIRWISE_CHANGES_MAX) return;
    this.#kinds = [];
    this.#dbs = [];
    this.#keys = [];
  }

  /**
   * The encoded changes since the last call. A result of up to REUSED_BUFFER_BYTES is later
   * overwritten.
   */
  take(): Buffer {
    this.#reset();
    // Release the keys, which may be long.
    this.#keys.fill("");
    return this.#data.detach();
  }
}

/** Decodes the changes that `take` returned. */
export function decodeChanges(data: Bytes): Change[] {
  const changes: Change[] = [];
  for (let at = 0; at < data.length;) {
    const kind = KINDS[data.charCodeAt(at)];
    let db = data.charCodeAt(at + 1);
    if (db === WIDE_DATABASE) {
      db = readWord(data, at + 2);
      at += 4;
    }
    const commandEnd = at + 3 + data.charCodeAt(at + 2);
    const command = data.slice(at + 3, commandEnd);
    const keyStart = commandEnd + 4;
    const keyEnd = keyStart + readWord(data, commandEnd);
    changes.push({ kind, db, command, key: data.slice(keyStart, keyEnd) });
    at = keyEnd;
  }
  return changes;
}

/** Hashes the last two bytes, because the keys of a command tend to differ at the end. */
function cheapHashOf(key: Bytes): number {
  const { length } = key;
  return length < 2 ? 0 : key.charCodeAt(length - 1) | key.charCodeAt(length - 2) << 8;
}

function affectsWholeDatabase(kind: ChangeKind): boolean {
  return kind === "flush" || kind === "swap";
}
