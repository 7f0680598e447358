import type { Bytes } from "../../base/bytes.ts";
import type { PiecesTable } from "../../storage/metadata/pieces.ts";
import {
  argumentsBytes,
  type BatchCommand,
  BatchFormatError,
  decodeParts,
  encodeInParts,
} from "../entries/batch.ts";
import type { Pending } from "../clients/session.ts";
import { withArguments } from "../clients/request.ts";

/**
 * `PIECE_NAME, start, total, bytes`: a chunk of a command that is too large for one entry. Without
 * arguments, it drops the chunks sent before. Clients cannot send this command.
 */
export const PIECE_NAME = "\0piece";

/** Splits a command into chunks for the log. */
export class LargeCommand {
  readonly pending: Pending;
  readonly bytes: number;
  readonly #pieceBytes: number;
  readonly #timeoutMs: number;
  /** The encoded argument list in parts, so that the whole is never copied. */
  readonly #parts: Iterator<Bytes>;
  /** The unsent rest of the current part. */
  #part: Bytes;
  /** The length of the encoded argument list. */
  readonly #totalBytes: number;
  /** How many bytes of the encoded argument list are already in chunks. */
  #sentBytes = 0;

  constructor(pending: Pending, pieceBytes: number) {
    this.pending = pending;
    this.bytes = pending.bytes;
    this.#pieceBytes = pieceBytes;
    this.#timeoutMs = pending.deadlineMs - pending.startMs;
    this.#parts = encodeInParts(pending.argv);
    this.#part = this.#parts.next().value;
    this.#totalBytes = argumentsBytes(pending.argv);
  }

  get hasBegun(): boolean {
    return this.#sentBytes > 0;
  }

  extendDeadline(nowMs: number): void {
    this.pending.deadlineMs = nowMs + this.#timeoutMs;
  }

  /** The next chunk, as an item of the outbox. */
  next(): Pending {
    let bytes = "";
    while (bytes.length < this.#pieceBytes) {
      // A long part starts a new chunk, so that it is never copied by a concatenation.
      if (bytes !== "" && this.#part.length >= this.#pieceBytes) break;
      const taken = this.#part.slice(0, this.#pieceBytes - bytes.length);
      bytes += taken;
      this.#part = this.#part.slice(taken.length);
      if (this.#part !== "") continue;
      const next = this.#parts.next();
      if (next.done) break;
      this.#part = next.value;
    }
    const argv = [PIECE_NAME, String(this.#sentBytes), String(this.#totalBytes), bytes];
    this.#sentBytes += bytes.length;
    return this.#item(argv, this.#sentBytes === this.#totalBytes);
  }

  /** Returns an outbox item that makes every node drop the earlier chunks of this command. */
  giveUp(): Pending {
    return this.#item([PIECE_NAME], /* isLast */ false);
  }

  #item(argv: readonly Bytes[], isLast: boolean): Pending {
    const { pending: whole } = this;
    const piece = { whole, isLast, timeoutMs: this.#timeoutMs };
    return {
      ...withArguments(whole, argv),
      piece,
      // The client waits only for the last chunk.
      isAbandoned: !isLast,
      ticket: isLast ? whole.ticket : undefined,
    };
  }
}

/** Reassembles chunks into commands, identically on every node. */
export class Pieces {
  readonly #table: PiecesTable;

  constructor(table: PiecesTable) {
    this.#table = table;
  }

  /**
   * Returns the command to run for an applied one: an ordinary command itself, the reassembled
   * command for a last chunk, and undefined for any other chunk. `knownArgv`: the arguments of the
   * whole command, if it came from a client of this node.
   */
  complete(
    node: number,
    applied: BatchCommand,
    knownArgv?: readonly Bytes[],
  ): BatchCommand | undefined {
    const { db, argv } = applied;
    if (argv[0] !== PIECE_NAME) return applied;
    // Without `start, total, bytes`, the command drops the earlier chunks.
    if (argv.length !== 4) {
      this.#table.drop(node);
      return undefined;
    }
    const pieces = this.#table.add(node, Number(argv[1]), Number(argv[2]), argv[3]);
    if (pieces === undefined) return undefined;
    try {
      return { db, argv: knownArgv ?? decodeParts(pieces), ticket: applied.ticket };
    } catch (error) {
      if (error instanceof BatchFormatError) return undefined;
      throw error;
    }
  }

  /** Drops the chunks of a node that has restarted, because the rest will never arrive. */
  onRestarted(node: number): void {
    this.#table.drop(node);
  }

  /** Drops the chunks of all nodes that are no longer members. */
  dropNonMembers(members: ReadonlySet<number>): void {
    for (const node of this.#table.nodes) if (!members.has(node)) this.#table.drop(node);
  }
}
