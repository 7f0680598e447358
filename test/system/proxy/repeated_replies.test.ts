// Every command loses its reply between two writes, and another node must give the same one.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { connect } from "node:net";
import { commands } from "../../../src/commands/table.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, freePort, type Server, until } from "../harness.ts";
import { encodeCommand, RespClient, RespError } from "../resp_client.ts";
import { DATA, LOCAL, NOT_MOVED, OF_TOPOLOGY } from "./command_rows.ts";
import { metricOf, Network, startProxy } from "./harness.ts";
import { sample } from "../../sample.ts";

type Requests = string[][];

/** A row with the writes around it. */
interface Case {
  readonly row: string;
  readonly before: Requests;
  readonly after: Requests;
}

interface Way {
  readonly port: "port" | "httpPort";
  readonly login: Requests;
  pipeline(requests: Requests): string;
  transaction(requests: Requests): string;
}

/** So many cases lose their replies together. They fit in a proxy's window. */
const CASES_AT_ONCE = 25;
const END = "end-of-case";

const rowsOf = (text = "") => text.split(/; |\n */).filter((row) => row !== "");
const wordsOf = (row: string) =>
  row.replace(/^[~!]/, "").split(" ").map((word) => word.replace(/␣/g, " ").replace(/¶/g, "\n"));
const NAMES = [...commands.values()]
  .flatMap((each) => each.path === "container" ? [...each.subcommands.values()] : [each])
  .map(({ name }) => name).filter((name) => !NOT_MOVED.test(name) && !OF_TOPOLOGY.test(name));
const DATA_CASES = DATA.flatMap(({ before, after, rows }) =>
  rowsOf(rows).map((row): Case => ({
    row,
    before: rowsOf(before).map(wordsOf),
    after: [...rowsOf(after).map(wordsOf), ["DEL", "k", "d", "e"]],
  }))
);
const LOCAL_CASES = rowsOf(LOCAL)
  .concat(NAMES.filter((name) => name.endsWith("|help")).map((name) => name.replace("|", " ")))
  .map((row): Case => ({ row, before: [["INCR", row]], after: [["INCR", row]] }));

function resp(login: string): Way {
  const pipeline = (requests: Requests) => requests.map(encodeCommand).join("");
  const transaction = (requests: Requests) => pipeline([["MULTI"], ...requests, ["EXEC"]]);
  return { port: "port", login: [wordsOf(login)], pipeline, transaction };
}

