import type { Bytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Durability } from "../../../commands/client_view.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import { SINCE } from "../../../state_versions.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { encodeRanges } from "./sequence_ranges.ts";
import type { Identity } from "../../../storage/log/types.ts";
import type { LoopTime } from "../../cluster/loop_time.ts";
import type { DeliveryNotices } from "./delivery_notices.ts";
import type { Pending, PopReceiver } from "../../clients/session.ts";
import type { HeldPops } from "./held_pops.ts";
import { type LocalPops, PUT_BACK_NAME, RELEASE_NAME, SEQUENCES_MAX } from "./pop_commands.ts";
import { assert } from "../../../base/assert.ts";

/** Releases and put-backs that no client waits for are batched for this long. */
const GATHER_MS = 50;
/** Releases are not batched while the held elements exceed this share of their limit. */
const GATHERED_SHARE_MAX = 1 / 16;

/** Called with whether a pop was still held; undefined if a snapshot hides that. */
export type OnOutcome = (wasHeld: boolean | undefined) => void;

interface OwnPop {
  readonly sequence: number;
  readonly inMemory: boolean;
  /** The name of the command that ends the hold; undefined while the reply is being sent. */
  ending: Bytes | undefined;
  readonly onOutcome: OnOutcome | undefined;
  /** The connection that has yet to write the reply. */
  receiver: PopReceiver | undefined;
}

export interface OwnPopsOptions {
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly loopTime: Pick<LoopTime, "recordRunning">;
  readonly identity: Identity;
  readonly ops: Pick<RedisOperations, "applied">;
  readonly held: HeldPops;
  /** `command-memory-limit`, which also limits the held elements. */
  readonly memoryBytes: () => number;
  readonly notices: Pick<DeliveryNotices, "announce">;
  /** Whether a leader may be dropping this node now, because of a pause or a partition. */
  readonly isAway: () => boolean;
  /** Requests a call of `beforeOutput` and `afterOutput`. */
  readonly scheduleOutput: () => void;
  /** Sends a command to the log, without admission checks. Resolves to its reply. */
  readonly send: (argv: readonly Bytes[], durability: Durability) => Promise<Reply>;
}

/**
 * The held pops of this node's clients. Logs a release or a put-back for each hold, and withholds
 * the elements that a leader may have put back (protocol.md, P1 to P5).
 */
export class OwnPops implements LocalPops {
  readonly node: number;
  readonly incarnation: number;
  readonly #options: OwnPopsOptions;
  /** By sequence, from a pop's reply or release until the command that ends its hold is applied. */
  readonly #pops = new Map<number, OwnPop>();
  #duePops: OwnPop[] = [];
  #timer: Timer | undefined;
  /** The sequences of the delivered pops that are not announced yet. */
  #delivered: number[] = [];
  /** Whether `afterOutput` follows without a further request. */
  #isInOutput = false;
  /** When the process last resumed from a pause, on the monotonic clock. */
  #resumedMs = -Infinity;
  /** The sequences of the pops that `verify` has yet to answer. */
  #unverified: number[] = [];
  /** The number of barriers so far, and whether the last one has yet to be applied. */
  #barrierCount = 0;
  #awaitsBarrier = false;

  constructor(options: OwnPopsOptions) {
    this.#options = options;
    this.node = options.identity.nodeId;
    this.incarnation = options.identity.incarnation;
  }

  get isEmpty(): boolean {
    return this.#pops.size === 0;
  }

  /** Whether an entry that this node has not applied yet may put its held elements back. */
  get isInDoubt(): boolean {
    return this.#awaitsBarrier || this.#options.isAway();
  }

  beforeReply(sequence: number, client: Pending | undefined): void {
    const mayBePutBack = client !== undefined && client.startMs < this.#resumedMs &&
      !client.isAbandoned && !client.silent && this.isInDoubt;
    const receiver = mayBePutBack ? client.session.connection?.popReceiver() : undefined;
    if (receiver === undefined) return this.track(sequence, client);
    // The reply cannot wait for `verify`, because the client's later commands are answered next.
    client!.isPutBack = true;
    this.putBack(sequence);
    receiver.abort();
  }

  /** Call just before the reply to a held pop. Ends the hold once the reply is written or lost. */
  track(sequence: number, client: Pending | undefined): void {
    if (client === undefined || client.isAbandoned) return this.putBack(sequence);
    // A pop counts as delivered if its client has turned replies off, or has no connection.
    const connection = client.silent ? undefined : client.session.connection;
    client.isPutBack = connection?.hasEnded === true;
    if (client.isPutBack) return this.putBack(sequence);
    const pop = this.#add(sequence, client.inMemory);
    const settle = (isDelivered: boolean): void => this.#settle(pop, isDelivered);
    const receiver = pop.receiver = connection?.popReceiver();
    if (receiver === undefined) settle(true);
    else receiver.add(settle);
  }

  /** Releases the elements of a pop whose reply must wait for the release. */
  release(sequence: number, { inMemory }: Pick<Pending, "inMemory">, onOutcome: OnOutcome): void {
    const pop = this.#add(sequence, inMemory, onOutcome);
    pop.ending = RELEASE_NAME;
    this.#send(RELEASE_NAME, [pop]);
  }

