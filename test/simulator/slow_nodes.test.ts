// Slow nodes in simulated time: whose delay it is decides whether the leader is replaced.
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import type { Buffer } from "node:buffer";
import { encodeRequest } from "../../src/resp/encoder.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import { ReplyDecoder } from "../../src/resp/reply_decoder.ts";
import type { MemoryMachine } from "../../src/simulator/nodes/machine.ts";
import type { SimNode } from "../../src/simulator/nodes/node.ts";
import { ThinLinks } from "../../src/simulator/nodes/thin_links.ts";
import { DistantCluster, type Route } from "./distant_cluster.ts";

const TAKEOVER_MS = 5000;
const TIMEOUT_MS = 10_000;
const KEYS = Array.from({ length: 10_000 }, (_, at) => `${at}`);
const SLOW_WORK_MS = 200;
/** At `SLOW_WORK_MS`, this read takes about two seconds for each pass. */
const longRead = (passes: number) => ["EXISTS", ...Array(passes).fill(KEYS).flat()];
let cluster: DistantCluster;
let leader: SimNode;
let followers: SimNode[];
let term: number;

beforeEach(async () => {
  await (cluster = new DistantCluster(20)).start(2 ** 28, { logWriter: "worker" });
  cluster.slowDown(new ThinLinks(100_000, 20));
  await call("leader", "SET", "0", "v");
  [leader, ...followers] = cluster.leaderFirst;
  term = leader.group!.leadership.term;
});

afterEach(() => cluster.close());

const elections = () => followers[0].group!.leadership.term - term;
const problemsAt = ({ core }: SimNode) =>
  core!.clusterView!.status().problems!.filter(({ code }) => code !== "password_missing");
const idOf = ({ group }: SimNode) => group!.identity.nodeId;

/** Sends commands on a new connection. */
function send(route: Route, ...commands: string[][]) {
  const [socket, decoder, replies] = [cluster.connect(route), new ReplyDecoder(), [] as Reply[]];
  socket.on("data", (chunk: Buffer) => replies.push(...decoder.decode(chunk.toString("latin1"))));
  const write = (argv: string[]) => socket.write(encodeRequest(argv));
  commands.forEach(write);
  return { socket, write, replies };
}

async function call(route: Route, ...argv: string[]) {
  const [startMs, { replies }] = [cluster.scheduler.nowMs, send(route, argv)];
  await cluster.until(() => replies.length > 0);
  return { reply: replies[0], ms: cluster.scheduler.nowMs - startMs };
}

/** Returns when the leader has begun an iteration that ends in the future. */
async function untilStalled(): Promise<void> {
  await cluster.until(() => leader.group!.loopTime.workedMs > -Infinity);
}

test.each(["follower", "proxy"] as const)(
  "a write at the %s does not wait for the leader's long read, which runs once",
  async (route) => {
    for (const node of [leader, ...followers]) cluster.slowWork(node, SLOW_WORK_MS);
    const read = send(route === "proxy" ? route : "leader", longRead(8));
    await untilStalled();
    const write = await call(route, "INCR", "n");
    expect(write.reply).toBe(1);
    expect(write.ms).toBeLessThan(TAKEOVER_MS);
    await cluster.pause(4000);
    for (const node of followers) {
      expect(problemsAt(node)).toMatchObject([{ code: "member_slow", node: idOf(leader) }]);
    }
    await cluster.until(() => read.replies.length > 0);
    await cluster.pause(5000);
    expect([read.replies, elections()]).toEqual([[8], 1]);
    expect(followers.map(({ group }) => group!.loopTime.workedMs)).toEqual([-Infinity, -Infinity]);
    expect(problemsAt(leader)).toEqual([]);
  },
);

/** The problems that the leader and the second follower report within `durationMs`. */
async function codesWithin(durationMs: number): Promise<string[]> {
  const [endMs, codes] = [cluster.scheduler.nowMs + durationMs, new Set<string>()];
  for (; cluster.scheduler.nowMs < endMs; await cluster.pause(50)) {
    for (const { code } of [leader, followers[1]].flatMap(problemsAt)) codes.add(code);
  }
  return [...codes];
}

