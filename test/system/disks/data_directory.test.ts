/**
 * Every runtime opens the same data directory in turn. Invalid directories, locks and ports are
 * refused.
 */

import { Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { testWhere, testWith } from "../../machine.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  type Runtime,
  runToEnd,
  scratchDirectory,
  startBalsa,
  until,
} from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";

afterAll(cleanupAll);

const RUNTIMES: readonly Runtime[] = ["bun", "deno", "binary", "node"];
const VALUE = "\x00\xff\r\n'\"é" + "x".repeat(5000);

const MISSING = RUNTIMES.filter((runtime) => balsaCommand(runtime) === undefined);
const testOnAll = testWhere(MISSING.length === 0, `the runtimes ${MISSING.join(", ")}`);

testOnAll("each runtime reads the directory that the other runtimes wrote", async () => {
  const data = join(scratchDirectory(), "data");
  const written: string[] = [];
  for (const [turn, runtime] of [...RUNTIMES, ...RUNTIMES].entries()) {
    const server = await startBalsa({ runtime, data, http: false });
    const client = await RespClient.open(server.port);
    for (const key of written) expect(await client.command("GET", key)).toBe(VALUE + key);
    expect(await client.command("INCR", "turns")).toBe(turn + 1);
    const key = `by ${runtime} \xff ${turn}`;
    expect(await client.command("SET", key, VALUE + key)).toBe("OK");
    written.push(key);
    client.close();
    if (turn % 2 === 0) await server.stop();
    else await server.kill9();
  }
}, 300_000);

testWith("sqlite3")(
  "sqlite3 shows the keys in plain tables while the server runs",
  async () => {
    const server = await startBalsa({ http: false });
    const client = await RespClient.open(server.port);
    await client.command("SET", "plain", "shown");
    const dump = async () =>
      (await runToEnd(["sqlite3", join(server.data, "state.db"), ".dump"])).output;
    const hex = (text: string) => Buffer.from(text, "latin1").toString("hex");
    const shown = (text: string, word: string) =>
      text.includes(word) || text.toLowerCase().includes(hex(word));
    await until(
      async () => {
        const text = await dump();
        return shown(text, "plain") && shown(text, "shown");
      },
      "the key in state.db",
      10_000,
    );
    const check = ["sqlite3", join(server.data, "state.db"), "PRAGMA integrity_check"];
    expect((await runToEnd(check)).output.trim()).toBe("ok");
    expect(await client.command("GET", "plain")).toBe("shown");
    client.close();
    await server.stop();
  },
);

/** Starts Balsa with invalid settings. Returns its output. */
async function refusedStart(args: readonly string[]): Promise<{ output: string }> {
  const command = balsaCommand(DEFAULT_RUNTIME) ?? [];
  const ports = args.includes("--port") ? [] : ["--port", "0"];
  const http = args.includes("--http-port") ? [] : ["--http-port", "0"];
  const peer = ["--peer-port", String(await freePort())];
  const words = [...command, "serve", ...ports, ...http, ...peer, ...args];
  const result = await runToEnd(words, "", 20_000);
  expect(result.signal).toBeNull();
  expect(result.code).not.toBe(0);
  expect(result.output).not.toContain("ready to accept connections");
  expect(result.output.split("\n").length).toBeLessThan(12);
  return result;
}

test("a data directory that is a file is refused and left alone", async () => {
  const file = join(scratchDirectory(), "file");
  writeFileSync(file, "precious");
  const { output } = await refusedStart(["--data", file]);
  expect(output).toContain(`${file} as the data directory: it is a file`);
  expect(readFileSync(file, "utf8")).toBe("precious");
});

test("a data directory below a file cannot be made", async () => {
  const file = join(scratchDirectory(), "file");
  writeFileSync(file, "precious");
  const { output } = await refusedStart(["--data", join(file, "data")]);
  expect(output).toContain("a part of the path is a file");
});

test("a read-only location for the data directory is refused", async () => {
  const { output } = await refusedStart(["--data", "/proc/balsa"]);
  expect(output).toContain("/proc/balsa");
});

/** A node's directory that lacks one database. Any other is refused before SQLite opens a file. */
async function directoryWithout(name: string): Promise<string> {
  const { data, stop } = await startBalsa({ http: false });
  await stop();
  for (const end of ["", "-wal", "-shm"]) rmSync(join(data, name + end), { force: true });
  return data;
}

