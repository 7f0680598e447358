import { databaseNumber, type TenantId } from "../../../storage/databases.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { KeyType } from "../../../storage/types.ts";
import type { InfoLines } from "./info_sources.ts";

/** Only this many of a database's newest keys are counted, because the scan blocks all clients. */
const KEYS_MAX = 100_000;

/** What Redis counts, in its order. */
const FIELD_NAMES: readonly (readonly [KeyType, string])[] = [
  ["string", "strings_sizes"],
  ["list", "lists_items"],
  ["set", "sets_items"],
  ["zset", "zsets_items"],
  ["hash", "hashes_items"],
];

/**
 * The lines of INFO keysizes: for each database and type, a histogram of sizes whose buckets start
 * at 0, 1, 2, 4, 8 and so on.
 */
export function keySizesSection(ops: RedisOperations, tenant: TenantId): InfoLines {
  const lines: [string, string][] = [];
  for (const db of ops.databases(tenant)) {
    const counts = new Map<KeyType, number[]>();
    for (const { type, size } of ops.usage.sizes(db, KEYS_MAX)) {
      const bins = counts.getOrInsertComputed(type, () => []);
      const bin = size === 0 ? 0 : Math.floor(Math.log2(size)) + 1;
      bins[bin] = (bins[bin] ?? 0) + 1;
    }
    for (const [type, name] of FIELD_NAMES) {
      const bins = counts.get(type);
      if (bins !== undefined) lines.push([`db${databaseNumber(db)}_distrib_${name}`, textOf(bins)]);
    }
  }
  return lines;
}

function textOf(bins: readonly number[]): string {
  const parts: string[] = [];
  // `forEach` leaves out what was never set.
  bins.forEach((count, bin) => parts.push(`${bin === 0 ? 0 : powerOfTwoText(bin - 1)}=${count}`));
  return parts.join();
}

/** 2^exponent as Redis writes it: 512, 1K, 2K, 1M. */
function powerOfTwoText(exponent: number): string {
  const unit = Math.floor(exponent / 10);
  return `${2 ** (exponent % 10)}${["", "K", "M", "G", "T", "P"][unit]}`;
}
