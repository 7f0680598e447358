import { afterEach, expect, test } from "bun:test";
import { keySlot } from "../../../src/base/slots.ts";
import { orThrow, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, freePort, scratchDirectory, sleep, until } from "../harness.ts";
import { commandIn, remedyOf, runAt } from "../remedies.ts";
import { balsa, fails, succeeds } from "./command_line.ts";
import { copyOf, restart, textOf, untilHealthy, untilReply } from "./older_data.ts";
import { backupFlags, expectWhole, fill, idOf, KEYS, statusOf } from "./restored.ts";
import { TestShards } from "./sharded.ts";

afterEach(cleanupAll);

const SLOW_MS = 300_000;

test("a shard with older data serves no slot that it has given away", async () => {
  const all = await TestShards.start(2);
  const [a, b] = all.nodes;
  const key = KEYS.find((each) => keySlot(each) < 4000)!;
  await fill(all, "old");
  const goBack = await copyOf(a);
  await all.move(0, 1, 0, 2000);
  await all.move(0, 1, 2001, 4000);
  await fill(all);
  await goBack();
  await restart(a);
  expect(await textOf(a, "SET", key, "lost")).toStartWith("MOVED");
  for (const each of KEYS.filter((each) => keySlot(each) > 4000)) {
    await all.command("SET", each, "saved");
  }
  await expectWhole(all);
  expect(Number(await a.command("DBSIZE")) + Number(await b.command("DBSIZE"))).toBe(KEYS.length);
  await all.move(0, 1, 4001, 5000);
  await all.move(1, 0, 0, 5000);
  await expectWhole(all);
  await untilHealthy(b);

  // The new owner is down now, so it cannot be asked.
  await all.move(0, 1, 0, 4000);
  await Promise.all([goBack(), b.stop()]);
  await restart(a);
  expect(await textOf(a, "SET", key, "lost")).toBe("OK");
  expect(await fails(a, "status --check")).toContain("shard_down");
  await restart(b);
  await untilReply(a, `GET ${key}`, /^MOVED/);
  expect(await textOf(b, "GET", key)).toBe("saved");
  await a.kill9();
  await restart(a);
  expect(await fails(b, "status --check")).toMatch(/4001 slots \(0-4000\).*shard_writes_lost/s);
  await succeeds(b, "shard fix --yes");
  await untilHealthy(b);
}, SLOW_MS);

test("slots that a shard got after its copy have no owner, until balsa shard fix", async () => {
  const all = await TestShards.separate(2);
  const [a, b] = all.nodes;
  await all.join();
  const goBack = await copyOf(b);
  await all.spread();
  const key = all.keyOn(1);
  await goBack();
  await restart(b);
  expect(await textOf(b, "GET", key)).toBe("CLUSTERDOWN Hash slot not served");
  expect(await fails(a, "status --check")).toMatch(/8192-16383.*slots_unowned.*balsa shard fix/s);
  await untilReply(a, "RAFT.CLUSTER STATUS", /slots_unowned/);
  expect((await balsa(b, "shard fix")).stderr).toContain("--yes");
  const fix = commandIn(await remedyOf(a, "slots_unowned"), "balsa shard fix");
  expect(await runAt(b, [...fix, "--yes"])).toContain("now owns 8192 slots (8192-16383)");
  expect(await succeeds(a, "shard fix --yes")).toContain("no slots to claim");
  await fill(all);
  await expectWhole(all);
  await untilHealthy(a);
}, SLOW_MS);

test("shards with data from before they were added are added again", async () => {
  const all = await TestShards.separate(2);
  const [a, b] = all.nodes;
  await fill(all);
  const [firstGoesBack, secondGoesBack] = [await copyOf(a), await copyOf(b)];
  await all.join();
  await all.spread();
  const key = KEYS.find((each) => keySlot(each) >= 8192)!;
  await firstGoesBack();
  await restart(a);
  await untilReply(a, `GET ${key}`, /^MOVED/);
  await expectWhole(all);

  await secondGoesBack();
  await restart(b);
  await until(
    async () => (await statusOf(a)).problems.some(({ code }) => code === "slots_unowned"),
    "slots without an owner",
  );
  expect(await textOf(b, "GET", all.keyOn(0))).toMatch(/^(MOVED|CLUSTERDOWN)/);
}, SLOW_MS);

test("clients are sent to a restarted shard as soon as it has reported", async () => {
  const all = await TestShards.start(2);
  const [a, b] = all.nodes;
  const key = all.keyOn(1);
  for (let round = 0; round < 5; round++) {
    await b.kill9();
    await untilReply(a, `GET ${key}`, /^CLUSTERDOWN/);
    b.start();
    // These requests keep the last failed attempt to connect recent.
    await until(async () => {
      await a.command("GET", key);
      return b.output.split("ready to accept connections").length > round + 2;
    }, "the restart");
    expect(await b.command("GET", key)).toBeNull();
    await all.announced(b);
    expect(await textOf(a, "GET", key)).toStartWith("MOVED");
  }
}, SLOW_MS);

