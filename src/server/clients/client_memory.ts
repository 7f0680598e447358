import type { ClientRequest } from "./request.ts";
import type { RepeatedLines } from "../../base/repeated_lines.ts";
import { memoryOf } from "../../commands/connection/client_info.ts";
import type { Session } from "./session.ts";
import { fieldsetsBytes } from "../../commands/hashes/import.ts";
import { dropLargest } from "../memory/budget.ts";
import { LISTED_NAME_BYTES, OUTPUT_CHUNK_BYTES } from "../../constants.ts";
import { ARGUMENT_OVERHEAD_BYTES } from "../../resp/decoder.ts";

/** The memory of a prefix of CLIENT TRACKING, besides its bytes. */
const TRACKED_PREFIX_BYTES = 640;
/** Clients are measured at least this often. */
const CHECK_MS = 100;
/** Growth of less than this per client does not trigger an early measurement. */
const BYTES_PER_CLIENT = 64;
/** The memory of a deferred read, without its arguments. */
const DEFERRED_READ_BYTES = 200;

/**
 * maxmemory-clients: while the clients together exceed the limit, disconnects the largest one.
 * Clients with CLIENT NO-EVICT are exempt.
 */
export class ClientMemory {
  /** The number of clients that were disconnected to free memory. */
  evictedCount = 0;
  readonly #sessions: Map<number, Session>;
  readonly #lines: Pick<RepeatedLines, "log">;
  #maxBytes = 0;
  #measuredMs = -Infinity;
  /** The clients' memory at the last measurement. */
  #usedBytes = 0;
  /** An upper bound of the growth since the last measurement. */
  #grownBytes = 0;

  constructor(sessions: Map<number, Session>, lines: Pick<RepeatedLines, "log">) {
    this.#sessions = sessions;
    this.#lines = lines;
  }

  countEvicted(): void {
    this.evictedCount++;
    this.#lines.log("warn", "closed a client for memory: add memory, or send less at a time", {});
  }

  reportStall(): void {
    this.#lines.log("info", "a stalled client lost its turn: others were waiting for memory", {});
  }

  /** The setting `maxmemory-clients`; 0 for no limit. */
  get maxBytes(): number {
    return this.#maxBytes;
  }

  set maxBytes(bytes: number) {
    const isLower = bytes > 0 && (this.#maxBytes === 0 || bytes < this.#maxBytes);
    this.#maxBytes = bytes;
    if (isLower) this.#enforceLimit();
  }

  tick(nowMs: number): void {
    if (this.#maxBytes === 0 || nowMs - this.#measuredMs < CHECK_MS) return;
    this.#measuredMs = nowMs;
    this.#enforceLimit();
  }

  /** A client's buffers have grown. Measures immediately if the limit may be exceeded. */
  recordGrowth(bytes: number): void {
    if (this.#maxBytes === 0) return;
    this.#grownBytes += bytes;
    if (this.#usedBytes + this.#grownBytes <= this.#maxBytes) return;
    if (this.#grownBytes >= this.#sessions.size * BYTES_PER_CLIENT) this.#enforceLimit();
  }

  /** Disconnects the largest clients, until the account `clients` has at most this size. */
  shrink(bytes: number): void {
    const sessions = [...this.#sessions.values()];
    this.#evict(sessions, heldBytesOf, bytes);
    // Release the sessions now, because many other sockets may be read before these report their
    // close.
    for (const session of sessions) {
      if (this.#sessions.has(session.id)) continue;
      session.closed = true;
      session.release();
    }
  }

  /** Disconnects the clients with the most unread output, until that has shrunk by `bytes`. */
  shedOutput(bytes: number): void {
    const sizeOf = (session: Session) => session.outputBufferBytes;
    const sessions = [...this.#sessions.values()]
      .filter((each) => !each.closed && sizeOf(each) > OUTPUT_CHUNK_BYTES);
    const totalBytes = sessions.reduce((sum, each) => sum + sizeOf(each), 0);
    this.#evict(sessions, sizeOf, Math.max(0, totalBytes - bytes));
  }

  #enforceLimit(): void {
    const evictable = [...this.#sessions.values()].filter((session) => !session.noEvict);
    this.#usedBytes = this.#evict(evictable, memoryOf, this.#maxBytes);
    this.#grownBytes = 0;
  }

  /** Disconnects the largest sessions until the rest fit into `bytesMax`. Returns their size. */
  #evict(sessions: Session[], sizeOf: (session: Session) => number, bytesMax: number): number {
    const drop = (session: Session) => {
      this.countEvicted();
      session.close(/* now */ true);
      // Remove it now, because its socket reports the close only later.
      this.#sessions.delete(session.id);
    };
    return dropLargest(sessions.filter((session) => !session.closed), bytesMax, { sizeOf, drop });
  }
}

/** The memory that a client takes beyond that of an idle one. */
export function heldBytesOf(session: Session): number {
  const { watches, subscription, tracking, name, libName, libVersion } = session;
  let bytes = session.ownBufferBytes + (watches?.bytes ?? 0) + (subscription?.bytes ?? 0) +
    name.length + libName.length + libVersion.length + fieldsetsBytes(session.fieldsets);
  if (session.localRunning) bytes += session.blockedBytes;
  for (const read of session.deferredReads) {
    bytes += DEFERRED_READ_BYTES + read.bytes + read.argv.length * ARGUMENT_OVERHEAD_BYTES;
  }
  for (const prefix of tracking?.prefixes ?? []) bytes += TRACKED_PREFIX_BYTES + prefix.length;
  return bytes + session.delayedCommandBytes;
}

/** The memory of a blocked command: its arguments, its row or condition, and the ids of its keys. */
export function waiterBytes({ argv }: Pick<ClientRequest, "argv">): number {
  return argv.reduce((sum, { length }) => sum + LISTED_NAME_BYTES / 2 + 4 * length, 0);
}
