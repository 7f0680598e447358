import { hasEnded, type Move } from "../../../src/storage/metadata/shard_state.ts";
import type { ShardsStatus } from "../../../src/commands/shards_view.ts";
import { shortShardId } from "../../../src/base/placement.ts";
import { hasSlot, keySlot, type SlotRange, SLOTS } from "../../../src/base/slots.ts";
import { type ClusterNode, type ClusterOptions, orThrow, TestCluster } from "../cluster/cluster.ts";
import { until } from "../harness.ts";
import { type Decoded, RespError } from "../resp_client.ts";

/** Several clusters on this machine, which may be the shards of one. */
export class TestShards {
  readonly shards: readonly TestCluster[];

  constructor(shards: readonly TestCluster[]) {
    this.shards = shards;
  }

  /** Starts separate clusters, by default of one node each. */
  static async separate(count: number, options: ClusterOptions = {}): Promise<TestShards> {
    const shards: TestCluster[] = [];
    while (shards.length < count) shards.push(await TestCluster.start({ nodes: 1, ...options }));
    return new TestShards(shards);
  }

  /** Starts shards with equal ranges of slots. */
  static async start(count: number, options: ClusterOptions = {}): Promise<TestShards> {
    const all = await TestShards.separate(count, options);
    await all.join();
    await all.spread();
    return all;
  }

  /** Makes all clusters shards of the first. */
  async join(): Promise<void> {
    for (const { nodes } of this.shards.slice(1)) {
      orThrow(await this.node(0).command("RAFT.SHARD", "ADD", nodes[0].address));
    }
  }

  /** Gives each shard an equal range of the slots of the first. */
  async spread(): Promise<void> {
    const start = (shard: number) => Math.floor(shard * SLOTS / this.shards.length);
    for (let to = 1; to < this.shards.length; to++) {
      await this.move(0, to, start(to), start(to + 1) - 1);
    }
    await this.settled();
  }

  /** Spreads a tenant, and gives each shard the same hash slots of it as `spread` does. */
  async spreadTenant(name: string): Promise<void> {
    orThrow(await this.node(0).command("RAFT.SHARD", "SPREAD", name));
    const { shards, tenants } = await this.status();
    const base = tenants!.find((each) => each.name === name)!.block * SLOTS;
    const from = shards.findIndex(({ allSlots }) => hasSlot(allSlots!, base));
    const start = (shard: number) => base + Math.floor(shard * SLOTS / this.shards.length);
    for (const to of this.shards.keys()) {
      if (to !== from) await this.#moveSlots(from, to, [[start(to), start(to + 1) - 1]]);
    }
  }

  /** Moves a whole tenant, without the time that the command line takes to start. */
  async moveTenant(name: string, from: number, to: number): Promise<void> {
    const base = (await this.status(from)).tenants!.find((each) => each.name === name)!.block *
      SLOTS;
    await this.#moveSlots(from, to, [[base, base + SLOTS - 1]]);
  }

  /** Moves the slots of all tenants, also of future ones. */
  async empty(from: number, to: number): Promise<void> {
    const id = await this.idOf(from);
    const { allSlots } = (await this.status(from)).shards.find((each) => each.id.startsWith(id))!;
    if (allSlots!.length > 0) await this.#moveSlots(from, to, allSlots!);
  }

  async status(shard = 0): Promise<ShardsStatus> {
    return JSON.parse(String(orThrow(await this.node(shard).command("RAFT.SHARD", "STATUS"))));
  }

  async #moveSlots(from: number, to: number, slots: readonly SlotRange[]): Promise<void> {
    const source = this.node(from);
    const target = (await this.node(to).info())!.raft_cluster_id;
    orThrow(await source.command("RAFT.SHARD", "MOVE", target, ...slots.flat().map(String)));
    const lastMove = async (): Promise<Move> =>
      JSON.parse(String(await source.command("RAFT.SHARD", "MOVES"))).at(-1);
    await until(async () => hasEnded(await lastMove()), "the end of a move");
    const move = await lastMove();
    if (move.phase !== "success") throw new Error(JSON.stringify(move));
  }

  get nodes(): ClusterNode[] {
    return this.shards.flatMap(({ nodes }) => nodes);
  }

  /** A running node of a shard. */
  node(shard: number): ClusterNode {
    return this.shards[shard].nodes.find(({ isRunning }) => isRunning)!;
  }

  /** The short ID by which the command line names a shard. */
  async idOf(shard: number): Promise<string> {
    return shortShardId((await this.node(shard).info())!.raft_cluster_id);
  }

  async beginMove(from: number, to: number, first: number, last = first): Promise<void> {
    const id = String(await this.node(to).command("CLUSTER", "MYID"));
    orThrow(
      await this.node(from).command(
        "CLUSTER",
        "MIGRATESLOTS",
        "SLOTSRANGE",
        `${first}`,
        `${last}`,
        "NODE",
        id,
      ),
    );
  }

  /** The newest entry of a shard's CLUSTER GETSLOTMIGRATIONS. */
  async lastMove(shard: number): Promise<Record<string, Decoded>> {
    const [fields = []] = await this.node(shard).command(
      "CLUSTER",
      "GETSLOTMIGRATIONS",
    ) as Decoded[][];
    return Object.fromEntries(fields.flatMap((name, at) => at % 2 ? [] : [[name, fields[at + 1]]]));
  }

  async moveEnded(shard: number): Promise<Record<string, Decoded>> {
    await until(
      async () => /success|failed|cancelled/.test(`${(await this.lastMove(shard)).state}`),
      "the end of a move",
      600_000,
    );
    return this.lastMove(shard);
  }

  /** Moves slots. Throws unless that succeeds. */
  async move(from: number, to: number, first: number, last = first): Promise<void> {
    await this.beginMove(from, to, first, last);
    const move = await this.moveEnded(from);
    if (move.state !== "success") throw new Error(JSON.stringify(move));
  }

  /** Waits until all running nodes give the same CLUSTER SLOTS. */
  settled(): Promise<void> {
    return until(async () => {
      const running = this.nodes.filter(({ isRunning }) => isRunning);
      const tables = await Promise.all(running.map((node) => node.command("CLUSTER", "SLOTS")));
      return new Set(tables.map(String)).size === 1;
    }, "equal slot tables");
  }

  /** Waits until the first shard knows a master's epoch, which grows with a restart. */
  announced(master: ClusterNode): Promise<void> {
    const line = RegExp(`:${master.port}@\\S+ (?:myself,)?master - \\d+ \\d+ (\\d+) connected`);
    return until(async () => {
      const both = [master, this.node(0)];
      const tables = await Promise.all(both.map((node) => node.command("CLUSTER", "NODES")));
      const epochs = new Set(tables.map((table) => line.exec(String(table))?.[1]));
      return epochs.size === 1 && !epochs.has(undefined);
    }, "equal epochs");
  }

  /** Sends a command to the first shard, and follows a redirection. */
  async command(...argv: string[]): Promise<Decoded> {
    const reply = await this.node(0).command(...argv);
    const port = reply instanceof RespError && /^MOVED .*:(\d+)$/.exec(reply.text)?.[1];
    return port ? this.nodes.find((node) => node.port === Number(port))!.command(...argv) : reply;
  }

  /** A key that `spread` gives to this shard. */
  keyOn(shard: number, prefix = "k"): string {
    for (let i = 0;; i++) {
      if (Math.floor(keySlot(prefix + i) * this.shards.length / SLOTS) === shard) return prefix + i;
    }
  }

  async kill(): Promise<void> {
    await Promise.all(this.shards.map((shard) => shard.kill()));
  }
}
