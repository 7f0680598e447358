import type { Bytes } from "../../../base/bytes.ts";
import type { Logger } from "../../../base/log.ts";
import type { DataCommand } from "../../../commands/command.ts";
import type { PopDelivery } from "../../../commands/config/pop_delivery.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { runCommand } from "../../../commands/run.ts";
import { findCommand, resolve } from "../../../commands/table.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import { SINCE } from "../../../state_versions.ts";
import { tenantOf } from "../../../storage/databases.ts";
import { REPLICATED_LIMITS } from "../../../storage/meters/replicated_limits.ts";
import { NO_EXPIRY } from "../../../storage/redis_operations.ts";
import { dueMs } from "../../../storage/wall_offsets.ts";
import type { Pending } from "../../clients/session.ts";
import type { BatchCommand, Origin, Run } from "../../entries/batch.ts";
import { withoutWrappers } from "../../entries/run_as.ts";
import type { Metadata } from "../../metadata.ts";
import type { ReplayState } from "../../replay_state.ts";
import {
  elementsOf,
  type HeldPops,
  type Hold,
  isOfProxySession,
  ofProxySession,
} from "./held_pops.ts";
import { popDeliveryOf } from "./mode.ts";
import { decodeRanges } from "./sequence_ranges.ts";

// The names of internal log commands, which clients cannot send. The sequence numbers refer to pops
// of the node incarnation that sends the command. From `SINCE.deliveryNotices` on, they may be ranges.
/** `RELEASE_NAME, sequence …`: ends the holds of these pops, whose clients get the elements. */
export const RELEASE_NAME = "\0release";
/** `PUT_BACK_NAME, sequence …`: returns the elements of these pops to their keys. */
export const PUT_BACK_NAME = "\0putback";
/** `DELIVERED_NAME, node, incarnation, sequence …`: a leader's RELEASE_NAME for another node. */
export const DELIVERED_NAME = "\0delivered";
/** The most pops in one of these commands, so that it is never split into chunks. */
export const SEQUENCES_MAX = 10_000;

const TOO_MUCH_HELD = new ErrorReply(
  "OOM Too many popped elements await their delivery: retry, or raise 'command-memory-limit'",
);

/** Receives what happens to the pops of this node's clients. */
export interface LocalPops extends Run {
  /** Called just before the reply to a pop that did not block, if its elements are held. */
  beforeReply(sequence: number, client: Pending | undefined): void;
  /** A release or put-back of this pop was applied. `wasHeld`: the hold still existed. */
  onHoldEnded(sequence: number, wasHeld: boolean): void;
}

/** Counts of elements since this node started. */
export interface PopCounts {
  putBack: number;
  /** The elements that could not be put back (see `putBack`). */
  discarded: number;
}

/** The state machine's part in pops: holds their elements, and releases them or puts them back. */
export class PopCommands {
  readonly counts: PopCounts = { putBack: 0, discarded: 0 };
  readonly #replay: ReplayState;
  readonly #metadata: Metadata;
  readonly #held: HeldPops;
  readonly #context: DataContext;
  readonly #local: LocalPops;
  readonly #logger: Logger;

  constructor(
    metadata: Metadata,
    context: DataContext,
    local: LocalPops,
    logger: Logger,
    replay: ReplayState,
  ) {
    this.#replay = replay;
    this.#metadata = metadata;
    this.#held = metadata.held;
    this.#context = context;
    this.#local = local;
    this.#logger = logger;
  }

