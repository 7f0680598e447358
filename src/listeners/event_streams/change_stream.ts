import { type Bytes, toBuffer, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import type {
  Change,
  EntryChanges,
  FeedPlace,
  Stay,
} from "../../server/features/monitoring/change_feed.ts";
import { databaseNumber, type TenantId } from "../../server/features/tenants/ids.ts";
import { CHUNK_CHARS, type EventSource, lastEvent } from "./event_stream.ts";
import type { Departure } from "../http/protocol/response.ts";
import { type ChangeSource, HttpProblem } from "../http/types.ts";

/** The position of a reader, which has received all changes before the entry `index`. */
export interface ChangeCursor {
  /** The entry's position as clients see it. `indexOf` converts it to a log index. */
  readonly index: number;
  /** How many changes of the entry `index` the reader has received; Infinity: all of them. */
  readonly seen: number;
}

/** The changes that a reader receives. */
export interface ChangeFilter {
  readonly tenant: TenantId;
  readonly prefix: Bytes;
  /** Whether the reader sees the database with this id. */
  readonly sees: (db: number) => boolean;
}

export interface ChangeStreamOwner {
  readonly onClose: () => void;
  /** Announces an allocation. Returns whether the process has enough memory for it. */
  readonly hasSpace: (bytes: number) => boolean;
}

export const TOO_SLOW_EVENT: string = droppedEvent("too slow: nothing was read for a while");

const NO_FEED = new HttpProblem(
  409,
  "ERR A tenant that is spread over several shards has no change feed: " +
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

/** The inverse of `toMessageCursor`. */
export function fromMessageCursor({ position, ordinal }: MessageCursor): ChangeCursor {
  return { index: position, seen: ordinal === Number.MAX_SAFE_INTEGER ? Infinity : ordinal };
}

/** A reader's position in the form that proxies and other nodes get. */
export function toMessageCursor({ index, seen }: ChangeCursor): MessageCursor {
  return { position: index, ordinal: Math.min(seen, Number.MAX_SAFE_INTEGER), published: [] };
}

/** The position up to which a reader has all changes. */
export function completePosition({ index, seen }: ChangeCursor): number {
  return seen === Infinity ? index : index - 1;
}

/** The error for a reader whose changes are on no shard. */
export function placeProblem(place: FeedPlace & { kind: "gone" | "spread" }): HttpProblem {
  return place.kind === "spread" ? NO_FEED : trimmedProblem(place.oldest);
}

/**
 * Returns the error if the cursor's entry is lost, or changes after it have been trimmed; otherwise
 * undefined. Changes up to the entry `replacedAt` count as trimmed.
 */
export function goneProblem(
  changes: ChangeSource,
  stay: Stay,
  cursor: ChangeCursor,
  replacedAt = 0,
): HttpProblem | undefined {
  const trimmedIndex = Math.max(changes.trimmedIndex, replacedAt);
  const index = indexOf(changes, stay, cursor);
  // A reader that is within an entry still needs that entry.
  const indexMin = cursor.seen === Infinity ? trimmedIndex : trimmedIndex + 1;
  if (index !== undefined && index >= indexMin) return undefined;
  const firstKept = changes.timelines.positionOf(trimmedIndex + 1) + stay.offset;
  const lastPosition = stay.end?.position ?? Infinity;
  const oldest = Math.max(stay.after + 1, Math.min(firstKept, lastPosition + 1));
  return index === undefined ? lostProblem(cursor, oldest) : trimmedProblem(oldest);
}

export function lostProblem({ index }: ChangeCursor, oldest: number): HttpProblem {
  const text = `ERR index ${index} was lost in a crash or a restore: read the data again`;
  return new HttpProblem(410, text, { members: { oldest } });
}

function trimmedProblem(oldest: number): HttpProblem {
  const text = `ERR the changes before index ${oldest} are gone`;
  return new HttpProblem(410, text, { members: { oldest } });
}

/** The log index of a cursor's entry; undefined if that entry is lost. */
function indexOf(changes: ChangeSource, stay: Stay, cursor: ChangeCursor): number | undefined {
  return changes.timelines.indexOf(cursor.index - stay.offset);
}

/** The last event of a reader that cannot continue because of this error. */
export function problemEvent({ status, text, members }: HttpProblem, cause = ""): string {
  if (status !== 409 && status !== 410) return lastEvent("end", text);
  const event = droppedEvent(cause + text.slice("ERR ".length), members);
  // The id resets the reader's position, which is invalid even if the tenant is whole again.
  return status === 409 ? `id: 0\n${event}` : event;
}

/**
 * Streams the changes after a cursor, then new ones, as far as they pass a filter. It ends with a
 * `departure` where the changes continue on another shard.
 */
export class ChangeStream implements EventSource {
  isOver = false;
  isDropped = false;
  departure: Departure | undefined;
  readonly cursor = (): MessageCursor => toMessageCursor(this.#cursor);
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
  }

  next(): string {
    // The ID lets a reader resume that has received no event yet.
    let text = this.#hasSentOpening ? "" : this.#commentWithId("changes");
    this.#hasSentOpening = true;
    for (;;) {
      const place = this.#changes.locate(this.#filter.tenant, completePosition(this.#cursor));
      if (place.kind !== "here") return text + this.#endAt(place);
      const { stay, stay: { end } } = place;
      const index = indexOf(this.#changes, stay, this.#cursor);
      const gone = goneProblem(this.#changes, stay, this.#cursor);
      if (gone !== undefined) {
        this.isOver = this.isDropped = true;
        return text + problemEvent(gone, index === undefined ? "" : "too slow: ");
      }
      const lastCompleteIndex = this.#cursor.seen === Infinity ? index! : index! - 1;
      const read = this.#changes.read(lastCompleteIndex);
      const entries = end === undefined ? read : read.filter((entry) => entry.index <= end.index);
      for (const entry of entries) {
        text += this.#eventsOf(entry, stay);
        if (text.length >= CHUNK_CHARS || this.isOver) return text;
      }
      if (entries.length > 0) continue;
      if (end === undefined || !this.#changes.isReadable(end.index)) return text;
      this.#cursor = { index: end.position, seen: Infinity };
    }
  }

  /** Ends the stream, because this shard does not have the next changes. Returns the last text. */
  #endAt(place: Exclude<FeedPlace, { kind: "here" }>): string {
    this.isOver = true;
    if (place.kind !== "elsewhere") return problemEvent(placeProblem(place));
    const { shard, until } = place;
    this.departure = { shard, until, cursor: toMessageCursor(this.#cursor) };
    return "";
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
    return TOO_SLOW_EVENT;
  }

  lastEvents(reason: string): string {
    return lastEvent("end", reason);
  }

  close(): void {
    this.#owner.onClose();
  }

  /** The next events of an entry, up to about `CHUNK_CHARS`. */
  #eventsOf(entry: EntryChanges, { offset }: Stay): string {
    const { changes } = entry;
    const position = this.#changes.timelines.positionOf(entry.index) + offset;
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
 * The cached events of an entry at position `index`. Another position invalidates the cache: after
 * a late report of lost writes, or for a tenant with another offset.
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

export function droppedEvent(
  reason: string,
  members: Readonly<Record<string, number>> = {},
): string {
  return lastEvent("dropped", JSON.stringify({ error: reason, ...members }));
}
