// What a proxy answers by itself when no node does.

import type { Buffer } from "node:buffer";
import type { Bytes } from "../base/bytes.ts";
import { ProtocolError, RequestDecoder } from "../resp/decoder.ts";

/** A later request may rely on these, so the connection cannot go on without them. */
const SETS_STATE = /^(multi|watch|select|auth|hello|reset|client|tenant|quit)$/i;

export interface Refusals {
  readonly text: Bytes;
  /** The number of requests that it answers, and their size. */
  readonly count: number;
  readonly bytes: number;
  readonly mustClose: boolean;
}

function errorOf(wasSent: boolean, reasons: string): Bytes {
  return wasSent
    ? `UNKNOWN No node has answered the proxy: the command may or may not be carried out (${reasons})`
    : `CLUSTERDOWN No node can serve the proxy: the command was not carried out (${reasons})`;
}

/** The errors for the complete requests in `input`, of which a node may have the first `sentBytes`. */
export function refuseResp(input: Buffer, sentBytes: number, reasons: string): Refusals {
  const decoder = new RequestDecoder();
  const refusals = { text: "", count: 0, bytes: 0, mustClose: false };
  decoder.push(input);
  try {
    for (let argv; (argv = decoder.next()) !== undefined; refusals.count++) {
      refusals.bytes = input.length - decoder.heldBytes;
      refusals.text += `-${
        errorOf(refusals.bytes <= sentBytes, refusals.count === 0 ? reasons : "as before")
      }\r\n`;
      refusals.mustClose ||= SETS_STATE.test(argv[0]);
    }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    refusals.mustClose = true;
  }
  return refusals;
}

/** As `refuseResp`, for the first request of an HTTP client. */
export function refuseHttp(input: Buffer, sentBytes: number, reasons: string): Refusals {
  const body = JSON.stringify({ error: errorOf(sentBytes > 0, reasons) });
  const status = sentBytes > 0 ? "500 Internal Server Error" : "503 Service Unavailable";
  return {
    text: httpResponse(status, "application/json", body),
    count: 1,
    bytes: input.length,
    mustClose: true,
  };
}

/** A response after which the connection closes. */
export function httpResponse(status: string, type: string, body: Bytes): Bytes {
  return `HTTP/1.1 ${status}\r\nContent-Type: ${type}\r\nContent-Length: ${body.length}\r\n` +
    `Connection: close\r\n\r\n${body}`;
}
