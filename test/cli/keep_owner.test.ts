import { afterAll, expect } from "bun:test";
import { chownSync, lstatSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { testWhere } from "../machine.ts";
import { cleanupAll, scratchDirectory, startBalsa } from "../system/harness.ts";
import { runBalsa } from "./run_balsa.ts";

afterAll(cleanupAll);

const USER = 10_001;

function directoryOfUser(): string {
  const path = scratchDirectory();
  chownSync(path, USER, USER);
  return path;
}

function filesOfRoot(path: string): string[] {
  return ["", ...readdirSync(path, { recursive: true, encoding: "utf8" })]
    .filter((name) => lstatSync(join(path, name)).uid !== USER);
}

async function run(line: string): Promise<void> {
  const { code, stderr } = await runBalsa(line.split(" "));
  expect(code, stderr).toBe(0);
}

testWhere(process.getuid?.() === 0, "root")("root leaves data to their owner", async () => {
  const [served, restored, shared] = [directoryOfUser(), directoryOfUser(), directoryOfUser()];
  const files = scratchDirectory();
  const server = await startBalsa({ data: served, http: false });
  await run(`backup ${files}/backup -p ${server.port}`);
  await run(`export ${files}/dump.rdb -p ${server.port}`);
  await server.stop();
  expect(filesOfRoot(served)).toEqual([]);

  // As /var/lib/balsa with a dynamic user.
  symlinkSync(restored, `${files}/link`);
  for (const command of [`restore ${files}/backup`, "recover --force-new-cluster", "verify"]) {
    await run(`${command} --data ${files}/link`);
    expect(filesOfRoot(restored), command).toEqual([]);
  }
  await run(`salvage --data ${served} --to ${files}/salvaged`);
  expect([served, `${files}/salvaged`].flatMap(filesOfRoot)).toEqual([]);

  writeFileSync(join(shared, "other"), "");
  await run(`import ${files}/dump.rdb --data ${shared}/new/data`);
  expect((await runBalsa(["restore", `${files}/backup`, "--data", shared])).code).toBe(1);
  expect(filesOfRoot(shared)).toEqual(["other"]);
});
