import { afterEach, expect, test } from "bun:test";
import {
  type AddressInfo,
  connect,
  createServer,
  type Server as NetServer,
  type Socket,
} from "node:net";
import { sleep as sleepOn } from "../../src/base/clock.ts";
import { randomHex, SYSTEM_ENTROPY } from "../../src/base/entropy.ts";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { encodeFrame, FRAME, type Frame, FrameReader } from "../../src/transport/frame.ts";
import {
  type Challenge,
  dialerProof,
  encodeIntroduction,
  type Hello,
  makeNonce,
  NONCE_BYTES,
  PEER_PROTOCOL,
} from "../../src/transport/handshake.ts";
import { encodeJson } from "../../src/transport/json.ts";
import { runningClock } from "../running_clock.ts";
import { sleep, until } from "../system/harness.ts";
import { areConnected, CLUSTER, start, stopNodes, TestNode } from "./test_node.ts";

const servers: NetServer[] = [];

afterEach(() => {
  stopNodes();
  for (const server of servers.splice(0)) server.close();
});

test("two nodes that dial each other end with one connection, and frames go both ways", async () => {
  const [one, two] = [await start(1), await start(2)];
  one.meet(two);
  two.meet(one);
  await until(() => areConnected(one, two), "a connection");
  await sleep(400);
  expect(areConnected(one, two)).toBe(true);
  expect(one.peers.send(2, FRAME.raft, Buffer.from("hello"))).toBe(true);
  expect(two.peers.send(1, FRAME.raft, Buffer.from("you too"))).toBe(true);
  await until(() => one.heard.length + two.heard.length === 2, "both frames");
  expect(two.heard).toEqual([{ from: 1, text: "hello" }]);
  expect(one.heard).toEqual([{ from: 2, text: "you too" }]);
  expect(one.peers.send(9, FRAME.raft, Buffer.from("nobody"))).toBe(false);
});

test("a peer that comes back at its port is connected to again", async () => {
  const [one, two] = [await start(1), await start(2)];
  const { port } = two.peers;
  one.meet(two);
  two.meet(one);
  await until(() => areConnected(one, two), "a connection");
  two.peers.stop();
  await until(() => !one.peers.isConnected(2), "its end to be noticed");
  const again = await start(2, "secret", port);
  again.incarnation = 2;
  again.meet(one);
  await until(() => areConnected(one, again), "the next connection");
});

/** Relays to a port. The far end can vanish while the near end notices nothing. */
async function relayTo(port: number): Promise<{ address: string; vanish: () => void }> {
  const far: Socket[] = [];
  const server = createServer((near) => {
    const socket = connect(port, "127.0.0.1");
    far.push(socket);
    near.on("error", () => {});
    socket.on("error", () => {});
    near.on("data", (chunk) => socket.write(chunk));
    socket.on("data", (chunk) => near.write(chunk));
  });
  servers.push(server);
  await new Promise((listening) => server.listen(0, "127.0.0.1", () => listening(undefined)));
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    vanish: () => far.forEach((socket) => socket.destroy()),
  };
}

test("a connection that only one side has still is replaced by the next one, which stays", async () => {
  using clock = runningClock(10);
  const [one, two] = [
    new TestNode(1, "secret", 0, { clock }),
    new TestNode(2, "secret", 0, { clock }),
  ];
  await one.peers.listen();
  await two.peers.listen();
  const relay = await relayTo(one.peers.port);
  two.peers.setMembers(new Map([[1, relay.address]]));
  one.meet(two);
  await until(() => areConnected(one, two), "a connection");
  // After this time, no dial from before the connection can be in progress.
  await sleepOn(clock, 6000);
  // On a slow machine both have dialed, and one of the two connections was closed.
  one.logged.length = 0;
  relay.vanish();
  await until(() => /disconnected/.test(one.log), "the loss on one side");
  await until(() => areConnected(one, two), "the next connection");
  await sleep(100);
  expect(one.logged.filter((line) => line.startsWith("disconnected"))).toHaveLength(1);
  expect(areConnected(one, two)).toBe(true);
});

