// What stays open on a node whose plain RESP port is off.
import { expect, test } from "bun:test";
import { join } from "node:path";
import { startBalsa as startInThread } from "../../../cli/library/index.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import { testOnPosix } from "../../machine.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import { balsaCommand, DEFAULT_RUNTIME, freePort, launch, scratchDirectory } from "../harness.ts";

async function serve(args: readonly string[], env: Record<string, string> = {}) {
  const data = join(scratchDirectory(), "data");
  const words = ["serve", "--data", data, "--port", "0", "--peer-port", "0", ...args];
  const running = launch([...balsaCommand(DEFAULT_RUNTIME)!, ...words], data, env);
  await running.waitFor(/ready to accept connections/);
  return { ...running.server, data };
}

async function expectOnlyProbes(url: string, headers: Record<string, string> = {}): Promise<void> {
  const statusOf = async (path: string, init = {}) =>
    (await fetch(url + path, { headers, ...init })).status;
  for (const path of ["/health", "/ready/", "/ready?a"]) expect(await statusOf(path)).toBe(200);
  for (
    const path of ["/set/k/v", "/", "/console", "/metrics", "/changes", "/backup", "/health/a"]
  ) {
    expect([path, await statusOf(path)]).toEqual([path, 403]);
  }
  expect(await statusOf("/pipeline", { method: "POST", body: '[["PING"]]' })).toBe(403);
}

testOnPosix("beside a Unix socket, no port serves data", async () => {
  const [port, socket] = [await freePort(), join(scratchDirectory(), "socket")];
  const node = await serve([
    `--unixsocket=${socket}`,
    `--http-port=${port}`,
    "--plain-http=probes",
  ]);
  expect(node.output()).not.toMatch(/RESP on|console on/);
  await expectOnlyProbes(`http://127.0.0.1:${port}`);
  await node.kill9();
});

test("the health check reaches a node that has only HTTPS with client certificates", async () => {
  const env = (await TestCertificates.make("localhost")).environmentOf("localhost", "off");
  const node = await serve([`--https-port=${await freePort()}`, "--http-port=0"], env);
  expect(node.output()).not.toContain("RESP on");
  expect((await runBalsa(["healthcheck", "--data", node.data])).stdout).toBe("healthy\n");
  await node.kill9();
});

test("with a TLS port, the library serves only the probes in plaintext", async () => {
  const { folder } = await TestCertificates.make("localhost");
  await using node = await startInThread({
    tlsPort: await freePort(),
    tlsCertFile: folder.pathOf("localhost"),
    tlsKeyFile: folder.pathOf("localhost", "key"),
  });
  await expectOnlyProbes(node.httpUrl, { authorization: `Bearer ${node.token}` });
});
