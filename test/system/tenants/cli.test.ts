import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { connect, createServer } from "node:net";
import { testWith } from "../../machine.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  hasProgram,
  runToEnd,
  scratchDirectory,
  startBalsa,
} from "../harness.ts";
import {
  ADMIN,
  balsa,
  fails,
  issue,
  PROTECTED,
  send,
  succeeds,
  tenantNames,
} from "./cli_support.ts";

setDefaultTimeout(300_000);
afterEach(cleanupAll);

const NOAUTH = [expect.stringContaining("NOAUTH")];

test("adds, changes, lists and removes a tenant, across a restart", async () => {
  let node = await startBalsa({ args: PROTECTED });
  const added = await balsa(node, "tenant add shop --maxmemory 500mb");
  const [password] = /balsa_\w+/.exec(added.stdout)!;
  expect(added).toEqual({
    code: 0,
    stderr: "",
    stdout: `redis://default:${password}@127.0.0.1:${node.port}\n` +
      `UPSTASH_REDIS_REST_URL=http://127.0.0.1:${node.httpPort}\n` +
      `UPSTASH_REDIS_REST_TOKEN=${password}\n`,
  });
  await send(node, password, "SET a 1");
  await fails(balsa(node, "tenant add shop"), "balsa tenant rotate");
  await fails(balsa(node, "tenant set shop"), "needs a limit", 2);
  await fails(balsa(node, "tenant set shop --max-rate fast"), "Invalid max-rate");
  await fails(balsa(node, "tenant rotate shop --max-rate 1"), "--max-rate", 2);
  await fails(balsa(node, "tenant list", password), "administrator's password");
  await fails(balsa(node, "tenant list", ""), "with -a");
  await succeeds(balsa(node, "tenant set shop --max-rate 90 --maxmemory-policy allkeys-lru"));
  await node.stop();
  node = await startBalsa({ args: PROTECTED, data: node.data });
  expect(JSON.parse((await balsa(node, "tenant --json list")).stdout).tenants)
    .toMatchObject([{ name: "shop", keys: 1, maxmemory: 500 * 2 ** 20, "max-rate": 90 }]);
  expect((await balsa(node, "tenant list shop")).stdout).toMatch(/^shop +1 .*allkeys-lru/m);
  await fails(balsa(node, "tenant remove shop"), "--yes", 2);
  await succeeds(balsa(node, "tenant remove shop --yes"));
  await fails(balsa(node, "tenant remove shop --yes"), "No such tenant");
  expect(await send(node, await issue(node, "add shop"), "DBSIZE")).toEqual([0]);
});

test("rotates and revokes passwords", async () => {
  const node = await startBalsa({ args: PROTECTED });
  const first = await issue(node, "add shop");
  const second = await issue(node, "rotate shop --keep-old");
  const reader = await issue(node, "rotate shop --readonly");
  expect(await send(node, first, "INCR a")).toEqual([1]);
  await fails(balsa(node, "tenant revoke shop"), "--old or --readonly", 2);
  await succeeds(balsa(node, "tenant revoke shop --old"));
  expect(await send(node, first, "GET a")).toEqual(NOAUTH);
  expect(await send(node, reader, "GET a", "INCR a")).toEqual([
    "1",
    expect.stringContaining("NOPERM"),
  ]);
  await succeeds(balsa(node, "tenant revoke shop --readonly"));
  expect(await send(node, await issue(node, "rotate shop"), "GET a")).toEqual(["1"]);
  for (const old of [second, reader]) expect(await send(node, old, "GET a")).toEqual(NOAUTH);
});

test.if(process.platform === "linux" && hasProgram("script"))(
  "remove asks on a terminal",
  async () => {
    const node = await startBalsa({ args: PROTECTED });
    await issue(node, "add shop");
    const line = `${
      balsaCommand(DEFAULT_RUNTIME)!.join(" ")
    } tenant remove shop -p ${node.port} -a ${ADMIN}`;
    for (const [answer, left] of [["no", 1], ["yes", 0]] as const) {
      expect(await runToEnd(["script", "-qec", line, "/dev/null"], `${answer}\n`)).toMatchObject({
        code: left,
      });
      expect(await tenantNames(node)).toHaveLength(left);
    }
  },
);

