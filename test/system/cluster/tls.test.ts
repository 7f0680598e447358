import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { Redis } from "ioredis";
import { runBalsa } from "../../cli/run_balsa.ts";
import { cleanupAll, freePort, scratchDirectory, startBalsa, until } from "../harness.ts";
import { TURNS } from "../../machine.ts";
import { TestCertificates } from "./certificates.ts";

/** TLS for RESP and HTTP clients, on each runtime. */

const directory = scratchDirectory();
const at = (name: string) => join(directory, name);

function openssl(...args: string[]): void {
  const run = spawnSync("openssl", args, { encoding: "utf8", cwd: directory });
  if (run.status !== 0) throw new Error(run.stderr);
}

/** A certificate by the test's own authority, as `NAME.pem` and `NAME.key`. */
function certify(name: string): void {
  openssl(
    ..."req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes".split(" "),
    "-keyout",
    `${name}.key`,
    "-out",
    `${name}.csr`,
    "-subj",
    `/CN=${name}`,
  );
  writeFileSync(at("names"), "subjectAltName=DNS:localhost,IP:127.0.0.1");
  openssl(
    ..."x509 -req -days 30 -CA ca.pem -CAkey ca.key -CAcreateserial -extfile names".split(" "),
    "-in",
    `${name}.csr`,
    "-out",
    `${name}.pem`,
  );
}

openssl(
  ..."req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30".split(" "),
  "-keyout",
  "ca.key",
  "-out",
  "ca.pem",
  "-subj",
  "/CN=authority",
);
["first", "second", "client"].forEach(certify);

afterAll(cleanupAll);

function secureFlags(port: number, httpsPort: number, ...more: string[]): string[] {
  return [
    "--tls-port",
    `${port}`,
    "--https-port",
    `${httpsPort}`,
    "--tls-cert-file",
    at("now.pem"),
    "--tls-key-file",
    at("now.key"),
    ...more,
  ];
}

function use(name: string): void {
  copyFileSync(at(`${name}.key`), at("now.key"));
  copyFileSync(at(`${name}.pem`), at("now.pem"));
}

/** The name in the certificate that a port shows. */
function nameAt(port: number): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host: "127.0.0.1", ca: [], rejectUnauthorized: false }, () => {
      resolve(socket.getPeerCertificate().subject?.CN);
      socket.destroy();
    });
    socket.on("error", reject);
  });
}

for (const { runtime, isMissing, title } of TURNS) {
  test.skipIf(isMissing)(`RESP and HTTPS, and a new certificate: ${title}`, async () => {
    use("first");
    const [port, httpsPort] = [await freePort(), await freePort()];
    const server = await startBalsa({ runtime, args: secureFlags(port, httpsPort) });
    const client = new Redis(port, { tls: { ca: [await Bun.file(at("ca.pem")).text()] } });
    expect(await client.set("key", "x".repeat(1_000_000))).toBe("OK");
    expect(await client.get("key")).toHaveLength(1_000_000);
    const curl = ["-s", "--cacert", at("ca.pem"), `https://localhost:${httpsPort}/exists/key`];
    expect(spawnSync("curl", curl, { encoding: "utf8" }).stdout).toBe('{"result":1}');
    // Half of a pair is refused, and the former one goes on.
    writeFileSync(at("now.pem"), "no certificate");
    await until(() => Promise.resolve(/does not load/.test(server.output())), "the refusal");
    expect(await nameAt(port)).toBe("first");
    use("second");
    await until(async () => await nameAt(port) === "second", "the new certificate");
    expect(await nameAt(httpsPort)).toBe("second");
    // Connections from before go on.
    expect(await client.exists("key")).toBe(1);
    client.disconnect();
    await server.stop();
  }, 300_000);
}

