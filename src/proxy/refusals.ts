// The replies that a proxy generates itself when no node answers.

import type { Buffer } from "node:buffer";
import type { Bytes } from "../base/bytes.ts";
import { FLAG, type Hello } from "../listeners/proxied/wire.ts";
import { ProtocolError, RequestDecoder } from "../resp/decoder.ts";

/** Later requests may depend on these commands, so refusing one closes the connection. */
const SETS_STATE = /^(multi|watch|select|auth|hello|reset|client|tenant|quit)$/i;

/** Queue workers tolerate a long wait for these commands, but not an error reply. */
const WAITING_COMMANDS =
  /^(b[lr]pop|brpoplpush|blmove|b[lz]mpop|bzpopm(in|ax)|[ps]?(un)?subscribe)$/i;

/** What the relay knows about the requests that it refuses. */
export interface RefusalContext {
  /** The number of input bytes that a node may have received. */
  readonly sentBytes: number;
  /** Why no node serves, for the text of the error. */
  readonly reasons: string;
  /** Whether a blocking command or a subscription keeps waiting instead of being refused. */
  readonly mayWait: boolean;
  /** The connection's state as the node last reported it: bits of `FLAG`. */
  readonly flags: number;
  /** Whether the requests after the first may still be served. */
  readonly isFirstOnly?: boolean;
}

export interface Refusals {
  readonly text: Bytes;
  /** The number of requests that `text` answers. */
  readonly count: number;
  /** The total size of the answered requests. */
  readonly bytes: number;
  /** What follows: further requests, a request that keeps waiting, or the end of the connection. */
  readonly next: "request" | "wait" | "close";
}

function errorOf(wasSent: boolean, reasons: string): Bytes {
  return wasSent
    ? `UNKNOWN No node has answered the proxy: the command may or may not be carried out (${reasons})`
    : `CLUSTERDOWN No node can serve the proxy: the command was not carried out (${reasons})`;
}

/** The errors for the complete requests in `input`. */
export function refuseResp(
  input: Buffer,
  { sentBytes, reasons, mayWait, flags, isFirstOnly }: RefusalContext,
): Refusals {
  const decoder = new RequestDecoder();
  let text = "";
  let count = 0;
  let bytes = 0;
  let next: Refusals["next"] = "request";
  decoder.push(input);
  try {
    for (let argv; (argv = decoder.next()) !== undefined; count++) {
      if (isFirstOnly && count > 0) break;
      if (mayWait && next !== "close" && keepsWaiting(argv, flags)) {
        return { text, count, bytes, next: "wait" };
      }
      bytes = input.length - decoder.heldBytes;
      text += `-${errorOf(bytes <= sentBytes, count === 0 ? reasons : "as before")}\r\n`;
      if (SETS_STATE.test(argv[0]) || isScriptDebug(argv)) next = "close";
    }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    next = "close";
  }
  return { text, count, bytes, next };
}

/** Whether a request should keep waiting for a node instead of getting an error. */
function keepsWaiting(argv: readonly Bytes[], flags: number): boolean {
  const [name] = argv;
  return (flags & FLAG.blocked) !== 0 || WAITING_COMMANDS.test(name) || isScriptDebug(argv) ||
    (/^xread(group)?$/i.test(name) && argv.some((argument) => /^block$/i.test(argument))) ||
    ((flags & FLAG.subscribed) !== 0 && /^ping$/i.test(name));
}

/**
 * SCRIPT DEBUG must reach a node. After an error or a closed connection, redis-cli --ldb would
 * still send its script, which would then run as an ordinary one.
 */
function isScriptDebug([name, subcommand = ""]: readonly Bytes[]): boolean {
  return /^script$/i.test(name) && /^debug$/i.test(subcommand);
}

/** The timeout of the blocking command that `input` begins with; 0 if there is none. */
export function timeoutMsOf(input: Buffer): number {
  const decoder = new RequestDecoder();
  decoder.push(input);
  try {
    const argv = decoder.next();
    if (argv === undefined || !keepsWaiting(argv, 0) || /subscribe$/i.test(argv[0])) return 0;
    // XREAD and XREADGROUP give the timeout in milliseconds, after BLOCK.
    if (/^x/i.test(argv[0])) {
      return Number(argv[argv.findIndex((argument) => /^block$/i.test(argument)) + 1]) || 0;
    }
    // The timeout is in seconds. It is the first argument of BLMPOP and BZMPOP, otherwise the last.
    return 1000 * Number(argv.at(/mpop$/i.test(argv[0]) ? 1 : -1)) || 0;
  } catch (error) {
    if (error instanceof ProtocolError) return 0;
    throw error;
  }
}

/** As `refuseResp`, for the first request of an HTTP client. */
export function refuseHttp(input: Buffer, { sentBytes, reasons }: RefusalContext): Refusals {
  const text = errorResponse("http", errorOf(sentBytes > 0, reasons));
  return { text, count: 1, bytes: input.length, next: "close" };
}

/** Encodes an error for a client of this protocol. */
export function errorResponse(protocol: Hello["protocol"], error: Bytes): Bytes {
  if (protocol === "resp") return `-${error}\r\n`;
  const status = error.startsWith("UNKNOWN")
    ? "500 Internal Server Error"
    : "503 Service Unavailable";
  return httpResponse(status, "application/json", JSON.stringify({ error }));
}

/** A response after which the connection closes. */
export function httpResponse(status: string, type: string, body: Bytes): Bytes {
  return `HTTP/1.1 ${status}\r\nContent-Type: ${type}\r\nContent-Length: ${body.length}\r\n` +
    `Connection: close\r\n\r\n${body}`;
}
