import { setTimeout as sleep } from "node:timers/promises";
import { pushAll } from "../../../src/base/arrays.ts";
import { utf8Decode } from "../../../src/base/bytes.ts";
import type { SlotRange } from "../../../src/base/slots.ts";
import type { Move } from "../../../src/commands/shards_view.ts";
import type { Reply } from "../../../src/resp/reply.ts";
import { fieldsOf } from "../reply_fields.ts";
import { ConnectionError, type RespClient } from "../resp_client.ts";
import { RETRIES_MAX, RETRY_MS, retryIfBusy } from "../retry.ts";
import type { ShardClients } from "./shard_clients.ts";
import { hasEachSlotOnce, listShards } from "./topology.ts";

const SLOTS_MOVED =
  "Slots have moved between shards meanwhile, so keys may be missing or repeated: " +
  "run the command again when balsa shard list shows no move";

/** What a shard says about its own slots. */
interface Ownership {
  readonly slots: readonly SlotRange[];
  /**
   * Changes whenever the slots do. If the user may list migrations, it also changes when slots move
   * away and back.
   */
  readonly version: string;
  readonly isMoving: boolean;
}

/** Reads the keys of one shard. `checkSlots` throws if its slots have changed since the start. */
export type ShardReader = (client: RespClient, checkSlots: () => Promise<void>) => Promise<void>;

/**
 * Reads the shards one after the other, and closes `clients`. Waits up to a minute for each shard's
 * running moves. Throws ConnectionError unless every slot was read exactly once, from its owner.
 */
export async function readEachShard(clients: ShardClients, read: ShardReader): Promise<void> {
  const coveredSlots: SlotRange[] = [];
  try {
    // Shards without slots come last, because they are needed only if they have just got slots.
    for (const { name } of clients.shards.toSorted((a, b) => b.slots.length - a.slots.length)) {
      if (hasEachSlotOnce(coveredSlots)) break;
      const client = await clients.to(name);
      let initial = await readOwnership(client);
      for (let retry = 0; initial.isMoving && retry < RETRIES_MAX; retry++) {
        await sleep(RETRY_MS);
        initial = await readOwnership(client);
      }
      const checkSlots = async (): Promise<void> => {
        if ((await readOwnership(client)).version !== initial.version) {
          throw new ConnectionError(SLOTS_MOVED);
        }
      };
      // Check even after a failed read, because a move is the more useful error.
      if (initial.slots.length > 0) await read(client, checkSlots).finally(checkSlots);
      pushAll(coveredSlots, initial.slots);
    }
  } finally {
    clients.close();
  }
  if (!hasEachSlotOnce(coveredSlots)) throw new ConnectionError(SLOTS_MOVED);
}

async function readOwnership(client: RespClient): Promise<Ownership> {
  const moves = migrationsOf(await retryIfBusy(client, [LIST_MIGRATIONS])).filter((move) =>
    !hasFailed(move)
  );
  const [{ slots }] = await listShards(client);
  const finished = moves.filter(({ phase }) => phase === "success").map(({ name }) => name);
  return { slots, version: `${slots} ${finished}`, isMoving: finished.length < moves.length };
}

export const LIST_MIGRATIONS = ["CLUSTER", "GETSLOTMIGRATIONS"] as const;

/** A running or recent move from or to a shard. */
export interface Migration extends Pick<Move, "name" | "phase" | "message"> {
  /** As "0-99 200-200". */
  readonly ranges: string;
  readonly targetNode: string;
}

/** Parses the reply to LIST_MIGRATIONS. A user without that permission sees none. */
export function migrationsOf(reply: Reply): Migration[] {
  return (Array.isArray(reply) ? reply : []).map(fieldsOf).map((fields) => ({
    name: String(fields.get("name")),
    phase: fields.get("state") as Move["phase"],
    message: utf8Decode(String(fields.get("message"))),
    ranges: String(fields.get("slot_ranges")),
    targetNode: String(fields.get("target_node")),
  }));
}

export function hasFailed({ phase }: Migration): boolean {
  return phase === "failed" || phase === "cancelled";
}
