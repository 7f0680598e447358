import { promises as dns } from "node:dns";
import type { HostPort } from "./address.ts";

/** The DNS resolver. Tests supply their own. */
export interface Names {
  /** The IPv4 and IPv6 addresses of a name. Rejects if it is unknown, or DNS does not answer. */
  addresses(name: string): Promise<readonly string[]>;
  /** Where a service is, by its SRV records: names and ports. Rejects likewise. */
  services(name: string): Promise<readonly HostPort[]>;
}

const TIMEOUT_MS = 2000;

/** The system's resolver, which also reads the hosts file. */
export const SYSTEM_NAMES: Names = {
  addresses: async (name) => (await dns.lookup(name, { all: true })).map(({ address }) => address),
  services: (name) => servicesOf(newResolver(), name),
};

/** A resolver that uses these DNS servers, each given as "ADDRESS:PORT". */
export function namesOf(servers: readonly string[]): Names {
  return {
    async addresses(name) {
      const resolver = newResolver(servers);
      const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
      const found = answers.flatMap((each) => each.status === "fulfilled" ? each.value : []);
      const [firstFailure] = answers.filter((each) => each.status === "rejected");
      if (found.length === 0 && firstFailure !== undefined) throw firstFailure.reason;
      return found;
    },
    services: (name) => servicesOf(newResolver(servers), name),
  };
}

/**
 * A new resolver for each query: Bun's resolvers cache an empty answer, and would miss records that
 * appear later.
 */
function newResolver(servers?: readonly string[]): dns.Resolver {
  const resolver = new dns.Resolver({ timeout: TIMEOUT_MS, tries: 2 });
  if (servers !== undefined) resolver.setServers(servers);
  return resolver;
}

async function servicesOf(resolver: dns.Resolver, name: string): Promise<readonly HostPort[]> {
  const records = await resolver.resolveSrv(name);
  return records.map(({ name: host, port }) => ({ host: host.replace(/\.$/, ""), port }));
}
