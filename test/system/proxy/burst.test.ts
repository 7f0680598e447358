import { afterEach, expect, test } from "bun:test";
import { TestCertificates } from "../cluster/certificates.ts";
import { cleanupAll, freePort, startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { startProxy } from "./harness.ts";

/** This number of clients makes the node pause the proxy's connection between slices. */
const CLIENTS = 2000;

afterEach(cleanupAll);

test.each(["bun", "deno", "node"] as const)(
  "%s: each client of a burst gets its own replies over TLS",
  async (runtime) => {
    const [certificates, port] = [await TestCertificates.make("127.0.0.1"), await freePort()];
    await startBalsa({
      runtime,
      env: certificates.environmentOf("127.0.0.1", "required"),
      args: [`--tls-port=${port}`, "--tls-auth-clients=no"],
    });
    const proxy = await startProxy([port], ["--tls", "--cacert", certificates.folder.pathOf("ca")]);
    const clients: RespClient[] = [];
    while (clients.length < CLIENTS) clients.push(await RespClient.open(proxy.port));
    const areRight = await Promise.all(clients.map(async (client, at) => {
      const value = `${at}`.padEnd(at % 100 === 0 ? 100_000 : 0);
      const replies = await client.pipeline([["SET", `${at}`, value], ["GET", `${at}`]]);
      return replies[0] === "OK" && replies[1] === value;
    }));
    expect(areRight.filter(Boolean).length).toBe(CLIENTS);
    expect(await clients[0].command("DBSIZE")).toBe(CLIENTS);
    for (const client of clients) client.close();
  },
  300_000,
);
