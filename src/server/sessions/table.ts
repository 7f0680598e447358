import { memoryBytes } from "../../resp/reply_slices.ts";
import { decodeArguments, encodeArguments, type Origin, runId } from "../entries/batch.ts";
import { assert } from "../../base/assert.ts";
import { SESSION_LIFE_MS } from "../../constants.ts";
import { RowsTable } from "../../storage/metadata/rows_table.ts";
import { DEFAULT_TENANT, type TenantId } from "../../storage/databases.ts";
import { packReply, unpackReply } from "../../resp/reply_pack.ts";
import { type Bytes, toBuffer } from "../../base/bytes.ts";
import type { Reply } from "../../resp/reply.ts";

/** Expired sessions are deleted by the first entry in each such period of log time. */
export const SWEEP_MS = 10_000;
/** The memory of a kept reply besides its content. */
const REPLY_BYTES = 96;

/** A command of a session, by its number there and its origin in the log. */
export interface Numbered extends Origin {
  readonly number: number;
}

interface KeptReply {
  readonly number: number;
  readonly reply: Reply;
  readonly bytes: number;
}

/** A proxy's session. All but `replies` and `position` is the same on every node. */
export interface SessionRecord {
  readonly id: Bytes;
  readonly tenant: TenantId;
  /** Commands of earlier attempts do not run. */
  attempt: number;
  /** The number of that attempt's last command; 0 before its first. */
  tail: number;
  /** No request up to this number runs again. It never decreases. */
  last: number;
  /** Whether commands of an earlier attempt may still come. */
  isFenced: boolean;
  usedMs: number;
  /** Its last command that has blocked. That may have been cancelled or dropped since. */
  blocked: Numbered | undefined;
  /** The pops that are held until the proxy confirms their replies, in order. */
  pops: Numbered[];
  /** The unconfirmed replies that this node has had memory for, in order. */
  replies: KeptReply[];
  /** Of its row; 0 until a flush has written one. */
  position: number;
}

/** The sessions of proxies. A record becomes a row only at a flush, when few replies are left. */
export class SessionTable extends RowsTable {
  /** The memory of all kept replies. */
  replyBytes = 0;
  readonly #records = new Map<Bytes, SessionRecord>();
  readonly #counts = new Map<TenantId, number>();
  readonly #byBlocked = new Map<string, SessionRecord>();
  readonly #holding = new Set<SessionRecord>();
  readonly #changed = new Set<SessionRecord>();

  constructor() {
    super("session");
    this.loaded = () => {
      for (
        const each of [this.#records, this.#counts, this.#byBlocked, this.#holding, this.#changed]
      ) each.clear();
      this.replyBytes = 0;
      for (const [position, data] of this.rows) this.#enter(decode(position, data));
    };
  }

  get size(): number {
    return this.#records.size;
  }

  get all(): Iterable<SessionRecord> {
    return this.#records.values();
  }

  /** The log time at which an expiry next puts back elements; Infinity: none will. */
  get putBackMs(): number {
    let usedMs = Infinity;
    for (const record of this.#holding) usedMs = Math.min(usedMs, record.usedMs);
    return usedMs + SESSION_LIFE_MS + SWEEP_MS;
  }

  countOf(tenant: TenantId): number {
    return this.#counts.get(tenant) ?? 0;
  }

  find(id: Bytes): SessionRecord | undefined {
    return this.#records.get(id);
  }

  /** The session of a blocked command. */
  blockedAs(origin: Origin): SessionRecord | undefined {
    return this.#byBlocked.size === 0 ? undefined : this.#byBlocked.get(nameOf(origin));
  }

  create(id: Bytes, tenant: TenantId): SessionRecord {
    return this.#enter({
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
      position: 0,
    });
  }

  /** Call it with each change of a record. */
  touch(record: SessionRecord, nowMs: number): void {
    record.usedMs = nowMs;
    this.#changed.add(record);
  }

  setBlocked(record: SessionRecord, blocked: Numbered | undefined): void {
    if (record.blocked !== undefined) this.#byBlocked.delete(nameOf(record.blocked));
    record.blocked = blocked;
    if (blocked !== undefined) this.#byBlocked.set(nameOf(blocked), record);
  }

  addPop(record: SessionRecord, pop: Numbered): void {
    record.pops.push(pop);
    this.#holding.add(record);
  }

  /** Removes and returns the held pops up to a number. */
  takePops(record: SessionRecord, number: number): Numbered[] {
    const taken = record.pops.splice(0, countUpTo(record.pops, number));
    if (record.pops.length === 0) this.#holding.delete(record);
    return taken;
  }

  /** Keeps a reply if it takes at most half of what is left of `bytesMax`. */
  keep(record: SessionRecord, number: number, reply: Reply, bytesMax: number): void {
    const kept = keptOf(number, reply);
    if (this.replyBytes + 2 * kept.bytes > bytesMax) return;
    this.replyBytes += kept.bytes;
    record.replies.push(kept);
  }

  /** Forgets the replies up to a number. */
  forget({ replies }: SessionRecord, number: number): void {
    const count = countUpTo(replies, number);
    if (count > 0) this.#uncount(replies.splice(0, count));
  }

  /** Forgets the replies to the reads after the last write. */
  forgetReads({ replies, last }: SessionRecord): void {
    this.#uncount(replies.splice(countUpTo(replies, last)));
  }

  remove(record: SessionRecord): void {
    assert(record.pops.length === 0, "a session's pops are released or put back before its end");
    this.forget(record, Infinity);
    this.setBlocked(record, undefined);
    this.#records.delete(record.id);
    this.#changed.delete(record);
    this.#counts.set(record.tenant, this.countOf(record.tenant) - 1);
    if (record.position !== 0) this.delete(record.position);
  }

  override freeze(): void {
    for (const record of this.#changed) {
      if (record.position === 0) record.position = this.append(encode(record), DEFAULT_TENANT);
      else this.set(record.position, encode(record));
    }
    this.#changed.clear();
    super.freeze();
  }

  #enter(record: SessionRecord): SessionRecord {
    assert(!this.#records.has(record.id), "a session has one record");
    this.#records.set(record.id, record);
    this.#counts.set(record.tenant, this.countOf(record.tenant) + 1);
    this.setBlocked(record, record.blocked);
    if (record.pops.length > 0) this.#holding.add(record);
    for (const { bytes } of record.replies) this.replyBytes += bytes;
    return record;
  }

  #uncount(replies: readonly KeptReply[]): void {
    for (const { bytes } of replies) this.replyBytes -= bytes;
  }
}

function countUpTo(items: readonly { readonly number: number }[], number: number): number {
  let count = 0;
  while (count < items.length && items[count].number <= number) count++;
  return count;
}

function keptOf(number: number, reply: Reply): KeptReply {
  return { number, reply, bytes: REPLY_BYTES + memoryBytes(reply) };
}

function nameOf(origin: Origin): string {
  return `${runId(origin)}:${origin.sequence}`;
}

/** An argument list: the record as JSON, and then a number and a reply in turn. */
function encode({ replies, position: _, ...shared }: SessionRecord): Bytes {
  const kept = replies.flatMap(({ number, reply }) => [String(number), packReply(reply)]);
  return encodeArguments([JSON.stringify(shared)].concat(kept));
}

function decode(position: number, data: Bytes): SessionRecord {
  const words = decodeArguments(toBuffer(data));
  const replies: KeptReply[] = [];
  for (let at = 1; at < words.length; at += 2) {
    replies.push(keptOf(Number(words[at]), unpackReply(words[at + 1])));
  }
  return { ...JSON.parse(words[0]), replies, position };
}
