import { Prng } from "../../base/prng.ts";
import { splitAddress } from "../../transport/address.ts";
import type { Names } from "../../transport/names.ts";
import type { Scheduler } from "../scheduler.ts";
import type { World } from "../world.ts";

/** The name that stands for all founders, and the share of the seeds that use it. */
const FOUNDERS_NAME = "dns:_balsa._tcp.simulated";
const BY_NAME_SHARE = 0.4;

/** Without DNS, machines know each other by address. */
export const NO_NAMES: Names = {
  addresses: () => Promise.reject(new Error("no DNS")),
  services: () => Promise.reject(new Error("no DNS")),
};

/**
 * Returns how the founders of a cluster find each other: by their addresses, or by a DNS name, for
 * which it sets up the simulated DNS.
 */
export function chooseJoinAddresses(
  addresses: readonly string[],
  { seed, ticks }: { readonly seed: number; readonly ticks: number },
  world: World,
): readonly string[] {
  const random = new Prng(seed ^ 0x6d2b79f5);
  if (random.next() >= BY_NAME_SHARE) return addresses;
  world.names = faultyNames(addresses, random, world.scheduler, ticks);
  return [FOUNDERS_NAME];
}

/**
 * The simulated counterpart of transport/names.ts. Until `untilMs`, each lookup omits some of the
 * nodes, or fails. Each node gets a different answer.
 */
function faultyNames(
  addresses: readonly string[],
  random: Prng,
  scheduler: Scheduler,
  untilMs: number,
): Names {
  const nodes = addresses.map(splitAddress);
  const listedShare = 0.3 + random.next() * 0.7;
  return {
    ...NO_NAMES,
    services() {
      if (scheduler.nowMs >= untilMs) return Promise.resolve(nodes);
      if (random.next() < 0.1) return Promise.reject(new Error("no answer"));
      return Promise.resolve(nodes.filter(() => random.next() < listedShare));
    },
  };
}
