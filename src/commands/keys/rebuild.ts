/**
 * Builds a value that is too large for one RESTORE with many small commands. RESTOREPART is used
 * where no Redis command produces exactly the same value.
 */

import { mapped } from "../../base/arrays.ts";
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, NO_SUCH_KEY, OK, type Reply, WRONG_TYPE } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { ScoredMember } from "../../storage/collections/types.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { type KeyRecord } from "../../storage/redis_operations.ts";
import { compareIds, ID_MAX, ID_ZERO } from "../../storage/streams/id.ts";
import type { StreamContents, StreamEntry } from "../../storage/streams/types.ts";
import type { ModuleTypeName } from "../../storage/types.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { dataType, shiftTimes } from "../data_types.ts";
import { FIRST_KEY, writeCommand } from "../define.ts";
import { isModuleType, moduleType } from "../module_types.ts";
import { withFooter } from "../rdb/footer.ts";
import { commandToAdd } from "../rdb/parts.ts";
import { BadDump, Reader } from "../rdb/reader.ts";
import { type RebuildStep, runsOf } from "../rdb/runs.ts";
import type { StreamSource } from "../rdb/stream_write.ts";
import type { DumpedField, DumpedValue } from "../rdb/value.ts";
import { needsNewerVersion, versionOf, writeValue } from "../rdb/write.ts";
import { notReplicated } from "../rewrite.ts";
import { since } from "../since.ts";
import { BAD_DATA, decodePayload, dumpedFields } from "./dump.ts";

/** A DumpedValue whose elements are read as they are needed. */
export type LazyValue =
  | { readonly type: "string"; readonly value: Bytes }
  | { readonly type: "list" | "set"; readonly items: Iterable<Bytes> }
  | { readonly type: "zset"; readonly members: Iterable<ScoredMember> }
  | { readonly type: "hash"; readonly fields: Iterable<DumpedField> }
  | { readonly type: "stream"; readonly contents: StreamSource }
  | { readonly type: ModuleTypeName; readonly contents: unknown };

/** The memory limit of a part, so that other clients do not wait long for it. */
const PART_BYTES_MAX = 2 ** 20;

/** The value of a key. It can be read once, and only while the key does not change. */
export function lazyValueOf(context: DataContext, key: Bytes, record: KeyRecord): LazyValue {
  const { ops, db, wall } = context;
  const { type } = record;
  switch (type) {
    case "string":
      return { type, value: record.value };
    case "list":
      return { type, items: ops.collection(db, key, type)!.values(0) };
    case "set":
      return { type, items: ops.collection(db, key, type)!.members() };
    case "zset":
      return { type, members: ops.collection(db, key, type)!.range(0, Infinity) };
    case "hash":
      return { type, fields: dumpedFields(context, ops.collection(db, key, type)!) };
    case "stream": {
      const stream = ops.collection(db, key, type)!;
      const outline = shiftTimes(stream.outline(), wall.offsetMs);
      return { type, contents: { ...outline, entries: stream.range(ID_ZERO, ID_MAX) } };
    }
    default:
      return dataType(type).dump(ops.collection(db, key, type)!, wall);
  }
}

/**
 * The commands that create a key with this value. Each needs at most about `bytesMax` of memory.
 */
export function* rebuild(
  key: Bytes,
  value: LazyValue,
  bytesMax: number,
): Generator<readonly Bytes[]> {
  let hasParts = false;
  for (const step of stepsOf(key, value, Math.floor(Math.min(bytesMax, PART_BYTES_MAX)))) {
    if ("command" in step) yield step.command;
    else if ("first" in step) yield ["RESTORE", key, "0", payloadOf(step.first)];
    else yield ["RESTOREPART", key, step.part];
    hasParts ||= "part" in step;
  }
  if (hasParts) yield ["RESTOREPART", key, ""];
}

function payloadOf(value: DumpedValue): Bytes {
  return withFooter(writeValue(value), versionOf(value));
}

function* stepsOf(
  key: Bytes,
  value: LazyValue,
  bytesMax: number,
): Generator<RebuildStep<DumpedValue>> {
  const stepToAdd = (part: DumpedValue) =>
    needsNewerVersion(part) ? { part: payloadOf(part) } : { command: commandToAdd(key, part)! };
  switch (value.type) {
    case "string":
      for (let at = 0; at === 0 || at < value.value.length; at += bytesMax) {
        yield { command: [at === 0 ? "SET" : "APPEND", key, value.value.slice(at, at + bytesMax)] };
      }
      return;
    case "list":
    case "set":
      for (const items of runsOf(value.items, bytesMax, ({ length }) => length)) {
        yield stepToAdd({ type: value.type, items });
      }
      return;
    case "zset":
      for (const members of runsOf(value.members, bytesMax, ({ name }) => name.length * 2)) {
        yield stepToAdd({ type: "zset", members });
      }
      return;
    case "hash": {
      const bytesOf = ({ name, value }: DumpedField) => ITEM_BYTES + name.length + value.length;
      for (const fields of runsOf(value.fields, bytesMax, bytesOf)) {
        yield stepToAdd({ type: "hash", fields });
      }
      return;
    }
    case "stream":
      return yield* streamSteps(value.contents, bytesMax);
    default: {
      const { type } = value;
      for (const step of moduleType(type).rebuild(key, value.contents, bytesMax)) {
        yield "first" in step ? { first: { type, contents: step.first } } : step;
      }
    }
  }
}

