// The same log gives the same data on each build: compiled ahead of time, with Bun's JIT compiler,
// and on Deno.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import type { Command } from "../../../src/commands/command.ts";
import { resolve } from "../../../src/commands/table.ts";
import { collectionCommand, collections } from "../../released/collection_workload.ts";
import { Generator, GROUPS } from "../../compat/generator.ts";
import { MAKERS } from "../../compat/makers.ts";
import { describeWhere } from "../../machine.ts";
import { expectSameVectorResults } from "../../machines/workloads.ts";
import { IS_EXHAUSTIVE } from "../../sample.ts";
import { testSeed } from "../../seeds.ts";
import { balsaCommand, cleanupAll, DEFAULT_RUNTIME, runToEnd } from "../harness.ts";
import { type Decoded, RespError } from "../resp_client.ts";
import { type ClusterNode, equalStates, orThrow, TestCluster } from "./cluster.ts";

afterAll(cleanupAll);

const AOT = process.env.BALSA_TEST_AOT ?? "";
const SEED = testSeed(1);
const COMMANDS_PER_GROUP = IS_EXHAUSTIVE ? 3000 : 150;
const LONG = 240_000;

/** Runs a Lua expression below nearly as many C calls as Lua allows, and stores its result. */
const belowCalls = (expression: string) => `
  cjson.encode_max_depth(1e6) cjson.decode_max_depth(1e6)
  local cycle = {} cycle[1] = cycle
  local function descend(n)
    if n == 0 then return ${expression} end
    return (select(2, pcall(descend, n - 1)))
  end
  local result = tostring(descend(190))
  redis.call('RPUSH', 'results', result)
  return result`;

const DEEP: readonly (readonly [expression: string, result: string])[] = [
  ["cjson.encode(cycle)", "excessive nesting (1001)"],
  ["cjson.decode(('['):rep(9000))", "too many nested data structures (1001)"],
  ["cmsgpack.unpack(('\\145'):rep(9000))", "too deep a table"],
  ["cmsgpack.unpack(('\\129'):rep(9000))", "too deep a table"],
  ["#cjson.encode(cjson.decode(('['):rep(1000) .. (']'):rep(1000)))", "2000"],
  ["#cjson.encode(cmsgpack.unpack(('\\145'):rep(1000) .. '\\1'))", "2001"],
  ["#cmsgpack.unpack('\\220\\8\\0' .. ('\\144'):rep(2048))", "2048"],
  ["('a'):rep(9000):match(('a?'):rep(9000))", "pattern too complex"],
  ["descend(1000)", "stack overflow"],
  ["select(2, loadstring('return ' .. ('('):rep(9000)))", "too many syntax levels"],
  ["redis.call('JSON.SET', 'deep', '$', ('['):rep(120) .. (']'):rep(120)).ok", "OK"],
  ["#cjson.decode(redis.call('JSON.GET', 'deep', '$..*'))", "119"],
  ["redis.pcall('JSON.SET', 'deep', '$', ('['):rep(9000)).err", "recursion limit"],
];

const FLOATS = `
  redis.call('JSON.SET', 'product', '$', 1.5)
  for i = 1, 200 do
    local x = math.sin(i) * math.exp(i / 7) ^ 1.1
    redis.call('RPUSH', 'floats', x, struct.pack('d', math.log(i) / x), tostring(math.sqrt(x)))
    redis.call('INCRBYFLOAT', 'sum', x)
    redis.call('ZINCRBY', 'scores', x, i % 7)
    redis.call('JSON.NUMMULTBY', 'product', '$', 1 + math.cos(i) / 3)
    redis.call('TS.INCRBY', 'series', x, 'TIMESTAMP', i)
    redis.call('GEOADD', 'places', 179 * math.sin(i), 84 * math.cos(3 * i), i)
    redis.call('PFADD', 'distinct', x)
    redis.call('RPUSH', 'floats', redis.call('PFCOUNT', 'distinct'))
  end
  redis.call('ZUNIONSTORE', 'weighted', 2, 'scores', 'places', 'WEIGHTS', 0.1, 1e-7)
  return redis.call('GEOSEARCHSTORE', 'distances', 'places', 'FROMLONLAT', 1, 2,
    'BYRADIUS', 21000, 'km', 'STOREDIST')`;

