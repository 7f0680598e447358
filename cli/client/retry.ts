import { setTimeout as sleep } from "node:timers/promises";
import type { Bytes } from "../../src/base/bytes.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import type { Pipeline } from "./resp_client.ts";

export const RETRY_MS = 250;
export const RETRIES_MAX = 240;

/** Whether a command had no effect because the server is busy, or a tenant is at a limit. */
function isBusy(reply: Reply): boolean {
  return reply instanceof ErrorReply && /^(EXECABORT .*)?BUSY /.test(reply.text);
}

/** Sends idempotent requests, and repeats them until none gets BUSY. Returns the last reply. */
export async function retryIfBusy(
  client: Pipeline,
  requests: readonly (readonly Bytes[])[],
): Promise<Reply> {
  for (let retry = 0;; retry++) {
    const replies = await client.callAll(requests);
    const busy = replies.find(isBusy);
    if (busy === undefined || retry === RETRIES_MAX) return busy ?? replies[replies.length - 1];
    // Wait at most a second, because a tenant's max-rate allowance has refilled by then.
    await sleep(Math.min(1000, RETRY_MS * (retry + 1)));
  }
}

/** The fields of a section of INFO; none if the server refuses it. */
export async function readInfo(
  client: Pipeline,
  section: string,
): Promise<Readonly<Partial<Record<string, Bytes>>>> {
  const lines = String(await retryIfBusy(client, [["INFO", section]])).matchAll(/^(\w+):(.*)$/gm);
  return Object.fromEntries(Array.from(lines, ([, name, value]) => [name, value]));
}
