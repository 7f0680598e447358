/** Deno sizes its heap by the machine, also in a container that has much less memory. */

import { afterAll, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { drive, request } from "../../bench/driver.ts";
import { killsIn, makeGroup, removeGroup } from "../../bench/memory_group.ts";
import { balsaCommand, cleanupAll, startBalsa } from "../harness.ts";

const LIMIT_MB = 320;
const KEYS = 80_000;
const VALUE = "x".repeat(2500);

/** Whether a cgroup with a limit of memory can be made. */
function canLimit(): boolean {
  const group = existsSync("/proc/self/cgroup") ? makeGroup(LIMIT_MB) : undefined;
  if (group === undefined) return false;
  const files = ["memory.max", "memory.limit_in_bytes"];
  const hasLimit = files.some((name) => existsSync(`${group.path}/${name}`));
  removeGroup(group.path);
  return hasLimit;
}

const lacking = balsaCommand("deno") === undefined ? "Deno" : canLimit() ? "" : "cgroups";
const reason = lacking === "" ? "" : ` (skipped without ${lacking})`;

afterAll(cleanupAll);

test.skipIf(lacking !== "")(`Deno takes 200 MB of values in ${LIMIT_MB} MB${reason}`, async () => {
  const group = makeGroup(LIMIT_MB)!;
  const server = await startBalsa({ runtime: "deno", http: false, wrapper: group.wrapper });
  let key = 0;
  const next = () => key < KEYS ? request("SET", `key:${key++}`, VALUE) : undefined;
  const taken = await drive(server.port, 16, 8, next).catch(() => undefined);
  const { code } = await server.stop();
  const kills = killsIn(group);
  removeGroup(group.path);
  expect({ kills, code, requests: taken?.requests, errors: taken?.errors })
    .toEqual({ kills: 0, code: 0, requests: KEYS, errors: 0 });
}, 300_000);
