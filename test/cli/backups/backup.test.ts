import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { mkdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RespClient } from "../../../cli/client/resp_client.ts";
import type { Reply } from "../../../src/resp/reply.ts";
import { type BalsaProcess, runBalsa, startBalsa, startNode } from "../run_balsa.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-backup-"));
const started: BalsaProcess[] = [];
let node: Awaited<ReturnType<typeof startNode>>;

/** Starts a node on a directory. Returns its ports. */
async function serve(data: string, ...more: string[]) {
  const ports = ["--port", "0", "--http-port", "0", "--peer-port", "0"];
  const balsa = startBalsa(["serve", "--data", data, ...ports, ...more]);
  started.push(balsa);
  const output = await balsa.output("ready to accept connections");
  return Number(/RESP on \S+:(\d+)/.exec(output)?.[1]);
}

async function call(port: number, ...argv: string[]): Promise<Reply> {
  const client = await RespClient.connect("127.0.0.1", port);
  try {
    return await client.call(...argv);
  } finally {
    client.close();
  }
}

beforeAll(async () => {
  node = await startNode(["--token", "secret", "--readonly-token", "reader"]);
  const port = node.respPort;
  const client = await RespClient.connect("127.0.0.1", port);
  await client.callAll([
    ["SET", "text", "value"],
    ["SET", "late", "value", "EX", "100000"],
    ["RPUSH", "list", "a", "b"],
    ["HSET", "hash", "f", "v"],
    ["ZADD", "scores", "1.5", "m"],
    ["XADD", "stream", "1-1", "f", "v"],
    ["SELECT", "3"],
    ["SET", "third", "x"],
    ["ACL", "SETUSER", "reader", "on", "nopass", "~*", "+@read"],
    ["SELECT", "0"],
    ["INCRBY", "counter", "41"],
  ]);
  client.close();
}, 300_000);
afterAll(async () => {
  await node.dispose();
  for (const balsa of started) {
    balsa.kill("SIGKILL");
    await balsa.ended;
  }
  rmSync(directory, { recursive: true });
});

