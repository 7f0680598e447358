import { afterAll, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { runBalsa } from "../../cli/run_balsa.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, freePort, scratchDirectory, until } from "../harness.ts";
import { RespError } from "../resp_client.ts";

afterAll(cleanupAll);

test("a removed node gives a copy of its data only to those who accept a stale one", async () => {
  const [cluster, httpPort] = [await TestCluster.start({ nodes: 1 }), await freePort()];
  const node = await cluster.add(["--replica", "--http-port", `${httpPort}`]);
  await node.ready();
  const get = (headers = {}) => fetch(`http://127.0.0.1:${httpPort}/backup`, { headers });
  expect((await (await get()).text()).slice(0, 12)).toBe("balsa backup");
  expect(await runBalsa(["remove", node.address, "-p", `${cluster.nodes[0].port}`]))
    .toMatchObject({ code: 0 });
  const read = () => node.command("GET", "k").catch(() => undefined);
  await until(async () => JSON.stringify(await read() ?? "").includes("removed"), "the removal");

  for (const command of ["backup", "export"]) {
    const line = [command, join(scratchDirectory(), "file"), "-p", `${node.port}`];
    expect(await runBalsa(line))
      .toMatchObject({ code: 1, stderr: expect.stringContaining("--allow-stale") });
    expect(existsSync(line[1])).toBe(false);
    expect(await runBalsa([...line, "--allow-stale"])).toMatchObject({ code: 0 });
  }
  const refused = await get();
  expect([refused.status, await refused.text()])
    .toEqual([503, expect.stringContaining("Balsa-Consistency: stale")]);
  const accepted = await get({ "Balsa-Consistency": "stale" });
  expect((await accepted.text()).slice(0, 12)).toBe("balsa backup");
  expect(await node.command("SAVE")).toBeInstanceOf(RespError);
});
