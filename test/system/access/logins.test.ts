import { expect, test } from "bun:test";
import { networkInterfaces } from "node:os";
import { isLoopback } from "../../../src/runtime/addresses.ts";
import { testWhere } from "../../machine.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { freePort, startBalsa, until } from "../harness.ts";
import { ask, command } from "../http_client.ts";
import { encodeCommand, RespClient, textOf } from "../resp_client.ts";

/** An address of this machine beyond loopback. */
const OUTER = Object.values(networkInterfaces()).flat().find((each) =>
  each?.family === "IPv4" && !isLoopback(each.address)
)?.address;

/** The replies to commands on a new connection. */
async function talk(port: number, lines: readonly string[], host?: string): Promise<string[]> {
  const client = await RespClient.open(port, host);
  const replies = await client.pipeline(lines.map((line) => line.split(" ")));
  client.close();
  return replies.map((reply) => `${textOf(reply)}`);
}
const codes = async (...args: Parameters<typeof talk>) =>
  (await talk(...args)).map((reply) => reply.split(" ")[0]).join(" ");

testWhere(OUTER !== undefined, "an address beyond loopback")(
  "stored rules do not open a node",
  async () => {
    const args = [
      "--host",
      `127.0.0.1,${OUTER}`,
      "--password",
      "pw",
    ];
    let node = await startBalsa({ args });
    const [, , , , token] = await talk(node.port, [
      "AUTH pw",
      "ACL SETUSER default nopass",
      "ACL SETUSER open on nopass +@all",
      "CONFIG SET protected-mode no",
      "ACL RESTTOKEN open x",
    ]);
    expect(await codes(node.port, ["DEBUG SLEEP 0", "AUTH open x"])).toBe("OK OK");
    expect(
      await codes(node.port, [
        "FLUSHALL",
        "AUTH x",
        "AUTH open x",
        "HELLO 3 AUTH default x",
        "AUTH pw",
        "PING",
        "DEBUG SLEEP 0",
        "RESET",
        "PING",
      ], OUTER),
    )
      .toBe("NOAUTH WRONGPASS WRONGPASS WRONGPASS OK PONG ERR RESET NOAUTH");
    for (const reply of await talk(node.port, ["PING", "HELLO 3"], OUTER)) {
      expect(reply).toContain("--insecure");
    }
    for (const [given, status] of [["", 401], ["x", 401], [token, 401], ["pw", 200]] as const) {
      const client = await RespClient.open(node.httpPort, OUTER);
      await client.send(`GET /ping?_token=${given} HTTP/1.0\r\nX-Forwarded-For: 127.0.0.1\r\n\r\n`);
      await client.whenClosed();
      expect(client.unread).toStartWith(`HTTP/1.1 ${status}`);
    }
    expect((await talk(node.port, ["RAFT.CLUSTER STATUS"]))[0]).toMatch(
      /password_missing.*default, open.*ACL SETUSER/,
    );
    await node.stop();
    node = await startBalsa({ data: node.data, args: [...args, "--insecure"] });
    expect(
      await codes(node.port, ["PING", "CONFIG SET protected-mode yes", "RESET", "PING"], OUTER),
    ).toBe("PONG OK RESET NOAUTH");
    await node.kill9();
  },
);

test("--password outlasts other rules, and the manual's way back from a lost password works", async () => {
  let node = await startBalsa();
  const restart = async (...args: string[]) => {
    await node.stop();
    node = await startBalsa({ data: node.data, args });
  };
  expect(await codes(node.port, ["ACL SETUSER default -debug", "SET a kept"])).toBe("OK OK");
  await restart("--password", "one");
  expect(await codes(node.port, ["PING", "AUTH one", "DEBUG SLEEP 0", "ACL SETUSER default -keys"]))
    .toBe("NOAUTH OK NOPERM OK");
  await restart("--password", "two");
  expect(
    await codes(node.port, [
      "AUTH one",
      "AUTH two",
      "ACL SETUSER default >lost",
      "AUTH two",
      "ACL SETUSER default <two",
      "AUTH two",
    ]),
  )
    .toBe("WRONGPASS OK OK OK OK WRONGPASS");
  await restart("--password", "two", "--user", "rescue on >TEMPORARY ~* &* +@all");
  expect(
    await codes(node.port, [
      "AUTH two",
      "AUTH rescue TEMPORARY",
      "ACL SETUSER default reset on >NEW ~* &* +@all",
    ]),
  ).toBe("WRONGPASS OK OK");
  await restart("--password", "NEW");
  expect(await codes(node.port, ["AUTH rescue TEMPORARY", "AUTH lost", "AUTH NEW", "GET a"])).toBe(
    "WRONGPASS WRONGPASS OK kept",
  );
  await node.kill9();
});

test("a lagging node answers its operator, and ends revoked logins", async () => {
  const cluster = await TestCluster.start({ args: ["--request-timeout", "60s"] });
  try {
    const [leader, other, absent] = await cluster.leaderFirst();
    for (const user of ["app", "operator"]) {
      await absent.command("ACL", "SETUSER", user, "on", ">old", "~*", "+@all");
    }
    const headers = {
      Authorization: `Bearer ${await absent.command("ACL", "RESTTOKEN", "app", "old")}`,
    };
    await absent.stop();
    await leader.command("ACL", "SETUSER", "app", "resetpass", ">new");
    await leader.command("CONFIG", "SET", "requirepass", "closed");
    for (const node of [leader, other]) node.signal("SIGSTOP");
    const httpPort = await freePort();
    absent.args = [...absent.args, "--http-port", `${httpPort}`];
    absent.start();
    await until(() => ask(httpPort, "/health").then(() => true, () => false), "the node to listen");
    const [idle, writer, anonymous, operator] = await Promise.all(
      [1, 2, 3, 4].map(() => RespClient.open(absent.port)),
    );
    const requests = [["SET", "a", "http"], ["GET", "a"]].map((argv) =>
      command(httpPort, argv, headers)
    );
    requests.push(command(httpPort, ["ACL", "SETUSER", "mine"]), command(httpPort, ["GET", "a"]));
    for (const client of [idle, writer]) {
      expect(await client.command("AUTH", "app", "old")).toBe("OK");
    }
    await writer.send(encodeCommand(["SET", "a", "resp"]));
    await anonymous.send(encodeCommand(["ACL", "SETUSER", "mine"]));
    expect(await operator.command("AUTH", "operator", "old")).toBe("OK");
    expect(`${await operator.command("RAFT.CLUSTER", "STATUS")}`).toContain("no_majority");
    expect((await ask(httpPort, "/cluster", { headers })).status).toBe(200);
    const written = operator.command("SET", "b", "1");
    for (const node of [leader, other]) node.signal("SIGCONT");
    await Promise.all([idle, writer, anonymous].map((client) => client.whenClosed()));
    for (const reply of await Promise.all(requests)) expect(reply).toContain("WRONGPASS");
    expect(await written).toBe("OK");
    expect(await operator.pipeline([["GET", "a"], ["ACL", "GETUSER", "mine"]])).toEqual([
      null,
      null,
    ]);
    // A confirmed login outlasts its password, as in Redis.
    expect(await codes(absent.port, ["AUTH app new", "ACL SETUSER app resetpass", "GET b"])).toBe(
      "OK OK 1",
    );
  } finally {
    await cluster.kill();
  }
});
