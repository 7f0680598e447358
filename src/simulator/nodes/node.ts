import { messageOf, stackOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { Prng } from "../../base/prng.ts";
import { ConfigStore } from "../../commands/config/store.ts";
import { NodeCore } from "../../node/core.ts";
import { configToRejoin, repair } from "../../node/repair/repair.ts";
import { JOINED_ID_BASE } from "../../server/cluster/membership_requests.ts";
import type { ServeConfig } from "../../server/config.ts";
import type { RaftGroup } from "../../server/group.ts";
import { Limits } from "../../server/limits.ts";
import { type NodeStorage, openNodeStorage } from "../../server/node_storage.ts";
import type { Server } from "../../server/server.ts";
import type { Uptime } from "../../base/uptime.ts";
import { STATE_VERSION_NEWEST, STATE_VERSION_PREVIOUS } from "../../state_versions.ts";
import type { SqliteDriver } from "../../storage/sqlite/types.ts";
import { type Damage, damageOf } from "../../storage/errors.ts";
import { isDiskFull } from "../../storage/files.ts";
import { simConfig } from "./config.ts";
import { type MachineOptions, MemoryMachine, RealMachine } from "./machine.ts";
import type { NodeRules } from "../invariants/node_rules.ts";
import { type ClockRules, Process, ProcessDied } from "../process.ts";
import { ShadowLog } from "../invariants/shadow_log.ts";
import { watchNode } from "../observe.ts";
import { DEFECT_KEY } from "../workload/commands.ts";
import type { Timeline } from "../oracle/timelines.ts";
import type { World } from "../world.ts";
import { SimPageLoader, SLOW_CACHE_BYTES } from "./page_loader.ts";
import { sleep } from "../../base/clock.ts";
import { SCARCE_STEP_BYTES, scarceProcess, simPlan } from "./memory.ts";
import { before } from "../hooks.ts";

export interface SimNodeOptions {
  readonly number: number;
  readonly seed: number;
  readonly world: World;
  readonly realDriver: SqliteDriver;
  readonly isOnFiles: boolean;
  readonly rules: NodeRules;
  readonly join: readonly string[];
  readonly bootstrapExpect: number;
  readonly replica: boolean;
}

export const PEER_PORT = 1;
/** The name of the event at which a node first writes its identity. */
export const FIRST_IDENTITY_EVENT = "settles";
/** A connection must survive a shorter silence: it gets three pings, one every two seconds. */
const SILENCE_MS_MIN = 2000;
/** Time for work in progress when a process is asked to stop. */
const STOP_MS_MAX = 50;
const HANDOVER_MS = 2000;
const EVICTION_LIMITS =
  "2:maxmemory=3000,policy=allkeys-lru 3:maxmemory=2000,policy=allkeys-random";
const CLEAN_STOP = "stopped";
const LOG_FILE = /^log.*\.db$/;

/** One machine with the production code of a node on it. */
export class SimNode {
  readonly name: string;
  /** Changes when the machine moves, with effect from its next start. */
  peerPort = PEER_PORT;
  readonly machine: MemoryMachine | RealMachine;
  readonly clockRules: ClockRules = { rate: 1, wallOffsetMs: 0 };
  process: Process | undefined;
  core: NodeCore | undefined;
  storage: NodeStorage | undefined;
  /** The node IDs that this machine has had, the current one last; 0 after a wipe. */
  readonly ids: number[] = [];
  /** Its data were damaged on purpose: it may stop for a repair. */
  isDamaged = false;
  /** It has a wrong value with a valid checksum, which only a verification can find. */
  hasLostWrite = false;
  /** Whether its process has received a snapshot that replaces entries committed only in memory. */
  mayRollBack: boolean = false;
  /** Processes that start before this time are of the previous release. */
  upgradedAtMs = 0;
  /** The newest state machine version that its process supports. */
  newestVersion = STATE_VERSION_NEWEST;
  /** The node is not restarted by itself. */
  isRetired = false;
  /** When each node was last heard from. */
  readonly heardMs = new Map<number, number>();
  /** After a loss: the timeline of the entries that it has last been given to apply. */
  applyingTimeline: Timeline | undefined;
  join: readonly string[];
  readonly #options: SimNodeOptions;
  readonly #random: Prng;
  readonly #entropy: Prng;
  /** The number of boots of the machine, and the time of the last one. */
  #boots = 0;
  #bootedMs = 0;
  /** The damage that ended the last process. A real process repairs it without exiting. */
  #damage: Damage | undefined;
  /** Whether a repair has begun since the node last ran. */
  #hasRepaired = false;
  #isStopping = false;
  #isClosing = false;
  #hasReplayed = false;

  constructor(options: SimNodeOptions) {
    const { number, seed, world, realDriver, isOnFiles } = options;
    this.#options = options;
    this.name = `n${number}`;
    this.join = options.join;
    this.#random = new Prng(seed ^ 0x5bd1e995);
    this.#entropy = new Prng(seed);
    const machineOptions: MachineOptions = {
      host: this.name,
      realDriver,
      random: this.#random,
      entropy: { bytes: (count: number) => this.#randomBytes(count) },
      die: (isPowerLost: boolean) => this.crash(isPowerLost, "amid a write"),
    };
    this.machine = isOnFiles ? new RealMachine(machineOptions) : new MemoryMachine(machineOptions);
    world.nodes.push(this);
  }

  /** The latest of `ids`, even if its process does not run; 0 if it has none. */
  get lastId(): number {
    return this.ids.at(-1) ?? 0;
  }

  /** Whether its disk has an identity, even if its process does not run. */
  get hasIdentity(): boolean {
    return this.lastId !== 0;
  }

  get address(): string {
    return `${this.name}:${this.peerPort}`;
  }

  get rules(): NodeRules {
    return this.#options.rules;
  }

  get isUp(): boolean {
    return this.process?.isAlive === true;
  }

  /** The server, while it runs. Like a real node, it listens after the replay of its log. */
  get server(): Server | undefined {
    this.#hasReplayed ||= this.group?.isReplaying === false;
    return this.#hasReplayed && this.group ? this.core?.server : undefined;
  }

  /** The Raft group, while the server runs. */
  get group(): RaftGroup | undefined {
    return this.isUp && !this.#isClosing ? this.core?.server && this.core.group : undefined;
  }

  get id(): number {
    return this.storage?.log.identity?.nodeId ?? 0;
  }

  /** The timeline of its data, also in the middle of an entry. */
  get timeline(): Timeline {
    const { timelines } = this.#options.world.oracle;
    const applied = this.storage?.ops.applied;
    if (applied === undefined) return timelines.latest;
    const isAmidEntry = (this.core?.group?.position.index ?? 0) > applied.index;
    if (isAmidEntry && this.applyingTimeline?.has(applied)) return this.applyingTimeline;
    return timelines.timelineOf(applied);
  }

  /** Starts a process. */
  start(): void {
    if (this.isUp) return;
    const { world } = this.#options;
    const process = new Process({
      host: this.name,
      scheduler: world.scheduler,
      clockRules: this.clockRules,
      random: () => this.#random.next(),
      onEnter: () => world.touch(this),
      onError: (from, error) => this.#onError(from, error),
      voidRun: (premise, detail) => world.oracle.voidRun(premise, detail),
      mix: (value) => world.trace.mix(value),
    });
    this.process = process;
    this.core = undefined;
    this.storage = undefined;
    this.#isStopping = this.#isClosing = false;
    this.newestVersion = world.scheduler.nowMs < this.upgradedAtMs
      ? STATE_VERSION_PREVIOUS
      : STATE_VERSION_NEWEST;
    world.note(`${this.name} starts`);
    const damage = this.#damage;
    this.#damage = undefined;
    process.enter(() => damage === undefined ? this.#boot(process) : this.#repair(process, damage));
  }

  /** Kills the process immediately. */
  crash(isPowerLost: boolean, why: string): void {
    const process = this.process;
    if (process === undefined || !process.isAlive) return;
    const { world } = this.#options;
    world.note(`${this.name} ${isPowerLost ? "loses power" : "is killed"}: ${why}`);
    const unsyncedEntries = this.core?.group === undefined ? 0 : world.oracle.onCrash(this.id);
    if (unsyncedEntries > 0) world.count("entries forgotten");
    if (unsyncedEntries > 0 && why === CLEAN_STOP && !this.machine.wasFull) {
      world.oracle.violateAfterLoss("a clean stop loses nothing", this.name);
    }
    process.die(/* isSilent */ isPowerLost && this.#random.next() < 0.5);
    world.dropSessionsOf(process);
    this.machine.onCrash(isPowerLost);
    if (isPowerLost) {
      this.#boots++;
      this.#bootedMs = world.scheduler.nowMs;
    }
    Object.assign(this.machine.rules, { crashIn: Infinity, failIn: Infinity });
    this.core = undefined;
    this.storage = undefined;
    world.onCrash(this);
  }

  /** Breaks all connections to other nodes, while the process lives. */
  resetConnections(): void {
    for (const socket of this.process?.sockets ?? []) socket.reset();
  }

  /** A planned stop: hands over leadership, and closes connections between two commands. */
  async drain(): Promise<void> {
    const { process, core, group } = this;
    if (process === undefined || core === undefined || group === undefined) return;
    const { sessions, pops } = core.connections!;
    group.isDraining = true;
    await core.cluster.handOver(HANDOVER_MS);
    for (const session of [...sessions.values()]) session.finish();
    while (sessions.size > 0 || !pops.isEmpty) await sleep(process.clock, 5);
    this.stop();
  }

  /** Ends the process as its operator would: it writes and closes everything. */
  stop(): void {
    const { process, core, storage, group } = this;
    if (process === undefined || core === undefined || storage === undefined) return;
    if (group === undefined || this.#isStopping) return;
    this.#isStopping = true;
    group.beginStop();
    process.clock.after(this.#random.next() * STOP_MS_MAX, () => {
      this.#isClosing = true;
      group.syncLog();
      // The sync may commit entries, and the node is not checked again once it has stopped.
      this.#options.world.oracle.checkStatus(group.raft.status());
      core.stop();
      storage.close()
        .then(() => this.process === process && this.crash(/* isPowerLost */ false, CLEAN_STOP))
        .catch((error) => this.#onError(process, error));
    });
  }

  /** Replaces the disk with an empty one, so the node's former identity is gone. */
  wipe(): void {
    const { world } = this.#options;
    world.note(`${this.name} is wiped`);
    this.machine.wipe();
    this.isDamaged = false;
    this.#damage = undefined;
    this.machine.rules.readFailsIn = Infinity;
    // Its earlier acknowledgements still count, because sent messages cannot be revoked.
    this.ids.push(0);
  }

  /** Repairs the damage that ended the last process, and then boots. */
  #repair(process: Process, damage: Damage): void {
    const { world } = this.#options;
    const { path, outside } = this.machine.storageOptions(process);
    this.machine.rules.readFailsIn = Infinity;
    this.#hasRepaired = true;
    repair(damage, {
      config: { ...this.#config(), dataDirectory: path },
      driver: this.machine.driver,
      logger: this.#logger(),
      outside: {
        ...outside!,
        clock: process.clock,
        net: world.network.viewOf(process),
        names: world.names,
      },
    }).then(() => {
      if (!process.isAlive) return;
      if (damage.kind === "log" && outside!.disk.list(path).some((name) => LOG_FILE.test(name))) {
        world.oracle.violate("a repair discards a damaged log", this.name);
      }
      // Until it has its new id, it counts as a wiped node.
      if (damage.kind === "log" && this.hasIdentity) this.ids.push(0);
      if (damage.kind !== "rollback") this.isDamaged = this.hasLostWrite = false;
      process.enter(() => this.#boot(process));
    }).catch((error) => this.#onError(process, error));
  }

  /** Opens the storage, builds the node, and lets it find its identity if it has none. */
  #boot(process: Process): void {
    const { world, rules } = this.#options;
    const { path, outside } = this.machine.storageOptions(process);
    const loader = world.hasSlowReads
      ? new SimPageLoader(process, this.#random.nextUint32(), world)
      : undefined;
    this.#hasReplayed = false;
    const storage = openNodeStorage(this.machine.driver, {
      path,
      outside: { ...outside!, pageLoader: () => loader },
      cacheBytes: loader ? Math.min(rules.cacheBytes, SLOW_CACHE_BYTES) : rules.cacheBytes,
      workLimits: rules.workLimits,
      flushLimits: rules.flushLimits,
      changesBytes: rules.changesBytes,
      logCacheBytes: rules.logCacheBytes,
      logBytesMax: rules.logBytesMax,
      logWriter: rules.logWriter,
    });
    this.storage = storage;
    if (storage.log.identity === undefined && this.hasIdentity) this.ids.push(0);
    plantDefect(storage);
    const memory = world.hasScarceMemory
      ? scarceProcess(this.#config().memory, process.clock, {
        seed: this.#random.nextUint32(),
        isScarce: () => world.hasScarceMemory,
      })
      : undefined;
    if (memory !== undefined) storage.ops.work.pressure.stepBytes = SCARCE_STEP_BYTES;
    const core = new NodeCore({
      config: configToRejoin(this.#config(), storage),
      logger: this.#logger(),
      storage,
      outside: {
        clock: process.clock,
        entropy: { bytes: (count) => this.#randomBytes(count) },
        net: world.network.viewOf(process),
        names: world.names,
        schedule: (turn) => {
          process.clock.after(0, turn);
        },
        uptime: () => this.#uptime(process),
        memory,
      },
      fatal: (error) => this.#onError(process, error),
      onWork: () => process.lagMs += process.workMs,
      raft: rules.raft,
      logBytesMax: rules.logBytesMax,
      snapshotIdleMs: rules.snapshotIdleMs,
      pieceBytes: rules.pieceBytes,
      stateVersion: this.newestVersion,
      backups: world.backups?.objectsFor(process),
    });
    this.core = core;
    world.giveIdentity(this, storage);
    if (storage.log.identity === undefined) this.#watchFirstIdentity(storage);
    const run = () => this.#startServer(process, core, storage);
    core.cluster.listen()
      .then(() => storage.log.identity === undefined ? core.cluster.findIdentity() : undefined)
      .then(run)
      .catch((error) => this.#onError(process, error));
  }

  /** Reports the first write of a node's identity, so that a crash can be aimed at it. */
  #watchFirstIdentity({ log }: NodeStorage): void {
    const { world } = this.#options;
    before(log, "reset", () => {
      if (log.lastIndex === 0) world.onEvent(this, FIRST_IDENTITY_EVENT);
    });
    before(log, "setIdentity", () => {
      if (log.identity === undefined) world.onEvent(this, FIRST_IDENTITY_EVENT);
    });
  }

  /** Checks what the node has found on its disk, and starts its server. */
  #startServer(process: Process, core: NodeCore, storage: NodeStorage): void {
    if (!process.isAlive || storage.log.identity === undefined) return;
    const { world } = this.#options;
    const { nodeId } = storage.log.identity;
    if (!this.ids.includes(nodeId)) this.ids.push(nodeId);
    if (nodeId > JOINED_ID_BASE) world.oracle.onJoined(nodeId);
    world.newestVersions.set(nodeId, this.newestVersion);
    world.oracle.onLogOpened(
      nodeId,
      shadowOf(storage),
      this.#hasRepaired ? storage.log.snapshot : undefined,
    );
    this.#hasRepaired = false;
    const { index } = storage.ops.applied;
    world.oracle.onRestart(nodeId, index, /* commit */ 0);
    world.oracle.checkLastingEffect(`state.db of ${this.name}`, index);
    world.checkState(this, "found at a start");
    const config = new ConfigStore({
      "repl-backlog-size": "16384",
      db: world.evicts ? EVICTION_LIMITS : "",
    });
    core.run({
      config,
      limits: new Limits(config),
      view: (loop) => watchNode(nodeId, loop, core, storage, config, world),
    });
    world.note(`${this.name} runs as node ${nodeId}, applied ${index}`);
  }

  /** An error ends the process. It is a violation unless an injected fault explains it. */
  #onError(process: Process, error: unknown): void {
    if (!process.isAlive || error instanceof ProcessDied) return;
    const { world } = this.#options;
    const { kind, lost } = damageOf(error) ?? {};
    // Both kinds mean that the node has applied entries that the cluster may no longer have.
    const isCausedByLoss = kind === "rollback" || kind === "fork";
    if (isCausedByLoss) world.count(`restart after a ${kind}`);
    // No loss is reported for a later leader's snapshot, which may or may not include the entries.
    const isRollbackWithoutLoss = kind === "rollback" && lost === undefined;
    if (isRollbackWithoutLoss && !this.mayRollBack) {
      const invariant = "a rollback without a loss follows a snapshot over commits in memory";
      world.oracle.violateAfterLoss(invariant, this.name);
    }
    const isExpected = isDiskFull(error) || isIoError(error) || isRollbackWithoutLoss ||
      (isCausedByLoss ? world.oracle.hasLost : this.isDamaged && kind !== undefined);
    if (!isExpected) {
      const detail = stackOf(error);
      const invariant = damageOf(error) ? "an intact disk shows no damage" : "no unexpected error";
      world.oracle.violateAfterLoss(invariant, `${this.name}: ${detail}`);
    }
    const message = messageOf(error);
    this.#damage = damageOf(error);
    this.crash(/* isPowerLost */ false, message);
  }

  /** Some systems report no uptime. Like all clocks, it advances while the process works. */
  #uptime({ sendMs }: Process): Uptime | undefined {
    if (this.#options.seed % 5 === 0) return undefined;
    const ms = (sendMs - this.#bootedMs) * this.clockRules.rate;
    return { boot: String(this.#boots), ms };
  }

  #randomBytes(count: number): Uint8Array {
    const bytes = new Uint8Array(count);
    for (let i = 0; i < count; i++) bytes[i] = this.#entropy.nextUint32() >>> 24;
    return bytes;
  }

  #config(): ServeConfig {
    const { rules, bootstrapExpect, replica, world } = this.#options;
    return {
      ...simConfig(this.name, this.peerPort, rules),
      parameters: { "pop-delivery": world.popDelivery },
      join: this.join,
      bootstrapExpect,
      replica,
      // A replica gets its entries from one of the first four machines.
      feedFrom: replica ? `n${1 + this.#options.number % 4}:${PEER_PORT}` : "",
      backup: world.backups?.config,
      memory: simPlan(this.#options.number, world.hasScarceMemory),
      // Machines differ, so the limit changes with the members. Only scripts reach it.
      commandMemoryBytes: (8 + this.#options.number % 3) * 1024 * 1024,
    };
  }

  /** Checks that a connection is closed for silence only if no messages arrived on it. */
  #checkDisconnect(other: unknown, reason: unknown): void {
    const { world } = this.#options;
    const silentMs = world.scheduler.nowMs - (this.heardMs.get(other as number) ?? 0);
    if (reason !== "it does not respond" || silentMs > SILENCE_MS_MIN) return;
    const what = `${this.name} of node ${other}, heard ${silentMs.toFixed(0)} ms before`;
    world.oracle.violate("a responsive peer is not disconnected", what);
  }

  /** Checks that an ID that the leader removes as lost is not in use by a running machine. */
  #checkReplaced(lostId: unknown): void {
    const { world } = this.#options;
    const node = world.nodes.find(({ id }) => id !== 0 && id === lostId);
    if (node === undefined) return;
    const what = `${this.name} removes node ${lostId}, as which ${node.name} runs`;
    world.oracle.violate("only a lost node is replaced", what);
  }

  #logger(): Logger {
    const { world } = this.#options;
    const note: Logger["info"] = (message, fields) => {
      world.onLogLine(this, message);
      if (typeof fields?.thrown === "string" && !fields.thrown.includes(PLANTED_ERROR)) {
        world.oracle.violate("no command throws", `${this.name}: ${fields.thrown}`);
      }
      if (message === "disconnected") this.#checkDisconnect(fields?.node, fields?.reason);
      if (message === "replaced by a new node at its address") this.#checkReplaced(fields?.node);
      if (world.trace.keepsAllLines) {
        // Engines build stacks differently from run to run.
        const shown = JSON.stringify(
          fields ?? {},
          (key, value) => key === "thrown" ? String(value).split("\n", 1)[0] : value,
        );
        world.note(`${this.name} log: ${message} ${shown}`);
      }
    };
    return { debug: note, info: note, warn: note, error: note };
  }
}

export const PLANTED_ERROR = "a planted defect";

/** Makes commands that write a certain key throw, after a part of their work. */
export function plantDefect({ metadata }: NodeStorage): void {
  before(metadata.changes.recorder, "touch", (_kind, _db, key) => {
    if (key === DEFECT_KEY) throw new TypeError(PLANTED_ERROR);
  });
}

/** The content of a log store, read from it. */
function shadowOf({ log }: NodeStorage): ShadowLog {
  const shadow = new ShadowLog();
  const { term, votedFor } = log.hardState;
  shadow.reset(log.snapshot);
  shadow.append(log.entries(log.firstIndex, log.lastIndex + 1, Infinity) ?? [], {
    term,
    votedFor,
    commit: 0,
  });
  return shadow;
}

function isIoError(error: unknown): boolean {
  const code = (error as { code?: unknown } | null)?.code;
  const cause = (error as { cause?: unknown } | null)?.cause;
  if (cause !== undefined && cause !== error && isIoError(cause)) return true;
  return code === "EIO" || code === "SQLITE_IOERR" || isDiskFull(error);
}
