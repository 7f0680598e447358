import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../repository.ts";
import { jobNameOf } from "./plan.ts";
import { filesOf, GATE, isIn, LONG, QUICK, tierOf } from "./tiers.ts";
import { readTimings, RECORDED } from "./timings.ts";

/** Processor seconds on the reference machine. docs/internals/testing.md derives them. */
const QUICK_BUDGET = 170;
const GATE_BUDGET = 1250;
const ADVICE = "for each, run: npm test; npm run test:all -- PATH && npm run test:record -- PATH";

const naming = (files, pattern) =>
  files.filter((file) => !file.startsWith("test/runner/"))
    .filter((file) => pattern.test(readFileSync(join(ROOT, file), "utf8")));

test("a new system test is long, and another new test is quick", () => {
  expect(tierOf("test/system/new.test.ts")).toBe("long");
  expect(tierOf("test/system/new_area/new.test.ts")).toBe("long");
  expect(tierOf("test/system/clients/script_new.test.ts")).toBe("long");
  expect(tierOf("test/system/http/upstash_new.test.ts")).toBe("long");
  expect(tierOf("test/raft/new.test.ts")).toBe("quick");
});

test("each entry of the lists names a file", () => {
  const files = filesOf("quick", "gate", "long");
  const entries = [...QUICK, ...GATE, ...LONG].flatMap((pattern) => Bun.$.braces(pattern));
  expect(entries.filter((entry) => !files.some((file) => isIn([entry], file)))).toEqual([]);
});

test("the quick tests need only npm install, and one runtime", () => {
  const helpers = "hasProgram|startRedis|RedisReference|Trio|smallDisk|TURNS|SCRIPT_TURNS";
  const programs = "redis-server|redis-cli|redis-benchmark|curl|sqlite3|strace|chromium|mount";
  expect(naming(filesOf("quick"), new RegExp(`\\b(${helpers})\\b|"(${programs})"`))).toEqual([]);
});

test("the gate needs nothing that only .ci/long installs", () => {
  const servers = "VALKEY|WEED|HELM|KUBE\\w+|ETCD|PROMTOOL|ACTIONLINT";
  const programs = "buildah|caddy|chromium|ip|java|php|python3|redis-server|ruby|sidekiq|spin";
  const uses = `"(${servers})"|(With|hasProgram|spawn|spawnSync)\\("(${programs})"`;
  expect(naming(filesOf("gate"), new RegExp(uses))).toEqual([]);
});

test.each([
  ["npm test", ["quick"], QUICK_BUDGET],
  [".ci/run", ["quick", "gate"], GATE_BUDGET],
])("the recorded processor time of %s is within its budget", (_, tiers, budget) => {
  const recorded = readTimings(RECORDED);
  const names = [...new Set(filesOf(...tiers).map(jobNameOf))];
  const missing = names.filter((name) => !recorded.has(name));
  expect(missing, ADVICE).toEqual([]);
  const seconds = names.reduce((sum, name) => sum + recorded.get(name).processorSeconds, 0);
  expect(seconds, "move files to the long tier, or make them cheaper").toBeLessThan(budget);
});