/** The groups with their consumers first, then whole nodes of entries, then the pending entries. */
function* streamSteps(stream: StreamSource, bytesMax: number): Generator<RebuildStep<DumpedValue>> {
  const { lastId, maxDeletedId, entriesAdded, groups, produced } = stream;
  const empty = { lastId, maxDeletedId, entriesAdded, entries: [], nodes: [], groups: [] };
  const part = (partContents: Partial<StreamContents>) => ({
    part: payloadOf({ type: "stream", contents: { ...empty, ...partContents } }),
  });
  const outline = {
    ...empty,
    groups: groups.map((group) => ({ ...group, pending: [] })),
    produced,
  };
  yield { first: { type: "stream", contents: outline } };
  const entryIterator = stream.entries[Symbol.iterator]();
  const nodesWithEntries = mapped(stream.nodes.filter(({ live }) => live > 0), (node) => ({
    node,
    entries: Array.from({ length: node.live }, (): StreamEntry => entryIterator.next().value),
  }));
  const bytesOf = ({ entries }: { entries: StreamEntry[] }) =>
    entries.flatMap(({ words }) => words).reduce((sum, word) => sum + ITEM_BYTES + word.length, 0);
  for (const run of runsOf(nodesWithEntries, bytesMax, bytesOf)) {
    yield part({ nodes: run.map(({ node }) => node), entries: run.flatMap((one) => one.entries) });
  }
  for (const group of groups) {
    // Entries that XNACK has released keep their order, which `deliveredAtMs` encodes.
    const ordered = group.pending.toSorted((a, b) => a.deliveredAtMs - b.deliveredAtMs);
    for (const run of runsOf(ordered, bytesMax, () => 4 * ITEM_BYTES)) {
      const names = new Set(run.map(({ consumer }) => consumer));
      const consumers = group.consumers.filter(({ name }) => names.has(name));
      yield part({ groups: [{ ...group, consumers, pending: run.sort(compareIds) }] });
    }
  }
}

/** RESTOREPART key data. Empty `data` marks the value as complete. */
function restorePart(context: DataContext, [, key, data]: readonly Bytes[]): Reply {
  const type = context.find(key)?.type;
  if (data === "") {
    if (type === undefined) return NO_SUCH_KEY;
    context.effects?.cannotReplicate("a large value was restored in parts");
    return OK;
  }
  try {
    const reply = type !== undefined && isModuleType(type)
      ? addToModuleValue(context, key, type, data)
      : addElements(context, key, data);
    if (reply === OK) context.notify("generic", "restore", key);
    return reply;
  } catch (error) {
    if (error instanceof BadDump) return BAD_DATA;
    throw error;
  }
}

function addToModuleValue(
  { ops, db }: DataContext,
  key: Bytes,
  name: ModuleTypeName,
  data: Bytes,
): Reply {
  const { addPart } = moduleType(name);
  if (addPart === undefined) return WRONG_TYPE;
  addPart(ops.edit(db, key, name), new Reader(data, 0, ops.work));
  return OK;
}

/** `data` is the dump of a hash, or of some nodes or pending entries of the stream at `key`. */
function addElements(context: DataContext, key: Bytes, data: Bytes): Reply {
  const value = decodePayload(context, data);
  if (value?.type === "hash") {
    const hash = context.edit(key, "hash");
    if (hash instanceof ErrorReply) return hash;
    dataType("hash").fill(hash, value, context.wall);
    return OK;
  }
  if (value?.type !== "stream") return BAD_DATA;
  const stream = context.read(key, "stream") ?? NO_SUCH_KEY;
  if (stream instanceof ErrorReply) return stream;
  const { groups, ...part } = shiftTimes(value.contents, -context.wall.offsetMs);
  const { last, lastId, maxDeletedId, entriesAdded, length } = stream;
  const storedEndId = last && stream.nodeOf(last)!.lastId;
  // The nodes must follow the stored ones and stay within the stream's counters, and the groups and
  // their consumers must exist.
  const followsStored = part.nodes.every((node) =>
    !storedEndId || compareIds(node, storedEndId) > 0
  );
  const isWithinCounters = length + part.entries.length <= entriesAdded &&
    part.nodes.every((node) => node.live > 0 && compareIds(node.lastId, lastId) <= 0);
  const fits = followsStored && isWithinCounters &&
    groups.every(({ name, consumers }) =>
      consumers.every((consumer) => stream.group(name)?.consumer(consumer.name)) &&
      stream.group(name)
    );
  if (!fits) return BAD_DATA;
  const edited = context.edit(key, "stream");
  assert(!(edited instanceof ErrorReply), "the key is a stream");
  const { nodes, entries } = part;
  edited.assign({ lastId, maxDeletedId, entriesAdded, nodes, entries, groups: [] });
  for (const { name, pending } of groups) {
    const group = edited.group(name)!;
    for (const entry of pending) {
      if (entry.consumer === undefined) group.release(entry, entry.deliveries);
      else group.setPending(entry);
    }
  }
  return OK;
}

/** Redis replicas cannot apply the parts, so they need a full sync after the last one. */
export const restorePartCommand: DataCommand = since(
  SINCE.restoreInParts,
  writeCommand("restorepart", 3, restorePart, {
    keys: FIRST_KEY,
    denyOom: true,
    rewrite: notReplicated,
  }),
);