test("no client is sent to another cluster at a shard's address", async () => {
  const all = await TestShards.start(2);
  const [a, b] = all.nodes;
  const [lost, key] = [await idOf(b), all.keyOn(1)];
  orThrow(await a.command("TENANT", "ADD", "app"));
  await b.wipe();
  await restart(b);
  expect(await textOf(a, "SET", key, "lost")).toBe("CLUSTERDOWN Hash slot not served");
  await untilReply(a, "CLUSTER NODES", / :0@0 master,fail,noaddr /);
  expect(await a.command("CLUSTER", "SLOTS")).toHaveLength(1);
  expect(await fails(a, "status")).toContain(`another cluster listens at ${b.address}`);
  expect(await succeeds(a, "tenant list")).toMatch(RegExp(`app .*down: ${lost.slice(0, 8)}`, "s"));

  await b.stop();
  b.args = [...b.args, "--future-shard"];
  await restart(b);
  for (const line of [`SET ${key} lost`, `GET ${key}`, "MSET a 1 b 2", "EVAL return(1) 0"]) {
    expect(await textOf(b, ...line.split(" "))).toStartWith("CLUSTERDOWN This cluster serves no");
  }
  expect(await b.command("CLUSTER", "SLOTS")).toEqual([]);
  expect(await fails(b, "status --check")).toContain("shard_not_added");
  expect(await textOf(b, "RAFT.SHARD", "ADD", a.address)).toContain("waits to be added");
  await succeeds(a, `shard add ${b.address} --replace ${lost} --yes`);
  await fill(all);
  await b.kill9();
  await restart(b);
  await all.announced(b);
  await untilHealthy(a);
  await expectWhole(all);
}, SLOW_MS);

test("lost shards without slots are removed, also the first one", async () => {
  const all = await TestShards.separate(4);
  const [first, owner, empty, other] = all.nodes;
  await all.join();
  await all.move(0, 1, 0, 16000);
  await all.move(0, 3, 16001, 16383);
  await all.empty(0, 1);
  await all.settled();
  const [otherId, emptyId] = [await idOf(other), await idOf(empty)];
  await Promise.all([first.kill9(), empty.kill9(), other.kill9()]);
  expect(await textOf(owner, "RAFT.SHARD", "REMOVE", otherId)).toStartWith("CLUSTERDOWN");
  await restart(other);
  await succeeds(owner, `shard remove ${first.address}`);
  await other.kill9();
  expect(await textOf(owner, "RAFT.SHARD", "REMOVE", otherId)).toContain("has slots");
  await restart(other);
  const remedy = await remedyOf(other, "shard_down", emptyId.slice(0, 8));
  expect(await runAt(other, commandIn(remedy, "balsa shard remove"))).toContain(
    "2 shards are left",
  );
  orThrow(await other.command("TENANT", "ADD", "app"));
  await untilHealthy(owner);
  await restart(first);
  await until(
    async () => (await statusOf(first)).shards.length === 2,
    "it to learn of its removal",
  );
}, SLOW_MS);

test("shards that differ are a problem, and balsa shard sync repairs the settings", async () => {
  const backup = backupFlags(scratchDirectory());
  const all = new TestShards([
    await TestCluster.start({ nodes: 1, args: [...backup, "--maxmemory-policy", "allkeys-lru"] }),
    await TestCluster.start({ nodes: 1 }),
  ]);
  const [a, b] = all.nodes;
  expect(await succeeds(a, `shard add ${b.address} --yes`)).toMatch(/warning: .* no --backup-to/);
  expect(await fails(b, "status --check")).toMatch(/shard_backup_missing.*maxmemory-policy/s);
  await untilReply(a, "INFO persistence", /backup_last_status:err/);
  expect(await fails(a, "shard sync")).toMatch(/need a restart.*no --backup-to/s);
  expect(await b.command("CONFIG", "GET", "maxmemory-policy")).toContain("allkeys-lru");

  const { args } = b;
  await b.stop();
  const certs = scratchDirectory();
  await succeeds(a, `certs --out ${certs} --host 127.0.0.1`);
  const tls = `--tls-port ${await freePort()} --tls-cert-file ${certs}/127.0.0.1.pem ` +
    `--tls-key-file ${certs}/127.0.0.1.key`;
  b.args = [...args, ...backupFlags(scratchDirectory()), ...tls.split(" ")];
  await restart(b);
  expect(await fails(a, "status --check")).toMatch(/neither location can restore.*--tls-port/s);
  await b.stop();
  b.args = [...args, ...backup];
  await restart(b);
  await untilHealthy(a);
  await succeeds(a, "shard sync");
}, SLOW_MS);

test("a shard with older data waits for a shard that is slow to answer", async () => {
  const all = await TestShards.start(2);
  const [a, b] = all.nodes;
  const key = KEYS.find((each) => keySlot(each) < 4000)!;
  const goBack = await copyOf(a);
  await all.move(0, 1, 0, 4000);
  await goBack();
  b.signal("SIGSTOP");
  a.start();
  await until(() => a.command("PING").then(() => true, () => false), "the listener");
  const reply = textOf(a, "SET", key, "lost");
  // Longer than one attempt to connect.
  await sleep(1200);
  b.signal("SIGCONT");
  expect(await reply).toMatch(/^(MOVED|CLUSTERDOWN|LOADING)/);
}, SLOW_MS);
