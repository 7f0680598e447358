import { isIP } from "node:net";
import { networkInterfaces } from "node:os";
import { RUNTIME_NAME } from "./runtime.ts";

/** Whether the address is only reachable from this machine: 127.0.0.0/8, ::1, localhost. */
export function isLoopback(host: string): boolean {
  const name = host.toLowerCase();
  if (name === "localhost") return true;
  if (isIP(name) === 4) return name.startsWith("127.");
  if (isIP(name) !== 6) return false;
  if (name.startsWith("::ffff:127.")) return true;
  return /^[0:]*:0*1$/.test(name);
}

/** An address without the prefix ::ffff:, with which dual-stack sockets show IPv4 clients. */
export function unmapped(host: string): string {
  return host.replace(/^::ffff:(?=[\d.]+$)/, "");
}

/** Formats an address as CLIENT LIST shows it. */
export function addressOf(host = "?", port = 0): string {
  return hostPort(unmapped(host), port);
}

/** Where to listen for IPv6 alone. On Deno "::" always takes IPv4, so each address gets a socket. */
export function allIpv6Addresses(): { readonly host: string; readonly ipv6Only?: true }[] {
  if (RUNTIME_NAME !== "deno") return [{ host: "::", ipv6Only: true }];
  const present = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
    .map(({ address }) => address).filter((host) => isIP(host) === 6 && !/^fe80:/i.test(host));
  return [...new Set(["::1", ...present])].map((host) => ({ host }));
}

/** Parses an IP address, or a network such as 10.0.0.0/8; undefined for other text. */
export function parseNetwork(
  text: string,
):
  | { readonly address: string; readonly bits: number; readonly family: "ipv4" | "ipv6" }
  | undefined {
  const [, address = "", prefix] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const bitsMax = isIP(address) === 4 ? 32 : 128;
  const bits = Number(prefix ?? bitsMax);
  if (isIP(address) === 0 || bits > bitsMax) return undefined;
  return { address, bits, family: bitsMax === 32 ? "ipv4" : "ipv6" };
}

/** The inverse of `splitAddress`. */
export function hostPort(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
