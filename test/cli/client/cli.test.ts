import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawn, spawnSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { runBalsa, startNode } from "../run_balsa.ts";
import { testWhere } from "../../machine.ts";
import { asEditorsSave } from "../../encodings.ts";

const MAIN = fileURLToPath(new URL("../../../cli/main.ts", import.meta.url).href);

describe("balsa cli, used as redis-cli is", () => {
  let server: Awaited<ReturnType<typeof startNode>>;
  let flags: string[];
  beforeAll(async () => {
    server = await startNode();
    flags = ["cli", "-p", String(server.respPort)];
  });
  afterAll(() => server.dispose());
  const out = async (args: readonly string[], input = "", environment = {}) =>
    (await runBalsa([...flags, ...args], environment, input)).stdout;

  testWhere(existsSync("/proc/self/cmdline"), "/proc")("arguments may have any bytes", async () => {
    const run = (words: string) =>
      spawnSync("sh", ["-c", `"$0" "$1" ${flags.join(" ")} ${words}`, process.execPath, MAIN]);
    run(`SET "$(printf 'caf\\351')" 1`);
    run(`SET "$(printf 'caf\\350')" "$(printf '\\377\\001')"`);
    expect(await out(["--quoted-input", "GET", '"caf\\xe9"'])).toBe("1\n");
    const scan = run(`--scan --pattern "$(printf 'caf\\351*')"`);
    expect(scan.stdout.toString("latin1")).toBe("caf\xe9\n");
    expect(await out(["--no-raw"], 'GET "caf\\xe9"\nGET "caf\\xe8"\nDEL "caf\\xe9" "caf\\xe8"\n'))
      .toBe('"1"\n"\\xff\\x01"\n(integer) 2\n');
  });

  test("a program that drives both pipes gets each reply before its next command", async () => {
    const child = spawn(process.execPath, [MAIN, ...flags]);
    const answers: string[] = [];
    const ended = new Promise((resolve) => child.on("close", resolve));
    child.stdin.write("INCR co");
    child.stdin.write("process\nINCR coprocess\n");
    for await (const chunk of child.stdout) {
      answers.push(...String(chunk).trim().split("\n"));
      if (answers.length === 2) child.stdin.write("ECHO last\n");
      if (answers.length === 3) child.stdin.write("quit\n");
    }
    expect(answers).toEqual(["1", "2", "last"]);
    expect(await ended).toBe(0);
    child.stdin.end();
  });

  test("an input line may have a repeat count, or quit", async () => {
    const input = "INCR x\n3 INCR x\r\n0 INCR x\n3\nECHO end";
    const answers = "1\n2\n3\n4\nInvalid repeat count\nERR unknown command '3'\n\nend\n";
    expect(await out([], input)).toBe(answers);
    for (const word of ["quit", "exit", "QUIT now"]) {
      expect(await runBalsa(flags, {}, `ECHO a\n${word}\nECHO b\n`))
        .toMatchObject({ code: 0, stdout: "a\n" });
    }
  });

  test("-r repeats, -i waits in between", async () => {
    const start = performance.now();
    expect(await out(["-r", "3", "-i", "0.05", "INCR", "repeated"])).toBe("1\n2\n3\n");
    expect(performance.now() - start).toBeGreaterThan(100);
  });

  test("-u names server, password and database", async () => {
    const { respPort } = server;
    const uri = `redis://127.0.0.1:${respPort}/5`;
    const run = async (args: string[]) => (await runBalsa(["cli", ...args])).stdout;
    expect(await run(["-u", uri, "SET", "in5", "1"])).toBe("OK\n");
    expect(await run(["-u", `redis://localhost:${respPort}`, "-n", "5", "GET", "in5"])).toBe("1\n");
    await out(["ACL", "SETUSER", "ann", "on", ">p w", "+@all", "~*"]);
    expect(await run(["-u", `redis://ann:p%20w@127.0.0.1:${respPort}`, "ACL", "WHOAMI"]))
      .toBe("ann\n");
    expect((await runBalsa(["cli", "-u", "x:1", "PING"])).stderr).toInclude("redis[s]://");
  });

  test("--csv and --json, as redis-cli writes them", async () => {
    await out([], 'RPUSH l 1 "x \\"y\\"" z\nHSET h f1 v1 f2 "\\xc3\\xa9"\nZADD z 1 a 2.5 b\n');
    const lines = "LRANGE l 0 -1\nHGETALL h\nZRANGE z 0 -1 WITHSCORES\nGET no\nINCR n\nPING\nNO\n";
    expect(await out(["--csv"], lines)).toBe([
      '"1","x \\"y\\"","z"',
      '"f1","v1","f2","\\xc3\\xa9"',
      '"a","1","b","2.5"',
      "NULL",
      "1",
      '"PONG"',
      "ERROR,\"ERR unknown command 'NO'\"",
      "",
    ].join("\n"));
    expect(await out(["--json"], lines)).toBe([
      '["1","x \\"y\\"","z"]',
      '{"f1":"v1","f2":"é"}',
      '[["a",1],["b",2.5]]',
      "null",
      "2",
      '"PONG"',
      "error:\"ERR unknown command 'NO'\"",
      "",
    ].join("\n"));
    expect(await out(["--json", "-2", "HGETALL", "h"])).toBe('["f1","v1","f2","é"]\n');
  });

  test("--scan, --eval, --pipe", async () => {
    await out([], "MSET scanned:1 a scanned:2 b\n");
    const keys = await out(["--scan", "--pattern", "scanned:*"]);
    expect(keys.trim().split("\n").sort()).toEqual(["scanned:1", "scanned:2"]);
    const script = join(server.directory, "script.lua");
    writeFileSync(script, "return {KEYS[1], KEYS[2], ARGV[1]}");
    expect(await out(["--eval", script, "k1", "k2", ",", "a b"])).toBe("k1\nk2\na b\n");
    const many = "*2\r\n$4\r\nINCR\r\n$2\r\nin\r\n".repeat(5000);
    expect(await runBalsa([...flags, "--pipe"], {}, `${many}NOPE\r\n`)).toEqual({
      code: 1,
      stdout: "ERR unknown command 'NOPE'\nerrors: 1, replies: 5001\n",
      stderr: "",
    });
    expect(await out(["GET", "in"])).toBe("5000\n");
  });

  test.each([
    ["a value", "*3\r\n$3\r\nSET\r\n$3\r\ncut\r\n$500\r\nabc", "ends within request 2"],
    ["the last byte", "*3\r\n$3\r\nSET\r\n$3\r\ncut\r\n$3\r\nab", "ends within request 2"],
    ["a header", "*3\r\n$3\r\nSET\r\n$3\r\ncut\r\n$", "ends within request 2"],
    ["the number of arguments", "*3", "ends within request 2"],
    ["a transaction", "MULTI\r\nSET cut 1\r\n", "ends within a transaction"],
    ["a file that goes on", "*2\r\n$3\r\nGET\r\nSET cut 1\r\n", "request 2 is invalid"],
  ])("--pipe fails if its input is cut in %s", async (name, rest, problem) => {
    const result = await runBalsa([...flags, "--pipe"], {}, `SET whole "${name}"\r\n${rest}`);
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining(problem) });
    expect(result.stderr).toMatch(/^--pipe: .*\n$/);
    expect(await out(["MGET", "whole", "cut"])).toBe(`${name}\n\n`);
  });

  test.each(asEditorsSave("").map(([name], at) => [name, at] as const))(
    "reads scripts and commands in %s",
    async (name, at) => {
      const saved = (text: string) => asEditorsSave(text)[at][1];
      const script = join(server.directory, "encoded.lua");
      writeFileSync(script, saved("#!lua flags=no-writes\nreturn 'é😀'\n"));
      expect(await out(["--eval", script])).toBe("é😀\n");
      const commands = saved(`RPUSH "${name}" é\nRPUSH "${name}" 😀\n`);
      expect(await runBalsa(flags, {}, commands)).toMatchObject({ code: 0, stdout: "1\n2\n" });
      expect(await runBalsa([...flags, "--pipe"], {}, commands))
        .toMatchObject({ code: 0, stdout: "errors: 0, replies: 2\n" });
      expect(await out(["LRANGE", name, "0", "-1"])).toBe("é\n😀\né\n😀\n");
    },
  );

  test("-x sends its input unchanged, whatever it starts with", async () => {
    await runBalsa([...flags, "-x", "SET", "marked"], {}, Buffer.from("\ufeffa\r\n", "utf16le"));
    expect(await out(["STRLEN", "marked"])).toBe("8\n");
  });

  test("accepts the redis-cli options that have no effect here", async () => {
    const environment = { REDISCLI_AUTH: "wrong" };
    expect(await out(["PING"], "", environment)).toMatch(/^AUTH failed: .*\nPONG\n$/);
    expect(await out(["--no-auth-warning", "-e", "--pass", "x", "PING"])).toInclude("PONG\n");
  });
});
