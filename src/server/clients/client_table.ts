import { CLIENT_BYTES } from "../../commands/connection/client_info.ts";
import { heldBytesOf } from "./client_memory.ts";
import type { Session } from "./session.ts";

/** As in Redis, a client is active for this long after a command. */
const ACTIVE_MS = 512;

/** Numbers of clients, and their memory. */
export class ClientTotals {
  active = 0;
  blocked = 0;
  subscribed = 0;
  watching = 0;
  /** The memory of all clients except replicas, with their buffers, as INFO reports it. */
  normalBytes = 0;
  /** The same for replicas. */
  replicaBytes = 0;
  /** The account `clients` of the budget. */
  heldBytes = 0;

  count(session: Session): void {
    if (session.blocked !== undefined) this.blocked++;
    if (session.type === "pubsub") this.subscribed++;
    if (session.watches?.isEmpty === false) this.watching++;
    const bytes = CLIENT_BYTES + session.queryBufferBytes + session.outputBufferBytes;
    if (session.type === "slave") this.replicaBytes += bytes;
    else this.normalBytes += bytes;
    this.heldBytes += heldBytesOf(session);
  }

  add(other: ClientTotals, sign: 1 | -1): void {
    this.active += sign * other.active;
    this.blocked += sign * other.blocked;
    this.subscribed += sign * other.subscribed;
    this.watching += sign * other.watching;
    this.normalBytes += sign * other.normalBytes;
    this.replicaBytes += sign * other.replicaBytes;
    this.heldBytes += sign * other.heldBytes;
  }
}

/**
 * The connected clients by id, and their totals. An inactive client is counted once, and not
 * visited again until it calls `onActivity`.
 */
export class ClientTable extends Map<number, Session> {
  /** The clients that `totals` must visit, because they are not included in `#inactiveTotals`. */
  readonly #uncachedSessions = new Set<Session>();
  /** The cached totals of the inactive clients. */
  readonly #inactiveTotals = new ClientTotals();

  override set(id: number, session: Session): this {
    this.delete(id);
    this.#uncachedSessions.add(session);
    return super.set(id, session);
  }

  override delete(id: number): boolean {
    const session = this.get(id);
    if (session === undefined) return false;
    session.onActivity?.();
    this.#uncachedSessions.delete(session);
    return super.delete(id);
  }

  /** `nowMs`: on the monotonic clock. */
  totals(nowMs: number): ClientTotals {
    const totals = new ClientTotals();
    for (const session of this.#uncachedSessions) {
      const isActive = session.lastActiveMs > nowMs - ACTIVE_MS;
      if (isActive) totals.active++;
      if (isActive || hasWorkLeft(session)) totals.count(session);
      else this.#cacheAsInactive(session);
    }
    totals.add(this.#inactiveTotals, 1);
    return totals;
  }

  /** Adds a client to the cached totals, until its next activity. */
  #cacheAsInactive(session: Session): void {
    const clientTotals = new ClientTotals();
    clientTotals.count(session);
    this.#inactiveTotals.add(clientTotals, 1);
    this.#uncachedSessions.delete(session);
    session.onActivity = () => {
      session.onActivity = undefined;
      this.#inactiveTotals.add(clientTotals, -1);
      this.#uncachedSessions.add(session);
    };
  }
}

/** Whether a client may change without new input or output. */
function hasWorkLeft(session: Session): boolean {
  return session.touched || session.queryBufferBytes > 0 || session.outputBufferBytes > 0 ||
    (!session.idle && session.blocked === undefined);
}
