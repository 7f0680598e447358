import { expect } from "bun:test";
import { splitInline } from "../../src/resp/inline.ts";
import { until } from "./harness.ts";
import { encodeCommand, RespClient } from "./resp_client.ts";

/** The bytes of one read, with the line of the script that requested it. */
type Heard = readonly [line: string, raw: string];

/** Replaces parts that differ between servers, such as connection IDs. */
export type Mask = (raw: string) => string;

/**
 * Runs a script with several connections. Each connection opens when its name first occurs, and
 * names in upper case use RESP3. Empty lines and lines that begin with "#" are skipped:
 *
 *     a: SET k v      sends, and reads one reply
 *     a> BLPOP k 0    sends only
 *     a< 2            reads two replies or messages
 *     a!              waits until the command of a waits for data
 *
 * `{a}` in a command is the ID of connection a. Returns the bytes of each read. Fails if bytes are
 * left unread.
 */
export async function converse(ports: readonly number[], script: string): Promise<Heard[]> {
  const clients = new Map<string, RespClient>();
  const ids = new Map<string, string>();
  const portOf = new Map<string, number>();
  const heard: Heard[] = [];
  const controls = await Promise.all(
    ports.length > 1 ? ports.map((port) => RespClient.open(port)) : [],
  );
  const clientOf = async (name: string) => {
    let client = clients.get(name);
    if (client !== undefined) return client;
    const port = ports[clients.size % ports.length];
    portOf.set(name, port);
    client = await RespClient.open(port);
    clients.set(name, client);
    if (name !== name.toLowerCase()) await client.command("HELLO", "3");
    ids.set(name, String(await client.command("CLIENT", "ID")));
    return client;
  };
  try {
    for (const line of script.split("\n").map((each) => each.trim())) {
      if (line === "" || line.startsWith("#")) continue;
      const [, name, mark, rest] = /^(\w+)([:<>!])\s*(.*)$/.exec(line) ?? [];
      if (name === undefined) throw new Error(`Cannot read the script's line: ${line}`);
      const client = await clientOf(name);
      if (mark === "!") {
        await isBlocked(portOf.get(name) ?? 0, ids.get(name) ?? "");
        continue;
      }
      if (mark !== "<") {
        const text = rest.replace(/\{(\w+)\}/g, (_, other) => ids.get(other) ?? "0");
        await client.send(encodeCommand(splitInline(text) ?? []));
      }
      const reads = mark === "<" ? Number(rest) : mark === ":" ? 1 : 0;
      for (let i = 0; i < reads; i++) heard.push([line, await client.readRaw()]);
      // The commands are now applied on all nodes, so their messages to clients have been sent.
      await Promise.all(controls.map((control) => control.command("DBSIZE")));
    }
    for (const [name, client] of clients) {
      heard.push([`${name}: (rest)`, client.unread]);
    }
  } finally {
    for (const client of [...clients.values(), ...controls]) client.close();
  }
  return heard;
}

/**
 * Waits until all nodes of a cluster are connected to each other. A new cluster is ready when a
 * majority is connected, and messages between unconnected nodes are lost.
 */
export async function allConnected(ports: readonly number[]): Promise<void> {
  const open = () => Promise.all(ports.map((port) => RespClient.open(port)));
  const asking = await open();
  let attempt = 0;
  await until(async () => {
    // A node closes its subscribers when it may have missed messages, so each attempt has new ones.
    const [channel, clients] = [`connected ${++attempt}`, await open()];
    await Promise.allSettled(clients.map((client) => client.command("SUBSCRIBE", channel)));
    const counts = await Promise.all(asking.map((each) => each.command("PUBLISH", channel, "?")));
    for (const client of clients) client.close();
    return counts.every((count) => count === ports.length);
  }, "connections between all nodes");
  for (const client of asking) client.close();
}

/** Waits until the client with this ID is blocked. */
export async function isBlocked(port: number, id: string): Promise<void> {
  const client = await RespClient.open(port);
  await until(
    async () => / flags=\w*b/.test(String(await client.command("CLIENT", "LIST", "ID", id))),
    "a command that waits",
  );
  client.close();
}

/** Runs a script on Balsa and on redis-server. Each read must give the same bytes. */
export async function compareConversations(
  balsa: readonly number[],
  redis: number,
  script: string,
  mask: Mask = (raw) => raw,
): Promise<void> {
  const masked = (heard: Heard[]) => heard.map(([line, raw]) => [line, mask(raw)]);
  const theirs = masked(await converse([redis], script));
  const ours = masked(await converse(balsa, script));
  expect(ours).toEqual(theirs);
}

/** Opens a client and sends a blocking command. Resolves when the client is blocked. */
export async function blocked(port: number, ...argv: string[]): Promise<RespClient> {
  const client = await RespClient.open(port);
  const id = String(await client.command("CLIENT", "ID"));
  void client.send(encodeCommand(argv));
  await isBlocked(port, id);
  return client;
}
