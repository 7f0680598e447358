// Runs nodes, a proxy and Prometheus with the files of `balsa init`, on addresses of 127.0.0.0/8.
import { afterAll, expect, test } from "bun:test";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseEnv } from "node:util";
import { serverPath, testWhere, TURNS } from "../../machine.ts";
import { orThrow } from "../cluster/cluster.ts";
import * as harness from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(harness.cleanupAll);

const IS_LINUX = process.platform === "linux";
const [FIRST, SECOND, THIRD] = ["127.0.0.21", "127.0.0.22", "127.0.0.23"];
const BALSA = harness.balsaCommand(harness.DEFAULT_RUNTIME)!;
const POLL_MS = 500;

const read = (...path: string[]) => readFileSync(join(...path), "utf8");

async function succeeds(words: readonly string[]): Promise<string> {
  const { code, output } = await harness.runToEnd(words);
  expect(code, output).toBe(0);
  return output;
}

/** The directory of a cluster of one node and a proxy. */
async function initialized() {
  const out = harness.scratchDirectory();
  const [port, httpsPort, peerPort, proxyPort, httpPort, metricsPort, shardPort] = await harness
    .reservePorts();
  const init = (...args: string[]) => succeeds([...BALSA, "init", "--out", out, ...args]);
  const ports = [`--port=${port}`, `--https-port=${httpsPort}`, `--peer-port=${peerPort}`];
  const backups = `--backup-to=${pathToFileURL(harness.scratchDirectory())}`;
  await init("--nodes", FIRST, backups, ...ports);
  await init("--add-proxy", `127.0.0.1:${proxyPort}`);
  // The ports that it derives may belong to another test.
  const folder = join(out, "proxy-127.0.0.1");
  const settings = read(folder, "proxy.env").replace(/(?<=--http-port )\d+/, `${httpPort}`)
    .replace(/(?<=METRICS_PORT=)\d+/, `${metricsPort}`).replace(
      /(?<=SHARD_PORT=)\d+/,
      `${shardPort}`,
    );
  writeFileSync(join(folder, "proxy.env"), settings);
  await init("--update");

  const start = async (args: readonly string[], env = {}) => {
    const started = harness.launch([...BALSA, ...args], "", env);
    await started.waitFor(/ready to accept/);
    return started.server;
  };
  const configOf = (host: string) => join(out, host, "balsa.conf");
  const password = /^password (.*)/m.exec(read(configOf(FIRST)))![1];
  return {
    out,
    init,
    shardPort,
    config: ["--config", configOf(FIRST)],
    health: async () => await (await fetch(`http://127.0.0.1:${metricsPort}/health`)).text(),
    startNode: (host: string) =>
      start(["serve", "--config", configOf(host), "--data", harness.scratchDirectory()]),
    startProxy() {
      const { PROXY_FLAGS, ...env } = parseEnv(read(folder, "proxy.env"));
      return start(["proxy", ...PROXY_FLAGS!.replace("/etc/balsa-proxy", folder).split(" ")], env);
    },
    async connect(secret = password) {
      const client = await RespClient.open(proxyPort);
      orThrow(await client.command("AUTH", secret));
      return client;
    },
  };
}

for (const { runtime, isMissing, title } of TURNS) {
  test.skipIf(isMissing)(`init has the files of deploy/ on ${title}`, async () => {
    const out = harness.scratchDirectory();
    for (const task of ["--nodes=a.test", "--add-proxy=b.test"]) {
      await succeeds([...harness.balsaCommand(runtime)!, "init", "--out", out, task]);
    }
    const sources = {
      "a.test/install.sh": "systemd/install.sh",
      "a.test/balsa.service": "systemd/balsa.service",
      "proxy-b.test/balsa-proxy.service": "systemd/balsa-proxy.service",
      "monitoring/balsa/alerts.yaml": "helm/balsa/files/alerts.yaml",
      "monitoring/dashboard.json": "helm/balsa/files/dashboard.json",
    };
    for (const [copy, source] of Object.entries(sources)) {
      expect(read(out, copy)).toBe(read(harness.ROOT, "deploy", source));
    }
  });
}

