import { afterAll, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { testOnPosix, testWith } from "../../machine.ts";
import { orThrow, TestCluster } from "../cluster/cluster.ts";
import { VariableDisk } from "../disks/variable_disk.ts";
import { cleanupAll, scratchDirectory, sleep, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

const SECRET = "s3cret";
/** Counts to ARGV[1], and then writes ARGV[2]. */
const SCRIPT = "for i = 1, tonumber(ARGV[1]) do end return redis.call('SET', KEYS[1], ARGV[2])";

/** The logged stalls that contain `text`. */
function stallsIn(output: string, text: string): string[] {
  return output.split("\n").filter((line) => line.includes("stalled") && line.includes(text));
}

/** Runs `work` with a size that doubles until a stall with `text` is logged. Returns that line. */
async function provoke(
  output: () => string,
  text: string,
  firstSize: number,
  work: (size: number) => Promise<unknown>,
): Promise<string> {
  for (let size = firstSize;; size *= 2) {
    const startMs = performance.now();
    await work(size);
    await sleep(50);
    if (stallsIn(output(), text).length > 0) return stallsIn(output(), text)[0];
    expect(performance.now() - startMs, output()).toBeLessThan(10_000);
  }
}

test("each node logs a script that stalls it, with its tenant and without its values", async () => {
  const cluster = await TestCluster.start({ nodes: 2 });
  const [leader, follower] = await cluster.leaderFirst();
  orThrow(await leader.command("TENANT", "ADD", "shop", "max-work", "4000"));
  const client = await leader.connect();
  orThrow(await client.command("TENANT", "USE", "shop"));
  await client.command("CLIENT", "SETNAME", "worker-7");
  const run = async (size: number) =>
    orThrow(await client.command("EVAL", SCRIPT, "1", `${SECRET}-key`, `${size}`, SECRET));
  const own = await provoke(() => leader.output, "command=eval", 20_000_000, run);
  const sha = createHash("sha1").update(SCRIPT).digest("hex");
  expect(own).toMatch(/ warn +the node stalled cause=command ms=\d{3,} cpu_ms=\d+ /);
  expect(own).toContain(`script=${sha} tenant=shop client=127.0.0.1:`);
  expect(own).toMatch(/ client_name=worker-7 user=default command_ms=\d{3,}/);

  const other = await provoke(() => follower.output, "command=eval", 40_000_000, run);
  const { raft_node_id: id } = (await leader.info())!;
  expect(other).toContain("cause=command");
  expect(other).toContain(`tenant=shop client_node=${id} command_ms=`);
  expect(cluster.output).not.toContain(SECRET);
  await cluster.kill();
});

test("a transaction, a read and a write with many arguments are named", async () => {
  const server = await startBalsa();
  const client = await RespClient.open(server.port);
  const members = (count: number) => Array.from({ length: count }, (_, at) => `${SECRET}${at}`);
  let keys = 0;
  /** Returns the key of a new set. */
  const addSet = async (size: number) => {
    const key = `set${keys++}`;
    orThrow((await client.pipeline([["SADD", key].concat(members(size))]))[0]);
    return key;
  };
  await provoke(server.output, "command=sadd", 200_000, addSet);
  await provoke(server.output, "command=sort_ro", 200_000, async (size) => {
    const lookups = ["BY", "weight:*", "ALPHA", "LIMIT", "0", "1"];
    orThrow(await client.command("SORT_RO", await addSet(size), ...lookups));
  });
  const call = ["EVAL", SCRIPT, "1", "key", "1000000", SECRET];
  await provoke(
    server.output,
    "command=exec",
    20,
    (size) => client.pipeline([["MULTI"], ...Array(size).fill(call), ["EXEC"]]),
  );
  expect(server.output()).not.toContain(SECRET);
  await server.kill9();
});

testOnPosix("a process that was stopped says so", async () => {
  const server = await startBalsa();
  await (await RespClient.open(server.port)).command("GET", "a");
  process.kill(server.pid, "SIGSTOP");
  await sleep(1600);
  process.kill(server.pid, "SIGCONT");
  await until(() => stallsIn(server.output(), "cause=paused").length > 0, "the line");
  await server.kill9();
});

testWith("cc").each([["inline", "log-io"], ["worker", "fsync"]])(
  "a slow disk with --log-writer %s is logged as %s",
  async (writer, cause) => {
    const data = scratchDirectory();
    const disk = new VariableDisk(data);
    const server = await startBalsa({ data, args: ["--log-writer", writer], env: disk.env });
    disk.set({ syncMs: 400 });
    const client = await RespClient.open(server.port);
    await until(async () => {
      await client.command("INCR", "n");
      return stallsIn(server.output(), `cause=${cause} ms=`).length > 0;
    }, "the line");
    await server.kill9();
  },
);