test("a restarted peer's connection stays where the other side still has the former one", async () => {
  using clock = runningClock(10);
  const [one, two] = [
    new TestNode(1, "secret", 0, { clock }),
    new TestNode(2, "secret", 0, { clock }),
  ];
  await one.peers.listen();
  await two.peers.listen();
  const relay = await relayTo(one.peers.port);
  two.peers.setMembers(new Map([[1, relay.address]]));
  one.meet(two);
  await until(() => areConnected(one, two), "a connection");
  relay.vanish();
  one.peers.stop();
  const again = new TestNode(1, "secret", one.peers.port, { clock });
  again.incarnation = 2;
  await again.peers.listen();
  again.meet(two);
  await until(() => again.log.includes("connected {"), "a connection");
  await sleep(100);
  expect(again.log).not.toContain("disconnected");
  expect(areConnected(again, two)).toBe(true);
});

test("the end of a connection to one that is a member no more is reported", async () => {
  const [one, two, three] = [await start(1), await start(2), await start(3)];
  one.meet(two, three);
  two.meet(one);
  three.meet(one);
  await until(() => areConnected(one, two) && areConnected(one, three), "connections");
  one.meet(three);
  expect(one.left).toEqual([2]);
  expect(one.peers.isConnected(2)).toBe(false);
  await sleep(200);
  expect(one.left).toEqual([2]);
  expect(areConnected(one, three)).toBe(true);
});

test("nodes during a secret rotation connect to those before and after it", async () => {
  // The node with the higher id dials.
  for (const [before, behind] of [["old", "new,old"], ["new,old", "new"]]) {
    for (const [a, b] of [[before, behind], [behind, before]]) {
      const one = await start(1, a);
      const two = await start(2, b);
      one.meet(two);
      two.meet(one);
      await until(() => areConnected(one, two), `${a} and ${b} to connect`);
      const handler = { frame: () => {}, closed: () => {} };
      const to = { nodeId: 1, purpose: "request" } as const;
      expect((await two.peers.open(one.address, to, handler)).remote.nodeId).toBe(1);
      one.peers.stop();
      two.peers.stop();
    }
  }
  const one = await start(1, "new,old");
  const two = await start(2, "wrong,wronger");
  two.meet(one);
  await until(() => /no connection.*does not know/.test(two.log), "a refusal");
  expect(areConnected(one, two)).toBe(false);
});