for (const name of ["log.db", "state.db"]) {
  test(`a ${name} that is not a database is refused and left alone`, async () => {
    const data = await directoryWithout(name);
    const text = "not a database ".repeat(1000);
    writeFileSync(join(data, name), text);
    const { output } = await refusedStart(["--data", data]);
    expect(output).toContain(name);
    expect(output).toContain("not a database");
    expect(readFileSync(join(data, name), "utf8")).toBe(text);
  });

  testWith("sqlite3")(
    `a ${name} of another program is refused and left alone`,
    async () => {
      const data = await directoryWithout(name);
      const path = join(data, name);
      await runToEnd(["sqlite3", path, "CREATE TABLE photos(a); INSERT INTO photos VALUES (1)"]);
      const before = readFileSync(path);
      const { output } = await refusedStart(["--data", data]);
      expect(output).toContain(name === "log.db" ? "log.db: the header" : "another program");
      expect(readFileSync(path).equals(before)).toBe(true);
    },
  );
}

test("a directory with other files and nothing of Balsa is refused", async () => {
  const data = scratchDirectory();
  mkdirSync(join(data, "photos"));
  writeFileSync(join(data, "letter.txt"), "precious");
  const { output } = await refusedStart(["--data", data]);
  expect(output).toContain('no file "format" of Balsa');
  expect(readFileSync(join(data, "letter.txt"), "utf8")).toBe("precious");
});

test("another program's transaction on state.db delays the node, but stops neither", async () => {
  const server = await startBalsa({ http: false });
  const client = await RespClient.open(server.port);
  const other = new Database(join(server.data, "state.db"));
  other.run("BEGIN IMMEDIATE");
  // Large enough that the other thread writes it.
  const rows = Array.from({ length: 20_000 }, (_, i) => [`k${i}`, "x"]).flat();
  await client.command("MSET", ...rows);
  await until(() => server.output().includes("state.db is locked"), "the warning");
  expect(await client.command("INCR", "small")).toBe(1);
  other.run("ROLLBACK");
  const count = () => (other.query("SELECT count(*) AS n FROM redis").get() as { n: number }).n;
  await until(() => count() === 20_001, "the rows");
  other.close();
  client.close();
  await server.stop();
}, 300_000);

test("no file in an existing directory is readable by others, even from earlier runs", async () => {
  const data = join(scratchDirectory(), "data");
  mkdirSync(data, { mode: 0o755 });
  const paths = () =>
    readdirSync(data, { recursive: true, withFileTypes: true })
      .map((entry) => join(entry.parentPath, entry.name));
  const open = () => paths().filter((path) => (statSync(path).mode & 0o077) !== 0);
  const first = await startBalsa({ data, http: false });
  const client = await RespClient.open(first.port);
  expect(typeof await client.command("RAFT.SNAPSHOT")).toBe("number");
  expect(open()).toEqual([]);
  expect(readdirSync(data)).toContain("state.db-wal");
  await first.kill9();
  for (const path of paths()) chmodSync(path, statSync(path).isDirectory() ? 0o755 : 0o644);
  const notes = join(data, "notes.txt");
  writeFileSync(notes, "for all to read", { mode: 0o644 });
  const second = await startBalsa({ data, http: false });
  expect(open()).toEqual([notes]);
  await second.stop();
  expect(open()).toEqual([notes]);
});

test("a second process on the same directory is refused; the first serves on", async () => {
  const server = await startBalsa({ http: false });
  const client = await RespClient.open(server.port);
  await client.command("SET", "a", "1");
  const { output } = await refusedStart(["--data", server.data]);
  expect(output).toContain(`${server.data} is in use`);
  expect(await client.command("INCR", "a")).toBe(2);
  client.close();
  await server.kill9();
  const again = await startBalsa({ data: server.data, http: false });
  const reader = await RespClient.open(again.port);
  expect(await reader.command("GET", "a")).toBe("2");
  reader.close();
  await again.stop();
});

test("a port in use is refused by name", async () => {
  const server = await startBalsa();
  const fresh = () => join(scratchDirectory(), "data");
  const resp = await refusedStart(["--data", fresh(), "--port", String(server.port)]);
  expect(resp.output).toContain(String(server.port));
  const http = await refusedStart(["--data", fresh(), "--http-port", String(server.httpPort)]);
  expect(http.output).toContain(String(server.httpPort));
  await server.stop();
});

test("a password is asked for, and a wrong one refused", async () => {
  const server = await startBalsa({ http: false, args: ["--password", "secret"] });
  const client = await RespClient.open(server.port);
  const text = async (...argv: string[]) => {
    const reply = await client.command(...argv);
    return reply instanceof RespError ? reply.text : reply;
  };
  expect(await text("GET", "a")).toBe("NOAUTH Authentication required.");
  const wrong = "WRONGPASS invalid username-password pair or user is disabled.";
  expect(await text("AUTH", "wrong")).toBe(wrong);
  expect(await text("GET", "a")).toBe("NOAUTH Authentication required.");
  expect(await text("AUTH", "secret")).toBe("OK");
  expect(await text("GET", "a")).toBeNull();
  expect(server.output()).not.toContain("secret");
  client.close();
  await server.stop();
});
