import type { Bytes } from "../../base/bytes.ts";
import type { WorkMeter } from "../../storage/keys/work_meter.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import { formatCompactDouble } from "../numbers/double.ts";
import { littleEndian, writeIntset, writeListpack } from "./packed.ts";
import { writeJsonModule } from "./json.ts";
import { VERSION, VERSION_EXPIRIES, VERSION_PRODUCERS, VERSION_RELEASED } from "./footer.ts";
import { type StreamSource, streamType, writeStream } from "./stream_write.ts";
import { type DumpedField, type DumpedValue, RDB_TYPE } from "./value.ts";
import { double, writeLength, writeString } from "./writer.ts";

/** Larger collections are written without a compact encoding. */
const COMPACT_ENTRIES_MAX = 128;
const COMPACT_BYTES_MAX = 64;
const INTSET_ENTRIES_MAX = 512;
/** The most bytes of list elements in one listpack, unless a single element is larger. */
const NODE_BYTES_MAX = 8192;
const PACKED_NODE = 2;
const JOINED_AT_ONCE = 1024;

/** A value to write. The entries of a stream may come one by one. */
export type WrittenValue = DumpedValue | {
  readonly type: "stream";
  readonly contents: StreamSource;
};

/**
 * Writes a value in the format of Redis 7.0, and in that of a later version what 7.0 has no place
 * for: see `versionOf`. `work` is told while it lasts.
 */
export function writeValue(value: WrittenValue, work?: WorkMeter): Bytes {
  switch (value.type) {
    case "string":
      return typed(RDB_TYPE.string, [writeString(value.value)]);
    case "list":
      return writeList(value.items, work);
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
      return typedRows(RDB_TYPE.zset2, writeLength(members.length), members.toReversed(), {
        write: ({ name, score }) => writeString(name) + double(score),
        work,
      });
    }
    case "hash":
      return writeHash(value.fields, work);
    case "stream":
      return typed(streamType(value.contents), [writeStream(value.contents, work)]);
    case "ReJSON-RL":
      return typed(RDB_TYPE.module, [writeJsonModule(value.root)]);
  }
}

/** Whether the value is a hash with fields that expire, which Redis 7.0 can't read. */
export function needsNewerVersion(value: WrittenValue): boolean {
  return value.type === "hash" && value.fields.some(({ expireAtMs }) => expireAtMs !== NO_EXPIRY);
}

/** The first RDB version that has the form in which `writeValue` writes the value. */
export function versionOf(value: WrittenValue): number {
  if (value.type !== "stream") return needsNewerVersion(value) ? VERSION_EXPIRIES : VERSION;
  const type = streamType(value.contents);
  if (type === RDB_TYPE.streamListpacks5) return VERSION_RELEASED;
  return type === RDB_TYPE.streamListpacks4 ? VERSION_PRODUCERS : VERSION;
}

function typed(type: number, parts: readonly Bytes[]): Bytes {
  return String.fromCharCode(type) + parts.join("");
}

interface RowWriting<T> {
  readonly write: (element: T) => Bytes;
  readonly work: WorkMeter | undefined;
}

/** Like `typed`, for any number of elements: joining a million parts at once would take 0.2 s. */
function typedRows<T>(
  type: number,
  head: Bytes,
  elements: readonly T[],
  { write, work }: RowWriting<T>,
): Bytes {
  const parts = [head];
  for (let at = 0; at < elements.length; at += JOINED_AT_ONCE) {
    const rows = elements.slice(at, at + JOINED_AT_ONCE).map((element) => write(element));
    parts.push(rows.join(""));
    work?.step(rows.length);
  }
  return typed(type, parts);
}

/** Whether the elements are few and short. Each element has `each` words. */
function isCompact(words: readonly Bytes[], each: number): boolean {
  return words.length <= COMPACT_ENTRIES_MAX * each &&
    words.every(({ length }) => length <= COMPACT_BYTES_MAX);
}

function writeList(items: readonly Bytes[], work: WorkMeter | undefined): Bytes {
  const nodes: Bytes[] = [];
  for (let start = 0; start < items.length;) {
    let end = start;
    for (let bytes = 0; end < items.length; end++) {
      bytes += items[end].length + 8;
      if (end > start && bytes > NODE_BYTES_MAX) break;
    }
    const packed = writeListpack(items.slice(start, end));
    nodes.push(writeLength(PACKED_NODE) + writeString(packed));
    work?.step(end - start);
    start = end;
  }
  return typed(RDB_TYPE.listQuicklist2, [writeLength(nodes.length), ...nodes]);
}

function writeSet(items: readonly Bytes[], work: WorkMeter | undefined): Bytes {
  const intset = items.length <= INTSET_ENTRIES_MAX ? writeIntset(items) : undefined;
  if (intset !== undefined) return typed(RDB_TYPE.setIntset, [writeString(intset)]);
  return typedRows(RDB_TYPE.set, writeLength(items.length), items, { write: writeString, work });
}

function writeHash(fields: readonly DumpedField[], work: WorkMeter | undefined): Bytes {
  let earliest = NO_EXPIRY;
  for (const { expireAtMs } of fields) earliest = Math.min(earliest, expireAtMs);
  if (earliest !== NO_EXPIRY) {
    const head = littleEndian(earliest, 8) + writeLength(fields.length);
    return typedRows(RDB_TYPE.hashWithExpiries, head, fields, {
      write: ({ name, value, expireAtMs }) =>
        writeLength(expireAtMs === NO_EXPIRY ? 0 : expireAtMs - earliest + 1) +
        writeString(name) + writeString(value),
      work,
    });
  }
  if (fields.length <= COMPACT_ENTRIES_MAX) {
    const flat = fields.flatMap(({ name, value }) => [name, value]);
    if (isCompact(flat, 2)) return typed(RDB_TYPE.hashListpack, [writeString(writeListpack(flat))]);
  }
  return typedRows(RDB_TYPE.hash, writeLength(fields.length), fields, {
    write: ({ name, value }) => writeString(name) + writeString(value),
    work,
  });
}
