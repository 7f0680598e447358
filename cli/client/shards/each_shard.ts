import { setTimeout as sleep } from "node:timers/promises";
import { pushAll } from "../../../src/base/arrays.ts";
import { utf8Decode } from "../../../src/base/bytes.ts";
import { countSlots, type SlotRange, SLOTS } from "../../../src/base/slots.ts";
import { allSlots } from "../../../src/base/placement.ts";
import type { Move, ShardsStatus } from "../../../src/commands/shards_view.ts";
import { ErrorReply, type Reply } from "../../../src/resp/reply.ts";
import { fieldsOf } from "../reply_fields.ts";
import { ConnectionError, type RespClient } from "../resp_client.ts";
import { RETRIES_MAX, RETRY_MS, retryIfBusy } from "../retry.ts";
import type { ShardClients } from "./shard_clients.ts";
import { hasEachSlotOnce, isSharded, isSpread, listShards } from "./topology.ts";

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
  /** The number of slots that all shards have together. */
  readonly slotCount: number;
}

/** Reads the keys of one shard. `checkSlots` throws if its slots have changed since the start. */
export type ShardReader = (client: RespClient, checkSlots: () => Promise<void>) => Promise<void>;

/**
 * Reads the shards one after the other, and closes `clients`. Waits up to a minute for each shard's
 * running moves. Throws ConnectionError unless every slot was read exactly once, from its owner.
 * `scope`: whether the reader needs the slots of the client's tenant, or those of all tenants.
 */
export async function readEachShard(
  clients: ShardClients,
  read: ShardReader,
  scope: "tenant" | "cluster" = "tenant",
): Promise<void> {
  const readOwnership = scope === "tenant" ? ownershipInTenant : ownershipInCluster;
  const coveredSlots: SlotRange[] = [];
  let slotCount = SLOTS;
  try {
    // Shards without slots come last, because they are needed only if they have just got slots.
    for (const { name } of clients.shards.toSorted((a, b) => b.slots.length - a.slots.length)) {
      if (hasEachSlotOnce(coveredSlots, slotCount)) break;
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
      slotCount = initial.slotCount;
    }
  } finally {
    clients.close();
  }
  if (!hasEachSlotOnce(coveredSlots, slotCount)) throw new ConnectionError(SLOTS_MOVED);
}

/** Call it after reading a whole tenant on one connection. Throws ConnectionError. */
export async function throwIfSpread(client: RespClient): Promise<void> {
  if (await isSharded(client) && await isSpread(client)) throw new ConnectionError(SLOTS_MOVED);
}

async function ownershipInTenant(client: RespClient): Promise<Ownership> {
  const moves = migrationsOf(await retryIfBusy(client, [LIST_MIGRATIONS]));
  const [{ slots }] = await listShards(client);
  return ownership(slots, moves, SLOTS);
}

async function ownershipInCluster(client: RespClient): Promise<Ownership> {
  const { self, shards, placement } = await shardJson<ShardsStatus>(client, "STATUS");
  if (placement === undefined) return await ownershipInTenant(client);
  const { allSlots: slots = [] } = shards.find(({ id }) => id === self) ?? {};
  const moves = await shardJson<Move[]>(client, "MOVES");
  return ownership(slots, moves, countSlots([allSlots(placement)]));
}

/** The reply of a subcommand of RAFT.SHARD. Throws ConnectionError. */
export async function shardJson<Value>(client: RespClient, subcommand: string): Promise<Value> {
  const reply = await retryIfBusy(client, [["RAFT.SHARD", subcommand]]);
  if (!(reply instanceof ErrorReply)) return JSON.parse(utf8Decode(String(reply)));
  throw new ConnectionError(`Cannot find the shards of all tenants: ${utf8Decode(reply.text)}`);
}

function ownership(
  slots: readonly SlotRange[],
  moves: readonly Pick<Move, "name" | "phase">[],
  slotCount: number,
): Ownership {
  const finished = moves.filter(({ phase }) => phase === "success").map(({ name }) => name);
  const isMoving = moves.some((move) => move.phase !== "success" && !hasFailed(move));
  return { slots, version: `${slots} ${finished}`, isMoving, slotCount };
}

const LIST_MIGRATIONS = ["CLUSTER", "GETSLOTMIGRATIONS"] as const;

/** Parses the reply to LIST_MIGRATIONS. A user without that permission sees none. */
function migrationsOf(reply: Reply): Pick<Move, "name" | "phase">[] {
  return (Array.isArray(reply) ? reply : []).map(fieldsOf).map((fields) => ({
    name: String(fields.get("name")),
    phase: fields.get("state") as Move["phase"],
  }));
}

export function hasFailed({ phase }: Pick<Move, "phase">): boolean {
  return phase === "failed" || phase === "cancelled";
}
