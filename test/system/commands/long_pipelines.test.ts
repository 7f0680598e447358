/** One client's long pipeline beside another client. */

import { afterAll, expect, test } from "bun:test";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, startBalsa } from "../harness.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

const COMMANDS = 40_000;

/** Sends a long pipeline of writes and some reads while another client writes all the time. */
async function flood(port: number): Promise<void> {
  const [much, little] = await Promise.all([RespClient.open(port), RespClient.open(port)]);
  let isOver = false;
  const others = (async () => {
    for (let n = 1; !isOver; n++) expect(await little.command("INCR", "little")).toBe(n);
  })();
  const words = Array.from({ length: 50 }, (_, i) => `${i}`);
  const requests = [["INCR", "n"], ["GET", "n"], ["RPUSH", "list", ...words], ["PING"]];
  void much.send(requests.map(encodeCommand).join("").repeat(COMMANDS / requests.length));
  for (let n = 1; n <= COMMANDS / requests.length; n++) {
    const replies = [await much.read(), await much.read(), await much.read(), await much.read()];
    expect(replies).toEqual([n, String(n), n * words.length, "PONG"]);
  }
  isOver = true;
  await others;
  much.close();
  little.close();
}

test("a long pipeline is answered completely and in order beside other clients", async () => {
  const server = await startBalsa({ http: false });
  await flood(server.port);
  await server.stop();
}, 300_000);

test("the same at a follower", async () => {
  const cluster = await TestCluster.start();
  const [follower] = await cluster.followers();
  await flood(follower.port);
  await cluster.stop();
}, 300_000);
