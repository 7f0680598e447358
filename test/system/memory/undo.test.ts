import { expect } from "bun:test";
import { startBalsa, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { MIB, Visitor } from "./consumers.ts";
import { testIn256Mb } from "./small_node.ts";

testIn256Mb("the largest commands are undone, also after a restart", async (options) => {
  const server = await startBalsa({ ...options, args: ["--request-timeout=100s"] });
  const visitor = new Visitor(server);
  const client = await visitor.client();
  // Near its limit, a node may ask for a large request again.
  async function send(...words: string[]): Promise<string> {
    let reply = "";
    await until(
      async () => !(reply = `${textOf(await client.command(...words))}`).startsWith("BUSY "),
      "memory",
      60_000,
    );
    return reply;
  }
  for (let at = 0; at < 6; at++) {
    const member = `${at}`.padEnd(15 * MIB, "\xc8");
    if (at < 2) expect(await send("SADD", "s", member)).toBe("1");
    expect(await send("ZADD", "z", "1", member)).toStartWith("OOM ");
  }
  visitor.leave();
  await server.kill9();
  const next = await startBalsa({
    ...options,
    data: server.data,
    args: ["--request-timeout=100s"],
  });
  const again = await RespClient.open(next.port);
  expect(await again.pipeline([["SCARD", "s"], ["ZCARD", "z"]])).toEqual([2, 0]);
  again.close();
  await next.kill9();
});
