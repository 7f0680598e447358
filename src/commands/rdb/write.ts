import { ByteWriter } from "../../base/byte_writer.ts";
import { type Bytes } from "../../base/bytes.ts";
import { littleEndian } from "../../base/fixed_integers.ts";
import { TooMuchMemory } from "../../storage/meters/memory_meter.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { ModuleTypeName } from "../../storage/types.ts";
import { formatCompactDouble } from "../numbers/double.ts";
import { isAmbiguousLength } from "./back_length.ts";
import { beginListpack, writeListpack } from "./listpack_writer.ts";
import { writeIntset } from "./packed.ts";
import { moduleType } from "../module_types.ts";
import { moduleParts } from "./module.ts";
import { VERSION, VERSION_EXPIRIES, VERSION_PRODUCERS, VERSION_RELEASED } from "./footer.ts";
import { PACKED_NODE, PLAIN_NODE } from "./read.ts";
import { type StreamSource, streamType, writeStream } from "./stream_write.ts";
import { type DumpedField, type DumpedValue, RDB_TYPE, VALUE_BYTES_MAX } from "./value.ts";
import { putDouble, putString, writeLength, writeString } from "./writer.ts";

/** The most elements that are written as a single listpack. */
const COMPACT_ENTRIES_MAX = 128;
/** The length of the longest string in a hash or sorted set that is written as a listpack. */
const COMPACT_BYTES_MAX = 64;
/** The most members that are written as an intset. */
const INTSET_ENTRIES_MAX = 512;
/** The most bytes of list elements in one listpack, unless a single element is larger. */
const NODE_BYTES_MAX = 8192;
/** The bytes that a list element counts for in its listpack, besides its string. */
const LIST_ITEM_BYTES = 8;
/** The number of elements that `writeRows` writes into one part. */
const ROWS_PER_PART = 1024;

/**
 * A value to write. The elements of a list and the entries of a stream may come a few at a time.
 */
export type WrittenValue =
  | DumpedValue
  | {
    readonly type: "list";
    readonly values: Iterable<Bytes>;
    /** Whether every element goes into a listpack, as before version 5 of the state machine. */
    readonly packsAll: boolean;
  }
  | { readonly type: "stream"; readonly contents: StreamSource };

/**
 * Writes a value in the format of Redis 7.0, or in a later format if 7.0 cannot represent it: see
 * `versionOf`. `work` counts the steps.
 */
export function writeValue(value: WrittenValue, work?: WorkMeter): Bytes {
  return valueParts(value, work).join("");
}

/** Like `writeValue`, in parts. */
export function valueParts(value: WrittenValue, work?: WorkMeter): Bytes[] {
  switch (value.type) {
    case "string":
      return typed(RDB_TYPE.string, [writeString(value.value)]);
    case "list":
      return "values" in value
        ? writeList(value.values, value.packsAll, work)
        : writeList(value.items, /* packsAll */ false, work);
    case "set":
      return writeSet(value.items, work);
    case "zset": {
      const { members } = value;
      if (members.length <= COMPACT_ENTRIES_MAX) {
        const flat = members.flatMap(({ name, score }) => [name, formatCompactDouble(score)]);
        if (isCompact(flat, 2)) {
          return typed(RDB_TYPE.zsetListpack, [writeString(writeListpack(flat))]);
        }
      }
      return writeRows(RDB_TYPE.zset2, writeLength(members.length), members.toReversed(), {
        write: (out, { name, score }) => {
          putString(out, name);
          putDouble(out, score);
        },
        work,
      });
    }
    case "hash":
      return writeHash(value.fields, work);
    case "stream":
      return typed(streamType(value.contents), writeStream(value.contents, work));
    default:
      return typed(
        rdbTypeOf(value.type),
        collectParts(moduleValueParts(value.type, value.contents)),
      );
  }
}

/** Throws TooMuchMemory if the parts would not fit into one string. */
function collectParts(parts: Iterable<Bytes>): Bytes[] {
  let bytes = 0;
  return Array.from(parts, (part) => {
    bytes += part.length;
    if (bytes > VALUE_BYTES_MAX) throw new TooMuchMemory("The value is too large");
    return part;
  });
}

/** The byte that precedes the value of a module type. */
export function rdbTypeOf(name: ModuleTypeName): number {
  return moduleType(name).rdbType ?? RDB_TYPE.module;
}

/** The value of a module type, after the byte of its RDB type. It is read as it is written. */
export function moduleValueParts(name: ModuleTypeName, contents: unknown): Iterable<Bytes> {
  const type = moduleType(name);
  if (type.rdbType !== undefined) return type.write(contents);
  return moduleParts({ name, version: type.rdbVersion }, type.write(contents));
}

