import { pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { parseInt64 } from "../../base/int64.ts";
import { NameMap } from "../../base/name_hash.ts";
import { SINCE, STATE_VERSION_NEWEST } from "../../state_versions.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import { parseDouble } from "../numbers/double.ts";
import { readIntset, readListpack, readZiplist, readZipmap } from "./packed.ts";
import { BadDump, Reader } from "./reader.ts";
import type { ModuleType } from "../module_type.ts";
import { MODULE_TYPES, moduleType } from "../module_types.ts";
import { readModuleFormat } from "./module.ts";
import { readStream } from "./stream_read.ts";
import {
  type DumpedField,
  type DumpedValue,
  type DumpMaker,
  RDB_TYPE,
  VALKEY_HASH,
} from "./value.ts";

export const PLAIN_NODE = 1;
export const PACKED_NODE = 2;
/** Special values in place of the length of a score's text. */
const NAN = 253;
const POSITIVE_INFINITY = 254;
const NEGATIVE_INFINITY = 255;

/**
 * Reads the value of a dump, in any format that Redis up to 8.8 or Valkey up to 9 writes. Undefined
 * when the value is invalid. Ignores the bytes after the value. `work` counts the steps.
 */
export function readValue(
  dump: Bytes,
  maker: DumpMaker = "redis",
  work?: WorkMeter,
  stateVersion = STATE_VERSION_NEWEST,
): DumpedValue | undefined {
  try {
    const reader = new Reader(dump, 0, work);
    reader.readsShortForm = stateVersion >= SINCE.exactDumps;
    reader.readsAllModuleForms = stateVersion >= SINCE.allModuleForms;
    const type = reader.byte();
    const value = maker === "valkey" && type >= VALKEY_HASH
      ? readValkeyHash(reader, type)
      : readTyped(reader, type, stateVersion);
    return isValidValue(value, work) ? value : undefined;
  } catch (error) {
    if (error instanceof BadDump) return undefined;
    throw error;
  }
}

/** Checks that collections are not empty and have no duplicate elements. */
function isValidValue(value: DumpedValue, work: WorkMeter | undefined): boolean {
  switch (value.type) {
    case "list":
      return value.items.length > 0;
    case "set":
      return value.items.length > 0 && areDistinct(value.items, work);
    case "zset":
      return value.members.length > 0 && areDistinct(value.members.map(({ name }) => name), work) &&
        value.members.every(({ score }) => !Number.isNaN(score));
    case "hash":
      return value.fields.length > 0 && areDistinct(value.fields.map(({ name }) => name), work);
    default:
      return true;
  }
}

function readTyped(reader: Reader, type: number, stateVersion: number): DumpedValue {
  switch (type) {
    case RDB_TYPE.string:
      return { type: "string", value: reader.string() };
    case RDB_TYPE.list:
      return { type: "list", items: readStrings(reader, /* perElement */ 1) };
    case RDB_TYPE.listZiplist:
      return { type: "list", items: reader.readPacked(readZiplist) };
    case RDB_TYPE.listQuicklist:
    case RDB_TYPE.listQuicklist2:
      return { type: "list", items: readQuicklist(reader, type === RDB_TYPE.listQuicklist2) };
    case RDB_TYPE.set:
      return { type: "set", items: readStrings(reader, /* perElement */ 1) };
    case RDB_TYPE.setIntset:
      return { type: "set", items: reader.readPacked(readIntset) };
    case RDB_TYPE.setListpack:
      return { type: "set", items: nextListpack(reader) };
    case RDB_TYPE.zset:
      return readSortedSet(reader, readTextScore);
    case RDB_TYPE.zset2:
      return readSortedSet(reader, () => reader.double());
    case RDB_TYPE.zsetZiplist:
      return sortedSetOf(reader.readPacked(readZiplist));
    case RDB_TYPE.zsetListpack:
      return sortedSetOf(nextListpack(reader));
    case RDB_TYPE.hash:
      return hashOf(readStrings(reader, /* perElement */ 2));
    case RDB_TYPE.hashZipmap:
      return hashOf(reader.readPacked(readZipmap));
    case RDB_TYPE.hashZiplist:
      return hashOf(reader.readPacked(readZiplist));
    case RDB_TYPE.hashListpack:
      return hashOf(nextListpack(reader));
    case RDB_TYPE.hashWithTimes:
      return { type: "hash", fields: readExpiringFields(reader, /* earliestMs */ 1) };
    case RDB_TYPE.hashWithExpiries:
      return { type: "hash", fields: readExpiringFields(reader, readEarliestExpiry(reader)) };
    case RDB_TYPE.hashListpackWithExpiries:
      readEarliestExpiry(reader);
      return { type: "hash", fields: readPackedFields(reader) };
    case RDB_TYPE.hashListpackWithTimes:
      return { type: "hash", fields: readPackedFields(reader) };
    case RDB_TYPE.streamListpacks:
    case RDB_TYPE.streamListpacks2:
    case RDB_TYPE.streamListpacks3:
    case RDB_TYPE.streamListpacks4:
    case RDB_TYPE.streamListpacks5:
      return { type: "stream", contents: readStream(reader, type) };
    case RDB_TYPE.module: {
      const { name, version } = readModuleFormat(reader);
      return readModuleValue(reader, moduleType(name), version, stateVersion);
    }
    default: {
      const descriptor = MODULE_TYPES.find(({ rdbType }) => rdbType === type);
      return readModuleValue(reader, descriptor, /* version */ 0, stateVersion);
    }
  }
}

function readModuleValue(
  reader: Reader,
  type: ModuleType | undefined,
  version: number,
  stateVersion: number,
): DumpedValue {
  if (type === undefined || type.since > stateVersion) throw new BadDump();
  return { type: type.name, contents: type.read(reader, version) };
}

function nextListpack(reader: Reader): Bytes[] {
  return reader.readPacked((packed) => readListpack(packed, reader.readsShortForm));
}

/** Reads a count, then `perElement` strings per counted element. */
function readStrings(reader: Reader, perElement: number): Bytes[] {
  const items: Bytes[] = [];
  for (let left = reader.length() * perElement; left > 0; left--) items.push(reader.string());
  return items;
}

function readQuicklist(reader: Reader, hasListpacks: boolean): Bytes[] {
  const items: Bytes[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const kind = hasListpacks ? reader.length() : PACKED_NODE;
    const node = reader.string();
    if (kind === PLAIN_NODE) items.push(node);
    else if (kind !== PACKED_NODE) throw new BadDump();
    else if (hasListpacks) pushAll(items, readListpack(node, reader.readsShortForm));
    else pushAll(items, readZiplist(node));
  }
  return items;
}

function readSortedSet(reader: Reader, readScore: (reader: Reader) => number): DumpedValue {
  const members: { name: Bytes; score: number }[] = [];
  for (let left = reader.length(); left > 0; left--) {
    members.push({ name: reader.string(), score: readScore(reader) });
  }
  return { type: "zset", members };
}

function readTextScore(reader: Reader): number {
  const size = reader.byte();
  if (size === NAN) return NaN;
  if (size === POSITIVE_INFINITY) return Infinity;
  return size === NEGATIVE_INFINITY ? -Infinity : scoreOf(reader.take(size));
}

function scoreOf(text: Bytes): number {
  const score = parseDouble(text);
  if (score === undefined) throw new BadDump();
  return score;
}

function sortedSetOf(items: readonly Bytes[]): DumpedValue {
  const members = inPairs(items, (name, score) => ({ name, score: scoreOf(score) }));
  return { type: "zset", members };
}

function hashOf(items: readonly Bytes[]): DumpedValue {
  const fields = inPairs(items, (name, value) => ({ name, value, expireAtMs: NO_EXPIRY }));
  return { type: "hash", fields };
}

function inPairs<T>(items: readonly Bytes[], make: (first: Bytes, second: Bytes) => T): T[] {
  if (items.length % 2 !== 0) throw new BadDump();
  const pairs: T[] = [];
  for (let i = 0; i < items.length; i += 2) pairs.push(make(items[i], items[i + 1]));
  return pairs;
}

/** Reads the time when the first field of a hash expires, in Unix milliseconds. */
function readEarliestExpiry(reader: Reader): number {
  return reader.littleEndian(6) + reader.littleEndian(2) * 2 ** 48;
}

/**
 * Reads fields with expiry, as Redis 7.4 writes them: 0 for no expiry, else the distance from
 * `earliestMs` plus 1.
 */
function readExpiringFields(reader: Reader, earliestMs: number): DumpedField[] {
  const fields: DumpedField[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const offsetMs = reader.length();
    const name = reader.string();
    const value = reader.string();
    const expireAtMs = offsetMs === 0 ? NO_EXPIRY : earliestMs + offsetMs - 1;
    fields.push({ name, value, expireAtMs });
  }
  return fields;
}

/** Reads the fields of a small hash of Redis 7.4: name, value and expiry, which is 0 for none. */
function readPackedFields(reader: Reader): DumpedField[] {
  const items = nextListpack(reader);
  if (items.length % 3 !== 0) throw new BadDump();
  const fields: DumpedField[] = [];
  for (let i = 0; i < items.length; i += 3) {
    const [name, value, time] = items.slice(i, i + 3);
    const expireAtMs = parseInt64(time);
    if (typeof expireAtMs !== "number" || expireAtMs < 0) throw new BadDump();
    fields.push({ name, value, expireAtMs: expireAtMs === 0 ? NO_EXPIRY : expireAtMs });
  }
  return fields;
}

/** Reads Valkey's own type: each field with its value and its expiry, which is -1 for none. */
function readValkeyHash(reader: Reader, type: number): DumpedValue {
  if (type !== VALKEY_HASH) throw new BadDump();
  const fields: DumpedField[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const name = reader.string();
    const value = reader.string();
    const expireAtMs = Number(reader.signed(8));
    fields.push({ name, value, expireAtMs: expireAtMs < 0 ? NO_EXPIRY : expireAtMs });
  }
  return { type: "hash", fields };
}

/** Up to this many names, `areDistinct` uses one Set and does not meter its work. */
const SMALL_COUNT_MAX = 1024;

/** Whether no two names are the same. */
function areDistinct(names: readonly Bytes[], work: WorkMeter | undefined): boolean {
  if (names.length <= SMALL_COUNT_MAX) return new Set(names).size === names.length;
  const seenNames = new NameMap<true>();
  for (const name of names) {
    const shard = seenNames.shardOf(name);
    if (shard.has(name)) return false;
    shard.set(name, true);
    work?.step();
  }
  return true;
}
