import { Prng } from "../../src/base/prng.ts";
import { loadCatalog } from "../../src/commands/acl/catalog.ts";
import { ConfigStore } from "../../src/commands/config/store.ts";
import { commands } from "../../src/commands/table.ts";
import { PIECE_BYTES } from "../../src/constants.ts";
import { OutputScheduler } from "../../src/listeners/output_scheduler.ts";
import { register } from "../../src/listeners/resp/listener.ts";
import { RespSession } from "../../src/listeners/resp/session.ts";
import { Limits } from "../../src/server/limits.ts";
import { type Standing, standingOf } from "../../src/server/features/proxy_sessions/standing.ts";
import { SimProxy } from "../../src/simulator/clients/proxied.ts";
import { drainLater, loadDrain } from "../../src/simulator/drain.ts";
import { type NodeRules, nodeRules } from "../../src/simulator/invariants/node_rules.ts";
import type { MemoryMachine } from "../../src/simulator/nodes/machine.ts";
import { SimNetwork } from "../../src/simulator/nodes/net.ts";
import { SimNode } from "../../src/simulator/nodes/node.ts";
import { SimStream } from "../../src/simulator/nodes/stream.ts";
import type { ThinLinks } from "../../src/simulator/nodes/thin_links.ts";
import { Oracle } from "../../src/simulator/oracle/oracle.ts";
import { Scheduler } from "../../src/simulator/scheduler.ts";
import { Trace } from "../../src/simulator/trace.ts";
import { World } from "../../src/simulator/world.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";

/** The round trip between two nodes, and between the clients and the leader. */
export const TRIP_MS = 200;

/** The clients are beside the follower and the proxy. */
export const ROUTES = ["leader", "follower", "proxy"] as const;
export type Route = (typeof ROUTES)[number];

const WAIT_MS = 60_000;

/** Three nodes in three regions and a proxy, in simulated time and without faults. */
export class DistantCluster {
  readonly scheduler = new Scheduler();
  readonly #random = new Prng(1);
  readonly #world: World;
  #proxy!: SimProxy;

