import { setTimeout as sleep } from "node:timers/promises";
import type { Bytes } from "../../src/base/bytes.ts";
import { sizeText } from "../../src/base/size_text.ts";
import { SLOTS } from "../../src/base/slots.ts";
import { idOf } from "../../src/commands/discovery/endpoints.ts";
import { type ShardId, type ShardStatus, shortShardId } from "../../src/commands/shards_view.ts";
import { AnswerError } from "../admin/cluster_client.ts";
import {
  hasFailed,
  LIST_MIGRATIONS,
  type Migration,
  migrationsOf,
} from "../client/shards/each_shard.ts";
import { Progress } from "../data/progress.ts";
import { keyCount } from "../data/tally.ts";
import { type PlannedMove, planRebalance, planRemoval } from "./planner.ts";
import { moveText } from "./report.ts";
import { POLL_MS, retryTransient, type ShardAdmin, TransientError } from "./shard_admin.ts";
import { hasEachSlotOnce } from "../client/shards/topology.ts";

/**
 * Plans moves and runs them one at a time. All state is in the cluster: after an interruption the
 * running move ends by itself, and the next plan starts from its result.
 */
export class Rebalancer {
  readonly #admin: ShardAdmin;
  readonly #print: (line: string) => void;
  readonly #progress = new Progress({ isLogged: true });

