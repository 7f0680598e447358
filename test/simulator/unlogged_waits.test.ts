// Blocked clients that only the leader knows, in simulated time.
import { afterEach, beforeEach, expect, test } from "bun:test";
import { PROXY_SESSION_LIFE_MS } from "../../src/constants.ts";
import { DistantCluster, type Route, TRIP_MS } from "./distant_cluster.ts";

const PAUSE_MS = 30_000;
let cluster: DistantCluster;

beforeEach(() => (cluster = new DistantCluster(1)).start());
afterEach(() => cluster.close());

function open(route: Route) {
  const socket = cluster.connect(route);
  const client = {
    output: "",
    isClosed: false,
    send: (line: string) => socket.write(`${line}\r\n`),
    close: () => socket.destroy(),
  };
  socket.on("data", (chunk) => client.output += chunk);
  socket.on("close", () => client.isClosed = true);
  return client;
}

test("a leader without a majority does not answer that a list is empty", async () => {
  const worker = open("leader");
  worker.send("BLPOP jobs 0.5");
  await cluster.pause(200);
  cluster.cutOff(cluster.leaderFirst[0]);
  await cluster.until(() => worker.output !== "" || worker.isClosed);
  expect(worker.output).not.toStartWith("*-1");
});

test.each([false, true])(
  "a proxy's client may wait for longer than its session lives (crash: %p)",
  async (crashes) => {
    const [leader] = cluster.leaderFirst;
    const worker = open("proxy");
    worker.send("BLMOVE jobs taken LEFT LEFT 0");
    const { index } = leader.group!.ops.applied;
    for (let ms = 0; ms <= PROXY_SESSION_LIFE_MS; ms += PAUSE_MS) await cluster.pause(PAUSE_MS);
    expect(leader.group!.ops.applied.index).toBe(index);
    if (crashes) leader.crash(false, "for the test");
    open("proxy").send("RPUSH jobs job");
    await cluster.pause(10_000);
    expect(worker.output).toBe("$3\r\njob\r\n");
    expect(cluster.proxyMoves > 0).toBe(crashes);
  },
);

test("a consumer that polls with BLOCK does not count as idle", async () => {
  const worker = open("leader");
  worker.send("XGROUP CREATE jobs group $ MKSTREAM");
  for (let poll = 0; poll < 8; poll++) {
    worker.send("XREADGROUP GROUP group worker BLOCK 500 STREAMS jobs >");
  }
  worker.send("XINFO CONSUMERS jobs group");
  await cluster.until(() => worker.output.includes("inactive"));
  expect(Number(/idle\r\n:(\d+)/.exec(worker.output)![1])).toBeLessThan(2000);
});

test.each(["leader", "follower"] as const)(
  "IDEMPOTENT around the name of an internal command only gets an error, at the %s",
  async (route) => {
    const worker = open("leader");
    worker.send("BLPOP jobs 0");
    await cluster.pause(500);
    const client = open(route);
    client.send(String.raw`IDEMPOTENT id 1000 "\x00as" default GET key`);
    client.send("RPUSH jobs job");
    await cluster.pause(2000);
    expect(client.output).toMatch(/^-ERR .*\r\n:1\r\n$/);
    expect(worker.output).toEndWith("job\r\n");
  },
);

test.each([false, true])(
  "a paused leader sends the next one only the waits of connected clients (has left: %p)",
  async (hasLeft) => {
    const [leader] = cluster.leaderFirst;
    const worker = open("leader");
    const producer = open("follower");
    worker.send("BLMOVE jobs taken LEFT LEFT 0");
    await cluster.pause(500);
    leader.process!.freeze();
    await cluster.until(() => cluster.leaderCount > 1);
    producer.send("RPUSH jobs job");
    await cluster.until(() => producer.output.endsWith("\n"));
    // The close arrives after the node has stepped down, while it still reads its sockets (A3).
    if (hasLeft) worker.close();
    await cluster.pause(TRIP_MS / 4);
    leader.process!.unblock();
    await cluster.pause(5000);
    producer.send("LLEN taken");
    await cluster.pause(500);
    expect(producer.output).toBe(`:1\r\n:${hasLeft ? 0 : 1}\r\n`);
  },
);
