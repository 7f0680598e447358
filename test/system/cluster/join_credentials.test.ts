// Without a cluster secret, the peer port is no easier way in than the client ports.
import { afterEach, expect, test } from "bun:test";
import { join } from "node:path";
import { cleanupAll, DEFAULT_RUNTIME, freePort, scratchDirectory, until } from "../harness.ts";
import { ClusterNode, orThrow } from "./cluster.ts";

afterEach(cleanupAll);

async function started(...args: string[]): Promise<ClusterNode> {
  const [port, peerPort] = [await freePort(), await freePort()];
  const data = join(scratchDirectory(), "data");
  const node = new ClusterNode({ port, peerPort, data, runtime: DEFAULT_RUNTIME, args });
  node.start();
  return node;
}

async function expectRefused(member: ClusterNode, ...args: string[]): Promise<void> {
  const { length } = member.output;
  const stranger = await started("--replica", "--join", member.address, ...args);
  const refusals = () => member.output.includes("does not know the cluster's secret", length);
  await until(() => stranger.output.includes("need the same --password") && refusals(), "refusal");
  expect(stranger.output).not.toContain("joined as");
  await stranger.kill9();
}

async function read(node: ClusterNode, ...login: string[]): Promise<unknown> {
  await node.ready();
  if (login.length > 0) orThrow(await node.command("AUTH", ...login));
  return await node.command("GET", "k");
}

test("a node joins only with a credential that gives clients full access", async () => {
  const users = ["default off", "admin on >all ~* &* +@all", "reader on >few ~* +@read"];
  const declared = users.flatMap((line) => ["--user", line]);
  const setups = [
    { own: ["--password", "p"], wrong: [], login: ["p"] },
    { own: ["--token", "t"], wrong: [], login: [] },
    { own: declared, wrong: ["--password", "few"], login: ["admin", "all"] },
  ];
  await Promise.all(setups.map(async ({ own, wrong, login }) => {
    const first = await started(...own);
    expect(await read(first, ...login)).toBeNull();
    await first.command("SET", "k", "v");
    const second = await started("--join", first.address, ...own);
    expect(await read(second, ...login)).toBe("v");
    await expectRefused(first, ...wrong);
    // Only the stranger is reported, although the second node tries several secrets too.
    expect((first.output + second.output).match(/peer refused.*secret/g)).toHaveLength(1);
  }));
}, 300_000);

test(
  "members stay together when passwords change, and a former password admits nobody",
  async () => {
    const first = await started();
    await first.ready();
    const second = await started("--join", first.address);
    await second.ready();
    await first.command("SET", "k", "v");
    orThrow(await first.command("CONFIG", "SET", "requirepass", "old"));
    orThrow(await first.command("CONFIG", "SET", "requirepass", "new"));
    await expectRefused(first, "--password", "old");
    expect(await read(await started("--join", first.address, "--password", "new"), "new")).toBe(
      "v",
    );

    // The second node misses the next change, so only the members' key lets it return.
    await until(
      async () => (await first.command("INFO", "raft") + "").includes("voters:3"),
      "voters",
    );
    await second.stop();
    orThrow(await first.command("CONFIG", "SET", "requirepass", "newest"));
    second.start();
    expect(await read(second, "newest")).toBe("v");
  },
  300_000,
);

test("a removed replica serves no data, even after a restart without its cluster", async () => {
  const first = await started();
  await first.ready();
  await first.command("SET", "k", "v");
  const httpPort = await freePort();
  const replica = await started("--replica", "--join", first.address, `--http-port=${httpPort}`);
  expect(await read(replica)).toBe("v");
  orThrow(await first.command("RAFT.NODE", "REMOVE", (await replica.info())!.raft_node_id));
  await until(async () => await replica.command("GET", "k") !== "v", "the removal");
  await Promise.all([first.kill9(), replica.kill9()]);
  const { length } = replica.output;
  replica.start();
  await until(() => replica.output.includes("peers on", length), "the listeners");
  const requests = ["GET k", "SCAN 0", "EVAL_RO return 0", "FT._LIST", "DEBUG OBJECT k", "SYNC"];
  for (const request of requests) {
    expect(await replica.command(...request.split(" ")))
      .toMatchObject({ text: expect.stringContaining("CLUSTERDOWN This node was removed") });
  }
  for (const path of ["/get/k", "/changes"]) {
    expect((await fetch(`http://127.0.0.1:${httpPort}${path}`)).status).toBe(503);
  }
}, 300_000);
