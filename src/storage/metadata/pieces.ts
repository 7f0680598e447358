import { type Bytes, freeMemory } from "../../base/bytes.ts";
import { COMMAND_BYTES_MAX } from "../../constants.ts";
import { CheckedTable } from "../checksums/checked_table.ts";
import type { SideTable } from "./side_table.ts";
import { bytesFromSql, bytesToSql } from "../sqlite/bytes.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";

const TABLE = `CREATE TABLE IF NOT EXISTS piece(
  node INTEGER NOT NULL,
  start INTEGER NOT NULL,
  total INTEGER NOT NULL,
  data NOT NULL,
  checksum INTEGER,
  PRIMARY KEY (node, start)
)`;

interface Piece {
  readonly start: number;
  readonly data: Bytes;
  /** Whether a flush has written this chunk, or the current flush will. */
  isFrozen: boolean;
}

/** A command of which only some chunks have arrived. */
export interface CommandProgress {
  /** The size of the whole command. */
  readonly total: number;
  /** The size of the chunks so far. */
  bytes: number;
}

interface PartialCommand extends CommandProgress {
  readonly pieces: Piece[];
}

/** A row to write, or to delete when `data` is undefined. */
interface RowChange {
  readonly node: number;
  readonly start: number;
  readonly data?: Bytes;
  /** The command that the chunk belongs to. */
  readonly of?: PartialCommand;
}

/**
 * The chunks ("pieces") of large commands received so far, at most one command per node. They are
 * part of the replicated state, because their log entries may be compacted before the last chunk
 * arrives.
 */
export class PiecesTable implements SideTable {
  frozenBytes = 0;
  #commandsByNode = new Map<number, PartialCommand>();
  /**
   * The rows that the next flush must delete: chunks of dropped or completed commands, which a
   * flush has written or is writing.
   */
  #deletions: RowChange[] = [];
  #frozen: RowChange[] = [];
  #writtenCount = 0;
  #sqlTable: CheckedTable | undefined;
  #delete: SqlStatement | undefined;

  /** Chunks that are already flushed do not count, because the rest may never arrive. */
  get hasPartialCommand(): boolean {
    for (const { pieces } of this.#commandsByNode.values()) {
      if (pieces.length > 0 && !pieces[pieces.length - 1].isFrozen) return true;
    }
    return false;
  }

  /** The size of all chunks. */
  get bytes(): number {
    return [...this.#commandsByNode.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The memory for the rest of the largest command, and for two copies of it while it runs. */
  get neededBytes(): number {
    let maxBytes = 0;
    for (const { total, bytes } of this.#commandsByNode.values()) {
      maxBytes = Math.max(maxBytes, 3 * total - bytes);
    }
    return maxBytes;
  }

  /** The unfinished commands that began before the command of `node`; all, if it has none. */
  commandsBefore(node: number): CommandProgress[] {
    const at = this.nodes.indexOf(node);
    return [...this.#commandsByNode.values()].slice(0, at < 0 ? undefined : at);
  }

  /** The nodes with an unfinished command. */
  get nodes(): readonly number[] {
    return [...this.#commandsByNode.keys()];
  }

  /**
   * Adds a chunk that begins at byte `start` of a node's command, which has `total` bytes. When the
   * command is complete, removes and returns all its chunks. A chunk that does not continue the
   * previous one is ignored, and the earlier chunks are dropped.
   */
  add(node: number, start: number, total: number, data: Bytes): readonly Bytes[] | undefined {
    if (start === 0 && total <= COMMAND_BYTES_MAX) {
      this.drop(node);
      this.#begin(node, total);
    }
    const command = this.#commandsByNode.get(node);
    if (command === undefined) return undefined;
    const { pieces, bytes } = command;
    const end = start + data.length;
    if (start !== bytes || total !== command.total || end > total) {
      this.drop(node);
      return undefined;
    }
    pieces.push({ start, data, isFrozen: false });
    command.bytes = end;
    if (end < total) return undefined;
    this.drop(node);
    return pieces.map((piece) => piece.data);
  }

  /** Drops the chunks of a node's unfinished command. */
  drop(node: number): void {
    const command = this.#commandsByNode.get(node);
    if (command === undefined) return;
    this.#commandsByNode.delete(node);
    for (const { start, isFrozen } of command.pieces) {
      if (isFrozen) this.#deletions.push({ node, start });
    }
  }

  load(sql: SqlDatabase): void {
    sql.exec(TABLE);
    this.#sqlTable = new CheckedTable(sql, "piece");
    this.#delete = sql.prepare("DELETE FROM piece WHERE node = ? AND start = ?");
    this.#commandsByNode = new Map();
    this.#deletions = [];
    this.onFlushCommitted();
    for (const row of this.#sqlTable.select("ORDER BY node, start")) {
      const node = Number(row.node);
      const start = Number(row.start);
      const data = bytesFromSql(row.data);
      const command = this.#commandsByNode.get(node) ?? this.#begin(node, Number(row.total));
      command.bytes = start + data.length;
      command.pieces.push({ start, data, isFrozen: true });
    }
  }

  freeze(): void {
    // Of a failed flush, repeat the deletions and the chunks of commands that are still unfinished.
    const isPartial = ({ node, of }: RowChange) => this.#commandsByNode.get(node) === of;
    const uncommitted = this.#frozen.filter((each) => each.data === undefined || isPartial(each));
    // Deletions precede new chunks, as a new command of the node may have rows with the same keys.
    this.#frozen = [...uncommitted, ...this.#deletions];
    this.#deletions = [];
    this.#writtenCount = 0;
    this.frozenBytes = 0;
    for (const { data } of uncommitted) this.frozenBytes += data?.length ?? 0;
    for (const [node, command] of this.#commandsByNode) {
      for (const piece of command.pieces) {
        if (piece.isFrozen) continue;
        piece.isFrozen = true;
        this.#frozen.push({ node, start: piece.start, data: piece.data, of: command });
        this.frozenBytes += piece.data.length;
      }
    }
  }

  writeSome(): boolean {
    if (this.#writtenCount === this.#frozen.length) return true;
    const { node, start, data, of: command } = this.#frozen[this.#writtenCount++];
    if (data === undefined || command === undefined) this.#delete!.run(node, start);
    else {
      const value = bytesToSql(data);
      this.#sqlTable!.put(node, start, command.total, value);
      if (typeof value !== "string") freeMemory(value);
    }
    return this.#writtenCount === this.#frozen.length;
  }

  rewind(): void {
    this.#writtenCount = 0;
  }

  onFlushCommitted(): void {
    this.#frozen = [];
    this.#writtenCount = 0;
    this.frozenBytes = 0;
  }

  #begin(node: number, total: number): PartialCommand {
    const command = { total, pieces: [], bytes: 0 };
    this.#commandsByNode.set(node, command);
    return command;
  }
}
