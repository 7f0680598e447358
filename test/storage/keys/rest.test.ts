import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-rest-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();

for (const version of [2, 3]) {
  test(`rest: keys are as before, data of version ${version}`, () => {
    const sql = driver.open(join(directory, `${version}.db`), { synchronous: "normal" });
    const ops = new SqlRedisOperations(sql, { cacheBytes: 1e9, now: () => 0 });
    const applied = () => ops.setApplied({ ...ops.applied, index: ops.applied.index + 1, version });
    applied();
    ops.setClock(10_000);
    for (let i = 0; i < 20_000; i++) {
      ops.set(1, `s${i}`, `value ${i}`, i % 2 ? 1e12 + i : NO_EXPIRY);
    }
    for (let i = 0; i < 300; i++) {
      ops.edit(0, `h${i}`, "hash").set("field", `\xff${i}`, NO_EXPIRY);
      for (let n = 0; n < 3; n++) ops.edit(0, `set${i}`, "set").add(`m${n + i}`);
    }
    applied();
    ops.flushAll();
    ops.setClock(50_000);
    while (ops.rest(1));
    const { misses, heldBytes } = ops.memory;
    for (let i = 0; i < 20_000; i += 7) {
      if (i % 1000 === 0) expect(ops.idleSeconds(1, `s${i}`)).toBe(40);
      expect(ops.getBinary(1, `s${i}`)).toBe(`value ${i}`);
      expect(ops.find(1, `s${i}`)!.expireAtMs).toBe(i % 2 ? 1e12 + i : NO_EXPIRY);
      expect(ops.find(1, `absent${i}`)).toBeUndefined();
    }
    expect(ops.memory.heldBytes).toBe(heldBytes);
    expect(ops.idleSeconds(0, "h1")).toBe(40);
    for (let i = 0; i < 300; i++) {
      expect(ops.collection(0, `h${i}`, "hash")!.get("field")?.value).toBe(`\xff${i}`);
      expect(ops.collection(0, `set${i}`, "set")!.has(`m${i + 2}`)).toBe(true);
      expect(ops.collection(0, `set${i}`, "set")!.size).toBe(3);
    }
    expect(ops.memory.misses).toBe(misses);
    // Changes of what has rested are written.
    ops.set(1, "s1", "new", NO_EXPIRY);
    ops.edit(0, "h1", "hash").set("field", "new", NO_EXPIRY);
    ops.del(0, "set1");
    applied();
    while (ops.rest(1));
    ops.reload();
    expect(ops.getBinary(1, "s1")).toBe("new");
    expect(ops.collection(0, "h1", "hash")!.get("field")?.value).toBe("new");
    expect(ops.find(0, "set1")).toBeUndefined();
    expect([ops.size(0), ops.size(1)]).toEqual([599, 20_000]);
    void ops.close();
  });
}
