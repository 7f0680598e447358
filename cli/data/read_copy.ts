import { setTimeout } from "node:timers/promises";
import type { Bytes } from "../../src/base/bytes.ts";
import { utf8Decode } from "../../src/base/bytes.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import type { RespClient } from "../client/resp_client.ts";
import { redirectOf } from "../client/shards/topology.ts";

/** Each waits a second for a leader. */
const STALE_ATTEMPTS = 5;

/** The node refuses, or its copy is damaged. */
export class CopyError extends Error {
  override name = "CopyError";
}

/**
 * Waits until the node has applied all earlier writes. Returns the server's error if no leader
 * responds, in which case the latest writes may be missing.
 */
export async function awaitWrites(client: RespClient): Promise<string | undefined> {
  // A node without a majority would close the connection after a linearizable read.
  await client.call("CLIENT", "CONSISTENCY", "stale", "1ms");
  for (let left = STALE_ATTEMPTS;; left--) {
    let read = await client.call("EXISTS", "");
    // Each shard answers a read without a key.
    if (redirectOf(read) !== undefined) read = await client.call("DBSIZE");
    if (!(read instanceof ErrorReply)) return undefined;
    if (left === 1 || !read.text.startsWith("STALE ")) return utf8Decode(read.text);
  }
}

/**
 * Yields the chunks of a RAFT.BACKUP copy, `bytes` in total. After each chunk it pauses for as long
 * as the chunk took. Throws CopyError.
 */
export async function* copyPieces(
  client: RespClient,
  id: Bytes,
  bytes: number,
): AsyncGenerator<Bytes> {
  let offset = 0;
  while (true) {
    const beganMs = performance.now();
    const piece = await client.call("RAFT.BACKUP", id, String(offset));
    if (typeof piece !== "string") throw copyRefusal(piece);
    offset += piece.length;
    if (piece === "") break;
    yield piece;
    // Leave time for the node's other clients, which share its event loop.
    await setTimeout(performance.now() - beganMs);
  }
  if (offset !== bytes) throw new CopyError("the node sent an incomplete copy");
}

export function copyRefusal(reply: Reply): CopyError {
  const text = reply instanceof ErrorReply ? utf8Decode(reply.text) : "an unexpected reply";
  return new CopyError(`the server refuses RAFT.BACKUP: ${text}`);
}
