import { toBuffer } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { OpenSnapshot, SnapshotGivenUp, type SnapshotReader } from "./reader.ts";
import type { SnapshotInfo } from "./snapshot.ts";
import type { SnapshotUse, StateFile } from "./state_file.ts";

export interface SnapshotMakerOptions {
  readonly file: StateFile;
  readonly clock: Clock;
  /** Makes everything durable that is committed in state.db. */
  readonly sync: () => Promise<void>;
  /** Rejects if state.db is damaged. */
  readonly check: () => Promise<void>;
}

/** Makes snapshots of this node's state.db, and tracks those that are being read. */
export class SnapshotMaker {
  readonly #options: SnapshotMakerOptions;
  readonly #openSnapshots = new Map<OpenSnapshot, SnapshotUse>();
  #isStopped = false;

  constructor(options: SnapshotMakerOptions) {
    this.#options = options;
  }

  /** Whether a snapshot is being made or read. Then the -wal file cannot be reused, and grows. */
  get isActive(): boolean {
    return this.#openSnapshots.size > 0;
  }

  /**
   * Makes a snapshot of the last commit, and opens it. `configuration` has the members in hex, and
   * is used if the state has applied no membership change. Rejects with SnapshotGivenUp or a disk
   * error. Once the promise settles, no other thread is reading state.db for this call.
   */
  async make(configuration: string, use: SnapshotUse = "peer"): Promise<SnapshotReader> {
    const { file, clock, sync, check } = this.#options;
    const image = await file.openImage(use);
    const snapshot = new OpenSnapshot(image, () => this.#openSnapshots.delete(snapshot));
    this.#openSnapshots.set(snapshot, use);
    let verification: Promise<void> | undefined;
    try {
      if (this.#isStopped) throw new SnapshotGivenUp("the node stops");
      verification = check();
      verification.catch((error) => snapshot.giveUp(String(error)));
      await sync();
      await image.prepare();
      const sha256 = await snapshot.hash(clock);
      await verification;
      const { index, term } = image.applied;
      const members = toBuffer(image.applied.configuration).toString("hex") || configuration;
      snapshot.info = { index, term, configuration: members, bytes: image.bytes, sha256 };
      return snapshot.openReader();
    } catch (error) {
      snapshot.giveUp("it could not be made");
      await verification;
      throw error;
    }
  }

  /** Adds a reader to the newest open snapshot that is suitable. Undefined if there is none. */
  share(
    isSuitable: (info: SnapshotInfo) => boolean,
    use: SnapshotUse = "peer",
  ): SnapshotReader | undefined {
    const suitable = [...this.#openSnapshots.keys()].findLast((each) =>
      this.#openSnapshots.get(each) === use && each.info !== undefined && isSuitable(each.info)
    );
    return suitable?.openReader();
  }

  /** Releases all snapshots. Their readers throw SnapshotGivenUp with this reason. */
  giveUp(reason: string): void {
    for (const snapshot of this.#openSnapshots.keys()) snapshot.giveUp(reason);
  }

  /** Call it before state.db is closed permanently. */
  stop(): void {
    this.#isStopped = true;
    this.giveUp("the node stops");
  }
}
