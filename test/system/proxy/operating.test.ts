import { afterEach, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TURNS } from "../../machine.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import { TestCluster } from "../cluster/cluster.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  launch,
  runToEnd,
  scratchDirectory,
  type Server,
  startBalsa,
  until,
} from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { metricOf, startProxy } from "./harness.ts";

afterEach(cleanupAll);

const balsa = (...args: string[]) => runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...args]);
const replyAt = async ({ port }: { port: number }, ...argv: string[]) =>
  textOf(await (await RespClient.open(port)).command(...argv));
const untilHealth = ({ httpPort }: Server, pattern: RegExp) =>
  until(
    async () => pattern.test(await (await fetch(`http://127.0.0.1:${httpPort}/health`)).text()),
    `${pattern}`,
  );

for (const { runtime, title, isMissing } of TURNS) {
  test.skipIf(isMissing)(`it names faults of TLS, and reads new files: ${title}`, async () => {
    const [{ folder }, { folder: other }] = await Promise.all(
      [0, 1].map(() => TestCertificates.make("127.0.0.1")),
    );
    const [port, ca] = [await freePort(), join(scratchDirectory(), "ca.pem")];
    await startBalsa({
      runtime,
      args: [
        `--tls-port=${port}`,
        `--tls-cert-file=${folder.pathOf("127.0.0.1")}`,
        `--tls-key-file=${folder.pathOf("127.0.0.1", "key")}`,
        `--tls-ca-cert-file=${folder.pathOf("ca")}`,
        "--tls-auth-clients=optional",
      ],
    });
    copyFileSync(other.pathOf("ca"), ca);
    const plain = await startProxy([port], ["--request-timeout=60s"], runtime);
    const proxy = await startProxy(
      [port],
      ["--request-timeout=60s", "--tls", "--cacert", ca],
      runtime,
    );
    const stranger = await startProxy([port], [
      "--request-timeout=60s",
      "--tls",
      `--cacert=${folder.pathOf("ca")}`,
      `--cert=${other.pathOf("127.0.0.1")}`,
      `--key=${other.pathOf("127.0.0.1", "key")}`,
    ], runtime);
    // Three timeouts would be longer than this test may take.
    for (let left = 3; left > 0; left--) {
      expect(await replyAt(plain, "INCR", "n")).toMatch(/^CLUSTERDOWN .*needs --tls/);
      expect(await replyAt(stranger, "INCR", "n")).toMatch(/^CLUSTERDOWN .*certificate/);
      expect(await replyAt(proxy, "INCR", "n")).toMatch(/^CLUSTERDOWN .*certificate/);
    }
    copyFileSync(folder.pathOf("ca"), ca);
    await untilHealth(proxy, /"ok"/);
    expect(await metricOf(proxy, "certificate_expiry_timestamp_seconds")).toBeGreaterThan(
      Date.now() / 1000,
    );
    writeFileSync(ca, "");
    await untilHealth(proxy, /"warning".*do not load/);
    // The open connection still works, but the next one would not.
    copyFileSync(other.pathOf("ca"), ca);
    await untilHealth(proxy, /"warning".*fails on a certificate/);
    expect(await replyAt(proxy, "INCR", "n")).toBe(1);
  });

  test.skipIf(isMissing)(`it serves TLS, and its metrics apart: ${title}`, async () => {
    const { folder } = await TestCertificates.make("127.0.0.1", "localhost");
    const [cert, key] = ["cert", "key"].map((name) => join(scratchDirectory(), name));
    const install = (name: string) => {
      copyFileSync(folder.pathOf(name), cert);
      copyFileSync(folder.pathOf(name, "key"), key);
    };
    install("127.0.0.1");
    const node = await startBalsa({ args: ["--password=secret"] });
    const [tlsPort, httpsPort, metricsPort] = [
      await freePort(),
      await freePort(),
      await freePort(),
    ];
    const proxy = await startProxy([node.port], [
      ...[`--tls-port=${tlsPort}`, `--https-port=${httpsPort}`, "--maxclients=4"],
      ...[`--tls-cert-file=${cert}`, `--tls-key-file=${key}`],
      ...[`--tls-ca-cert-file=${folder.pathOf("ca")}`],
      ...[`--metrics-port=${metricsPort}`, "--metrics-host=127.0.0.2"],
    ], runtime);
    const own = [folder.pathOf("127.0.0.1"), folder.pathOf("127.0.0.1", "key")];
    const cli = (...args: string[]) =>
      balsa(
        "cli",
        `--port=${tlsPort}`,
        "--password=secret",
        "--tls",
        "--cacert",
        folder.pathOf("ca"),
        ...args,
      );
    const certified = [`--cert=${own[0]}`, `--key=${own[1]}`];
    expect(await cli("INCR", "n")).toMatchObject({ code: 1 });
    expect((await cli(...certified, "INCR", "n")).output).toMatch(/^(\(integer\) )?1$/m);

    const [ownCert, ownKey, ca] = [...own, folder.pathOf("ca")].map((path) => readFileSync(path));
    const https = (path: string, body?: string) =>
      fetch(`https://127.0.0.1:${httpsPort}${path}`, {
        method: body === undefined ? "GET" : "POST",
        headers: { Authorization: "Bearer secret", Connection: "close" },
        body,
        tls: { cert: ownCert, key: ownKey, ca },
      } as RequestInit).then((response) => response.text());
    const large = randomBytes(2_000_000).toString("hex");
    await https("/set/large", large);
    expect(await https("/get/large") === `{"result":"${large}"}`).toBe(true);
    // The clients' ports now lead to the node's metrics, which need a token.
    expect(await https("/metrics")).toContain("balsa_raft_term");
    expect((await fetch(`http://127.0.0.1:${proxy.httpPort}/metrics`)).status).toBe(401);

    const page = async (path: string) =>
      (await fetch(`http://127.0.0.2:${metricsPort}${path}`)).text();
    expect(await page("/get/n")).toContain("serves only /metrics");
    await expect(RespClient.open(metricsPort)).rejects.toThrow("ECONNREFUSED");
    writeFileSync(key, "");
    await until(async () => /"warning".*do not load/.test(await page("/health")), "the warning");
    install("localhost");
    await until(async () => !/do not load/.test(await page("/health")), "the new certificate");
    expect((await cli("--host=localhost", ...certified, "INCR", "n")).output).toMatch(
      /^(\(integer\) )?2$/m,
    );
    await Promise.all(Array.from({ length: 4 }, () => RespClient.open(proxy.port)));
    expect(await replyAt(proxy, "PING")).toContain("max number of clients");
    expect(await page("/metrics")).toMatch(/^balsa_proxy_certificate_expiry_timestamp_seconds \d/m);
  });
}

