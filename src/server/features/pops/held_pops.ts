import { assert } from "../../../base/assert.ts";
import { type Bytes, toBuffer } from "../../../base/bytes.ts";
import type { HeldView } from "../../../commands/put_back.ts";
import { type TenantId, tenantOf } from "../../../storage/databases.ts";
import { RowsTable } from "../../../storage/metadata/rows_table.ts";
import { decodeArguments, encodeArguments, type Origin, type Run } from "../../entries/batch.ts";

/** The elements that one pop has removed. The origin is the command whose reply contains them. */
export interface Hold extends Origin {
  readonly db: number;
  /** The key's expiry at the time of the pop. */
  readonly expireAtMs: number;
  /** The command that puts the elements back. Its first argument is the key. */
  readonly putBackArgv: readonly Bytes[];
}

/** A hold in memory. Later pops have higher positions, which may differ between nodes. */
interface Row {
  readonly hold: Hold;
  readonly position: number;
  readonly bytes: number;
  /** Whether `HeldPops.table` has it. */
  isStored: boolean;
}

/** The holds of one node incarnation, by sequence. */
interface RunRows extends Run {
  readonly rows: Map<number, Row>;
}

/** The memory overhead of a hold, besides its arguments. */
const HOLD_BYTES = 256;
/** The memory overhead of an argument, besides its characters. */
const ARGUMENT_BYTES = 32;

/** Gets its rows only when they are needed, because most holds end before the next flush. */
class HeldTable extends RowsTable {
  readonly #addRows: () => void;

  constructor(addRows: () => void) {
    super("held");
    this.#addRows = addRows;
  }

  override get rows(): RowsTable["rows"] {
    this.#addRows();
    return super.rows;
  }

  override freeze(): void {
    this.#addRows();
    super.freeze();
  }
}

/**
 * The _held_ elements: those that were popped, but are not yet known to have reached their client.
 * A hold ends when its elements are released (dropped for good) or put back into their key. Part of
 * the replicated state.
 */
