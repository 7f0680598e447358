// A proxy in simulated time, before nodes whose frames the tests write.

import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { HTTP_IDLE_TIMEOUT_MS } from "../../src/constants.ts";
import { FrameInput } from "../../src/listeners/proxied/frames.ts";
import { FrameOutput } from "../../src/listeners/proxied/output.ts";
import { FLAG, MAGIC, TO_NODE, TO_PROXY } from "../../src/listeners/proxied/wire.ts";
import { ProxyCore } from "../../src/proxy/proxy.ts";
import { SimStream } from "../../src/simulator/nodes/stream.ts";
import { NO_LOG } from "../../src/simulator/observe.ts";
import { Scheduler } from "../../src/simulator/scheduler.ts";

const REPORT = { standing: "serves", reason: "", clusterId: "c", voters: 1, term: 1, timeline: 0 };

function start(ports = [1]) {
  const [scheduler, random] = [new Scheduler(), new Prng(1)];
  const node = {
    delayMs: 0,
    suspendedMs: 0,
    probes: 0,
    leader: 1,
    dead: 0,
    idleTimeoutMs: 0,
    /** The port of a node that has no leader. */
    waiting: 0,
    /** The port of each attempt. */
    attempts: [] as number[],
    sockets: [] as SimStream[],
    agesMs: [] as number[],
    outputs: [] as FrameOutput[],
  };
  const nowMs = () => scheduler.nowMs + node.suspendedMs;
  const defer = (run: () => void) => void scheduler.after(0, run);
  const connect = ({ port }: { port: number }) => {
    const near = SimStream.open(scheduler, random);
    const input = new FrameInput(Infinity);
    const output = new FrameOutput(near.peer, { dataType: TO_PROXY.data, defer });
    const payload = () =>
      Buffer.from(JSON.stringify({
        ...REPORT,
        isLeader: port === node.leader,
        takesCursors: true,
        idleTimeoutMs: node.idleTimeoutMs,
        ...port === node.waiting && { standing: "waits" },
      }));
    const report = () =>
      output.writeControl({
        type: TO_PROXY.report,
        flags: 1,
        numbers: [nowMs()],
        payload: payload(),
      });
    let bytes = 0;
    if (port === node.dead) return near;
    node.outputs.push(output);
    node.sockets.push(near.peer);
    near.peer.on("data", (chunk: Buffer) => {
      if ((bytes += chunk.length) > MAGIC.length) input.push(chunk);
      while (input.next()) {
        if (input.type === TO_NODE.data) node.agesMs.push(nowMs() - input.number(1));
        if (input.type === TO_NODE.hello) node.attempts.push(port);
        if (input.type !== TO_NODE.probe) continue;
        node.probes++;
        scheduler.after(node.delayMs, report);
      }
    });
    return near;
  };
  const after = (
    delayMs: number,
    run: () => void,
  ) => (scheduler.after(delayMs, run), { cancel() {} });
  const core = new ProxyCore(
    {
      clock: { monotonicMs: nowMs, after },
      logger: NO_LOG,
      randomName: () => "name",
      connect,
      defer,
    },
    { route: "leader", requestTimeoutMs: 60_000, bufferBytes: 2 ** 30 },
  );
  core.nodes.setGiven(ports.map((port) => ({ host: "node", port })));
  const open = (protocol: "resp" | "http" = "resp") => {
    const client = SimStream.open(scheduler, random);
    core.accept(client.peer, { protocol });
    return client;
  };
  /** Returns whether the node counted as serving throughout. */
  const run = (durationMs: number) => {
    let serves = true;
    for (const endMs = scheduler.nowMs + durationMs; scheduler.nowMs < endMs;) {
      scheduler.take()?.();
      serves &&= core.nodes.isServing;
    }
    return serves;
  };
  run(1000);
  return { core, node, client: open(), open, run };
}

test("the request that wakes a suspended proxy carries a recent log time", () => {
  const { node, client, run } = start();
  node.suspendedMs = 100_000;
  client.write("INCR n\r\n");
  run(50);
  expect(node.agesMs.length).toBeGreaterThan(0);
  expect(Math.max(...node.agesMs)).toBeLessThan(50);
});

test("the proxy probes quickly only while a non-blocking request is pending", () => {
  const { node, client, run } = start();
  const probesIn10s = () => (node.probes = 0, run(10_000), node.probes);
  expect(probesIn10s()).toBe(5);
  client.write("BLPOP q 0\r\n");
  expect(probesIn10s()).toBeGreaterThan(40);
  node.outputs[0].writeControl({ stream: 1, type: TO_PROXY.data, flags: FLAG.blocked });
  expect(probesIn10s()).toBeLessThan(8);
});

test("the proxy's timeout adapts to the latency of the node", () => {
  const { node, client, run } = start();
  client.write("GET k\r\n");
  for (node.delayMs of [500, 1200, 3000]) expect(run(10_000)).toBe(true);
  node.delayMs = 0;
  run(600_000);
  node.delayMs = 1200;
  expect(run(2000)).toBe(false);
});

