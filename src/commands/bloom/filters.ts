import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import type { BloomOperations } from "../../storage/bloom/filter.ts";
import type { DataContext } from "../data_context.ts";

export const BLOOM_TYPE = "MBbloom--";

export const NOT_FOUND = err("not found");

/** The filter at a key, or RedisBloom's error for a missing key or another type. */
export function existingFilter(context: DataContext, key: Bytes): BloomOperations | ErrorReply {
  return context.read(key, BLOOM_TYPE) ?? NOT_FOUND;
}

/** A handle for a key that `existingFilter` has not found. */
export function filterToCreate(context: DataContext, key: Bytes): BloomOperations {
  const stored = context.edit(key, BLOOM_TYPE);
  assert(!(stored instanceof ErrorReply), "a missing key has no other type");
  return stored;
}
