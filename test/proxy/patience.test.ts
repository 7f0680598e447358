// A proxy in simulated time, before a node whose frames the tests write.

import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { FrameInput } from "../../src/listeners/proxied/frames.ts";
import { FrameOutput } from "../../src/listeners/proxied/output.ts";
import { FLAG, MAGIC, TO_NODE, TO_PROXY } from "../../src/listeners/proxied/wire.ts";
import { ProxyCore } from "../../src/proxy/proxy.ts";
import { SimStream } from "../../src/simulator/nodes/stream.ts";
import { NO_LOG } from "../../src/simulator/observe.ts";
import { Scheduler } from "../../src/simulator/scheduler.ts";

const REPORT = Buffer.from(
  JSON.stringify({
    standing: "serves",
    reason: "",
    clusterId: "c",
    voters: 1,
    term: 1,
    timeline: 0,
  }),
);

function start() {
  const [scheduler, random] = [new Scheduler(), new Prng(1)];
  const node = {
    delayMs: 0,
    suspendedMs: 0,
    probes: 0,
    agesMs: [] as number[],
    outputs: [] as FrameOutput[],
  };
  const nowMs = () => scheduler.nowMs + node.suspendedMs;
  const defer = (run: () => void) => void scheduler.after(0, run);
  const connect = () => {
    const near = SimStream.open(scheduler, random);
    const input = new FrameInput("shared", Infinity);
    const output = new FrameOutput(near.peer, { format: "shared", dataType: TO_PROXY.data, defer });
    const report = () =>
      output.control({ type: TO_PROXY.report, flags: 1, numbers: [nowMs()], payload: REPORT });
    let bytes = 0;
    node.outputs.push(output);
    near.peer.on("data", (chunk: Buffer) => {
      if ((bytes += chunk.length) > MAGIC.shared.length) input.push(chunk);
      while (input.next()) {
        if (input.type === TO_NODE.data) node.agesMs.push(nowMs() - input.number(1));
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
    { route: "leader", requestTimeoutMs: 60_000, closesSubscribers: false, bufferBytes: 2 ** 30 },
  );
  core.nodes.setGiven([{ host: "node", port: 1 }]);
  const client = SimStream.open(scheduler, random);
  core.accept(client.peer, { protocol: "resp" });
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
  return { node, client, run };
}

test("the request that wakes a suspended proxy carries a recent log time", () => {
  const { node, client, run } = start();
  node.suspendedMs = 100_000;
  client.write("INCR n\r\n");
  run(50);
  expect(node.agesMs.length).toBeGreaterThan(0);
  expect(Math.max(...node.agesMs)).toBeLessThan(50);
});

test("it probes quickly only while a request waits that is not blocked", () => {
  const { node, client, run } = start();
  const probesIn10s = () => (node.probes = 0, run(10_000), node.probes);
  expect(probesIn10s()).toBe(5);
  client.write("BLPOP q 0\r\n");
  expect(probesIn10s()).toBeGreaterThan(40);
  node.outputs[0].control({ stream: 1, type: TO_PROXY.data, flags: FLAG.blocked });
  expect(probesIn10s()).toBeLessThan(8);
});

test("its patience follows the delay of the node", () => {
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
  node.outputs[0].control({ type: TO_PROXY.busy, flags: 1 });
  expect([run(14_000), run(3000)]).toEqual([true, false]);
});
