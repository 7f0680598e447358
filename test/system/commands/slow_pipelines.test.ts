// Other clients are served between the slow commands of a pipeline.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { TestCluster } from "../cluster/cluster.ts";
import { RespClient } from "../resp_client.ts";
import { sample } from "../../sample.ts";

let cluster: TestCluster;
beforeAll(async () => void (cluster = await TestCluster.start()));
afterAll(() => cluster.kill());

const COUNT = 16;

/** The different values that another client's `probe` returns while `work` is in progress. */
async function seenDuring(work: Promise<unknown>, probe: () => Promise<unknown>): Promise<number> {
  let isOver = false;
  const done = work.finally(() => isOver = true);
  const seen = new Set();
  while (!isOver) seen.add(await probe());
  await done;
  return seen.size;
}

const KINDS = ["pipeline", "transactions", "connections"];

test.each(sample(KINDS, 3))("slow scripts: %s", async (kind) => {
  const leader = await cluster.leader();
  const open = () => RespClient.open(leader.port);
  const script = ["EVAL", `for i = 1, 1.5e7 do end return redis.call('INCR', '${kind}')`, "0"];
  const clients = await Promise.all(Array.from({ length: COUNT }, open));
  const each = kind === "transactions" ? [["MULTI"], script, ["EXEC"]] : [script];
  const work = kind === "connections"
    ? Promise.all(clients.map((client) => client.command(...script)))
    : clients[0].pipeline(Array(COUNT).fill(each).flat());
  // A write, which sees how many scripts came before it in the log.
  expect(await seenDuring(work, () => leader.command("INCRBY", kind, "0"))).toBeGreaterThan(3);
  expect(await leader.command("GET", kind)).toBe(`${COUNT}`);
  for (const client of clients) client.close();
});

test.each(sample(["linearizable", "stale"], 2))("slow reads: %s", async (level) => {
  const leader = await cluster.leader();
  const client = await RespClient.open(leader.port);
  await client.command("MSET", "a", "a".repeat(6000), "b", "b".repeat(6000));
  await client.pipeline([["CLIENT", "CONSISTENCY", level], ["CONFIG", "RESETSTAT"]]);
  const work = client.pipeline(
    Array(2 * COUNT).fill([["LCS", "a", "b", "LEN"], ["ECHO", "x"]]).flat(),
  );
  const calls = async () => (await leader.info("commandstats"))?.cmdstat_lcs;
  expect(await seenDuring(work, calls)).toBeGreaterThan(3);
  expect(await work).toEqual(Array(2 * COUNT).fill([0, "x"]).flat());
  client.close();
});

test("a node that catches up answers between slow entries", async () => {
  const [follower] = await cluster.followers();
  const leader = await cluster.leader();
  follower.signal("SIGSTOP");
  const script = "for i = 1, 1.5e7 do end return redis.call('INCR', 'runs')";
  for (let i = 0; i < COUNT; i++) await leader.command("EVAL", script, "0");
  follower.signal("SIGCONT");
  const applied = async () => (await follower.info())?.raft_applied;
  const other = await RespClient.open(follower.port);
  expect(await seenDuring(other.command("SET", "after", "1"), applied)).toBeGreaterThan(3);
  other.close();
});
