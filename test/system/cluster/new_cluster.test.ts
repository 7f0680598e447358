import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { cleanupAll, DEFAULT_RUNTIME, scratchDirectory, sleep } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { ClusterNode, distinctPort } from "./cluster.ts";

afterAll(cleanupAll);

/** Returns a connection as soon as the node answers PING. */
async function firstPong({ port }: ClusterNode): Promise<RespClient> {
  for (;; await sleep(5)) {
    const client = await RespClient.open(port).catch(() => undefined);
    if (client !== undefined && await client.command("PING") === "PONG") return client;
    client?.close();
  }
}

test("a command of a later version waits for the first leader, as other writes do", async () => {
  const ports: number[] = [];
  while (ports.length < 6) ports.push(await distinctPort(ports));
  const peers = ports.slice(3).map((port) => `127.0.0.1:${port}`).join();
  const nodes = ports.slice(0, 3).map((port, at) =>
    new ClusterNode({
      port,
      peerPort: ports[3 + at],
      data: join(scratchDirectory(), "data"),
      runtime: DEFAULT_RUNTIME,
      args: ["--bootstrap-expect", "3", "--join", peers],
    })
  );
  const replies = await Promise.all(nodes.map(async (node, at) => {
    node.start();
    const client = await firstPong(node);
    const lines = [`FT.CREATE i${at} SCHEMA t TAG`, `BF.ADD f${at} a`, `JSON.SET j${at} $ 1`];
    return (await client.pipeline(lines.map((line) => line.split(" ")))).map(textOf);
  }));
  expect(replies).toEqual(nodes.map(() => ["OK", 1, "OK"]));
}, 300_000);
