import { Prng } from "../base/prng.ts";
import { installCopy } from "../node/restores/new_directory.ts";
import type { BackupObjects } from "../node/backups/objects.ts";
import { Replay } from "../node/restores/replay.ts";
import { type Plan, restorePlans } from "../node/restores/selection.ts";
import type { BackupConfig } from "../server/config.ts";
import { openNodeStorage } from "../server/node_storage.ts";
import type { SqliteDriver } from "../storage/sqlite/types.ts";
import { findUnrestorable, latestIndex } from "./invariants/backups.ts";
import { keyedObjects, MemoryStore } from "./nodes/backup_store.ts";
import { MemoryMachine, RealMachine } from "./nodes/machine.ts";
import { plantDefect, type SimNode } from "./nodes/node.ts";
import { Process } from "./process.ts";
import { findWrongKey } from "./oracle/keys.ts";
import type { World } from "./world.ts";
import { NO_LOG } from "./observe.ts";
import type { AcceptanceOptions } from "./acceptance.ts";

/** The share of seeds whose clusters are backed up. */
const BACKUP_SHARE = 0.3;
const ANSWER_MS_MAX = 300;
const LATE_MS_MAX = 4000;
/** A failed attempt may have delayed the next one by half a minute. */
const RETRY_MS_MAX = 30_000;
const VERIFY_MS = RETRY_MS_MAX + 60_000;
const CHECK_MS = 700;
/** A leader lists the location after 15 intervals. Clocks drift, and requests take time. */
const AUDIT_INTERVALS = 25;
const AUDIT_REQUESTS_MS = 10 * ANSWER_MS_MAX;
/** The encryption keys that nodes may start with. */
const ENCRYPTION_KEYS = [1, 2, 3];
/** A fault that is listed more often happens more often. */
const FAULTS = [
  "outage",
  "outage",
  "new key",
  "new key",
  "all lost",
  "one lost",
  "one lost",
  "one lost",
] as const;
const OUTAGE_MS_MAX = 5000;

/**
 * Where a simulated cluster is backed up to. Requests fail or arrive late, the location has outages
 * and loses objects, and nodes start with other encryption keys.
 */
export class SimBackups {
  readonly config: BackupConfig;
  /** How often a request fails, and how often there is another fault; 0 when all is healed. */
  #failShare: number;
  #faultShare: number;
  #outageEndMs = 0;
  #encryptionKey = ENCRYPTION_KEYS[0];
  /** Leaders up to this term may not know of the latest change to the location. */
  #disturbedTerm = 0;
  readonly #store = new MemoryStore();
  readonly #world: World;
  readonly #random: Prng;
  /** Whether the machines have real files. SQLite in memory cannot open such a copy. */
  readonly #isOnFiles: boolean;

  private constructor(world: World, random: Prng, isOnFiles: boolean) {
    this.#world = world;
    this.#isOnFiles = isOnFiles;
    this.#random = random;
    this.#failShare = random.next() < 0.5 ? 0 : random.next() * 0.4;
    this.#faultShare = random.next() < 0.4 ? 0 : random.next() * 0.3;
    this.config = {
      url: "",
      keep: [{ count: 1 + random.below(20), periodMs: 1000 }, { count: 2, periodMs: 4000 }],
      snapshotEveryMs: 500 + random.below(6000),
      logEveryMs: 100 + random.below(500),
    };
    world.scheduler.after(CHECK_MS, () => this.#step());
  }

  /** Undefined for most seeds. */
  static draw(world: World, seed: number, isOnFiles: boolean): SimBackups | undefined {
    const random = new Prng(seed ^ 0x3c6ef372);
    return random.next() < BACKUP_SHARE ? new SimBackups(world, random, isOnFiles) : undefined;
  }

  /** The objects as a process accesses them. A sent request arrives even if the process dies. */
  objectsFor(process: Process): BackupObjects {
    const store = this.#store.through((run) =>
      this.#request(process, () => this.#watchNewChains(process, run))
    );
    return keyedObjects(store, [this.#encryptionKey]);
  }

  /** Checks the invariants of the location as it is now, and then may cause a fault. */
  #step(): void {
    const { scheduler, oracle } = this.#world;
    const random = this.#random;
    this.#checkInvariants().catch((error) => oracle.violate("a backup can be read", String(error)));
    scheduler.after(CHECK_MS, () => this.#step());
    if (random.next() >= this.#faultShare) return;
    const { objects } = this.#store;
    const fault = random.pick(FAULTS);
    if (fault === "outage") this.#outageEndMs = scheduler.nowMs + random.below(OUTAGE_MS_MAX);
    else if (fault === "new key") this.#encryptionKey = random.pick(ENCRYPTION_KEYS);
    else {
      if (fault === "all lost") objects.clear();
      else objects.delete([...objects.keys()][random.below(objects.size + 1)]);
      this.#excuseCurrentLeaders();
    }
  }

  #excuseCurrentLeaders(): void {
    this.#disturbedTerm = Math.max(this.#disturbedTerm, this.#latestTerm);
  }

  /**
   * Notes when a former leader begins a _chain_ (a top-level folder of the location, with snapshots
   * and the log after them). The current leader sees it only at its next listing.
   */
  async #watchNewChains<T>(process: Process, run: () => Promise<T>): Promise<T> {
    const namesBefore = this.#store.topLevel("");
    const result = run();
    const isNewChain = this.#store.topLevel("").some((name) => !namesBefore.includes(name));
    if (isNewChain && this.#leader()?.process !== process) this.#excuseCurrentLeaders();
    return await result;
  }

  /** The leader of the latest term. */
  #leader(): SimNode | undefined {
    const leader = this.#world.latestLeader;
    return leader?.group?.leadership.term === this.#latestTerm ? leader : undefined;
  }

  get #latestTerm(): number {
    return Math.max(0, ...this.#world.nodes.map(({ group }) => group?.leadership.term ?? 0));
  }

  async #checkInvariants(): Promise<void> {
    const { oracle } = this.#world;
    const leader = this.#leader();
    const isInformed = (leader?.group?.leadership.term ?? 0) > this.#disturbedTerm;
    const status = isInformed ? leader?.core?.backup?.status : undefined;
    oracle.checkLastingEffect("the backup", leader?.core?.backup?.status.index ?? 0);
    const objects = keyedObjects(this.#store.copy(), ENCRYPTION_KEYS);
    const problem = await findUnrestorable(objects);
    if (problem !== undefined) oracle.violate("a listed backup can be restored", problem);
    if (status?.failures !== 0) return;
    const latest = await latestIndex(objects);
    if (typeof latest === "number" && latest >= status.index!) return;
    oracle.violate("a backup that is ok has the latest data", `ok at ${status.index}: ${latest}`);
  }

  /** Runs a request to the location after a delay, or fails it. */
  #request<T>(process: Process, run: () => Promise<T>): Promise<T> {
    const { scheduler } = this.#world;
    const random = this.#random;
    const hasFailed = random.next() < this.#failShare || scheduler.nowMs < this.#outageEndMs;
    const isLate = random.next() < 0.5;
    const answerMs = random.next() * ANSWER_MS_MAX;
    return new Promise((resolve, reject) => {
      if (!hasFailed) {
        scheduler.after(answerMs, () => {
          void run().then((result) => process.enter(() => resolve(result)));
        });
        return;
      }
      // A request that seems to have failed may be carried out much later.
      if (isLate) scheduler.after(random.next() * LATE_MS_MAX, () => void run());
      scheduler.after(answerMs, () => process.enter(() => reject(new Error("no answer"))));
    });
  }

