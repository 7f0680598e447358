// A part of the table of main.ts. It checks that clients work again while the fault lasts.
import { afterAll, expect } from "bun:test";
import { NamespaceNetwork } from "../../chaos/network.ts";
import { testWhere } from "../../machine.ts";
import { cleanupAll, hasProgram } from "../harness.ts";
import { SETUPS } from "./clients.ts";
import { trial } from "./trial.ts";

const network = new NamespaceNetwork(`bf${process.pid}`, `10.214.${1 + process.pid % 250}`);
const isPossible = network.open() === undefined && hasProgram("haproxy") && hasProgram("node");

afterAll(() => {
  cleanupAll();
  network.close();
});

testWhere(isPossible, "network namespaces, HAProxy and Node.js").each(
  [
    ["direct", "cut-from-peers", ["ioredis-listeners", "ioredis-cluster", "bullmq"]],
    ["direct", "cut-from-all", ["ioredis-listeners", "ioredis-cluster", "bullmq"]],
    ["haproxy", "freeze", ["ioredis-listeners", "bullmq"]],
  ] as const,
)("%s clients survive the fault %s", async (name, fault, names: readonly string[]) => {
  const all = SETUPS.find((setup) => setup.name === name)!;
  const setup = { ...all, clients: all.clients.filter((client) => names.includes(client.name)) };
  const results = await trial({ network, setup, fault, rounds: 1, patienceMs: 90_000 });
  expect(results).toHaveLength(names.length);
  expect(results.filter(({ pauseMs }) => pauseMs === Infinity)).toEqual([]);
}, 300_000);
