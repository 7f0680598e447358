import type { Reply } from "../../../resp/reply.ts";
import { memoryBytes } from "../../../resp/reply_slices.ts";
import type { NumberedReply } from "./ticket_notes.ts";

/** The overhead of a reply besides its content. */
const REPLY_BYTES = 16;
const NO_REPLIES: readonly NumberedReply[] = [];

/**
 * The unconfirmed replies of an attempt that no other node has. The attempt's next write carries
 * the short replies into the log, and waits until the proxy has confirmed the others. Otherwise a
 * read that is repeated after a move could see that write (S3).
 */
export class UnkeptReplies {
  /** The last request whose reply cannot be carried. The next write waits for its confirmation. */
  toConfirm = 0;
  /** The requests that have no reply yet. */
  readonly #openRequests = new Set<number>();
  #replies: (NumberedReply & { readonly bytes: number })[] = [];
  #bytes = 0;

  get hasOpen(): boolean {
    return this.#openRequests.size > 0;
  }

  expect(number: number): void {
    this.#openRequests.add(number);
  }

  /**
   * Stops expecting a reply, because the request has not started or all nodes compute its reply.
   */
  cancelExpected(number: number): void {
    this.#openRequests.delete(number);
  }

  /**
   * Stores an expected reply. If the total would exceed `bytesMax`, it must be confirmed instead.
   */
  recordReply(number: number, reply: Reply, bytesMax: number): void {
    if (!this.#openRequests.delete(number)) return;
    const bytes = REPLY_BYTES + memoryBytes(reply);
    if (this.#bytes + bytes > bytesMax) return this.requireConfirmation(number);
    this.#bytes += bytes;
    this.#replies.push({ number, reply, bytes });
  }

  requireConfirmation(number: number): void {
    this.#openRequests.delete(number);
    this.toConfirm = Math.max(this.toConfirm, number);
  }

  /**
   * Call when the open requests have ended without a call of `recordReply`. Their replies must then
   * be confirmed.
   */
  endOpen(): void {
    for (const number of this.#openRequests) this.requireConfirmation(number);
  }

  confirm(confirmed: number): void {
    while (this.#replies.length > 0 && this.#replies[0].number <= confirmed) {
      this.#bytes -= this.#replies.shift()!.bytes;
    }
  }

  /** Removes and returns the stored replies. */
  take(): readonly NumberedReply[] {
    this.#bytes = 0;
    return this.#replies.length === 0 ? NO_REPLIES : this.#replies.splice(0);
  }
}
