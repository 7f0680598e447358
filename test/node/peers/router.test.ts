import { Buffer } from "node:buffer";
import { beforeEach, expect, test } from "bun:test";
import { PeerRouter } from "../../../src/node/peers/router.ts";
import { FRAME } from "../../../src/transport/frame.ts";
import type { PeerIdentity } from "../../../src/transport/handshake.ts";

/** Each of its two peers sends back what it receives. */
let router: PeerRouter;
let seen: unknown[];

beforeEach(() => {
  seen = [];
  router = new PeerRouter(() => ({
    connectedPeers: () => [{ nodeId: 2 }, { nodeId: 3 }] as PeerIdentity[],
    send(to, type, payload) {
      router.receive(to, { type, payload: Buffer.from(payload), ownsPayload: true });
      return true;
    },
  }), { log: (_level, message) => void seen.push(message) });
});

test("a named message reaches its handler alone, and an unknown one is ignored", () => {
  router.on("one", (from, words) => seen.push([from, ...words]));
  router.on("other", () => seen.push("wrong"));
  router.broadcast(["one", "\xff"]);
  router.broadcast(["unknown"]);
  expect(seen).toEqual([[2, "one", "\xff"], [3, "one", "\xff"]]);
});

test("a frame that is too short is logged, while a handler's defect is thrown", () => {
  const frame = { payload: Buffer.alloc(1), ownsPayload: true };
  router.onFrame(FRAME.digest, (_from, payload) => payload.readDoubleBE(0));
  router.receive(2, { ...frame, type: FRAME.digest });
  expect(seen).toEqual(["invalid message from a peer"]);
  router.onFrame(FRAME.echo, () => {
    throw new TypeError("a defect");
  });
  expect(() => router.receive(2, { ...frame, type: FRAME.echo })).toThrow("a defect");
});

test("a listener is told of connections that were established earlier", () => {
  router.watch({
    connected: ({ nodeId }) => seen.push(nodeId),
    disconnected: (id) => seen.push(-id),
  });
  router.disconnected(2);
  expect(seen).toEqual([2, 3, -2]);
});
