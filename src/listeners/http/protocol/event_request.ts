import type { Buffer } from "node:buffer";

/** How much of a request is searched for its headers. */
export const SEARCHED_BYTES_MAX: number = 16 * 1024;

/**
 * Whether `input` begins with a request for an event stream; undefined if its head is incomplete.
 * Such a request must get no error status, after which an EventSource would never reconnect.
 */
export function asksForEvents(input: Buffer): boolean | undefined {
  const headBytes = input.indexOf("\r\n\r\n");
  if (headBytes < 0) return input.length < SEARCHED_BYTES_MAX ? undefined : false;
  const head = input.toString("latin1", 0, headBytes);
  return /^\w+ \/(changes|p?subscribe)\b.*\r\naccept:[^\r]*text\/event-stream/is.test(head);
}
