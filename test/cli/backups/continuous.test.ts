import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RespClient } from "../../../cli/client/resp_client.ts";
import type { Reply } from "../../../src/resp/reply.ts";
import { type BalsaProcess, runBalsa, startBalsa } from "../run_balsa.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-backups-"));
const started: BalsaProcess[] = [];
afterAll(async () => {
  for (const balsa of started) balsa.kill("SIGKILL");
  for (const balsa of started) await balsa.ended;
  rmSync(directory, { recursive: true });
});

async function serve(data: string, ...more: string[]) {
  const ports = ["--port", "0", "--http-port", "0", "--peer-port", "0"];
  const balsa = startBalsa(["serve", "--data", join(directory, data), ...ports, ...more]);
  started.push(balsa);
  const output = await balsa.output("ready to accept connections");
  const client = await RespClient.connect(
    "127.0.0.1",
    Number(/RESP on \S+:(\d+)/.exec(output)![1]),
  );
  const call = (...argv: string[]): Promise<Reply> => client.call(...argv);
  return { balsa, call, port: /RESP on \S+:(\d+)/.exec(output)![1] };
}

/** The state of the backup, as INFO tells it. */
async function backedUp(call: (...argv: string[]) => Promise<Reply>): Promise<void> {
  const applied = Number(/raft_applied:(\d+)/.exec(String(await call("INFO", "raft")))![1]);
  for (;;) {
    const info = String(await call("INFO", "persistence"));
    const field = (name: string) => Number(new RegExp(`${name}:(\\d+)`).exec(info)?.[1] ?? -1);
    if (field("backup_index") >= applied && field("backup_snapshot_index") > 0) return;
    await Bun.sleep(200);
  }
}

test("a cluster is backed up all the time, and restored to any moment", async () => {
  const place = `file://${join(directory, "place")}`;
  const key = join(directory, "key");
  writeFileSync(key, "9f".repeat(32) + "\n");
  const flags = ["--backup-to", place, "--backup-key-file", key];
  const { balsa, call, port } = await serve("a", ...flags);
  const indexes: [index: number, value: number, digest: string][] = [];
  for (let round = 1; round <= 4; round++) {
    for (let i = 0; i < 50; i++) await call("INCR", "n");
    await call("RPUSH", "list", `round ${round}`);
    const info = String(await call("INFO", "raft"));
    const digest = String(await call("DEBUG", "DIGEST"));
    indexes.push([Number(/raft_applied:(\d+)/.exec(info)![1]), 50 * round, digest]);
    await backedUp(call);
  }
  const before = new Date().toISOString();
  await Bun.sleep(20);
  await call("SET", "user:1", "precious", "EX", "100000");
  await Bun.sleep(20);
  const good = new Date().toISOString();
  await Bun.sleep(20);
  await call("FLUSHALL");
  await backedUp(call);

  // Nobody reads what is there without the key.
  const refused = await runBalsa(["backups", place]);
  expect(refused).toMatchObject({ code: 1, stdout: "" });
  expect(refused.stderr).toContain("it is encrypted: name its key with --backup-key-file");
  const secret = ["--backup-key-file", key];
  const listed = await runBalsa(["backups", place, "--json", ...secret]);
  const [archive] = JSON.parse(listed.stdout);
  expect(archive.to.index).toBeGreaterThan(indexes[3][0]);
  expect((await runBalsa(["backups", place, ...secret])).stdout).toContain(
    "any moment from 20",
  );

  const restored = async (name: string, at: string) => {
    const into = ["--data", join(directory, name), "--at", at];
    const { code, stdout, stderr } = await runBalsa(["restore", place, ...into, ...secret]);
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    return { stdout, ...await serve(name) };
  };
  const [index, value, digest] = indexes[1];
  const second = await restored("second", String(index));
  expect(second.stdout).toContain(`, index ${index}, are in `);
  expect(await second.call("GET", "n")).toBe(String(value));
  expect(String(await second.call("DEBUG", "DIGEST"))).toBe(digest);
  expect(await second.call("INCR", "n")).toBe(value + 1);

  const late = await restored("good", good);
  expect(await late.call("GET", "user:1")).toBe("precious");
  expect(await late.call("GET", "n")).toBe("200");

  // One key goes back into the running cluster.
  const one = ["restore", place, "--at", good, "--key", "user:*", "--yes", "-p", port, ...secret];
  expect((await runBalsa(one)).stdout).toStartWith("1 key of 20");
  expect(await call("GET", "user:1")).toBe("precious");
  expect(Number(await call("TTL", "user:1"))).toBeGreaterThan(99_000);
  expect(await call("EXISTS", "n")).toBe(0);

  const checked = await runBalsa(["backup-check", place, "--at", before, ...secret]);
  expect(checked).toMatchObject({ code: 0, stderr: "" });
  expect(checked.stdout).toContain("can be restored: 2 keys as of ");
  const beyond = await runBalsa(["backup-check", place, "--at", "999999999", ...secret]);
  expect(beyond.stderr).toContain("entry 999999999 is not in the backup, which ends at ");

  // The backup goes on after a restart, without a new snapshot.
  balsa.kill("SIGTERM");
  await balsa.ended;
  const again = await serve("a", ...flags);
  await again.call("SET", "later", "1");
  await backedUp(again.call);
  const after = JSON.parse((await runBalsa(["backups", place, "--json", ...secret])).stdout);
  expect(after).toHaveLength(1);
  expect(after[0].snapshots).toEqual(archive.snapshots);
  expect((await runBalsa(["backup-check", place, ...secret])).stdout).toContain("2 keys as of ");

  // A damaged object is found.
  const log = join(directory, "place", `${archive.cluster}-1`, "log");
  const day = join(log, readdirSync(log)[0]);
  const victim = join(day, readdirSync(day).sort().at(-1)!);
  const bytes = readFileSync(victim);
  bytes[bytes.length - 1] ^= 1;
  writeFileSync(victim, bytes);
  const damaged = await runBalsa(["backup-check", place, ...secret]);
  expect(damaged).toMatchObject({ code: 1, stdout: "" });
  expect(damaged.stderr).toContain(" is damaged");
}, 300_000);

