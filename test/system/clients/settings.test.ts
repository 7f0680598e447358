// Settings and statistics that clients of Redis 8 and Valkey 9 rely on.
import { afterEach, expect, test } from "bun:test";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";

afterEach(cleanupAll);

async function connect(args: string[] = []): Promise<{ client: RespClient; port: number }> {
  const { port } = await startBalsa({ http: false, args });
  return { client: await RespClient.open(port), port };
}

async function infoField(client: RespClient, name: string): Promise<string | undefined> {
  const text = String(await client.command("INFO", "all"));
  return new RegExp(`^${name}:(.*)\\r$`, "m").exec(text)?.[1];
}

test("a password may have any bytes", async () => {
  const { client, port } = await connect();
  await client.command("CONFIG", "SET", "requirepass", "abc\0def");
  const other = await RespClient.open(port);
  expect(await other.command("AUTH", "abc")).toBeInstanceOf(RespError);
  expect(await other.command("AUTH", "abc\0def")).toBe("OK");
});

test("hll-sparse-max-bytes counts from CONFIG SET, and warns if given at the start", async () => {
  const { client } = await connect(["--hll-sparse-max-bytes", "20"]);
  const add = async (count: number) => {
    await client.command("DEL", "h");
    await client.command("PFADD", "h", ...Array.from({ length: count }, (_, i) => `${i}`));
    return await client.command("PFDEBUG", "ENCODING", "h");
  };
  expect(await add(20)).toBe("sparse");
  expect(await infoField(client, "no_effect_hll_sparse_max_bytes")).toContain("CONFIG SET");
  await client.command("CONFIG", "SET", "hll-sparse-max-bytes", "30");
  expect(await infoField(client, "no_effect_hll_sparse_max_bytes")).toBeUndefined();
  expect(await add(20)).toBe("dense");
  expect(await add(20_000)).toBe("dense");
  const count = await client.command("PFCOUNT", "h");
  await client.command("CONFIG", "SET", "hll-sparse-max-bytes", "1gb");
  expect(await add(20_000)).toBe("sparse");
  expect(await client.command("PFCOUNT", "h")).toBe(count);
});

test("HELLO and INFO report availability-zone", async () => {
  const { client } = await connect(["--availability-zone", "west-1"]);
  const last = async () => (await client.command("HELLO", "2") as unknown[]).slice(-2);
  expect(await last()).toEqual(["availability_zone", "west-1"]);
  expect(await infoField(client, "availability_zone")).toBe("west-1");
  const set = (zone: string) => client.command("CONFIG", "SET", "availability-zone", zone);
  expect(await set("a\r\nrole:slave")).toBeInstanceOf(RespError);
  expect(await set("")).toBe("OK");
  expect(await last()).toEqual(["modules", await client.command("MODULE", "LIST")]);
});

test("Valkey's names of parameters work, and the slow log hides secrets", async () => {
  const { client } = await connect();
  await client.command("CONFIG", "SET", "slowlog-log-slower-than", "0");
  await client.command("CONFIG", "SET", "primaryauth", "secret", "primaryuser", "secret-user");
  await client.command("CONFIG", "SET", "tls-key-file-pass", "secret");
  await client.command("ACL", "GETUSER", "secret-user");
  await client.command("ACL", "DELUSER", "secret-user");
  expect(await client.command("CONFIG", "GET", "master*"))
    .toEqual(["masterauth", "secret", "masteruser", "secret-user"]);
  const log = JSON.stringify(await client.command("SLOWLOG", "GET", "-1"));
  expect(log).toContain("primaryauth");
  expect(log).not.toContain("secret");
});

test.each(["EVAL", "EVAL_RO"])("the calls of %s count for its client", async (name) => {
  const { client, port } = await connect();
  const other = await RespClient.open(port);
  await other.command("EVAL", "return redis.call('set', 'k', 1)", "0");
  await client.command("CLIENT", "SETNAME", "caller");
  await client.command("CONFIG", "SET", "slowlog-log-slower-than", "0");
  await client.command(name, "return redis.call('get', 'k')", "0");
  const [script, call] = await client.command("SLOWLOG", "GET", "2") as unknown[][];
  expect([script[5], call[3], call[5]]).toEqual(["caller", ["get", "k"], "caller"]);
  expect(await client.command("CLIENT", "INFO")).toContain(" tot-cmds=5 ");
});

test("INFO reports a pause", async () => {
  const { client } = await connect();
  await client.command("CLIENT", "PAUSE", "600000", "WRITE");
  expect(await infoField(client, "paused_reason")).toBe("client_pause");
  expect(await infoField(client, "paused_actions")).toBe("write");
  expect(Number(await infoField(client, "paused_timeout_milliseconds"))).toBeGreaterThan(0);
  await client.command("CLIENT", "UNPAUSE");
  expect(await infoField(client, "paused_actions")).toBe("none");
  expect(await infoField(client, "paused_timeout_milliseconds")).toBe("0");
});

