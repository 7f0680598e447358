import type { Bytes } from "../../base/bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import { type DataContext, ReplyTooLong } from "../../commands/data_context.ts";
import { tooMuchMemory } from "../../commands/memory_limit.ts";
import { err, ErrorReply, type Reply, TransactionReply, unknownOutcome } from "../../resp/reply.ts";
import { TooMuchMemory } from "../../storage/meters/memory_meter.ts";
import { ShortOfMemory } from "../../storage/meters/memory_pressure.ts";

/**
 * A reply that does not fit gets TRYAGAIN only if other clients hold at least this share of the
 * limit. Otherwise waiting would free little, and the reply is refused as too long.
 */
const CONTENDED_SHARE = 1 / 16;

/** Replies to writes may exceed the limit by this share. */
const WRITES_SHARE = 1 / 2;

/**
 * What happens to a reply that does not fit in memory:
 * - "refuse": an error replaces it. For reads, which have no effect.
 * - "wait": the read is retried when there is space.
 * - "lose": REPLY_DROPPED replaces it. For writes, which were already executed.
 */
export type OnNoSpace = "refuse" | "wait" | "lose";

/** Refuses a reply that may fit later, such as when other clients have read theirs. */
export const NO_SPACE_NOW: ErrorReply = new ErrorReply(
  "TRYAGAIN This node has too little free memory for this reply: try again, or ask for less",
);

/** Replaces the reply of an executed write if holding that reply could exhaust the memory. */
export const REPLY_DROPPED: ErrorReply = unknownOutcome(
  "The command was executed, but there is no memory for its reply (--replies-mb)",
);

/** A reply that is held in memory until its client has taken it. */
export interface HeldReply {
  /** The reply to send; for a single value, the copy that is already in memory. */
  readonly reply: Reply;
  /** Call it once. */
  release(): void;
}

/**
 * Counts the memory of the long replies that clients have not read yet, for all clients together. A
 * read whose reply does not fit waits, or is refused before its first byte is sent.
 *
 * A write gets its reply even beyond the limit, up to 1.5 times the limit.
 */
export class UnreadReplies {
  /** Limit for all unread replies together. */
  bytesMax = Infinity;
  /** Whether the process has no space for long replies, whatever the limit. */
  isProcessFull: () => boolean = () => false;
  /** Whether reads that can wait should leave the remaining space to logged reads, which cannot. */
  isReserved: () => boolean = () => false;
  /** Counts the slices that sockets have taken, which shows that clients are reading. */
  sentSlices = 0;
  /** Whether the running read waits, and does not fail, if it is stopped for lack of space. */
  canWait = false;
  #bytes = 0;
  /** The copy of each held reply, and the number of its clients. */
  readonly #held = new Map<Reply, { readonly reply: Reply; holders: number }>();

  get bytes(): number {
    return this.#bytes;
  }

