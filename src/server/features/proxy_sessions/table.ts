import { memoryBytes } from "../../../resp/reply_slices.ts";
import { decodeParts, encodeInParts, type Origin, runId } from "../../entries/batch.ts";
import { assert } from "../../../base/assert.ts";
import { PROXY_SESSION_LIFE_MS } from "../../../constants.ts";
import { type Encoder, StreamedTable } from "../../../storage/metadata/streamed_table.ts";
import { dropLargest } from "../../memory/budget.ts";
import type { TenantId } from "../../../storage/databases.ts";
import { packNumbered, unpackNumbered } from "./ticket_notes.ts";
import type { Bytes } from "../../../base/bytes.ts";
import type { Reply } from "../../../resp/reply.ts";
import { REPLICATED_LIMITS } from "../../../storage/meters/replicated_limits.ts";

/** The first log entry in each period of this much log time deletes the expired sessions. */
export const SWEEP_MS = 10_000;
/** The memory of a kept reply besides its content. */
const REPLY_BYTES = 96;

/** A command of a session: its request number, and its origin in the log. */
export interface NumberedCommand extends Origin {
  readonly number: number;
}

interface KeptReply {
  readonly number: number;
  readonly reply: Reply;
  readonly bytes: number;
  /** The number of flushes that had started when the reply was kept. */
  readonly generation: number;
}

/** A proxy session. All fields except `replies` and `storedAs` are the same on every node. */
export interface ProxySessionRecord {
  readonly id: Bytes;
  readonly tenant: TenantId;
  /** The latest attempt. Commands of earlier attempts do not run. */
  attempt: number;
  /**
   * The request number of the latest attempt's last logged command, read or write; 0 before its
   * first. The next command must name it as its predecessor, unless it is confirmed.
   */
  tail: number;
  /**
   * The request number of the last write that has run, or may have, in any attempt. No request up
   * to it runs again. It never decreases.
   */
  last: number;
  /** Whether an earlier attempt was fenced. Its commands may still arrive, and must be rejected. */
  isFenced: boolean;
  /** The log time of the session's last use, from which it expires. */
  usedMs: number;
  /** The session's last command that blocked. It may have been cancelled or dropped since. */
  blocked: NumberedCommand | undefined;
  /** The pops that are held until the proxy confirms their replies, in order. */
  pops: NumberedCommand[];
  /**
   * The unconfirmed replies that this node had memory for. Each reply precedes the replies of all
   * later writes.
   */
  readonly replies: KeptReply[];
  /** The record's key in state.db; 0 until a flush has written the record. */
  storedAs: number;
}

/** The proxy sessions. A record is encoded only at a flush, when most replies are confirmed. */
export class ProxySessionTable extends StreamedTable {
  /** The memory of all kept replies. */
  replyBytes = 0;
  readonly #records = new Map<Bytes, ProxySessionRecord>();
  readonly #counts = new Map<TenantId, number>();
  readonly #byBlocked = new Map<string, ProxySessionRecord>();
  /** The sessions that have held pops. */
  readonly #withPops = new Set<ProxySessionRecord>();
  /** The sessions that the next flush must write. */
  readonly #changed = new Set<ProxySessionRecord>();
  #flushCount = 0;

  constructor() {
    super("session");
  }

  get frozenBytes(): number {
    return this.replyBytes;
  }

  get size(): number {
    return this.#records.size;
  }

  get all(): Iterable<ProxySessionRecord> {
    return this.#records.values();
  }

