import { Prng } from "../../base/prng.ts";
import type { SqliteDriver } from "../../storage/sqlite/types.ts";
import { type NodeRules, nodeRules } from "../invariants/node_rules.ts";
import { drawNetRules, SimNetwork } from "../nodes/net.ts";
import type { SimulationOptions } from "../options.ts";
import { brokenPremise, type Violation } from "../violation.ts";
import { Scheduler } from "../scheduler.ts";
import { Trace } from "../trace.ts";
import type { ShardMachine } from "./shard_machine.ts";
import { hasSlowReads } from "../nodes/page_loader.ts";

/** Several Raft groups on one simulated network. */
export class ShardWorld {
  readonly scheduler: Scheduler = new Scheduler();
  readonly random: Prng;
  readonly network: SimNetwork;
  readonly trace: Trace;
  readonly realDriver: SqliteDriver;
  readonly rules: NodeRules;
  readonly groups: ShardMachine[][] = [];
  /** The machines on which something has happened since the last check. */
  readonly touched: Set<ShardMachine> = new Set();
  readonly coverage: Map<string, number> = new Map();
  violation: Violation | undefined;
  /** Called when a leader applies a step of a shard. */
  onStep: (machine: ShardMachine) => void = () => {};

  /** Whether the clients of shards with several voters have `memory` durability. */
  usesMemoryDurability: boolean;
  readonly hasSlowReads: boolean;
  /** Whether the random faults have ended. */
  isHealed = false;
  readonly oracle: Pick<ShardWorld, "violate"> = this;
  #lastSessionId = 0;

  constructor({ seed, real, isTraced = false }: SimulationOptions) {
    const random = new Prng(Math.imul(seed, 0x9e3779b1) ^ 0x27d4eb2f);
    this.random = random;
    this.usesMemoryDurability = seed % 2 === 0;
    this.hasSlowReads = hasSlowReads(seed);
    const rules = nodeRules(random, 150 + random.below(150));
    this.rules = {
      ...rules,
      raft: {
        ...rules.raft,
        appendBytesMax: 1024 * 1024,
        uncommittedBytesMax: 1024 * 1024,
        // Clients expect a single store, so no write may be given up.
        recoveryWaitMs: Infinity,
      },
      cacheBytes: random.next() < 0.3 ? 64 * 1024 : 1024 * 1024,
      logBytesMax: rules.logBytesMax * 8,
      requestTimeoutMs: 1000 + random.below(2000),
      pieceBytes: 1024 << random.below(4),
    };
    const netRules = { ...drawNetRules(random, 0), latencyMsMax: 0.5 + random.next() * 3 };
    this.network = new SimNetwork(this.scheduler, new Prng(random.nextUint32()), netRules);
    this.trace = new Trace(isTraced);
    this.realDriver = real;
  }

  /** The leader of a group, or else any of its machines. */
  leaderOf(group: readonly ShardMachine[]): ShardMachine {
    return group.find(({ core }) => core?.group?.leadership.isLeader) ?? this.random.pick(group);
  }

  nextSessionId(): number {
    return ++this.#lastSessionId;
  }

  note(text: string): void {
    this.trace.note(this.scheduler.nowMs, text);
  }

  count(kind: string, amount = 1): void {
    this.coverage.set(kind, (this.coverage.get(kind) ?? 0) + amount);
  }

  violate(invariant: string, detail: string): void {
    this.violation ??= { invariant, detail: detail.slice(0, 2000) };
  }

  /** Ends the run as void, unless it has a violation already. */
  voidRun(premise: string, detail: string): void {
    this.violation ??= brokenPremise(premise, detail);
  }

  /** Ends the random faults. Stopped machines start again by themselves. */
  heal(): void {
    this.isHealed = true;
    this.network.heal();
    Object.assign(this.network.rules, { spikeShare: 0, loseShare: 0, breakShare: 0 });
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.scheduler.after(ms, resolve));
  }
}