  get freeBytes(): number {
    return Math.max(0, this.bytesMax - this.#bytes);
  }

  /** Whether so many replies are unread that they hinder other clients. */
  get areMany(): boolean {
    return this.#bytes > this.bytesMax / 2;
  }

  /** Counts bytes that are held from now on; negative: no longer held. */
  hold(bytes: number): void {
    this.#bytes += bytes;
  }

  /** Holds a reply of this size (`memoryBytes`). It counts once for all its clients. */
  holdReply(reply: Reply, bytes: number): HeldReply {
    const shared = this.#held.get(reply) ?? { reply, holders: 0 };
    if (shared.holders++ === 0) {
      this.#held.set(reply, shared);
      this.hold(bytes);
    }
    // This must not use `reply`, or each client's copy would stay in memory too.
    const release = () => {
      if (--shared.holders > 0) return;
      this.#held.delete(shared.reply);
      this.hold(-bytes);
    };
    return { reply: shared.reply, release };
  }

  /**
   * Returns the error to send instead of a reply that does not fit, or undefined if it fits. Checks
   * the process's free memory as well as `bytesMax`. `ownBytes`: as for `refusalOf`.
   */
  errorIfNoSpace(
    reply: Reply,
    bytes: number,
    onNoSpace: OnNoSpace,
    ownBytes = 0,
  ): ErrorReply | undefined {
    if (typeof reply !== "string" && this.#held.has(reply)) return undefined;
    // Check the process's memory too. One entry may answer any number of clients, and no account is
    // shrunk meanwhile.
    const isContended = bytes > LONG_REPLY_BYTES_MIN &&
      this.#bytes >= this.bytesMax * CONTENDED_SHARE;
    if (isContended && this.isProcessFull()) {
      return onNoSpace === "lose" ? REPLY_DROPPED : NO_SPACE_NOW;
    }
    if (isContended && onNoSpace === "wait" && this.isReserved()) return NO_SPACE_NOW;
    if (onNoSpace !== "lose") return this.refusalOf(reply, bytes, ownBytes);
    return this.#bytes > this.bytesMax * (1 + WRITES_SHARE) ? REPLY_DROPPED : undefined;
  }

  /**
   * Returns the error for a read's finished reply that does not fit within `bytesMax`, or undefined
   * if it fits. `ownBytes`: the size of the replies that are already held for the same EXEC.
   */
  refusalOf(reply: Reply, bytes: number, ownBytes = 0): ErrorReply | undefined {
    // EXEC has already checked each of its reads.
    if (bytes <= this.freeBytes || reply instanceof TransactionReply) return undefined;
    // A single value is already in memory, and most clients cannot ask for less of it.
    const isValue = typeof reply === "string";
    if (isValue && (this.freeBytes > 0 || this.#held.has(reply))) return undefined;
    return this.#noSpaceError(isValue ? 0 : bytes + ownBytes, ownBytes);
  }

  /**
   * Converts the exception of a read that ran out of space while building its reply to an error
   * reply. Rethrows any other exception.
   */
  refusalForError(error: unknown, ownBytes = 0): ErrorReply {
    if (error instanceof ShortOfMemory) return NO_SPACE_NOW;
    if (error instanceof ReplyTooLong) return this.#noSpaceError(0, ownBytes);
    throw error;
  }

  /** TRYAGAIN if waiting for other clients could make space for `bytes` (0: any size will do). */
  #noSpaceError(bytes: number, ownBytes: number): ErrorReply {
    const ofOthers = this.#bytes - ownBytes;
    if (bytes <= this.bytesMax && ofOthers >= this.bytesMax * CONTENDED_SHARE) return NO_SPACE_NOW;
    return err(`reply exceeds the limit of ${this.bytesMax} bytes (--replies-mb): ask for less`);
  }
}

/** Longer replies are held one by one, so that a value that several clients read counts once. */
const LONG_REPLY_BYTES_MIN = 4096;

/** The replies of a batch, which are released together. */
export class HeldReplies {
  readonly #unread: UnreadReplies;
  #longReplies: HeldReply[] = [];
  #shortBytes = 0;

  constructor(unread: UnreadReplies) {
    this.#unread = unread;
  }

  /** Holds a reply of this size, and returns the copy to keep. */
  add(reply: Reply, bytes: number): Reply {
    if (bytes < LONG_REPLY_BYTES_MIN) {
      this.#shortBytes += bytes;
      this.#unread.hold(bytes);
      return reply;
    }
    const held = this.#unread.holdReply(reply, bytes);
    this.#longReplies.push(held);
    return held.reply;
  }

  release(): void {
    for (const held of this.#longReplies) held.release();
    this.#longReplies = [];
    this.#unread.hold(-this.#shortBytes);
    this.#shortBytes = 0;
  }
}

/**
 * Runs a local read between commands that may write. Returns an error if there is no memory for its
 * reply. `ownBytes`: the size of the replies already held for the same EXEC.
 */
export function readWithin(
  unread: UnreadReplies,
  context: DataContext,
  command: DataCommand,
  argv: readonly Bytes[],
  ownBytes = 0,
): Reply {
  try {
    return context.runIsolatedRead(command, argv, unread.freeBytes);
  } catch (error) {
    if (error instanceof TooMuchMemory) return tooMuchMemory(context.memoryBytes);
    return unread.refusalForError(error, ownBytes);
  }
}
