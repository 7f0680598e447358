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

interface Unfinished extends CommandProgress {
  readonly pieces: Piece[];
}

/** A row to write, or to delete when `data` is undefined. */
interface Change {
  readonly node: number;
  readonly start: number;
  readonly data?: Bytes;
  /** The command that the chunk belongs to. */
  readonly of?: Unfinished;
}

/**
 * The chunks ("pieces") of large commands received so far, at most one command per node. They are
 * part of the replicated state, because their log entries may be compacted before the last chunk
 * arrives.
 */
export class PiecesTable implements SideTable {
  frozenBytes = 0;
  #unfinished = new Map<number, Unfinished>();
  /**
   * The rows that the next flush must delete: chunks of dropped or completed commands, which a
   * flush has written or is writing.
   */
  #deleted: Change[] = [];
  #frozen: Change[] = [];
  #written = 0;
  #stored: CheckedTable | undefined;
  #delete: SqlStatement | undefined;

  /** Chunks that are already flushed do not count, because the rest may never arrive. */
  get isUnfinished(): boolean {
    for (const { pieces } of this.#unfinished.values()) {
      if (pieces.length > 0 && !pieces[pieces.length - 1].isFrozen) return true;
    }
    return false;
  }

  /** The size of all chunks. */
  get bytes(): number {
    return [...this.#unfinished.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The memory for the rest of the largest command, and for two copies of it while it runs. */
  get neededBytes(): number {
    let most = 0;
    for (const { total, bytes } of this.#unfinished.values()) {
      most = Math.max(most, 3 * total - bytes);
    }
    return most;
  }

  /** The unfinished commands that began before the command of `node`; all, if it has none. */
  before(node: number): CommandProgress[] {
    const at = this.nodes.indexOf(node);
    return [...this.#unfinished.values()].slice(0, at < 0 ? undefined : at);
  }

  /** The nodes with an unfinished command. */
  get nodes(): readonly number[] {
    return [...this.#unfinished.keys()];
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
    const unfinished = this.#unfinished.get(node);
    if (unfinished === undefined) return undefined;
    const { pieces, bytes } = unfinished;
    const end = start + data.length;
    if (start !== bytes || total !== unfinished.total || end > total) {
      this.drop(node);
      return undefined;
    }
    pieces.push({ start, data, isFrozen: false });
    unfinished.bytes = end;
    if (end < total) return undefined;
    this.drop(node);
    return pieces.map((piece) => piece.data);
  }

  /** Drops the chunks of a node's unfinished command. */
  drop(node: number): void {
    const unfinished = this.#unfinished.get(node);
    if (unfinished === undefined) return;
    this.#unfinished.delete(node);
    for (const { start, isFrozen } of unfinished.pieces) {
      if (isFrozen) this.#deleted.push({ node, start });
    }
  }

  load(sql: SqlDatabase): void {
    sql.exec(TABLE);
    this.#stored = new CheckedTable(sql, "piece");
    this.#delete = sql.prepare("DELETE FROM piece WHERE node = ? AND start = ?");
    this.#unfinished = new Map();
    this.#deleted = [];
    this.committed();
    for (const row of this.#stored.select("ORDER BY node, start")) {
      const node = Number(row.node);
      const start = Number(row.start);
      const data = bytesFromSql(row.data);
      const unfinished = this.#unfinished.get(node) ?? this.#begin(node, Number(row.total));
      unfinished.bytes = start + data.length;
      unfinished.pieces.push({ start, data, isFrozen: true });
    }
  }

  freeze(): void {
    // Deletions come first, as a new command of the node may have rows with the same keys.
    const isHeld = ({ node, of }: Change) => this.#unfinished.get(node) === of;
    const left = this.#frozen.filter((each) => each.data === undefined || isHeld(each));
    this.#frozen = [...left, ...this.#deleted];
    this.#deleted = [];
    this.#written = 0;
    this.frozenBytes = 0;
    for (const { data } of left) this.frozenBytes += data?.length ?? 0;
    for (const [node, of] of this.#unfinished) {
      for (const piece of of.pieces) {
        if (piece.isFrozen) continue;
        piece.isFrozen = true;
        this.#frozen.push({ node, start: piece.start, data: piece.data, of });
        this.frozenBytes += piece.data.length;
      }
    }
  }

  writeSome(): boolean {
    if (this.#written === this.#frozen.length) return true;
    const { node, start, data, of } = this.#frozen[this.#written++];
    if (data === undefined || of === undefined) this.#delete!.run(node, start);
    else {
      const value = bytesToSql(data);
      this.#stored!.put(node, start, of.total, value);
      if (typeof value !== "string") freeMemory(value);
    }
    return this.#written === this.#frozen.length;
  }

  rewind(): void {
    this.#written = 0;
  }

  committed(): void {
    this.#frozen = [];
    this.#written = 0;
    this.frozenBytes = 0;
  }

  #begin(node: number, total: number): Unfinished {
    const unfinished = { total, pieces: [], bytes: 0 };
    this.#unfinished.set(node, unfinished);
    return unfinished;
  }
}
