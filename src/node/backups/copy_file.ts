// The format of a backup in one file (a "copy"): a line with the format, a line of JSON, and then
// state.db.

import { Buffer } from "node:buffer";
import * as v from "valibot";
import type { SnapshotInfo } from "../../storage/snapshots/snapshot.ts";
import { CountSchema } from "../../transport/json.ts";

/** The first bytes of a copy in one file, up to its header. */
const MAGIC = "balsa backup 1\n";
/** The first bytes of a file with the copies of several shards. */
export const SHARDS_MAGIC = "balsa backup of shards 1\n";
export const HEADER_BYTES_MAX = 1024 * 1024;

const HexSchema = v.pipe(v.string(), v.regex(/^([0-9a-f]{2})*$/));

/** The metadata of a copy of the data. Fields that a later release adds are ignored. */
export const CopySchema = v.object({
  cluster: HexSchema,
  /** The version of the state machine that made the data. */
  version: CountSchema,
  /** The time of day at the last entry, in Unix milliseconds. */
  timeMs: v.number(),
  /** The log time of that entry: see src/server/cluster/README.md. */
  logTimeMs: v.number(),
  index: CountSchema,
  term: CountSchema,
  configuration: HexSchema,
  bytes: CountSchema,
  sha256: v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/)),
});
export type CopyInfo = Readonly<v.InferOutput<typeof CopySchema>> & SnapshotInfo;

/** Thrown for a backup that is damaged, incomplete, or not a backup. The message is one line. */
export class BackupError extends Error {
  override name = "BackupError";
}

/** Encodes what comes before state.db: a line with the format, and a line of JSON. */
export function encodeCopyHeader(info: CopyInfo): Buffer {
  return Buffer.from(`${MAGIC}${JSON.stringify(info)}\n`);
}

/**
 * Reads the header at the start of a file. Returns undefined if `start` ends within it. Throws
 * BackupError.
 */
export function decodeCopyHeader(
  start: Uint8Array,
): { readonly info: CopyInfo; readonly bytes: number } | undefined {
  const text = Buffer.from(start.buffer, start.byteOffset, start.byteLength);
  const magic = Buffer.from(MAGIC).subarray(0, text.length);
  if (!text.subarray(0, MAGIC.length).equals(magic)) {
    const head = text.subarray(0, 40).toString("latin1");
    if (head.startsWith(SHARDS_MAGIC)) {
      throw new BackupError("a backup of several shards must be a regular file");
    }
    if (/^balsa backup (of shards )?\d+\n/.test(head)) {
      throw new BackupError("it was made by a newer release");
    }
    const hint = /^(REDIS|VALKEY)\d/.test(head) ? ", but an RDB file: balsa import reads it" : "";
    throw new BackupError(`it is not a Balsa backup${hint}`);
  }
  const end = text.indexOf("\n", MAGIC.length);
  if (end < 0) {
    if (text.length > HEADER_BYTES_MAX) throw new BackupError("its header is damaged");
    return undefined;
  }
  try {
    const json: unknown = JSON.parse(text.subarray(MAGIC.length, end).toString("utf8"));
    return { info: v.parse(CopySchema, json), bytes: end + 1 };
  } catch (cause) {
    throw new BackupError("its header is damaged", { cause });
  }
}