test("warns of a cluster without a password or an HTTP listener", async () => {
  const { stdout, stderr } = await balsa(await startBalsa({ http: false }), "tenant add shop", "");
  expect(stdout).toMatch(/^redis:.*\nUPSTASH_REDIS_REST_TOKEN=.*\n$/);
  expect(stderr).toMatch(/no administrator password.*\n.*no HTTP listener/);
});

test("prints the advertised host, also with TLS", async () => {
  const [folder, port, https] = [scratchDirectory(), await freePort(), await freePort()];
  await succeeds(runBalsa(["certs", "--out", folder, "--host", "localhost,127.0.0.1"]));
  const flags = `--host 0.0.0.0 --advertise localhost --tls-port ${port} --https-port ${https} ` +
    `--tls-cert-file ${folder}/localhost.pem --tls-key-file ${folder}/localhost.key`;
  const node = await startBalsa({ args: [...PROTECTED, ...flags.split(" ")] });
  expect((await balsa(node, "tenant add blog")).stdout).toContain(`@localhost:${node.port}\n`);
  const { stdout } = await balsa(
    { port },
    `tenant add shop --json --tls --cacert ${folder}/ca.pem`,
  );
  const { password, ...rest } = JSON.parse(stdout);
  expect(rest).toEqual({
    ok: true,
    name: "shop",
    url: `rediss://default:${password}@localhost:${port}`,
    restUrl: `https://localhost:${https}`,
    token: password,
  });
});

test("prints the verified host if the certificate is not for the advertised one", async () => {
  const [folder, port] = [scratchDirectory(), await freePort()];
  await succeeds(runBalsa(["certs", "--out", folder, "--host", "localhost,127.0.0.1"]));
  const flags = `--host 0.0.0.0 --advertise 127.0.0.7 --tls-port ${port} ` +
    `--tls-cert-file ${folder}/localhost.pem --tls-key-file ${folder}/localhost.key`;
  const node = await startBalsa({ args: [...PROTECTED, ...flags.split(" ")] });
  const { stdout } = await balsa({ port }, `tenant add shop --tls --cacert ${folder}/ca.pem`);
  expect(stdout).toContain(`@127.0.0.1:${port}\n`);
  // The request of a reverse proxy names a loopback host.
  const headers = { Authorization: `Bearer ${PROTECTED[1]}` };
  const init = { method: "POST", headers, body: '{"name":"blog"}' };
  const response = await fetch(`http://127.0.0.1:${node.httpPort}/tenants`, init);
  expect((await response.json()).url).toEndWith(`@127.0.0.7:${port}`);
});

testWith("redis-cli")("redis-cli reaches the tenant by the printed URL", async () => {
  const node = await startBalsa();
  const [url] = (await runBalsa(["tenant", "add", "shop", "-p", `${node.port}`])).stdout.split(
    "\n",
  );
  const cli = (...args: string[]) => Bun.spawnSync(["redis-cli", ...args]).stdout.toString();
  expect(cli("-u", url, "SET", "k", "v")).toBe("OK\n");
  expect([cli("-u", url, "DBSIZE"), cli("-p", `${node.port}`, "DBSIZE")]).toEqual(["1\n", "0\n"]);
});

test("names the remedy for a lost reply", async () => {
  const node = await startBalsa({ args: PROTECTED });
  const port = await freePort();
  const proxy = createServer((client) => {
    const server = client.on("error", () => {}).pipe(connect(node.port, "127.0.0.1"));
    server.on("error", () => {}).on(
      "data",
      (data) => data.includes("\ntoken\r") ? client.end() : client.write(data),
    );
  }).listen(port, "127.0.0.1").unref();
  await fails(balsa({ port }, "tenant add shop"), "balsa tenant rotate gives it a password");
  proxy.close();
  expect(await tenantNames(node)).toEqual(["shop"]);
});

test("balsa cli never falls back to the default tenant", async () => {
  const node = await startBalsa();
  const password = JSON.parse((await balsa(node, "tenant add shop --json", "")).stdout).password;
  const cli = ["cli", "-p", String(node.port)];
  await runBalsa(cli, {}, `TENANT USE shop\nconnect 127.0.0.1 ${node.port}\nSET a 1\n`);
  await runBalsa(cli, {}, "TENANT USE shpo\nSET b 1\n");
  await fails(runBalsa([...cli, "-a", `balsa_${"0".repeat(40)}`, "SET", "c", "1"]), "AUTH failed");
  expect(await send(node, password, "KEYS *")).toEqual([["a"]]);
  expect(await send(node, "", "KEYS *")).toEqual([[]]);
});
