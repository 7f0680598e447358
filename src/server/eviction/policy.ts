import type { Bytes } from "../../base/bytes.ts";

/** How keys are chosen that make space. */
export interface EvictionPolicy {
  /**
   * The key goes that was not used (lru) or changed (lrm) for longest, was used least (lfu), or
   * expires first (ttl).
   */
  readonly by: "lru" | "lrm" | "lfu" | "random" | "ttl";
  /** Whether only keys go that have an expiry. */
  readonly expires: boolean;
}

/** A value of maxmemory-policy; undefined for noeviction. */
export function parsePolicy(name: Bytes): EvictionPolicy | undefined {
  const [scope, by] = name.split("-");
  if (by === undefined) return undefined;
  return { by: by as EvictionPolicy["by"], expires: scope === "volatile" };
}