// The delays vary the age of the follower's last health report.
describe.each([2000, 2300, 2600, 2900])("health is never unknown if after %d ms", (delayMs) => {
  beforeEach(() => cluster.pause(delayMs));

  test("a follower runs a long read", async () => {
    cluster.slowWork(followers[0], SLOW_WORK_MS);
    send("follower", ["CLIENT", "CONSISTENCY", "stale"], longRead(4));
    expect(await codesWithin(12_000)).toEqual(["member_slow"]);
  });

  test("a follower freezes", async () => {
    followers[0].process!.block(cluster.scheduler.nowMs + 60_000);
    expect(await codesWithin(7000)).toEqual(["member_down"]);
  });
});

test("long reads that follow each other count together, and separate ones do not", async () => {
  cluster.slowWork(leader, SLOW_WORK_MS);
  for (let count = 0; count < 4; count++) {
    expect((await call("leader", ...longRead(1))).ms).toBeGreaterThan(1500);
    await cluster.pause(1000);
  }
  expect(elections()).toBe(0);
  const startMs = cluster.scheduler.nowMs;
  const { replies } = send("leader", ...Array(5).fill(longRead(1)));
  await cluster.until(() => elections() > 0 || replies.length === 5);
  expect(cluster.scheduler.nowMs - startMs).toBeLessThan(TAKEOVER_MS);
  await cluster.until(() => replies.length === 5);
  expect([replies, elections()]).toEqual([[1, 1, 1, 1, 1], 1]);
});

test("a crowd of clients that keeps the leader busy for seconds causes no election", async () => {
  const crowd = Array.from({ length: 3000 }, () => send("leader"));
  await cluster.pause(100);
  leader.process!.workMs = 100;
  for (const { write } of crowd) write(["GET", "0"]);
  await cluster.until(() => crowd.every(({ replies }) => replies.length > 0));
  await cluster.pause(1000);
  const { fromMs, toMs } = leader.group!.loopTime.stall;
  expect(toMs - fromMs).toBeGreaterThan(TAKEOVER_MS);
  expect(elections()).toBe(0);
});

test("a long write replaces the leader only if the others are faster", async () => {
  for (const node of [leader, ...followers]) cluster.slowWork(node, 5 * SLOW_WORK_MS);
  expect((await call("proxy", "DEL", ...KEYS)).ms).toBeGreaterThan(1.5 * TAKEOVER_MS);
  // A follower may learn of the commit only when the leader has finished.
  await cluster.pause(15_000);
  expect(elections()).toBe(0);
  for (const node of followers) cluster.slowWork(node, 0);
  await call("proxy", "SET", "0", "v");
  const write = await call("proxy", "DEL", ...KEYS);
  expect([write.reply, cluster.leaderCount]).toEqual([1, 2]);
  expect(write.ms).toBeLessThan(TAKEOVER_MS);
});

test("a follower keeps a slow leader that it could not replace", async () => {
  followers[1].crash(false, "to leave no majority without the leader");
  cluster.slowWork(leader, SLOW_WORK_MS);
  const { replies } = send("leader", longRead(5));
  while (replies.length === 0) {
    await cluster.pause(100);
    expect(followers[0].group!.leadership).toMatchObject({ leader: idOf(leader), term });
  }
});

test.each([[1, 1], [3, 0]])(
  "with %d of three slow logs, %d transfers follow",
  async (slow, transfers) => {
    const disks = [leader, ...followers].slice(0, slow).map(({ machine }) =>
      machine as MemoryMachine
    );
    for (const { rules } of disks) rules.stallMs = 2900;
    const { write } = send("follower");
    const codes = new Set<string>();
    for (let count = 0; count < 150; count++, await cluster.pause(200)) {
      write(["INCR", "n"]);
      for (const { code } of problemsAt(followers[0])) codes.add(code);
    }
    expect([elections(), codes.has("disk_slow")]).toEqual([transfers, transfers > 0]);
    for (const { rules } of disks) rules.stallMs = 0;
    await cluster.until(() => problemsAt(followers[0]).length === 0);
  },
);

