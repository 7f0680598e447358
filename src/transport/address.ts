import { hostPort } from "../runtime/addresses.ts";

/** "host:port", with brackets around an IPv6 host. */
export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** Splits "host:port" or "[::1]:port"; throws an Error that names what is wrong. */
export function splitAddress(address: string): HostPort {
  const match = /^(?:\[([0-9A-Za-z:.%_-]+)\]|([^:\[\]]+)):(\d{1,5})$/.exec(address);
  const port = match === null ? 0 : Number(match[3]);
  if (match === null || port < 1 || port > 65535) {
    throw new Error(`Cannot read the address ${address}: expected HOST:PORT`);
  }
  return { host: match[1] ?? match[2], port };
}

/**
 * Where other nodes reach a listener at `host` and `port`. `advertised` overrides them, as "HOST"
 * or "HOST:PORT" with brackets around an IPv6 address, or is "".
 */
export function reachableAt(advertised: string, host: string, port: number): string {
  if (/:\d+$/.test(advertised)) return advertised;
  return hostPort(advertised === "" ? host : advertised.replace(/^\[(.*)\]$/, "$1"), port);
}

/** The remote address of a socket, as text. IPv4-mapped addresses are shown as IPv4. */
export function originOf(
  socket: { readonly remoteAddress?: string; readonly remotePort?: number },
): string {
  const { remoteAddress = "?", remotePort = 0 } = socket;
  return hostPort(remoteAddress.replace(/^::ffff:(?=[\d.]+$)/, ""), remotePort);
}
