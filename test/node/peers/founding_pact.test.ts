import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import {
  type Candidate,
  type Founder,
  FoundingPact,
  type Step,
} from "../../../src/node/peers/founding_pact.ts";

const EXPECTED = 3;

/** A node that looks for others by DNS, without its network and disk. */
class Looking {
  readonly bootId: string;
  seen: readonly string[];
  promised: readonly Founder[] = [];
  founded: string | undefined;
  #pact = new FoundingPact(EXPECTED);

  constructor(bootId: string) {
    this.bootId = bootId;
    this.seen = [bootId];
  }

  /** What it tells others at this moment. */
  get said(): Candidate {
    const { bootId, seen, promised } = this;
    return { bootId, address: `${bootId}:1`, seen, promised };
  }

  /** Its process starts again: it knows only what is on its disk. */
  restart(): void {
    this.#pact = new FoundingPact(EXPECTED);
    this.seen = [this.bootId];
  }

  look(others: readonly Candidate[], nodeCount: number, quietMs: number, nowMs: number): Step {
    this.seen = [this.bootId, ...others.map(({ bootId }) => bootId)].sort();
    const step = this.#pact.next({ own: this.said, others, nodeCount, quietMs, nowMs });
    if (step.kind === "promise") this.promised = step.founders;
    if (step.kind === "found") this.founded = step.founders.map(({ bootId }) => bootId).join();
    return step;
  }
}

/** Each node asks at its own times, and hears what the others said a while before. */
function run(
  seed: number,
  count: number,
  named: (node: number, nowMs: number, random: Prng) => readonly number[],
): Looking[] {
  const random = new Prng(seed);
  const nodes = Array.from({ length: count }, (_, i) => new Looking(`node${i}`));
  const history: Candidate[][] = [];
  const lastNews = nodes.map(() => 0);
  const known = nodes.map(() => "");
  for (let nowMs = 0; nowMs < 12_000; nowMs += 50) {
    history.push(nodes.map(({ said }) => said));
    for (const [i, node] of nodes.entries()) {
      if (node.founded !== undefined || random.next() < 0.7) continue;
      if (random.next() < 0.01) node.restart();
      const names = named(i, nowMs, random);
      if (names.join() !== known[i]) lastNews[i] = nowMs;
      known[i] = names.join();
      const old = (other: number) =>
        history[Math.max(0, history.length - 1 - Math.floor(random.next() * 8))][other];
      const met = names.filter((other) => other !== i && nodes[other].founded === undefined);
      // A founder tells its list: who is in it founds the same cluster.
      const founder = names.map((other) => nodes[other]).find(({ founded }) =>
        founded?.split(",").includes(node.bootId)
      );
      if (founder !== undefined) node.founded = founder.founded;
      else node.look(met.map(old), names.length, nowMs - lastNews[i], nowMs);
    }
  }
  return nodes;
}

const clustersOf = (nodes: readonly Looking[]) =>
  new Set(nodes.flatMap(({ founded }) => founded ?? []));

test("three nodes that DNS names to all found one cluster, also after restarts", () => {
  for (let seed = 1; seed <= 50; seed++) {
    const nodes = run(seed, 3, () => [0, 1, 2]);
    expect(nodes.map(({ founded }) => founded)).toEqual(Array(3).fill("node0,node1,node2"));
  }
});

test("of five nodes three found the cluster, when three are more than half", () => {
  const nodes = run(1, 5, () => [0, 1, 2, 3, 4]);
  expect([...clustersOf(nodes)]).toEqual(["node0,node1,node2"]);
});

test("nodes whose DNS names different others never found two clusters that share a node", () => {
  let founded = 0;
  for (let seed = 1; seed <= 400; seed++) {
    const answers = new Map<string, readonly number[]>();
    const nodes = run(seed, 5, (node, nowMs, random) => {
      // Each node's answer changes every few seconds.
      const key = `${node} ${Math.floor(nowMs / 3000)}`;
      const others = [0, 1, 2, 3, 4].filter((each) => each === node || random.next() < 0.5);
      if (!answers.has(key)) answers.set(key, seed % 2 === 0 ? others.slice(0, 3) : others);
      return answers.get(key)!;
    });
    const clusters = [...clustersOf(nodes)];
    founded += clusters.length;
    expect(clusters.length).toBeLessThan(2);
  }
  expect(founded).toBeGreaterThan(0);
});

test("a node whose DNS answers change at the worst moment is in one cluster only", () => {
  for (let seed = 1; seed <= 300; seed++) {
    const turnMs = 2000 + seed * 5;
    const nodes = run(seed, 5, (node, nowMs) => {
      const isLeft = node < 2 || (node === 2 && nowMs < turnMs);
      return isLeft ? [0, 1, 2] : [2, 3, 4];
    });
    expect(clustersOf(nodes).size).toBeLessThan(2);
  }
});

test("DNS that names twice as many nodes as expected founds nothing", () => {
  const pact = new FoundingPact(1);
  const own: Candidate = { bootId: "a", address: "a:1", seen: [], promised: [] };
  const at = (nowMs: number, nodes: number) =>
    pact.next({ own, others: [], nodeCount: nodes, quietMs: nowMs, nowMs });
  expect(at(0, 2)).toMatchObject({ kind: "wait" });
  expect(at(9000, 2)).toEqual({ kind: "wait", why: expect.stringContaining("more than half") });
  expect(at(9050, 1)).toMatchObject({ kind: "promise" });
});
