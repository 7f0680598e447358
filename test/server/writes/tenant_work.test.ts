import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { CHANGE_TENANT_NAME } from "../../../src/commands/tenant_admin/change.ts";
import { RAISE_NAME } from "../../../src/server/cluster/state_versions.ts";
import {
  BLOCKING_NAMES,
  drawFocus,
  freeCommand,
} from "../../../src/simulator/workload/free_databases.ts";
import { STATE_VERSION_NEWEST } from "../../../src/state_versions.ts";
import { databaseId } from "../../../src/storage/databases.ts";
import { ApplyingNode, removeAll } from "./applying_node.ts";

afterAll(removeAll);

const SEEDS = Number(process.env.FUZZ_SEEDS ?? 3);

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`a tenant's work is the same with and without its client and a cache (seed ${seed})`, async () => {
    const random = new Prng(seed);
    const [own, other] = [new ApplyingNode(1, { cacheBytes: 1e7 }), new ApplyingNode(2)];
    own.machine.notifier = Object.assign(() => {}, { wantsOverwritten: true });
    let firstSequence = 1;
    const apply = (db: number, argvs: readonly (readonly string[])[]) => {
      const commands = argvs.map((argv) => ({ db, argv }));
      for (const node of [own, other]) {
        node.apply(firstSequence * 10, { node: 1, incarnation: 1, firstSequence, commands });
      }
      firstSequence += argvs.length;
    };
    apply(0, [[RAISE_NAME, String(STATE_VERSION_NEWEST)]]);
    apply(0, [[CHANGE_TENANT_NAME, "add", "shop", "hash", "max-work", String(seed)]]);
    for (let entry = 0; entry < 100; entry++) {
      const focus = drawFocus(random);
      const argvs = Array.from({ length: 8 }, () => freeCommand(random, 2, focus))
        .filter((argv) =>
          !argv.some((word) => BLOCKING_NAMES.some((name) => word.startsWith(name)))
        );
      own.expect(firstSequence, argvs);
      apply(databaseId(1, 2), argvs);
      expect([argvs, other.tenantUnits.at(-1)]).toEqual([argvs, own.tenantUnits.at(-1)]);
      expect(other.storage.ops.applied).toEqual(own.storage.ops.applied);
      other.storage.ops.reload();
    }
    expect(new Set(own.tenantUnits).size).toBeGreaterThan(10);
    for (const { storage } of [own, other]) await storage.close();
  });
}
