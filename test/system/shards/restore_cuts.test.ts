// Restores the backups of real moves, with each shard's log cut after each of its steps.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { countSlots, hasSlot, keySlot, slotMask, SLOTS } from "../../../src/base/slots.ts";
import { openBackups } from "../../../src/node/backups/open_store.ts";
import { groupClusters } from "../../../src/node/backups/shard_sets.ts";
import { NewDirectory } from "../../../src/node/restores/new_directory.ts";
import { restoreMoment, type RestoreOptions } from "../../../src/node/restores/restore.ts";
import { savedKeys } from "../../../src/node/restores/saved_keys.ts";
import { restoreShards } from "../../../src/node/restores/shards/restore_shards.ts";
import { decodeBatch } from "../../../src/server/entries/batch.ts";
import { reassign } from "../../../src/server/features/shards/holdings.ts";
import { SHARD_NAME } from "../../../src/server/features/shards/shard_command.ts";
import { type ShardState, slotsOf } from "../../../src/storage/metadata/shard_state.ts";
import { backedUp } from "../backups/backed_up.ts";
import { orThrow } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, until } from "../harness.ts";
import { issue } from "../tenants/logins.ts";
import { succeeds } from "./command_line.ts";
import { asTenant, furnish, FURNISHED_KEYS } from "./furnished.ts";
import { backupFlags, expectWhole, fill, idOf, KEYS } from "./restored.ts";
import { TestShards } from "./sharded.ts";

/** The log of a shard up to and including a step. */
interface Point {
  readonly step: string;
  readonly index: number;
  readonly state: ShardState;
}

const logger = { debug() {}, info() {}, warn() {}, error() {} };
let options: Pick<RestoreOptions, "objects" | "driver" | "logger">;
let ids: string[];
/** A gives slots to B, which gives them to C and is removed. */
let a: Point[], b: Point[], c: Point[];
/** Then A gives a whole tenant to C. */
let tenantSource: Point[], tenantTarget: Point[];

beforeAll(async () => {
  const location = scratchDirectory();
  options = { objects: await openBackups({ url: `file://${location}` }), driver: "auto", logger };
  const all = await TestShards.separate(3, { args: backupFlags(location) });
  ids = await Promise.all(all.nodes.map(idOf));
  await Promise.all(all.nodes.map(backedUp));
  await fill(all);
  await all.join();
  await all.move(0, 1, 0, 8000);
  const password = await asTenant(all.node(0), undefined, (admin) => issue(admin, "ADD shop"));
  await all.move(1, 2, 0, 8000);
  await expectWhole(all);
  orThrow(await all.command("RAFT.SHARD", "REMOVE", ids[1]));
  await asTenant(all.node(0), password, furnish);
  const lastIndexes = await Promise.all(all.nodes.map(backedUp));
  await succeeds(all.node(0), `tenant move shop ${ids[2]}`);
  await until(async () => !(await all.status()).shards[0].isPurging, "the purge");
  await Promise.all(all.nodes.map(backedUp));
  await all.kill();
  [a, b, c] = await Promise.all(ids.map((id, at) => pointsOf(id, { index: lastIndexes[at] })));
  [tenantSource, tenantTarget] = await Promise.all(
    [0, 2].map(async (at) =>
      (await pointsOf(ids[at], "latest")).filter(({ index }) => index >= lastIndexes[at])
    ),
  );
}, 300_000);
afterAll(cleanupAll);

