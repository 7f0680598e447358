// How soon a request is answered, if only by an error, in scripted faults and simulated time.
import { afterEach, describe, expect, test } from "bun:test";
import type { Buffer } from "node:buffer";
import { encodeRequest } from "../../src/resp/encoder.ts";
import type { Reply } from "../../src/resp/reply.ts";
import { ReplyDecoder } from "../../src/resp/reply_decoder.ts";
import { NO_MEMORY_IN_TIME } from "../../src/server/errors.ts";
import type { SimNode } from "../../src/simulator/nodes/node.ts";
import { DistantCluster } from "./distant_cluster.ts";

const TRIP_MS = 20;
const TIMEOUT_MS = 3000;
/** For the way to the node and back, and for the node's periodic checks. */
const MARGIN_MS = 500;
/** How long a write may wait for disk space. */
const SPACE_WAIT_MS = 3000;
const BLOCK_MS = 1000;
const CHUNK_BYTES = 400;
const CHUNKS = 20;
/** A value that goes into the log in chunks, and needs a reservation of memory. */
const LARGE = "v".repeat(CHUNKS * CHUNK_BYTES);
const NODES = ["leader", "follower"] as const;
type NodeRole = (typeof NODES)[number];

let cluster: DistantCluster;

afterEach(() => cluster.close());

async function start({ hasScarceMemory = false } = {}): Promise<void> {
  cluster = new DistantCluster(TRIP_MS);
  if (hasScarceMemory) cluster.limitMemory();
  await cluster.start(undefined, {
    requestTimeoutMs: TIMEOUT_MS,
    pieceBytes: CHUNK_BYTES,
    logWriter: "worker",
  });
}

/** The node that `send` connects to. */
function nodeOf(role: NodeRole): SimNode {
  return cluster.leaderFirst[role === "leader" ? 0 : 1];
}

/** Sends commands on a new connection. `ms` is the time until the last reply, or the close. */
function send(role: NodeRole, ...commands: string[][]) {
  const [socket, decoder] = [cluster.connect(role), new ReplyDecoder()];
  const startMs = cluster.scheduler.nowMs;
  const client = { socket, replies: [] as Reply[], ms: Infinity };
  const end = () => client.ms = Math.min(client.ms, cluster.scheduler.nowMs - startMs);
  socket.on("data", (chunk: Buffer) => {
    client.replies.push(...decoder.decode(chunk.toString("latin1")));
    if (client.replies.length === commands.length) end();
  });
  socket.on("close", end);
  for (const argv of commands) socket.write(encodeRequest(argv));
  return client;
}

/** Each kind of request, with keys of its own, and the time that it takes without a fault. */
const REQUESTS: Readonly<Record<string, { commands: string[][]; waitMs?: number }>> = {
  "read": { commands: [["GET", "a"]] },
  "write": { commands: [["INCR", "b"]] },
  "large write": { commands: [["SET", "c", LARGE]], waitMs: CHUNKS * 2 * TRIP_MS },
  "transaction": { commands: [["MULTI"], ["INCR", "d"], ["EXEC"]] },
  "script": { commands: [["EVAL", "return redis.call('INCR', KEYS[1])", "1", "e"]] },
  "pop": { commands: [["LPOP", "f"]] },
  "setting": { commands: [["CONFIG", "SET", "slowlog-max-len", "7"]] },
  "blocking pop": { commands: [["BLPOP", "g", `${BLOCK_MS / 1000}`]], waitMs: BLOCK_MS },
  "blocking read": {
    commands: [["XREAD", "BLOCK", `${BLOCK_MS}`, "STREAMS", "h", "$"]],
    waitMs: BLOCK_MS,
  },
  "WAIT": { commands: [["WAIT", "9", `${BLOCK_MS}`]], waitMs: BLOCK_MS },
};

/** Sends each kind of request, and returns the kinds that take longer than `limitMs`. */
async function overdueKinds(role: NodeRole, limitMs: number): Promise<string[]> {
  const sent = Object.entries(REQUESTS).map(([kind, { commands, waitMs = 0 }]) => ({
    kind,
    client: send(role, ...commands),
    dueMs: limitMs + waitMs + MARGIN_MS,
  }));
  await cluster.pause(limitMs + BLOCK_MS + MARGIN_MS);
  return sent.filter(({ client, dueMs }) => client.ms > dueMs).map(({ kind }) => kind);
}

describe.each([...NODES])("at the %s", (role) => {
  test("without a fault, a request waits only for its chunks or its own timeout", async () => {
    await start();
    expect(await overdueKinds(role, 0)).toEqual([]);
  });

  test("a node that is cut off answers within the request timeout", async () => {
    await start();
    cluster.cutOff(nodeOf(role));
    expect(await overdueKinds(role, TIMEOUT_MS)).toEqual([]);
  });

  test("a node answers within the request timeout while the other disks hang", async () => {
    await start();
    for (const node of cluster.leaderFirst) {
      if (node !== nodeOf(role)) node.machine.rules.stallMs = Infinity;
    }
    expect(await overdueKinds(role, TIMEOUT_MS)).toEqual([]);
  });

  test("full disks add only the wait for space", async () => {
    await start();
    for (const { machine } of cluster.leaderFirst) machine.rules.fullShare = 1;
    expect(await overdueKinds(role, SPACE_WAIT_MS + TIMEOUT_MS)).toEqual([]);
  });

  test("a pause of a node that is cut off adds at most twice its length", async () => {
    await start();
    const [node, pauseMs] = [nodeOf(role), 2000];
    cluster.cutOff(node);
    cluster.scheduler.after(200, () => node.process!.block(cluster.scheduler.nowMs + pauseMs));
    expect(await overdueKinds(role, TIMEOUT_MS + 2 * pauseMs)).toEqual([]);
  });

  // Each wait has one timeout: for memory to receive a large request, to run it, and for a leader.
  test.each([
    ["writes", 3, (at: number) => ["SET", `key${at}`, LARGE]],
    ["steps of local commands", 2, (at: number) => ["CONFIG", "SET", "slowlog-max-len", `${at}`]],
  ])("%s that wait for memory time out together", async (_, waits, commandOf) => {
    await start({ hasScarceMemory: true });
    cluster.cutOff(nodeOf(role));
    const clients = Array.from({ length: 16 }, (_, at) => send(role, commandOf(at)));
    await cluster.pause(waits * TIMEOUT_MS + MARGIN_MS);
    expect(clients.filter(({ replies }) => replies.length === 0).length).toBe(0);
    expect(clients.map(({ replies }) => replies[0])).toContainEqual(NO_MEMORY_IN_TIME);
  });

  test("a small write does not wait behind the chunks of large ones", async () => {
    await start();
    const large = Array.from({ length: 5 }, (_, at) => send(role, ["SET", `key${at}`, LARGE]));
    await cluster.until(() => !nodeOf(role).group!.writes.large.isEmpty);
    const small = send(role, ["INCR", "n"]);
    await cluster.until(() => small.ms < Infinity);
    expect(small.replies).toEqual([1]);
    expect(small.ms).toBeLessThan(MARGIN_MS);
    expect(large.some(({ replies }) => replies.length === 0)).toBe(true);
  });

  test("a large write whose client has left does not keep its key reserved", async () => {
    await start();
    const { socket } = send(role, ["SET", "key", LARGE]);
    await cluster.until(() => !nodeOf(role).group!.writes.large.isEmpty);
    socket.destroy();
    const writes = NODES.map((each) => send(each, ["APPEND", "key", "v"]));
    await cluster.pause(TIMEOUT_MS);
    for (const { replies } of writes) expect(replies[0]).toBeNumber();
  });
});
