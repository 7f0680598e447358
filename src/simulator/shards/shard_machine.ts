import { sessionView } from "../nodes/session_view.ts";
import type { Server } from "../../server/server.ts";
import type { Bytes } from "../../base/bytes.ts";
import { sleep } from "../../base/clock.ts";
import type { Entropy } from "../../base/entropy.ts";
import type { Logger } from "../../base/log.ts";
import { Prng } from "../../base/prng.ts";
import { ConfigStore } from "../../commands/config/store.ts";
import type { NodeView } from "../../commands/local_context.ts";
import { NodeCore } from "../../node/core.ts";
import { ErrorReply, type Reply, unknownOutcome } from "../../resp/reply.ts";
import { InnerSession } from "../../server/clients/inner_session.ts";
import { argumentsBytes } from "../../server/entries/batch.ts";
import { Limits } from "../../server/limits.ts";
import { type NodeStorage, openNodeStorage } from "../../server/node_storage.ts";
import { SHARD_NAME, SHARD_STEP } from "../../server/features/shards/shard_command.ts";
import type { ShardId } from "../../storage/metadata/shard_state.ts";
import { simConfig } from "../nodes/config.ts";
import { MemoryMachine } from "../nodes/machine.ts";
import { NO_NAMES } from "../nodes/names.ts";
import { PEER_PORT, plantDefect, PLANTED_ERROR } from "../nodes/node.ts";
import { SimPageLoader } from "../nodes/page_loader.ts";
import { Process, ProcessDied } from "../process.ts";
import type { ShardWorld } from "./shard_world.ts";
import { copyFiles, type FileCopies } from "../nodes/file_copies.ts";

/** The reply if the machine is down, or crashes during the request. */
const NO_ANSWER = unknownOutcome("no answer");

export interface ShardMachineOptions {
  readonly shard: number;
  readonly nodeId: number;
  readonly nodeCount: number;
  /** Log time starts from the wall clock, so it differs between shards by this offset. */
  readonly wallOffsetMs: number;
  /** It has the address of that node, but is a cluster of its own. */
  readonly isForeign?: boolean;
}

/** One machine of a simulated shard, with the production code of a node on it. */
export class ShardMachine {
  readonly name: string;
  readonly shardId: ShardId;
  process: Process | undefined;
  /** Undefined unless it serves. */
  core: NodeCore | undefined;
  storage: NodeStorage | undefined;
  readonly #world: ShardWorld;
  readonly #options: ShardMachineOptions;
  readonly #machine: MemoryMachine;
  readonly #entropy: Entropy;
  readonly #unanswered = new Set<(reply: Reply) => void>();

  constructor(world: ShardWorld, options: ShardMachineOptions) {
    this.#world = world;
    this.#options = options;
    this.name = `s${options.shard}n${options.nodeId}`;
    this.shardId = String(options.shard).padStart(4, "0").padEnd(32, options.isForeign ? "f" : "a");
    const random = new Prng(world.random.nextUint32());
    const entropy = {
      bytes: (length: number) => Uint8Array.from({ length }, () => random.below(256)),
    };
    this.#entropy = entropy;
    const die = (isPowerLost: boolean) => this.crash(isPowerLost);
    const { realDriver } = world;
    this.#machine = new MemoryMachine({ host: this.name, realDriver, random, entropy, die });
  }

  /** Like a real node, it listens after the replay of its log. */
  get server(): Server | undefined {
    return this.core?.group?.isReplaying === false ? this.core.server : undefined;
  }

