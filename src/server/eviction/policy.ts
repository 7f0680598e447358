import type { Bytes } from "../../base/bytes.ts";

/** How keys are chosen for eviction. */
export interface EvictionPolicy {
  /**
   * Evicts the key that is least recently used (lru), least recently modified (lrm), least
   * frequently used (lfu), or expires first (ttl).
   */
  readonly by: "lru" | "lrm" | "lfu" | "random" | "ttl";
  /** Whether only keys with an expiry are evicted. */
  readonly expires: boolean;
}

/** A value of maxmemory-policy; undefined for noeviction. */
export function parsePolicy(name: Bytes): EvictionPolicy | undefined {
  const [scope, by] = name.split("-");
  if (by === undefined) return undefined;
  return { by: by as EvictionPolicy["by"], expires: scope === "volatile" };
}