  /**
   * Returns an error for a pop while too many bytes are held. A tenant may hold only as many bytes
   * as are still free, so that it cannot exhaust the limit for other tenants.
   */
  refusal({ db, argv }: BatchCommand): ErrorReply | undefined {
    const freeBytes = REPLICATED_LIMITS.pops(this.#context.memoryBytes) - this.#held.bytes;
    if (this.#held.bytes < freeBytes || this.#modeIn(db) === "at-most-once") return undefined;
    const command = findCommand(withoutWrappers(argv)[0]);
    if (command?.path !== "write" || command.putBack === undefined) return undefined;
    return this.#held.bytesOf(tenantOf(db)) < freeBytes ? undefined : TOO_MUCH_HELD;
  }

  /**
   * Called after a pop that did not block. `client`: its request, if the client is on this node.
   */
  onPopped(
    command: DataCommand,
    { db, argv }: BatchCommand,
    origin: Origin,
    reply: Reply,
    client: Pending | undefined,
  ): void {
    if (this.#modeIn(db) === "at-most-once") return;
    const isHeld = this.#hold(origin, db, command.putBack!(argv, reply));
    if (isHeld && this.#isLocal(origin)) this.#local.beforeReply(origin.sequence, client);
  }

  /**
   * Called after a command of the node `cause` has served a blocked pop. Returns the mode in which
   * the elements are held; undefined if they are not held. `at-most-once` needs no hold if `cause`
   * is the blocked client's own node, because the command shows that the node was alive.
   */
  onServed(
    command: DataCommand,
    blocked: Origin & BatchCommand,
    reply: Reply,
    cause: Run | undefined,
  ): PopDelivery | undefined {
    if (command.putBack === undefined || this.#context.version < SINCE.heldPops) return undefined;
    const { node, incarnation, db, argv } = blocked;
    const mode = this.#modeIn(db);
    const isSameNode = node === cause?.node && incarnation === cause.incarnation;
    if (mode === "at-most-once" && isSameNode) return undefined;
    return this.#hold(blocked, db, command.putBack(argv, reply)) ? mode : undefined;
  }

  /** Runs RELEASE_NAME or PUT_BACK_NAME. Returns the number of pops that were held. */
  run(origin: Origin, argv: readonly Bytes[]): Reply {
    const sequences = decodeRanges(argv.slice(1));
    const local = this.#isLocal(origin) ? this.#local : undefined;
    if (argv[0] === RELEASE_NAME) return this.#release(origin, sequences, local);
    const holds = this.#held.of(origin, sequences);
    this.#putBack(holds);
    const held = new Set(holds.map(({ sequence }) => sequence));
    for (const sequence of sequences) local?.onHoldEnded(sequence, held.has(sequence));
    return holds.length;
  }

  /** Runs DELIVERED_NAME. Returns the number of pops that were held. */
  releaseDelivered(argv: readonly Bytes[]): Reply {
    const run = { node: Number(argv[1]), incarnation: Number(argv[2]) };
    return this.#release(run, decodeRanges(argv.slice(3)), /* local */ undefined);
  }

  #release(run: Run, sequences: readonly number[], local: LocalPops | undefined): number {
    let count = 0;
    for (const sequence of sequences) {
      const wasHeld = this.#held.release(run, sequence);
      if (wasHeld) count++;
      local?.onHoldEnded(sequence, wasHeld);
    }
    return count;
  }

  /** Puts back all elements that the dropped node incarnations hold. */
  drop(isDropped: (run: Run) => boolean): void {
    this.#putBack(this.#held.where((hold) => !isOfProxySession(hold) && isDropped(hold)));
  }

  /** Holds the elements of a proxy session's pop, if the mode requires it. Returns true if so. */
  holdForProxySession(origin: Origin, db: number, args: readonly Bytes[] | undefined): boolean {
    return this.#modeIn(db) === "at-least-once" && this.#hold(ofProxySession(origin), db, args);
  }

  /** Ends holds of proxy sessions. FLUSHDB or FLUSHALL may already have deleted some. */
  endForProxySession(origins: readonly Origin[], how: "release" | "put back"): void {
    const holds = this.#held.at(origins.map(ofProxySession));
    if (how === "put back") this.#putBack(holds);
    else for (const hold of holds) this.#held.remove(hold);
  }

  #hold(
    { node, incarnation, sequence }: Origin,
    db: number,
    putBackArgv: readonly Bytes[] | undefined,
  ): boolean {
    if (putBackArgv === undefined) return false;
    // A pop takes its elements from the last key that it looks up.
    const expireAtMs = this.#context.seenExpireAtMs;
    this.#held.add({ node, incarnation, sequence, db, expireAtMs, putBackArgv });
    return true;
  }

  /** Puts back the latest pop first, so that the elements regain their order. */
  #putBack(holds: readonly Hold[]): void {
    let returned = 0;
    let discarded = 0;
    for (const hold of holds.toReversed()) {
      this.#held.remove(hold);
      if (putBack(this.#context, hold)) returned += elementsOf(hold);
      else discarded += elementsOf(hold);
      this.#metadata.changes.recorder.endCommand(hold.putBackArgv[0].toLowerCase());
    }
    if (this.#replay.isActive) return;
    this.counts.putBack += returned;
    this.counts.discarded += discarded;
    if (discarded === 0) return;
    this.#logger.warn("discarded undelivered elements whose key has expired or was replaced", {
      elements: discarded,
    });
  }

  #modeIn(db: number): PopDelivery {
    return popDeliveryOf(this.#metadata, tenantOf(db), this.#context.version);
  }

  #isLocal({ node, incarnation }: Run): boolean {
    return !this.#replay.isActive && node === this.#local.node &&
      incarnation === this.#local.incarnation;
  }
}

/**
 * Returns the elements of a hold to their key. A missing key is created with its former expiry.
 * Returns false if the elements cannot be put back: the key has expired or has another type, its
 * slot belongs to another shard, or its tenant replicates from another server.
 */
export function putBack(context: DataContext, { db, putBackArgv, expireAtMs }: Hold): boolean {
  const key = putBackArgv[1];
  if (context.sources?.isFollowing(tenantOf(db))) return false;
  if (!context.ops.shards.ownsKey(db, key)) return false;
  context.db = db;
  const needsExpiry = expireAtMs !== NO_EXPIRY && context.findSilently(key) === undefined;
  if (needsExpiry && context.isPast(expireAtMs)) return false;
  if (!runWithoutLimit(context, putBackArgv)) return false;
  if (!needsExpiry) return true;
  const leftMs = Math.ceil(dueMs(context.wall, expireAtMs) - context.nowMs);
  return runWithoutLimit(context, ["PEXPIRE", key, String(leftMs)]);
}

/** Runs a command without the memory limit, because the elements fitted before their pop. */
function runWithoutLimit(context: DataContext, argv: readonly Bytes[]): boolean {
  const command = resolve(argv) as DataCommand;
  const reply = context.ops.work.memory.withoutLimit(() => runCommand(context, command, argv));
  return !(reply instanceof ErrorReply);
}
