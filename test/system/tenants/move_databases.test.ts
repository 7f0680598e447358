import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { runBalsa } from "../../cli/run_balsa.ts";
import { cleanupAll, scratchDirectory, type Server, startBalsa } from "../harness.ts";
import { encodeCommand } from "../resp_client.ts";
import { ADMIN, balsa, fails, issue, PROTECTED, send, succeeds } from "./cli_support.ts";

setDefaultTimeout(300_000);
afterEach(cleanupAll);

const MANY = [...PROTECTED, "--databases", "16384"];
const WRITES = ["SET low 1", "SELECT 300", "MSET a 1 b 2", "MOVE b 16383"];

function writeLog(path: string, lines: readonly string[]): void {
  writeFileSync(path, lines.map((line) => encodeCommand(line.split(" "))).join(""));
}

async function expectAll(node: Server): Promise<void> {
  expect(await send(node, ADMIN, "KEYS *", "SELECT 300", "KEYS *", "SELECT 16383", "KEYS *"))
    .toEqual([["low"], "OK", ["a"], "OK", ["b"]]);
}

test.each(["dump.rdb", "appendonly.aof"])(
  "imports %s with more than 16 databases",
  async (name) => {
    const [volume, data] = [scratchDirectory(), scratchDirectory()];
    const file = `${volume}/${name}`;
    const node = await startBalsa({ args: MANY });
    await send(node, ADMIN, ...WRITES);
    if (name === "dump.rdb") await succeeds(balsa(node, `export ${file}`));
    else writeLog(file, WRITES);
    await send(node, ADMIN, "FLUSHALL");
    await succeeds(balsa(node, `import ${file}`));
    await expectAll(node);
    await fails(balsa(node, `import ${file}`, await issue(node, "add shop")), "a tenant has 16");

    const few = await startBalsa({ args: PROTECTED });
    await fails(balsa(few, `import ${file}`), "--databases 301");
    expect(await send(few, ADMIN, "KEYS *")).toEqual([["low"]]);

    await fails(runBalsa(["import", file, "--data", scratchDirectory()]), "--databases 301");
    await succeeds(runBalsa(["import", file, "--data", data, "--databases", "16384"]));
    await expectAll(await startBalsa({ data, args: PROTECTED }));

    await expect(startBalsa({ data: volume })).rejects.toThrow("--databases 16384");
    await expectAll(await startBalsa({ data: volume, args: MANY }));
  },
);

test("refuses a log that selects a database beyond the maximum", async () => {
  const file = `${scratchDirectory()}/appendonly.aof`;
  writeLog(file, ["SELECT 16384", "SET a 1"]);
  await fails(runBalsa(["import", file, "--dry-run"]), "--databases is at most 16384; nothing");
});

test("restore and cli select a database above 15", async () => {
  const [node, few] = [await startBalsa({ args: MANY }), await startBalsa({ args: PROTECTED })];
  const file = `${scratchDirectory()}/b`;
  await send(node, ADMIN, ...WRITES);
  await succeeds(balsa(node, `backup ${file}`));
  const cli = ({ port }: Server) =>
    runBalsa(`cli -p ${port} -a ${ADMIN} -n 300 GETDEL a`.split(" "));
  expect((await cli(node)).stdout).toContain("1");
  expect((await cli(few)).stdout).toContain("--databases 301");
  await succeeds(balsa(node, `restore ${file} --key * --db 300 --yes`));
  await expectAll(node);
  await fails(balsa(few, `restore ${file} --key *`), "--databases 301");
});
