import { type Clock, SYSTEM_CLOCK } from "../base/clock.ts";
import { type Entropy, SYSTEM_ENTROPY } from "../base/entropy.ts";
import { collectAll, collectIdleGarbage, giveBackMemory } from "../runtime/give_back.ts";
import { nextTurn } from "../runtime/next_turn.ts";
import { type Uptime, uptime } from "../base/uptime.ts";
import type { ServeConfig } from "../server/config.ts";
import { type Names, namesOf, SYSTEM_NAMES } from "../transport/names.ts";
import { type Net, SYSTEM_NET } from "../transport/net.ts";
import { secureNet } from "../transport/secure_net.ts";
import type { ProcessMemory } from "../server/memory/gauge.ts";
import { availableBytes, heapBytes, privateBytes } from "../runtime/memory.ts";

/**
 * A node's access to I/O, time and randomness, except for its disk (server/node_storage.ts). The
 * simulator in src/simulator supplies its own.
 */
export interface Outside {
  readonly clock: Clock;
  readonly entropy: Entropy;
  readonly net: Net;
  readonly names: Names;
  readonly uptime: () => Uptime | undefined;
  /** Calls back once all sockets that are ready have been read: see `nextTurn`. */
  schedule(turn: () => void, sliceMs?: number): void;
  /** Called when the node has been idle for 40 seconds, to return memory to the system. */
  onIdle?(): void;
  /** Called every two minutes after `onIdle` while the node stays idle, to collect garbage. */
  onStillIdle?(): void;
  /** Measures the memory of the process. Absent if the node is embedded in another program. */
  readonly memory?: ProcessMemory;
}

export const SYSTEM: Outside = {
  clock: SYSTEM_CLOCK,
  entropy: SYSTEM_ENTROPY,
  net: SYSTEM_NET,
  names: SYSTEM_NAMES,
  uptime,
  schedule: nextTurn,
  onIdle: giveBackMemory,
  onStillIdle: collectIdleGarbage,
  memory: { privateBytes, availableBytes, heapBytes, collect: collectAll },
};

/** The real implementation, with the configured DNS servers and TLS between nodes. */
export function systemFor(
  { tls, dnsServers, isEmbedded }: ServeConfig,
  certificate: Parameters<typeof secureNet>[1],
  unknownPeersMax?: number,
): Outside {
  const net = tls === undefined || tls.peers === "off"
    ? { ...SYSTEM.net, unknownPeersMax }
    : secureNet(tls.peers, certificate, unknownPeersMax);
  const memory = isEmbedded ? undefined : SYSTEM.memory;
  return { ...SYSTEM, net, memory, names: dnsServers ? namesOf(dnsServers) : SYSTEM.names };
}
