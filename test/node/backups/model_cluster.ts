// A cluster as its backup sees it, in virtual time: real backup writers on a log in an array.
import type { Clock } from "../../../src/base/clock.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { BackupSource } from "../../../src/node/backups/source.ts";
import type { BackupStore } from "../../../src/node/backups/store.ts";
import { BackupWriter } from "../../../src/node/backups/writer.ts";
import type { Entry } from "../../../src/raft/types.ts";
import { encodeBatch } from "../../../src/server/entries/batch.ts";
import { NO_OFFSETS } from "../../../src/storage/wall_offsets.ts";
import { keyedObjects, MemoryStore } from "../../../src/simulator/nodes/backup_store.ts";
import { Scheduler } from "../../../src/simulator/scheduler.ts";

export const KEEP_MS = 60_000;
export const LOG_EVERY_MS = 1000;
const EPOCH_MS = Date.UTC(2026, 4, 4);
const TICK_MS = 250;
const NODES = 3;
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

/** A backup location with its clusters. */
export class Site {
  readonly store = new MemoryStore();
  readonly clusters: ModelCluster[] = [];
  readonly scheduler = new Scheduler();
  readonly clock: Clock = {
    monotonicMs: () => this.scheduler.nowMs,
    wallMs: () => EPOCH_MS + this.scheduler.nowMs,
    wallUs: () => this.clock.wallMs() * 1000,
    after: (delayMs, run) => {
      const happening = this.scheduler.after(delayMs, run);
      return { cancel: () => happening.run = undefined };
    },
  };
  isDown = false;
  /** Requests never end. */
  isSilent = false;
  /** Whether the location has space for an object. */
  fits: (name: string, bytes: number) => boolean = () => true;
  /** Whether listings show an object. */
  isListed: (name: string) => boolean = () => true;
  billsRequests = false;
  /** The number of requests that nodes have sent. */
  requests = 0;
  /** What nodes have logged as warnings. */
  readonly warnings: string[] = [];
  watchVersioning: BackupStore["watchVersioning"];
  keep = [{ count: 1, periodMs: KEEP_MS }, { count: 3, periodMs: 2 * KEEP_MS }];

  readonly random: Prng;

  constructor(random: Prng) {
    this.random = random;
  }

  addCluster(id = String(this.clusters.length + 1).repeat(32)): ModelCluster {
    const cluster = new ModelCluster(this, id);
    this.clusters.push(cluster);
    return cluster;
  }

  async wait(ms: number): Promise<void> {
    const { scheduler } = this;
    for (const endMs = scheduler.nowMs + ms; scheduler.nowMs < endMs;) {
      let isTick = false;
      scheduler.after(TICK_MS, () => isTick = true);
      while (!isTick) {
        scheduler.take()!();
        await new Promise((resolve) => setImmediate(resolve));
      }
      for (const cluster of this.clusters) cluster.tick();
    }
  }

  /** The store as a node reaches it. */
  remote(): MemoryStore {
    const store = this.store.through(async (run) => {
      this.requests++;
      await new Promise<void>((resolve) => this.scheduler.after(this.random.below(60), resolve));
      if (this.isSilent) await new Promise(() => {});
      if (this.isDown) throw new Error("the location is down");
      return await run();
    });
    const put = store.put.bind(store);
    store.put = (name, bytes) =>
      this.fits(name, bytes.length) ? put(name, bytes) : Promise.reject(new Error("no space"));
    const list = store.list.bind(store);
    const isListed = (name: string) => this.isListed(name);
    store.list = async function* (directory, after) {
      for await (const object of list(directory, after)) if (isListed(object.name)) yield object;
    };
    const { billsRequests, watchVersioning } = this;
    return Object.assign(store, { billsRequests, watchVersioning });
  }
}

interface ModelNode {
  writer: BackupWriter;
  /** The log is compacted up to here. */
  compacted: number;
}

export class ModelCluster {
  /** The committed entries. The one at index 1 comes first. */
  log: Entry[] = [];
  /** Logs that a rollback has abandoned. */
  readonly abandoned: Entry[][] = [];
  term = 0;
  key = 1;
  /** Called after a snapshot is taken, before the backup gets it. */
  onSnapshot: (() => void) | undefined;
  readonly nodes: ModelNode[] = [];
  #leader = 0;

  readonly site: Site;
  readonly id: string;