  start(): void {
    if (this.process?.isAlive) return;
    const world = this.#world;
    const process = new Process({
      host: this.name,
      scheduler: world.scheduler,
      clockRules: { rate: 1, wallOffsetMs: this.#options.wallOffsetMs },
      random: () => world.random.next(),
      onEnter: () => world.touched.add(this),
      voidRun: (premise, detail) => this.#world.voidRun(premise, detail),
      onError: (from, error) => this.#onError(from, error),
      mix: (value) => world.trace.mix(value),
    });
    this.process = process;
    process.enter(() => void this.#boot(process).catch((error) => this.#onError(process, error)));
  }

  crash(isPowerLost: boolean): void {
    if (!this.process?.isAlive) return;
    this.#world.note(`${this.name} ${isPowerLost ? "loses power" : "is killed"}`);
    this.process.die(isPowerLost);
    this.#machine.onCrash(isPowerLost);
    this.core = this.storage = undefined;
    for (const resolve of this.#unanswered) resolve(NO_ANSWER);
    this.#unanswered.clear();
  }

  close(): void {
    this.process?.die(/* isSilent */ true);
    this.#machine.wipe();
  }

  stopAndCopy(): FileCopies {
    this.crash(/* isPowerLost */ false);
    return copyFiles(this.#machine);
  }

  stopAndRestore(copy: FileCopies): void {
    this.crash(/* isPowerLost */ false);
    this.#machine.wipe();
    for (const [path, bytes] of copy) {
      const durable = new Uint8Array(bytes);
      Object.assign(this.#machine.disk.databaseFile(path), { bytes: durable.slice(), durable });
    }
  }

  /** A machine with an empty cluster, at the address of this one. */
  successor(): ShardMachine {
    return new ShardMachine(this.#world, { ...this.#options, isForeign: true });
  }

  /** Runs a request in the process. */
  ask(request: (core: NodeCore) => Promise<Reply>): Promise<Reply> {
    const { core, process } = this;
    if (core === undefined) return Promise.resolve(NO_ANSWER);
    return new Promise((resolve) => {
      this.#unanswered.add(resolve);
      process!.enter(() => {
        request(core).then(resolve, (error) => this.#onError(process!, error))
          .finally(() => this.#unanswered.delete(resolve));
      });
    });
  }

  /** Sends commands on a new connection. Resolves to the first error, or else the last reply. */
  send(db: number, ...commands: (readonly Bytes[])[]): Promise<Reply> {
    return this.ask(async ({ server }) => {
      const session = new InnerSession((client, _, argv) => server!.execute(client, argv), db, 0);
      if (this.#world.usesMemoryDurability && this.#options.nodeCount > 1) {
        session.durability = "memory";
      }
      const replies = await session.run(commands.map((argv) => [SHARD_STEP, argv]));
      const { group } = this.core ?? {};
      if (group && group.durableIndex < group.ops.applied.index) {
        this.#world.count("replies from memory");
      }
      return replies.find((reply) => reply instanceof ErrorReply) ?? replies.at(-1)!;
    });
  }

  async #boot(process: Process): Promise<void> {
    const world = this.#world;
    const { rules } = world;
    const machine = this.#machine;
    const { path, outside } = machine.storageOptions(process);
    const loader = world.hasSlowReads
      ? new SimPageLoader(process, world.random.nextUint32(), world)
      : undefined;
    const storage = openNodeStorage(machine.driver, {
      ...rules,
      path,
      outside: { ...outside!, pageLoader: () => loader },
      workLimits: {},
    });
    plantDefect(storage);
    if (storage.log.identity === undefined) this.#giveIdentity(storage);
    const { clock } = process;
    const core = new NodeCore({
      ...rules,
      config: { ...simConfig(this.name, PEER_PORT, rules), commandMemoryBytes: 8 * 1024 * 1024 },
      logger: this.#logger(),
      storage,
      outside: {
        clock,
        entropy: this.#entropy,
        net: world.network.viewOf(process),
        names: NO_NAMES,
        schedule: (turn) => void clock.after(0, turn),
        uptime: () => ({ boot: "1", ms: process.sendMs }),
      },
      fatal: (error) => this.#onError(process, error),
    });
    await core.cluster.listen();
    core.cluster.clientPorts.setOwnPorts({ port: PEER_PORT + 1, tlsPort: 0 });
    const config = new ConfigStore();
    core.run({ config, limits: new Limits(config), view: (loop) => sessionView(loop) as NodeView });
    this.core = core;
    this.storage = storage;
    this.#disturbRequests(core, process);
  }

  /** Delays and repeats the steps that this node sends to other shards, and counts the traffic. */
  #disturbRequests({ cluster: { shardLinks } }: NodeCore, { clock }: Process): void {
    const world = this.#world;
    const request = shardLinks.request.bind(shardLinks);
    shardLinks.request = async (to, argv, timeoutMs) => {
      // A step may arrive again much later, through a node that was cut off.
      if (argv[0] === SHARD_NAME && world.random.next() < 0.1) {
        clock.after(
          world.random.below(1500),
          () => void request(to, argv, timeoutMs).catch(() => {}),
        );
      }
      // A report may overtake the step.
      if (argv[0] === SHARD_NAME && world.random.next() < 0.2) {
        await sleep(clock, world.random.below(60));
      }
      const reply = await request(to, argv, timeoutMs);
      world.count("requests between shards");
      world.count("bytes between shards", argumentsBytes(argv) + reply.length);
      return reply;
    };
  }

  #giveIdentity({ log }: NodeStorage): void {
    const { shard, nodeId, nodeCount, isForeign } = this.#options;
    const voters = isForeign ? [nodeId] : Array.from({ length: nodeCount }, (_, at) => at + 1);
    const addresses = Object.fromEntries(voters.map((id) => [id, `s${shard}n${id}:${PEER_PORT}`]));
    const configuration = { voters, votersOutgoing: [], learners: [], learnersNext: [], addresses };
    log.reset({ index: 0, term: 0, configuration });
    log.setIdentity({ clusterId: this.shardId, nodeId, incarnation: 1, runs: [nodeId] });
  }

  #onError(process: Process, error: unknown): void {
    if (!process.isAlive || error instanceof ProcessDied) return;
    this.#world.violate("no unexpected error", `${this.name}: ${(error as Error).stack ?? error}`);
  }

  #logger(): Logger {
    const world = this.#world;
    const note: Logger["info"] = (message, fields) => {
      const { thrown, ...others } = fields ?? {};
      if (typeof thrown === "string" && !thrown.includes(PLANTED_ERROR)) {
        world.violate("no command throws", `${this.name}: ${thrown}`);
      }
      if (/slot|undone|snapshot installed/.test(message)) world.count(message);
      world.note(`${this.name} log: ${message} ${JSON.stringify(others)}`);
    };
    return { debug() {}, info: note, warn: note, error: note };
  }
}
