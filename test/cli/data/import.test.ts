import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Bytes, toBuffer } from "../../../src/base/bytes.ts";
import { RdbFileWriter } from "../../../src/commands/rdb/file_writer.ts";
import { withFooter } from "../../../src/commands/rdb/footer.ts";
import { writeValue } from "../../../src/commands/rdb/write.ts";
import { progressLine } from "../../../cli/data/progress.ts";
import { runBalsa, startNode } from "../run_balsa.ts";
import { STANDALONE_HINT } from "../../../src/commands/discovery/standalone_hint.ts";

const HINT = `${STANDALONE_HINT}.\n`;

/** A key that holds the name of a module's type, `AAAAAAAAA`, and no data. */
const MODULE_KEY = "\x07\x01m\x00\x00";

function fileOf(keys: readonly [db: number, key: Bytes, expireAtMs?: number][], more = ""): Bytes {
  const writer = new RdbFileWriter();
  const value = (key: Bytes) =>
    withFooter(writeValue({ type: "string", value: `value of ${key}` }));
  const header = writer.header({});
  const rows = keys.map(([db, key, expireAtMs]) => writer.key(db, key, value(key), expireAtMs));
  const whole = header + rows.join("") + more;
  return more === "" ? whole + writer.end() : `${whole}\xff${"\0".repeat(8)}`;
}

