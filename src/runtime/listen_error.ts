import { messageOf } from "../base/errors.ts";
import { hostPort } from "./addresses.ts";

/** The server cannot listen on a port. The message says which port and why. */
export class ListenError extends Error {
  override name = "ListenError";
  /** The system's code: EADDRINUSE, EACCES, EADDRNOTAVAIL … */
  readonly code: string;

  /** `host` may be the path of a Unix socket. */
  constructor(host: string, port: number, cause: unknown) {
    const code = codeOf(cause);
    const address = host.includes("/") ? host : hostPort(host, port);
    super(`Cannot listen on ${address}: ${reason(code, cause)}`, { cause });
    this.code = code;
  }
}

function codeOf(cause: unknown): string {
  if (typeof cause !== "object" || cause === null) return "UNKNOWN";
  if ("code" in cause && typeof cause.code === "string") return cause.code;
  return "name" in cause && cause.name === "AddrInUse" ? "EADDRINUSE" : "UNKNOWN";
}

function reason(code: string, cause: unknown): string {
  switch (code) {
    case "EADDRINUSE":
      return "the address is in use by another program";
    case "EACCES":
      return "permission denied (ports below 1024 need privileges)";
    case "EADDRNOTAVAIL":
      return "this machine has no such address";
    case "ENOTFOUND":
      return "the host name is unknown";
  }
  return messageOf(cause);
}
