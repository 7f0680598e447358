/** What a node holds for proxies, in 256 MB. */

import { expect } from "bun:test";
import { startBalsa, until } from "../harness.ts";
import { Network, startProxy } from "../proxy/harness.ts";
import { RespClient } from "../resp_client.ts";
import { CONSUMERS, MIB, Visitor } from "./consumers.ts";
import { testIn256Mb } from "./small_node.ts";
import { Prng } from "../../../src/base/prng.ts";

testIn256Mb("large binary replies outlast a flush and a restart", async (options) => {
  const server = await startBalsa(options);
  const network = await Network.to(server.port);
  const proxy = await startProxy([network.port], ["--request-timeout=60s"]);
  const direct = await RespClient.open(server.port);
  const client = await RespClient.open(proxy.port);
  const values = [7, 4].map((mib) => `${mib}\xff`.padEnd(mib * MIB, "\0"));
  for (const [at, value] of values.entries()) await client.command("SET", `${at}`, value);
  network.loseReplies();
  network.isDown = true;
  const replies = client.pipeline(values.map((_, at) => ["GETDEL", `${at}`]));
  await until(async () => await direct.command("DBSIZE") === 0, "the writes");
  await direct.command("RAFT.SNAPSHOT");
  await server.stop();
  const next = await startBalsa({
    ...options,
    data: server.data,
    args: ["--port", `${server.port}`],
  });
  network.break();
  network.isDown = false;
  expect((await replies).map((reply, at) => reply === values[at])).toEqual([true, true]);
  await Promise.all([proxy.kill9(), next.kill9()]);
});

testIn256Mb("connections that stall within a frame are closed", async (options) => {
  const server = await startBalsa(options);
  const visitor = new Visitor(server);
  const client = await visitor.client();
  await CONSUMERS["incomplete frames"](visitor, new Prng(1));
  const info = () => client.command("INFO") as Promise<string>;
  await until(async () => /^evicted_clients:\d{3}/m.test(await info()), "evictions", 60_000);
  expect(await info()).toMatch(/^account_clients:\D*\d{7}/m);
  visitor.leave();
  await server.kill9();
});
