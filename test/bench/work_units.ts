/**
 * Prints the time for a unit of `max-work`, for each kind of work:
 * `bun test/bench/work_units.ts [NAME…]`. A unit should take about 100 ns. It exits with 1 if a kind
 * takes more than FACTOR_MAX times as long, so that a tenant could hold up the others with it.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { loadCatalog } from "../../src/commands/acl/catalog.ts";
import { commands } from "../../src/commands/table.ts";
import { CHANGE_TENANT_NAME } from "../../src/commands/tenant_admin/change.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import { Waiters } from "../../src/server/features/blocked_clients/waiters.ts";
import { RAISE_NAME } from "../../src/server/cluster/state_versions.ts";
import { encodeBatch, encodeSegment } from "../../src/server/entries/batch.ts";
import { openNodeStorage } from "../../src/server/node_storage.ts";
import { StateMachine } from "../../src/server/state_machine/state_machine.ts";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { databaseId } from "../../src/storage/databases.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { FakeSession, NOBODY_POPS, NOBODY_WAITS, pendingOf } from "../server/fakes.ts";
import { INDEX, KINDS } from "./work_kinds.ts";
import { noNotifications } from "../../src/server/features/pubsub/notifications.ts";

const UNIT_NS = 100;
const FACTOR_MAX = 5;
/** A measurement is repeated with more calls until it takes this long. */
const MEASURED_MS = 60;

await loadCatalog(commands);
const directory = mkdtempSync(join(tmpdir(), "balsa-work-"));
const storage = openNodeStorage(await loadSqlite(), { path: directory, cacheBytes: 2 ** 29 });
const { ops, metadata, log } = storage;
let request: readonly string[] = [];
let outcome: { reply: Reply; units: number };
const machine = new StateMachine(ops, metadata, new Waiters(() => {}, metadata.waiters), {
  node: 1,
  incarnation: 1,
  blocking: NOBODY_WAITS,
  pops: NOBODY_POPS,
  notifications: noNotifications(),
  settle: () => request[0][0] === "\0" ? undefined : pendingOf(new FakeSession(), request),
  reply: (_pending, reply) => outcome.reply = reply,
  recordExpiryPass: () => {},
  onCommandApplied: () => {},
  chargeTenantWork: (_tenant, units) => outcome.units = units,
  monotonicMs: () => 0,
}, { log, logger: console });

/** The processor time of this thread, which other processes do not lengthen. */
function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

/** Applies a command as an entry of its own. */
function apply(db: number, argv: readonly string[]): { units: number; ms: number } {
  const index = log.lastIndex + 1;
  const segment = { node: 1, incarnation: 1, firstSequence: index, commands: [{ db, argv }] };
  const data = encodeBatch(index, index, [encodeSegment(segment)]);
  const entry = { index, term: 1, kind: "normal", data } as const;
  log.append([entry], { term: 1, votedFor: 0, commit: index });
  [request, outcome] = [argv, { reply: null, units: 0 }];
  const startMs = cpuMs();
  machine.apply(entry);
  if (outcome.reply instanceof ErrorReply) throw new Error(`${argv[1]}: ${outcome.reply.text}`);
  return { units: outcome.units, ms: cpuMs() - startMs };
}

apply(0, [RAISE_NAME, String(STATE_VERSION_NEWEST)]);
apply(0, [CHANGE_TENANT_NAME, "add", "bench", "hash", "max-work", "60000"]);
const db = databaseId(1, 0);
const lua = (text: string, ...args: string[]) =>
  apply(db, ["EVAL", `local r = redis.call ${text}`, "0", ...args]);

const names = process.argv.slice(2);
const slow: string[] = [];
let prepared: string | undefined;
for (const { name, data, before, each, isUncached } of KINDS) {
  if (names.length > 0 && !names.some((part) => name.includes(part))) continue;
  if (data !== prepared) {
    apply(db, ["FLUSHALL"]);
    lua(prepared = data);
    if (name.startsWith("index")) apply(db, INDEX.split(" "));
  }
  let [best, first] = [Infinity, 1];
  for (let calls = 1, rounds = 0; rounds < 3;) {
    const loop = `${before} for i = ARGV[1] + 0, ARGV[2] + 0 do ${each} end`;
    // The count cannot depend on the cache, so it is that of keys on the disk.
    if (isUncached) ops.reload();
    const { units, ms } = lua(loop, `${first}`, `${(first += calls) - 1}`);
    if (ms < MEASURED_MS && calls < (isUncached ? 9 : 100_000)) calls *= 3;
    else [best, rounds] = [Math.min(best, ms * 1e6 / units), rounds + 1];
  }
  if (best > FACTOR_MAX * UNIT_NS) slow.push(name);
  console.log(`${name.padEnd(32)} ${best.toFixed(0).padStart(7)} ns a unit`);
}
await storage.close();
rmSync(directory, { recursive: true });
if (slow.length > 0) console.log(`Counted too low: ${slow.join(", ")}`);
process.exit(slow.length > 0 ? 1 : 0);