test(
  "clients without a certificate are refused where they need one; balsa cli has it",
  async () => {
    use("first");
    const [port, httpsPort] = [await freePort(), await freePort()];
    const flags = secureFlags(port, httpsPort, "--tls-ca-cert-file", at("ca.pem"));
    const server = await startBalsa({ args: flags });
    const cli = ["cli", "--tls", "--cacert", at("ca.pem"), "-p", `${port}`];
    const own = ["--cert", at("client.pem"), "--key", at("client.key")];
    expect((await runBalsa([...cli, ...own, "SET", "a", "1"])).stdout).toBe("OK\n");
    expect((await runBalsa([...cli, "GET", "a"])).code).toBe(1);
    const uri = ["cli", "-u", `rediss://localhost:${port}`, "--cacert", at("ca.pem"), ...own];
    expect((await runBalsa([...uri, "GET", "a"])).stdout).toBe("1\n");
    const status = ["status", "--tls", "--cacert", at("ca.pem"), ...own, "-p", `${port}`];
    expect((await runBalsa(status)).code).toBe(0);
    await server.stop();
  },
  300_000,
);

for (const { runtime, isMissing, title } of TURNS) {
  test.skipIf(isMissing)(`clients may have a certificate, but no other one: ${title}`, async () => {
    use("first");
    const stranger = (await TestCertificates.make("stranger")).folder;
    const [port, httpsPort] = [await freePort(), await freePort()];
    const more = ["--tls-ca-cert-file", at("ca.pem"), "--tls-auth-clients", "optional"];
    const server = await startBalsa({ runtime, args: secureFlags(port, httpsPort, ...more) });
    const client = ["--cert", at("client.pem"), "--key", at("client.key")];
    const strange = ["--cert", stranger.pathOf("stranger")];
    strange.push("--key", stranger.pathOf("stranger", "key"));
    for (const [own, code] of [[[], 0], [client, 0], [strange, 1]] as const) {
      const cli = await runBalsa([
        "cli",
        "--tls",
        "--cacert",
        at("ca.pem"),
        ...own,
        "-p",
        `${port}`,
        "PING",
      ]);
      expect(cli.code).toBe(code);
      const url = `https://localhost:${httpsPort}/ping`;
      const curl = spawnSync("curl", ["-s", "--cacert", at("ca.pem"), ...own, url], {
        encoding: "utf8",
      });
      expect(curl.stdout).toBe(code === 0 ? '{"result":"PONG"}' : "");
    }
    await server.stop();
  }, 300_000);
}

test("with --port 0 a node takes no clients without TLS", async () => {
  use("first");
  const [port, peerPort] = [await freePort(), await freePort()];
  const flags = secureFlags(port, await freePort(), "--port", "0", "--peer-port", `${peerPort}`);
  const server = await startBalsa({ args: flags, http: false });
  expect(server.output()).not.toContain("RESP on");
  expect(server.port).toBe(port);
  const cli = ["cli", "--tls", "--cacert", at("ca.pem"), "-p", `${port}`];
  const told = await runBalsa([...cli, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "any"]);
  expect(told.stdout).toBe(`127.0.0.1\n${port}\n`);
  expect((await runBalsa([...cli, "CONFIG", "GET", "port"])).stdout).toBe("port\n0\n");
  await server.stop();
}, 300_000);

test("openssl accepts the certificates of balsa certs", async () => {
  const made = await TestCertificates.make("a.internal", "b.internal");
  const path = (name: string) => made.folder.pathOf(name);
  openssl("verify", "-x509_strict", "-CAfile", path("ca"), path("a.internal"), path("b.internal"));
  const port = await freePort();
  const files = ["--tls-cert-file", path("a.internal"), "--tls-ca-cert-file", path("ca")];
  const key = ["--tls-key-file", made.folder.pathOf("a.internal", "key")];
  const server = await startBalsa({ args: ["--tls-port", `${port}`, ...files, ...key] });
  const own = ["-cert", path("b.internal"), "-key", made.folder.pathOf("b.internal", "key")];
  const names = ["-verify_return_error", "-verify_hostname", "a.internal", "-CAfile", path("ca")];
  const words = ["s_client", "-quiet", "-connect", `127.0.0.1:${port}`, ...names, ...own];
  const run = spawnSync("openssl", words, { encoding: "utf8", input: "PING\r\nQUIT\r\n" });
  expect(run.stdout).toBe("+PONG\r\n+OK\r\n");
  await server.stop();
}, 300_000);
