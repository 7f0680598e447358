import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import { levelSetting } from "./commands.ts";

const NAMES = ["shop", "blog", "jobs"];

/** A request of the administrator of the tenants. */
export function administrationCommand(random: Prng): Bytes[] {
  const name = () => random.pick(NAMES);
  const chance = random.next();
  if (chance < 0.35) return ["TENANT", "ADD", name()];
  if (chance < 0.45) return ["TENANT", "SET", name(), ...levelSetting(random)];
  if (chance < 0.6) {
    const limit = ["maxmemory", String(500 + random.below(2000))];
    return ["TENANT", "SET", name(), ...limit, "maxmemory-policy", "allkeys-lru"];
  }
  if (chance < 0.66) return ["TENANT", "REMOVE", name()];
  if (chance < 0.72) return ["TENANT", "REPLACE", name(), name()];
  if (chance < 0.8) return ["TENANT", "ROTATE", name(), "KEEP"];
  if (chance < 0.9) return ["TENANT", "SET", name(), "max-work", String(2 ** random.below(6))];
  const policy = random.next() < 0.7 ? "allkeys-random" : "noeviction";
  const bytes = String(2000 * random.below(8));
  return ["TENANT", "SET", name(), "maxmemory", bytes, "maxmemory-policy", policy];
}

/** Commands that would change the default tenant's checked data if they left their own tenant. */
const ISOLATION_PROBES: readonly (readonly Bytes[])[] = [
  ["FLUSHALL"],
  ["SWAPDB", "0", "2"],
  ["SWAPDB", "1", "3"],
  ["COPY", "n0", "r0", "DB", "0", "REPLACE"],
  ["EVAL", "redis.call('SELECT',0) redis.call('SET','r1','tenant')", "0"],
  ["SCRIPT", "FLUSH"],
  ["FUNCTION", "FLUSH"],
];

export function isolationProbe(random: Prng): readonly Bytes[] {
  return random.pick(ISOLATION_PROBES);
}