describe("balsa backup and restore", () => {
  const file = join(directory, "one.backup");
  const data = join(directory, "restored");

  test("a new cluster has the data of the running one, and others join it", async () => {
    // A client that is blocked is of the old cluster: the new one must not give it data.
    const blocked = await RespClient.connect("127.0.0.1", node.respPort);
    blocked.call("BLPOP", "queue", "0").catch(() => {});
    await Bun.sleep(100);
    const saved = await runBalsa(["backup", file, "-p", `${node.respPort}`]);
    expect({ code: saved.code, stderr: saved.stderr }).toEqual({ code: 0, stderr: "" });
    expect(saved.stdout).toMatch(/^data up to index \d+ saved to .*one\.backup \([\d.]+ KiB, /);
    expect(await call(node.respPort, "SET", "after", "x")).toMatchObject({ text: "OK" });

    const restored = await runBalsa(["restore", file, "--data", data]);
    expect({ code: restored.code, stderr: restored.stderr }).toEqual({ code: 0, stderr: "" });
    expect(restored.stdout).toContain(`balsa serve --data ${data}\n`);
    const clusterId = /^new cluster ([0-9a-f]{32});/m.exec(restored.stdout)![1];

    await call(node.respPort, "DEL", "after");
    const digest = await call(node.respPort, "DEBUG", "DIGEST");
    blocked.close();
    const port = await serve(data);
    expect(await call(port, "DEBUG", "DIGEST")).toEqual(digest);
    expect(await call(port, "INCR", "counter")).toBe(42);
    expect(Number(await call(port, "TTL", "late"))).toBeGreaterThan(99_000);
    expect(await call(port, "RPUSH", "queue", "x")).toBe(1);
    expect(await call(port, "LLEN", "queue")).toBe(1);
    const info = String(await call(port, "INFO", "raft"));
    expect(info).toContain(`raft_cluster_id:${clusterId}`);

    // A restored node records its address in the log shortly after its start.
    await started.at(-1)!.log("change=set_address");
    const status = await runBalsa(["status", "-p", `${port}`]);
    const address = /^\s*1\s+(127\.0\.0\.1:\d+)/m.exec(status.stdout)![1];
    const other = await serve(join(directory, "joined"), "--join", address);
    expect(await call(other, "GET", "counter")).toBe("42");
    expect(await call(other, "SET", "text", "new")).toMatchObject({ text: "OK" });
  }, 300_000);

  test("never restores into a directory that has data", async () => {
    const before = readdirSync(data).sort();
    const { code, stderr } = await runBalsa(["restore", file, "--data", data]);
    expect(code).toBe(1);
    expect(stderr).toContain(`${data} is not empty: name a new directory\n`);
    expect(readdirSync(data).sort()).toEqual(before);
    const foreign = join(directory, "foreign");
    mkdirSync(foreign);
    writeFileSync(join(foreign, "letter.txt"), "dear");
    expect(await runBalsa(["restore", file, "--data", foreign])).toMatchObject({ code: 1 });
    expect(readdirSync(foreign)).toEqual(["letter.txt"]);
  });

  test("refuses a damaged, incomplete or foreign file, and leaves no directory", async () => {
    const whole = readFileSync(file);
    const flipped = Buffer.from(whole);
    flipped[whole.length - 5000] ^= 1;
    const rdbHint = "it is not a Balsa backup, but an RDB file: balsa import reads it";
    const cases: [string, Buffer, string][] = [
      ["flipped", flipped, "it is damaged: its hash is wrong"],
      ["short", whole.subarray(0, -10), "it is not complete: 10 bytes are missing"],
      ["start", whole.subarray(0, 40), "it is not complete: it ends within its header"],
      ["long", Buffer.concat([whole, Buffer.from("x")]), "it is too long"],
      ["other", Buffer.from("REDIS0011 and so on"), rdbHint],
      ["empty", Buffer.alloc(0), "it is not complete"],
      ["newer", Buffer.from("balsa backup 3\n{}\n"), "it was made by a newer release"],
    ];
    for (const [name, bytes, reason] of cases) {
      const path = join(directory, name);
      writeFileSync(path, bytes);
      const into = join(directory, `from-${name}`);
      const { code, stdout, stderr } = await runBalsa(["restore", path, "--data", into]);
      expect({ name, code, stdout }).toEqual({ name, code: 1, stdout: "" });
      expect(stderr).toStartWith(`balsa: cannot restore ${path}: ${reason}`);
      expect(readdirSync(directory)).not.toContain(`from-${name}`);
    }
  }, 300_000);

  test("a new cluster does not follow the Redis that the old one follows", async () => {
    const path = join(directory, "following");
    const into = join(directory, "from-following");
    await call(node.respPort, "REPLICAOF", "127.0.0.1", "21799");
    const refused = await call(node.respPort, "SET", "k", "v");
    expect(String((refused as { text?: string }).text)).toStartWith("READONLY");
    expect(await runBalsa(["backup", path, "-p", `${node.respPort}`])).toMatchObject({ code: 0 });
    await call(node.respPort, "REPLICAOF", "NO", "ONE");
    expect(await runBalsa(["restore", path, "--data", into])).toMatchObject({ code: 0 });
    const port = await serve(into);
    expect(String(await call(port, "ROLE"))).toStartWith("master,");
    expect(await call(port, "SET", "k", "v")).toMatchObject({ text: "OK" });
  }, 300_000);

  test("requires all its arguments", async () => {
    expect(await runBalsa(["backup"])).toMatchObject({ code: 2 });
    expect(await runBalsa(["restore"])).toMatchObject({ code: 2 });
    const missing = await runBalsa(["restore", join(directory, "missing")]);
    expect(missing).toMatchObject({ code: 2, stdout: "" });
    const nobody = await runBalsa(["backup", join(directory, "none"), "-p", "1"]);
    expect(nobody).toMatchObject({ code: 1, stdout: "" });
    expect(readdirSync(directory).filter((name) => name.startsWith("none"))).toEqual([]);
  });
});

test("a file with a key is encrypted, and only that key restores it", async () => {
  const [file, key, other, config] = ["secret.backup", "key", "other", "balsa.conf"]
    .map((name) => join(directory, name));
  writeFileSync(key, "ab".repeat(32));
  writeFileSync(other, "cd".repeat(32));
  writeFileSync(config, `port ${node.respPort}\nbackup-key-file key\n`);
  await call(node.respPort, "SET", "long", "plain text".repeat(300_000));
  expect(await runBalsa(["backup", file, "--config", config])).toMatchObject({ code: 0 });
  await call(node.respPort, "DEL", "long");
  const content = readFileSync(file);
  expect(content.includes("plain text")).toBe(false);
  const check = async (...flags: string[]) => {
    const { code, stdout, stderr } = await runBalsa(["backup-check", file, ...flags]);
    return `${code} ${stdout}${stderr}`;
  };
  expect(await check()).toMatch(/^1 .*name its key with --backup-key-file/);
  expect(await check("--backup-key-file", other)).toMatch(/^1 .*is not the one of this backup/);
  expect(await check("--backup-key-file", key)).toMatch(/^0 .*can be restored/);
  expect(await check("--config", config)).toMatch(/^0 .*can be restored/);
  const data = join(directory, "decrypted");
  expect(await runBalsa(["restore", file, "--data", data, "--config", config]))
    .toMatchObject({ code: 0 });
  expect(await call(await serve(data), "STRLEN", "long")).toBe(3_000_000);
  writeFileSync(file, content.subarray(0, -1));
  expect(await check("--backup-key-file", key)).toMatch(/^1 .*not complete/);
  content[content.length - 1] ^= 1;
  writeFileSync(file, content);
  expect(await check("--backup-key-file", key)).toMatch(/^1 .*damaged/);
});

describe("GET /backup", () => {
  const ask = (token: string, method = "GET") =>
    fetch(`http://127.0.0.1:${node.httpPort}/backup`, {
      method,
      headers: { authorization: `Bearer ${token}` },
    });

  test("streams the file that balsa restore takes", async () => {
    const answer = await ask("secret");
    expect(answer.status).toBe(200);
    const index = answer.headers.get("balsa-index");
    expect(answer.headers.get("content-disposition")).toContain(`balsa-${index}.backup`);
    const file = join(directory, "http.backup");
    writeFileSync(file, await answer.bytes());
    const into = join(directory, "from-http");
    const { stdout } = await runBalsa(["restore", file, "--data", into]);
    expect(stdout).toContain(`index ${index}, are in ${into}\n`);
    expect((await ask("secret", "HEAD")).status).toBe(200);
  });

  test("needs the rights of an admin", async () => {
    expect((await ask("wrong")).status).toBe(401);
    const refused = await ask("reader");
    expect(refused.status).toBe(400);
    expect(await refused.text()).toContain("NOPERM");
    const token = String(await call(node.respPort, "ACL", "RESTTOKEN", "reader", ""));
    const limited = await ask(token);
    expect(await limited.text()).toContain("NOPERM");
    expect(await (await ask("secret", "POST")).text()).toContain("not allowed here");
  });
});