  /** Finds out whether a pop is still held when `isInDoubt` has become false. */
  verify(sequence: number, onOutcome: OnOutcome): void {
    this.#add(sequence, /* inMemory */ false, onOutcome);
    this.#unverified.push(sequence);
  }

  /**
   * Call when this node returns from an absence with commands in progress. Logs a _barrier_: a
   * command without effect, which follows any drop that the absence has caused.
   */
  onReturn(): void {
    const number = ++this.#barrierCount;
    this.#awaitsBarrier = true;
    // No pop has a negative sequence number.
    this.release(-number, { inMemory: false }, (wasHeld) => {
      if (number !== this.#barrierCount) return;
      if (wasHeld === undefined) return this.onReturn();
      this.#awaitsBarrier = false;
      if (this.isInDoubt) return;
      for (const sequence of this.#unverified.splice(0)) {
        this.onHoldEnded(sequence, this.#options.held.of(this, [sequence]).length > 0);
      }
    });
  }

  /**
   * Call when the process resumes from a pause in which a leader may have dropped this node. Closes
   * the connections that have yet to write a reply with held elements.
   */
  onPause(nowMs: number): void {
    this.#resumedMs = nowMs;
    for (const pop of this.#pops.values()) pop.receiver?.abort();
  }

  /** Call before the output of a turn is written. Detects a pause since the replies were made. */
  beforeOutput(): void {
    this.#isInOutput = true;
    this.#options.loopTime.recordRunning(this.#options.clock.monotonicMs());
  }

  /** Call right after the output of a turn is written. Announces the delivered pops. */
  afterOutput(): void {
    const { notices, held, memoryBytes } = this.#options;
    this.#isInOutput = false;
    if (this.#delivered.length === 0) return;
    notices.announce(this.#delivered, (sequence) => this.#pops.has(sequence));
    this.#delivered = [];
    if (held.bytes > memoryBytes() * GATHERED_SHARE_MAX) this.#sendDue();
  }

  /** Puts back the elements of a pop whose client does not get them. */
  putBack(sequence: number): void {
    this.#endSoon(this.#add(sequence, false), PUT_BACK_NAME);
  }

  onHoldEnded(sequence: number, wasHeld: boolean | undefined): void {
    const pop = this.#pops.get(sequence);
    this.#pops.delete(sequence);
    pop?.onOutcome?.(wasHeld);
  }

  /**
   * Called after a snapshot has replaced the state. The snapshot may contain holds of this node
   * whose replies the node has never seen. Their elements are put back.
   */
  snapshotInstalled(): void {
    const heldSequences = new Set(
      this.#options.held
        .where(({ node, incarnation }) => node === this.node && incarnation === this.incarnation)
        .map(({ sequence }) => sequence),
    );
    for (const sequence of [...this.#pops.keys()]) {
      if (!heldSequences.delete(sequence)) this.onHoldEnded(sequence, undefined);
    }
    for (const sequence of heldSequences) this.putBack(sequence);
  }

  #add(sequence: number, inMemory: boolean, onOutcome?: OnOutcome): OwnPop {
    const pop = { sequence, inMemory, ending: undefined, onOutcome, receiver: undefined };
    this.#pops.set(sequence, pop);
    return pop;
  }

  #settle(pop: OwnPop, isDelivered: boolean): void {
    pop.receiver = undefined;
    this.#endSoon(pop, isDelivered ? RELEASE_NAME : PUT_BACK_NAME);
    if (!isDelivered || !this.#pops.has(pop.sequence)) return;
    this.#delivered.push(pop.sequence);
    if (!this.#isInOutput) this.#options.scheduleOutput();
  }

  #endSoon(pop: OwnPop, ending: Bytes): void {
    assert((pop.ending ?? ending) === ending, "a pop is released or put back, never both");
    pop.ending = ending;
    this.#duePops.push(pop);
    this.#timer ??= this.#options.clock.after(GATHER_MS, () => this.#sendDue());
  }

  #sendDue(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    const due = this.#duePops.filter(({ sequence }) => this.#pops.has(sequence));
    this.#duePops = [];
    for (const name of [RELEASE_NAME, PUT_BACK_NAME]) {
      const pops = due.filter(({ ending }) => ending === name);
      // The latest pops first, so that put-back elements have their former order.
      while (pops.length > 0) this.#send(name, pops.splice(-SEQUENCES_MAX));
    }
  }

  /** Resends the command after an error, such as a timeout. A duplicate has no effect. */
  #send(name: Bytes, pops: readonly OwnPop[]): void {
    const sequences = pops.map(({ sequence }) => sequence);
    const hasRanges = this.#options.ops.applied.version >= SINCE.deliveryNotices;
    const argv = [name].concat(hasRanges ? encodeRanges(sequences) : sequences.map(String));
    const durability = pops.every(({ inMemory }) => inMemory) ? "memory" : "disk";
    void this.#options.send(argv, durability).then((reply) => {
      if (!(reply instanceof ErrorReply)) return;
      for (const pop of pops) this.#endSoon(pop, name);
    });
  }
}
