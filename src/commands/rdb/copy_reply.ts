// The reply of RAFT.BACKUP RDB. Releases add values only at its end.
import type { Bytes } from "../../base/bytes.ts";
import { MODULE_TYPES } from "../module_types.ts";
import type { WrittenCounts } from "./value.ts";

/** An RDB file that a node has written. */
export interface RdbCopy {
  readonly id: Bytes;
  readonly bytes: number;
  /** The last log entry in it. */
  readonly index: number;
  readonly counts: WrittenCounts;
}

const [JSON_TYPE, ...LATER_TYPES] = MODULE_TYPES.map(({ name }) => name);
/** The names of the numbers that follow the id. */
const FIELDS: readonly string[] = [
  "bytes",
  "index",
  "keys",
  "newer",
  JSON_TYPE,
  "streams86",
  "streams88",
  "ambiguous",
  ...LATER_TYPES,
];

/** Returns the reply that describes a copy. */
export function encodeRdbCopy({ id, bytes, index, counts }: RdbCopy): (Bytes | number)[] {
  const { modules, ...others } = counts;
  const numbers: Record<string, number | undefined> = { bytes, index, ...others, ...modules };
  return [id, ...FIELDS.map((name) => numbers[name] ?? 0)];
}

/** Reads that reply. */
export function decodeRdbCopy([id, ...numbers]: readonly unknown[]): RdbCopy {
  const field = (name: string): number => Number(numbers[FIELDS.indexOf(name)]);
  return {
    id: id as Bytes,
    bytes: field("bytes"),
    index: field("index"),
    counts: {
      keys: field("keys"),
      newer: field("newer"),
      modules: Object.fromEntries(MODULE_TYPES.map(({ name }) => [name, field(name)])),
      streams86: field("streams86"),
      streams88: field("streams88"),
      ambiguous: field("ambiguous"),
    },
  };
}
