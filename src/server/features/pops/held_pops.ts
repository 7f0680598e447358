import { assert } from "../../../base/assert.ts";
import { type Bytes, toBuffer } from "../../../base/bytes.ts";
import type { HeldView } from "../../../commands/put_back.ts";
import { type TenantId, tenantOf } from "../../../storage/databases.ts";
import { RowsTable } from "../../../storage/metadata/rows_table.ts";
import {
  decodeArguments,
  encodeArguments,
  type Origin,
  type Run,
  runId,
} from "../../entries/batch.ts";

/** The elements that one pop has removed. The origin is the command whose reply contains them. */
export interface Hold extends Origin {
  readonly db: number;
  /** The key's expiry at the time of the pop. */
  readonly expireAtMs: number;
  /** The command that puts the elements back. Its first argument is the key. */
  readonly putBackArgv: readonly Bytes[];
}

/** A hold in the table. Later pops have higher positions, which may differ between nodes. */
interface Row {
  readonly hold: Hold;
  readonly position: number;
  readonly bytes: number;
}

/** The memory overhead of a hold, besides its arguments. */
const HOLD_BYTES = 256;
/** The memory overhead of an argument, besides its characters. */
const ARGUMENT_BYTES = 32;

/**
 * The _held_ elements: those that were popped, but are not yet known to have reached their client.
 * A hold ends when its elements are released (dropped for good) or put back into their key. Part of
 * the replicated state.
 */
export class HeldPops implements HeldView {
  readonly table: RowsTable = new RowsTable("held");
  /** The number of held elements. */
  elements = 0;
  /** The memory of all holds. */
  bytes = 0;
  /** By `runId`, and then by sequence. No inner map is empty, and each row is also in `table`. */
  readonly #rowsByRun = new Map<string, Map<number, Row>>();
  readonly #bytesByDatabase = new Map<number, number>();

  constructor() {
    this.table.onLoaded = () => {
      this.#rowsByRun.clear();
      this.#bytesByDatabase.clear();
      this.elements = this.bytes = 0;
      for (const [position, data] of this.table.rows) this.#addRow(decodeHold(data), position);
    };
  }

  get isEmpty(): boolean {
    return this.#rowsByRun.size === 0;
  }

  /** The node incarnations that hold elements. */
  get owners(): Run[] {
    const runs = [...this.#rowsByRun.values()].map((rows) => rows.values().next().value!.hold);
    return runs.filter((run) => !isOfProxySession(run));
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
    const rows = [...this.#rowsByRun.values()].flatMap((rows) => [...rows.values()]);
    return inOrder(rows.filter(({ hold }) => matches(hold)));
  }

  /** The holds of one node incarnation's commands with these sequence numbers, in pop order. */
  of(run: Run, sequences: readonly number[]): Hold[] {
    const rows = this.#rowsByRun.get(runId(run));
    return inOrder(sequences.flatMap((sequence) => rows?.get(sequence) ?? []));
  }

  /** Like `of`, for commands of any node incarnations. */
  at(origins: readonly Origin[]): Hold[] {
    return inOrder(
      origins.flatMap((each) => this.#rowsByRun.get(runId(each))?.get(each.sequence) ?? []),
    );
  }

  add(hold: Hold): void {
    this.#addRow(hold, this.table.append(encodeHold(hold), tenantOf(hold.db)));
  }

  remove(hold: Hold): void {
    const id = runId(hold);
    const rows = this.#rowsByRun.get(id);
    const row = rows?.get(hold.sequence);
    assert(rows !== undefined && row !== undefined, "a hold ends once");
    rows.delete(hold.sequence);
    if (rows.size === 0) this.#rowsByRun.delete(id);
    this.table.delete(row.position);
    this.#count(row, -1);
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

  #addRow(hold: Hold, position: number): void {
    const rows = this.#rowsByRun.get(runId(hold)) ?? new Map<number, Row>();
    this.#rowsByRun.set(runId(hold), rows);
    assert(!rows.has(hold.sequence), "a command pops once");
    const bytes = hold.putBackArgv.reduce((n, arg) => n + ARGUMENT_BYTES + arg.length, HOLD_BYTES);
    const row = { hold, position, bytes };
    rows.set(hold.sequence, row);
    this.#count(row, 1);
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