test("a node that can announce a long command only once has more time, but not for ever", () => {
  const { node, client, run } = start();
  node.delayMs = 60_000;
  client.write("GET k\r\n");
  node.outputs[0].writeControl({ type: TO_PROXY.busy, flags: 1 });
  expect([run(14_000), run(3000)]).toEqual([true, false]);
});

test("a late reply for an abandoned stream reaches no other client", () => {
  const { node, client, open, run } = start();
  const reply = (stream: number, text: string) => {
    const [numbers, payload] = [[text.length, 7, 7], Buffer.from(text)];
    node.outputs[0].writeControl({ stream, type: TO_PROXY.data, numbers, payload });
    run(200);
  };
  client.write("GET a\r\n");
  run(200);
  client.destroy();
  run(200);
  node.outputs[0].writeControl({ stream: 1, type: TO_PROXY.reset });
  run(200);
  let text = "";
  const next = open();
  next.on("data", (chunk: Buffer) => text += chunk);
  next.write("GET b\r\n");
  run(200);
  reply(1, "+a\r\n");
  reply(2, "+b\r\n");
  expect(text).toBe("+b\r\n");
});

test("a receiver of invalidations is closed as soon as new connections go to another node", () => {
  const { node, client, open, run } = start([1, 2]);
  client.write("SUB\r\n");
  run(200);
  const flags = FLAG.caches | FLAG.pinned | FLAG.stays | FLAG.subscribed;
  node.outputs[0].writeControl({ stream: 1, type: TO_PROXY.data, flags, numbers: [0, 5, 5] });
  run(200);
  expect(client.isClosed).toBe(false);
  // While a request waits, the proxy probes at each tick.
  open().write("GET k\r\n");
  node.waiting = 1;
  run(300);
  node.waiting = 0;
  run(10_000);
  expect(client.isClosed).toBe(true);
});

/** Kills the leader of three nodes, at which 200 clients wait. */
function afterKill() {
  const { node, open, run } = start([1, 2, 3]);
  for (let left = 200; left > 0; left--) open().write("GET k\r\n");
  run(200);
  node.dead = 1;
  node.sockets[0].destroy();
  run(500);
  const counts = () => [2, 3].map((port) => node.attempts.filter((each) => each === port).length);
  return { node, run, counts };
}

test("few clients move during an election, and the others go straight to the new leader", () => {
  const { node, run, counts } = afterKill();
  expect(counts()).toEqual([16, 0]);
  node.leader = 3;
  run(600);
  expect(counts()).toEqual([16, 184]);
});

test("without a new leader, all move to a follower, which then has more time", () => {
  const { node, run, counts } = afterKill();
  node.leader = 0;
  run(1100);
  expect(counts()).toEqual([200, 0]);
  node.delayMs = 1500;
  run(1400);
  expect(counts()).toEqual([200, 0]);
});

test("SCRIPT DEBUG waits for a node, because redis-cli would ignore a refusal", () => {
  const { node, client, run } = start();
  let text = "";
  client.on("data", (chunk: Buffer) => text += chunk);
  node.dead = 1;
  node.sockets[0].destroy();
  client.write("GET k\r\nSCRIPT DEBUG YES\r\nEVAL return 0\r\n");
  run(130_000);
  expect([text.match(/^-\w+/gm)?.length, client.isClosed]).toEqual([1, false]);
});

test("the node's timeout closes idle clients that are attached to no node", () => {
  const { core, node, client: unused, open, run } = start();
  const [idle, subscriber, blocked, http] = [open(), open(), open(), open("http")];
  const closed = () =>
    Object.entries({ unused, idle, subscriber, blocked, http })
      .flatMap(([name, { isClosed }]) => isClosed ? [name] : []);
  const mark = (stream: number, flags: number, answered: number) => {
    // A subscriber without a cursor would be closed when it loses its node.
    const cursor = flags & FLAG.subscribed ? [0, 0, 0] : [];
    const numbers = [0, answered, answered, 0, 0, 0, ...cursor];
    node.outputs[0].writeControl({ stream, type: TO_PROXY.data, flags, numbers });
  };
  for (const each of [idle, subscriber, blocked]) {
    each.write("BLPOP q 0\r\n");
    run(200);
  }
  mark(2, FLAG.subscribed | FLAG.stays, 11);
  mark(3, FLAG.blocked, 0);
  run(60_000);
  expect(closed()).toEqual([]);

  node.idleTimeoutMs = 10_000;
  run(3000);
  expect(closed()).toEqual(["unused"]);

  // The time of a client counts from its last reply, and also passes without any node.
  mark(1, 0, 11);
  run(200);
  node.dead = 1;
  node.sockets[0].destroy();
  run(9000);
  expect(closed()).toEqual(["unused"]);
  run(2000);
  expect([closed(), core.clients]).toEqual([["unused", "idle"], 3]);
  subscriber.destroy();
  blocked.destroy();
  run(HTTP_IDLE_TIMEOUT_MS);
  expect(closed()).toContain("http");
});
