import {
  PIECES_IN_PROGRESS_MAX,
  PIECES_UNTIL_OTHERS_IDLE,
  PIECES_WHILE_SHARED_MAX,
} from "../../constants.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import type { CommandProgress } from "../../storage/metadata/pieces.ts";
import type { Pending, Session } from "../clients/session.ts";
import { NO_LEADER_IN_TIME } from "../errors.ts";
import { type Outbox, TenantBytes } from "./outbox.ts";
import { LargeCommand } from "./pieces.ts";

/**
 * The large commands of this node's clients that are not yet completely in the outbox, in order of
 * arrival. A large command is split into chunks, called _pieces_ in the code. Only a few chunks are
 * in the outbox at a time, so that small commands can interleave with them.
 */
export class LargeCommands {
  /** Encoded size of the waiting commands. */
  readonly byTenant: TenantBytes = new TenantBytes();
  #queue: LargeCommand[] = [];
  /**
   * The number of chunks applied since the last other command. From PIECES_UNTIL_OTHERS_IDLE on,
   * other clients count as idle, and more chunks may be in flight.
   */
  #consecutivePieces = PIECES_UNTIL_OTHERS_IDLE;
  readonly #outbox: Outbox;
  readonly #pieceBytes: number;
  readonly #mustWait: (bytes: number) => boolean;

  /** `mustWait`: whether a command of this size must wait for large commands of other nodes. */
  constructor(outbox: Outbox, pieceBytes: number, mustWait = (_bytes: number) => false) {
    this.#mustWait = mustWait;
    this.#outbox = outbox;
    this.#pieceBytes = pieceBytes;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  get commands(): Pending[] {
    return this.#queue.map(({ pending }) => pending);
  }

  /** Whether a command of this size is split into chunks. */
  isLarge(bytes: number): boolean {
    return bytes > 2 * this.#pieceBytes;
  }

  get bytes(): number {
    return this.byTenant.total;
  }

  /** The size of the command at the head of the queue; 0 if the queue is empty. */
  get nextBytes(): number {
    return this.#queue.at(0)?.bytes ?? 0;
  }

  push(pending: Pending): void {
    this.#queue.push(new LargeCommand(pending, this.#pieceBytes));
    this.byTenant.add(pending.db, pending.bytes);
  }

  /** Extends the deadlines of all queued commands, because the queue is making progress. */
  onPieceApplied(nowMs: number): void {
    for (const large of this.#queue) large.extendDeadline(nowMs);
    this.#consecutivePieces++;
  }

  /** Call when a command other than a chunk is applied, from any client of the cluster. */
  onOtherApplied(): void {
    this.#consecutivePieces = 0;
  }

  /**
   * Whether the first command, which is partly sent, must pause until the earlier large commands of
   * other nodes are complete (`PieceTurns`).
   */
  get #awaitsTurn(): boolean {
    const first = this.#queue.at(0);
    return first?.hasBegun === true && this.#mustWait(first.bytes);
  }

  /**
   * Moves the next chunks into the outbox. `isOnlyVoter`: the cluster has no other voter, so
   * several chunks may be in flight even while other clients write.
   */
  feed(isOnlyVoter = false): void {
    const isAlone = isOnlyVoter || this.#consecutivePieces >= PIECES_UNTIL_OTHERS_IDLE;
    const piecesMax = isAlone ? PIECES_IN_PROGRESS_MAX : PIECES_WHILE_SHARED_MAX;
    while (this.#queue.length > 0 && this.#outbox.pieceCount < piecesMax && !this.#awaitsTurn) {
      const command = this.#queue[0];
      const chunk = command.next();
      this.#outbox.push(chunk);
      if (!chunk.piece!.isLast) continue;
      this.#queue.shift();
      this.byTenant.add(command.pending.db, -command.bytes);
    }
  }

  /**
   * Fails overdue commands with NO_LEADER_IN_TIME, which is safe because a command cannot run
   * without its last chunk. `waitingSessions`: the sessions with an earlier command that is not yet
   * overdue.
   */
  abandonOverdue(
    nowMs: number,
    waitingSessions: Set<Session>,
    giveUp: (pending: Pending, reply: ErrorReply) => void,
  ): void {
    // Do not time out while the earlier commands of other nodes are making progress.
    if (this.#awaitsTurn) this.#queue.forEach((large) => large.extendDeadline(nowMs));
    this.#queue = this.#queue.filter((large) => {
      const { pending, bytes } = large;
      if (pending.deadlineMs > nowMs) waitingSessions.add(pending.session);
      if (waitingSessions.has(pending.session)) return true;
      this.byTenant.add(pending.db, -bytes);
      if (large.hasBegun) this.#outbox.push(large.giveUp());
      giveUp(pending, NO_LEADER_IN_TIME);
      pending.isAbandoned = true;
      return false;
    });
  }
}

/** Stop waiting for a command that gains no chunk for this long: its node may have failed. */
const STALLED_MS = 1500;

interface PieceTurnsOptions {
  /** The unfinished commands of other nodes that began before this node's. */
  readonly earlier: () => readonly CommandProgress[];
  /** The limit for the total size of all unfinished commands. */
  readonly bytesMax: () => number;
}

/**
 * Bounds the memory for unfinished large commands, whose chunks every node must hold. If the
 * commands together exceed `command-memory-limit`, their nodes send them one after another, in the
 * order of their first chunks.
 */
export class PieceTurns {
  readonly #options: PieceTurnsOptions;
  /** For each earlier command: its received bytes, and when that count was last seen to change. */
  readonly #lastProgress = new WeakMap<CommandProgress, { bytes: number; atMs: number }>();

  constructor(options: PieceTurnsOptions) {
    this.#options = options;
  }

  /** Whether this node's partly sent command, of `bytes` in total, must wait for earlier ones. */
  mustWait(bytes: number, nowMs: number): boolean {
    const earlier = this.#options.earlier();
    if (earlier.reduce((sum, { total }) => sum + total, bytes) <= this.#options.bytesMax()) {
      return false;
    }
    for (const each of earlier) {
      if (this.#lastProgress.get(each)?.bytes === each.bytes) continue;
      this.#lastProgress.set(each, { bytes: each.bytes, atMs: nowMs });
    }
    return earlier.some((each) => nowMs - this.#lastProgress.get(each)!.atMs < STALLED_MS);
  }
}
