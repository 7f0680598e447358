// Runs the programs of docs/clients.md, and the manual's proxy commands, on the manual's cluster.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { testWhere, testWith } from "../../machine.ts";
import { cleanupAll, freePort, ROOT, scratchDirectory } from "../harness.ts";
import { ManualCluster } from "../manual_cluster.ts";
import { startProxy } from "../proxy/harness.ts";
import {
  GO,
  GO_FLAGS,
  JARS,
  JVM_FLAGS,
  NEEDS_GO,
  NEEDS_JARS,
  run,
  trustFlags,
} from "./workloads.ts";

const PYTHON = process.env.BALSA_PYTHON ?? "/usr/bin/python3";
const PAGE = readFileSync(join(ROOT, "docs/clients.md"), "utf8");

let cluster: ManualCluster;
let directory: string;

beforeAll(async () => {
  cluster = await ManualCluster.start();
  directory = scratchDirectory();
});
afterAll(cleanupAll);

/** Writes the page's program in this language to a file, and returns its path. */
function example(language: string, name: string): string {
  const file = join(directory, name);
  writeFileSync(file, PAGE.split("```" + language + "\n")[1].split("```")[0]);
  return file;
}

/** Runs a command through a proxy, and then directly. It may begin with variables. */
async function expectVisits(command: readonly string[]): Promise<void> {
  const [node] = cluster.nodes;
  await node.command("SET", "visits", "40");
  for (const [i, server] of [cluster.proxies[0], node].entries()) {
    const output = await run(["env", `REDIS_URL=${cluster.urlOf(server)}`, ...command]);
    expect(output.split("\n")).toContain(`${41 + i}`);
  }
}

test.each(["clients", "proxy", "jobs"])("the proxy commands of %s.md", async (name) => {
  const page = readFileSync(join(ROOT, `docs/${name}.md`), "utf8").replaceAll("\\\n", "");
  const commands = [...page.matchAll(/^balsa proxy --nodes \S+(.*)/gm)];
  expect(commands).not.toBeEmpty();
  for (const [, rest] of commands) {
    const flags = rest.replace("ca.pem", cluster.caFile)
      .replaceAll(
        /proxy\.(pem|key)/g,
        join(cluster.directory, `certs/127.0.0.1-${cluster.nodes[0].port}.$1`),
      )
      .replace("'*'", "127.0.0.1")
      .replace("6379", `${await freePort()}`).replace("8443", `${await freePort()}`)
      .match(/\S+/g) ?? [];
    const proxy = await startProxy(cluster.nodes.map(({ port }) => port), flags);
    const client = await cluster.connect(proxy);
    expect(await client.command("SET", "page", name)).toBe("OK");
    client.close();
    await proxy.stop();
  }
});

testWith("node")("the example in JavaScript", async () => {
  symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));
  const node = process.env.BALSA_NODE ?? "node";
  await expectVisits([`NODE_EXTRA_CA_CERTS=${cluster.caFile}`, node, example("js", "visits.mjs")]);
});

const hasRedisPy = spawnSync(PYTHON, ["-c", "import redis"]).status === 0;
testWhere(hasRedisPy, "python3-redis")("the example in Python", async () => {
  await expectVisits([`SSL_CERT_FILE=${cluster.caFile}`, PYTHON, example("python", "visits.py")]);
});

testWhere(JARS !== "", NEEDS_JARS)("the example in Java", async () => {
  const flags = [...JVM_FLAGS, ...await trustFlags(cluster.caFile), "-cp", `${JARS}/*`];
  await expectVisits(["java", ...flags, example("java", "Visits.java")]);
});

testWhere(GO !== "", NEEDS_GO)("the example in Go", async () => {
  const program = join(directory, "visits");
  await run([GO, "build", ...GO_FLAGS, "-o", program, example("go", "visits.go")]);
  await expectVisits([`SSL_CERT_FILE=${cluster.caFile}`, program]);
});
