import type { ConfigStore } from "../commands/config/store.ts";
import { encodingLimits } from "../storage/collections/encoding_limits.ts";

/** Maps each CONFIG parameter to the field of `encodingLimits` that it sets. */
const LIMITS: ReadonlyMap<string, keyof typeof encodingLimits> = new Map([
  ["hash-max-listpack-entries", "hashEntries"],
  ["hash-max-listpack-value", "hashValueBytes"],
  ["set-max-intset-entries", "setIntegers"],
  ["set-max-listpack-entries", "setEntries"],
  ["set-max-listpack-value", "setValueBytes"],
  ["list-max-listpack-size", "listSize"],
  ["zset-max-listpack-entries", "zsetEntries"],
  ["zset-max-listpack-value", "zsetValueBytes"],
  ["stream-node-max-entries", "streamNodeEntries"],
  ["stream-node-max-bytes", "streamNodeBytes"],
]);

/** Applies the values of CONFIG SET for the sizes up to which collections count as compact. */
export function followEncodingLimits(config: ConfigStore): void {
  for (const [name, limit] of LIMITS) {
    config.follow(name, () => encodingLimits[limit] = config.number(name));
  }
}
