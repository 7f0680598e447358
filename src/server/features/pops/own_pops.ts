import type { Bytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Durability } from "../../../commands/client_view.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { Identity } from "../../../storage/log/types.ts";
import type { Pending } from "../../clients/session.ts";
import type { HeldPops } from "./held_pops.ts";
import { type LocalPops, PUT_BACK_NAME, RELEASE_NAME } from "./pop_commands.ts";
import { assert } from "../../../base/assert.ts";

/** Releases and put-backs that no client waits for are batched for this long. */
const GATHER_MS = 50;
/** The most pops in one release or put-back, so that the command is never split into chunks. */
const SEQUENCES_MAX = 10_000;

/** Called with whether the elements were released; undefined if a snapshot hides the outcome. */
export type OnRelease = (isReleased: boolean | undefined) => void;

interface OwnPop {
  readonly sequence: number;
  readonly inMemory: boolean;
  /** The name of the command that ends the hold; undefined while the reply is being sent. */
  ending: Bytes | undefined;
  readonly onRelease: OnRelease | undefined;
}

export interface OwnPopsOptions {
  readonly clock: Pick<Clock, "after">;
  readonly identity: Identity;
  readonly held: HeldPops;
  /** Sends a command to the log, without admission checks. Resolves to its reply. */
  readonly send: (argv: readonly Bytes[], durability: Durability) => Promise<Reply>;
}

/** The held pops of this node's clients. Logs a release or a put-back for each hold. */
export class OwnPops implements LocalPops {
  readonly node: number;
  readonly incarnation: number;
  readonly #options: OwnPopsOptions;
  /** By sequence, from a pop's reply or release until the command that ends its hold is applied. */
  readonly #pops = new Map<number, OwnPop>();
  #duePops: OwnPop[] = [];
  #timer: Timer | undefined;

  constructor(options: OwnPopsOptions) {
    this.#options = options;
    this.node = options.identity.nodeId;
    this.incarnation = options.identity.incarnation;
  }

  get isEmpty(): boolean {
    return this.#pops.size === 0;
  }

  beforeReply(sequence: number, client: Pending | undefined): void {
    if (client === undefined || client.isAbandoned) return this.putBack(sequence);
    // A pop counts as delivered if its client has turned replies off, or has no connection.
    const connection = client.silent ? undefined : client.session.connection;
    client.isPutBack = connection?.hasEnded === true;
    if (client.isPutBack) return this.putBack(sequence);
    const pop = this.#add(sequence, client.inMemory);
    const settle = (isDelivered: boolean): void =>
      this.#endSoon(pop, isDelivered ? RELEASE_NAME : PUT_BACK_NAME);
    const receiver = connection?.popReceiver();
    if (receiver === undefined) settle(true);
    else receiver.add(settle);
  }

  /** Releases the elements of a pop whose reply must wait for the release. */
  release(sequence: number, { inMemory }: Pending, onRelease: OnRelease): void {
    const pop = this.#add(sequence, inMemory, onRelease);
    pop.ending = RELEASE_NAME;
    this.#send(RELEASE_NAME, [pop]);
  }

  /** Puts back the elements of a pop whose client does not get them. */
  putBack(sequence: number): void {
    this.#endSoon(this.#add(sequence, false), PUT_BACK_NAME);
  }

  onHoldEnded(sequence: number, wasHeld: boolean | undefined): void {
    const pop = this.#pops.get(sequence);
    this.#pops.delete(sequence);
    pop?.onRelease?.(wasHeld);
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

  #add(sequence: number, inMemory: boolean, onRelease?: OnRelease): OwnPop {
    const pop = { sequence, inMemory, ending: undefined, onRelease };
    this.#pops.set(sequence, pop);
    return pop;
  }

  #endSoon(pop: OwnPop, ending: Bytes): void {
    assert((pop.ending ?? ending) === ending, "a pop is released or put back, never both");
    pop.ending = ending;
    this.#duePops.push(pop);
    this.#timer ??= this.#options.clock.after(GATHER_MS, () => this.#sendDue());
  }

  #sendDue(): void {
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
    const argv = [name].concat(pops.map(({ sequence }) => String(sequence)));
    const durability = pops.every(({ inMemory }) => inMemory) ? "memory" : "disk";
    void this.#options.send(argv, durability).then((reply) => {
      if (!(reply instanceof ErrorReply)) return;
      for (const pop of pops) this.#endSoon(pop, name);
    });
  }
}