  /** Ends the faults of the location. Returns how long a node may still wait to try again. */
  heal(): number {
    this.#failShare = this.#faultShare = this.#outageEndMs = 0;
    return RETRY_MS_MAX;
  }

  /** After healing, the backup must catch up, and restore the data of any index. */
  async verify(
    driver: SqliteDriver,
    { within, pass }: Pick<AcceptanceOptions, "within" | "pass">,
  ): Promise<void> {
    const { oracle } = this.#world;
    const auditMs = AUDIT_INTERVALS * this.config.logEveryMs + AUDIT_REQUESTS_MS;
    if (this.#disturbedTerm > 0) await pass(LATE_MS_MAX + auditMs);
    let appliedIndex = 0;
    const isBackedUp = () => {
      const { group, core } = this.#leader() ?? {};
      appliedIndex = group?.ops.applied.index ?? 0;
      const { failures, index = 0 } = core?.backup?.status ?? {};
      return failures === 0 && index >= appliedIndex;
    };
    if (!await within(VERIFY_MS, isBackedUp)) {
      return oracle.violate("liveness: the backup has all writes", "it lacks some");
    }
    // Null while the restore runs, and undefined if its data are right.
    let mismatch: string | null | undefined = null;
    this.#checkRestore(driver, appliedIndex).then(
      (found) => mismatch = found,
      (error) => mismatch = String(error),
    );
    await within(VERIFY_MS, () => mismatch !== null);
    if (mismatch !== undefined) oracle.violate("a backup gives the data", mismatch ?? "no end");
    else this.#world.count("backup restored");
  }

  /**
   * Restores the backup to a random index, on a machine of its own, and compares the data with the
   * reference. Returns a description of any mismatch.
   */
  async #checkRestore(driver: SqliteDriver, appliedIndex: number): Promise<string | undefined> {
    const { scheduler, oracle, nodes } = this.#world;
    const random = this.#random;
    const entropy = { bytes: (count: number) => new Uint8Array(count).fill(random.below(256)) };
    const options = { host: "restored", realDriver: driver, random, entropy, die: () => {} };
    const machine = this.#isOnFiles ? new RealMachine(options) : new MemoryMachine(options);
    const process = new Process({
      host: "restored",
      scheduler,
      clockRules: { rate: 1, wallOffsetMs: 0 },
      random: () => random.next(),
      onEnter: () => {},
      voidRun: (premise, detail) => oracle.voidRun(premise, detail),
      onError: (_, error) => oracle.violate("a backup can be restored", String(error)),
      mix: () => {},
    });
    const storage = openNodeStorage(machine.driver, {
      ...machine.storageOptions(process),
      cacheBytes: 1024 * 1024,
      // Use the nodes' work limit, so that the restore undoes the same commands.
      workLimits: { commandUnitsMax: nodes[0].rules.workLimits.commandUnitsMax },
    });
    // The same release restores the backup, so the same commands throw.
    plantDefect(storage);
    const objects = keyedObjects(this.#store.copy(), ENCRYPTION_KEYS);
    const { value: latest } = await restorePlans(objects, { until: "latest" }).next();
    const { archive, snapshot, log, span } = latest as Plan;
    if (span.last < appliedIndex) return `it ends at ${span.last}, not at ${appliedIndex}`;
    const until = { index: snapshot.index + random.below(span.last - snapshot.index + 1) };
    await installCopy(storage, snapshot.stored.copy, archive.parts(snapshot));

    const replay = await Replay.start(storage, NO_LOG);
    for await (const segment of archive.segments(log, span)) {
      if (!replay.apply(segment, until)) break;
    }
    const { index, digest } = storage.ops.applied;
    oracle.checkDigest(0, index, digest);
    const key = findWrongKey(oracle.reference, storage);
    await storage.close();
    machine.wipe();
    if (index !== until.index) return `it ends at ${index}, not at ${until.index}`;
    return key && `${key} differs at index ${index}`;
  }
}
