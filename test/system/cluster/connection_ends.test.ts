// What a node does when a connection ends, or the node itself stops or comes back, on each way in.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { describeWhere, TURNS } from "../../machine.ts";
import { cleanupAll, sleep, startBalsa, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { HAS_PROXIES, Listeners, type WayIn, WAYS_IN } from "../ways_in.ts";
import { type ClusterNode, orThrow, TestCluster } from "./cluster.ts";
import { ask, untilField } from "./pops.ts";

afterAll(cleanupAll);

/** The ways that stay with one node. test/system/proxy has its failures behind `balsa proxy`. */
const FIXED = WAYS_IN.filter(({ proxy }) => proxy !== "balsa");
const ENDS = WAYS_IN.flatMap((way) =>
  way.endings.map((ending) => ({ way, ending, key: `${way.name}, ${ending}` }))
);
const isDirect = ({ proxy }: WayIn) => proxy === undefined;

describeWhere(...HAS_PROXIES)("on each way in", () => {
  let cluster: TestCluster;
  let node: ClusterNode;
  let other: ClusterNode;
  let listeners: Listeners;
  const valuesOf = async (command: string, keys: readonly string[]) =>
    Object.fromEntries(
      await Promise.all(keys.map(async (key) => [key, await ask(other.port, command, key)])),
    );
  const all = (keys: readonly string[], value: unknown) =>
    Object.fromEntries(keys.map((key) => [key, value]));
  const open = async (way: WayIn) => {
    const client = await listeners.connect(way);
    expect(await client.command("PING")).toBe("PONG");
    return client;
  };

  beforeAll(async () => {
    cluster = await TestCluster.start();
    [node, other] = cluster.nodes;
    listeners = await Listeners.make(node.port);
    node.args = [...node.args, ...listeners.args];
  });

  for (const { runtime, title, isMissing } of TURNS) {
    const onRuntime = test.skipIf(isMissing);

    onRuntime(`a pop whose reply was read stays done: ${title}`, async () => {
      await node.stop();
      node.runtime = runtime;
      node.start();
      await node.ready();
      await cluster.lead(node);
      await node.command("FLUSHALL");
      for (const { way, ending, key } of ENDS) {
        await node.command("RPUSH", key, "job");
        const client = await listeners.connect(way);
        expect(await client.command("LPOP", key)).toBe("job");
        await client.end(ending);
      }
      for (const way of FIXED.filter(({ protocol }) => protocol === "resp")) {
        await node.command("RPUSH", "killed", "job");
        const client = await listeners.connect(way);
        const id = await client.command("CLIENT", "ID");
        expect(await client.command("LPOP", "killed")).toBe("job");
        expect(await node.command("CLIENT", "KILL", "ID", `${id}`)).toBe(1);
      }
      await untilField(node.port, "held_elements", 0);
      expect(await node.command("KEYS", "*")).toEqual([]);
    });

    onRuntime(
      `an element is either received or kept if its client ends early: ${title}`,
      async () => {
        let received = 0;
        await node.command("RPUSH", "early", ...WAYS_IN.map(() => "job"));
        for (const way of WAYS_IN.filter(isDirect)) {
          const client = await listeners.connect(way);
          void client.send("LPOP", "early");
          await client.end("half-close");
          if (await client.read() === "job") received++;
        }
        // A connection may end before its pop is applied. This write follows that in the log.
        await node.command("SET", "after", "pops");
        await untilField(node.port, "held_elements", 0);
        expect(await node.command("LLEN", "early")).toBe(WAYS_IN.length - received);
      },
    );

    onRuntime(`a client that sends and closes is served: ${title}`, async () => {
      const ends = ENDS.filter(({ way, ending }) => isDirect(way) && ending !== "reset");
      for (const { way, ending, key } of ends) {
        const client = await open(way);
        await client.send("SET", key, "sent");
        await client.end(ending);
      }
      for (const { key } of ends) {
        await until(async () => await node.command("GET", key) === "sent", key, 20_000);
      }
    });

    for (const role of ["leader", "follower"]) {
      onRuntime(`a ${role} that resumes serves only the clients that wait: ${title}`, async () => {
        await cluster.lead(role === "leader" ? node : other);
        const ends = ENDS.filter(({ way, ending }) =>
          FIXED.includes(way) && (ending === "close" || ending === "reset")
        );
        const leaving = await Promise.all(
          ends.map(async ({ way, ...end }) => ({ ...end, client: await open(way) })),
        );
        const waiting = await Promise.all(WAYS_IN.map(open));
        const bulk = await RespClient.open(node.port);
        await node.command("DEL", "waited");
        node.signal("SIGSTOP");
        await sleep(100);
        // These stay in the accept queue, where TLS would not get through its handshake.
        for (const { way, ending, key } of ends) {
          if (way.listener === "tls" || way.listener === "https") continue;
          leaving.push({ ending, key: `${key}, new`, client: await listeners.connect(way) });
        }
        for (const { client, key } of leaving) await client.send("SET", key, "pending");
        await bulk.send("SET bulk pending\r\n".repeat(30_000));
        const replies = waiting.map((client) => client.command("INCR", "waited"));
        await sleep(1500);
        bulk.close();
        for (const { client, ending } of leaving) await client.end(ending);
        const keys = [...leaving.map(({ key }) => key), "bulk"];
        expect(await other.command("MSET", ...keys.flatMap((key) => [key, "paid"]))).toBe("OK");
        node.signal("SIGCONT");
        expect((await Promise.all(replies)).sort((a, b) => Number(a) - Number(b))).toEqual(
          WAYS_IN.map((_, at) => at + 1),
        );
        await cluster.converged();
        expect(await valuesOf("GET", keys)).toEqual(all(keys, "paid"));
        for (const client of waiting) await client.end();
      });
    }

    onRuntime(`a stop sends no error, and loses or repeats no job: ${title}`, async () => {
      await cluster.lead(node);
      const mode = runtime === "deno" ? "at-most-once" : "at-least-once";
      await other.command("CONFIG", "SET", "pop-delivery", mode);
      const errors: unknown[] = [];
      const counts = { pushed: 0, received: 0 };
      let connected = 0;
      const repeat = async (way: WayIn, counted: keyof typeof counts, ...argv: string[]) => {
        const client = await open(way);
        connected++;
        for (let reply; (reply = await client.command(...argv)) !== undefined;) {
          if (reply instanceof RespError) errors.push([way.name, reply.text]);
          else if (reply !== null) counts[counted]++;
        }
      };
      const clients = FIXED.flatMap((way) => [
        repeat(way, "pushed", "LPUSH", "jobs", "job"),
        ...[1, 2, 3].map(() =>
          repeat(
            way,
            "received",
            ...way.protocol === "resp" ? ["BRPOP", "jobs", "0"] : ["RPOP", "jobs"],
          )
        ),
      ]);
      await until(() => connected === clients.length && counts.received > 50, "clients and jobs");
      const stopped = node.stop();
      for (; node.isRunning; counts.pushed++) orThrow(await other.command("LPUSH", "jobs", "job"));
      await Promise.all(clients);
      expect([await stopped, errors]).toEqual([0, []]);
      await untilField(other.port, "held_elements", 0);
      expect(await other.command("LLEN", "jobs")).toBe(counts.pushed - counts.received);
      await other.command("CONFIG", "SET", "pop-delivery", "at-least-once");
    });
  }
});

test("with --drain, a node fails /ready and serves until a second signal", async () => {
  const server = await startBalsa({ args: ["--drain", "600"] });
  const get = (path: string) => fetch(`http://127.0.0.1:${server.httpPort}${path}`);
  void server.stop();
  await until(async () => (await get("/ready")).status === 503, "the drain");
  await sleep(600);
  expect(await ask(server.port, "INCR", "n")).toBe(1);
  expect(await (await get("/incr/n")).json()).toEqual({ result: 2 });
  expect(await server.stop()).toMatchObject({ code: 1 });
  const next = await startBalsa({ data: server.data, args: ["--drain", "0.2"] });
  expect(await ask(next.port, "GET", "n")).toBe("2");
  expect(await next.stop()).toMatchObject({ code: 0 });
});
