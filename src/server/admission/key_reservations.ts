import type { Bytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { UNREACHABLE_MS } from "../../base/failure_detectors.ts";
import type { NodeId } from "../../raft/types.ts";
import type { TenantId } from "../../storage/databases.ts";
import type { ClientRequest } from "../clients/request.ts";
import type { ClientConnection, Pending, Session } from "../clients/session.ts";
import { Wait, type WaitQueue } from "../clients/wait_queue.ts";
import type { LoopTime } from "../cluster/loop_time.ts";
import { CLIENT_LEFT } from "../errors.ts";
import type { PeerListener, PeerMessages, PeerRun } from "../peer_link.ts";
import type { LargeCommands } from "../writes/large_commands.ts";
import type { Rule, Verdict } from "./rule.ts";
import { KeySet } from "./key_set.ts";
import { isQueued } from "./request_effects.ts";

/** `RESERVE_MESSAGE, id, age in ms, tenant, hasLeft, KeySet…`: a reservation of the sender. */
const RESERVE_MESSAGE = "reserve-keys";
/** `LIST_MESSAGE, last id, id…`: the sender's remaining reservations, up to the last id. */
const LIST_MESSAGE = "reserved-keys";
/** A node with reservations lists them this often. */
const RENEW_MS = 250;
/**
 * A reservation lapses if its node has not listed it for this long. That node was then away, so it
 * withdraws the writes of clients that have left (protocol.md, A3).
 */
const LAPSE_MS = UNREACHABLE_MS + 2 * RENEW_MS;
/** A longer message waits for the link's backlog, so that it delays no heartbeat. */
const URGENT_BYTES_MAX = 16 * 1024;
/**
 * An incomplete request keeps its keys only while it grows by one such _step_ within every
 * `ARRIVING_CHECKS` checks. A step is what a proxy sends at a time.
 */
const ARRIVING_STEP_BYTES = 256 * 1024;
const ARRIVING_CHECKS = 4;
/** The interval of the checks. They are counted, not timed, because a busy node reads no input. */
const ARRIVING_CHECK_MS = 50;
/** The least difference between two arrival times. */
const ARRIVAL_STEP_MS = 0.001;

/** The keys of delayed writes of one client. */
interface Reservation {
  /** Unique within the run of its node. */
  readonly id: number;
  readonly tenant: TenantId;
  readonly keys: KeySet;
  /** When the first of the writes arrived, on this node's monotonic clock. */
  readonly arrivedMs: number;
  /** Whether the client has ended its connection. */
  readonly hasLeft: boolean;
  /**
   * Its last sign of life. For another node's reservation: that node's last list. For a session's:
   * the last progress of a write. For an incomplete request's: its creation, or the last check.
   */
  seenMs: number;
}

interface OwnReservation extends Reservation {
  /** The large command in progress. */
  readonly large: Pending | undefined;
  /** Whether its writes have made no progress in time. They are refused, and it delays nobody. */
  isOverdue: boolean;
}

/** The reservation of a large request that is still being received. */
interface ArrivingReservation extends Reservation {
  /** The number of checks since its last step. */
  checks: number;
}

/** The progress of a request that is still being received. */
export interface Arrival {
  readonly connection: ClientConnection;
  readonly tenant: TenantId;
  /** Its size, as far as it is announced. */
  readonly bytes: number;
  /** How much had arrived before the latest input, and how much has now. */
  readonly beforeBytes: number;
  readonly afterBytes: number;
  /** Returns the commands so far. The last one may lack arguments. */
  commands(): readonly (readonly Bytes[])[];
  /** Whether the client's permissions allow a command. */
  mayRun(argv: readonly Bytes[]): boolean;
}

export interface KeyReservationsOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly loopTime: Pick<LoopTime, "listenedMs">;
  readonly peers: PeerMessages;
  readonly waiting: WaitQueue;
  readonly large: Pick<LargeCommands, "isLarge">;
  /** Has the writes that wait for their data from a slow disk. */
  readonly coldWrites: { waitingOf(session: Session): readonly Pending[] };
  readonly requestTimeoutMs: number;
  /** A request that its session may not run reserves nothing. */
  readonly mayRun: (session: Session, argv: readonly Bytes[]) => boolean;
  /** Called when `isActive` may have changed. `review` must then be called soon. */
  readonly onChange: () => void;
}

/**
 * Keeps a delayed write ahead of the later writes of its keys (protocol.md, K1 to K4). Otherwise a
 * client could give up, write a newer value on another connection, and lose that value to its first
 * attempt. A large command reserves its keys while it is received, and while its chunks are sent.
 * Any other write reserves them if it still waits when its connection ends.
 *
 * Invariants:
 * - A write waits only for reservations that arrived before it. A reservation from another node is
 *   dated by its receipt less its age, which is never too early. So the waits form no cycle, and
 *   later writes cannot extend a wait.
 * - Reservations only delay writes before the log. They are not part of the replicated state.
 */