export class HeldPops implements HeldView {
  readonly table: RowsTable = new HeldTable(() => this.#store());
  /** The number of held elements. */
  elements = 0;
  /** The memory of all holds. */
  bytes = 0;
  /** None is empty. There are at most a few for each node. */
  #runs: RunRows[] = [];
  readonly #bytesByDatabase = new Map<number, number>();
  #lastPosition = 0;

  constructor() {
    this.table.onLoaded = () => {
      this.#runs = [];
      this.#bytesByDatabase.clear();
      this.elements = this.bytes = this.#lastPosition = 0;
      for (const [position, data] of this.table.rows) {
        this.#addRow(decodeHold(data), position, /* isStored */ true);
      }
    };
  }

  get isEmpty(): boolean {
    return this.#runs.length === 0;
  }

  /** The node incarnations that hold elements. */
  get owners(): Run[] {
    return this.#runs.filter((run) => !isOfProxySession(run));
  }

  bytesIn(db: number): number {
    return this.#bytesByDatabase.get(db) ?? 0;
  }

  bytesOf(tenant: TenantId): number {
    let sum = 0;
    for (const [db, bytes] of this.#bytesByDatabase) if (tenantOf(db) === tenant) sum += bytes;
    return sum;
  }

  /** The holds for which `matches` is true, in the order of their pops. */
  where(matches: (hold: Hold) => boolean): Hold[] {
    const rows = this.#runs.flatMap(({ rows }) => [...rows.values()]);
    return inOrder(rows.filter(({ hold }) => matches(hold)));
  }

  /** The holds of one node incarnation's commands with these sequence numbers, in pop order. */
  of(run: Run, sequences: readonly number[]): Hold[] {
    const rows = this.#rowsOf(run);
    return inOrder(sequences.flatMap((sequence) => rows?.get(sequence) ?? []));
  }

  /** Like `of`, for commands of any node incarnations. */
  at(origins: readonly Origin[]): Hold[] {
    return inOrder(
      origins.flatMap((each) => this.#rowsOf(each)?.get(each.sequence) ?? []),
    );
  }

  add(hold: Hold): void {
    this.#addRow(hold, this.#lastPosition + 1, /* isStored */ false);
  }

  remove(hold: Hold): void {
    const wasHeld = this.release(hold, hold.sequence);
    assert(wasHeld, "a hold ends once");
  }

  /** Ends the hold of a node incarnation's command. Returns false if there is none. */
  release(run: Run, sequence: number): boolean {
    const rows = this.#rowsOf(run);
    const row = rows?.get(sequence);
    if (rows === undefined || row === undefined) return false;
    rows.delete(sequence);
    if (rows.size === 0) this.#runs = this.#runs.filter((each) => each.rows !== rows);
    if (row.isStored) this.table.delete(row.position);
    this.#count(row, -1);
    return true;
  }

  some(matches: (db: number, key: Bytes) => boolean): boolean {
    return this.where(({ db, putBackArgv }) => matches(db, putBackArgv[1])).length > 0;
  }

  flush(matches: (db: number, key: Bytes) => boolean): void {
    const holds = this.where(({ db, putBackArgv }) => matches(db, putBackArgv[1]));
    for (const hold of holds) this.remove(hold);
  }

  swap(first: number, second: number): void {
    for (const hold of this.where(({ db }) => db === first || db === second)) {
      this.remove(hold);
      this.add({ ...hold, db: hold.db === first ? second : first });
    }
  }

  #rowsOf({ node, incarnation }: Run): Map<number, Row> | undefined {
    for (const run of this.#runs) {
      if (run.node === node && run.incarnation === incarnation) return run.rows;
    }
    return undefined;
  }

  #addRow(hold: Hold, position: number, isStored: boolean): void {
    const { node, incarnation, sequence, putBackArgv } = hold;
    let rows = this.#rowsOf(hold);
    if (rows === undefined) this.#runs.push({ node, incarnation, rows: rows = new Map() });
    let bytes = HOLD_BYTES;
    for (const { length } of putBackArgv) bytes += ARGUMENT_BYTES + length;
    const row = { hold, position, bytes, isStored };
    const { size } = rows;
    rows.set(sequence, row);
    assert(rows.size > size, "a command pops once");
    this.#lastPosition = position;
    this.#count(row, 1);
  }

  /** Adds the holds to `table` that it does not have yet. */
  #store(): void {
    for (const { rows } of this.#runs) {
      for (const row of rows.values()) {
        if (!row.isStored) {
          this.table.set(row.position, encodeHold(row.hold), tenantOf(row.hold.db));
        }
        row.isStored = true;
      }
    }
  }

  #count({ hold, bytes }: Row, sign: 1 | -1): void {
    this.elements += sign * elementsOf(hold);
    this.bytes += sign * bytes;
    const inDatabase = this.bytesIn(hold.db) + sign * bytes;
    assert(inDatabase >= 0 && this.elements >= 0, "a hold is uncounted as it was counted");
    assert(this.isEmpty === (this.bytes === 0), "only holds are counted");
    if (inDatabase === 0) this.#bytesByDatabase.delete(hold.db);
    else this.#bytesByDatabase.set(hold.db, inDatabase);
  }
}

/**
 * The origin for a hold that belongs to a proxy session, and so must survive the loss of its node.
 * A negated node ID marks such a hold.
 */
export function ofProxySession({ node, incarnation, sequence }: Origin): Origin {
  return { node: -node, incarnation, sequence };
}

export function isOfProxySession({ node }: Run): boolean {
  return node < 0;
}

/** The number of elements of a hold. */
export function elementsOf({ putBackArgv }: Hold): number {
  // ZADD has an option, and a score for each member.
  return putBackArgv[0] === "ZADD" ? (putBackArgv.length - 3) / 2 : putBackArgv.length - 2;
}

function inOrder(rows: Row[]): Hold[] {
  return rows.sort((a, b) => a.position - b.position).map(({ hold }) => hold);
}

function encodeHold({ node, incarnation, sequence, db, expireAtMs, putBackArgv }: Hold): Bytes {
  const head = `${node} ${incarnation} ${sequence} ${db} ${expireAtMs}`;
  return encodeArguments([head].concat(putBackArgv));
}

function decodeHold(data: Bytes): Hold {
  const putBackArgv = decodeArguments(toBuffer(data));
  const [node, incarnation, sequence, db, expireAtMs] = putBackArgv.shift()!.split(" ").map(Number);
  return { node, incarnation, sequence, db, expireAtMs, putBackArgv };
}
