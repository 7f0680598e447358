import { afterAll, expect } from "bun:test";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import {
  CLOCK_PRECISION_MS,
  CLOCK_RECORD_TOLERANCE_MS,
} from "../../src/server/cluster/log_clock.ts";
import { testWith } from "../machine.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  ROOT,
  runToEnd,
  scratchDirectory,
  startBalsa,
} from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { archivesOf, LAST_RELEASE, RELEASES, RELEASES_BETWEEN } from "./table.ts";
import { viewOf } from "./view.ts";
import { sample } from "../sample.ts";

const FOLDER = join(ROOT, "test/released");
/** An early build of 0.1.0, without backups. It stored all expiries as points in log time. */
const EARLY_ARCHIVES = ["fbb69c4-stopped.tar.gz", "fbb69c4-killed.tar.gz"];
const ARCHIVES = [...EARLY_ARCHIVES, ...RELEASES.flatMap(archivesOf)];
const LATEST = archivesOf(LAST_RELEASE);
const ONLY_READ = RELEASES_BETWEEN.flatMap(archivesOf).filter((name) => !name.includes("killed"));
const EARLIER = ARCHIVES.filter((name) => ![...ONLY_READ, ...LATEST].includes(name));

/**
 * How far a restart may move such a point: the errors of the stored clock, of the offset in the
 * log and of the system's uptime. An expiry that is stored as a time of day never moves.
 */
const RESTART_SHIFT_MS = CLOCK_RECORD_TOLERANCE_MS + CLOCK_PRECISION_MS + 10;

afterAll(cleanupAll);

/** Returns what the release itself showed: the archive's own view, or else that of its commit. */
function expectedView(archive: string): Record<string, string> {
  const own = join(FOLDER, archive.replace(/\.tar\..*/, ".json"));
  const path = existsSync(own) ? own : join(FOLDER, `${archive.split("-")[0]}.json`);
  const view: Record<string, string> = JSON.parse(readFileSync(path, "utf8"));
  // Where no mode of pops is stored, today's default applies.
  for (const name of Object.keys(view).filter((name) => name.endsWith("maxmemory-policy"))) {
    view[name.replace("maxmemory-policy", "pop-delivery")] ??= "at-least-once";
  }
  return view;
}

/** Unpacks an archive, restores it if it is a backup, and returns the data directory. */
async function dataOf(archive: string): Promise<string> {
  const folder = scratchDirectory();
  execFileSync("tar", ["-xf", join(FOLDER, archive), "-C", folder]);
  const [backup, data] = [join(folder, "backup"), join(folder, "node")];
  if (archive.includes("backup")) {
    const restore = [...balsaCommand(DEFAULT_RUNTIME)!, "restore", backup, "--data", data];
    const { code, output } = await runToEnd(restore);
    expect(code, output).toBe(0);
  }
  return data;
}

testWith("xz").each(sample(ONLY_READ, 5, 4))("%s has the same data", async (name) => {
  const server = await startBalsa({ data: await dataOf(name), http: false });
  expect(await viewOf(server.port)).toEqual(expectedView(name));
  await server.kill9();
});

testWith("xz").each([...sample(EARLIER, 3), ...LATEST])(
  "%s has the same data, also after a write and a crash",
  async (name) => {
    const data = await dataOf(name);
    const first = await startBalsa({ data, http: false });
    expect(await viewOf(first.port)).toEqual(expectedView(name));
    const client = await RespClient.open(first.port);
    expect(await client.command("SET", "added", "1")).toBe("OK");
    client.close();
    await first.kill9();

    const second = await startBalsa({ data, http: false });
    expect(await viewOf(second.port, EARLY_ARCHIVES.includes(name) ? RESTART_SHIFT_MS : 0))
      .toEqual({ ...expectedView(name), "db 0: added": 'string -1 ["1"]' });
    expect((await second.stop()).code).toBe(0);
  },
);