export class KeyReservations implements Rule, PeerListener {
  readonly wait: Wait = new Wait("an earlier write has reserved one of the keys");
  readonly #options: KeyReservationsOptions;
  readonly #ownBySession = new Map<Session, OwnReservation>();
  readonly #arrivingByConnection = new Map<ClientConnection | undefined, ArrivingReservation>();
  readonly #othersByNode = new Map<NodeId, Reservation[]>();
  /** The sessions whose requests `clientLeft` has searched. */
  readonly #searchedSessions = new WeakSet<Session>();
  #lastId = 0;
  #lastArrivalMs = -Infinity;
  /** When this node last listed its reservations. */
  #listedMs = -Infinity;

  constructor(options: KeyReservationsOptions) {
    this.#options = options;
    options.peers.on(RESERVE_MESSAGE, (from, args) => this.#receive(from, args));
    options.peers.on(LIST_MESSAGE, (from, [, lastId, ...ids]) => {
      const nowMs = options.clock.monotonicMs();
      for (const each of this.#othersByNode.get(from) ?? []) each.seenMs = nowMs;
      this.#retainOfNode(from, ({ id }) => id > Number(lastId) || ids.includes(`${id}`));
    });
    options.peers.watch(this);
  }

  get isActive(): boolean {
    return this.#ownBySession.size + this.#arrivingByConnection.size > 0 ||
      this.#othersByNode.size > 0;
  }

  /**
   * Call when more of an incomplete request has been read. Its client may have sent all of it long
   * ago, since a node reads only a part in each iteration.
   */
  onPartialRequest(arrival: Arrival): void {
    const { connection, tenant, bytes, beforeBytes, afterBytes } = arrival;
    const stepsOf = (count: number) => Math.ceil(count / ARRIVING_STEP_BYTES);
    if (stepsOf(beforeBytes) === stepsOf(afterBytes) || !this.#options.large.isLarge(bytes)) return;
    const existing = this.#arrivingByConnection.get(connection);
    if (existing !== undefined) {
      existing.checks = 0;
      return;
    }
    const keys = KeySet.ofIncomplete(arrival.commands(), arrival.mayRun);
    if (keys.isEmpty) return;
    const cause = { arrivedMs: this.#nextArrivalMs(), hasLeft: false, checks: 0 };
    this.#arrivingByConnection.set(connection, this.#announce(tenant, keys, cause));
    this.#options.onChange();
  }

  /** Call when a request of the session must wait, for any reason. */
  onRequestWaits(session: Session): void {
    session.waitingSinceMs = this.#arrivedMs(session) ?? this.#nextArrivalMs();
  }

  /** Call when a large write begins. */
  onLargeWrite(large: Pending): void {
    const { session } = large;
    if (this.#ownBySession.get(session)?.hasLeft) return;
    const arrivedMs = this.#arrivedMs(session) ?? this.#nextArrivalMs();
    this.#reserve(session, KeySet.of([large.argv]), { arrivedMs, hasLeft: false, large });
  }

  /**
   * Reserves the keys of all delayed writes of a session whose connection has ended. Call it at
   * that end, and whenever the session has submitted requests afterwards.
   */
  clientLeft(session: Session): void {
    const replaced = this.#ownBySession.get(session);
    const cold = this.#options.coldWrites.waitingOf(session);
    const large = replaced?.large;
    if (large === undefined && cold.length === 0 && session.waitingSinceMs === undefined) return;
    // No more input follows, so one search of its requests is enough.
    if (this.#searchedSessions.has(session)) return;
    this.#searchedSessions.add(session);
    const begun = large === undefined ? cold : [large, ...cold];
    const waiting = session.attempt?.isOver ? [] : [
      ...session.transaction?.commands.map(({ argv }) => argv) ?? [],
      ...session.waitingRequests().filter((argv) => this.#options.mayRun(session, argv)),
    ];
    const keys = KeySet.of([...begun.map(({ argv }) => argv), ...waiting]);
    if (keys.isEmpty) return;
    const nowMs = this.#nextArrivalMs();
    const arrivedMs = Math.min(
      replaced?.arrivedMs ?? nowMs,
      cold.at(0)?.startMs ?? nowMs,
      session.waitingSinceMs ?? nowMs,
    );
    session.hasLeftEarly = nowMs - arrivedMs < UNREACHABLE_MS;
    this.#reserve(session, keys, { arrivedMs, hasLeft: true, large });
  }

  /**
   * A write waits for an earlier one that has reserved one of its keys. The writes of a client that
   * has left are rejected if they have made no progress in time.
   */
  check(request: ClientRequest): Verdict {
    const { session, command, argv, bytes } = request;
    const { transaction } = session;
    const own = this.#ownBySession.get(session);
    if (command.path !== "write" && command.name !== "exec") return "run";
    if (own?.isOverdue) return CLIENT_LEFT;
    // The commands of a transaction are checked together, at its EXEC.
    if (isQueued(request)) return "run";
    if (transaction === undefined && command.name === "exec") return "run";
    const arrivedMs = own?.hasLeft ? own.arrivedMs : this.#arrivedMs(session) ?? Infinity;
    const arriving = this.#arrivingByConnection.get(session.connection);
    // A large write need not wait for this node's other large writes, because they share a queue.
    // Only the reservations of this node's sessions have the field `large`.
    const isLarge = this.#options.large.isLarge(bytes);
    let keys: KeySet | undefined;
    // Stop at the first conflict, because each waiting write is checked again at each release.
    for (const each of this.#allReservations()) {
      if (each === own || each === arriving || each.tenant !== session.tenantId) continue;
      if (each.arrivedMs >= arrivedMs || (isLarge && "large" in each && !each.hasLeft)) continue;
      keys ??= KeySet.of(transaction?.commands.map((queued) => queued.argv) ?? [argv]);
      if (conflicts(keys, each)) return this.#options.waiting.add(this.wait, session);
    }
    return "run";
  }

  /** Call when a request of the session has begun. */
  onRequestBegun(session: Session): void {
    session.waitingSinceMs = undefined;
    session.memoryWait = "none";
    const own = this.#ownBySession.get(session);
    if (own?.isOverdue === false) own.seenMs = this.#options.clock.monotonicMs();
  }

  /** Ends the reservations that are over, and renews the rest. Returns the next deadline. */
  review(): number {
    if (!this.isActive) return Infinity;
    const { clock, loopTime, requestTimeoutMs } = this.#options;
    const nowMs = clock.monotonicMs();
    const countBefore = this.#allOwn.length;
    let dueMs = Infinity;
    for (const [connection, arriving] of this.#arrivingByConnection) {
      if (nowMs - arriving.seenMs >= ARRIVING_CHECK_MS) {
        arriving.seenMs = nowMs;
        if (++arriving.checks > ARRIVING_CHECKS) this.#arrivingByConnection.delete(connection);
      }
      dueMs = Math.min(dueMs, arriving.seenMs + ARRIVING_CHECK_MS);
    }
    for (const [session, own] of this.#ownBySession) {
      if (!this.#isNeeded(session, own)) this.#ownBySession.delete(session);
      else if (session.pendingLog > 0) own.seenMs = nowMs;
      else if (own.hasLeft && !own.isOverdue && nowMs - own.seenMs >= requestTimeoutMs) {
        own.isOverdue = true;
        session.resume();
      }
    }
    const countAfter = this.#allOwn.length;
    if (countAfter < countBefore || !this.isActive) this.#releaseWaiters();
    if (countAfter < countBefore || (countBefore > 0 && nowMs - this.#listedMs >= RENEW_MS)) {
      this.#broadcastList();
    }
    for (const node of this.#othersByNode.keys()) {
      this.#retainOfNode(node, ({ seenMs }) => loopTime.listenedMs(seenMs, nowMs) < LAPSE_MS);
    }
    return Math.min(dueMs, (countAfter > 0 ? this.#listedMs : nowMs) + RENEW_MS);
  }

  /** Drops the peer's earlier reservations, and sends it those of this node. */
  connected({ nodeId }: PeerRun): void {
    this.disconnected(nodeId);
    this.interrupted(nodeId);
  }

  /** A node that has died sends no further chunk, so its keys are free immediately. */
  disconnected(node: NodeId): void {
    this.#retainOfNode(node, () => false);
  }

  /** Sends this node's reservations again, because the peer may have missed them. */
  interrupted(node: NodeId): void {
    for (const own of this.#allOwn) this.#options.peers.send(node, ...this.#messageFor(own));
  }

  /** The reservations of this node that delay other writes. */
  get #allOwn(): Reservation[] {
    const own = [...this.#ownBySession.values()].filter(({ isOverdue }) => !isOverdue);
    return [...own, ...this.#arrivingByConnection.values()];
  }

  /** The reservations of all nodes that delay other writes. */
  *#allReservations(): Generator<Reservation> {
    for (const own of this.#ownBySession.values()) if (!own.isOverdue) yield own;
    yield* this.#arrivingByConnection.values();
    for (const ofNode of this.#othersByNode.values()) yield* ofNode;
  }

  /** When the session's next request began to arrive, if it has waited or was received in parts. */
  #arrivedMs({ waitingSinceMs, connection }: Session): number | undefined {
    return waitingSinceMs ?? this.#arrivingByConnection.get(connection)?.arrivedMs;
  }

  /** Returns the time of an arrival. Each is later than the last, so that any two are ordered. */
  #nextArrivalMs(): number {
    const nowMs = this.#options.clock.monotonicMs();
    this.#lastArrivalMs = Math.max(nowMs, this.#lastArrivalMs + ARRIVAL_STEP_MS);
    return this.#lastArrivalMs;
  }

  /** Replaces the reservation of a session. */
  #reserve(
    session: Session,
    keys: KeySet,
    cause: Pick<OwnReservation, "arrivedMs" | "hasLeft" | "large">,
  ): void {
    const replaces = this.#ownBySession.has(session);
    const reservation = this.#announce(session.tenantId, keys, { ...cause, isOverdue: false });
    this.#ownBySession.set(session, reservation);
    this.#arrivingByConnection.delete(session.connection);
    // The keys of a finished large command are free now. Otherwise the session keeps its keys, so
    // the next regular list is early enough, and cannot overtake the announcement.
    if (replaces && !cause.hasLeft) this.#broadcastList();
    this.#releaseWaiters();
  }

  /** Creates a reservation of this node, and sends it to the others. */
  #announce<Cause extends Pick<Reservation, "arrivedMs" | "hasLeft">>(
    tenant: TenantId,
    keys: KeySet,
    cause: Cause,
  ): Reservation & Cause {
    const { clock, peers } = this.#options;
    const seenMs = clock.monotonicMs();
    if (this.#allOwn.length === 0) this.#listedMs = seenMs;
    const own = { ...cause, id: ++this.#lastId, tenant, keys, seenMs };
    peers.broadcast(...this.#messageFor(own));
    return own;
  }

  /** The arguments for sending a reservation. */
  #messageFor(own: Reservation): readonly [args: readonly Bytes[], priority?: "urgent"] {
    const ageMs = Math.max(0, this.#options.clock.monotonicMs() - own.arrivedMs);
    const numbers = [own.id, ageMs, own.tenant, Number(own.hasLeft)];
    const keys = own.keys.encode();
    const args = [RESERVE_MESSAGE, ...numbers.map(String), ...keys];
    const [hashes] = keys;
    return hashes.length > URGENT_BYTES_MAX ? [args] : [args, "urgent"];
  }

  #broadcastList(): void {
    const { clock, peers } = this.#options;
    const ids = this.#allOwn.map(({ id }) => `${id}`);
    peers.broadcast([LIST_MESSAGE, `${this.#lastId}`, ...ids], "urgent");
    this.#listedMs = clock.monotonicMs();
  }

  #receive(from: NodeId, args: readonly Bytes[]): void {
    // The name, four numbers, and the two arguments of a KeySet.
    if (args.length < 7) return;
    const [id, ageMs, tenant, hasLeft] = args.slice(1, 5).map(Number);
    const known = this.#othersByNode.get(from) ?? [];
    if (known.some((each) => each.id === id)) return;
    const seenMs = this.#nextArrivalMs();
    const keys = KeySet.decode(args.slice(5));
    known.push({ id, tenant, keys, arrivedMs: seenMs - ageMs, hasLeft: hasLeft === 1, seenMs });
    this.#othersByNode.set(from, known);
    this.#options.onChange();
  }

  /** Drops the reservations of another node, except those that `remains` selects. */
  #retainOfNode(node: NodeId, remains: (reservation: Reservation) => boolean): void {
    const known = this.#othersByNode.get(node) ?? [];
    const kept = known.filter(remains);
    if (kept.length === known.length) return;
    if (kept.length > 0) this.#othersByNode.set(node, kept);
    else this.#othersByNode.delete(node);
    this.#releaseWaiters();
  }

  #releaseWaiters(): void {
    this.#options.waiting.release(this.wait);
    this.#options.onChange();
  }

  /** Whether a write of the reservation is still to be applied. */
  #isNeeded(session: Session, { hasLeft }: OwnReservation): boolean {
    if (!hasLeft) {
      return session.largeInProgress || this.#options.coldWrites.waitingOf(session).length > 0;
    }
    // Requests that wait until their own client reads its replies must not delay other clients.
    const isWaiting = session.waitingSinceMs !== undefined && !session.closed &&
      !session.outputBlocked && !session.attempt?.isOver;
    return isWaiting || session.pendingLog > 0;
  }
}

/**
 * Whether a write of these keys must follow a reservation. Once a client has left, a script on
 * either side counts as a write of all keys, because it may use keys that it does not name.
 */
function conflicts(keys: KeySet, { keys: reserved, hasLeft }: Reservation): boolean {
  return keys.overlaps(reserved) ||
    (hasLeft && !keys.isEmpty && (keys.hasScript || reserved.hasScript));
}
