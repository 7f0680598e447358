// `balsa healthcheck` before a node listens.
import { afterAll, expect, test } from "bun:test";
import { existsSync, readdirSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as harness from "../harness.ts";

afterAll(harness.cleanupAll);

const BALSA = harness.balsaCommand(harness.DEFAULT_RUNTIME)!;
const LONG = 60_000;

async function check(data: string): Promise<string> {
  const env = ["env", `BALSA_PORT=${await harness.freePort()}`];
  const { code, output } = await harness.runToEnd([
    ...env,
    ...BALSA,
    "healthcheck",
    "--data",
    data,
  ]);
  return `${code} ${output}`;
}

test("an import is alive until it stalls or dies", async () => {
  const data = harness.scratchDirectory();
  const set = "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n";
  writeFileSync(join(data, "appendonly.aof"), set.repeat(1_000_000));
  const { server } = harness.launch(
    [...BALSA, "redis-server", "--dir", data, "--port", "0"],
    data,
    {},
  );
  const work = join(data, "balsa-data.importing");
  await harness.until(() => existsSync(work) && readdirSync(work).length > 1, "the import");
  process.kill(server.pid, "SIGSTOP");
  expect(await check(data)).toBe("0 alive, but not ready: loading data\n");
  const date = (time: Date) => {
    for (const name of readdirSync(work, { recursive: true, encoding: "utf8" })) {
      utimesSync(join(work, name), time, time);
    }
  };
  date(new Date(Date.now() - 600_000));
  expect(await check(data)).toStartWith("1 unhealthy");
  date(new Date());
  await server.kill9();
  expect(await check(data)).toStartWith("1 unhealthy");
}, LONG);
