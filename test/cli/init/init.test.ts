import { afterAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import {
  appendFileSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { STATUS_FLAGS } from "../../../cli/admin/flags.ts";
import { parseClientCommandLine } from "../../../cli/client_command_line.ts";
import { parseCommandLine } from "../../../cli/flags.ts";
import { init } from "../../../cli/init/init.ts";
import { backupConfig } from "../../../cli/serve/backup_config.ts";
import { configureNode } from "../../../cli/serve/configure_node.ts";
import { SERVE_FLAGS } from "../../../cli/serve/flags.ts";
import { IS_POSIX } from "../../machine.ts";
import { cleanupAll, scratchDirectory } from "../../system/harness.ts";
import { runBalsa } from "../run_balsa.ts";

afterAll(cleanupAll);

test("each folder has all that its node needs, wherever it is copied", async () => {
  const [out, folder] = [scratchDirectory(), join(scratchDirectory(), "a copy")];
  const args = ["--nodes", "10.0.0.1, DB.internal,[fd00::3]", "--out", out];
  const { code, stdout } = await runBalsa(["init", ...args]);
  expect(code).toBe(0);
  expect(readdirSync(out).sort()).toEqual([
    "10.0.0.1",
    "certs",
    "db.internal",
    "fd00--3",
    "monitoring",
  ]);
  await expect(init(args)).rejects.toThrow("init overwrites nothing");
  renameSync(join(out, "fd00--3"), folder);
  expect(readdirSync(folder).sort())
    .toEqual([
      "backup.key",
      "balsa.conf",
      "balsa.env",
      "balsa.service",
      "ca.pem",
      "fd00--3.key",
      "fd00--3.pem",
      "install.sh",
    ]);
  for (const name of ["backup.key", "balsa.conf", "fd00--3.key"]) {
    if (IS_POSIX) expect(statSync(join(folder, name)).mode & 0o077).toBe(0);
  }
  const file = ["--config", join(folder, "balsa.conf")];
  const readFile = (path: string) => readFileSync(path);
  const { settings } = parseCommandLine(SERVE_FLAGS, { args: file, readFile });
  const { config, warnings } = await configureNode(settings, { environment: {} });
  expect(warnings).toEqual([]);
  expect(config).toMatchObject({
    port: "off",
    httpPort: "off",
    bootstrapExpect: 3,
    advertise: "[fd00::3]",
    join: ["10.0.0.1:16379", "db.internal:16379", "[fd00::3]:16379"],
    tls: { peers: "required" },
  });
  expect(new X509Certificate(readFile(config.tls!.certFile)).checkIP("fd00::3")).toBeDefined();
  expect(stdout).not.toContain(config.password);
  const client = async () =>
    (await parseClientCommandLine(STATUS_FLAGS, { args: file, environment: {} })).settings;
  expect(await client())
    .toMatchObject({
      host: "fd00::3",
      tls: true,
      password: config.password,
      cacert: join(folder, "ca.pem"),
    });
  // In /etc/balsa, the file is on its own machine, which may not reach its advertised address.
  rmSync(join(folder, "install.sh"));
  expect(await client()).toMatchObject({ host: "*" });
});

test("all nodes encrypt their backups with one key, a new one or the given one", async () => {
  const given = join(scratchDirectory(), "key");
  writeFileSync(given, "ab".repeat(32));
  for (const flags of [[], ["--backup-key-file", given]]) {
    const out = scratchDirectory();
    const args = ["--nodes", "a.test", "--backup-to", "file:///mnt/backups", ...flags];
    expect((await runBalsa(["init", "--out", out, ...args])).stdout).toContain(
      "copy of backup.key",
    );
    expect(await runBalsa(["init", "--out", out, "--add-node", "b.test"])).toMatchObject({
      code: 0,
    });
    const [first, added] = ["a.test", "b.test"].map((name) => {
      const args = ["--config", join(out, name, "balsa.conf")];
      const readFile = (path: string) => readFileSync(path);
      return backupConfig(parseCommandLine(SERVE_FLAGS, { args, readFile }).settings)!.keys!;
    });
    expect(added).toEqual(first);
    expect(first.map((key) => key.every((byte) => byte === 0xab))).toEqual([flags.length > 0]);
  }
});

/** Makes a cluster's directory. Its `run` must succeed. */
async function initialized(nodes: string) {
  const out = scratchDirectory();
  const attempt = (line: string) => runBalsa([...line.split(" "), "--out", out]);
  const run = async (line: string) => expect(await attempt(line)).toMatchObject({ code: 0 });
  await run(`init --nodes ${nodes}`);
  return { out, attempt, run, read: (file: string) => readFileSync(join(out, file), "utf8") };
}

test("an added node has the edited settings, and a proxy's folder is public", async () => {
  const { out, attempt, run, read } = await initialized("a:7000,b,b:6380");
  expect(read("b-6380/balsa.conf")).toContain("join a:17000,b:16379,b:16380\n");
  appendFileSync(join(out, "a/balsa.conf"), "maxmemory 1gb\nprefer-leader yes\n");
  await run("init --add-proxy b");
  await run("init --add-node d --https-port 443");
  const [model, added] = ["a", "d"].map((name) => read(`${name}/balsa.conf`).split("\n"));
  expect(added.filter((line) => !model.includes(line)).slice(1))
    .toEqual(["advertise d", "tls-cert-file d.pem", "tls-key-file d.key", "https-port 443"]);
  expect(added).toContain("maxmemory 1gb");
  expect(added.join()).not.toMatch(/bootstrap-expect|prefer-leader/);
  expect(read("proxy-b/proxy.env")).toContain(
    "--nodes a:7000,b:6379,b:6380,d:7000 --port 7379 --http-port 9379",
  );
  const modes = ["", "ca.pem", "proxy.env"].map((name) =>
    statSync(join(out, "proxy-b", name)).mode
  );
  if (IS_POSIX) expect(modes.map((mode) => mode & 7)).toEqual([5, 4, 4]);
  expect((await attempt("init --add-node d")).stderr).toContain("d:7000 would be used twice");
});

test("each step of replacing the CA updates the folders of this cluster alone", async () => {
  const [{ out, attempt, run, read }, other] = await Promise.all(["a,b", "a"].map(initialized));
  cpSync(join(other.out, "a"), join(out, "foreign"), { recursive: true });
  await run("init --add-proxy app");
  const old = read("certs/ca.pem");
  await run("certs --new-ca");
  expect(read("proxy-app/ca.pem")).toMatch(/(BEGIN[^]*){2}/);
  expect(read("b/ca.pem")).toEndWith(old);
  expect((await attempt("certs --drop-old-ca")).stderr).toContain("first run --renew");
  expect((await runBalsa(["certs", "--renew", "--out", join(out, "certs")])).code).toBe(0);
  await run("certs --drop-old-ca");
  expect(read("proxy-app/ca.pem")).not.toContain(old);
  const [own, ca] = ["b/b.pem", "proxy-app/ca.pem"].map((file) => new X509Certificate(read(file)));
  expect(own.verify(ca.publicKey)).toBe(true);
  expect(read("monitoring/balsa/ca.pem")).toBe(read("certs/ca.pem"));
  expect(read("b/b.key")).toBe(read("certs/b.key"));
  expect(Date.parse(own.validTo) - Date.parse(own.validFrom)).toBeLessThan(825 * 86_400_000);
  expect(read("foreign/a.pem")).toBe(other.read("a/a.pem"));
});

test.each([
  ["a,b,A", "a:6379 would be used twice"],
  ["a:60000,b,c", "needs --https-port and --peer-port"],
  ["0.0.0.0,b,c", "not the address of a machine"],
  ["10.0.0.300,b,c", "not the address of a machine"],
  ["../a,b,c", "not a host name"],
  ["localhost,b,c", "cannot reach localhost"],
  ["certs,b,c", "reserved"],
  ["monitoring,b,c", "reserved"],
  [",", "1 to 9"],
])("--nodes %s is refused before anything is written", async (nodes, message) => {
  const out = join(scratchDirectory(), "out");
  await expect(init(["--nodes", nodes, "--out", out])).rejects.toThrow(message);
  expect(existsSync(out)).toBe(false);
});

test("a renewal adds the addresses to which nodes have moved", async () => {
  const { out, run, read } = await initialized("10.0.0.1,10.0.0.2");
  const edit = (folder: string, lines: string) =>
    appendFileSync(join(out, folder, "balsa.conf"), lines);
  renameSync(join(out, "10.0.0.2"), join(out, "renamed"));
  edit("10.0.0.1", "advertise [fd00::9]:17000\n");
  edit("renamed", "advertise New.internal\nreplica-announce-ip 192.0.2.7\n");
  await run("certs --renew --host 10.0.0.1");
  const first = new X509Certificate(read("10.0.0.1/10.0.0.1.pem"));
  for (const address of ["fd00::9", "10.0.0.1"]) expect(first.checkIP(address)).toBeDefined();
  await run("certs --renew");
  const second = new X509Certificate(read("renamed/10.0.0.2.pem"));
  expect(second.checkHost("new.internal")).toBeDefined();
  expect(second.checkIP("192.0.2.7")).toBeDefined();
  expect(second.checkIP("fd00::9")).toBeUndefined();
});

test("the file of a single node stays as it is when nodes are added", async () => {
  const { run, read } = await initialized("a");
  const before = read("a/balsa.conf");
  await run("init --add-node b,c");
  expect(read("a/balsa.conf")).toBe(before);
  expect(read("b/balsa.conf")).toContain("join a:16379\n");
});

test("a node is added to the shard that is named, and the lists follow the folders", async () => {
  const { out, attempt, run, read } = await initialized("m,n");
  await run("init --add-proxy app");
  await run("init --add-shard a,b");
  await run("init --add-shard m:7000");
  expect(read("m-7000/balsa.conf").match(/^(join|bootstrap-expect|future-shard) .*/gm))
    .toEqual(["join m:17000", "bootstrap-expect 1", "future-shard yes"]);
  expect((await attempt("init --add-node c")).stderr).toContain("--shard-of");
  expect((await attempt("init --add-node c --shard-of m")).stderr).toContain("m:6379,m:7000");
  expect((await attempt("init --add-shard c,a")).stderr).toContain("a:6379 would be used twice");
  await run("init --add-node c --shard-of b");
  await run("init --add-node o --shard-of m:6379");
  const shardLines = (name: string) =>
    read(`${name}/balsa.conf`).match(/^(join|bootstrap-expect|future-shard) .*/gm);
  expect(shardLines("c")).toEqual(["join a:16379,b:16379", "future-shard yes"]);
  expect(shardLines("o")).toEqual(["join m:16379,n:16379"]);

  for (const name of ["a", "m-7000", "o"]) rmSync(join(out, name), { recursive: true });
  await run("init --update");
  expect(read("proxy-app/proxy.env")).toContain("--nodes b:6379,c:6379,m:6379,n:6379 ");
  const targets = (name: string) => JSON.parse(read(`monitoring/balsa/${name}.json`))[0].targets;
  expect(targets("nodes")).toEqual(["b:8443", "c:8443", "m:8443", "n:8443"]);
  expect(targets("proxies")).toEqual(["app:9379"]);
});

test("--update completes a directory that has no units and no metrics token", async () => {
  const { out, attempt, run, read } = await initialized("a");
  const config = read("a/balsa.conf");
  writeFileSync(join(out, "a/balsa.conf"), config.replace(/^metrics-token .*/m, ""));
  for (const path of ["monitoring", "a/install.sh"]) rmSync(join(out, path), { recursive: true });
  await run("init --add-node b");
  expect((await attempt("init --update")).stderr).toContain("set the same metrics-token");
  expect(read("a/install.sh")).toBe(read("b/install.sh"));
  appendFileSync(join(out, "a/balsa.conf"), "metrics-token chosen\n");
  await run("init --update");
  expect(read("monitoring/balsa/metrics.token")).toBe("chosen\n");
  if (IS_POSIX) expect(statSync(join(out, "monitoring/balsa/metrics.token")).mode & 0o077).toBe(0);
});
