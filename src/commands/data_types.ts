import type { Collections, CollectionType } from "../storage/collections/types.ts";
import { NO_EXPIRY } from "../storage/redis_operations.ts";
import type { StreamContents } from "../storage/streams/types.ts";
import type { ModuleTypeName } from "../storage/types.ts";
import { dueMs, expiryAt, type WallOffsets } from "../storage/wall_offsets.ts";
import { isModuleType, moduleType } from "./module_types.ts";
import { shiftGroups } from "./rdb/stream_write.ts";
import type { DumpedValue } from "./rdb/value.ts";

/**
 * The operations that type-independent commands need from each type. Collections store log time and
 * dumped values store Unix time; `wall` converts between the two.
 */
interface DataType<T extends CollectionType> {
  /** Reads the whole value without changing it. */
  dump(collection: Collections[T], wall: WallOffsets): DumpedValue & { type: T };
  /** Fills an empty collection with the elements of a dumped value. */
  fill(collection: Collections[T], value: DumpedValue & { type: T }, wall: WallOffsets): void;
}

/** Redis's own types, except the string, whose value is in the record of its key. */
const CORE_TYPES: { readonly [T in Exclude<CollectionType, ModuleTypeName>]: DataType<T> } = {
  list: {
    dump: (list) => ({ type: "list", items: [...list.values(0)] }),
    fill: (list, { items }) => list.append(items),
  },
  set: {
    dump: (set) => ({ type: "set", items: [...set.members()] }),
    fill: (set, { items }) => set.addAll(items),
  },
  zset: {
    dump: (zset) => ({ type: "zset", members: [...zset.range(0, Infinity)] }),
    fill: (zset, { members }) => zset.setAll(members),
  },
  hash: {
    dump: (hash, wall) => ({
      type: "hash",
      fields: Array.from(hash.entries(), ([name, { value, expireAtMs }]) => ({
        name,
        value,
        expireAtMs: dueMs(wall, expireAtMs) + wall.offsetMs,
      })),
    }),
    fill: (hash, { fields }, wall) =>
      hash.setAll(
        fields.map((field) =>
          field.expireAtMs === NO_EXPIRY
            ? field
            : { ...field, expireAtMs: expiryAt(wall, field.expireAtMs) }
        ),
      ),
  },
  stream: {
    dump: (stream, wall) => ({
      type: "stream",
      contents: shiftTimes(stream.contents(), wall.offsetMs),
    }),
    fill: (stream, { contents }, wall) => stream.assign(shiftTimes(contents, -wall.offsetMs)),
  },
};

/** The descriptor of a type. */
export function dataType<T extends CollectionType>(type: T): DataType<T> {
  const name: CollectionType = type;
  return (isModuleType(name) ? moduleDataType(name) : CORE_TYPES[name]) as DataType<T>;
}

function moduleDataType(name: ModuleTypeName): DataType<ModuleTypeName> {
  const type = moduleType(name);
  return {
    dump: (value) => ({ type: name, contents: type.dump(value) }),
    fill: (value, { contents }) => type.fill(value, contents),
  };
}

/** Converts the consumer times of a stream between log time and Unix time. */
export function shiftTimes(contents: StreamContents, byMs: number): StreamContents {
  return { ...contents, groups: shiftGroups(contents.groups, byMs) };
}
