import type { Bytes } from "../../../base/bytes.ts";
import type { JsonValue } from "../../../storage/json/value.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { JSON_TYPE } from "../../json/documents.ts";
import { parsePath } from "../../json/paths/parse.ts";
import type { JsonPath } from "../../json/paths/path.ts";
import { select } from "../../json/paths/select.ts";
import type { Definition } from "./schema.ts";

/** The value of a key that an index covers: a hash, or a JSON document. */
export interface Source {
  /** The value of a hash's field, or the matches of a path. Throws PathError. */
  valuesAt(identifier: Bytes): readonly JsonValue[];
  /** The fields of a hash, or the document as "$". */
  entries(): Iterable<readonly [Bytes, JsonValue]>;
}

const PATHS_MAX = 4096;
const paths = new Map<Bytes, JsonPath>();

/** Returns the value of a key; undefined unless it has the type of the index. */
export function sourceOf(
  ops: RedisOperations,
  { db, on }: Definition,
  key: Bytes,
): Source | undefined {
  if (on === "JSON") {
    const root = ops.collection(db, key, JSON_TYPE)?.root;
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
    *entries() {
      for (const [name, { value }] of hash.entries()) yield [name, value];
    },
  };
}

function pathOf(text: Bytes): JsonPath {
  let path = paths.get(text);
  if (path !== undefined) return path;
  if (paths.size === PATHS_MAX) paths.clear();
  paths.set(text, path = parsePath(text));
  return path;
}
