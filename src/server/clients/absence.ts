import type { ClientConnection, Pending } from "./session.ts";
import { ISOLATED_MS, ISOLATED_TIMEOUTS, UNREACHABLE_MS } from "../../base/failure_detectors.ts";
import { type Clock, sleep, type Timer } from "../../base/clock.ts";
import type { LoopTime } from "../cluster/loop_time.ts";
import type { Logger } from "../../base/log.ts";

/**
 * The interval of the step timer. Waits are counted in timer steps instead of time, because that
 * guarantees that the sockets are read in between.
 */
const STEP_MS = 25;
/** The close of a connection is expected within this many steps after its last data. */
const CLOSE_STEPS = 4;
/**
 * With `bytes` of buffered input, more may be queued at the sender, ahead of the close. The close
 * is then expected within `steps`.
 */
const LONG_INPUT = { bytes: 32 * 1024, steps: 40 } as const;
/** The accept queue counts as drained after this many steps without a new connection. */
const ACCEPT_STEPS = 10;
/** New connections extend the wait for the accept queue only for this long after the return. */
const ACCEPT_MS_MAX = 1000;
/** TCP retransmits at intervals that double, up to this. */
const RETRANSMIT_MS_MAX = 120_000;

/** Whether the client of a connection is still there. */
export type Presence = "connected" | "left" | "undecided";

/**
 * The states in which the node has a leader again, and is draining its sockets. The state is
 * `reported` if only other nodes noticed the absence.
 */
type ReturnState = "returning" | "reported";

export interface AbsenceOptions {
  readonly clock: Clock;
  /** Has two instants: when the loop last ran, and when it last progressed in a long iteration. */
  readonly loopTime: Pick<LoopTime, "ranMs" | "workedMs" | "recordRunning">;
  readonly logger: Logger;
  /** Called when `isAway`, `isRecent` or a result of `presenceOf` may have changed. */
  readonly onChange: () => void;
  /** Called when the node is back, before it sends commands again. */
  readonly onReturn: () => void;
}

/**
 * Detects an _absence_ of this node: it was frozen, partitioned, or behind its leader. Clients may
 * meanwhile have closed their connections, retried their commands at another node, and written
 * newer values. Running their old commands now would overwrite those values.
 *
 * The states go from `present` to `away`, then to `returning` or `reported`, and back to `present`.
 * A pause that is noticed only afterwards skips `away`. The rules are (docs/internals/protocol.md):
 * - The node is away after a second without running, or without a leader. A long command does not
 *   count, because all nodes run it (A1).
 * - The node sends no commands until it has read its sockets for CLOSE_STEPS. It then withdraws the
 *   commands of closed connections. After a long absence it also withdraws all commands that are
 *   that old, because their close may arrive much later (A3).
 * - The next write on a connection from before the return waits CLOSE_STEPS, to see whether a close
 *   follows. This applies for twice the length of the absence, and at most RETRANSMIT_MS_MAX,
 *   within which TCP retransmits the client's data (A4).
 */
export class Absence {
  /** Whether the last absence was so long that the end of a connection may come much later. */
  wasLong = false;
  readonly #options: AbsenceOptions;
  #state: "present" | "away" | ReturnState = "present";
  /** When the node last took part in its group. */
  #lastPresentMs: number | undefined;
  /** When the last absence began. */
  #leftMs = -Infinity;
  /** When the last absence ended. */
  #returnedAtMs = -Infinity;
  /** An absence of at least this duration counts as long. */
  #longAbsenceMs = ISOLATED_MS;
  /**
   * Connections accepted up to this time may carry input of clients that have left.
   * Infinity while the accept queue drains.
   */
  #acceptedUntilMs = -Infinity;
  /** Such input may arrive until this time. */
  #recentUntilMs = -Infinity;
  /** The verdicts on the old connections that have sent a request since the return. */
  #verdicts = new WeakMap<ClientConnection, Presence>();
  /** The connections that await a verdict, with the step at which their request arrived. */
  #undecided: { readonly connection: ClientConnection; readonly step: number }[] = [];
  /** The number of timer steps so far. */
  #step = 0;
  /** The step at which the node becomes `present` again. */
  #returnStep = 0;
  /** The step at which the accept queue counts as drained. */
  #acceptDrainedStep = 0;
  #timer: Timer | undefined;

