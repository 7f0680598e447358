import { Buffer } from "node:buffer";
import { expect, test } from "bun:test";
import { viewOf } from "../../src/base/bytes.ts";
import { ProxyConnection } from "../../src/listeners/proxied/connection.ts";
import { encodeHeader, FrameInput } from "../../src/listeners/proxied/frames.ts";
import { Proxies } from "../../src/listeners/proxied/proxies.ts";
import type { Tunnel } from "../../src/listeners/proxied/tunnel.ts";
import { TO_NODE, TO_PROXY } from "../../src/listeners/proxied/wire.ts";

const CLIENTS = 1000;
const OFFSETS = ["start", "kept", "confirmed", "answered", "sent", "sinceMs", "timeline", "flags"];

function frame(type: number, stream: number, text: string): Buffer {
  const [header, payload] = [Buffer.alloc(12), Buffer.from(text)];
  encodeHeader(viewOf(header), 0, { type, stream, flags: 0, numbers: [], payload });
  return Buffer.concat([header, payload]);
}

/** A proxy's first probe, and the frames that open the streams of all clients. */
const BURST = Buffer.concat([
  frame(TO_NODE.probe, 0, "proxy"),
  ...Array.from({ length: CLIENTS }, (_, n) => {
    const hello = { protocol: "resp", clusterId: "c", name: "", id: `${n}`, attempt: 0 };
    const offsets = Object.fromEntries(OFFSETS.map((name) => [name, 0]));
    return frame(TO_NODE.hello, n + 1, JSON.stringify({ ...hello, ...offsets }));
  }),
]);

/** A node that needs `clientMs` for each new client. */
function start(clientMs: number) {
  const node = { nowMs: 0, iteration: 0, isPaused: false, keepalives: 0, accepted: [] as number[] };
  const timers: (() => void)[] = [];
  const nothing = () => {};
  const sent = new FrameInput(Infinity);
  const socket = {
    on: nothing,
    destroy: nothing,
    writableLength: 0,
    pause: () => node.isPaused = true,
    resume: () => node.isPaused = false,
    write(bytes: Buffer) {
      sent.push(Buffer.from(bytes));
      while (sent.next()) if (sent.type === TO_PROXY.busy) node.keepalives++;
    },
  };
  const standing = () => ({ standing: "serves", clusterId: "c", logTimeMs: 0 });
  const connection = new ProxyConnection(socket as never, {
    proxies: new Proxies({ standing, roster: nothing } as never),
    server: {
      monotonicMs: () => node.nowMs,
      iteration: () => node.iteration,
      metrics: {},
      budget: { receives: nothing },
      beginAttempt: () => ({ end: nothing }),
    },
    limit: { reaches: () => false, add: nothing },
    clock: { after: (_ms: number, run: () => void) => timers.push(run) },
    defer: nothing,
    acceptResp(tunnel: Tunnel) {
      node.nowMs += clientMs;
      node.accepted.push(Number(tunnel.hello.id));
    },
  } as never);
  return { node, timers, connection };
}

const ALL = Array.from({ length: CLIENTS }, (_, n) => n);

/** With TLS, Deno and Node.js deliver each record on its own, many in one iteration. */
const CHUNK_BYTES = [BURST.length, 40_001, 8000, 500];

test.each(CHUNK_BYTES)("a burst in chunks of %d bytes is handled in slices", (bytes) => {
  const { node, timers, connection } = start(1);
  // A paused socket may still deliver what it has read.
  for (let at = 0; at < BURST.length; at += bytes) {
    connection.receive(BURST.subarray(at, at + bytes));
  }
  const slicesMs = [node.nowMs];
  for (let timer; (timer = timers.shift()) !== undefined;) {
    expect(node.isPaused).toBe(true);
    const startMs = node.nowMs;
    timer();
    slicesMs.push(node.nowMs - startMs);
  }
  expect(Math.max(...slicesMs)).toBeLessThan(125);
  expect([node.accepted, node.isPaused]).toEqual([ALL, false]);
  // The proxy's probes wait behind the burst, so it needs other signs that the node is alive.
  expect(node.keepalives).toBe(slicesMs.length - 1);
});

test("frames that take little time are handled in one slice", () => {
  const { node, timers, connection } = start(0.01);
  connection.receive(BURST);
  expect([node.accepted, node.isPaused, timers]).toEqual([ALL, false, []]);
});

test("steady input never yields, if the event loop runs between its reads", () => {
  const { node, timers, connection } = start(1);
  for (let at = 0; at < BURST.length; at += 2000, node.iteration++) {
    connection.receive(BURST.subarray(at, at + 2000));
  }
  expect([node.accepted, node.isPaused, timers]).toEqual([ALL, false, []]);
});

test("a connection that closes between two slices accepts no more clients", () => {
  const { node, timers, connection } = start(1);
  connection.receive(BURST.subarray(0, 40_001));
  connection.receive(BURST.subarray(40_001));
  const accepted = [...node.accepted];
  connection.destroy();
  for (const timer of timers) timer();
  expect(accepted.length).toBeLessThan(CLIENTS);
  expect([node.accepted, connection.tunnels.size]).toEqual([accepted, 0]);
});