test("a wrong secret, another cluster and another node are refused, each with its reason", async () => {
  const [one, stranger, foreigner] = [await start(1), await start(2, "guess"), await start(2)];
  foreigner.clusterId = CLUSTER.replace("0", "f");
  stranger.meet(one);
  one.meet(stranger);
  await until(() => /peer refused.*does not know the cluster's secret/.test(one.log), "a refusal");
  foreigner.meet(one);
  await until(() => /peer refused.*another cluster/.test(one.log), "the second refusal");
  // A wrong cluster is reported before a wrong node.
  foreigner.peers.setMembers(new Map([[7, one.address]]));
  await until(
    () => /the peer refused this node: another cluster/.test(foreigner.log),
    "the same again",
  );
  const lost = await start(3);
  one.meet(stranger, lost);
  lost.peers.setMembers(new Map([[7, one.address]]));
  await until(() => /it looks for node 7, this is 1/.test(lost.log), "the third refusal");
  expect(one.connects).toBe(0);
});

test("a second process of a node that is connected is refused", async () => {
  const [one, two, twin] = [await start(1), await start(2), await start(2)];
  twin.incarnation = 2;
  one.meet(two);
  two.meet(one);
  await until(() => areConnected(one, two), "a connection");
  twin.meet(one);
  await until(() => /copy of the other's data directory/.test(twin.log), "a refusal");
  expect(one.log).toContain("copy of the other's data directory");
  expect(areConnected(one, two)).toBe(true);
});

test("a node that is not a member is refused, and comes back ever more slowly", async () => {
  const [one, two, removed] = [await start(1), await start(2), await start(3)];
  one.meet(two);
  removed.meet(one);
  await until(
    () => /This node was removed from the cluster. To rejoin/.test(removed.log),
    "a refusal",
  );
  await sleep(300);
  expect(removed.connects).toBe(0);
  expect(one.log.match(/no member/g)?.length).toBeLessThan(6);
  one.meet(two, removed);
  await until(() => areConnected(one, removed), "a connection once it is a member");
});

// --- by hand -------------------------------------------------------------------------------------

/** A dialer that can send anything. */
class RawPeer {
  readonly socket: Socket;
  readonly frames: Frame[] = [];
  isClosed = false;

  constructor(port: number) {
    this.socket = connect({ host: "127.0.0.1", port });
    const reader = new FrameReader(4096);
    this.socket.on("data", (chunk: Buffer) => {
      reader.push(chunk);
      for (let frame = reader.next(); frame !== undefined; frame = reader.next()) {
        this.frames.push({ type: frame.type, payload: Buffer.from(frame.payload) });
      }
    });
    this.socket.on("error", () => {});
    this.socket.on("close", () => this.isClosed = true);
  }

  send(type: number, value: unknown): void {
    const payload = type === FRAME.hello ? encodeIntroduction(value as Hello) : encodeJson(value);
    this.socket.write(encodeFrame(type, payload));
  }

  async answer(type: number): Promise<Frame> {
    const found = (): Frame | undefined => this.frames.find((frame) => frame.type === type);
    await until(() => found() !== undefined, `frame ${type}`);
    return found()!;
  }
}

const proofOf = (hello: Hello, challenge: Challenge) =>
  dialerProof("secret", { hello: encodeIntroduction(hello), challenge });

function helloOf(toNodeId: number): Hello {
  return {
    protocol: PEER_PROTOCOL,
    purpose: "messages",
    clusterId: CLUSTER,
    nodeId: 2,
    incarnation: 1,
    runs: [1],
    term: 1,
    lastIndex: 0,
    toNodeId,
    address: "127.0.0.1:1",
    nonce: randomHex(SYSTEM_ENTROPY, NONCE_BYTES),
    knows: STATE_VERSION_NEWEST,
  };
}

test("a connection with one that is yet to be heard of as a member stays", async () => {
  const [one, two] = [await start(1), await start(2)];
  one.meet(two);
  two.meet(one);
  await until(() => areConnected(one, two), "a connection");
  one.peers.setMembers(new Map(), (id) => id === 2);
  await sleep(50);
  expect(areConnected(one, two)).toBe(true);
  one.peers.setMembers(new Map());
  await until(() => !two.peers.isConnected(1), "the end of it");
  expect(one.left).toEqual([2]);
});

/** Connects as node 2. */
async function enter(to: TestNode, run: number): Promise<RawPeer> {
  const hello = { ...helloOf(to.id), incarnation: run, runs: [run] };
  const raw = new RawPeer(to.peers.port);
  raw.send(FRAME.hello, hello);
  const challenge = JSON.parse((await raw.answer(FRAME.challenge)).payload.toString());
  raw.send(FRAME.proof, { proof: proofOf(hello, challenge) });
  raw.send(FRAME.ping, {});
  return raw;
}

test(
  "that a silent process is gone is reported before the next one on its machine is there",
  async () => {
    const one = await start(1);
    one.peers.setMembers(new Map([[2, "127.0.0.1:1"]]));
    await enter(one, 1);
    await until(() => one.connects === 1, "a connection");
    // The first process answers no pings. It counts as connected until two are unanswered.
    await until(async () => {
      const next = await enter(one, 2);
      await sleep(100);
      return one.connects === 2 || (next.socket.destroy(), false);
    }, "the next process");
    expect(one.left).toEqual([2]);
  },
);

test("a proof that was overheard proves nothing on another connection", async () => {
  const one = await start(1);
  one.peers.setMembers(new Map([[2, "127.0.0.1:1"]]));
  const hello = helloOf(1);
  const first = new RawPeer(one.peers.port);
  first.send(FRAME.hello, hello);
  const challenge = JSON.parse((await first.answer(FRAME.challenge)).payload.toString());
  const proof = proofOf(hello, challenge);
  const replay = new RawPeer(one.peers.port);
  replay.send(FRAME.hello, hello);
  await replay.answer(FRAME.challenge);
  replay.send(FRAME.proof, { proof });
  await until(() => replay.isClosed, "the replay to be cut off");
  expect(one.connects).toBe(0);
  first.send(FRAME.proof, { proof });
  await first.answer(FRAME.welcome);
  // The dialer must first show that it accepts this node.
  expect(one.peers.isConnected(2)).toBe(false);
  first.send(FRAME.ping, {});
  await until(() => one.peers.isConnected(2), "the connection");
});

test("the proof covers what the dialer claims", async () => {
  const one = await start(1);
  one.peers.setMembers(new Map([[2, "127.0.0.1:1"], [3, "127.0.0.1:2"]]));
  const hello = helloOf(1);
  const peer = new RawPeer(one.peers.port);
  peer.send(FRAME.hello, hello);
  const challenge = JSON.parse((await peer.answer(FRAME.challenge)).payload.toString());
  const proof = proofOf({ ...hello, nodeId: 3 }, challenge);
  peer.send(FRAME.proof, { proof });
  await until(() => peer.isClosed, "the end");
  await until(() => one.log.includes("does not know the cluster's secret"), "a refusal");
});

test("a peer is reported only if all of its secrets are wrong", async () => {
  const [one, two, three] = [await start(1), await start(2, "old,secret"), await start(3, "a,b")];
  one.peers.setMembers(new Map([[2, "127.0.0.1:1"], [3, "127.0.0.1:2"]]));
  two.meet(one);
  await until(() => areConnected(one, two), "a connection");
  three.meet(one);
  await until(() => /peer refused.*"node":3.*secret/.test(one.log), "a refusal");
  expect(three.log).toContain("the peer refused this node");
  expect(one.log + two.log).not.toMatch(/refused.*"node":2|refused this node/);
});

test("bytes that are no handshake end the connection and nothing else", async () => {
  const [one, two] = [await start(1), await start(2)];
  one.meet(two);
  two.meet(one);
  await until(() => areConnected(one, two), "a connection");
  const garbage = [
    Buffer.from("GET / HTTP/1.1\r\n\r\n"),
    Buffer.alloc(10_000, 255),
    Buffer.alloc(64),
    encodeFrame(FRAME.hello, Buffer.from("{}")),
    encodeFrame(FRAME.hello, Buffer.from("not json")),
    encodeFrame(FRAME.hello, encodeJson({ ...helloOf(1), protocol: 99 })),
    encodeFrame(FRAME.proof, encodeJson({ proof: "0".repeat(64) })),
    encodeFrame(FRAME.raft, Buffer.from("a message before the handshake")),
    encodeFrame(FRAME.refusal, encodeJson({ reason: "none" })),
  ];
  for (const bytes of garbage) {
    const peer = new RawPeer(one.peers.port);
    peer.socket.write(bytes);
    await until(() => peer.isClosed, `an end after ${bytes.subarray(0, 40).toString()}`);
  }
  expect(areConnected(one, two)).toBe(true);
  // A refusal for the same reason is logged only once.
  expect(one.log.match(/peer refused/g)?.length).toBe(new Set(one.log.match(/"reason".*/g)).size);
});

test("an acceptor that does not know the secret gets no connection either", async () => {
  const impostor = createServer((socket) => {
    const reader = new FrameReader(4096);
    socket.on("error", () => {});
    socket.on("data", (chunk: Buffer) => {
      reader.push(chunk);
      for (let frame = reader.next(); frame !== undefined; frame = reader.next()) {
        const { type } = frame;
        if (type === FRAME.hello) {
          socket.write(
            encodeFrame(
              FRAME.challenge,
              encodeJson({ nonce: makeNonce(SYSTEM_ENTROPY) }),
            ),
          );
        } else if (type === FRAME.proof) {
          const { clusterId, nodeId, incarnation, runs, term, lastIndex, address } = helloOf(1);
          const own = { clusterId, nodeId, incarnation, runs, term, lastIndex, address };
          const welcome = { proof: JSON.parse(frame.payload.toString()).proof, ...own };
          socket.write(encodeFrame(FRAME.welcome, encodeJson(welcome)));
        }
      }
    });
  });
  servers.push(impostor);
  await new Promise<void>((resolve) => impostor.listen(0, "127.0.0.1", resolve));
  const address = impostor.address();
  const port = typeof address === "object" && address !== null ? address.port : 0;
  const one = await start(1);
  one.peers.setMembers(new Map([[2, `127.0.0.1:${port}`]]));
  await until(() => /no connection.*does not know the cluster's secret/.test(one.log), "a refusal");
  expect(one.connects).toBe(0);
});

test("a member whose address is none does no harm", async () => {
  const one = await start(1);
  const two = await start(2);
  one.peers.setMembers(new Map([[3, "host:99999"], [2, two.address]]));
  two.meet(one);
  await until(() => /no connection.*host:99999/.test(one.log), "a line in the log");
  await until(() => areConnected(one, two), "a connection to the other");
});
