import { createServer } from "node:net";
import type { OtherHost } from "../../src/server/config.ts";
import { bareHost } from "../peer_address.ts";
import { UsageError } from "../usage_error.ts";

const ANY_IPV4 = "0.0.0.0";
const ANY_IPV6 = "::";
const REDIS_WILDCARDS = new Map([["*", ANY_IPV4], ["::*", ANY_IPV6]]);

/** The addresses of `--host` or `bind`. */
export interface BoundAddresses {
  /** The address for other nodes and for messages. "*" means all addresses. */
  readonly main: string;
  readonly others: readonly OtherHost[];
  /** Set if "::" stands for IPv6 alone, as in Redis. Only `--host ::` takes IPv4 too. */
  readonly isIpv6Only?: true;
}

/**
 * Parses addresses separated by spaces or commas. With "-" before it, an address may be
 * unavailable. Throws UsageError if there is none.
 */
export function boundAddresses(text: string): BoundAddresses {
  if (text === "*") return { main: "*", others: [] };
  const addresses = text.match(/[^\s,]+/g);
  if (addresses === null) throw new UsageError(`--host "${text}" has no address`);
  const all = addresses.map((address) => {
    const host = bareHost(address.replace(/^-/, ""));
    return {
      host: REDIS_WILDCARDS.get(host) ?? host,
      isOptional: address[0] === "-",
    };
  });
  const has = (wanted: string) => all.some(({ host }) => host === wanted);
  if (has(ANY_IPV6) && has(ANY_IPV4)) return { main: "*", others: [] };
  if (bareHost(text) === ANY_IPV6) return { main: ANY_IPV6, others: [] };
  // A wildcard covers the other addresses of its family, so those are dropped, as are duplicates.
  const unique = all.filter(({ host }, at) => all.findIndex((each) => each.host === host) === at);
  const isIpv6 = (host: string) => host.includes(":");
  if (has(ANY_IPV6)) {
    const kept = unique.filter(({ host }) => host === ANY_IPV6 || !isIpv6(host));
    const first = kept.find((each) => !each.isOptional) ?? kept[0];
    return { main: first.host, others: kept.filter((each) => each !== first), isIpv6Only: true };
  }
  const main = has(ANY_IPV4) ? ANY_IPV4 : (all.find((each) => !each.isOptional) ?? all[0]).host;
  const others = unique.filter(({ host }) => host !== main && (main !== ANY_IPV4 || isIpv6(host)));
  return { main, others };
}

/** The address for `--host '*'`: "::", which includes IPv4, or "0.0.0.0" without IPv6. */
export function allAddresses(): Promise<string> {
  return new Promise((resolve) => {
    const probe = createServer().on("error", () => resolve("0.0.0.0"));
    probe.listen(0, "::1", () => probe.close(() => resolve("::")));
  });
}