  constructor(site: Site, id: string) {
    this.site = site;
    this.id = id;
    for (let at = 0; at < NODES; at++) {
      this.nodes.push({ writer: this.#writer(at), compacted: 0 });
    }
    this.elect(0);
  }

  get leader(): BackupWriter {
    return this.nodes[this.#leader].writer;
  }

  write(count = 1): void {
    for (let left = count; left > 0; left--) {
      this.#append(
        "normal",
        encodeBatch(this.site.clock.wallMs(), this.site.random.nextUint32(), []),
      );
    }
  }

  elect(node: number): void {
    this.#leader = node % NODES;
    this.term++;
    this.#append("noop", new Uint8Array());
  }

  /** Kills a node and starts it again, with the cluster's present key. */
  restart(node: number): void {
    const at = node % NODES;
    this.nodes[at].writer.stop();
    this.nodes[at].writer = this.#writer(at);
    if (at === this.#leader) this.elect(at);
  }

  /** Compacts each node's log as far as its backup allows, or wholly. */
  compact(isForced = false): void {
    for (const node of this.nodes) {
      const index = Math.min(this.log.length, isForced ? Infinity : node.writer.logHoldIndex());
      node.compacted = Math.max(node.compacted, index);
    }
  }

  /** Starts all nodes from copies of their directories, made when the log had this length. */
  rollBack(length: number): void {
    this.abandoned.push(this.log);
    this.log = this.log.slice(0, length);
    this.term = this.log.at(-1)!.term;
    for (const [at, node] of this.nodes.entries()) {
      node.compacted = Math.min(node.compacted, length);
      this.restart(at);
    }
  }

  tick(): void {
    const { index = 0 } = this.leader.status;
    for (const [at, { writer }] of this.nodes.entries()) {
      const isLeader = at === this.#leader;
      writer.tick(this.site.scheduler.nowMs, {
        isLeader,
        leader: this.#leader + 1,
        term: this.term,
      });
      if (!isLeader && index > 0) writer.onLeaderReport(index);
    }
  }

  #append(kind: Entry["kind"], data: Uint8Array): void {
    this.log.push({ index: this.log.length + 1, term: this.term, kind, data });
  }

  #writer(at: number): BackupWriter {
    const { clock, random } = this.site;
    return new BackupWriter({
      objects: keyedObjects(this.site.remote(), [this.key]),
      source: this.#source(at),
      clock,
      entropy: { bytes: (count) => Uint8Array.from({ length: count }, () => random.below(256)) },
      logger: { ...SILENT, warn: (message) => void this.site.warnings.push(message) },
      keep: this.site.keep,
      snapshotEveryMs: 20_000,
      logEveryMs: LOG_EVERY_MS,
    });
  }

  #source(at: number): BackupSource {
    const compacted = () => this.nodes[at].compacted;
    const log = () => this.log;
    const applied = () => {
      const last = this.log.findLast(({ kind }) => kind === "normal");
      const logTimeMs = last === undefined ? 0 : timeOf(last);
      const { index, term } = this.log.at(-1)!;
      return { index, term, version: 2, digest: 0, logTimeMs, wall: NO_OFFSETS };
    };
    return {
      cluster: () => this.id,
      log: {
        get firstIndex() {
          return compacted() + 1;
        },
        get lastIndex() {
          return log().length;
        },
        term: (index) => index < compacted() ? undefined : log()[index - 1]?.term,
        entries: (from, to) =>
          from <= compacted() ? undefined : log().slice(from - 1, Math.min(to - 1, from + 29)),
      },
      applied,
      lastChangeIndex: () => applied().index,
      logTimeMs: () => this.site.clock.wallMs(),
      // Heartbeats take longer than any lease lasts.
      confirmedMs: () => at === this.#leader ? this.site.scheduler.nowMs - 500 : -Infinity,
      snapshot: () => {
        const { index, term, version, logTimeMs } = applied();
        const content = Buffer.from(stateOf(this.log));
        const file = { bytes: content.length, sha256: "0".repeat(64), configuration: "" };
        const times = { logTimeMs, timeMs: logTimeMs || this.site.clock.wallMs() };
        this.onSnapshot?.();
        return Promise.resolve({
          copy: { cluster: this.id, index, term, version, ...times, ...file },
          reader: {
            fill: (chunk, offset) => chunk.set(content.subarray(offset, offset + chunk.length)),
            verify: () => Promise.resolve(),
            close() {},
          },
        });
      },
    };
  }
}

/** The data after these entries: a line for each. */
export function stateOf(entries: readonly Entry[]): string {
  return entries.map(({ term, data }) => `${term} ${Buffer.from(data).toString("hex")}\n`).join("");
}

/** The time of an entry with commands, in Unix milliseconds. */
export function timeOf({ data }: Entry): number {
  return Buffer.from(data).readDoubleBE(1);
}
