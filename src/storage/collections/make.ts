import { CachedHash } from "./hash.ts";
import { CachedJson } from "../json/document.ts";
import { CachedList } from "../lists/list.ts";
import { CachedSet } from "./set.ts";
import { CachedSortedSet } from "../sorted_sets/sorted_set.ts";
import { CachedStream } from "../streams/stream.ts";
import type { Collection } from "./collection.ts";
import type { CollectionHost } from "./collection_host.ts";
import { CachedString } from "../strings/long_string.ts";
import type { KeyType } from "../types.ts";

/** Creates an empty collection of a type. For "string" it is a long one. */
export function makeCollection(host: CollectionHost, type: KeyType): Collection {
  switch (type) {
    case "string":
      return new CachedString(host);
    case "hash":
      return new CachedHash(host);
    case "list":
      return new CachedList(host);
    case "set":
      return new CachedSet(host);
    case "zset":
      return new CachedSortedSet(host);
    case "stream":
      return new CachedStream(host);
    case "ReJSON-RL":
      return new CachedJson(host);
  }
}
