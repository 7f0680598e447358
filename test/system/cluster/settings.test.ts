import { afterAll, describe, expect, test } from "bun:test";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { type Decoded, RespClient, RespError } from "../resp_client.ts";
import { TestCluster } from "./cluster.ts";

afterAll(cleanupAll);

/** Runs one command, with a password as the default user. */
async function run(port: number, argv: string, password?: string): Promise<Decoded> {
  const client = await RespClient.open(port);
  try {
    if (password !== undefined) await client.command("AUTH", password);
    return await client.command(...argv.split(" ").map((word) => word === "''" ? "" : word));
  } finally {
    client.close();
  }
}

function errorText(reply: Decoded): string {
  return reply instanceof RespError ? reply.text : `${reply}`;
}

describe("a value of CONFIG SET", () => {
  test("survives a kill and overrides flags, which the log reports", async () => {
    let server: Server = await startBalsa({ http: false, args: ["--maxclients", "500"] });
    const { data } = server;
    const set = "CONFIG SET notify-keyspace-events Egx maxclients 77 hash-max-ziplist-entries 3";
    expect(await run(server.port, set)).toBe("OK");
    expect(errorText(await run(server.port, "CONFIG SET timeout 5 maxclients 78 maxmemory 1xb")))
      .toBe(
        "ERR CONFIG SET failed (possibly related to argument 'maxmemory') - " +
          "argument must be a memory value",
      );
    await server.kill9();
    server = await startBalsa({ http: false, data, args: ["--maxclients", "500"] });
    const get = "CONFIG GET notify-keyspace-events maxclients hash-max-listpack-entries timeout";
    expect(await run(server.port, get)).toEqual([
      ...["notify-keyspace-events", "gxE", "maxclients", "77"],
      ...["hash-max-listpack-entries", "3", "timeout", "0"],
    ]);
    expect(server.output()).toMatch(/CONFIG SET .* parameter=maxclients start=500 counts=77/);
    // The setting has an effect, and is not only reported.
    const listener = await RespClient.open(server.port);
    await listener.command("SUBSCRIBE", "__keyevent@0__:del");
    await run(server.port, "SET key value");
    await run(server.port, "DEL key");
    expect(await listener.read()).toEqual(["message", "__keyevent@0__:del", "key"]);
    listener.close();
    // CONFIG SET counts as one command.
    expect(await run(server.port, "CONFIG SET timeout 0")).toBe("OK");
    expect(String(await run(server.port, "INFO commandstats")))
      .toContain("cmdstat_config|set:calls=1,");
    await server.stop();
  }, 300_000);

  test("can be given at startup, until CONFIG SET overrides it", async () => {
    const args = ["--notify-keyspace-events", "Egx", "--maxmemory", "0", "--loglevel", "warning"];
    let server = await startBalsa({ http: false, args });
    const { data, port } = server;
    const get = "CONFIG GET notify-keyspace-events maxmemory loglevel";
    expect(await run(port, get)).toEqual([
      ...["notify-keyspace-events", "gxE", "maxmemory", "0", "loglevel", "warning"],
    ]);
    expect(await run(port, "CONFIG SET maxmemory 1gb loglevel debug")).toBe("OK");
    expect(await run(port, "CONFIG SET notify-keyspace-events ''")).toBe("OK");
    await server.kill9();
    server = await startBalsa({ http: false, args, data });
    expect(await run(server.port, get)).toEqual([
      ...["notify-keyspace-events", "", "maxmemory", "1073741824", "loglevel", "debug"],
    ]);
    for (const text of ["parameter=maxmemory start=0", "parameter=loglevel start=warning"]) {
      expect(server.output()).toContain(text);
    }
    // `--loglevel warning` would suppress these messages.
    expect(server.output()).toMatch(/ info {2}/);
    await server.stop();
  }, 300_000);

  test("takes effect within its transaction", async () => {
    const server = await startBalsa({ http: false });
    const client = await RespClient.open(server.port);
    await client.command("MULTI");
    await client.command("CONFIG", "SET", "slowlog-max-len", "5");
    await client.command("SET", "key", "value");
    await client.command("CONFIG", "GET", "slowlog-max-len");
    expect(await client.command("EXEC")).toEqual(["OK", "OK", ["slowlog-max-len", "5"]]);
    client.close();
    await server.stop();
  }, 300_000);

  test("reaches all nodes, including those that join later", async () => {
    const cluster = await TestCluster.start();
    const [first, second, third] = cluster.nodes;
    const get = "CONFIG GET maxmemory maxclients slowlog-max-len";
    expect(await run(second.port, "CONFIG SET maxmemory 1gb maxclients 50")).toBe("OK");
    const other = ["maxmemory", "1073741824", "maxclients", "10000", "slowlog-max-len", "128"];
    const hasOther = async (port: number) =>
      JSON.stringify(await run(port, get)) === JSON.stringify(other);
    await until(() => hasOther(first.port), "the first node");
    await until(() => hasOther(third.port), "the third node");
    expect(await run(second.port, get)).toEqual(other.with(3, "50"));
    const fourth = await cluster.add();
    await fourth.ready();
    await until(() => hasOther(fourth.port), "a node that joins");

    // A node closes a connection that it has let in while it was behind. After a read, it is not.
    const readers = await Promise.all(cluster.nodes.map(({ port }) => RespClient.open(port)));
    for (const reader of readers) expect(await reader.command("GET", "key")).toBe(null);
    expect(await run(third.port, "CONFIG SET requirepass secret")).toBe("OK");
    for (const [at, { port }] of cluster.nodes.entries()) {
      expect(await readers[at].command("GET", "key")).toBe(null);
      readers[at].close();
      expect(errorText(await run(port, "PING"))).toStartWith("NOAUTH");
      expect(await run(port, "PING", "secret")).toBe("PONG");
    }
    await cluster.kill();
  }, 300_000);

  test("of the password survives a restart with another one", async () => {
    const flags = { http: false, args: ["--password", "first"] };
    let server = await startBalsa(flags);
    const { data } = server;
    expect(await run(server.port, "CONFIG GET requirepass", "first"))
      .toEqual(["requirepass", "first"]);
    expect(await run(server.port, "CONFIG SET requirepass second", "first")).toBe("OK");
    expect(await run(server.port, "CONFIG GET requirepass", "second"))
      .toEqual(["requirepass", "second"]);
    await server.stop();
    server = await startBalsa({ ...flags, data });
    expect(server.output()).toContain("--password is ignored");
    expect(errorText(await run(server.port, "AUTH first"))).toStartWith("WRONGPASS");
    // Only the hash is stored. CONFIG SET accepts it as a password.
    const [, hash] = await run(server.port, "CONFIG GET requirepass", "second") as string[];
    expect(hash).toMatch(/^#[0-9a-f]{64}$/);
    expect(await run(server.port, "CONFIG SET requirepass ''", "second")).toBe("OK");
    expect(await run(server.port, "PING")).toBe("PONG");
    expect(await run(server.port, `CONFIG SET requirepass ${hash}`)).toBe("OK");
    expect(await run(server.port, "PING", "second")).toBe("PONG");
    await server.stop();
  }, 300_000);
});
