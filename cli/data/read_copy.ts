import type { Bytes } from "../../src/base/bytes.ts";
import { utf8Decode } from "../../src/base/bytes.ts";
import type { SlotRange } from "../../src/base/slots.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import type { RespClient } from "../client/resp_client.ts";
import { redirectOf } from "../client/shards/topology.ts";

/** The attempts of the read in `awaitWrites`. Each waits a second for a leader. */
const STALE_ATTEMPTS = 5;
/**
 * How many chunks of 64 KiB are requested ahead. A distant node needs many to fill the link. A
 * nearby node gets few, because its other clients wait while it answers these requests.
 */
const READ_AHEAD = { min: 4, perRoundTripMs: 2, max: 128 } as const;

/** The node refuses, or its copy is damaged. */
export class CopyError extends Error {
  override name = "CopyError";
}

/** Warns of a defect of the copy if the setting `flag` is on. Otherwise throws CopyError. */
export function acceptDefect<Flag extends string>(
  settings: Readonly<Record<NoInfer<Flag>, boolean>>,
  flag: Flag,
  defect: string,
): void {
  if (!settings[flag]) throw new CopyError(`${defect}. --${flag} accepts that`);
  console.error(`balsa: warning: ${defect}`);
}

/**
 * Throws CopyError if several shards have slots of one tenant, unless the settings accept that.
 * `tenants`: for each tenant, its slots on each shard.
 */
export function acceptShards(
  tenants: readonly (readonly (readonly SlotRange[])[])[],
  settings: { readonly "allow-non-atomic": boolean },
): void {
  if (tenants.every((shards) => shards.filter((slots) => slots.length > 0).length < 2)) return;
  acceptDefect(settings, "allow-non-atomic", "the shards are copied at different moments");
}

/**
 * Waits until the node has applied all earlier writes. Throws CopyError if no leader confirms that,
 * unless the settings accept a stale copy.
 */
export async function awaitWrites(
  client: RespClient,
  settings: { readonly "allow-stale": boolean },
): Promise<void> {
  // Use a read that is at most 1 ms stale, because a node without a majority would close the
  // connection after a linearizable read.
  await client.call("CLIENT", "CONSISTENCY", "stale", "1ms");
  for (let attemptsLeft = STALE_ATTEMPTS;; attemptsLeft--) {
    let reply = await client.call("EXISTS", "");
    // If the key belongs to another shard, use a read without a key, which every shard answers.
    if (redirectOf(reply) !== undefined) reply = await client.call("DBSIZE");
    if (!(reply instanceof ErrorReply)) return;
    if (attemptsLeft > 1 && reply.text.startsWith("STALE ")) continue;
    const reason = utf8Decode(reply.text);
    const defect =
      `the latest writes may be missing, as no leader confirms this node's data (${reason})`;
    return acceptDefect(settings, "allow-stale", defect);
  }
}

/** Yields the chunks of a RAFT.BACKUP copy, `bytes` in total. Throws CopyError. */
export async function* copyChunks(
  client: Pick<RespClient, "call">,
  id: Bytes,
  bytes: number,
): AsyncGenerator<Bytes> {
  let roundTripMs = Infinity;
  const read = async (offset: number, expectedBytes?: number): Promise<Bytes> => {
    const startMs = performance.now();
    const chunk = await client.call("RAFT.BACKUP", id, String(offset));
    roundTripMs = Math.min(roundTripMs, performance.now() - startMs);
    if (typeof chunk !== "string") throw copyRefusal(chunk);
    const fits = chunk !== "" && offset + chunk.length <= bytes;
    if (expectedBytes === undefined ? fits : chunk.length === expectedBytes) return chunk;
    throw new CopyError("the node sent an incomplete copy");
  };
  // The first chunk may be a header. The second has the size of all others except the last.
  let offset = 0;
  let chunkBytes = 0;
  for (let left = 2; left > 0 && offset < bytes; left--) {
    const chunk = await read(offset);
    chunkBytes = chunk.length;
    offset += chunkBytes;
    yield chunk;
  }
  const pendingChunks: Promise<Bytes>[] = [];
  while (offset < bytes || pendingChunks.length > 0) {
    const { min, max, perRoundTripMs } = READ_AHEAD;
    const readAhead = Math.min(max, min + Math.floor(roundTripMs * perRoundTripMs));
    for (; offset < bytes && pendingChunks.length < readAhead; offset += chunkBytes) {
      const chunk = read(offset, Math.min(chunkBytes, bytes - offset));
      chunk.catch(() => {}); // It is awaited below.
      pendingChunks.push(chunk);
    }
    yield await pendingChunks.shift()!;
  }
  // A read at the end of the copy closes it on the node.
  await read(bytes, 0);
}

export function copyRefusal(reply: Reply): CopyError {
  const text = reply instanceof ErrorReply ? utf8Decode(reply.text) : "an unexpected reply";
  return new CopyError(`the server refuses RAFT.BACKUP: ${text}`);
}
