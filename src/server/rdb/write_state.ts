import type { Bytes } from "../../base/bytes.ts";
import { AMBIGUOUS_LENGTH_MIN } from "../../commands/rdb/back_length.ts";
import { OPCODE } from "../../commands/rdb/value.ts";
import { VALKEY_VERSION_MIN, VERSION } from "../../commands/rdb/footer.ts";
import {
  isAmbiguous,
  shiftGroups,
  streamParts,
  type StreamSource,
  streamType,
} from "../../commands/rdb/stream_write.ts";
import {
  countKey,
  DEFAULT_TARGET,
  type DumpedField,
  type DumpedValue,
  noCounts,
  RDB_TYPE,
  type RdbTarget,
  VALKEY_HASH,
  type WrittenCounts,
} from "../../commands/rdb/value.ts";
import { writeValue } from "../../commands/rdb/write.ts";
import { REDIS_VERSION } from "../../constants.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { StateView, ViewedKey } from "../../storage/snapshots/state_view.ts";
import { compareScored } from "../../storage/sorted_sets/compare_scored.ts";
import { dueMs } from "../../storage/wall_offsets.ts";
import type { RdbOutput } from "./output.ts";

/** Collections with more elements are written one element after the other. */
const WHOLE_ELEMENTS_MAX = 512;

export interface WriteOptions {
  readonly target?: RdbTarget;
  /** Called before each key, with the number of keys before it and in all. */
  readonly progress?: (done: number, total: number) => void;
}

/** Writes all keys and functions of a state as an RDB file. Expired keys and fields are left out. */
export function writeState(
  view: StateView,
  output: RdbOutput,
  options: WriteOptions = {},
): WrittenCounts {
  return new StateWriter(view, output, options).run();
}

class StateWriter {
  readonly #view: StateView;
  readonly #output: RdbOutput;
  readonly #counts = noCounts();
  readonly #target: RdbTarget;
  readonly #progress: WriteOptions["progress"];
  readonly #logTimeMs: number;
  readonly #isForValkey: boolean;

  constructor(
    view: StateView,
    output: RdbOutput,
    { target = DEFAULT_TARGET, progress }: WriteOptions,
  ) {
    this.#target = target;
    this.#progress = progress;
    this.#isForValkey = target.startsWith("valkey");
    this.#view = view;
    this.#output = output;
    this.#logTimeMs = view.applied.logTimeMs;
  }

