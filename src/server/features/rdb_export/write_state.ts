import { assert } from "../../../base/assert.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { dataType } from "../../../commands/data_types.ts";
import { isModuleType, moduleType } from "../../../commands/module_types.ts";
import { AMBIGUOUS_LENGTH_MIN } from "../../../commands/rdb/back_length.ts";
import { VALKEY_VERSION_MIN, VERSION } from "../../../commands/rdb/footer.ts";
import {
  isAmbiguous,
  streamParts,
  type StreamSource,
  streamType,
} from "../../../commands/rdb/stream_write.ts";
import {
  countKey,
  DEFAULT_TARGET,
  type DumpedField,
  type DumpedValue,
  noCounts,
  OPCODE,
  RDB_TYPE,
  type RdbTarget,
  VALKEY_HASH,
  type WrittenCounts,
} from "../../../commands/rdb/value.ts";
import { moduleValueParts, rdbTypeOf, writeValue } from "../../../commands/rdb/write.ts";
import { REDIS_VERSION } from "../../../constants.ts";
import type { Collections, CollectionType } from "../../../storage/collections/types.ts";
import { databaseNumber } from "../../../storage/databases.ts";
import { assertStored, DamagedStateError } from "../../../storage/errors.ts";
import { isExpiredAt } from "../../../storage/expiry_rule.ts";
import { type KeyRecord, NO_EXPIRY } from "../../../storage/redis_operations.ts";
import { StateView } from "../../../storage/snapshots/state_view.ts";
import { ID_MAX, ID_ZERO } from "../../../storage/streams/id.ts";
import type { ModuleTypeName } from "../../../storage/types.ts";
import { dueMs } from "../../../storage/wall_offsets.ts";
import { RdbOutput } from "./output.ts";
import { GROUP_BYTES } from "../../../storage/groups.ts";

/** Collections with more elements, or with many bytes, are streamed element by element. */
const WHOLE_ELEMENTS_MAX = 512;
/** A string that is stored in parts is read in slices of this size. */
const SLICE_BYTES = 64_000;

interface ViewedKey {
  readonly db: number;
  readonly key: Bytes;
  readonly record: KeyRecord;
}

export interface WriteOptions {
  readonly target?: RdbTarget;
  /** Called before each key, with the number of keys before it and in all. */
  readonly progress?: (done: number, total: number) => void;
}