describe("balsa import", () => {
  const directory = mkdtempSync(join(tmpdir(), "balsa-import-"));
  const path = join(directory, "dump.rdb");
  const password = ["--password", "secret"];
  let server: Awaited<ReturnType<typeof startNode>>;
  let port: string[];
  beforeAll(async () => {
    server = await startNode(password);
    port = ["-p", String(server.respPort)];
  });
  afterAll(async () => {
    await server.dispose();
    rmSync(directory, { recursive: true });
  });
  beforeEach(() => cli("FLUSHALL"));
  const cli = async (...args: string[]) =>
    (await runBalsa(["cli", ...port, ...password, ...args])).stdout.trim();
  const importFile = async (file: Bytes, ...flags: string[]) => {
    writeFileSync(path, toBuffer(file));
    const ended = await runBalsa(["import", path, ...port, ...password, ...flags]);
    return { ...ended, stdout: ended.stdout.replace(/\(\d+\.\d s\)/, "(TIME)") };
  };

  test("keeps databases and expiries, and counts by type", async () => {
    const file = fileOf([[0, "a"], [0, "old", 1], [0, "late", 4e12], [3, "a"]]);
    expect(await importFile(file)).toEqual({
      code: 0,
      stdout: "3 keys imported (TIME)\n  3  string\n  1  left out: expired meanwhile\n" + HINT,
      stderr: "",
    });
    expect(await cli("PEXPIRETIME", "late")).toBe("4000000000000");
    expect(await cli("-n", "3", "GET", "a")).toBe("value of a");
    expect(await cli("EXISTS", "old")).toBe("0");
  });

  test("leaves keys that exist, unless asked to replace them", async () => {
    await cli("SET", "a", "mine");
    const file = fileOf([[0, "a"], [0, "b"]]);
    expect(await importFile(file)).toEqual({
      code: 1,
      stdout: "1 key imported (TIME)\n  1  string\n" +
        "  1  left out: exist already (--replace overwrites them)\n" + HINT,
      stderr: 'key "a": exists already\n',
    });
    expect(await cli("GET", "a")).toBe("mine");
    expect(await importFile(file, "--replace")).toMatchObject({ code: 0, stderr: "" });
    expect(await cli("GET", "a")).toBe("value of a");
  });

  test("names the library of functions that exists", async () => {
    const code = "#!lua name=lib1\nredis.register_function('f', function() return 1 end)";
    expect(await cli("FUNCTION", "LOAD", code)).toBe("lib1");
    const copy = join(directory, "functions.rdb");
    expect(await runBalsa(["export", copy, ...port, ...password])).toMatchObject({ code: 0 });
    expect(await runBalsa(["import", copy, ...port, ...password])).toMatchObject({
      code: 1,
      stderr: 'library "lib1": exists already\n',
    });
    rmSync(copy);
    await cli("FUNCTION", "FLUSH");
  });

  test("imports a subset: one database, or matching keys", async () => {
    const file = fileOf([[0, "user:1"], [0, "other"], [2, "user:2"], [2, "other"]]);
    expect(await importFile(file, "--match", "user:*", "--db", "2")).toMatchObject({ code: 0 });
    expect(await cli("DBSIZE")).toBe("0");
    expect(await cli("-n", "2", "KEYS", "*")).toBe("user:2");
  });

  test("a dry run counts and changes nothing, without a server", async () => {
    writeFileSync(path, toBuffer(fileOf([[0, "a"]])));
    const { code, stdout } = await runBalsa(["import", path, "--dry-run", "-p", "1"]);
    expect({ code, stdout }).toMatchObject({ code: 0 });
    expect(stdout).toMatch(/^1 key can be imported .*\n {2}1 {2}string\n$/);
  });

  test("reports module data, and skips it without an error on request", async () => {
    const file = fileOf([[0, "a"]], MODULE_KEY);
    const without = await importFile(file);
    expect(without).toMatchObject({ code: 1 });
    expect(without.stderr).toContain('key "m": of the module type AAAAAAAAA\n');
    expect(await importFile(file, "--replace", "--skip-modules")).toMatchObject({ code: 0 });
  });

  test("a database that the server lacks is reported, and the others are imported", async () => {
    const { code, stdout, stderr } = await importFile(fileOf([[0, "a"], [99_999, "b"], [1, "c"]]));
    expect({ code, stderr }).toEqual({
      code: 1,
      stderr:
        'key "b" of database 99999: ERR DB index is out of range: --databases is at most 16384\n',
    });
    expect(stdout).toContain("2 keys imported");
  });

  test("imports the intact part of a truncated file, and reports the truncation", async () => {
    const file = fileOf([[0, "a"], [0, "b"]]).slice(0, -12);
    const { code, stderr } = await importFile(file);
    expect({ code, stderr }).toEqual({
      code: 1,
      stderr: `balsa: the file is cut off at byte ${file.length}; 1 key imported before that\n`,
    });
    expect(await cli("KEYS", "*")).toBe("a");
  });

  test("reports mistakes in one line", async () => {
    const run = async (...args: string[]) => {
      const { code, stderr } = await runBalsa(args);
      return `${code} ${stderr}`;
    };
    expect(await run("import")).toBe(
      "2 balsa: import takes one file or directory: balsa import FILE|DIR\n",
    );
    const empty = join(directory, "empty");
    mkdirSync(empty);
    expect(await run("import", empty)).toMatch(/^2 balsa: \S+ has no dump.rdb, appendonly.aof/);
    rmSync(empty, { recursive: true });
    expect(await run("import", join(directory, "none"))).toMatch(/^2 balsa: cannot read .*ENOENT/);
    expect(await run("import", path, ...port)).toMatch(/^1 balsa: The server refuses: NOAUTH/);
    expect(await run("export", "-")).toMatch(/^2 balsa: export takes the name of one file/);
    expect(await run("export", directory, ...port, ...password)).toBe(
      `1 balsa: it is a directory; ${directory} was not written\n`,
    );
  });

  test("an export can be imported again; a failed export leaves no file", async () => {
    await importFile(fileOf([[0, "a"], [0, "late", 4e12], [3, "a"]]));
    const copy = join(directory, "copy.rdb");
    const refused = await runBalsa(["export", copy, ...port]);
    expect(refused).toMatchObject({ code: 1, stdout: "" });
    expect(existsSync(copy)).toBe(false);
    const exported = await runBalsa(["export", copy, ...port, ...password]);
    expect(exported).toMatchObject({ code: 0, stderr: "" });
    expect(exported.stdout).toStartWith(`3 keys exported to ${copy} (`);
    expect(readdirSync(directory).sort()).toEqual(["copy.rdb", "dump.rdb"]);
    await cli("ACL", "SETUSER", "reader", "on", ">pw", "~*", "+@all", "-raft.backup");
    const reader = ["--user", "reader", "-a", "pw"];
    const line = ["export", join(directory, "by-key.rdb"), ...port, ...reader];
    expect(await runBalsa(line))
      .toMatchObject({ code: 1, stderr: expect.stringContaining("--allow-non-atomic") });
    const byKey = await runBalsa([...line, "--allow-non-atomic"]);
    expect(byKey).toMatchObject({ code: 0, stderr: expect.stringContaining("different moments") });
    expect(byKey.stdout).toStartWith("3 keys exported");
    rmSync(join(directory, "by-key.rdb"));
    await cli("FLUSHALL");
    expect(await runBalsa(["import", copy, ...port, ...password])).toMatchObject({ code: 0 });
    expect(await cli("PEXPIRETIME", "late")).toBe("4000000000000");
    expect(await cli("-n", "3", "GET", "a")).toBe("value of a");
  });

  test("reports data that only some servers load; documents keep their numbers", async () => {
    await cli("HSET", "hash", "f", "v");
    await cli("HEXPIRE", "hash", "1000", "FIELDS", "1", "f");
    await cli("JSON.SET", "document", "$", '{"b":1.0,"a":[12345678901234567890]}');
    await cli("JSON.SET", "other", "$", "1");
    const copy = join(directory, "documents.rdb");
    for (const user of [password, ["--user", "reader", "-a", "pw"]]) {
      await cli("BF.ADD", "filter", "a");
      const withFilter = await runBalsa(["export", copy, "--allow-non-atomic", ...port, ...user]);
      expect(withFilter.stderr).toInclude("Bloom filters: 1. Only Balsa, Redis 8");
      expect(withFilter.stdout).toInclude("(with the JSON module and the Bloom module)\n");
      await cli("VADD", "vectors", "VALUES", "1", "1", "a");
      const withVectors = await runBalsa(["export", copy, "--allow-non-atomic", ...port, ...user]);
      expect(withVectors.stderr).toInclude("Vector sets: 1. Only Balsa loads");
      expect(withVectors.stdout).toInclude("loaded by: Balsa\n");
      expect(await runBalsa(["export", copy, "--for", "valkey-9.1", ...port, ...password]))
        .toMatchObject({ code: 1, stderr: expect.stringContaining("Valkey cannot load") });
      await cli("DEL", "filter", "vectors");
    }
    for (const user of [password, ["--user", "reader", "-a", "pw"]]) {
      const exported = await runBalsa(["export", copy, "--allow-non-atomic", ...port, ...user]);
      expect(exported).toMatchObject({ code: 0 });
      expect(exported.stderr).toInclude("Hashes whose fields expire: 1. Only Balsa and Redis 7.4");
      expect(exported.stderr).toInclude("JSON documents: 2. Only Balsa, Redis 8");
      const imported = await runBalsa(["import", copy, ...port, ...password, "--replace"]);
      expect(imported).toMatchObject({ code: 0, stderr: "" });
      expect(imported.stdout).toInclude("\n  2  ReJSON-RL\n");
      expect(await cli("JSON.GET", "document")).toBe('{"b":1.0,"a":[12345678901234567890]}');
    }
  });
});

test("the line of progress has the share, and the time left once it can be estimated", () => {
  expect(progressLine(undefined, "5 keys", 9_000)).toBe("5 keys");
  expect(progressLine(0.5, "5 keys", 500)).toBe(" 50 %  5 keys");
  expect(progressLine(0.25, "5 keys", 30_000)).toBe(" 25 %  5 keys  1 min 30 s left");
  expect(progressLine(1, "5 keys", 30_000)).toBe("100 %  5 keys  0 s left");
});