testWhere(IS_LINUX, "Linux")("a further shard joins by the steps that init prints", async () => {
  const { out, init, config, startNode, startProxy, connect, health, shardPort } =
    await initialized();
  const steps = await init("--add-shard", `${SECOND},${THIRD}`);
  const [first] = await Promise.all([FIRST, SECOND, THIRD].map(startNode));
  const status = [...BALSA, "status", "--config", join(out, SECOND, "balsa.conf")];
  await harness.until(async () => (await harness.runToEnd(status)).code === 0, "the new shard");
  // The proxy has the new nodes too. It must not follow them, although they are the larger cluster.
  const proxy = await startProxy();
  const client = await connect();
  expect(await client.command("MSET", "a", "1", "b", "2")).toBe("OK");
  expect(await health()).toContain('"ok"');
  const password =
    JSON.parse(await succeeds([...BALSA, "tenant", "add", "shop", "--json", ...config])).password;
  const tenant = await connect(password);
  expect(await tenant.command("MSET", "a", "3", "b", "4")).toBe("OK");

  const commands = steps.match(/(?<=^ +balsa )shard .*/gm)!;
  expect(commands).toHaveLength(2);
  for (const command of commands) await succeeds([...BALSA, ...command.split(" ")]);
  const { shards } = JSON.parse(String(await client.command("RAFT.SHARD", "STATUS")));
  await succeeds([...BALSA, "tenant", "move", "shop", shards[1].id, ...config]);
  expect(await client.command("MGET", "a", "b")).toEqual(["1", "2"]);
  expect(await tenant.command("MGET", "a", "b")).toEqual(["3", "4"]);
  expect(await (await RespClient.open(shardPort + 1)).command("AUTH", password)).toBe("OK");
  // The shards agree on TLS and backups. Only their numbers of voters are a problem.
  const problems = async () => {
    const { output } = await harness.runToEnd([...BALSA, "status", "--json", ...config]);
    return JSON.parse(output).problems.map(({ code }: { code: string }) => code);
  };
  expect((await problems()).filter((code: string) => /^(shard|backup)/.test(code))).toEqual([]);

  // A proxy that starts while the first shard is down still serves the tenants of the second.
  await Promise.all([first.kill9(), proxy.kill9()]);
  await startProxy();
  expect(await (await connect(password)).command("MGET", "a", "b")).toEqual(["3", "4"]);
}, 300_000);

testWhere(IS_LINUX && serverPath("PROMTOOL") !== "", "Linux and PROMTOOL")(
  "Prometheus scrapes the node and the proxy, and has data for each panel of the dashboard",
  async () => {
    const { out, startNode, startProxy, connect } = await initialized();
    const folder = harness.scratchDirectory();
    cpSync(join(out, "monitoring"), folder, { recursive: true });
    const file = join(folder, "prometheus.yml");
    expect(await succeeds([serverPath("PROMTOOL"), "check", "config", file]))
      .toMatch(/SUCCESS: \d\d rules found/);
    writeFileSync(file, read(file).replaceAll("15s", "500ms"));
    const address = `127.0.0.1:${await harness.freePort()}`;
    const flags = [`--config.file=${file}`, `--storage.tsdb.path=${folder}/data`];
    const program = join(dirname(serverPath("PROMTOOL")), "prometheus");
    await harness.launch([program, ...flags, `--web.listen-address=${address}`], "", {})
      .waitFor(/ready to receive/);
    await Promise.all([startNode(FIRST), startProxy()]);
    await (await connect()).pipeline([["TENANT", "ADD", "shop"], ["SET", "a", "1"], ["INCR"]]);

    const valuesOf = async (query: string): Promise<string[]> => {
      const response = await fetch(
        `http://${address}/api/v1/query?${new URLSearchParams({ query })}`,
      );
      const { data, error } = await response.json();
      expect(error, query).toBeUndefined();
      return data.result.map(({ value }: { value: string[] }) => value[1]);
    };
    const isScraped = async () => (await valuesOf("sum_over_time(up[1m]) >= 4")).length === 2;
    await harness.until(isScraped, "both targets", undefined, POLL_MS);
    const { panels } = JSON.parse(read(folder, "dashboard.json"));
    const empty = [];
    for (const { title, targets = [] } of panels) {
      for (const { expr } of targets) {
        const query = expr.replaceAll("$namespace", "").replaceAll("$job", "balsa")
          .replaceAll("$proxy_job", "balsa-proxy").replaceAll("$__rate_interval", "1m");
        if ((await valuesOf(query)).length === 0) empty.push(title);
      }
    }
    // A single node has no peers.
    expect(empty).toEqual(["Replication lag, entries"]);
  },
  300_000,
);
