/** One command with very many keyspace events. */

import { expect } from "bun:test";
import { TestCertificates } from "../cluster/certificates.ts";
import { freePort, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { times, Visitor } from "./consumers.ts";
import { sweepInMb } from "./small_node.ts";

const testIn256Mb = sweepInMb(256);

const SUBSCRIBERS = 500;
const SUBSCRIPTIONS = [
  ["subscribers", "PSUBSCRIBE __key*\r\n", "port"],
  ["event streams", "GET /psubscribe/__key* HTTP/1.1\r\nHost: localhost\r\n\r\n", "httpPort"],
] as const;

for (const [name, request, port] of SUBSCRIPTIONS) {
  for (const hasTls of [false, true]) {
    const title = `${name} ${hasTls ? "with" : "without"} TLS are dropped amid one command`;
    testIn256Mb(title, async (options) => {
      const tls = { port: await freePort(), httpPort: await freePort(), hasTls };
      const server = await startBalsa({
        ...options,
        env: (await TestCertificates.make("localhost")).environmentOf("localhost", "off"),
        args: [
          "--request-timeout=100s",
          "--tls-port",
          `${tls.port}`,
          `--https-port=${tls.httpPort}`,
          "--tls-auth-clients=no",
        ],
      });
      const visitor = new Visitor(hasTls ? tls : server);
      const client = await RespClient.open(server.port);
      const subscribed = () => client.command("PUBLISH", "__key", "");
      await client.command("CONFIG", "SET", "notify-keyspace-events", "KEA");
      times(SUBSCRIBERS, () => visitor.send(request, false, port));
      await until(async () => await subscribed() === SUBSCRIBERS, "subscribers");
      expect(await client.command("MSET", ...times(60_000, String))).toBe("OK");
      expect(await subscribed()).toBeLessThan(SUBSCRIBERS);
      expect(await client.command("INCR", "afterwards")).toBe(1);
      client.close();
      visitor.leave();
      await server.kill9();
    });
  }
}

testIn256Mb("one subscriber gets all 240,000 events of a command", async (options) => {
  const server = await startBalsa({ ...options, args: ["--request-timeout=100s"] });
  const visitor = new Visitor(server);
  const client = await visitor.client();
  await client.command("CONFIG", "SET", "notify-keyspace-events", "KEA");
  let text = "";
  const socket = visitor.send("PSUBSCRIBE *\r\n").on("data", (chunk) => text += chunk);
  await until(() => text !== "", "the subscription");
  await client.command("EVAL", "for i = 1, 120000 do redis.call('SET', 'k' .. i, 1) end", "0");
  await until(() => socket.destroyed || text.endsWith("\nk120000\r\n"), "the events", 100_000);
  expect(text.split("pmessage").length - 1).toBe(240_000);
  visitor.leave();
  await server.kill9();
}, ["bun"]);
