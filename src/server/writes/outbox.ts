import { assert } from "../../base/assert.ts";
import { BATCH_BYTES_MAX } from "../../constants.ts";
import { type TenantId, tenantOf } from "../../storage/databases.ts";
import { withArguments } from "../clients/request.ts";
import type { Pending } from "../clients/session.ts";
import { ticketBytes } from "../entries/batch.ts";
import { PIECE_NAME } from "./pieces.ts";

/** Consecutive commands for one segment, with the sequence number of the first. */
export interface OutboxBatch {
  readonly firstSequence: number;
  readonly commands: readonly Pending[];
}

/**
 * Holds the logged commands of this node's clients, from their arrival until this node applies
 * them.
 *
 * Invariants:
 * - Sequence numbers start at 1 and have no gaps, for the life of the process. A cancelled command
 *   is therefore replaced with an empty one, never removed.
 * - The items from `#head` to `#firstUnsent` were sent to the current leader; the rest were not.
 * - Any held command can be resent, also to another leader, because the state machine applies each
 *   sequence number only once. A reply always comes from this node's first application of the
 *   command.
 */
export class Outbox {
  /** The held commands begin at `#head`. `#items[i]` has the number `#headSequence + i - #head`. */
  #items: (Pending | undefined)[] = [];
  #head = 0;
  /** The sequence number of the oldest held command. */
  #headSequence = 1;
  /** Index of the first item that was not sent to the present leader. */
  #firstUnsent = 0;
  /** The encoded size of the held commands, in total and for each tenant. */
  readonly byTenant: TenantBytes = new TenantBytes();
  /** The number of held chunks of large commands. */
  pieceCount = 0;

  get bytes(): number {
    return this.byTenant.total;
  }

  get length(): number {
    return this.#items.length - this.#head;
  }

  get unsentLength(): number {
    return this.#items.length - this.#firstUnsent;
  }

  get hasUnsent(): boolean {
    return this.#firstUnsent < this.#items.length;
  }

  /** Whether at least `bytes` of commands are sent but not yet applied. */
  hasSent(bytes: number): boolean {
    if (this.bytes < bytes) return false;
    for (let i = this.#head; i < this.#firstUnsent && bytes > 0; i++) bytes -= this.#at(i).bytes;
    return bytes <= 0;
  }

  push(pending: Pending): void {
    this.#items.push(pending);
    this.byTenant.add(pending.db, pending.bytes);
    if (pending.piece !== undefined) this.pieceCount++;
  }

  /**
   * Marks the next unsent commands as sent and returns them: up to `bytesMax`, but at least one.
   */
  takeUnsent(bytesMax: number = BATCH_BYTES_MAX): OutboxBatch {
    const start = this.#firstUnsent;
    let bytes = 0;
    let end = start;
    for (; end < this.#items.length; end++) {
      const item = this.#at(end);
      const size = item.bytes + (item.ticket === undefined ? 0 : ticketBytes(item.ticket));
      if (end > start && bytes + size > bytesMax) break;
      bytes += size;
    }
    assert(end > start, "there is something unsent");
    this.#firstUnsent = end;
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
    this.#firstUnsent -= batch.commands.length;
  }

  /** Marks all held commands as unsent, so that they are sent again, as after a leader change. */
  resend(): void {
    for (let i = this.#head; i < this.#firstUnsent; i++) this.#at(i).wasSent = true;
    this.#firstUnsent = this.#head;
  }

  /**
   * Replaces a held command with an empty one of the same sequence number. Copies that were sent
   * earlier are unaffected, even those in this leader's own entries.
   */
  blank(at: number): void {
    const pending = this.#at(at);
    const blank = blankOf(pending);
    this.byTenant.add(pending.db, blank.bytes - pending.bytes);
    this.#items[at] = blank;
  }

  /**
   * Removes and returns the applied command with this sequence number. Also removes any earlier
   * commands, which will never be applied. Returns undefined if the command is no longer held.
   */
  settle(sequence: number): Pending | undefined {
    if (sequence < this.#headSequence) return undefined;
    assert(sequence - this.#headSequence < this.length, "only what was sent is applied");
    let pending: Pending | undefined;
    while (this.#headSequence <= sequence) {
      pending = this.#at(this.#head);
      this.byTenant.add(pending.db, -pending.bytes);
      if (pending.piece !== undefined) this.pieceCount--;
      this.#items[this.#head++] = undefined;
      this.#headSequence++;
    }
    this.#firstUnsent = Math.max(this.#firstUnsent, this.#head);
    this.#compact();
    return pending;
  }

  /**
   * Removes and returns all commands up to this sequence number. Used when a snapshot covers the
   * commands, so that this node will never apply them itself.
   */
  takeUpTo(sequence: number): (readonly [sequence: number, pending: Pending])[] {
    const taken: (readonly [number, Pending])[] = [];
    while (this.length > 0 && this.#headSequence <= sequence) {
      const takenSequence = this.#headSequence;
      const pending = this.settle(takenSequence);
      if (pending !== undefined) taken.push([takenSequence, pending]);
    }
    return taken;
  }

  /**
   * The sequence numbers of the sent commands that were withdrawn, because their clients may have
   * disconnected.
   */
  get withdrawn(): number[] {
    return [...this.held()]
      .filter(({ pending, sent }) => sent && (pending.piece?.whole ?? pending).isWithdrawn)
      .map(({ at }) => this.#headSequence + at - this.#head);
  }

  /** The held commands, oldest first, with whether they were sent, and `at` for `blank`. */
  *held(): Iterable<{ readonly pending: Pending; readonly sent: boolean; readonly at: number }> {
    for (let i = this.#head; i < this.#items.length; i++) {
      yield { pending: this.#at(i), sent: i < this.#firstUnsent, at: i };
    }
  }

  #at(index: number): Pending {
    const pending = this.#items[index];
    assert(pending !== undefined, "held commands are there");
    return pending;
  }

  /** Drops the free slots before `#head`, rarely enough that the cost of the copy is amortized. */
  #compact(): void {
    const isMostlyFree = this.#head >= 1024 && this.#head * 2 >= this.#items.length;
    if (!isMostlyFree && this.#head < this.#items.length) return;
    this.#items = this.#items.slice(this.#head);
    this.#firstUnsent -= this.#head;
    this.#head = 0;
  }
}

/** Returns an empty command. In place of a chunk, it drops the command's earlier chunks. */
function blankOf(pending: Pending): Pending {
  return withArguments(pending, pending.piece === undefined ? [] : [PIECE_NAME]);
}

/** Counts the bytes of the commands in a queue, in total and for each tenant. */
export class TenantBytes {
  total = 0;
  readonly #byTenant = new Map<TenantId, number>();

  of(tenant: TenantId): number {
    return this.#byTenant.get(tenant) ?? 0;
  }

  /** Adds a command in database `db`. `bytes` is negative when the command leaves the queue. */
  add(db: number, bytes: number): void {
    this.total += bytes;
    const tenant = tenantOf(db);
    const sum = this.of(tenant) + bytes;
    if (sum === 0) this.#byTenant.delete(tenant);
    else this.#byTenant.set(tenant, sum);
  }
}
