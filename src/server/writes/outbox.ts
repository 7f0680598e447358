import { assert } from "../../base/assert.ts";
import { BATCH_BYTES_MAX } from "../../constants.ts";
import { ticketBytes } from "../entries/batch.ts";
import { PIECE_NAME } from "./pieces.ts";
import type { Pending } from "../clients/session.ts";
import { TenantBytes } from "./tenant_bytes.ts";
import { withArguments } from "../clients/request.ts";

/** Commands for one segment, with their numbers. */
export interface OutboxBatch {
  readonly firstSequence: number;
  readonly commands: readonly Pending[];
}

/**
 * The commands of this node's clients that go through the log, from their arrival until this node
 * has applied them. They are numbered without a gap, for the life of the process.
 *
 * Every command that is not applied yet can be sent again (`resend`), to another leader: the state
 * machine applies each number once. So a reply always comes from this node's own first application.
 */
export class Outbox {
  /** Numbers start at 1: #items[i] has the number #headSequence + i - #head. */
  #items: (Pending | undefined)[] = [];
  #head = 0;
  #headSequence = 1;
  /** Index of the first item that was not sent to the present leader. */
  #unsent = 0;
  /** The encoded size of the held commands, in total and for each tenant. */
  readonly byTenant: TenantBytes = new TenantBytes();
  /** The number of held pieces of large commands. */
  pieces = 0;

  get bytes(): number {
    return this.byTenant.total;
  }

  get length(): number {
    return this.#items.length - this.#head;
  }

  get unsentLength(): number {
    return this.#items.length - this.#unsent;
  }

  get hasUnsent(): boolean {
    return this.#unsent < this.#items.length;
  }

  /** Whether the commands that are sent, and not applied yet, have this size. */
  hasSent(bytes: number): boolean {
    if (this.bytes < bytes) return false;
    for (let at = this.#head; at < this.#unsent && bytes > 0; at++) bytes -= this.#at(at).bytes;
    return bytes <= 0;
  }

  push(pending: Pending): void {
    this.#items.push(pending);
    this.byTenant.add(pending.db, pending.bytes);
    if (pending.piece !== undefined) this.pieces++;
  }

  /** Takes the next unsent commands, at least one, up to a size. Marks them sent. */
  takeUnsent(bytesMax: number = BATCH_BYTES_MAX): OutboxBatch {
    const start = this.#unsent;
    let bytes = 0;
    let end = start;
    for (; end < this.#items.length; end++) {
      const item = this.#at(end);
      const size = item.bytes + (item.ticket === undefined ? 0 : ticketBytes(item.ticket));
      if (end > start && bytes + size > bytesMax) break;
      bytes += size;
    }
    assert(end > start, "there is something unsent");
    this.#unsent = end;
    const firstSequence = this.#headSequence + start - this.#head;
    const commands = this.#items.slice(start, end) as Pending[];
    for (let at = 0; at < commands.length; at++) {
      const item = commands[at];
      if ((item.piece?.whole ?? item).isWithdrawn) commands[at] = blankOf(item);
    }
    return { firstSequence, commands };
  }

  /** Undoes the last `takeUnsent`, whose commands were refused. */
  untake(batch: OutboxBatch): void {
    this.#unsent -= batch.commands.length;
  }

  /** The leader changed: all held commands count as unsent again. */
  resend(): void {
    for (let i = this.#head; i < this.#unsent; i++) this.#at(i).wasSent = true;
    this.#unsent = this.#head;
  }

  /**
   * Makes a held command do nothing when it is sent from now on; its number stays taken. Copies
   * that were sent before, even into this leader's own entries, keep the command as it was.
   */
  blank(at: number): void {
    const pending = this.#at(at);
    const blank = blankOf(pending);
    this.byTenant.add(pending.db, blank.bytes - pending.bytes);
    this.#items[at] = blank;
  }

  /**
   * Removes the command of this number, which was applied, and returns it. Also removes any before
   * it, which will never be applied. Returns undefined if the command is not held any more.
   */
  settle(sequence: number): Pending | undefined {
    if (sequence < this.#headSequence) return undefined;
    assert(sequence - this.#headSequence < this.length, "only what was sent is applied");
    let pending: Pending | undefined;
    while (this.#headSequence <= sequence) {
      pending = this.#at(this.#head);
      this.byTenant.add(pending.db, -pending.bytes);
      if (pending.piece !== undefined) this.pieces--;
      this.#items[this.#head++] = undefined;
      this.#headSequence++;
    }
    this.#unsent = Math.max(this.#unsent, this.#head);
    this.#shrink();
    return pending;
  }

  /** Removes all commands up to this number: this node will not see their outcome. */
  takeUpTo(sequence: number): (readonly [sequence: number, pending: Pending])[] {
    const taken: (readonly [number, Pending])[] = [];
    while (this.length > 0 && this.#headSequence <= sequence) {
      const at = this.#headSequence;
      const pending = this.settle(at);
      if (pending !== undefined) taken.push([at, pending]);
    }
    return taken;
  }

  /** The numbers of the sent commands that are withdrawn. */
  get withdrawn(): number[] {
    return [...this.held()]
      .filter(({ pending, sent }) => sent && (pending.piece?.whole ?? pending).isWithdrawn)
      .map(({ at }) => this.#headSequence + at - this.#head);
  }

  /** The held commands, oldest first, with whether they were sent, and `at` for `blank`. */
  *held(): Iterable<{ readonly pending: Pending; readonly sent: boolean; readonly at: number }> {
    for (let i = this.#head; i < this.#items.length; i++) {
      yield { pending: this.#at(i), sent: i < this.#unsent, at: i };
    }
  }

  #at(index: number): Pending {
    const pending = this.#items[index];
    assert(pending !== undefined, "held commands are there");
    return pending;
  }

  #shrink(): void {
    const isMostlyFree = this.#head >= 1024 && this.#head * 2 >= this.#items.length;
    if (!isMostlyFree && this.#head < this.#items.length) return;
    this.#items = this.#items.slice(this.#head);
    this.#unsent -= this.#head;
    this.#head = 0;
  }
}

/** A command that does nothing. In place of a piece, it drops the earlier ones. */
function blankOf(pending: Pending): Pending {
  return withArguments(pending, pending.piece === undefined ? [] : [PIECE_NAME]);
}