async function pointsOf(cluster: string, until: RestoreOptions["until"]): Promise<Point[]> {
  const points: Point[] = [];
  let step = "nothing";
  const note = ({ ops }: NewDirectory["storage"]) =>
    points.push({ step, index: ops.applied.index, state: ops.shards.state });
  await restoreMoment({
    ...options,
    cluster,
    until,
    path: scratchDirectory(),
    observer: {
      isIdle: true,
      touched() {},
      beforeEntry({ kind, data }, storage) {
        const steps = (kind === "normal" ? decodeBatch(data).segments : [])
          .flatMap(({ commands }) => commands)
          .flatMap(({ argv: [name, step] }) => name === SHARD_NAME && step ? [step] : [])
          .filter((name) => !/learn|adopt|down|share|spread/.test(name));
        if (steps.length === 0) return;
        note(storage);
        step = steps.join();
      },
    },
    look: ({ storage }) => Promise.resolve(void note(storage)),
  });
  return points;
}

function after(points: readonly Point[], name: string): Point {
  return points.find(({ step }) => step.split(",").includes(name))!;
}

function between(points: readonly Point[], first: string, last: string): Point[] {
  return points.slice(
    points.indexOf(after(points, first)),
    points.indexOf(after(points, last)) + 1,
  );
}

/** Restores each shard up to its point. Returns the new directories, and the rewound shards. */
async function restoreCuts(points: readonly Point[]) {
  const path = join(scratchDirectory(), "restored");
  const rewound: number[] = [];
  const upTo = (cluster: string, index: number, to: Pick<RestoreOptions, "path">) =>
    restoreMoment({ ...options, ...to, cluster, until: { index } });
  const shards = await restoreShards({
    ...(await groupClusters(options.objects)).sets[0],
    restore: (id, to) => upTo(id, points[ids.indexOf(id)].index, to),
    rewind({ from }, index, to) {
      rewound.push(ids.indexOf(from));
      return upTo(from, index, to);
    },
  }, { ...options, path });
  return { path, shards, rewound };
}

/** Expects each slot and key exactly once. Returns the owner of slot 0, and the rewound shards. */
async function restoreAt(...points: Point[]): Promise<{ owner: number; rewound: number[] }> {
  const { path, shards, rewound } = await restoreCuts(points);
  const cut = points.map(({ step }) => step).join(" / ");
  const keys: string[] = [];
  const shared = new Set<string>();
  for (const { path, slots } of shards) {
    await NewDirectory.reopen({ path, driver: "auto" }, ({ storage }) => {
      const { roster, runs, hidden, moves } = storage.ops.shards.state;
      const own = [...savedKeys(storage, "*")].map(({ key }) => key);
      const foreign = own.filter((key) => !hasSlot(slots, keySlot(key)));
      expect([cut, foreign, hidden, moves]).toEqual([cut, [], [], []]);
      keys.push(...own);
      shared.add(JSON.stringify([roster, runs, [...storage.metadata.tenants.all]]));
      return Promise.resolve();
    });
  }
  rmSync(path, { recursive: true });
  const slots = shards.flatMap(({ slots }) => slots);
  expect([cut, countSlots(slots), slotMask(slots).indexOf(0), shared.size, keys.sort()])
    .toEqual([cut, SLOTS, -1, 1, [...KEYS]]);
  return { owner: ids.indexOf(shards.find(({ slots }) => hasSlot(slots, 0))!.from), rewound };
}

function hasAllKeys({ state: { hidden, runs, self } }: Point): boolean {
  return hidden[0]?.phase === "complete" || slotsOf(runs, self).length > 0;
}

test("each step of the source, with each step of the target", async () => {
  const sources = [a[0], ...between(a, "queue", "purged")];
  const targets = between(b, "nothing", "own");
  expect(sources.map(({ step }) => step).join()).toMatch(/queue,start,pause,release.*purged/);
  expect(targets.map(({ step }) => step).join()).toMatch(/join,define,begin,load,load.*own/);
  for (const source of sources) {
    for (const target of targets) {
      const isReleased = source.index >= after(a, "release").index;
      expect(await restoreAt(source, target, c[0])).toEqual({
        // Before the first add, no roster names the target.
        owner: (target.step === "own" && source !== a[0]) || (isReleased && hasAllKeys(target))
          ? 1
          : 0,
        rewound: isReleased && !hasAllKeys(target) ? [0] : [],
      });
    }
  }
}, 300_000);