test("a leader whose log was slow a moment ago is replaced before clients get errors", async () => {
  const { lag } = leader.group!.loopTime;
  for (let writes = 0; writes < 2; writes++, await cluster.pause(3000)) {
    const nowMs = leader.group!.monotonicMs();
    lag.recordWrite(2100, nowMs - 2100, nowMs);
  }
  expect([lag.ms, elections()]).toEqual([2100, 0]);
  leader.process!.block(cluster.scheduler.nowMs + 60_000);
  const { reply, ms } = await call("follower", "INCR", "n");
  expect(ms).toBeLessThan(4500);
  expect([reply, elections()]).toEqual([1, 1]);
});

/** Sends a pipeline of reads every 20 ms. Returns how long it took until `isOver`. */
async function sendPipelines(client: ReturnType<typeof send>, isOver: () => boolean) {
  const startMs = cluster.scheduler.nowMs;
  for (; !isOver() && cluster.scheduler.nowMs < startMs + 20_000; await cluster.pause(20)) {
    client.socket.write(encodeRequest(["GET", "0"]).repeat(100));
  }
  return cluster.scheduler.nowMs - startMs;
}

test("ordinary pipelines do not delay the report of a frozen follower", async () => {
  const client = send("leader", ["CLIENT", "CONSISTENCY", "lease"]);
  followers[1].process!.block(cluster.scheduler.nowMs + 60_000);
  const isReported = () => problemsAt(leader).some(({ code }) => code === "member_down");
  expect(await sendPipelines(client, isReported)).toBeLessThan(3300);
  expect(new Set(client.replies.slice(1))).toEqual(new Set(["v"]));
});

test("ordinary pipelines do not keep a cut-off node from telling its proxies", async () => {
  const client = send("follower", ["CLIENT", "CONSISTENCY", "stale"]);
  cluster.cutOff(followers[0]);
  const hasNoLeader = () => cluster.standingOf(followers[0]) === "waits";
  expect(await sendPipelines(client, hasNoLeader)).toBeLessThan(800);
  expect(new Set(client.replies.slice(1))).toEqual(new Set(["v"]));
});

test.each(
  [
    ["leader", 3000, 0],
    ["leader", 100_000, 0],
    ["follower", 100_000, 0],
    ["leader", 100_000, 1000],
    ["follower", 100_000, 1000],
  ] as const,
)(
  "a write at the %s times out beside messages of %d bytes, with a backlog of %d ms",
  async (route, bytes, backlogMs) => {
    const message = ["PUBLISH", "news", "x".repeat(bytes)];
    cluster.slowDown(new ThinLinks(backlogMs === 0 ? 100_000 : bytes / 100, 20));
    send("follower", ["SUBSCRIBE", "news"]);
    await cluster.pause(500);
    const publisher = send("leader", ...Array(backlogMs / 100).fill(message));
    for (const { machine } of followers) (machine as MemoryMachine).rules.stallMs = Infinity;
    const [startMs, { replies }] = [cluster.scheduler.nowMs, send(route, ["INCR", "n"])];
    for (; replies.length === 0; await cluster.pause(100)) publisher.write(message);
    expect((replies[0] as ErrorReply).text).toStartWith("UNKNOWN");
    expect(cluster.scheduler.nowMs - startMs).toBeLessThan(TIMEOUT_MS + 500 + 5 * backlogMs);
    expect(publisher.replies.filter((reply) => reply instanceof ErrorReply)).toEqual([]);
  },
);

test("a quarantine that arrives after a node's return does not make it report no leader", async () => {
  const [follower] = followers;
  // After a partition, the leader repeats its quarantine on each new connection.
  leader.process!.enter(() => leader.core!.cluster.router.send(idOf(follower), ["fence", "1"]));
  await cluster.until(() => follower.group!.absence.isAway);
  for (; follower.group!.absence.isAway; await cluster.pause(10)) {
    expect(cluster.standingOf(follower)).toBe("serves");
  }
});