  /** The log time at which an expiry next puts back elements; Infinity: none will. */
  get putBackMs(): number {
    let usedMs = Infinity;
    for (const record of this.#withPops) usedMs = Math.min(usedMs, record.usedMs);
    return usedMs + PROXY_SESSION_LIFE_MS + SWEEP_MS;
  }

  countOf(tenant: TenantId): number {
    return this.#counts.get(tenant) ?? 0;
  }

  find(id: Bytes): ProxySessionRecord | undefined {
    return this.#records.get(id);
  }

  /** The session of a blocked command. */
  findByBlocked(origin: Origin): ProxySessionRecord | undefined {
    return this.#byBlocked.size === 0 ? undefined : this.#byBlocked.get(originId(origin));
  }

  create(id: Bytes, tenant: TenantId): ProxySessionRecord {
    return this.#addRecord({
      id,
      tenant,
      attempt: 0,
      tail: 0,
      last: 0,
      isFenced: false,
      usedMs: 0,
      blocked: undefined,
      pops: [],
      replies: [],
      storedAs: 0,
    });
  }

  /** Marks a record as used and as changed. Call it with each change of a record. */
  touch(record: ProxySessionRecord, nowMs: number): void {
    record.usedMs = nowMs;
    this.#changed.add(record);
  }

  setBlocked(record: ProxySessionRecord, blocked: NumberedCommand | undefined): void {
    if (record.blocked !== undefined) this.#byBlocked.delete(originId(record.blocked));
    record.blocked = blocked;
    if (blocked !== undefined) this.#byBlocked.set(originId(blocked), record);
  }

  addPop(record: ProxySessionRecord, pop: NumberedCommand): void {
    record.pops.push(pop);
    this.#withPops.add(record);
  }

  /** Removes and returns the held pops up to a number. */
  takePops(record: ProxySessionRecord, number: number): NumberedCommand[] {
    const taken = record.pops.splice(0, countUpTo(record.pops, number));
    if (record.pops.length === 0) this.#withPops.delete(record);
    return taken;
  }

  /** The size of the largest reply that may be kept: half of the space left for replies. */
  replyBytesMax(commandBytes: number): number {
    return (REPLICATED_LIMITS.sessions(commandBytes) - this.replyBytes) / 2;
  }

  keep(record: ProxySessionRecord, number: number, reply: Reply, commandBytes: number): void {
    const kept = makeKeptReply(number, reply, this.#flushCount);
    if (kept.bytes > this.replyBytesMax(commandBytes)) return;
    this.replyBytes += kept.bytes;
    record.replies.push(kept);
  }

  /**
   * Frees `bytes` by dropping the replies of the largest sessions. This is safe because a node
   * keeps replies only if it has the memory (S3): a repeated request then gets UNKNOWN.
   */
  shed(bytes: number): void {
    dropLargest([...this.all], Math.max(0, this.replyBytes - bytes), {
      sizeOf: ({ replies }) => replies.reduce((sum, kept) => sum + kept.bytes, 0),
      drop: (record) => this.dropReplies(record, Infinity),
    });
  }

  /** Drops the replies up to a number. */
  dropReplies({ replies }: ProxySessionRecord, number: number): void {
    const count = countUpTo(replies, number);
    if (count > 0) this.#subtractBytes(replies.splice(0, count));
  }

  /** Drops the replies to the reads after the last write. */
  dropReadReplies({ replies, last }: ProxySessionRecord): void {
    this.#subtractBytes(replies.splice(countUpTo(replies, last)));
  }

  remove(record: ProxySessionRecord): void {
    assert(record.pops.length === 0, "a session's pops are released or put back before its end");
    this.dropReplies(record, Infinity);
    this.setBlocked(record, undefined);
    this.#records.delete(record.id);
    this.#changed.delete(record);
    this.#counts.set(record.tenant, this.countOf(record.tenant) - 1);
    if (record.storedAs !== 0) this.delete(record.storedAs);
  }

  protected onLoaded(values: Iterable<readonly [number, Bytes[]]>): void {
    const indexes = [this.#records, this.#counts, this.#byBlocked, this.#withPops, this.#changed];
    for (const index of indexes) index.clear();
    this.replyBytes = 0;
    for (const [storedAs, parts] of values) this.#addRecord(decode(storedAs, parts));
  }

  protected *takeChanged(): Generator<readonly [number, Encoder]> {
    const generation = this.#flushCount++;
    for (const record of this.#changed) {
      yield [record.storedAs ||= this.newNumber(), encoderOf(record, generation)];
    }
    this.#changed.clear();
  }

  #addRecord(record: ProxySessionRecord): ProxySessionRecord {
    assert(!this.#records.has(record.id), "a session has one record");
    this.#records.set(record.id, record);
    this.#counts.set(record.tenant, this.countOf(record.tenant) + 1);
    this.setBlocked(record, record.blocked);
    if (record.pops.length > 0) this.#withPops.add(record);
    for (const { bytes } of record.replies) this.replyBytes += bytes;
    return record;
  }

  #subtractBytes(replies: readonly KeptReply[]): void {
    for (const { bytes } of replies) this.replyBytes -= bytes;
  }
}

function countUpTo(items: readonly { readonly number: number }[], number: number): number {
  let count = 0;
  while (count < items.length && items[count].number <= number) count++;
  return count;
}

function makeKeptReply(number: number, reply: Reply, generation: number): KeptReply {
  return { number, reply, bytes: REPLY_BYTES + memoryBytes(reply), generation };
}

function originId(origin: Origin): string {
  return `${runId(origin)}:${origin.sequence}`;
}

/**
 * Encodes a record as an argument list: the record as JSON, then the number, structure and strings
 * of each reply. A reply that is dropped during the flush is left out, so that the flush does not
 * keep it in memory.
 */
function encoderOf(
  { replies, storedAs: _, ...shared }: ProxySessionRecord,
  generation: number,
): Encoder {
  const json = JSON.stringify(shared);
  return () => {
    const args = [json];
    for (const kept of replies) {
      if (kept.generation > generation) break;
      packNumbered(kept, args);
    }
    return encodeInParts(args);
  };
}

function decode(storedAs: number, parts: readonly Bytes[]): ProxySessionRecord {
  const args = decodeParts(parts);
  const replies = Array.from(
    unpackNumbered(args),
    ({ number, reply }) => makeKeptReply(number, reply, 0),
  );
  return { ...JSON.parse(args[0]), replies, storedAs };
}