test("INFO counts expired fields, and keys that are written with a past expiry", async () => {
  const { client } = await connect();
  await client.command("HSET", "h", "f", "v", "g", "v");
  await client.command("HPEXPIRE", "h", "1", "FIELDS", "1", "f");
  await until(async () => await infoField(client, "expired_fields") === "1", "the field expires");
  await client.command("SET", "k", "v", "PXAT", "1");
  await client.command("INCREX", "k", "PXAT", "1");
  expect(await infoField(client, "expired_keys")).toBe("2");
});

test("CLIENT LIST shows READONLY until READWRITE or RESET", async () => {
  const { client } = await connect();
  for (const end of ["READWRITE", "RESET"]) {
    await client.command("READONLY");
    expect(await client.command("CLIENT", "LIST", "FLAGS", "r")).toContain(" flags=r ");
    await client.command(end);
    expect(await client.command("CLIENT", "LIST", "FLAGS", "r")).toBe("");
  }
});

test("a blocked command that loses its permission counts as rejected", async () => {
  const { client, port } = await connect();
  await client.command("ACL", "SETUSER", "u", "on", "nopass", "+@all", "~*");
  const blocked = await RespClient.open(port);
  await blocked.command("AUTH", "u", "any");
  const reply = blocked.command("BLPOP", "l", "0");
  await until(async () => await infoField(client, "blocked_clients") === "1", "it blocks");
  await client.command("ACL", "SETUSER", "u", "resetkeys");
  await client.command("LPUSH", "l", "x");
  expect(await reply).toBeInstanceOf(RespError);
  expect(await infoField(client, "cmdstat_blpop")).toMatch(/^calls=0,.*,rejected_calls=1,/);
});

test("INFO keyspace counts the hashes with expiring fields, also after a restart", async () => {
  const balsa = await startBalsa({ http: false });
  let client = await RespClient.open(balsa.port);
  const countAfter = async (...commands: string[]) => {
    for (const command of commands) {
      expect(await client.command(...command.split(" "))).not.toBeInstanceOf(RespError);
    }
    return (await infoField(client, "db0"))?.replace(/^keys=\d+,expires=\d+,avg_ttl=\d+,/, "");
  };
  expect(await countAfter("HSET a f 1 g 2", "EXPIRE a 900")).toBe("subexpiry=0");
  expect(await countAfter("HEXPIRE a 900 FIELDS 2 f g")).toBe("subexpiry=1");
  expect(await countAfter("COPY a b", "COPY a c", "RENAME c d")).toBe("subexpiry=3");
  expect(await countAfter("HPERSIST b FIELDS 1 f", "SET d text")).toBe("subexpiry=2");
  await balsa.stop();
  client = await RespClient.open((await startBalsa({ http: false, data: balsa.data })).port);
  expect(await countAfter()).toBe("subexpiry=2");
  expect(await countAfter("HDEL b g")).toBe("subexpiry=1");
  expect(await countAfter("MOVE a 1")).toBe("subexpiry=0");
  expect(await countAfter("SWAPDB 0 1")).toBe("subexpiry=1");
});

test("expired_keys_active leaves out writes whose expiry has passed", async () => {
  const { client } = await connect();
  const counts = async () => [
    await infoField(client, "expired_keys"),
    await infoField(client, "expired_keys_active"),
  ];
  await client.command("SET", "past", "x", "PXAT", "1");
  expect(await counts()).toEqual(["1", "0"]);
  await client.command("SET", "soon", "x", "PX", "1");
  await until(async () => await infoField(client, "expired_keys") === "2", "the key to expire");
  expect(await counts()).toEqual(["2", "1"]);
  await client.command("CONFIG", "RESETSTAT");
  expect(await counts()).toEqual(["0", "0"]);
});

test("new streams take their limits for IDMP from CONFIG SET", async () => {
  const { client } = await connect(["--stream-idmp-maxsize", "7"]);
  const run = (command: string) => client.command(...command.split(" "));
  const limitsOf = async (key: string) => {
    const info = await run(`XINFO STREAM ${key}`) as unknown[];
    return ["idmp-duration", "idmp-maxsize"].map((name) => info[info.indexOf(name) + 1]);
  };
  expect(await infoField(client, "no_effect_stream_idmp_maxsize")).toContain("CONFIG SET");
  await run("XADD old MAXLEN 0 * f v");
  expect(await run("CONFIG SET stream-idmp-maxsize 0")).toMatchObject({
    text: expect.stringContaining("must be between 1 and 10000"),
  });
  expect(await run("CONFIG SET stream-idmp-duration 900 stream-idmp-maxsize 1")).toBe("OK");
  await run("XADD old * f v");
  await run("XGROUP CREATE grouped g $ MKSTREAM");
  const first = await run("XADD new IDMP p a * f v");
  expect(await run("XADD new IDMP p a * f v")).toBe(first);
  await run("XADD new IDMP p b * f v");
  expect(await run("XADD new IDMP p a * f v")).not.toBe(first);
  expect(await limitsOf("old")).toEqual([100, 100]);
  expect(await limitsOf("grouped")).toEqual([900, 1]);
  expect(await limitsOf("new")).toEqual([900, 1]);
});