  /** `tripMs`: between two nodes. */
  constructor(tripMs = TRIP_MS) {
    const network = new SimNetwork(this.scheduler, this.#random, {
      regionMs: tripMs / 2,
      latencyMsMax: 0,
      spikeShare: 0,
      spikeMsMax: 0,
      loseShare: 0,
      duplicateShare: 0,
      reorderShare: 0,
      breakShare: 0,
    });
    this.#world = new World(this.scheduler, network, new Oracle(), new Trace(false));
  }

  /** Gives the nodes memory for only one large request at a time. Call it before `start`. */
  limitMemory(): void {
    this.#world.hasScarceMemory = true;
  }

  /** `bufferBytes`: of the proxy. */
  async start(bufferBytes?: number, changes: Partial<NodeRules> = {}): Promise<void> {
    await loadCatalog(commands);
    const world = this.#world;
    const drawn = nodeRules(this.#random, world.electionTimeoutMs = 1000);
    const rules: NodeRules = {
      ...drawn,
      raft: {},
      workLimits: { ...drawn.workLimits, commandUnitsMax: Infinity },
      cacheBytes: 16 << 20,
      logBytesMax: 16 << 20,
      pieceBytes: PIECE_BYTES,
      requestTimeoutMs: 10_000,
      ...changes,
    };
    const shared = {
      world,
      rules,
      realDriver: await loadSqlite(),
      isOnFiles: false,
      replica: false,
    };
    world.founders = [1, 2, 3].map((number) =>
      new SimNode({ ...shared, number, seed: number, join: [], bootstrapExpect: 3 })
    );
    for (const node of world.nodes) node.start();
    await this.until(() => world.nodes.every(({ group }) => (group?.ops.applied.version ?? 0) > 1));
    for (const { name, group } of world.nodes) {
      world.proxyDistancesMs.set(name, group!.leadership.isLeader ? TRIP_MS / 2 : TRIP_MS);
    }
    this.#proxy = new SimProxy(world, this.#random, world.nodes, { bufferBytes });
    await this.pause(5000);
  }

  /** Limits the links between the nodes, and lets 1,024 steps of a command take `workMs`. */
  slowDown(links: ThinLinks, workMs = 0): void {
    this.#world.network.thinLinks = links;
    for (const node of this.#world.nodes) {
      (node.machine as MemoryMachine).disk.spaceBytes = 2 ** 30;
      this.slowWork(node, workMs);
    }
  }

  /** Lets 1,024 steps of a command take `workMs` on one node. */
  slowWork({ process, rules }: SimNode, workMs: number): void {
    process!.workMs = workMs * rules.workLimits.stepsPerCheck! / 1024;
  }

  cutOff({ name }: SimNode): void {
    for (const other of this.#world.nodes) {
      this.#world.network.cut(name, other.name);
      this.#world.network.cut(other.name, name);
    }
  }

  /** The number of terms that have had a leader. A split vote has none. */
  get leaderCount(): number {
    return this.#world.oracle.leaderCount;
  }

  /** The number of connections that have lost their node. */
  get proxyMoves(): number {
    return this.#proxy.core.counts.moves;
  }

  get leaderFirst(): SimNode[] {
    const leads = ({ group }: SimNode) => Number(group!.leadership.isLeader);
    return this.#world.nodes.toSorted((a, b) => leads(b) - leads(a));
  }

  /** What a node would report to a proxy. */
  standingOf({ group, storage }: SimNode): Standing {
    return standingOf(group!, storage!.metadata, undefined).standing;
  }

  /** The most bytes that a node has sent to another one since `slowDown`. */
  get sentBytesMax(): number {
    return Math.max(...this.#world.network.thinLinks!.sentBytes.values());
  }

  groupOf(route: "leader" | "follower") {
    return this.#world.nodes.map(({ group }) => group!)
      .find(({ leadership }) => leadership.isLeader === (route === "leader"))!;
  }

  connect(route: Route): SimStream {
    if (route === "proxy") {
      const socket = SimStream.open(this.scheduler, this.#random);
      this.#proxy.core.accept(socket.peer, { protocol: "resp" });
      return socket;
    }
    const { process, server, name } = this.#world.nodes.find(({ group }) =>
      group?.leadership.isLeader === (route === "leader")
    )!;
    const socket = SimStream.open(this.scheduler, this.#random, process);
    if (route === "leader") socket.distanceMs = socket.peer.distanceMs = TRIP_MS / 2;
    process!.enter(() => {
      const session = new RespSession(server!, socket.peer, {
        id: this.#world.nextSessionId(),
        nowMs: server!.monotonicMs(),
        remoteAddress: "client",
        localAddress: name,
        passwordRequired: () => server!.access.passwordRequired,
      }, { limits: new Limits(new ConfigStore()), scheduler: new OutputScheduler() });
      register(server!, new Set(), session, socket.peer);
      socket.peer.on("data", session.receive.bind(session));
    });
    return socket;
  }

  pause(ms: number): Promise<void> {
    let isOver = false;
    this.scheduler.after(ms, () => isOver = true);
    return this.until(() => isOver);
  }

  async until(isReached: () => boolean): Promise<void> {
    const drain = await loadDrain();
    const endMs = this.scheduler.nowMs + WAIT_MS;
    while (!isReached()) {
      if (this.scheduler.nextMs > endMs) {
        throw new Error(`Timed out: ${JSON.stringify(this.#world.oracle.violation)}`);
      }
      this.scheduler.take()!();
      if (drain === undefined) await drainLater();
      else drain();
      this.#world.check();
    }
  }

  close(): void {
    for (const node of this.#world.nodes) {
      node.process?.die(true);
      node.machine.wipe();
    }
  }
}
