// The effects of flags that no other test of the real program sets.
import { afterEach, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { backedUp, call, FAST, restoredKeys } from "../backups/backed_up.ts";
import { edit } from "../damage/support.ts";
import { cleanupAll, freePort, scratchDirectory, startBalsa, until } from "../harness.ts";
import { ask } from "../http_client.ts";
import { RespError } from "../resp_client.ts";
import { TestClock } from "../test_clock.ts";
import { TestCluster } from "./cluster.ts";

afterEach(cleanupAll);

const TIMEOUT_MS = 300_000;

test("--log-level and --log-format choose the lines of the log, and their form", async () => {
  const levelsOf = async (level: string) => {
    const args = ["--log-level", level, "--log-format", "json", "--appendfsync", "no"];
    const server = await startBalsa({ args, http: false });
    await server.stop();
    const lines = server.output().split("\n").filter((line) => line.startsWith("{"));
    return [...new Set(lines.map((line) => JSON.parse(line).level.toLowerCase()))].sort();
  };
  expect(await Promise.all(["info", "warn", "none"].map(levelsOf)))
    .toEqual([["info", "warn"], ["warn"], []]);
}, TIMEOUT_MS);

test("--http-host-names admits these public names, and no others", async () => {
  const { httpPort } = await startBalsa({
    args: ["--http-host-names", "a.example.com,b.example.com"],
  });
  const statusOf = async (host: string) =>
    (await ask(httpPort, "/ping", { headers: { host } })).status;
  const hosts = ["a.example.com", "b.example.com:8080", "localhost", "c.example.com"];
  expect(await Promise.all(hosts.map(statusOf))).toEqual([200, 200, 200, 403]);
}, TIMEOUT_MS);

test(
  "--sentinel-name is the only master, and --sentinel-announce-port is given to clients",
  async () => {
    const port = await freePort();
    const named = ["--sentinel-name", "main"];
    const cluster = await TestCluster.start({
      nodes: 1,
      args: [...named, "--sentinel-port", `${port}`],
    });
    const announced = [
      "--sentinel-port",
      `${await freePort()}`,
      "--sentinel-announce-port",
      "26379",
    ];
    await (await cluster.add([...named, ...announced])).ready();
    const sentinel = (...words: string[]) => call({ port }, "SENTINEL", ...words);
    await until(async () => `${await sentinel("SENTINELS", "main")}`.includes("port,26379,"), "it");
    expect(await sentinel("GET-MASTER-ADDR-BY-NAME", "main")).toContain("127.0.0.1");
    expect(await sentinel("GET-MASTER-ADDR-BY-NAME", "mymaster")).toBeNull();
    expect(await sentinel("MASTER", "mymaster")).toBeInstanceOf(RespError);
  },
  TIMEOUT_MS,
);

test("--backup-keep deletes the snapshots that its time no longer needs", async () => {
  const location = scratchDirectory();
  const url = `file://${location}`;
  const args = ["--backup-to", url, ...FAST, "--backup-every", "1s", "--backup-keep", "1h"];
  const snapshots = () =>
    readdirSync(location, { recursive: true }).map(String).filter((name) =>
      name.includes("/parts-")
    );
  const first = await startBalsa({ args, http: false });
  await backedUp(first);
  const [oldest] = snapshots();
  await call(first, "SET", "early", "1");
  await until(() => snapshots().length > 1, "a second snapshot");
  await first.stop();
  expect(snapshots()).toContain(oldest);

  // As after a reboot, the wall clock says how long the node was down.
  edit(first.data, "log.db", "DELETE FROM meta WHERE key = 'clock'");
  const { options } = new TestClock(2 * 3_600_000);
  const later = await startBalsa({ ...options, args, data: first.data, http: false });
  await call(later, "SET", "late", "1");
  await until(() => !snapshots().includes(oldest), "the deletion");
  await backedUp(later);
  expect(await restoredKeys(url)).toEqual(["early", "late"]);
}, TIMEOUT_MS);
