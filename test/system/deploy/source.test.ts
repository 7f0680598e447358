// In .ci/run and .ci/long, the other tests run the executable and the bundle of the npm package.
import { afterAll, expect, test } from "bun:test";
import { SCRIPT_TURNS } from "../../machine.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll } from "../harness.ts";

afterAll(cleanupAll);

for (const { script, isMissing, title } of SCRIPT_TURNS) {
  test.skipIf(isMissing)(`a node and its threads run from the source on ${title}`, async () => {
    const program = [...script, "cli/main.ts"];
    const args = ["--log-writer", "worker"];
    const [node] = (await TestCluster.start({ nodes: 1, program, args })).nodes;
    expect(await node.command("EVAL", "return redis.call('INCR', 'n')", "0")).toBe(1);
    expect(await node.command("SAVE")).toBe("OK");
    expect(await node.stop()).toBe(0);
  });
}
