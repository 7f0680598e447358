import { sleep } from "../../../base/clock.ts";
import { slotTest } from "../../../base/slots.ts";
import { ErrorReply, OK } from "../../../resp/reply.ts";
import { isInternal, tenantOf } from "../../../storage/databases.ts";
import { hasEnded, type HiddenSlots, type Move } from "../../../storage/metadata/shard_state.ts";
import { knowsAddresses, SCAN_PAGE } from "./copy_steps.ts";
import { MOVE_RETRY_MS, MoveAttempt, type MoveSource } from "./move_attempt.ts";
import type { ShardOptions } from "./options.ts";
import { step } from "./shard_command.ts";

/** On a leader: runs the steps that the state of its shard calls for. */
export class Mover {
  /** One move is copied at a time. */
  attempt: MoveAttempt | undefined;
  readonly #options: ShardOptions;
  readonly #source: MoveSource;
  readonly #runningJobs = new Set<string>();

  constructor(options: ShardOptions, source: MoveSource) {
    this.#options = options;
    this.#source = source;
  }

  /** Starts the work that is due. */
  review(): void {
    const { ops, calls, group, run, leadingTerm } = this.#options;
    if (leadingTerm() === 0) return;
    const { self, moves, hidden } = ops.shards.state;
    for (const move of moves) {
      if (calls.isDetached || move.source !== self || hasEnded(move)) continue;
      if (move.phase === "released") this.#startJob(move.name, () => this.#finishReleased(move));
      else this.#startJob("copy", () => this.#copy(move));
    }
    if (calls.isDetached && knowsAddresses(ops.shards.state)) {
      this.#startJob("detach", () => run(step("detach", group.identity.clusterId)));
    }
    const discarded = hidden.find(({ phase }) => phase === "discarded");
    if (discarded !== undefined) this.#startJob("purge", () => this.#purge(discarded));
  }

  /** Starts `work`, unless a job of this name is running. */
  #startJob(name: string, work: () => Promise<unknown>): void {
    if (this.#runningJobs.has(name)) return;
    const { clock, fatal } = this.#options;
    this.#runningJobs.add(name);
    work().then(() => sleep(clock, MOVE_RETRY_MS)).then(() => {
      this.#runningJobs.delete(name);
      this.review();
    }).catch(fatal);
  }

  async #copy(move: Move): Promise<void> {
    const attempt = await this.#options.run(
      step("start", { name: move.name, attempt: move.attempt }),
    );
    if (typeof attempt !== "number") return;
    const started = { ...move, attempt, attempts: move.attempts + 1 };
    this.attempt = new MoveAttempt(this.#options, started, this.#source);
    await this.attempt.run();
    this.attempt = undefined;
    this.review();
  }

  async #finishReleased(move: Move): Promise<void> {
    const { calls, run } = this.#options;
    const reply = await calls.call(move.target, step("own", move));
    if (!(reply instanceof ErrorReply)) await run(step("finish", move.attempt));
  }

  async #purge({ source, attempt, slots, counts, isUncounted }: HiddenSlots): Promise<void> {
    const { ops, run, clock, unwritten, leadingTerm } = this.#options;
    const isPurged = slotTest(slots);
    const databases = isUncounted
      ? ops.databases().filter((db) =>
        !isInternal(db) && ops.shards.hasSlotsAmong(tenantOf(db), slots)
      )
      : Object.keys(counts).map(Number);
    const hasMore = (db: number) => isUncounted || ops.shards.hiddenCount(db, "keys") > 0;
    for (const db of databases) {
      for (let before = Infinity; before !== 0 && hasMore(db);) {
        if (leadingTerm() === 0) return;
        const { next, found } = ops.raw.page(db, { ...SCAN_PAGE, before });
        const keys = found.map(({ key }) => key).filter((key) =>
          isPurged(ops.shards.slotOf(db, key))
        );
        if (keys.length > 0 && await run(step("purge", { source, attempt, db }, keys)) !== OK) {
          return;
        }
        await sleep(clock, unwritten().needsThrottling ? MOVE_RETRY_MS : 0);
        before = next;
      }
    }
    await run(step("purged", { source, attempt }));
  }
}
