import { sleep, SYSTEM_CLOCK } from "../../../base/clock.ts";
import { HTTP_BODY_BYTES_MAX } from "../../../constants.ts";
import { type ErrorReply, type Reply, unknownOutcome } from "../../../resp/reply.ts";
import { memoryBytes } from "../../../resp/reply_slices.ts";
import type { UnreadReplies } from "../../../server/clients/unread_replies.ts";
import type { MemoryBudget } from "../../../server/memory/budget.ts";
import { escapeBytes } from "../../../base/json_size.ts";

const TOO_LONG = unknownOutcome("The replies are too long for another shard: ask for less");
const NO_MEMORY = unknownOutcome(
  "The replies are too long for another shard with the free memory of their node: " +
    "try again, or ask for less",
);

/** An answer is packed, framed, and copied for the socket. */
const COPIES = 3;
/** Answers up to this size are always sent at once. */
const SHORT_BYTES = 16 * 1024;
/** The share of the account `peers` that one turn of the loop may pack. */
const TURN_SHARE = 1 / 8;

/** Admits long answers to other shards a few at a time, so that the budget sees their copies. */
export class AnswerSpace {
  readonly #budget: MemoryBudget;
  readonly #unread: UnreadReplies;
  #turnBytes = 0;
  #nextTurn: Promise<unknown> | undefined;

  constructor(budget: MemoryBudget, unread: UnreadReplies) {
    this.#budget = budget;
    this.#unread = unread;
  }

  /** Resolves when the replies may be sent, or to the error that replaces them. */
  async admit(replies: readonly Reply[]): Promise<ErrorReply | undefined> {
    const bytes = memoryBytes(replies);
    if (bytes <= SHORT_BYTES) return undefined;
    if (bytes > HTTP_BODY_BYTES_MAX) return TOO_LONG;
    this.#unread.hold(bytes);
    while (this.#turnBytes > TURN_SHARE * this.#budget.plan.limits.peers) await this.#nextTurn;
    this.#unread.hold(-bytes);
    const packedBytes = bytes + escapesIn(replies);
    if (!this.#budget.allocates(COPIES * packedBytes)) return NO_MEMORY;
    if (this.#turnBytes === 0) {
      this.#nextTurn = sleep(SYSTEM_CLOCK, 0).then(() => this.#turnBytes = 0);
    }
    this.#turnBytes += packedBytes;
    return undefined;
  }
}

/** What JSON adds for the escapes in the strings of a value. */
function escapesIn(value: unknown): number {
  if (typeof value === "string") return escapeBytes(value);
  if (typeof value !== "object" || value === null) return 0;
  return Object.values(value).reduce((sum: number, member) => sum + escapesIn(member), 0);
}
