// Both ends of bulk connections in simulated time. Each connection has its own delay.

import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { ProxyConnection } from "../../src/listeners/proxied/connection.ts";
import { Proxies } from "../../src/listeners/proxied/proxies.ts";
import type { Tunnel } from "../../src/listeners/proxied/tunnel.ts";
import { MAGIC } from "../../src/listeners/proxied/wire.ts";
import { ProxyCore } from "../../src/proxy/proxy.ts";
import { SimStream } from "../../src/simulator/nodes/stream.ts";
import { NO_LOG } from "../../src/simulator/observe.ts";
import { Scheduler } from "../../src/simulator/scheduler.ts";

const STANDING = {
  standing: "serves",
  idleTimeoutMs: 0,
  clusterId: "c",
  isLeader: true,
  term: 1,
  timeline: 0,
  logTimeMs: 0,
};

/** A proxy, and a node that echoes each client's bytes. */
function start(seed: number, distanceMs = 40) {
  const [scheduler, random] = [new Scheduler(), new Prng(seed)];
  const defer = (run: () => void) => void scheduler.after(0, run);
  const monotonicMs = () => scheduler.nowMs;
  const clock = {
    monotonicMs,
    after: (ms: number, run: () => void) => (scheduler.after(ms, run), { cancel() {} }),
  };
  const nothing = () => {};
  const attempt = { id: "", confirm: nothing, settleSoon: nothing, end: nothing };
  const options = {
    proxies: new Proxies({ standing: () => STANDING, members: () => [], roster: nothing } as never),
    server: {
      monotonicMs,
      iteration: monotonicMs,
      metrics: {},
      budget: { receives: nothing },
      beginAttempt: () => attempt,
      seenPosition: 0,
    },
    limit: { reaches: () => false, add: nothing },
    clock,
    defer,
    acceptResp: (tunnel: Tunnel) =>
      tunnel.on("data", (chunk: Buffer) => {
        const { written, received } = tunnel;
        tunnel.mark({
          flags: 0,
          output: written + chunk.length,
          answered: received,
          kept: received,
          sinceMs: 0,
        });
        tunnel.write(chunk);
      }),
  };
  const network = { sockets: [] as SimStream[], sharedBytes: 0, isFull: false };
  const connect = () => {
    const near = SimStream.open(scheduler, random);
    if (network.isFull) return near.peer.destroy(), near;
    for (const end of [near, near.peer]) end.distanceMs = distanceMs * (0.2 + 2 * random.next());
    const connection = new ProxyConnection(near.peer, options as never);
    let bytes = 0;
    near.peer.on(
      "data",
      (chunk: Buffer) => (bytes += chunk.length) > MAGIC.length && connection.receive(chunk),
    );
    if (network.sockets.push(near) === 1) {
      for (const end of [near, near.peer]) {
        end.on("data", (chunk: Buffer) => network.sharedBytes += chunk.length);
      }
    }
    return near;
  };
  const core = new ProxyCore(
    { clock, logger: NO_LOG, randomName: () => `${random.next()}`, connect, defer },
    { route: "leader", requestTimeoutMs: 60_000, bufferBytes: 2 ** 30 },
  );
  core.nodes.setGiven([{ host: "node", port: 1 }]);
  const run = (durationMs: number) => {
    for (const endMs = scheduler.nowMs + durationMs; scheduler.nowMs < endMs;) scheduler.take()?.();
  };
  const clients = Array.from({ length: 40 }, () => {
    const client = {
      socket: SimStream.open(scheduler, random),
      sent: [] as Buffer[],
      got: [] as Buffer[],
    };
    client.socket.on("data", (chunk: Buffer) => client.got.push(chunk));
    core.accept(client.socket.peer, { protocol: "resp" });
    return client;
  });
  /** Some clients send a mix of short and long chunks. */
  const send = (count: number, rounds = 6) => {
    for (; rounds > 0; rounds--, run(100)) {
      for (const { socket, sent } of clients.slice(0, count)) {
        sent.push(Buffer.alloc(rounds % 2 ? 10 : 5000 + random.below(60_000), `${random.next()}`));
        socket.write(sent.at(-1)!);
      }
    }
  };
  const isEchoed = () =>
    clients.every(({ sent, got }) => Buffer.concat(sent).equals(Buffer.concat(got)));
  const open = () => network.sockets.filter(({ isClosed }) => !isClosed).length;
  run(2000);
  return { core, network, run, send, isEchoed, open };
}

test.each([1, 2, 3])("long frames leave the shared connection, in order: seed %d", (seed) => {
  const { core, network, run, send, isEchoed, open } = start(seed);
  for (const [clients, connections] of [[1, 2], [40, 33]]) {
    network.sharedBytes = 0;
    send(clients);
    run(5000);
    expect([isEchoed(), open()]).toEqual([true, connections]);
    expect(network.sharedBytes).toBeLessThan(300_000);
    run(61_000);
    expect(open()).toBe(1);
  }
  expect(core.counts.moves).toBe(0);
});

test("idle bulk connections close while others are in use, and no frame is lost", () => {
  const { core, run, send, isEchoed, open } = start(4);
  send(20);
  send(2, 620);
  run(2000);
  expect([isEchoed(), open(), core.counts.moves]).toEqual([true, 3, 0]);
});

test("no bulk connection is opened to a near node, or to one that refuses them", () => {
  for (const distanceMs of [0, 40]) {
    const { core, network, run, send, isEchoed, open } = start(5, distanceMs);
    network.isFull = distanceMs > 0;
    send(10);
    run(3000);
    expect([isEchoed(), open(), core.counts.moves]).toEqual([true, 1, 0]);
  }
});

test.each(["closed", "silent"])("clients go on after a bulk connection is %s", (fault) => {
  const { core, network, run, send, isEchoed } = start(6);
  send(3);
  if (fault === "closed") network.sockets[1].peer.destroy();
  else network.sockets[1].write = network.sockets[1].peer.write = () => {};
  send(3);
  run(25_000);
  expect([isEchoed(), core.counts.moves]).toEqual([true, 3]);
});

test("bulk connections close when a node turns out to be near", () => {
  const { core, network, run, send, isEchoed, open } = start(7);
  send(2);
  network.sockets[0].distanceMs = network.sockets[0].peer.distanceMs = 0;
  send(2, 320);
  run(1000);
  expect([isEchoed(), open(), core.counts.moves]).toEqual([true, 1, 0]);
});

test("a retransmission beside bulk traffic moves no client, but a lasting silence does", () => {
  const { core, network, run, send, isEchoed } = start(8);
  const { peer } = network.sockets[0];
  const { distanceMs } = peer;
  send(3);
  peer.distanceMs = 1500;
  send(3, 2);
  peer.distanceMs = distanceMs;
  run(2000);
  expect([isEchoed(), core.counts.moves]).toEqual([true, 0]);
  peer.write = () => {};
  send(3, 2);
  run(5000);
  expect([isEchoed(), core.counts.moves]).toEqual([true, 3]);
});
