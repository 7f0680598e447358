import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import type { BloomOperations } from "../../storage/bloom/filter.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import { verbatim } from "../rewrite.ts";

export const BLOOM_TYPE = "MBbloom--";

export const NOT_FOUND = err("not found");

/** The filter at a key, or RedisBloom's error for a missing key or another type. */
export function existingFilter(context: DataContext, key: Bytes): BloomOperations | ErrorReply {
  return context.read(key, BLOOM_TYPE) ?? NOT_FOUND;
}

/** A handle for a key that `existingFilter` has not found. */
export function missingFilter(context: DataContext, key: Bytes): BloomOperations {
  const stored = context.edit(key, BLOOM_TYPE);
  assert(!(stored instanceof ErrorReply), "a missing key has no other type");
  return stored;
}

/** Defines a read of the filter at the first key. */
export function bloomRead(name: string, arity: number, run: DataRun): DataCommand {
  return readCommand(name, arity, run, { keys: FIRST_KEY });
}

/** Defines a write to the filter at the first key. */
export function bloomWrite(name: string, arity: number, run: DataRun): DataCommand {
  const traits = { keys: FIRST_KEY, denyOom: true, rewrite: verbatim };
  return writeCommand(name, arity, run, traits);
}
