import { type Bytes, isUtf8 } from "../../../base/bytes.ts";
import { isExpiredAt } from "../../../storage/expiry_rule.ts";
import { JsonSyntaxError, parseJson } from "../../../storage/json/parse.ts";
import { JsonObject, type JsonValue } from "../../../storage/json/value.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { JSON_TYPE } from "../../json/documents.ts";
import { parsePath } from "../../json/paths/parse.ts";
import type { JsonPath } from "../../json/paths/path.ts";
import { select } from "../../json/paths/select.ts";
import { IndexingError } from "./document.ts";
import type { Definition } from "./schema.ts";

/** The value of a key that an index covers: a hash, or a JSON document. */
export interface Source {
  /** The value of a hash's field, or the matches of a path. Throws PathError. */
  valuesAt(identifier: Bytes): readonly JsonValue[];
  /** The fields of a hash, or the document as "$". */
  entries(): Iterable<readonly [Bytes, JsonValue]>;
}

/** The size limit for a string that holds JSON, because the string is parsed after each write. */
const STRING_BYTES_MAX = 1024 * 1024;
/** The limit for the total text length of the cached paths. Above it, the cache is cleared. */
const PATH_CACHE_BYTES_MAX = 128 * 1024;
/** A cache of parsed JSONPaths by their text. */
const pathCache = new Map<Bytes, JsonPath>();
let pathCacheBytes = 0;

/**
 * Returns the value of a key; undefined unless it has the type of the index. Throws IndexingError
 * for a string that cannot be indexed.
 */
export function sourceOf(
  ops: RedisOperations,
  { db, on }: Definition,
  key: Bytes,
): Source | undefined {
  if (on !== "HASH") {
    const root = on === "JSON" ? ops.collection(db, key, JSON_TYPE)?.root : objectIn(ops, db, key);
    return root === undefined ? undefined : {
      valuesAt: (path) => select(root, pathOf(path)).map(({ value }) => value),
      entries: () => [["$", root]],
    };
  }
  const hash = ops.collection(db, key, "hash");
  return hash && {
    valuesAt(name) {
      const field = hash.get(name);
      return field === undefined ? [] : [field.value];
    },
    entries: () => hash.pairs(),
  };
}

/**
 * The unexpired fields of a hash that also has expired ones; undefined for any other key. An index
 * keeps the expired fields until they are deleted.
 */
export function partlyExpiredSource(
  ops: RedisOperations,
  { db, on }: Definition,
  key: Bytes,
): Source | undefined {
  const { applied } = ops;
  const hasExpired = (expireAtMs: number) => isExpiredAt(applied, expireAtMs, applied.logTimeMs);
  if (on !== "HASH" || ops.sizeWithFieldExpiry(db) === 0) return undefined;
  const hash = ops.collection(db, key, "hash");
  if (hash === undefined || !hasExpired(hash.nextExpiryMs)) return undefined;
  return {
    valuesAt(name) {
      const field = hash.get(name);
      return field === undefined || hasExpired(field.expireAtMs) ? [] : [field.value];
    },
    *entries() {
      for (const [name, { value, expireAtMs }] of hash.entries()) {
        if (!hasExpired(expireAtMs)) yield [name, value];
      }
    },
  };
}

function objectIn(ops: RedisOperations, db: number, key: Bytes): JsonObject | undefined {
  const record = ops.findStored(db, key);
  if (record?.type !== "string") return undefined;
  if ((record.long ?? record.value).length > STRING_BYTES_MAX) {
    throw new IndexingError(`the string has more than ${STRING_BYTES_MAX} bytes`);
  }
  const { value } = record;
  try {
    const root = isUtf8(value) ? parseJson(value) : undefined;
    if (root instanceof JsonObject) return root;
  } catch (error) {
    if (!(error instanceof JsonSyntaxError)) throw error;
  }
  throw new IndexingError("the string is not a JSON object");
}

function pathOf(text: Bytes): JsonPath {
  let path = pathCache.get(text);
  if (path !== undefined) return path;
  pathCacheBytes += text.length;
  if (pathCacheBytes > PATH_CACHE_BYTES_MAX) {
    pathCache.clear();
    pathCacheBytes = text.length;
  }
  path = parsePath(text);
  pathCache.set(text, path);
  return path;
}