const post = (path: string) => (requests: Requests) => {
  const body = JSON.stringify(requests);
  return `POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
};

const WAYS = {
  RESP3: resp("HELLO 3"),
  "RESP2, restricted": resp("AUTH app pw"),
  HTTP: {
    port: "httpPort",
    login: [],
    pipeline: post("/pipeline"),
    transaction: post("/multi-exec"),
  },
} satisfies Record<string, Way>;

type Form = (way: Way, each: Case) => string;
const inPipeline: Form = (way, { before, row, after }) =>
  way.pipeline([...before, wordsOf(row), ...after]);
const inTransaction: Form = (way, { before, row, after }) =>
  way.transaction([...before, wordsOf(row), ...after]);
/** A search is allowed only in a transaction without writes. */
const asTransaction: Form = (way, { before, row, after }) =>
  way.pipeline(before) + way.transaction([wordsOf(row)]) + way.pipeline(after);

function formsOf({ row }: Case, way: Way): Form[] {
  // In a transaction, administrative commands run again, and would see the later ACL DELUSER.
  if (/^ACL (GETUSER|LIST|USERS|DRYRUN)/.test(row)) return [inPipeline];
  // In a transaction, only the client's node can tell the use of a key.
  if (/^[~!]OBJECT (IDLETIME|FREQ)/.test(row)) return [inPipeline];
  // Over HTTP, a transaction is a request of its own.
  return way === WAYS.RESP3
    ? [inPipeline, inTransaction, asTransaction]
    : [inPipeline, inTransaction];
}

let cluster: TestCluster;
let proxy: Server;
/** The node whose replies are the right ones. */
let control: Pick<Server, Way["port"]>;
let direct: RespClient;
/** Only the first is up. */
let networks: Network[];

beforeAll(async () => {
  cluster = await TestCluster.start();
  const [first] = cluster.nodes;
  control = { port: first.port, httpPort: await freePort() };
  await first.stop();
  first.args = [...first.args, `--http-port=${control.httpPort}`];
  first.start();
  await until(async () => await first.info() !== undefined, "the restart");
  networks = [];
  for (const node of cluster.nodes) {
    networks.unshift(await Network.to(node.port));
    await node.command("CONFIG", "SET", "replica-announce-port", `${networks[0].port}`);
  }
  // Otherwise the proxy could learn a node's own port, and bypass its network.
  await until(isAnnounced, "the announced ports");
  proxy = await startProxy(networks.map(({ port }) => port), ["--request-timeout=60s"]);
  await until(async () => await metricOf(proxy, "serving_nodes") === 3, "three nodes");
  direct = await RespClient.open(cluster.nodes[0].port);
  await direct.command(...wordsOf("ACL SETUSER app on >pw ~* &* +@all -lcs"));
  moveToNextNode();
});
afterAll(cleanupAll);

/** Whether each node knows the announced ports of all nodes. */
async function isAnnounced(): Promise<boolean> {
  const views = await Promise.all(cluster.nodes.map(async (node) => [
    await node.command("SENTINEL", "MASTERS"),
    await node.command("SENTINEL", "REPLICAS", "mymaster"),
  ]));
  return views.every((view) => networks.every(({ port }) => view.flat(3).includes(`${port}`)));
}

function moveToNextNode(): void {
  networks.push(networks.shift()!);
  for (const [at, network] of networks.entries()) {
    network.isDown = at > 0;
    if (network.isDown) network.break();
  }
}

/** Logs in. Returns what sends some texts, and resolves to the output for each. */
async function open(to: Pick<Server, Way["port"]>, way: Way) {
  const socket = connect(to[way.port], "127.0.0.1").setEncoding("latin1");
  let output = "";
  socket.on("data", (text) => output += text);
  const exchange = async (texts: readonly string[]) => {
    socket.write(texts.map((text) => text + way.pipeline([["ECHO", END]])).join(""));
    await until(() => output.split(END).length > texts.length || socket.destroyed, "the replies");
    const parts = output.split(END);
    output = parts.pop()!;
    return parts.map((part) => part.replace(/(HTTP\/1.1 \d+)[^]*?\r\n\r\n/g, "$1 "));
  };
  await exchange([way.pipeline([...way.login, ["PING"]])]);
  return (texts: readonly string[]) => exchange(texts).finally(() => socket.destroy());
}

/** Of a reply that varies, only its errors are compared. */
function comparable(cases: readonly Case[], outputs: readonly string[]): string[] {
  return cases.map(({ row }, at) =>
    `${row}: ` +
    JSON.stringify(row[0] === "~" ? outputs[at]?.match(/(^-|"error":")[A-Z]+/gm) : outputs[at])
  );
}

test("each command has a row, and the rows for data are valid requests", async () => {
  const named = [...DATA_CASES, ...LOCAL_CASES].map(({ row }) => wordsOf(row.toLowerCase()))
    .flatMap(([name, second]) => [name, `${name}|${second}`]);
  expect(NAMES.filter((name) => !named.includes(name))).toEqual([]);
  const wrong = await Promise.all(DATA_CASES.map(async ({ before, row, after }) => {
    const replies = await direct.pipeline([...before, wordsOf(row), ...after]);
    const error = replies.find((reply) => reply instanceof RespError);
    return (error !== undefined) === (row[0] === "!") ? [] : [`${row}: ${error?.text}`];
  }));
  expect(wrong.flat()).toEqual([]);
});

const STARTS = [...DATA_CASES.keys()].filter((at) => at % CASES_AT_ONCE === 0);

// In the sample, each case takes one of the ways.
for (const [turn, [name, way]] of Object.entries(WAYS).entries()) {
  test(`${name}: commands on data keep their replies, and later writes do not wait`, async () => {
    const [got, wanted]: string[][] = [[], []];
    for (const at of sample(STARTS, Object.keys(WAYS).length, turn)) {
      const cases = DATA_CASES.slice(at, at + CASES_AT_ONCE);
      const texts = cases.map((each) => formsOf(each, way).map((form) => form(way, each)).join(""));
      await direct.command("FLUSHALL");
      wanted.push(...comparable(cases, await (await open(control, way))(texts)));
      const exchange = await open(proxy, way);
      networks[0].loseReplies();
      let isAnswered = false;
      const outputs = exchange([...texts, way.pipeline([["SET", "done", "1"]])])
        .finally(() => isAnswered = true);
      await until(async () => await direct.command("GET", "done") === "1", `writes from ${at}`);
      expect(isAnswered).toBe(false);
      moveToNextNode();
      got.push(...comparable(cases, await outputs));
    }
    expect(got).toEqual(wanted);
  }, 300_000);
}

for (const [turn, name] of (["RESP3", "HTTP"] as const).entries()) {
  test(`${name}: other commands run again, and the writes around them once`, async () => {
    const way = WAYS[name];
    for (const form of sample([inTransaction, inPipeline], 2, turn)) {
      const run = async (to: Pick<Server, Way["port"]>) => {
        await direct.command("FLUSHALL");
        const exchanges = await Promise.all(LOCAL_CASES.map(() => open(to, way)));
        if (to === proxy) networks[0].loseReplies();
        const outputs = Promise.all(
          LOCAL_CASES.map((each, at) =>
            exchanges[at]([way.pipeline(each.before) + form(way, each)])
          ),
        );
        await until(async () => await direct.command("DBSIZE") === LOCAL_CASES.length, "writes");
        if (to === proxy) moveToNextNode();
        const replies = comparable(LOCAL_CASES, (await outputs).map(([output]) => output));
        return [replies, await direct.command("MGET", ...LOCAL_CASES.map(({ row }) => row))];
      };
      expect(await run(proxy)).toEqual(await run(control));
    }
  });
}

test("a pipeline moves with the database of its last reply, not that of a later SELECT", async () => {
  const client = await RespClient.open(proxy.port);
  const rounds = Array.from({ length: 5000 }, (_, at) => at + 1);
  const requests = rowsOf("SELECT 1; INCR n; SELECT 2; DECR n").map(wordsOf);
  void client.send(rounds.flatMap(() => requests).map(encodeCommand).join(""));
  for (const n of rounds) {
    expect(await Promise.all(requests.map(() => client.read()))).toEqual(["OK", n, "OK", -n]);
    if (n % 500 === 0) networks[0].break();
  }
  expect(await client.command("GET", "n")).toBe("-5000");
});
