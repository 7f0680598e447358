/** Many large request bodies at once, which wait for their turns. */

import { expect } from "bun:test";
import { TestCertificates } from "../cluster/certificates.ts";
import { freePort, startBalsa, until } from "../harness.ts";
import { startProxy } from "../proxy/harness.ts";
import { RespClient } from "../resp_client.ts";
import { MIB, times, Visitor } from "./consumers.ts";
import { BUN_AND_DENO, testIn256Mb } from "./small_node.ts";

const BODY = Buffer.alloc(MIB, "x");
const HEAD = "POST /set/upload HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n" +
  `Content-Length: ${BODY.length}\r\n\r\n`;

/** Resolves to the status of the response, or to "" if the connection closes without one. */
function upload(visitor: Visitor, how: "write" | "end" = "write"): Promise<string> {
  return new Promise((done) => {
    const socket = visitor.send(HEAD, true, "httpPort");
    socket.on("data", (chunk) => done(`${chunk}`.split(" ")[1])).on("close", () => done(""));
    socket[how](BODY);
  });
}

testIn256Mb("a node survives 500 concurrent uploads over HTTPS", async (options) => {
  const env = (await TestCertificates.make("localhost")).environmentOf("localhost", "off");
  const httpPort = await freePort();
  const args = [`--https-port=${httpPort}`, "--tls-auth-clients=no"];
  const server = await startBalsa({ ...options, env, args });
  const visitor = new Visitor({ port: 0, httpPort, hasTls: true });
  expect(await Promise.all(times(500, () => upload(visitor)))).toContain("200");
  const client = await RespClient.open(server.port);
  expect(await client.command("EXISTS", "upload")).toBe(1);
  await until(async () => await upload(visitor) === "200", "the end of the overload");
  visitor.leave();
  await server.kill9();
}, BUN_AND_DENO);

testIn256Mb(
  "uploads that wait are complete, also half-closed, through a proxy or without a length",
  async (options) => {
    const server = await startBalsa({ ...options, args: ["--request-timeout=100s"] });
    const proxy = await startProxy([server.port]);
    for (const [ports, how] of [[server, "end"], [proxy, "write"]] as const) {
      const visitor = new Visitor(ports);
      expect(await Promise.all(times(24, () => upload(visitor, how)))).toEqual(
        times(24, () => "200"),
      );
      visitor.leave();
    }
    const value = new Blob([BODY, BODY]);
    const replies = await Promise.all(times(40, async (at) => {
      const body = at % 4 === 0 ? value : value.stream().pipeThrough(new TransformStream());
      const url = `http://127.0.0.1:${server.httpPort}/set/${at}`;
      return (await fetch(url, { method: "POST", body })).text();
    }));
    expect(new Set(replies)).toEqual(new Set(['{"result":"OK"}']));
    await Promise.all([proxy.kill9(), server.kill9()]);
  },
);

testIn256Mb("a body in chunks of one byte takes no more memory than its bytes", async (options) => {
  const server = await startBalsa(options);
  const head = HEAD.replace(/Content-Length.*/, "Transfer-Encoding: chunked");
  const visitor = new Visitor(server);
  const socket = visitor.send(head, true, "httpPort");
  const response = new Promise((done) => socket.on("data", done).on("close", done));
  socket.write("1\r\nx\r\n".repeat(4 * MIB) + "0\r\n\r\n");
  expect(`${await response}`).toStartWith("HTTP/1.1 200");
  expect(await (await RespClient.open(server.port)).command("STRLEN", "upload")).toBe(4 * MIB);
  visitor.leave();
  await server.kill9();
});
