import { assert } from "../../src/base/assert.ts";
import { Prng } from "../../src/base/prng.ts";
import { decodeConfiguration } from "../../src/raft/membership.ts";
import { decodeMessage } from "../../src/raft/message.ts";
import { Raft } from "../../src/raft/raft.ts";
import {
  type Configuration,
  EMPTY_CONFIGURATION,
  type Entry,
  type Message,
  type RaftOptions,
  type Ready,
  type SnapshotMeta,
} from "../../src/raft/types.ts";
import { MemoryLog } from "./memory_log.ts";

export type NodeOptions = Omit<
  RaftOptions,
  "id" | "configuration" | "hardState" | "log" | "applied" | "random"
>;

export const OPTIONS: NodeOptions = {
  electionTimeoutMs: 1000,
  heartbeatMs: 100,
  inflightMax: 4,
  appendBytesMax: 64,
  uncommittedBytesMax: 1024,
  preVote: true,
  checkQuorum: true,
};

/** A state machine that stores all applied entries. */
export interface Machine {
  readonly entries: Entry[];
  configuration: Configuration;
}

/** A pending write, for a Ready or for a received snapshot (`install`). */
export interface Write {
  readonly ready: Ready;
  readonly install: SnapshotMeta | undefined;
}

/** The events of a running node. */
export interface NodeEvents {
  ready(node: ClusterNode, ready: Ready): void;
  applied(node: ClusterNode, entry: Entry): void;
  send(from: ClusterNode, message: Message): void;
  snapshotNeeded(node: ClusterNode, to: number): void;
}

/** The contents of a received snapshot. */
export interface SnapshotData {
  readonly meta: SnapshotMeta;
  readonly entries: readonly Entry[];
}

/** A node with its Raft core, disk and state machine. After a crash only the core is lost. */
export class ClusterNode {
  readonly id: number;
  readonly log = new MemoryLog();
  readonly options: NodeOptions;
  readonly #events: NodeEvents;
  readonly #random: Prng;
  raft: Raft | undefined;
  /** The cluster's first configuration. */
  baseConfiguration: Configuration = EMPTY_CONFIGURATION;
  machine: Machine = { entries: [], configuration: EMPTY_CONFIGURATION };
  /** The number of entries in the state machine that surely survive a crash. */
  machineDurable = 0;
  disk: Write[] = [];
  /** Whether writes only complete when `persist` is called. */
  isDiskManual = false;
  /** Whether committed entries are only applied when `apply` is called. */
  isApplyManual = false;
  #toApply: Entry[] = [];
  nowMs = 0;
  /** Snapshots received, by index. */
  readonly received = new Map<number, SnapshotData>();

  constructor(id: number, options: NodeOptions, events: NodeEvents, seed: number) {
    this.id = id;
    this.options = options;
    this.#events = events;
    this.#random = new Prng(seed);
  }

  get applied(): number {
    return this.machine.entries.length;
  }

  start(): void {
    assert(this.raft === undefined, "runs already");
    this.raft = new Raft({
      ...this.options,
      id: this.id,
      configuration: this.log.snapshot.configuration,
      hardState: this.log.hardState,
      log: this.log,
      applied: this.applied,
      random: () => this.#random.next(),
    });
  }

  /**
   * Loses everything that is not durable. The state machine returns to the index `machineAt`, and
   * replays the log from there.
   */
  crash(machineAt = this.applied): void {
    this.raft = undefined;
    this.disk = [];
    this.#toApply = [];
    const index = Math.min(Math.max(machineAt, this.machineDurable), this.applied);
    this.machine.entries.length = index;
    this.machine.configuration = this.configurationAt(index);
  }

  configurationAt(index: number): Configuration {
    for (let at = index - 1; at >= 0; at--) {
      const entry = this.machine.entries[at];
      if (entry.kind === "configuration") return decodeConfiguration(entry.data);
    }
    return this.baseConfiguration;
  }

  tick(stepMs: number): void {
    this.nowMs += stepMs;
    this.raft?.tick(this.nowMs);
  }

  /** Handles all pending work. Returns whether there was any. */
  pump(): boolean {
    const { raft } = this;
    if (raft === undefined) return false;
    let any = false;
    for (let ready = raft.ready(); ready !== undefined; ready = raft.ready()) {
      any = true;
      this.#handle(ready);
      if (!this.isDiskManual) this.persist(this.disk.length);
    }
    return any;
  }

  #handle(ready: Ready): void {
    this.#events.ready(this, ready);
    for (const message of ready.messages) this.#events.send(this, message);
    if (ready.persistToken !== undefined) this.disk.push({ ready, install: undefined });
    else assert(ready.messagesAfterPersist.length === 0, "messages without their persist");
    if (ready.installSnapshot !== undefined) {
      this.disk.push({ ready, install: ready.installSnapshot });
    }
    for (const entry of ready.committed) {
      assert(this.log.term(entry.index) === entry.term, `${entry.index} is not durable`);
      this.#toApply.push(entry);
    }
    if (!this.isApplyManual) this.apply(this.#toApply.length);
    for (const to of ready.snapshotsNeeded) this.#events.snapshotNeeded(this, to);
  }

  /** Applies the first `count` committed entries. */
  apply(count: number): void {
    const entries = this.#toApply.splice(0, count);
    if (entries.length === 0) return;
    for (const entry of entries) {
      assert(entry.index === this.applied + 1, `${this.id} applies ${entry.index} out of order`);
      this.machine.entries.push(entry);
      if (entry.kind === "configuration") {
        this.machine.configuration = decodeConfiguration(entry.data);
      }
      this.#events.applied(this, entry);
    }
    this.raft?.applied(this.applied);
  }

  /** Completes the first `count` writes. */
  persist(count: number): void {
    for (const write of this.disk.splice(0, count)) {
      if (write.install !== undefined) {
        this.#install(write.install);
        continue;
      }
      const { entries, hardState, persistToken, messagesAfterPersist } = write.ready;
      this.log.append(entries, hardState);
      for (const message of messagesAfterPersist) this.#events.send(this, message);
      this.raft?.persisted(persistToken!);
    }
  }

  #install(meta: SnapshotMeta): void {
    const received = this.received.get(meta.index);
    assert(received !== undefined, "installs what was received");
    this.log.reset(meta);
    this.#toApply = [];
    this.machine = { entries: [...received.entries], configuration: meta.configuration };
    this.machineDurable = meta.index;
    this.raft?.snapshotInstalled(meta.index);
  }

  snapshot(): SnapshotData {
    const index = this.applied;
    const term = this.log.term(index);
    assert(term !== undefined, "the applied index is in the log");
    const { configuration } = this.machine;
    return { meta: { index, term, configuration }, entries: [...this.machine.entries] };
  }

  /** Compacts the log up to `index`, but not beyond the applied entries. */
  compact(index: number): void {
    const to = Math.min(index, this.applied);
    const term = this.log.term(to);
    if (to <= this.log.snapshot.index || term === undefined) return;
    this.machineDurable = Math.max(this.machineDurable, this.applied);
    this.log.compact({ index: to, term, configuration: this.configurationAt(to) });
  }

  /** Decodes a message and passes it to the core. */
  receive(bytes: Uint8Array): void {
    this.raft?.step(decodeMessage(bytes));
  }
}

/** Returns a configuration with these voters and learners, without addresses. */
export function configurationOf(voters: number[], learners: number[] = []): Configuration {
  return { voters, votersOutgoing: [], learners, learnersNext: [], addresses: {} };
}