test("each step of a tenant's move leaves all of the tenant on one shard", async () => {
  expect(tenantSource.map(({ step }) => step).join()).toMatch(/queue,start,pause,release.*purged/);
  expect(tenantTarget.map(({ step }) => step).join()).toMatch(/begin,load,load.*own/);
  const whole = { keys: [...FURNISHED_KEYS], libraries: 1, scripts: 1, indexes: 1 };
  const nothing = { keys: [], libraries: 0, scripts: 0, indexes: 0 };
  for (const source of tenantSource) {
    for (const target of tenantTarget) {
      const { path, shards } = await restoreCuts([source, b.at(-1)!, target]);
      const parts: object[] = [];
      for (const shard of shards) {
        await NewDirectory.reopen({ path: shard.path, driver: "auto" }, ({ storage }) => {
          const { tenants, libraries, scripts, search } = storage.metadata;
          const keys = [...savedKeys(storage, "*", undefined, tenants.find("shop")!.id)];
          return Promise.resolve(
            void parts.push({
              keys: keys.map(({ db, key }) => `${db} ${key}`).sort(),
              libraries: libraries.rows.length,
              scripts: scripts.scripts.length,
              indexes: search.all.length,
            }),
          );
        });
      }
      rmSync(path, { recursive: true });
      const hasMoved = target === tenantTarget.at(-1) ||
        (target.state.hidden[0]?.phase === "complete" &&
          source.index >= after(tenantSource, "release").index);
      const cut = `${source.step} / ${target.step}`;
      expect([cut, parts]).toEqual([cut, hasMoved ? [nothing, whole] : [whole, nothing]]);
    }
  }
}, 300_000);

test("a chain of moves through a shard that is removed", async () => {
  const [lastA, lastB, lastC] = [a, b, c].map((points) => points.at(-1)!);
  const cases: [Point, Point, Point, owner: number, rewound: number[]][] = [
    [lastA, lastB, lastC, 2, []],
    [lastA, lastB, after(c, "begin"), 1, [1]],
    [lastA, lastB, c[0], 1, [1]],
    [lastA, after(b, "own"), c[0], 1, []],
    [lastA, after(b, "begin"), lastC, 2, []],
    [lastA, after(b, "begin"), after(c, "load"), 0, [0]],
    [after(a, "pause"), after(b, "pause"), lastC, 2, []],
    [after(a, "pause"), lastB, after(c, "begin"), 0, []],
    [a[0], lastB, lastC, 2, []],
  ];
  for (const [first, second, third, owner, rewound] of cases) {
    expect(await restoreAt(first, second, third)).toEqual({ owner, rewound });
  }
}, 300_000);

test("a shard that is lost in a move leaves its slots to the shard that has their keys", () => {
  const complete = b.find(hasAllKeys)!;
  const cases: [
    live: Point,
    copy: Point | undefined,
    owner: string | undefined,
    isEmptied: boolean,
  ][] = [
    [after(b, "load"), after(a, "pause"), "new", false],
    [after(b, "load"), undefined, "new", true],
    [complete, after(a, "pause"), "new", false],
    [complete, after(a, "release"), ids[1], false],
    [complete, undefined, ids[1], false],
    [after(b, "own"), after(a, "queue"), undefined, false],
    [after(a, "pause"), complete, undefined, false],
    [after(a, "release"), complete, "new", false],
    [after(a, "release"), after(b, "load"), "new", true],
  ];
  for (const [live, copy, ...expected] of cases) {
    const lost = ids[a.includes(live) ? 1 : 0];
    const { claims, emptied } = reassign([live.state], [{ id: "new", lost, copy: copy?.state }]);
    expect([claims.find(([first]) => first === 0)?.[2], hasSlot(emptied, 0)]).toEqual(expected);
  }
});
