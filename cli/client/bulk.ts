import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { type Bytes, fromUint8Array, toBuffer } from "../../src/base/bytes.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import { UsageError } from "../usage_error.ts";
import type { CliSession } from "./session.ts";
import { asUtf8 } from "../../src/base/decode_text.ts";
import type { RespClient } from "./resp_client.ts";
import { messageOf } from "../../src/base/errors.ts";

/** Writes all keys that match a pattern, one per line, in the order of SCAN. */
export function scanKeys(session: CliSession, pattern: Bytes, count: number): Promise<boolean> {
  return scanPages(session, { pattern, count }, (keys) => {
    for (const key of keys) session.show(key);
  });
}

/** Passes each page of SCAN to `take`. Ends at an error of either, writes it, and returns false. */
export function scanPages(
  session: CliSession,
  { pattern, count }: { readonly pattern: Bytes; readonly count: number },
  take: (keys: readonly Bytes[], client: RespClient) => Promise<Reply | undefined> | undefined,
): Promise<boolean> {
  return session.readAll(async (client) => {
    let cursor: Bytes = "0";
    do {
      const page = await client.call("SCAN", cursor, "MATCH", pattern, "COUNT", `${count}`);
      const isPage = Array.isArray(page) && typeof page[0] === "string";
      const error = isPage ? await take(page[1], client) : page;
      if (error !== undefined) {
        session.show(error);
        return false;
      }
      [cursor] = page as Bytes[];
    } while (cursor !== "0");
    return true;
  });
}

/** Returns the `EVAL` command for a script file. A comma separates keys from arguments. */
export function evalCommand(path: string, words: readonly Bytes[]): Bytes[] {
  let script: Bytes;
  try {
    script = fromUint8Array(asUtf8(readFileSync(path)));
  } catch (error) {
    throw new UsageError(`--eval: cannot read ${path}: ${messageOf(error)}`);
  }
  const comma = words.indexOf(",");
  const keys = comma < 0 ? words : words.slice(0, comma);
  return ["EVAL", script, String(keys.length), ...keys, ...words.slice(keys.length + 1)];
}

/**
 * Sends requests in RESP from `input`, without waiting for replies. Prints the errors and the
 * number of replies.
 */
export async function pipeRequests(
  session: CliSession,
  input: AsyncIterable<Uint8Array>,
): Promise<boolean> {
  await session.noteOneShard("--pipe");
  const client = await session.connect();
  const last = randomUUID();
  const finished = Promise.withResolvers<void>();
  let replies = 0;
  let errors = 0;
  client.onMessage = (reply) => {
    if (reply === last) return finished.resolve();
    replies++;
    if (!(reply instanceof ErrorReply)) return;
    errors++;
    session.write(`${reply.text}\n`);
  };
  for await (const chunk of input) await client.send(chunk);
  // The input's last line may have no line ending. The server ignores an empty line.
  await client.send(toBuffer(`\r\n*2\r\n$4\r\nECHO\r\n$${last.length}\r\n${last}\r\n`));
  await Promise.race([finished.promise, client.closed.then(() => client.call("PING"))]);
  session.write(`errors: ${errors}, replies: ${replies}\n`);
  return errors === 0;
}
