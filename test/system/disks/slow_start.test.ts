import { afterAll } from "bun:test";
import process from "node:process";
import { testWhere } from "../../machine.ts";
import { cleanupAll, startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { expectReplies } from "../tenants/logins.ts";
import { slowReads } from "./slow_reads.ts";

const test = testWhere(process.platform === "linux" && process.arch === "x64", "Linux on x86-64");

afterAll(cleanupAll);

test("a node with slow fsyncs is not ready before its --databases are in effect", async () => {
  const env = await slowReads({ readMs: 0, fsyncMs: 100 });
  const { port } = await startBalsa({
    args: ["--databases", "300", "--log-writer", "worker"],
    env,
  });
  await expectReplies(await RespClient.open(port), [["select 299", "OK"]]);
});