function errorOf(reply: Decoded): string {
  return reply instanceof RespError ? reply.text : "no error";
}

describeWhere(AOT !== "", "$BALSA_TEST_AOT, which .ci/long builds")("three builds", () => {
  let cluster: TestCluster;
  let compiled: ClusterNode;

  beforeAll(async () => {
    cluster = await TestCluster.start({
      runtimes: [DEFAULT_RUNTIME, DEFAULT_RUNTIME, "deno"],
      args: ["--command-memory-limit", "16mb"],
    });
    [compiled] = cluster.nodes;
    await compiled.stop();
    compiled.program = [AOT];
    compiled.start();
    await cluster.converged();
    await cluster.lead(compiled);
  }, LONG);

  test("a node names its build", async () => {
    expect((await runToEnd([AOT, "version"])).output).toMatch(/; bun [\d.]+\+aot\)/);
    expect((await compiled.info("server"))?.runtime).toEndWith("+aot");
  });

  test("deep recursion ends at a limit, and not at the end of a stack", async () => {
    for (const [expression, result] of DEEP) {
      const reply = await compiled.command("EVAL", belowCalls(expression), "0");
      expect(orThrow(reply), expression).toContain(result);
    }
    await cluster.converged();
  }, LONG);

  test("floats have the same bits", async () => {
    expect(await compiled.command("EVAL", FLOATS, "0")).toBe(200);
    await cluster.converged();
  }, LONG);

  test("the limits of work and memory stop a script at the same step", async () => {
    const endless = "local s = ('x'):rep(1e6) while true do redis.call('INCR', 'steps') " +
      "for i = 1, 10 do s:find('x', 1, true) end end";
    expect(errorOf(await compiled.command("EVAL", endless, "0"))).toMatch(/work|instructions/);
    const growing = "local t = {} while true do " +
      "t[redis.call('INCR', 'strings')] = #t .. ('x'):rep(20000) end";
    expect(errorOf(await compiled.command("EVAL", growing, "0"))).toMatch(/memory/);
    await cluster.converged();
  }, LONG);

  test(`large collections give the same replies (seed ${SEED})`, async () => {
    for (const argv of collections()) orThrow(await compiled.command(...argv));
    const dump = await compiled.command("DUMP", "zset:4") as string;
    const prng = new Prng(SEED);
    for (let sent = 0; sent < 200; sent++) {
      const argv = collectionCommand(prng, () => dump);
      const isRepeatable = (resolve(argv) as Command).path === "read" && !/RAND/.test(argv[0]) &&
        !argv[1].startsWith("expiring");
      const reply = await compiled.command(...argv);
      for (const node of isRepeatable ? cluster.nodes.slice(1) : []) {
        const isSame = Bun.deepEquals(await node.command(...argv), reply);
        expect(isSame, JSON.stringify(argv).slice(0, 200)).toBe(true);
      }
    }
    await cluster.converged();
  }, LONG);

  test(`random commands leave the same data (seed ${SEED})`, async () => {
    for (const group of GROUPS.filter((name) => name !== "connection")) {
      const generator = new Generator(SEED, MAKERS[group], Date.now());
      for (let sent = 0; sent < COMMANDS_PER_GROUP; sent++) {
        const argv = generator.next();
        if (!/^flush/i.test(argv[0])) await compiled.command(...argv);
      }
      await cluster.converged();
    }
    await cluster.stop();
    equalStates(cluster.nodes);
  }, LONG);

  // Each node builds a search index at its own pace, so the files are compared before this.
  test("vectors have the same distances", async () => {
    for (const node of cluster.nodes) if (!node.isRunning) node.start();
    await cluster.leader();
    await cluster.converged();
    orThrow(await compiled.command("FLUSHALL"));
    await expectSameVectorResults([compiled.port], cluster.nodes.map(({ port }) => port));
    await cluster.kill();
  }, LONG);

  test(`the simulator takes the same steps (seed ${SEED})`, async () => {
    const words = ["sim", "--seed", `${SEED}`, "--ticks", "1000", "--nodes", "3", "--trace"];
    const expected = await runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...words]);
    expect(expected.code).toBe(0);
    expect(await runToEnd([AOT, ...words])).toEqual(expected);
  }, LONG);
});