test("it follows a recovered and a restored cluster, but no new one, and never goes back", async () => {
  const cluster = await TestCluster.start();
  const [survivor, second, third] = await cluster.leaderFirst();
  const proxy = await startProxy([second.port], ["--request-timeout=4s"]);
  const serve = (port: number, data?: string) => startBalsa({ data, args: ["--port", `${port}`] });
  await untilHealth(proxy, /"ok"/);
  const [plain, selecting] = [await RespClient.open(proxy.port), await RespClient.open(proxy.port)];
  expect([await plain.command("INCR", "n"), await selecting.command("SELECT", "1")]).toEqual([
    1,
    "OK",
  ]);
  await third.kill9();
  await untilHealth(proxy, /only 2 of 3 voters/);
  await cluster.kill();
  await serve(second.port);
  expect(await replyAt(proxy, "INCR", "n")).toMatch(/^CLUSTERDOWN .*another cluster/);

  expect((await balsa("recover", "--data", survivor.data, "--force-new-cluster")).code).toBe(0);
  const recovered = await serve(survivor.port, survivor.data);
  await selecting.whenClosed();
  expect(await plain.command("INCR", "n")).toBe(2);

  const [file, data] = ["backup", "data"].map((name) => join(scratchDirectory(), name));
  writeFileSync(file, await (await fetch(`http://127.0.0.1:${recovered.httpPort}/backup`)).bytes());
  expect(await plain.command("INCRBY", "n", "100")).toBe(102);
  await recovered.stop();
  expect((await balsa("restore", file, "--data", data)).code).toBe(0);
  const restored = await serve(survivor.port, data);
  await untilHealth(proxy, /"status"/);
  expect(await plain.command("INCR", "n")).toBe(3);

  await restored.stop();
  await serve(survivor.port, survivor.data);
  expect(await replyAt(proxy, "INCR", "n")).toStartWith("CLUSTERDOWN ");
});

test("its flags follow a node's rules, and a second start leaves its socket alone", async () => {
  const [port, path] = [await freePort(), join(scratchDirectory(), "socket")];
  const nodes = `127.0.0.1:${(await startBalsa()).port}`;
  const words = [
    "proxy",
    "--bind",
    "127.0.0.1,127.0.0.2",
    "--loglevel",
    "warning",
    "--unixsocket",
    path,
  ];
  const variables = {
    BALSA_PROXY_NODES: nodes,
    BALSA_PROXY_PORT: `${port}`,
    BALSA_PORT: "of a node",
  };
  for (let starts = 1; starts <= 2; starts++) {
    const { server, waitFor } = launch(
      [...balsaCommand(DEFAULT_RUNTIME)!, ...words],
      "",
      variables,
    );
    await waitFor(/ready to accept/);
    expect(await (await RespClient.open(port, "127.0.0.2")).command("INCR", "n")).toBe(starts);
    expect(await balsa(...words, "--nodes", nodes)).toMatchObject({
      code: 1,
      output: expect.stringContaining("in use"),
    });
    expect((await balsa("cli", "-s", path, "PING")).output).toContain("PONG");
    await server.kill9();
  }
});
