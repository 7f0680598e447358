import { isIP } from "node:net";

export const PORT_MAX = 65_535;
/** The default distance between a node's RESP port and its peer port. */
export const PEER_PORT_OFFSET = 10_000;

export interface PeerAddress {
  readonly host: string;
  /** 0: no port was given. */
  readonly port: number;
}

/**
 * Parses "HOST:PORT", with an IPv6 address in brackets; undefined when it is invalid. With
 * `isPortOptional`, the port may be missing and is then 0; an IPv6 address then needs no brackets.
 */
export function parseAddress(text: string, isPortOptional = false): PeerAddress | undefined {
  if (isPortOptional && isIP(text) === 6) return { host: text, port: 0 };
  const match = /^(?:\[([^\]]+)\]|([^:[\]\s/]+))(?::(\d{1,5}))?$/.exec(text);
  if (match === null) return undefined;
  const [, bracketedHost, plainHost, portText] = match;
  if (bracketedHost !== undefined && isIP(bracketedHost) !== 6) return undefined;
  const host = bracketedHost ?? plainHost;
  if (portText === undefined) return isPortOptional ? { host, port: 0 } : undefined;
  const port = Number(portText);
  return port >= 1 && port <= PORT_MAX ? { host, port } : undefined;
}

/** Removes the brackets that an IPv6 address may have, to listen on it or to connect to it. */
export function bareHost(host: string): string {
  return host.replace(/^\[(.*)\]$/, "$1");
}

/** Where a client reaches a server that listens at `host`: at loopback if that is a wildcard. */
export function clientHost(host: string): string {
  const bare = bareHost(host);
  if (bare === "0.0.0.0" || bare === "*") return "127.0.0.1";
  return bare === "::" ? "::1" : bare;
}

/** Returns the host of "host:port" without brackets. */
export function hostOf(address: string): string {
  if (isIP(address) === 6) return address;
  return bareHost(address.replace(/:\d+$/, ""));
}

export { isLoopback } from "../src/runtime/addresses.ts";
