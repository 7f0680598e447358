/** Connections to a TLS port that end before their handshake, as those of a TCP health check do. */

import { expect } from "bun:test";
import { connect } from "node:net";
import { TestCertificates } from "../cluster/certificates.ts";
import { freePort, startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { times } from "./consumers.ts";
import { BUN_AND_DENO, testIn256Mb } from "./small_node.ts";

testIn256Mb("incomplete handshakes leave no memory behind", async (options) => {
  const env = (await TestCertificates.make("localhost")).environmentOf("localhost", "off");
  const port = await freePort();
  const args = ["--tls-port", `${port}`];
  const server = await startBalsa({ ...options, env, args });
  const visit = () =>
    new Promise((done) =>
      connect(port, "127.0.0.1").on("error", () => {}).on("close", done).resume().end()
    );
  for (let round = 0; round < 120; round++) await Promise.all(times(100, visit));
  const info = await (await RespClient.open(server.port)).command("INFO", "memory");
  await server.kill9();
  expect(info).toContain("budget_collections:0\r\n");
}, BUN_AND_DENO);
