// Each test follows the text of a remedy.
import { afterEach, expect, test } from "bun:test";
import { join } from "node:path";
import { keySlot } from "../../../src/base/slots.ts";
import { backedUp, field } from "../backups/backed_up.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, until } from "../harness.ts";
import { commandIn, remedyOf, runAt } from "../remedies.ts";
import { copyOf, restart, untilHealthy, untilReply } from "./older_data.ts";
import {
  backupFlags,
  balsa,
  expectWhole,
  fill,
  idOf,
  KEYS,
  restored,
  startCopy,
} from "./restored.ts";
import { TestShards } from "./sharded.ts";

afterEach(cleanupAll);

const SLOW_MS = 300_000;

/** Replaces the second shard as a remedy says. Returns the shards afterwards. */
async function replaceSecond(all: TestShards, remedy: string, values: Record<string, string>) {
  const DIR = join(scratchDirectory(), "new");
  await balsa(...commandIn(remedy, "balsa restore", { ...values, DIR }));
  const [, flag] = /start a node on DIR with (--[a-z-]+)/.exec(remedy)!;
  const copy = await startCopy(DIR, [flag, ...backupFlags(values.FROM)]);
  const add = commandIn(remedy, "balsa shard add HOST:PEERPORT --replace", {
    ...values,
    "HOST:PEERPORT": copy.nodes[0].address,
  });
  await balsa(...add, "-p", `${all.nodes[0].port}`, "--yes");
  return new TestShards([all.shards[0], copy]);
}

test("slots_unowned: the restore takes the chain from before the older data", async () => {
  const FROM = scratchDirectory();
  const all = await TestShards.separate(2, { args: backupFlags(FROM) });
  const [a, b] = all.nodes;
  await all.join();
  const ID = await idOf(b);
  const goBack = await copyOf(b);
  await all.spread();
  await fill(all);
  await backedUp(b);
  const { output: before } = await restored(FROM, "--shard", ID, "--chain", "abandoned");
  expect(before).not.toContain("older data");
  await goBack();
  await restart(b);
  const remedy = await remedyOf(a, "slots_unowned");
  await until(async () => Number(await field(b, "backup_snapshot_index")) > 0, "a new chain");
  await backedUp(b);
  await b.stop();

  const { output } = await restored(FROM, "--shard", ID);
  expect(output).toMatch(/older data, so chain 2 lacks the last writes of chain 1: --chain 1 /);
  await expectWhole(await replaceSecond(all, remedy, { FROM, ID }));
  await untilHealthy(a);
}, SLOW_MS);

test("shard_down: the replacement has the keys of the backup", async () => {
  const FROM = scratchDirectory();
  const all = await TestShards.start(2, { args: backupFlags(FROM) });
  const [a, b] = all.nodes;
  await fill(all);
  await backedUp(b);
  await b.kill9();
  await expectWhole(await replaceSecond(all, await remedyOf(a, "shard_down"), { FROM }));
  await untilHealthy(a);
}, SLOW_MS);

test("shard_writes_lost: the restore has the discarded writes", async () => {
  const FROM = scratchDirectory();
  const all = await TestShards.start(2, { args: backupFlags(FROM) });
  const [a, b] = all.nodes;
  const key = KEYS.find((each) => keySlot(each) < 4000)!;
  const goBack = await copyOf(a);
  await all.move(0, 1, 0, 4000);
  await Promise.all([goBack(), b.stop()]);
  await restart(a);
  await until(async () => Number(await field(a, "backup_snapshot_index")) > 0, "a new chain");
  await untilReply(a, `SET ${key} lost`, /^OK/);
  await restart(b);
  const remedy = await remedyOf(b, "shard_writes_lost");
  await backedUp(a);

  const DIR = join(scratchDirectory(), "new");
  await balsa(...commandIn(remedy, "balsa restore", { FROM, DIR }));
  const copy = await startCopy(DIR);
  expect(await copy.nodes[0].command("GET", key)).toBe("lost");
  await balsa(...commandIn(remedy, "balsa shard fix"), "-p", `${b.port}`, "--yes");
  await untilHealthy(b);
}, SLOW_MS);

test("shard_not_added: the cluster is added", async () => {
  const [{ nodes: [live] }, { nodes: [future] }] = await Promise.all([
    TestCluster.start({ nodes: 1 }),
    TestCluster.start({ nodes: 1, args: ["--future-shard"] }),
  ]);
  const remedy = await remedyOf(future, "shard_not_added");
  const add = commandIn(remedy, "balsa shard add", { "HOST:PEERPORT": future.address });
  await runAt(live, [...add, "--yes"]);
  await untilHealthy(future);
}, SLOW_MS);

test("slots_contested: the shard that runs the command keeps the slots", async () => {
  const all = await TestShards.separate(2);
  const [a, b] = all.nodes;
  await all.join();
  const bLosesSlots = await copyOf(b);
  await all.spread();
  const key = all.keyOn(1);
  const aForgetsFix = await copyOf(a);
  const claim = async (node: typeof a) => {
    await bLosesSlots();
    await restart(b);
    await remedyOf(node, "slots_unowned");
    await runAt(node, ["shard", "fix", "--yes"]);
  };
  // Each shard claims the slots in a history in which the other has not.
  await claim(b);
  await untilReply(b, `SET ${key} kept`, /^OK/);
  const bClaimsAgain = await copyOf(b);
  await Promise.all([aForgetsFix(), b.kill9()]);
  await restart(a);
  await claim(a);
  await bClaimsAgain();
  await restart(b);

  await runAt(b, [...commandIn(await remedyOf(a, "slots_contested"), "balsa shard fix"), "--yes"]);
  await untilReply(a, `GET ${key}`, /^MOVED/);
  // The other shard has served the slots, and deleted its keys.
  await runAt(a, [
    ...commandIn(await remedyOf(a, "shard_writes_lost"), "balsa shard fix"),
    "--yes",
  ]);
  await untilHealthy(a);
  expect(await b.command("GET", key)).toBe("kept");
}, SLOW_MS);
