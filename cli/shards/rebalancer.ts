import { tenantsText } from "../../src/server/features/shards/problems.ts";
import { setTimeout as sleep } from "node:timers/promises";
import { type Bytes, utf8Decode } from "../../src/base/bytes.ts";
import { sizeText } from "../../src/base/size_text.ts";
import { countSlots, hasSlot, type SlotRange, SLOTS } from "../../src/base/slots.ts";
import type { Move, ShardId, ShardsStatus } from "../../src/commands/shards_view.ts";
import { allSlots, blockOfSlot, shortShardId } from "../../src/base/placement.ts";
import { AnswerError } from "../admin/cluster_client.ts";
import { hasFailed } from "../client/shards/each_shard.ts";
import { hasEachSlotOnce } from "../client/shards/topology.ts";
import { Progress } from "../data/progress.ts";
import { keyCount } from "../data/tally.ts";
import type { PlannedMove } from "./planner.ts";
import { moveText } from "./report.ts";
import { POLL_MS, retryTransient, type ShardAdmin, TransientError } from "./shard_admin.ts";
import { allSlotsOf, type Layout, planMoves, tenantsIn } from "./tenant_plan.ts";

const NO_OWNER = "Not every slot has exactly one owner: see balsa status";

export interface RebalanceOptions {
  /** The shard to empty. */
  readonly leaving?: ShardId;
  /** The only block whose slots may move. */
  readonly block?: number;
  readonly isDryRun?: boolean;
  /** For a dry run: plans as if the default tenant were spread. */
  readonly assumesSpreadDefault?: boolean;
}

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
  async run(options: RebalanceOptions = {}): Promise<PlannedMove[]> {
    try {
      const { moves, layout } = await this.#plan(options);
      refuseFollowers(layout, moves);
      const total = moves.reduce((sum, { bytes }) => sum + bytes, 1); // Never 0: it is a divisor.
      let movedBytes = 0;
      this.#progress.beginPhase();
      for (const [at, move] of moves.entries()) {
        const position = `${at + 1}/${moves.length}`;
        const verb = options.isDryRun ? "would move" : "moving";
        this.#print(`${position} ${verb} ${moveText(move, layout)} (${sizeText(move.bytes)})`);
        if (options.isDryRun) continue;
        await this.#move(move, (sentBytes) => {
          const bytes = movedBytes + Math.min(sentBytes, move.bytes);
          this.#progress.update(bytes / total, `move ${position}, ${sizeText(bytes)}`);
        });
        movedBytes += move.bytes;
      }
      if (!options.isDryRun) await this.#awaitCleanup();
      return moves;
    } finally {
      this.#progress.clear();
    }
  }

  /** Moves the slots of a whole tenant. Only their owner and `target` need to be up. */
  async moveTo(target: ShardId, slots: SlotRange): Promise<void> {
    try {
      const source = await retryTransient(async () => {
        const { shards } = await this.#admin.status();
        const owner = shards.find((each) => hasSlot(allSlotsOf(each), slots[0]));
        if (owner === undefined) throw new TransientError(NO_OWNER);
        return owner.id;
      });
      if (source === target) return;
      const move = { source, target, slots: [slots], bytes: 0 };
      await this.#move(
        move,
        (bytes) => this.#progress.update(undefined, `${sizeText(bytes)} sent`),
      );
    } finally {
      this.#progress.clear();
    }
  }

  async #plan(
    { leaving, block, assumesSpreadDefault }: RebalanceOptions,
  ): Promise<{ moves: PlannedMove[]; layout: Layout }> {
    const summary = ({ shards, placement }: Layout): string =>
      `${shards.map((each) => `${each.id} ${allSlotsOf(each)}`)} ${placement?.spread}`;
    for (;;) {
      const status = await this.#awaitIdle();
      const { shards, placement } = status;
      const hasNothingToGive = leaving !== undefined &&
        !shards.some((each) => each.id === leaving && allSlotsOf(each).length > 0);
      if (shards.length === 1 || hasNothingToGive) return { moves: [], layout: status };
      const bytes = await this.#measureSlots(status);
      // Start over if another client has moved slots, which may have been counted twice or not at
      // all.
      if (summary(await this.#awaitIdle()) !== summary(status)) continue;
      const layout = assumesSpreadDefault
        ? { ...status, placement: { ...placement!, spread: [0, ...placement!.spread] } }
        : status;
      const moves = planMoves(layout, assumesSpreadDefault ? evenedOut(bytes) : bytes, leaving)
        .filter(({ slots: [[first]] }) => block === undefined || blockOfSlot(first) === block);
      return { moves, layout };
    }
  }

  /** The status, once all shards answer and no move runs. */
  async #awaitIdle(): Promise<ShardsStatus> {
    for (const announced = new Set<string>();; await sleep(POLL_MS)) {
      const status = await retryTransient(() => this.#healthyStatus());
      const [move] = status.shards.flatMap(({ moves = [] }) => moves);
      if (move === undefined) return status;
      if (!announced.has(move.name)) {
        this.#print(`waiting for the move of ${moveText(move, status)}`);
      }
      announced.add(move.name);
      this.#progress.update(undefined, `${sizeText(move.sentBytes)} sent`);
    }
  }

  /**
   * Throws TransientError unless the `needed` shards have a leader. By default, all shards are needed,
   * and all slots must have an owner or a move.
   */
  async #healthyStatus(needed?: readonly ShardId[]): Promise<ShardsStatus> {
    const all = await this.#admin.status();
    const { shards, placement } = all;
    const down = shards.find(({ id, status }) => !status?.leader && needed?.includes(id) !== false);
    if (down !== undefined) {
      this.#admin.leaveNode();
      throw new TransientError(
        `Shard ${shortShardId(down.id)} is down: ${down.error ?? "it has no leader"}. ` +
          "Start its nodes, and run the command again. If it is lost for good, run balsa shard " +
          (allSlotsOf(down).length === 0 ? "remove" : "add --replace"),
      );
    }
    const isMoving = shards.some(({ moves = [] }) => moves.length > 0);
    const isCovered = shards.length === 1 ||
      hasEachSlotOnce(shards.flatMap(allSlotsOf), countSlots([allSlots(placement)]));
    if (needed !== undefined || isMoving || isCovered) return all;
    throw new TransientError(NO_OWNER);
  }

  /** The bytes of each slot, in all databases and tenants. */
  async #measureSlots({ shards }: Layout): Promise<Map<number, number>> {
    const total = shards.reduce((sum, { keys = 0 }) => sum + keys, 1); // Never 0: it is a divisor.
    const bytes = new Map<number, number>();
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
          bytes.set(sizes[at], (bytes.get(sizes[at]) ?? 0) + sizes[at + 2]);
        }
        this.#progress.update(keys / total, `${keyCount(keys)} measured`);
        cursor = next;
      } while (cursor !== "0");
    }));
    return bytes;
  }

  async #move(move: PlannedMove, onProgress: (bytes: number) => void): Promise<void> {
    const needed = [move.source, move.target];
    let layout: Layout | undefined;
    const earlier = await retryTransient(() =>
      this.#healthyStatus(needed).then(() => this.#movesLike(move))
    );
    // The source also lists ended moves of the same slots. Do not mistake one for this move.
    const ended = earlier.filter((each) => each.phase === "success" || hasFailed(each));
    const findMove = async (): Promise<Move | undefined> =>
      (await this.#movesLike(move)).find(({ name }) => !ended.some((old) => old.name === name));
    for (;; await sleep(POLL_MS)) {
      const found = await retryTransient(async () => {
        const { shards } = layout = await this.#healthyStatus(needed);
        onProgress(shards.find(({ id }) => id === move.source)?.moves?.[0]?.sentBytes ?? 0);
        const existing = await findMove();
        if (existing !== undefined) return existing;
        // After an error, an earlier request without an answer may have been carried out meanwhile.
        const findOrThrow = async (error: unknown) => await findMove() ?? Promise.reject(error);
        const request = ["RAFT.SHARD", "MOVE", move.target, ...move.slots.flat().map(String)];
        return await this.#admin.callShard(move.source, request).then(findMove, findOrThrow);
      });
      if (found?.phase === "success") return;
      if (found === undefined || !hasFailed(found)) continue;
      const outcome = found.phase === "failed"
        ? `has failed: ${utf8Decode(found.message)}`
        : "was cancelled";
      throw new AnswerError(
        `The move of ${moveText(move, layout!)} ${outcome}. These slots stay where they were; ` +
          "running the command again continues",
      );
    }
  }

  /** The source's running and recent moves that equal `move`. */
  async #movesLike({ source, target, slots }: PlannedMove): Promise<Move[]> {
    // After a read, the node has applied all that its shard has committed.
    await this.#admin.callShard(source, ["DBSIZE"]);
    const json = await this.#admin.callShard(source, ["RAFT.SHARD", "MOVES"]);
    const moves: Move[] = JSON.parse(utf8Decode(String(json)));
    return moves.filter((each) => each.target === target && `${each.slots}` === `${slots}`);
  }

  async #awaitCleanup(): Promise<void> {
    while ((await this.#awaitIdle()).shards.some(({ isPurging }) => isPurging)) {
      this.#progress.update(undefined, "deleting the moved keys at their source");
      await sleep(POLL_MS);
    }
    await this.#admin.awaitAgreement();
  }
}

/** Throws before the first move if a later one would fail. */
function refuseFollowers(layout: Layout, moves: readonly PlannedMove[]): void {
  const following = layout.shards.flatMap(({ followingTenants = [] }) => followingTenants);
  const names = tenantsIn(layout, moves.flatMap(({ slots }) => slots)).map(({ name }) => name)
    .filter((name) => following.includes(name));
  if (names.length === 0) return;
  throw new AnswerError(
    `A tenant that follows another server cannot move: first run REPLICAOF NO ONE in ${
      tenantsText(names)
    }`,
  );
}

/** Divides the size of the whole default tenant evenly among its slots, as an estimate. */
function evenedOut(bytes: ReadonlyMap<number, number>): Map<number, number> {
  const share = (bytes.get(0) ?? 0) / SLOTS;
  return new Map([...bytes, ...Array.from({ length: SLOTS }, (_, slot) => [slot, share] as const)]);
}