  constructor(admin: ShardAdmin, print: (line: string) => void) {
    this.#admin = admin;
    this.#print = (line) => {
      this.#progress.clear();
      print(line);
    };
  }

  /** Makes the shards even, or empties `leaving`. Throws ConnectionError or AnswerError. */
  async run(
    { leaving, isDryRun = false }: Readonly<{ leaving?: ShardId; isDryRun?: boolean }> = {},
  ): Promise<PlannedMove[]> {
    try {
      const moves = await this.#plan(leaving);
      const total = moves.reduce((sum, { bytes }) => sum + bytes, 1); // Never 0: it is a divisor.
      let movedBytes = 0;
      this.#progress.beginPhase();
      for (const [at, move] of moves.entries()) {
        const position = `${at + 1}/${moves.length}`;
        const verb = isDryRun ? "would move" : "moving";
        this.#print(`${position} ${verb} ${moveText(move)} (${sizeText(move.bytes)})`);
        if (isDryRun) continue;
        await this.#move(move, (sentBytes) => {
          const bytes = movedBytes + Math.min(sentBytes, move.bytes);
          this.#progress.update(bytes / total, `move ${position}, ${sizeText(bytes)}`);
        });
        movedBytes += move.bytes;
      }
      if (!isDryRun) await this.#awaitCleanup();
      return moves;
    } finally {
      this.#progress.clear();
    }
  }

  async #plan(leaving?: ShardId): Promise<PlannedMove[]> {
    const layout = (shards: readonly ShardStatus[]): string =>
      shards.map(({ id, slots }) => `${id} ${slots}`).join();
    for (;;) {
      const shards = await this.#awaitIdle();
      const hasNothingToGive = leaving !== undefined &&
        !shards.some(({ id, slots }) => id === leaving && slots.length > 0);
      if (shards.length === 1 || hasNothingToGive) return [];
      const bytes = await this.#measureSlots(shards);
      // Start over if another client has moved slots, which may have been counted twice or not at
      // all.
      if (layout(await this.#awaitIdle()) !== layout(shards)) continue;
      return leaving === undefined
        ? planRebalance(shards, bytes)
        : planRemoval(shards, bytes, leaving);
    }
  }

  /** The shards, once all answer and no move runs. */
  async #awaitIdle(): Promise<readonly ShardStatus[]> {
    for (const announced = new Set<string>();; await sleep(POLL_MS)) {
      const shards = await retryTransient(() => this.#healthyShards());
      const [move] = shards.flatMap(({ moves = [] }) => moves);
      if (move === undefined) return shards;
      if (!announced.has(move.name)) this.#print(`waiting for the move of ${moveText(move)}`);
      announced.add(move.name);
      this.#progress.update(undefined, `${sizeText(move.sentBytes)} sent`);
    }
  }

  /** Throws TransientError unless all shards have a leader, and all slots an owner or a move. */
  async #healthyShards(): Promise<readonly ShardStatus[]> {
    const { shards } = await this.#admin.status();
    const down = shards.find(({ status }) => !status?.leader);
    if (down !== undefined) {
      this.#admin.leaveNode();
      throw new TransientError(
        `Shard ${shortShardId(down.id)} is down: ${down.error ?? "it has no leader"}. ` +
          "Start its nodes, and run the command again. If it is lost for good, run balsa shard " +
          (down.slots.length === 0 ? "remove" : "add --replace"),
      );
    }
    const isMoving = shards.some(({ moves = [] }) => moves.length > 0);
    if (isMoving || hasEachSlotOnce(shards.flatMap(({ slots }) => slots))) return shards;
    throw new TransientError("Not every slot has exactly one owner: see balsa status");
  }

  /** The bytes of each slot, in all databases and tenants. */
  async #measureSlots(shards: readonly ShardStatus[]): Promise<Float64Array> {
    const total = shards.reduce((sum, { keys = 0 }) => sum + keys, 1); // Never 0: it is a divisor.
    const bytes = new Float64Array(SLOTS);
    let keys = 0;
    await Promise.all(shards.map(async ({ id }) => {
      let cursor: Bytes = "0";
      do {
        const page = await retryTransient(() =>
          this.#admin.callShard(id, ["RAFT.SHARD", "SIZES", cursor])
        );
        const [next, sizes] = page as [Bytes, number[]];
        // Three numbers for each slot: the slot, its keys and its bytes.
        for (let at = 0; at < sizes.length; at += 3) {
          keys += sizes[at + 1];
          bytes[sizes[at]] += sizes[at + 2];
        }
        this.#progress.update(keys / total, `${keyCount(keys)} measured`);
        cursor = next;
      } while (cursor !== "0");
    }));
    return bytes;
  }

  async #move(move: PlannedMove, onProgress: (bytes: number) => void): Promise<void> {
    const earlier = await retryTransient(() =>
      this.#healthyShards().then(() => this.#migrationsOf(move))
    );
    // The source also lists ended migrations of the same slots. Do not mistake one for this move.
    const ended = earlier.filter((each) => each.phase === "success" || hasFailed(each));
    const findMigration = async (): Promise<Migration | undefined> =>
      (await this.#migrationsOf(move)).find(({ name }) => !ended.some((old) => old.name === name));
    for (;; await sleep(POLL_MS)) {
      const migration = await retryTransient(async () => {
        const shards = await this.#healthyShards();
        onProgress(shards.find(({ id }) => id === move.source)?.moves?.[0]?.sentBytes ?? 0);
        const existing = await findMigration();
        if (existing !== undefined) return existing;
        // After an error, an earlier request without an answer may have been carried out meanwhile.
        const findOrThrow = async (error: unknown) =>
          await findMigration() ?? Promise.reject(error);
        return await this.#startMigration(move, shards).then(findMigration, findOrThrow);
      });
      if (migration?.phase === "success") return;
      if (migration === undefined || !hasFailed(migration)) continue;
      const { phase, message } = migration;
      const outcome = phase === "failed" ? `has failed: ${message}` : "was cancelled";
      throw new AnswerError(
        `The move of ${moveText(move)} ${outcome}. These slots stay where they were; ` +
          "running the command again continues",
      );
    }
  }

  async #startMigration(
    { source, target, slots }: PlannedMove,
    shards: readonly ShardStatus[],
  ): Promise<void> {
    const status = shards.find(({ id }) => id === target)?.status;
    if (status === undefined) throw new AnswerError(`Shard ${shortShardId(target)} was removed`);
    const args = ["SLOTSRANGE", ...slots.flat().map(String), "NODE", idOf(status, status.leader)];
    await this.#admin.callShard(source, ["CLUSTER", "MIGRATESLOTS", ...args]).catch((error) => {
      // Retry, because the source learns of a new node only from the target's next report.
      throw /^ERR Unknown node/.test(error.message) ? new TransientError(error.message) : error;
    });
  }

  /** The migrations of the source that equal `move`. */
  async #migrationsOf({ source, target, slots }: PlannedMove): Promise<Migration[]> {
    // After a read, the node has applied all that its shard has committed.
    await this.#admin.callShard(source, ["DBSIZE"]);
    const wanted = slots.map((range) => range.join("-")).join(" ");
    return migrationsOf(await this.#admin.callShard(source, LIST_MIGRATIONS))
      .filter(({ ranges, targetNode }) =>
        ranges === wanted && shortShardId(targetNode) === shortShardId(target)
      );
  }

  async #awaitCleanup(): Promise<void> {
    while ((await this.#awaitIdle()).some(({ isPurging }) => isPurging)) {
      this.#progress.update(undefined, "deleting the moved keys at their source");
      await sleep(POLL_MS);
    }
    await this.#admin.awaitAgreement();
  }
}
