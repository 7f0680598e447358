import { setTimeout } from "node:timers/promises";
import type { Bytes } from "../../src/base/bytes.ts";
import { utf8Decode } from "../../src/base/bytes.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import type { RespClient } from "../client/resp_client.ts";

/** The node refuses, or its copy is damaged. */
export class CopyError extends Error {
  override name = "CopyError";
}

/**
 * Waits for all that was written before on any node. Returns the server's reason if it has no
 * leader that answers: the latest writes may be missing then.
 */
export async function awaitWrites(client: RespClient): Promise<string | undefined> {
  const read = await client.call("EXISTS", "");
  return read instanceof ErrorReply ? utf8Decode(read.text) : undefined;
}

/**
 * The pieces of a copy that RAFT.BACKUP has made, `bytes` in all. After each of them it rests as long
 * as that took. Throws CopyError.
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
    // The node's other clients have the same loop, and often the same machine.
    await setTimeout(performance.now() - beganMs);
  }
  if (offset !== bytes) throw new CopyError("the node sent less than it has");
}

export function copyRefusal(reply: Reply): CopyError {
  const text = reply instanceof ErrorReply ? utf8Decode(reply.text) : "an unexpected reply";
  return new CopyError(`the server refuses RAFT.BACKUP: ${text}`);
}