test("an element served to a blocked client is in no restored list", async () => {
  const place = `file://${join(directory, "workers")}`;
  const { call, port } = await serve("blocked", "--backup-to", place, "--backup-every", "1s");
  const worker = await RespClient.connect("127.0.0.1", Number(port));
  const job = worker.call("BLPOP", "jobs", "0");
  const figure = async (section: string, name: string) =>
    Number(new RegExp(`${name}:(\\d+)`).exec(String(await call("INFO", section)))![1]);
  while (await figure("clients", "blocked_clients") === 0) await Bun.sleep(10);
  // A script makes the leader log the wait.
  await call("EVAL", "redis.call('SET', 'other', 1)", "0");
  const blockedAt = await figure("raft", "raft_applied");
  // A snapshot has the client, and the log behind it the element.
  while (await figure("persistence", "backup_snapshot_index") < blockedAt) await Bun.sleep(50);
  await call("RPUSH", "jobs", "first", "second");
  expect(await job).toEqual(["jobs", "first"]);
  // Until its delivery is in the log, a restore puts the element back.
  while (await figure("clients", "held_elements") > 0) await Bun.sleep(10);
  const at = String(await figure("raft", "raft_applied"));
  await backedUp(call);
  const into = ["--data", join(directory, "unblocked"), "--at", at];
  const { code, stderr } = await runBalsa(["restore", place, ...into]);
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  expect(await (await serve("unblocked")).call("LRANGE", "jobs", "0", "-1")).toEqual(["second"]);
}, 300_000);

test("an incomplete location is refused with a one-line error", async () => {
  for (const place of ["s3://", "s3:/bucket", "file://directory"]) {
    expect(await runBalsa(["backups", place])).toMatchObject({
      code: 2,
      stderr: `balsa: FROM: "${place}" must be file:///DIR or s3://BUCKET/PREFIX\n`,
    });
  }
});