/** Whether the value is a hash with fields that expire, which Redis 7.0 can't read. */
export function needsNewerVersion(value: WrittenValue): boolean {
  return value.type === "hash" && value.fields.some(({ expireAtMs }) => expireAtMs !== NO_EXPIRY);
}

/** The first RDB version that has the form in which `writeValue` writes the value. */
export function versionOf(value: WrittenValue): number {
  const descriptor = moduleType(value.type);
  if (descriptor?.rdbType !== undefined) return descriptor.rdbVersion;
  if (value.type !== "stream") return needsNewerVersion(value) ? VERSION_EXPIRIES : VERSION;
  const type = streamType(value.contents);
  if (type === RDB_TYPE.streamListpacks5) return VERSION_RELEASED;
  return type === RDB_TYPE.streamListpacks4 ? VERSION_PRODUCERS : VERSION;
}

function typed(type: number, parts: readonly Bytes[]): Bytes[] {
  return [String.fromCharCode(type), ...parts];
}

interface RowWriting<T> {
  readonly write: (out: ByteWriter, element: T) => void;
  readonly work: WorkMeter | undefined;
}

/** The buffer that all calls of `writeRows` share. It retains this much memory. */
const rowBuffer = new ByteWriter(64 * 1024);

/** Like `typed`, for any number of elements: joining a million parts at once takes 0.2 s. */
function writeRows<T>(
  type: number,
  head: Bytes,
  elements: readonly T[],
  { write, work }: RowWriting<T>,
): Bytes[] {
  const parts = [head];
  for (let at = 0; at < elements.length; at += ROWS_PER_PART) {
    const end = Math.min(elements.length, at + ROWS_PER_PART);
    rowBuffer.clear();
    for (let i = at; i < end; i++) write(rowBuffer, elements[i]);
    parts.push(rowBuffer.text);
    work?.step(end - at);
  }
  rowBuffer.clear();
  return typed(type, parts);
}

/** Whether the elements are few and short. Each element consists of `perElement` strings. */
function isCompact(strings: readonly Bytes[], perElement: number): boolean {
  return strings.length <= COMPACT_ENTRIES_MAX * perElement &&
    strings.every(({ length }) => length <= COMPACT_BYTES_MAX);
}

function writeList(
  items: Iterable<Bytes>,
  packsAll: boolean,
  work: WorkMeter | undefined,
): Bytes[] {
  const nodes: Bytes[] = [];
  const out = beginListpack();
  let bytes = 0;
  const endNode = () => {
    if (bytes > 0) nodes.push(writeLength(PACKED_NODE) + writeString(out.finish()));
    bytes = 0;
  };
  for (const item of items) {
    // Neither listpack form of such an element is readable by all servers, so use a plain node.
    if (!packsAll && isAmbiguousLength(item.length)) {
      endNode();
      nodes.push(writeLength(PLAIN_NODE) + writeString(item));
      continue;
    }
    const itemBytes = item.length + LIST_ITEM_BYTES;
    if (bytes + itemBytes > NODE_BYTES_MAX) endNode();
    bytes += itemBytes;
    work?.pressure.reportCopy(2 * item.length);
    work?.step();
    out.string(item);
  }
  endNode();
  return typed(RDB_TYPE.listQuicklist2, [writeLength(nodes.length), ...nodes]);
}

function writeSet(items: readonly Bytes[], work: WorkMeter | undefined): Bytes[] {
  const intset = items.length <= INTSET_ENTRIES_MAX ? writeIntset(items) : undefined;
  if (intset !== undefined) return typed(RDB_TYPE.setIntset, [writeString(intset)]);
  return writeRows(RDB_TYPE.set, writeLength(items.length), items, { write: putString, work });
}

function writeHash(fields: readonly DumpedField[], work: WorkMeter | undefined): Bytes[] {
  let earliestMs = NO_EXPIRY;
  for (const { expireAtMs } of fields) earliestMs = Math.min(earliestMs, expireAtMs);
  if (earliestMs !== NO_EXPIRY) {
    const head = littleEndian(earliestMs, 8) + writeLength(fields.length);
    return writeRows(RDB_TYPE.hashWithExpiries, head, fields, {
      write: (out, field) => {
        out.bytes(
          writeLength(field.expireAtMs === NO_EXPIRY ? 0 : field.expireAtMs - earliestMs + 1),
        );
        putField(out, field);
      },
      work,
    });
  }
  if (fields.length <= COMPACT_ENTRIES_MAX) {
    const flat = fields.flatMap(({ name, value }) => [name, value]);
    if (isCompact(flat, 2)) return typed(RDB_TYPE.hashListpack, [writeString(writeListpack(flat))]);
  }
  return writeRows(RDB_TYPE.hash, writeLength(fields.length), fields, { write: putField, work });
}

function putField(out: ByteWriter, { name, value }: DumpedField): void {
  putString(out, name);
  putString(out, value);
}
