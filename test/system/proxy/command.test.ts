import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { statSync } from "node:fs";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  runToEnd,
  scratchDirectory,
  sleep,
  startBalsa,
  startRedis,
  until,
} from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { metricOf, startProxy } from "./harness.ts";
import { startCluster } from "../../../cli/library/cluster.ts";
import { spreadTurns, TURNS } from "../../machine.ts";
import { TestCertificates } from "../cluster/certificates.ts";

afterAll(cleanupAll);

const balsa = (...args: string[]) => runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...args]);
const replyAt = async (port: number, ...argv: string[]) =>
  textOf(await (await RespClient.open(port)).command(...argv));

test.each([
  ["--port 1", "needs --nodes"],
  ["--nodes a:b", "must be HOST:PORT"],
  ["--nodes localhost --request-timeout 5m", "at most 60s"],
  ["--nodes localhost --cacert ca.crt", "need --tls"],
  ["--nodes localhost --tls-cert-file a.crt", "needs --tls-port"],
  ["--nodes localhost --tls-port 1 --tls-cert-file none --tls-key-file none", "Cannot use the TLS"],
])("balsa proxy %s is refused", async (flags, text) => {
  expect(await balsa("proxy", ...flags.split(" "))).toMatchObject({
    code: 2,
    output: expect.stringContaining(text),
  });
});

test("a proxy finds a node by DNS, verifies its certificate, and uses a Unix socket", async () => {
  const { folder } = await TestCertificates.make("localhost");
  const port = await freePort();
  await startBalsa({
    args: [
      "--tls-port",
      `${port}`,
      "--tls-cert-file",
      folder.pathOf("localhost"),
      "--tls-key-file",
      folder.pathOf("localhost", "key"),
    ],
  });
  const nodes = [`dns:localhost:${port}`];
  for (const [at, { runtime }] of TURNS.filter(({ isMissing }) => !isMissing).entries()) {
    const path = join(scratchDirectory(), "socket");
    const proxy = await startProxy(nodes, [
      "--tls",
      "--cacert",
      folder.pathOf("ca"),
      "--unixsocket",
      path,
      "--unixsocketperm",
      "660",
    ], runtime);
    expect((await balsa("cli", "-s", path, "INCR", "n")).output).toContain(`${at + 1}`);
    expect(statSync(path).mode & 0o777).toBe(0o660);
    await proxy.stop();
  }
  const distrusting = await startProxy(nodes, ["--tls", "--request-timeout=2s"]);
  expect(await replyAt(distrusting.port, "PING")).toMatch(/^CLUSTERDOWN .*certificate/);
});

test("a tenant's URLs do not bypass the proxy", async () => {
  const node = await startBalsa({ args: ["--http-port", `${await freePort()}`] });
  const { port } = await startProxy([node.port]);
  for (const action of ["add", "rotate"]) {
    const { output } = await balsa("tenant", action, "shop", "--port", `${port}`);
    expect(output).toContain(`@127.0.0.1:${port}\n`);
    expect(output).not.toContain("REST_URL=");
    expect(output).toContain("use the proxy's --http-port");
  }
});

test("a proxy reports what it cannot serve", async () => {
  const proxy = await startProxy([(await startRedis()).port]);
  expect(await replyAt(proxy.port, "PING")).toMatch(/^CLUSTERDOWN .*0\.9\.0 or later/);
  const second = await startProxy([proxy.port], ["--request-timeout=1s"]);
  expect(await replyAt(second.port, "PING")).toContain("it is a proxy");
  expect(await balsa("proxy", `--nodes=127.0.0.1:${second.port}`, `--port=${proxy.port}`))
    .toMatchObject({ code: 1, output: expect.stringContaining("in use") });
});

test("a proxy limits its clients and buffers", async () => {
  const node = await startBalsa();
  const proxy = await startProxy([node.port], ["--buffer-mb=1", "--maxclients=3"]);
  const [small, large] = [await RespClient.open(proxy.port), await RespClient.open(proxy.port)];
  expect(textOf(await large.command("SET", "k", "v".repeat(1_500_000)))).toContain("--buffer-mb");
  await large.whenClosed();
  expect(await metricOf(proxy, "dropped_clients_total")).toBe(1);
  await until(
    async () => await replyAt(proxy.port, "PING") === "ERR max number of clients reached",
    "the limit",
  );
  expect(await small.command("EXISTS", "k")).toBe(0);
});

test("a full proxy gives an EventSource no status, so that it tries again", async () => {
  const proxy = await startProxy([(await startBalsa()).port], ["--maxclients=1"]);
  const get = (accept: string) =>
    fetch(`http://127.0.0.1:${proxy.httpPort}/changes`, { headers: { accept } })
      .then(({ status }) => status, () => "closed");
  await until(async () => await replyAt(proxy.port, "PING") === "PONG", "the only client");
  expect([await get("*/*"), await get("text/event-stream")]).toEqual([503, "closed"]);
});

test("startCluster offers one, which looks like a single primary", async () => {
  await using cluster = await startCluster({ proxy: true });
  const client = await RespClient.open(cluster.proxy!.port);
  expect(await client.command("INCR", "n")).toBe(1);
  await cluster.kill(await cluster.leader());
  expect(await client.command("INCR", "n")).toBe(2);
  expect(await client.command("ROLE")).toEqual(["master", expect.any(Number), []]);
  expect(await client.command("INFO")).toMatch(
    /role:master\r\nconnected_slaves:0\r\nmaster_.*cluster_enabled:0/s,
  );
  expect(textOf(await client.command("CLUSTER", "SLOTS"))).toContain("cluster support disabled");
  for (const words of [["MASTERS"], ["GET-MASTER-ADDR-BY-NAME", "m"], ["REPLICAS", "m"]]) {
    expect(textOf(await client.command("SENTINEL", ...words))).toContain("unknown command");
  }
});

for (const { runtime, title, isMissing } of spreadTurns(import.meta.file)) {
  test.skipIf(isMissing)(`a node in a long read still counts as serving: ${title}`, async () => {
    const proxy = await startProxy([(await startBalsa({ runtime })).port]);
    // Powers are slow, so that a fast machine does not reach the script's work limit first.
    const script = "local x = 0 for i = 1, ARGV[1] do x = x + i ^ 0.7 ^ (1 / i) end return 1";
    // The read grows until it outlasts the look at the proxy.
    for (let count = 1000;; count = Math.max(1.4 * count, 5e6)) {
      let isDone = false;
      const reply = replyAt(proxy.port, "EVAL_RO", script, "0", `${count}`).finally(() =>
        isDone = true
      );
      await Promise.race([reply, ...count > 1000 ? [sleep(900)] : []]);
      const [serving, wasDone] = [await metricOf(proxy, "serving_nodes"), isDone];
      expect(await reply).toBe(1);
      if (!wasDone) return expect(serving).toBe(1);
    }
  });
}
