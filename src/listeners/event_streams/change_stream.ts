import { type Bytes, toBuffer, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import type { Change, EntryChanges } from "../../server/features/monitoring/change_feed.ts";
import { databaseNumber } from "../../server/features/tenants/ids.ts";
import { CHUNK_CHARS, type EventSource, lastEvent } from "./event_stream.ts";
import { type ChangeSource, HttpProblem, notWithShards } from "../http/types.ts";

/** The position of a reader, which has received all changes before the entry `index`. */
export interface ChangeCursor {
  /** The entry's position as clients see it. `timelines` converts it to and from a log index. */
  readonly index: number;
  /** How many changes of the entry `index` the reader has received; Infinity: all of them. */
  readonly seen: number;
}

/** The changes that a reader receives. */
export interface ChangeFilter {
  readonly prefix: Bytes;
  /** Whether the reader sees the database with this id. */
  readonly sees: (db: number) => boolean;
}

export interface ChangeStreamOwner {
  readonly onClose: () => void;
  /** Announces an allocation. Returns whether the process has enough memory for it. */
  readonly hasSpace: (bytes: number) => boolean;
  /** Whether a proxy may move the stream to another node. */
  readonly isMovable?: boolean;
}

export const NO_FEED: HttpProblem = notWithShards(
  "The change feed",
  "subscribe to the keyspace notifications of each shard",
);

/**
 * Parses an event ID or the parameter `since`. `INDEX` means after this entry, `INDEX-N` after its
 * change N, counted from 0. Undefined for any other text.
 */
export function parseCursor(text: string): ChangeCursor | undefined {
  const match = /^(\d{1,15})(?:-(\d{1,9}))?$/.exec(text);
  if (match === null) return undefined;
  const [, index, change] = match;
  return { index: Number(index), seen: change === undefined ? Infinity : Number(change) + 1 };
}

/** The position of a reader that a proxy has moved here: the inverse of `ChangeStream.cursor`. */
export function movedCursor({ position, ordinal }: MessageCursor): ChangeCursor {
  return { index: position, seen: ordinal === Number.MAX_SAFE_INTEGER ? Infinity : ordinal };
}

/**
 * Returns the error if the cursor's entry is lost, or changes after it have been trimmed; otherwise
 * undefined. Changes up to the entry `replacedAt` count as trimmed.
 */
export function goneProblem(
  changes: ChangeSource,
  cursor: ChangeCursor,
  replacedAt = 0,
): HttpProblem | undefined {
  const trimmedIndex = Math.max(changes.trimmedIndex, replacedAt);
  const index = changes.timelines.indexOf(cursor.index);
  // A reader that is within an entry still needs that entry.
  const indexMin = cursor.seen === Infinity ? trimmedIndex : trimmedIndex + 1;
  if (index !== undefined && index >= indexMin) return undefined;
  const oldest = changes.timelines.positionOf(trimmedIndex + 1);
  const text = index === undefined
    ? `ERR index ${cursor.index} was lost in a crash or a restore: read the data again`
    : `ERR the changes before index ${oldest} are gone`;
  return new HttpProblem(410, text, { members: { oldest } });
}

/** Streams the changes after a cursor, then new ones, as far as they pass a filter. */
export class ChangeStream implements EventSource {
  isOver = false;
  isDropped = false;
  readonly cursor: EventSource["cursor"];
  readonly #changes: ChangeSource;
  readonly #filter: ChangeFilter;
  readonly #owner: ChangeStreamOwner;
  #cursor: ChangeCursor;
  #hasSentOpening = false;

  constructor(
    changes: ChangeSource,
    cursor: ChangeCursor,
    filter: ChangeFilter,
    owner: ChangeStreamOwner,
  ) {
    this.#changes = changes;
    this.#cursor = cursor;
    this.#filter = filter;
    this.#owner = owner;
    if (!owner.isMovable) return;
    this.cursor = () => {
      const { index, seen } = this.#cursor;
      return { position: index, ordinal: Math.min(seen, Number.MAX_SAFE_INTEGER), published: [] };
    };
  }

  next(): string {
    // The ID lets a reader resume that has received no event yet.
    let text = this.#hasSentOpening ? "" : this.#commentWithId("changes");
    this.#hasSentOpening = true;
    if (this.#changes.isSharded) {
      this.isOver = true;
      // The id resets the reader's position, as another shard's log may be the one that remains.
      return `${text}id: 0\n${droppedEvent(NO_FEED.text.slice("ERR ".length))}`;
    }
    for (;;) {
      const index = this.#changes.timelines.indexOf(this.#cursor.index);
      const gone = goneProblem(this.#changes, this.#cursor);
      if (gone !== undefined) {
        this.isOver = this.isDropped = true;
        const cause = index === undefined ? "" : "too slow: ";
        return text + droppedEvent(cause + gone.text.slice("ERR ".length), gone.members);
      }
      const lastCompleteIndex = this.#cursor.seen === Infinity ? index! : index! - 1;
      const entries = this.#changes.read(lastCompleteIndex);
      if (entries.length === 0) return text;
      for (const entry of entries) {
        text += this.#eventsOf(entry);
        if (text.length >= CHUNK_CHARS || this.isOver) return text;
      }
    }
  }

  heartbeat(): string {
    return this.#commentWithId("heartbeat");
  }

  /** An ID without data moves the position of a reader that waits for a rare key. */
  #commentWithId(comment: string): string {
    const { index, seen } = this.#cursor;
    return seen === Infinity ? `: ${comment}\nid: ${index}\n\n` : `: ${comment}\n\n`;
  }

  dropAsTooSlow(): string {
    this.isOver = this.isDropped = true;
    return droppedEvent("too slow: nothing was read for a while");
  }

  lastEvents(reason: string): string {
    return lastEvent("end", reason);
  }

  close(): void {
    this.#owner.onClose();
  }

  /** The next events of an entry, up to about `CHUNK_CHARS`. */
  #eventsOf(entry: EntryChanges): string {
    const { changes } = entry;
    const position = this.#changes.timelines.positionOf(entry.index);
    const shared = sharedEvents(entry, position);
    let text = "";
    let at = position === this.#cursor.index ? this.#cursor.seen : 0;
    for (; at < changes.length && text.length < CHUNK_CHARS; at++) {
      if (!passesFilter(changes[at], this.#filter)) continue;
      const { key } = changes[at];
      if (key.length >= LONG_KEY_BYTES && !this.#owner.hasSpace(conversionBytes(key))) {
        this.isOver = this.isDropped = true;
        text += droppedEvent("a key is too large for the free memory of this node");
        break;
      }
      const isShared = at < SHARED_MAX.events && key.length <= SHARED_MAX.keyBytes;
      if (isShared) shared[at] ??= eventOf(entry, position, at);
      text += isShared ? shared[at] : eventOf(entry, position, at);
    }
    this.#cursor = { index: position, seen: at < changes.length ? at : Infinity };
    return text;
  }
}

/** From this key size on, free memory is checked before the key's event is formatted. */
const LONG_KEY_BYTES = 256 * 1024;
/**
 * The first `events` events of an entry are formatted once for all readers, if their keys are
 * short.
 */
const SHARED_MAX = { events: 4096, keyBytes: 256 } as const;

/**
 * The memory needed to format a key as an event. A byte may become six characters of two bytes
 * each, and the text is copied several times.
 */
function conversionBytes(key: Bytes): number {
  return key.length * (/[^ -~]/.test(key) ? 60 : 8);
}

/** The formatted events by entry. Up-to-date readers all need the same entries. */
const EVENT_CACHE = new WeakMap<EntryChanges, { index: number; events: string[] }>();

/**
 * The cached events of an entry at position `index`. A late report of lost writes changes the
 * position, which invalidates the cache.
 */
function sharedEvents(entry: EntryChanges, index: number): string[] {
  if (EVENT_CACHE.get(entry)?.index !== index) EVENT_CACHE.set(entry, { index, events: [] });
  return EVENT_CACHE.get(entry)!.events;
}

function eventOf({ timeMs, changes }: EntryChanges, position: number, at: number): string {
  const id = at === changes.length - 1 ? `${position}` : `${position}-${at}`;
  return `id: ${id}\ndata: ${changeJson(position, timeMs, changes[at])}\n\n`;
}

/** A change of a whole database concerns every prefix. A swap's `key` is the other database. */
function passesFilter({ db, kind, key }: Change, { prefix, sees }: ChangeFilter): boolean {
  if (kind === "swap") return sees(db) || sees(Number(key));
  return sees(db) && (kind === "flush" || key.startsWith(prefix));
}

/** `{"index":7,"time":1769860800000,"db":0,"kind":"set","command":"incr","key":"visits"}` */
function changeJson(index: number, timeMs: number, change: Change): string {
  const { kind, command, key } = change;
  const db = databaseNumber(change.db);
  const head = { index, time: timeMs, db, kind, ...(command === "" ? {} : { command }) };
  if (kind === "flush") return JSON.stringify(head);
  if (kind === "swap") return JSON.stringify({ ...head, with: databaseNumber(Number(key)) });
  const text = utf8Decode(key);
  if (utf8Encode(text) === key) return JSON.stringify({ ...head, key: text });
  return JSON.stringify({ ...head, key: text, keyBase64: toBuffer(key).toString("base64") });
}

function droppedEvent(reason: string, members: Readonly<Record<string, number>> = {}): string {
  return lastEvent("dropped", JSON.stringify({ error: reason, ...members }));
}
