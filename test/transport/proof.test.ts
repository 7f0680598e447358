import { expect, test } from "bun:test";
import { SYSTEM } from "../../src/node/outside.ts";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { encodeFrame, FrameReader } from "../../src/transport/frame.ts";
import type { PeerIdentity } from "../../src/transport/handshake.ts";
import type { PeerSocket } from "../../src/transport/net.ts";
import { PeerConnection, WRONG_SECRET } from "../../src/transport/peer_connection.ts";

type Change = (payload: string, sender: number) => string;

function identityOf(nodeId: number): PeerIdentity {
  const past = { incarnation: 1, runs: [1], term: 1, lastIndex: 7 };
  const history = { starts: [[1, 1] as const], lastIndex: 5 };
  return {
    clusterId: "",
    nodeId,
    address: `host:${nodeId}`,
    knows: STATE_VERSION_NEWEST,
    history,
    ...past,
  };
}

/** Node 1 dials node 2 in memory, and each payload passes through `change`. */
function handshake(change: Change): { connections: PeerConnection[]; reasons: string[] } {
  const receivers: ((chunk: Buffer) => void)[] = [];
  const sent: [number, Uint8Array][] = [];
  const reasons: string[] = [];
  const socketOf = (id: number) => {
    const socket: Partial<PeerSocket> = {
      on(event: string, listener: unknown) {
        if (event === "data") receivers[id] = listener as (chunk: Buffer) => void;
      },
      write: (bytes) => void sent.push([id, bytes]),
      end() {},
      destroy() {},
    };
    return socket as PeerSocket;
  };
  const optionsOf = (id: number) => ({
    ...SYSTEM,
    local: () => identityOf(id),
    secret: "secret",
    acceptedSecrets: () => ["secret"],
    payloadBytesMax: 4096,
    isTlsRequired: false,
    refuse: () => undefined,
    onEstablished() {},
    onFrame() {},
    onClosed: (_: PeerConnection, reason: string) => void reasons.push(reason),
  });
  const connections = [
    PeerConnection.dial(socketOf(1), { nodeId: 2, purpose: "messages" }, optionsOf(1)),
    PeerConnection.accept(socketOf(2), optionsOf(2)),
  ];
  for (const [sender, bytes] of sent) {
    const reader = new FrameReader(4096);
    reader.push(Buffer.from(bytes));
    const { type, payload } = reader.next()!;
    const changed = Buffer.from(change(payload.toString(), sender));
    receivers[3 - sender](Buffer.from(encodeFrame(type, changed)));
  }
  return { connections, reasons };
}

function expectRefusal(change: Change): void {
  const { connections, reasons } = handshake(change);
  expect(connections.map((each) => each.isEstablished)).toEqual([false, false]);
  expect(reasons[0]).toBe(WRONG_SECRET);
  for (const each of connections) each.close("");
}

test("an unchanged handshake gives each side the other's identity", () => {
  const { connections } = handshake((payload) => payload);
  expect(connections.map((each) => each.isEstablished)).toEqual([true, true]);
  expect(connections.map(({ remote }) => remote)).toEqual([identityOf(2), identityOf(1)]);
});

const CHANGES: [string, string | RegExp, string][] = [
  ["knows", / $/, ""],
  ["history", '"lastIndex":5', '"lastIndex":4'],
  ["the log position", '"lastIndex":7', '"lastIndex":8'],
  ["a name of a later release", '"term"', '"more":1,"term"'],
];

test.each(CHANGES)("the proofs of both sides cover %s", (_, from, to) => {
  for (const id of [1, 2]) {
    expectRefusal((payload, sender) => sender === id ? payload.replace(from, to) : payload);
  }
});

test.each([
  ["a dialer of an older release", 1, / +$/, ""],
  ["an acceptor up to 0.4.0", 2, /"nonce":"..../, '"nonce":"0000'],
])("%s is refused, with the ways to upgrade it", (_, id, from, to) => {
  const { connections, reasons } = handshake((payload, sender) =>
    sender === id ? payload.replace(from, to) : payload
  );
  expect(connections.map((each) => each.isEstablished)).toEqual([false, false]);
  expect(reasons[0]).toContain("Upgrade all nodes to");
  for (const each of connections) each.close("");
});