/**
 * Writes all keys and functions of a state as an RDB file. Expired keys and fields are left out.
 */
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
    const view = this.#view;
    const output = this.#output;
    const createdAt = Math.floor((this.#logTimeMs + view.applied.wall.offsetMs) / 1000);
    output.raw(
      this.#isForValkey
        ? `VALKEY${String(VALKEY_VERSION_MIN).padStart(3, "0")}`
        : `REDIS${String(VERSION).padStart(4, "0")}`,
    );
    const auxFields = { "redis-ver": REDIS_VERSION, "redis-bits": "64", ctime: String(createdAt) };
    for (const [name, value] of Object.entries(auxFields)) {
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
      output.length(databaseNumber(database.db));
      output.byte(OPCODE.resizeDb);
      output.length(database.keys);
      output.length(database.expiring);
      for (const key of view.ops.keys(database.db)) {
        this.#progress?.(done++, total);
        const record = view.ops.findWithoutUse(database.db, key);
        assertStored(record !== undefined, "the index has each key");
        this.#writeKey({ db: database.db, key, record });
      }
    }
    assertStored(done === total, "the databases have as many keys as they count");
    output.end();
    return this.#counts;
  }

  #writeKey(viewed: ViewedKey): void {
    const { type, expireAtMs, size, dataBytes = 0 } = viewed.record;
    if (expireAtMs !== NO_EXPIRY && this.#hasExpired(expireAtMs)) return;
    const hasExpiringFields = type === "hash" &&
      this.#collectionOf(viewed, "hash").nextExpiryMs !== NO_EXPIRY;
    if (type === "string") this.#writeString(viewed);
    else if (type === "stream") this.#writeStream(viewed);
    else if (isModuleType(type)) this.#writeModuleValue(viewed, type);
    else if (hasExpiringFields && this.#isForValkey) this.#writeValkeyHash(viewed);
    else if (size <= WHOLE_ELEMENTS_MAX && dataBytes <= GROUP_BYTES) this.#writeWhole(viewed);
    else if (hasExpiringFields) this.#writeExpiringHash(viewed);
    else this.#writeElements(viewed);
  }

  #collectionOf<T extends CollectionType>({ db, key }: ViewedKey, type: T): Collections[T] {
    return this.#view.ops.collection(db, key, type) as Collections[T];
  }

  #writeHeader({ key, record }: ViewedKey, type: number): void {
    const { expireAtMs } = record;
    const output = this.#output;
    if (expireAtMs !== NO_EXPIRY) {
      output.byte(OPCODE.expiryMs);
      output.time(this.#wallTimeOf(expireAtMs));
    }
    output.byte(type);
    output.string(key);
    countKey(this.#counts, type, record.type);
  }

  #writeString(viewed: ViewedKey): void {
    const { long } = viewed.record;
    this.#writeHeader(viewed, RDB_TYPE.string);
    if (long === undefined) return this.#output.string(viewed.record.value);
    this.#output.length(long.length);
    for (let at = 0; at < long.length; at += SLICE_BYTES) {
      this.#output.raw(long.read(at, at + SLICE_BYTES));
    }
  }

  #writeWhole(viewed: ViewedKey): void {
    const value = this.#valueOf(viewed);
    if (value.type === "hash" && value.fields.length === 0) return;
    const typeAndValue = writeValue(value);
    this.#writeHeader(viewed, typeAndValue.charCodeAt(0));
    this.#output.raw(typeAndValue.slice(1));
  }

  #writeModuleValue(viewed: ViewedKey, type: ModuleTypeName): void {
    this.#writeHeader(viewed, rdbTypeOf(type));
    const contents = moduleType(type).dump(this.#collectionOf(viewed, type));
    for (const part of moduleValueParts(type, contents)) this.#output.raw(part);
  }

  /** A small collection. */
  #valueOf(viewed: ViewedKey): DumpedValue {
    const { type } = viewed.record;
    assert(type !== "string", "a string is written from its record");
    // Unlike DUMP, a file leaves out the fields that have expired.
    if (type === "hash") return { type, fields: [...this.#liveFields(viewed)] };
    return dataType(type).dump(this.#collectionOf(viewed, type), this.#view.applied.wall);
  }

  *#liveFields(viewed: ViewedKey): Generator<DumpedField> {
    for (const [name, { value, expireAtMs }] of this.#collectionOf(viewed, "hash").entries()) {
      if (expireAtMs === NO_EXPIRY) yield { name, value, expireAtMs };
      else if (!this.#hasExpired(expireAtMs)) {
        yield { name, value, expireAtMs: this.#wallTimeOf(expireAtMs) };
      }
    }
  }

  /** Streams a large collection, in an encoding that needs only the element count up front. */
  #writeElements(viewed: ViewedKey): void {
    const { type, size } = viewed.record;
    const output = this.#output;
    const begin = (rdbType: number) => {
      this.#writeHeader(viewed, rdbType);
      output.length(size);
    };
    let remaining = size;
    if (type === "list") {
      begin(RDB_TYPE.list);
      for (const item of this.#collectionOf(viewed, type).values(0)) {
        remaining--;
        output.string(item);
      }
    } else if (type === "set") {
      begin(RDB_TYPE.set);
      for (const member of this.#collectionOf(viewed, type).members()) {
        remaining--;
        output.string(member);
      }
    } else if (type === "zset") {
      begin(RDB_TYPE.zset2);
      const zset = this.#collectionOf(viewed, type);
      for (const { name, score } of zset.range(0, Infinity, /* reverse */ true)) {
        remaining--;
        output.string(name);
        output.double(score);
      }
    } else {
      begin(RDB_TYPE.hash);
      for (const { name, value } of this.#liveFields(viewed)) {
        remaining--;
        output.string(name);
        output.string(value);
      }
    }
    checkCount(viewed, remaining);
  }

  /** A large hash whose fields expire, in the form of Redis 7.4. */
  #writeExpiringHash(viewed: ViewedKey): void {
    const output = this.#output;
    let count = 0;
    let earliestMs = NO_EXPIRY;
    for (const { expireAtMs } of this.#liveFields(viewed)) {
      count++;
      earliestMs = Math.min(earliestMs, expireAtMs);
    }
    if (count === 0) return;
    if (earliestMs === NO_EXPIRY) earliestMs = 0;
    this.#writeHeader(viewed, RDB_TYPE.hashWithExpiries);
    output.time(earliestMs);
    output.length(count);
    for (const { name, value, expireAtMs } of this.#liveFields(viewed)) {
      // An expiry is relative to the earliest one, plus 1 because 0 means "no expiry".
      output.length(expireAtMs === NO_EXPIRY ? 0 : expireAtMs - earliestMs + 1);
      output.string(name);
      output.string(value);
    }
  }

  /** A hash whose fields expire, in the form of Valkey 9. */
  #writeValkeyHash(viewed: ViewedKey): void {
    const output = this.#output;
    let count = 0;
    for (const _ of this.#liveFields(viewed)) count++;
    if (count === 0) return;
    this.#writeHeader(viewed, VALKEY_HASH);
    output.length(count);
    for (const { name, value, expireAtMs } of this.#liveFields(viewed)) {
      output.string(name);
      output.string(value);
      output.time(expireAtMs === NO_EXPIRY ? -1 : expireAtMs);
    }
  }

  #writeStream(viewed: ViewedKey): void {
    const stored = this.#collectionOf(viewed, "stream");
    const shiftMs = this.#view.applied.wall.offsetMs;
    const storedGroups = { each: () => stored.eachGroup(), shiftMs };
    const outline = { ...stored.outline(/* withGroups */ false), storedGroups };
    const withEntries = () => ({ ...outline, entries: stored.range(ID_ZERO, ID_MAX) });
    let stream: StreamSource = withEntries();
    // Servers encode elements of a few lengths differently (back_length.ts). Such an _ambiguous_
    // stream is written in the form of the target.
    if (stream.nodes.some(({ bytes }) => bytes >= AMBIGUOUS_LENGTH_MIN)) {
      const target = isAmbiguous(stream) ? this.#target : undefined;
      if (target !== undefined) this.#counts.ambiguous++;
      // The entries can be read only once.
      stream = { ...withEntries(), target };
    }
    this.#writeHeader(viewed, streamType(stream));
    for (const part of streamParts(stream)) this.#output.raw(part);
  }

  #hasExpired(expireAtMs: number): boolean {
    return isExpiredAt(this.#view.applied, expireAtMs, this.#logTimeMs);
  }

  #wallTimeOf(expireAtMs: number): number {
    const { wall } = this.#view.applied;
    return Math.floor(dueMs(wall, expireAtMs) + wall.offsetMs);
  }
}

function checkCount({ key, record: { type } }: ViewedKey, remaining: number): void {
  if (remaining === 0) return;
  throw new DamagedStateError(
    "state.db",
    `a ${type} has a different number of elements than its key records: ${key}`,
  );
}
