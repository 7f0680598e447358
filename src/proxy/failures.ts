// Why a proxy has no connection to a node.

import type { Buffer } from "node:buffer";
import { MAXCLIENTS_REACHED } from "../resp/errors.ts";
import { PREVIOUS_RELEASE } from "../state_versions.ts";

export interface Failure {
  readonly reason: string;
  /** Whether only an operator can fix the failure, so that requests should not wait. */
  readonly isLasting?: boolean;
}

export const NOT_ANSWERED_YET: Failure = { reason: "it has not answered yet" };
export const SILENT: Failure = { reason: "it is silent" };
export const UNANSWERED: Failure = { reason: "it closes connections without an answer" };
export const NOT_A_NODE: Failure = { reason: "it is not the RESP port of a node", isLasting: true };
export const NEEDS_TLS: Failure = {
  reason: "it speaks TLS: the proxy needs --tls",
  isLasting: true,
};
export const NOT_ACCEPTED: Failure = {
  reason: "it closes connections after the TLS handshake: it needs a valid certificate in --cert " +
    "(see its log)",
  isLasting: true,
};
export const FULL: Failure = { reason: "max number of clients reached", isLasting: true };
export const TOO_OLD: Failure = {
  reason: `it does not run Balsa ${PREVIOUS_RELEASE} or later: ` +
    "upgrade the nodes first, and then the proxies",
  isLasting: true,
};
const TLS_ALERT = 0x15;

/** The failure of a connection that begins with these bytes instead of a report. */
export function failureOfReply(reply: Buffer): Failure {
  const [line] = reply.toString("latin1", 0, 200).split("\r");
  if (!line.startsWith("-")) return reply[0] === TLS_ALERT ? NEEDS_TLS : NOT_A_NODE;
  if (/^-(ERR unknown command|NOAUTH)/.test(line)) return TOO_OLD;
  return line === `-${MAXCLIENTS_REACHED}` ? FULL : { reason: line.slice(1) };
}

export function failureOfError({ message, code }: Error & { code?: string }): Failure {
  const text = `${code} ${message}`;
  if (/wrong.version.number|InvalidContentType|packet.length.too.long/i.test(text)) {
    return {
      reason: "it does not speak TLS: with --tls, --nodes needs TLS ports",
      isLasting: true,
    };
  }
  if (/cert|unknown.?(ca|issuer)|signature/i.test(code === "ENOTFOUND" ? "" : text)) {
    return { reason: `TLS fails on a certificate: ${message}`, isLasting: true };
  }
  return code === "ECONNRESET" || code === "EPIPE" ? UNANSWERED : { reason: message };
}