  constructor(options: AbsenceOptions) {
    this.#options = options;
  }

  /** Whether the node must send no commands. */
  get isAway(): boolean {
    return this.#state !== "present";
  }

  /** Whether the node has noticed the absence itself. Proxies are told only of such absences. */
  get isNoticed(): boolean {
    return this.#state === "away" || this.#state === "returning";
  }

  /** Whether input from the time of an absence may still arrive. */
  get isRecent(): boolean {
    return this.#timer !== undefined || this.#options.loopTime.ranMs < this.#recentUntilMs;
  }

  /** Call after the loop was paused since `fromMs`, so that clients may have left unnoticed. */
  recordPause(fromMs: number, nowMs: number): void {
    this.#acceptDrainedStep = this.#step + ACCEPT_STEPS;
    this.#acceptedUntilMs = Infinity;
    this.#beginReturn(fromMs, nowMs);
  }

  /**
   * Starts an absence if the node has lost contact with its leader, and starts the return when the
   * contact is back. `contactMs`: when the node last led, or heard from a leader that it can send
   * commands to.
   */
  check(nowMs: number, contactMs: number, baseTimeoutMs: number): void {
    const limitMs = Math.max(UNREACHABLE_MS, baseTimeoutMs);
    // A node cannot hear its leader during a long command.
    const progressAtMs = this.#state === "away" ? -Infinity : this.#options.loopTime.workedMs;
    const presentAtMs = Math.max(this.#lastPresentMs ?? nowMs, progressAtMs);
    this.#longAbsenceMs = Math.max(ISOLATED_MS, ISOLATED_TIMEOUTS * baseTimeoutMs);
    const hasContact = nowMs - contactMs < limitMs;
    this.#lastPresentMs = hasContact ? Math.max(presentAtMs, contactMs) : presentAtMs;
    if (hasContact && this.#state === "away") this.#beginReturn(presentAtMs, nowMs);
    else if (nowMs - this.#lastPresentMs >= limitMs) this.#state = "away";
  }

  /** Call when other nodes have continued without this one. */
  recordReportedAbsence(nowMs: number): void {
    if (this.#state === "away") return;
    this.#beginReturn(nowMs - UNREACHABLE_MS, nowMs, this.isNoticed ? "returning" : "reported");
  }

  /** Whether a connection that was accepted at this time may be from before the return. */
  precedesReturn(createdAtMs: number): boolean {
    return createdAtMs <= this.#acceptedUntilMs && this.isRecent;
  }

  /**
   * Whether the client that sent a request still waits. If undecided, `onChange` is called later.
   */
  presenceOf(connection: ClientConnection): Presence {
    if (!this.precedesReturn(connection.createdAtMs)) return "connected";
    const verdict = this.#verdicts.get(connection);
    if (verdict === "connected") return verdict;
    // Extend the wait while the accept queue drains. Node.js accepts only one connection per turn.
    const wasInAcceptQueue = this.#acceptedUntilMs === Infinity &&
      connection.createdAtMs > this.#returnedAtMs;
    const isEarly = this.#options.loopTime.ranMs < this.#returnedAtMs + ACCEPT_MS_MAX;
    if (verdict === undefined && wasInAcceptQueue && isEarly) {
      this.#acceptDrainedStep = this.#step + ACCEPT_STEPS;
    }
    if (connection.hasEnded) return "left";
    if (verdict === undefined) {
      this.#verdicts.set(connection, "undecided");
      this.#undecided.push({ connection, step: this.#step });
      this.#scheduleStep();
    }
    return "undecided";
  }

  /** Like `presenceOf`, for a request that bypasses admission. Waits for the decision. */
  async hasLeft(connection: ClientConnection): Promise<boolean> {
    const { clock, loopTime } = this.#options;
    loopTime.recordRunning(clock.monotonicMs());
    while (this.presenceOf(connection) === "undecided") await sleep(clock, STEP_MS);
    return this.presenceOf(connection) === "left";
  }

  /** Whether a command must be withdrawn, because it is so late that its client may have left. */
  mustWithdraw({ session: { connection, hasLeftEarly }, startMs, isAbandoned }: Pending): boolean {
    const { ranMs: nowMs, workedMs: progressAtMs } = this.#options.loopTime;
    // A command can also be late without an absence: it may have waited for a disk, or a leader may
    // have dropped its batch. With `hasLeftEarly` that does no harm, because the command's keys are
    // reserved, so no newer write has overtaken it (A5).
    const isLate = startMs < this.#returnedAtMs ||
      (!hasLeftEarly && nowMs - Math.max(startMs, progressAtMs) >= UNREACHABLE_MS);
    if (!isLate || connection === undefined || isAbandoned) return false;
    return connection.hasEnded ||
      (this.wasLong && this.#returnedAtMs - startMs >= this.#longAbsenceMs);
  }

  #beginReturn(leftMs: number, nowMs: number, state: ReturnState = "returning"): void {
    // One absence is often noticed in several ways.
    const isSameAbsence = leftMs <= this.#returnedAtMs && this.isAway;
    this.#leftMs = isSameAbsence ? Math.min(leftMs, this.#leftMs) : leftMs;
    const awayMs = nowMs - this.#leftMs;
    this.wasLong = awayMs >= this.#longAbsenceMs;
    this.#state = state;
    this.#returnedAtMs = nowMs;
    this.#returnStep = this.#step + CLOSE_STEPS;
    this.#acceptedUntilMs = Math.max(this.#acceptedUntilMs, nowMs);
    const retransmitMs = Math.min(2 * awayMs, RETRANSMIT_MS_MAX);
    this.#recentUntilMs = Math.max(this.#recentUntilMs, nowMs + retransmitMs);
    this.#verdicts = new WeakMap();
    this.#undecided = [];
    this.#scheduleStep();
    this.#options.onChange();
  }

  #scheduleStep(): void {
    this.#timer ??= this.#options.clock.after(STEP_MS, () => this.#takeStep());
  }

  /** Gives the verdicts that are due, and ends the return once the sockets have been read. */
  #takeStep(): void {
    const { clock, loopTime, logger, onChange, onReturn } = this.#options;
    const nowMs = clock.monotonicMs();
    loopTime.recordRunning(nowMs);
    this.#timer = undefined;
    const step = ++this.#step;
    if (step === this.#acceptDrainedStep) this.#acceptedUntilMs = nowMs;
    const undecided = this.#undecided.splice(0);
    for (const each of undecided) {
      const { hasEnded, queryBufferBytes = 0 } = each.connection;
      const hasLongInput = queryBufferBytes >= LONG_INPUT.bytes && !hasEnded;
      if (step < each.step + (hasLongInput ? LONG_INPUT.steps : CLOSE_STEPS)) {
        this.#undecided.push(each);
      } else this.#verdicts.set(each.connection, hasEnded ? "left" : "connected");
    }
    if (step === this.#returnStep && this.isAway && this.#state !== "away") {
      this.#state = "present";
      logger.debug("this node is back", { awayMs: Math.round(this.#returnedAtMs - this.#leftMs) });
      onReturn();
    }
    const lastStep = Math.max(this.#returnStep, this.#acceptDrainedStep);
    // Keep the timer running, so that waiting requests get their verdict while `isRecent` is true.
    if (step < lastStep || undecided.length > 0) this.#scheduleStep();
    onChange();
  }
}