  run(): WrittenCounts {
    const [view, output] = [this.#view, this.#output];
    const createdAt = Math.floor((this.#logTimeMs + view.applied.wall.offsetMs) / 1000);
    output.raw(
      this.#isForValkey
        ? `VALKEY${String(VALKEY_VERSION_MIN).padStart(3, "0")}`
        : `REDIS${String(VERSION).padStart(4, "0")}`,
    );
    const facts = { "redis-ver": REDIS_VERSION, "redis-bits": "64", ctime: String(createdAt) };
    for (const [name, value] of Object.entries(facts)) {
      output.byte(OPCODE.aux);
      output.string(name);
      output.string(value);
    }
    for (const code of view.libraries()) {
      output.byte(OPCODE.function);
      output.string(code);
    }
    const databases = view.databases();
    const total = databases.reduce((sum, { keys }) => sum + keys, 0);
    let done = 0;
    for (const database of databases) {
      output.byte(OPCODE.selectDb);
      output.length(database.db);
      output.byte(OPCODE.resizeDb);
      output.length(database.keys);
      output.length(database.expiring);
      for (const key of view.keys(database)) {
        this.#progress?.(done++, total);
        this.#key(key);
      }
    }
    output.end();
    return this.#counts;
  }

  #key(record: ViewedKey): void {
    const { type, expireAtMs, value, size } = record;
    if (expireAtMs !== NO_EXPIRY && this.#isPast(expireAtMs)) return;
    if (type === "string") {
      this.#begin(record, RDB_TYPE.string);
      this.#output.string(value);
    } else if (type === "stream") this.#stream(record);
    else if (type === "hash" && record.expires && this.#isForValkey) this.#valkeyHash(record);
    else if (size <= WHOLE_ELEMENTS_MAX) this.#whole(record);
    else if (type === "hash" && record.expires) this.#expiringHash(record);
    else this.#elements(record);
  }

  /** What stands before a value. */
  #begin({ key, expireAtMs }: ViewedKey, type: number): void {
    const output = this.#output;
    if (expireAtMs !== NO_EXPIRY) {
      output.byte(OPCODE.expiryMs);
      output.time(this.#wallTimeOf(expireAtMs));
    }
    output.byte(type);
    output.string(key);
    countKey(this.#counts, type);
  }

  #whole(record: ViewedKey): void {
    const value = this.#valueOf(record);
    if (value.type === "hash" && value.fields.length === 0) return;
    const written = writeValue(value);
    this.#begin(record, written.charCodeAt(0));
    this.#output.raw(written.slice(1));
  }

  /** A small collection. */
  #valueOf(record: ViewedKey): DumpedValue {
    const { type, owner } = record;
    const view = this.#view;
    switch (type) {
      case "list":
        return { type, items: [...view.items(record)] };
      case "set":
        return { type, items: [...view.members(record, true)] };
      case "zset":
        return { type, members: [...view.scored(record)].sort(compareScored) };
      case "hash":
        return { type, fields: [...this.#fields(record, true)] };
      case "ReJSON-RL":
        return { type, root: view.document(owner) };
    }
    throw new Error(`A key of the type ${type} cannot be written to an RDB file`);
  }

  *#fields(record: ViewedKey, few: boolean): Generator<DumpedField> {
    for (const field of this.#view.fields(record, few)) {
      const { expireAtMs } = field;
      if (expireAtMs === NO_EXPIRY) yield field;
      else if (!this.#isPast(expireAtMs)) {
        yield { ...field, expireAtMs: this.#wallTimeOf(expireAtMs) };
      }
    }
  }

  /** A large collection, in the forms for which Redis needs no more than their size. */
  #elements(record: ViewedKey): void {
    const { type, size } = record;
    const [view, output] = [this.#view, this.#output];
    const begin = (form: number) => {
      this.#begin(record, form);
      output.length(size);
    };
    let left = size;
    if (type === "list") {
      begin(RDB_TYPE.list);
      for (const item of view.items(record)) left--, output.string(item);
    } else if (type === "set") {
      begin(RDB_TYPE.set);
      for (const member of view.members(record)) left--, output.string(member);
    } else if (type === "zset") {
      begin(RDB_TYPE.zset2);
      for (const { name, score } of view.scored(record)) {
        left--;
        output.string(name);
        output.double(score);
      }
    } else {
      begin(RDB_TYPE.hash);
      for (const { name, value } of view.fields(record)) {
        left--;
        output.string(name);
        output.string(value);
      }
    }
    checkCount(record, left);
  }

  /** A large hash whose fields expire, in the form of Redis 7.4. */
  #expiringHash(record: ViewedKey): void {
    const output = this.#output;
    let [count, earliestMs] = [0, NO_EXPIRY];
    for (const { expireAtMs } of this.#fields(record, false)) {
      count++;
      earliestMs = Math.min(earliestMs, expireAtMs);
    }
    if (count === 0) return;
    if (earliestMs === NO_EXPIRY) earliestMs = 0;
    this.#begin(record, RDB_TYPE.hashWithExpiries);
    output.time(earliestMs);
    output.length(count);
    for (const { name, value, expireAtMs } of this.#fields(record, false)) {
      output.length(expireAtMs === NO_EXPIRY ? 0 : expireAtMs - earliestMs + 1);
      output.string(name);
      output.string(value);
    }
  }

  /** A hash whose fields expire, in the form of Valkey 9. */
  #valkeyHash(record: ViewedKey): void {
    const output = this.#output;
    let count = 0;
    for (const _ of this.#fields(record, false)) count++;
    if (count === 0) return;
    this.#begin(record, VALKEY_HASH);
    output.length(count);
    for (const { name, value, expireAtMs } of this.#fields(record, false)) {
      output.string(name);
      output.string(value);
      output.time(expireAtMs === NO_EXPIRY ? -1 : expireAtMs);
    }
  }

  #stream(record: ViewedKey): void {
    let stream: StreamSource = this.#view.stream(record.owner);
    if (stream.nodes.some(({ bytes }) => bytes >= AMBIGUOUS_LENGTH_MIN)) {
      const target = isAmbiguous(stream) ? this.#target : undefined;
      if (target !== undefined) this.#counts.ambiguous++;
      // The entries can be read only once.
      stream = { ...this.#view.stream(record.owner), target };
    }
    const groups = shiftGroups(stream.groups, this.#view.applied.wall.offsetMs);
    this.#begin(record, streamType(stream));
    for (const part of streamParts({ ...stream, groups })) this.#output.raw(part);
  }

  #isPast(expireAtMs: number): boolean {
    return dueMs(this.#view.applied.wall, expireAtMs) <= this.#logTimeMs;
  }

  #wallTimeOf(expireAtMs: number): number {
    const { wall } = this.#view.applied;
    return Math.floor(dueMs(wall, expireAtMs) + wall.offsetMs);
  }
}

function checkCount({ key, type }: { key: Bytes; type: string }, left: number): void {
  if (left === 0) return;
  throw new Error(
    `state.db is damaged: a ${type} has not as many elements as its key says: ${key}`,
  );
}
